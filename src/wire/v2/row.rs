//! Encoding of the rows of the store's `v2` table. The first byte of a key is the row type, and the rest identifies the
//! row.

use crate::pb::gatehousepb as pb;
use crate::state::v2::{
    Path, Role, User, V2EventAction, V2KeyEvent, V2NodeContent, V2Row, V2StateMeta, V2TreeNode,
};
use crate::state::{PasswordHash, RoleName, UserName};
use bytes::Bytes;
use prost::Message as _;

/// Encodes one item of v2 API data as the key and value of a row in the `v2` table. The value is `None` if the row is
/// to be deleted.
pub(crate) fn row_to_bytes(row: &V2Row) -> (Vec<u8>, Option<Vec<u8>>) {
    let key = |kind: u8, name: &[u8]| [&[kind], name].concat();
    match row {
        V2Row::Meta(meta) => (key(b'm', b""), Some(meta_to_pb(meta).encode_to_vec())),
        V2Row::Node(path, node) => {
            let node = node.as_ref().map(|node| node_to_pb(node).encode_to_vec());
            (key(b'n', path.as_bytes()), node)
        }
        V2Row::User(name, user) => {
            let user = user.as_ref().map(|user| user_to_pb(user).encode_to_vec());
            (key(b'u', name.as_str().as_bytes()), user)
        }
        V2Row::Role(name, role) => {
            let role = role.as_ref().map(|role| role_to_pb(role).encode_to_vec());
            (key(b'r', name.as_str().as_bytes()), role)
        }
        V2Row::Event(index, event) => {
            let event = event
                .as_ref()
                .map(|event| event_to_pb(event).encode_to_vec());
            (key(b'e', &index.to_be_bytes()), event)
        }
    }
}

/// Decodes a row of the store's `v2` table, which holds the data of etcd's v2 API. Returns `None` if the key or value
/// is malformed.
pub(crate) fn row_from_bytes(key: &[u8], value: &[u8]) -> Option<V2Row> {
    let (kind, name) = key.split_first()?;
    let text = || std::str::from_utf8(name).ok();
    Some(match kind {
        b'm' => V2Row::Meta(meta_from_pb(&pb::V2Meta::decode(value).ok()?)),
        b'n' => {
            let node = node_from_pb(pb::V2Node::decode(value).ok()?);
            V2Row::Node(Path::stored(name)?, Some(node))
        }
        b'u' => {
            let user = user_from_pb(pb::V2User::decode(value).ok()?);
            V2Row::User(UserName::from(text()?), Some(user))
        }
        b'r' => {
            let role = role_from_pb(pb::V2Role::decode(value).ok()?);
            V2Row::Role(RoleName::from(text()?), Some(role))
        }
        b'e' => {
            let event = event_from_pb(pb::V2Event::decode(value).ok()?)?;
            V2Row::Event(u64::from_be_bytes(name.try_into().ok()?), Some(event))
        }
        _ => return None,
    })
}

fn meta_to_pb(meta: &V2StateMeta) -> pb::V2Meta {
    let V2StateMeta {
        index,
        auth_enabled,
        told_from,
    } = *meta;
    pb::V2Meta {
        index,
        auth_enabled,
        told_from,
    }
}

fn meta_from_pb(meta: &pb::V2Meta) -> V2StateMeta {
    V2StateMeta {
        index: meta.index,
        auth_enabled: meta.auth_enabled,
        told_from: meta.told_from,
    }
}

fn node_to_pb(node: &V2TreeNode) -> pb::V2Node {
    pb::V2Node {
        value: match &node.content {
            V2NodeContent::Value(value) => Some(value.clone()),
            V2NodeContent::Directory => None,
        },
        created: node.created,
        modified: node.modified,
        expires: node.expires,
    }
}

fn node_from_pb(node: pb::V2Node) -> V2TreeNode {
    V2TreeNode {
        content: node
            .value
            .map_or(V2NodeContent::Directory, V2NodeContent::Value),
        created: node.created,
        modified: node.modified,
        expires: node.expires,
    }
}

fn user_to_pb(user: &User) -> pb::V2User {
    pb::V2User {
        password_hash: user.password.0.clone(),
        password_index: user.password_index,
        roles: user.roles.as_deref().map(names_to_pb),
    }
}

fn user_from_pb(user: pb::V2User) -> User {
    User {
        password: PasswordHash(user.password_hash),
        password_index: user.password_index,
        roles: user.roles.map(names_from_pb),
    }
}

pub(super) fn names_to_pb(names: &[RoleName]) -> pb::V2Texts {
    let texts = names.iter().map(|name| name.0.clone()).collect();
    pb::V2Texts { texts }
}

pub(super) fn names_from_pb(names: pb::V2Texts) -> Vec<RoleName> {
    names.texts.into_iter().map(RoleName).collect()
}

pub(super) fn role_to_pb(role: &Role) -> pb::V2Role {
    let texts = |list: &Option<Vec<String>>| list.clone().map(|texts| pb::V2Texts { texts });
    pb::V2Role {
        read: texts(&role.read),
        write: texts(&role.write),
    }
}

pub(super) fn role_from_pb(role: pb::V2Role) -> Role {
    Role {
        read: role.read.map(|list| list.texts),
        write: role.write.map(|list| list.texts),
    }
}

fn event_to_pb(event: &V2KeyEvent) -> pb::V2Event {
    let action = match event.action {
        V2EventAction::Set => pb::V2Action::Set,
        V2EventAction::Create => pb::V2Action::Create,
        V2EventAction::Update => pb::V2Action::Update,
        V2EventAction::CompareAndSwap => pb::V2Action::CompareAndSwap,
        V2EventAction::Delete => pb::V2Action::Delete,
        V2EventAction::CompareAndDelete => pb::V2Action::CompareAndDelete,
        V2EventAction::Expire => pb::V2Action::Expire,
    };
    pb::V2Event {
        action: action as i32,
        path: Bytes::copy_from_slice(event.path.as_bytes()),
        node: Some(node_to_pb(&event.node)),
        previous: event.previous.as_ref().map(node_to_pb),
    }
}

fn event_from_pb(event: pb::V2Event) -> Option<V2KeyEvent> {
    let action = match pb::V2Action::try_from(event.action).ok()? {
        pb::V2Action::Set => V2EventAction::Set,
        pb::V2Action::Create => V2EventAction::Create,
        pb::V2Action::Update => V2EventAction::Update,
        pb::V2Action::CompareAndSwap => V2EventAction::CompareAndSwap,
        pb::V2Action::Delete => V2EventAction::Delete,
        pb::V2Action::CompareAndDelete => V2EventAction::CompareAndDelete,
        pb::V2Action::Expire => V2EventAction::Expire,
    };
    Some(V2KeyEvent {
        action,
        path: Path::stored(&event.path)?,
        node: node_from_pb(event.node?),
        previous: event.previous.map(node_from_pb),
    })
}
