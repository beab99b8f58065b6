//! Requests of etcd's v2 API: plain HTTP with basic auth and JSON responses.

use super::CallContext;
use super::request::unsupported_op;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gatehouse_judge::calls::notes;
use gatehouse_judge::record::{Grant, GrantKind, Op, Reply, ReturnedKeyValue, V2Ask};
use gatehouse_judge::text::Text;
use http::{Method, Request, StatusCode, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde_json::{Value, json};
use tonic::Status;

/// An HTTP request of the v2 API: method, path below `/v2/`, and body.
type V2HttpRequest = (Method, String, String);

const FORM: &str = "application/x-www-form-urlencoded";

impl CallContext<'_> {
    pub(super) async fn v2(&self, op: &Op) -> Result<Reply, Status> {
        let Op::V2 {
            user,
            password,
            ask,
        } = op
        else {
            return Err(unsupported_op(op));
        };
        let (method, path, body) = self.v2_http_request(ask);
        let is_read = method == Method::GET;
        let mut request = Request::builder()
            .method(method)
            .uri(format!("http://member/v2/{path}"))
            // The prefix keeps the proposals and reads of v2 calls out of the history, whose check does not use them.
            .header("x-request-id", format!("v2-{}", self.number))
            .header(header::CONTENT_TYPE, FORM);
        if !user.is_empty() {
            let password = self.environment.password(password);
            let credentials = BASE64_STANDARD.encode(format!("{user}:{password}"));
            request = request.header(header::AUTHORIZATION, format!("Basic {credentials}"));
        }
        let (status, body) = self.exchange(request, body).await?;
        check_status(status, &body)?;
        match is_read && path.starts_with("keys") {
            // The event of a deleted directory is not a listing.
            true if body["action"] == "delete" => Err(Status::unavailable(notes::V2_DELETION)),
            true => keys_reply(&body["node"]),
            false => Ok(auth_reply(&body)),
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each request")]
    fn v2_http_request(&self, v2_request: &V2Ask) -> V2HttpRequest {
        let keys = |key: &Text, query: &str| format!("keys{}{query}", encoded(key));
        let user = |name: &Text| format!("auth/users/{}", encoded(name));
        let role = |name: &Text| format!("auth/roles/{}", encoded(name));
        let patterns = |pattern: &Text| json!({ "kv": { "read": [pattern], "write": [pattern] } });
        let get = |path: String| (Method::GET, path, Value::Null);
        let (method, path, body) = match v2_request {
            V2Ask::Put { key, value } => {
                return (
                    Method::PUT,
                    keys(key, ""),
                    format!("value={}", encoded(value)),
                );
            }
            V2Ask::Get { key, quorum } => get(keys(key, &format!("?quorum={quorum}"))),
            V2Ask::Watch { key } => get(keys(key, "?wait=true")),
            V2Ask::User {
                name,
                password,
                roles,
            } => {
                let password = self.environment.password(password);
                let body = json!({ "user": name, "password": password, "roles": roles });
                (Method::PUT, user(name), body)
            }
            V2Ask::UserDelete { name } => (Method::DELETE, user(name), Value::Null),
            V2Ask::Grant { name, role } => (
                Method::PUT,
                user(name),
                json!({ "user": name, "grant": [role] }),
            ),
            V2Ask::Revoke { name, role } => (
                Method::PUT,
                user(name),
                json!({ "user": name, "revoke": [role] }),
            ),
            V2Ask::Role {
                role: name,
                read,
                write,
            } => {
                let kv = json!({ "read": read, "write": write });
                let body = json!({ "role": name, "permissions": { "kv": kv } });
                (Method::PUT, role(name), body)
            }
            V2Ask::RoleDelete { role: name } => (Method::DELETE, role(name), Value::Null),
            V2Ask::Allow {
                role: name,
                pattern,
            } => (
                Method::PUT,
                role(name),
                json!({ "role": name, "grant": patterns(pattern) }),
            ),
            V2Ask::Forbid {
                role: name,
                pattern,
            } => (
                Method::PUT,
                role(name),
                json!({ "role": name, "revoke": patterns(pattern) }),
            ),
            V2Ask::Enable {} => (Method::PUT, "auth/enable".to_owned(), Value::Null),
            V2Ask::Disable {} => (Method::DELETE, "auth/enable".to_owned(), Value::Null),
            V2Ask::GetRecursive { key } => get(keys(key, "?recursive=true")),
            V2Ask::WatchRecursive { key } => get(keys(key, "?recursive=true&wait=true")),
            V2Ask::WatchHistory { key } => get(keys(key, "?wait=true&waitIndex=1")),
            V2Ask::Delete { key, recursive } => (
                Method::DELETE,
                keys(key, &format!("?recursive={recursive}")),
                Value::Null,
            ),
            V2Ask::UserGet { name } => get(user(name)),
            V2Ask::UserList {} => get("auth/users".to_owned()),
            V2Ask::UserUpdate {
                name,
                grant,
                revoke,
            } => {
                let body = json!({ "user": name, "grant": grant, "revoke": revoke });
                (Method::PUT, user(name), body)
            }
            V2Ask::RoleGet { role: name } => get(role(name)),
            V2Ask::RoleList {} => get("auth/roles".to_owned()),
            V2Ask::RoleUpdate {
                role: name,
                grant_read,
                grant_write,
                revoke_read,
                revoke_write,
            } => {
                let body = json!({
                    "role": name,
                    "permissions": { "kv": { "read": [], "write": [] } },
                    "grant": { "kv": { "read": grant_read, "write": grant_write } },
                    "revoke": { "kv": { "read": revoke_read, "write": revoke_write } },
                });
                (Method::PUT, role(name), body)
            }
        };
        (method, path, body.to_string())
    }
}

/// Encodes `text` for a path or a form.
fn encoded(text: &str) -> PercentEncode<'_> {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'/')
        .remove(b'-')
        .remove(b'_')
        .remove(b'.');
    utf8_percent_encode(text, ENCODED)
}

/// Converts an error response of etcd's v2 API to a status. If the response reports a server error, the status leaves
/// open whether the request was executed.
fn check_status(status: StatusCode, body: &Value) -> Result<(), Status> {
    let message =
        [&body["message"], &body["cause"]].map(|message| message.as_str().unwrap_or_default());
    let message = format!("{status}: {}", message.join(" "));
    if status == StatusCode::UNAUTHORIZED {
        return Err(Status::permission_denied(message));
    }
    if status.is_client_error() {
        return Err(Status::failed_precondition(message));
    }
    if !status.is_success() {
        return Err(Status::unavailable(message));
    }
    Ok(())
}

/// Converts the `node` of a get or a watch to a reply. Keys go into `kvs`, and directories into `names`, each with a
/// trailing slash.
fn keys_reply(node: &Value) -> Result<Reply, Status> {
    let mut reply = Reply::default();
    let mut nodes = vec![node];
    while let Some(node) = nodes.pop() {
        // The root directory has no key.
        let key = node["key"].as_str().unwrap_or_default();
        if let Some(value) = node["value"].as_str() {
            reply.kvs.push(ReturnedKeyValue {
                key: key.into(),
                value: value.into(),
                ..ReturnedKeyValue::default()
            });
        } else if node["dir"] == true {
            reply.names.push(format!("{key}/").into());
            nodes.extend(items(&node["nodes"]));
        } else {
            // A watch that ends without a change returns no value, so its outcome is unknown.
            return Err(Status::unavailable(notes::V2_NO_VALUE));
        }
    }
    Ok(reply)
}

/// Converts the users and roles in a response to a reply. `names` gets the name of the user followed by its roles, the
/// name of the role, or the names in a list. `permissions` gets the patterns of a role.
fn auth_reply(body: &Value) -> Reply {
    let listed = items(&body["users"]).chain(items(&body["roles"]));
    let names = [body].into_iter().chain(listed).filter_map(|record| {
        let candidates = [record, &record["user"], &record["role"]];
        candidates.into_iter().find_map(Value::as_str)
    });
    let patterns = |kind: GrantKind, field: &str| {
        let patterns = items(&body["permissions"]["kv"][field]).filter_map(Value::as_str);
        patterns.map(move |pattern| Grant {
            kind,
            key: pattern.into(),
            range_end: Text::default(),
        })
    };
    let read = patterns(GrantKind::Read, "read");
    Reply {
        names: names.map(Text::from).collect(),
        permissions: read.chain(patterns(GrantKind::Write, "write")).collect(),
        ..Reply::default()
    }
}

/// Iterates over a JSON array. Any other value has no items.
fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
