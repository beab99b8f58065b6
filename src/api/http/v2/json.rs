//! JSON output of the v2 API. Empty fields are omitted, as in etcd.

use crate::api::service::Api;
use crate::state::v2::{Action, Content, Event, Node, Path, Role, Shown, text};
use crate::state::{RoleName, UserName};
use axum::response::{IntoResponse as _, Response};
use http::{StatusCode, header};
use serde_json::{Map, Value, json};

/// Builds a JSON response that ends with a newline, as etcd's responses do.
pub(super) fn line(status: StatusCode, value: &Value) -> Response {
    let headers = [(header::CONTENT_TYPE, "application/json")];
    (status, headers, format!("{value}\n")).into_response()
}

/// Encodes a change event. `previous` says whether the client may see the previous node.
pub(super) fn event(api: &Api, event: &Event, previous: bool) -> Value {
    let ends = event.action.ends();
    let mut shown = json!({
        "action": named(event.action),
        "node": node(api, &event.path, &event.node, ends),
    });
    if let Some(before) = event.previous.as_ref().filter(|_| previous) {
        shown["prevNode"] = node(api, &event.path, before, false);
    }
    shown
}

pub(super) fn named(action: Action) -> &'static str {
    match action {
        Action::Set => "set",
        Action::Create => "create",
        Action::Update => "update",
        Action::CompareAndSwap => "compareAndSwap",
        Action::Delete => "delete",
        Action::CompareAndDelete => "compareAndDelete",
        Action::Expire => "expire",
    }
}

/// Encodes the result of a read.
pub(super) fn found(api: &Api, shown: &Shown) -> Value {
    json!({ "action": "get", "node": listing(api, shown) })
}

fn listing(api: &Api, shown: &Shown) -> Value {
    let mut listed = node(api, &shown.path, &shown.node, false);
    if !shown.nodes.is_empty() {
        let nodes = shown.nodes.iter().map(|node| listing(api, node));
        listed["nodes"] = nodes.collect();
    }
    listed
}

fn node(api: &Api, path: &Path, node: &Node, is_gone: bool) -> Value {
    let mut shown = Map::new();
    if !path.is_root() {
        shown.insert("key".to_owned(), path.to_string().into());
    }
    match &node.content {
        Content::Directory => drop(shown.insert("dir".to_owned(), true.into())),
        Content::Value(_) if is_gone => {}
        Content::Value(value) => drop(shown.insert("value".to_owned(), text(value).into())),
    }
    if let Some(end) = node.expires {
        let (left, end) = api.v2_time_left(end);
        shown.insert("expiration".to_owned(), end.into());
        if left > 0 {
            shown.insert("ttl".to_owned(), left.into());
        }
    }
    for (name, index) in [
        ("modifiedIndex", node.modified),
        ("createdIndex", node.created),
    ] {
        if index != 0 {
            shown.insert(name.to_owned(), index.into());
        }
    }
    Value::Object(shown)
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
