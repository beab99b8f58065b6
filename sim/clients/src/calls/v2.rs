//! Requests of etcd's v2 API: plain HTTP with basic auth and JSON responses.

use super::CallContext;
use super::request::unsupported_op;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gatehouse_judge::record::{Op, Reply, ReturnedKeyValue, V2Ask};
use gatehouse_judge::text::Text;
use http::{Method, Request, StatusCode, header};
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
            ask: v2_request,
        } = op
        else {
            return Err(unsupported_op(op));
        };
        let (method, path, body) = self.v2_http_request(v2_request);
        let mut request = Request::builder()
            .method(method)
            .uri(format!("http://member/v2/{path}"))
            .header(header::CONTENT_TYPE, FORM);
        if !user.is_empty() {
            let password = self.environment.password(password);
            let credentials = BASE64_STANDARD.encode(format!("{user}:{password}"));
            request = request.header(header::AUTHORIZATION, format!("Basic {credentials}"));
        }
        let (status, body) = self.exchange(request, body).await?;
        parse_response(status, v2_request, &body)
    }

    fn v2_http_request(&self, v2_request: &V2Ask) -> V2HttpRequest {
        let user = |name: &Text| format!("auth/users/{name}");
        let role = |name: &Text| format!("auth/roles/{name}");
        let patterns = |pattern: &Text| json!({ "kv": { "read": [pattern], "write": [pattern] } });
        let (method, path, body) = match v2_request {
            V2Ask::Put { key, value } => {
                return (Method::PUT, format!("keys{key}"), format!("value={value}"));
            }
            V2Ask::Get { key, quorum } => (
                Method::GET,
                format!("keys{key}?quorum={quorum}"),
                Value::Null,
            ),
            V2Ask::Watch { key } => (Method::GET, format!("keys{key}?wait=true"), Value::Null),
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
        };
        (method, path, body.to_string())
    }
}

/// Converts a response of etcd's v2 API to a reply or an error. If the response reports a server error, the returned
/// error leaves open whether the request was executed.
fn parse_response(status: StatusCode, v2_request: &V2Ask, body: &Value) -> Result<Reply, Status> {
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
    let (V2Ask::Get { key, .. } | V2Ask::Watch { key }) = v2_request else {
        return Ok(Reply::default());
    };
    // A watch that ends without a change returns no value, so its outcome is unknown.
    let Some(value) = body["node"]["value"].as_str() else {
        return Err(Status::unavailable("the response contains no value"));
    };
    let pair = ReturnedKeyValue {
        key: key.clone(),
        value: value.into(),
        ..ReturnedKeyValue::default()
    };
    Ok(Reply {
        kvs: vec![pair],
        ..Reply::default()
    })
}
