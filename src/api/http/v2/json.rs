//! JSON output of the v2 API. Empty fields are omitted, as in etcd.

use crate::api::service::Api;
use crate::state::v2::{
    Path, Role, V2EventAction, V2KeyEvent, V2KeyOrDirectoryListing, V2NodeContent, V2TreeNode, text,
};
use crate::state::{KEY_BYTES, RoleName, UserName};
use axum::response::{IntoResponse as _, Response};
use http::{StatusCode, header};
use serde_json::{Map, Value, json};

/// Builds a JSON response that ends with a newline, as etcd's responses do.
pub(super) fn json_line_response(status: StatusCode, value: &Value) -> Response {
    let headers = [(header::CONTENT_TYPE, "application/json")];
    (status, headers, format!("{value}\n")).into_response()
}

/// The part of a change event that a client may see.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Visible {
    Everything,
    /// Not the key's state before the change (`prevNode`).
    NewNode,
    /// Neither `prevNode` nor the value, which a refresh keeps.
    NoValues,
}

pub(super) fn event(api: &Api, event: &V2KeyEvent, visible: Visible) -> Value {
    let omits_value = event.action.is_removal() || visible == Visible::NoValues;
    let mut encoded = json!({
        "action": action_name(event.action),
        "node": node(api, &event.path, &event.node, omits_value),
    });
    if let (Some(before), Visible::Everything) = (&event.previous, visible) {
        encoded["prevNode"] = node(api, &event.path, before, false);
    }
    encoded
}

pub(super) fn action_name(action: V2EventAction) -> &'static str {
    match action {
        V2EventAction::Set => "set",
        V2EventAction::Create => "create",
        V2EventAction::Update => "update",
        V2EventAction::CompareAndSwap => "compareAndSwap",
        V2EventAction::Delete => "delete",
        V2EventAction::CompareAndDelete => "compareAndDelete",
        V2EventAction::Expire => "expire",
    }
}

/// Encodes the result of a v2 GET request as JSON. The result is either a single key or a directory tree.
pub(super) fn get_result(api: &Api, tree: &V2KeyOrDirectoryListing) -> Value {
    json!({ "action": "get", "node": listing(api, tree) })
}

/// Returns the size that `tree` counts towards the memory for responses.
pub(super) fn listing_bytes(tree: &V2KeyOrDirectoryListing) -> usize {
    node_bytes(&tree.path, &tree.node) + tree.nodes.iter().map(listing_bytes).sum::<usize>()
}

pub(super) fn node_bytes(path: &Path, node: &V2TreeNode) -> usize {
    let value = match &node.content {
        V2NodeContent::Directory => 0,
        V2NodeContent::Value(value) => value.len(),
    };
    KEY_BYTES + path.as_bytes().len() + value
}

fn listing(api: &Api, tree: &V2KeyOrDirectoryListing) -> Value {
    let mut listed = node(api, &tree.path, &tree.node, false);
    if !tree.nodes.is_empty() {
        let nodes = tree.nodes.iter().map(|node| listing(api, node));
        listed["nodes"] = nodes.collect();
    }
    listed
}

fn node(api: &Api, path: &Path, node: &V2TreeNode, omits_value: bool) -> Value {
    let mut encoded = Map::new();
    if !path.is_root() {
        encoded.insert("key".to_owned(), path.to_string().into());
    }
    match &node.content {
        V2NodeContent::Directory => drop(encoded.insert("dir".to_owned(), true.into())),
        V2NodeContent::Value(_) if omits_value => {}
        V2NodeContent::Value(value) => drop(encoded.insert("value".to_owned(), text(value).into())),
    }
    if let Some(end) = node.expires {
        let (left, end) = api.v2_time_left(end);
        encoded.insert("expiration".to_owned(), end.into());
        if left > 0 {
            encoded.insert("ttl".to_owned(), left.into());
        }
    }
    for (name, index) in [
        ("modifiedIndex", node.modified),
        ("createdIndex", node.created),
    ] {
        if index != 0 {
            encoded.insert(name.to_owned(), index.into());
        }
    }
    Value::Object(encoded)
}

/// Encodes a role with its key patterns.
pub(super) fn role(name: &RoleName, role: &Role) -> Value {
    let patterns = json!({ "read": role.read, "write": role.write });
    json!({ "role": name.as_str(), "permissions": { "kv": patterns } })
}

/// Encodes a user with its roles.
pub(super) fn user(name: &UserName, roles: &[(RoleName, Role)]) -> Value {
    let mut user = json!({ "user": name.as_str() });
    if !roles.is_empty() {
        let roles = roles.iter().map(|(name, patterns)| role(name, patterns));
        user["roles"] = roles.collect();
    }
    user
}
