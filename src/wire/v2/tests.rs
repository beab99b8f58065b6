//! Tests that v2 commands and rows round-trip through their protobuf encodings.

use super::entry::{command_from_pb, command_to_pb};
use super::{row_from_bytes, row_to_bytes};
use crate::state::v2::*;
use crate::state::{PasswordHash, RoleName, UserName};
use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

fn path() -> impl Strategy<Value = Path> {
    let name = vec(select(b"a_b\xc3\xff".to_vec()), 1..4);
    vec(name, 0..4)
        .prop_map(|names| Path::new(names.join(&b'/')).expect("generated segments contain no dots"))
}

fn bytes() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..6).prop_map(Bytes::from)
}

fn hash() -> impl Strategy<Value = PasswordHash> {
    bytes().prop_map(PasswordHash)
}

fn name() -> impl Strategy<Value = UserName> {
    ".{0,4}".prop_map(UserName)
}

fn role_names() -> impl Strategy<Value = Vec<RoleName>> {
    vec(".{0,4}".prop_map(RoleName), 0..3)
}

fn role() -> impl Strategy<Value = Role> {
    let list = || option::of(vec(".{0,4}", 0..3));
    (list(), list()).prop_map(|(read, write)| Role { read, write })
}

fn node() -> impl Strategy<Value = V2TreeNode> {
    let content = option::of(bytes());
    (content, any::<(u64, u64)>(), any::<Option<i64>>()).prop_map(
        |(value, (created, modified), expires)| V2TreeNode {
            content: value.map_or(V2NodeContent::Directory, V2NodeContent::Value),
            created,
            modified,
            expires,
        },
    )
}

fn write() -> impl Strategy<Value = Op> {
    let method = select(vec![
        V2WriteMethod::Put,
        V2WriteMethod::Post,
        V2WriteMethod::Delete,
    ]);
    let conditions = (any::<Option<bool>>(), bytes(), any::<u64>());
    let flags = any::<[bool; 4]>();
    (
        method,
        path(),
        bytes(),
        flags,
        any::<Option<i64>>(),
        conditions,
    )
        .prop_map(
            |(method, path, value, flags, expires, (exists, previous, index))| {
                let [slash, directory, recursive, refresh] = flags;
                Op::Write(KeyWrite {
                    method,
                    path,
                    slash,
                    value,
                    directory,
                    recursive,
                    expires,
                    refresh,
                    conditions: V2WriteConditions {
                        exists,
                        value: previous,
                        index,
                    },
                })
            },
        )
}

fn change() -> impl Strategy<Value = AuthChange> {
    let user = (
        name(),
        option::of(hash()),
        option::of(role_names()),
        role_names(),
        role_names(),
    );
    let patterns = (".{0,4}", role(), option::of(role()), option::of(role()));
    prop_oneof![
        Just(AuthChange::Enable),
        Just(AuthChange::Disable),
        name().prop_map(AuthChange::DeleteUser),
        ".{0,4}".prop_map(|name| AuthChange::DeleteRole(RoleName(name))),
        user.prop_map(|(name, password, roles, grant, revoke)| {
            AuthChange::PutUser(UserChange {
                name,
                password,
                roles,
                grant,
                revoke,
            })
        }),
        patterns.prop_map(|(name, patterns, grant, revoke)| {
            AuthChange::PutRole(RoleChange {
                name: RoleName(name),
                patterns,
                grant,
                revoke,
            })
        }),
    ]
}

fn put<T: Clone + std::fmt::Debug>(
    record: impl Strategy<Value = T>,
) -> impl Strategy<Value = UserOrRoleChange<T>> {
    (record, 0..3).prop_map(|(record, kind)| match kind {
        0 => UserOrRoleChange::Create(record),
        1 => UserOrRoleChange::Update(record),
        _ => UserOrRoleChange::Delete,
    })
}

fn auth_write() -> impl Strategy<Value = V2AuthStoreWrite> {
    let user = (hash(), option::of(role_names()));
    let user = user.prop_map(|(password, roles)| NewV2UserRecord { password, roles });
    prop_oneof![
        any::<bool>().prop_map(V2AuthStoreWrite::Enabled),
        (name(), put(user)).prop_map(|(name, put)| V2AuthStoreWrite::User(name, put)),
        (".{0,4}", put(role())).prop_map(|(name, put)| V2AuthStoreWrite::Role(RoleName(name), put)),
    ]
}

fn command() -> impl Strategy<Value = Command> {
    let caller = prop_oneof![
        Just(Caller::Guest),
        Just(Caller::Unverified),
        Just(Caller::Decided),
        name().prop_map(Caller::Certificate),
        (name(), any::<u64>()).prop_map(|(name, index)| Caller::User(name, index)),
    ];
    let op = prop_oneof![
        3 => write(),
        1 => any::<i64>().prop_map(Op::Expire),
        3 => change().prop_map(Op::Change),
        2 => vec(auth_write(), 0..3).prop_map(Op::Store),
    ];
    (caller, op).prop_map(|(caller, op)| Command { caller, op })
}

fn row() -> impl Strategy<Value = V2Row> {
    let meta = any::<(u64, bool, u64)>().prop_map(|(index, auth_enabled, told_from)| V2StateMeta {
        index,
        auth_enabled,
        told_from,
    });
    let user = (hash(), any::<u64>(), option::of(role_names()));
    let user = user.prop_map(|(password, password_index, roles)| User {
        password,
        password_index,
        roles,
    });
    let action = select(vec![
        V2EventAction::Set,
        V2EventAction::Create,
        V2EventAction::Update,
        V2EventAction::CompareAndSwap,
        V2EventAction::Delete,
        V2EventAction::CompareAndDelete,
        V2EventAction::Expire,
    ]);
    let event = (action, path(), node(), option::of(node()));
    let event = event.prop_map(|(action, path, node, previous)| V2KeyEvent {
        action,
        path,
        node,
        previous,
    });
    prop_oneof![
        meta.prop_map(V2Row::Meta),
        (path(), node()).prop_map(|(path, node)| V2Row::Node(path, Some(node))),
        (name(), user).prop_map(|(name, user)| V2Row::User(name, Some(user))),
        (".{0,4}", role()).prop_map(|(name, role)| V2Row::Role(RoleName(name), Some(role))),
        (any::<u64>(), event).prop_map(|(index, event)| V2Row::Event(index, Some(event))),
    ]
}

proptest! {
    #[test]
    fn v2_commands_round_trip_through_protobuf(command in command()) {
        prop_assert_eq!(command_from_pb(command_to_pb(&command)), Some(command));
    }

    #[test]
    fn v2_rows_round_trip_through_their_stored_encoding(row in row()) {
        let (key, value) = row_to_bytes(&row);
        prop_assert_eq!(row_from_bytes(&key, &value.expect("generated rows are never deletions")), Some(row));
    }

    #[test]
    fn decoding_arbitrary_bytes_as_a_v2_row_never_panics(key in vec(any::<u8>(), 0..6), value in vec(any::<u8>(), 0..12)) {
        // Random bytes may form a valid row, so this checks only that decoding does not panic.
        let _ = row_from_bytes(&key, &value);
    }
}
