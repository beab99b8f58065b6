//! `/v2/auth/users` and `/v2/auth/roles`: lists, reads, changes and deletes v2 users and roles.

use super::auth::empty_response;
use super::error::error_message;
use super::json;
use super::request::{V2HandlerState, decoded_path_suffix, is_get, not_allowed};
use crate::api::grpc::RequestMemory;
use crate::api::http::gateway::body;
use crate::api::http::response;
use crate::api::service::v2::{V2Error, V2RequestContext};
use crate::audit::AuditedRequestResources;
use crate::state::v2::{AuthChange, AuthChangeResponse, Role, RoleChange, UserChange};
use crate::state::{RoleName, UserName};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use http::{Method, StatusCode};
use serde_json::{Value, json as object};

const USERS: &str = "/v2/auth/users";
const ROLES: &str = "/v2/auth/roles";

enum V2UserOrRoleRequestError {
    /// The URL path is not a valid user or role name.
    InvalidPath,
    InvalidBody(&'static str),
    /// The v2 API's service layer rejected the request or failed to execute it.
    Service(V2Error),
}

impl<E: Into<V2Error>> From<E> for V2UserOrRoleRequestError {
    fn from(error: E) -> V2UserOrRoleRequestError {
        V2UserOrRoleRequestError::Service(error.into())
    }
}

pub(super) async fn handle(State(v2): State<V2HandlerState>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let is_users = head.uri.path().starts_with(USERS);
    let prefix = if is_users { USERS } else { ROLES };
    let name = String::from_utf8(decoded_path_suffix(&head, prefix));
    let name = name
        .as_deref()
        .ok()
        .map(|name| name.strip_prefix('/').unwrap_or(name));
    let context = v2.request_context(&head);
    let body = (body, &mut v2.request_memory(&head));
    let reject_method = |allowed| {
        context.audit.discard();
        not_allowed(allowed)
    };
    let result = match name {
        Some("") if !is_get(&head) => return reject_method("GET"),
        Some("") if is_users => v2.users(&context).await,
        Some("") => v2.roles(&context).await,
        Some(name) if !name.contains('/') => match (head.method, is_users) {
            (Method::GET, true) => v2.user(&context, name.into()).await,
            (Method::GET, false) => v2.role(&context, name.into()).await,
            (Method::PUT, true) => v2.put_user(&context, name, body).await,
            (Method::PUT, false) => v2.put_role(&context, name, body).await,
            (Method::DELETE, true) => {
                v2.change(&context, AuthChange::DeleteUser(name.into()))
                    .await
            }
            (Method::DELETE, false) => {
                v2.change(&context, AuthChange::DeleteRole(name.into()))
                    .await
            }
            _ => return reject_method("GET,PUT,DELETE"),
        },
        Some(_) | None => Err(V2UserOrRoleRequestError::InvalidPath),
    };
    match result {
        Ok(response) => v2.with_cluster_id(response),
        Err(V2UserOrRoleRequestError::Service(error)) => v2.auth_failure_response(&error),
        Err(V2UserOrRoleRequestError::InvalidPath) => {
            context.audit.discard();
            error_message(StatusCode::BAD_REQUEST, "Invalid path")
        }
        Err(V2UserOrRoleRequestError::InvalidBody(text)) => {
            v2.with_cluster_id(error_message(StatusCode::BAD_REQUEST, text))
        }
    }
}

impl V2HandlerState {
    async fn users(
        &self,
        context: &V2RequestContext,
    ) -> Result<Response, V2UserOrRoleRequestError> {
        let users = self
            .api
            .v2_read_auth_state(context, |v2, caller| v2.users(caller))
            .await?;
        let encoded = users.iter().map(|(name, roles)| json::user(name, roles));
        let encoded: Vec<Value> = encoded.collect();
        // An empty list is encoded as `null`, like a nil slice in Go.
        let encoded = Some(encoded).filter(|encoded| !encoded.is_empty());
        Ok(response::json(
            StatusCode::OK,
            &object!({ "users": encoded }),
        ))
    }

    async fn roles(
        &self,
        context: &V2RequestContext,
    ) -> Result<Response, V2UserOrRoleRequestError> {
        let roles = self
            .api
            .v2_read_auth_state(context, |v2, caller| v2.roles(caller))
            .await?;
        let encoded = roles.iter().map(|(name, role)| json::role(name, role));
        let encoded: Vec<Value> = encoded.collect();
        Ok(response::json(
            StatusCode::OK,
            &object!({ "roles": encoded }),
        ))
    }

    async fn user(
        &self,
        context: &V2RequestContext,
        name: UserName,
    ) -> Result<Response, V2UserOrRoleRequestError> {
        context
            .audit
            .describe(|| AuditedRequestResources::user(name.as_str()));
        let read_result = self
            .api
            .v2_read_auth_state(context, |v2, caller| v2.user_named(caller, &name));
        let (name, roles) = read_result.await?;
        Ok(response::json(StatusCode::OK, &json::user(&name, &roles)))
    }

    async fn role(
        &self,
        context: &V2RequestContext,
        name: RoleName,
    ) -> Result<Response, V2UserOrRoleRequestError> {
        context
            .audit
            .describe(|| AuditedRequestResources::role(name.as_str()));
        let read_result = self
            .api
            .v2_read_auth_state(context, |v2, caller| v2.role(caller, &name));
        let role = read_result.await?;
        Ok(response::json(StatusCode::OK, &json::role(&name, &role)))
    }

    async fn put_user(
        &self,
        context: &V2RequestContext,
        name: &str,
        body: (Body, &mut RequestMemory),
    ) -> Result<Response, V2UserOrRoleRequestError> {
        context.audit.rename("V2UserPut");
        context
            .audit
            .describe(|| AuditedRequestResources::user(name));
        let parsed = parse_user_change(&self.read_json_body(body).await, name);
        let (change, password) = match parsed {
            Ok(read) => read,
            Err(text) => return self.reject_invalid_body(context, text).await,
        };
        let password = match password.is_empty() {
            true => None,
            false => Some(self.api.v2_hash_password(context, password).await?),
        };
        let change = UserChange { password, ..change };
        self.change(context, AuthChange::PutUser(change)).await
    }

    async fn put_role(
        &self,
        context: &V2RequestContext,
        name: &str,
        body: (Body, &mut RequestMemory),
    ) -> Result<Response, V2UserOrRoleRequestError> {
        context.audit.rename("V2RolePut");
        context
            .audit
            .describe(|| AuditedRequestResources::role(name));
        let parsed = parse_role_change(&self.read_json_body(body).await, name);
        match parsed {
            Ok(change) => self.change(context, AuthChange::PutRole(change)).await,
            Err(text) => self.reject_invalid_body(context, text).await,
        }
    }

    async fn change(
        &self,
        context: &V2RequestContext,
        change: AuthChange,
    ) -> Result<Response, V2UserOrRoleRequestError> {
        let (is_new, encoded) = match self.api.v2_change_auth(context, change).await? {
            AuthChangeResponse::Done => return Ok(empty_response()),
            AuthChangeResponse::User(name, roles, is_new) => {
                let roles = roles.map(|roles| roles.into_iter().map(|role| role.0).collect());
                let roles: Option<Vec<String>> = roles;
                (is_new, object!({ "user": name.as_str(), "roles": roles }))
            }
            AuthChangeResponse::Role(name, role, is_new) => (is_new, json::role(&name, &role)),
        };
        let status = if is_new {
            StatusCode::CREATED
        } else {
            StatusCode::OK
        };
        Ok(response::json(status, &encoded))
    }

    /// Rejects a request whose body is invalid. If the caller is an administrator, the response gives `text` as the
    /// reason. Any other caller gets a permission error instead.
    async fn reject_invalid_body(
        &self,
        context: &V2RequestContext,
        text: &'static str,
    ) -> Result<Response, V2UserOrRoleRequestError> {
        self.api
            .v2_check_sender_of_invalid_body(context, text)
            .await?;
        Err(V2UserOrRoleRequestError::InvalidBody(text))
    }

    /// Reads the first JSON value of a body. Returns `None` if the body has no valid value or is too large.
    async fn read_json_body(&self, (body, memory): (Body, &mut RequestMemory)) -> Option<Value> {
        let read = body::read_all(body, self.api.v2_body_bytes_max(), memory)
            .await
            .ok()
            .filter(|read| !body::has_too_many_values(read))?;
        let mut values = serde_json::Deserializer::from_slice(&read).into_iter();
        values.next()?.ok()
    }
}

const INVALID_JSON: &str = "Invalid JSON in request body.";

/// Parses a user update from a request body. Also returns the plaintext password, which is empty if the body has none.
fn parse_user_change(
    body: &Option<Value>,
    name: &str,
) -> Result<(UserChange, String), &'static str> {
    let body = body.as_ref().ok_or(INVALID_JSON)?;
    let roles = |field| -> Result<Option<Vec<RoleName>>, &'static str> {
        let names = string_list_field(body, field)?;
        Ok(names.map(|names| names.into_iter().map(RoleName).collect()))
    };
    let change = UserChange {
        name: string_field(body, "user")?.into(),
        password: None,
        roles: roles("roles")?,
        grant: roles("grant")?.unwrap_or_default(),
        revoke: roles("revoke")?.unwrap_or_default(),
    };
    let password = string_field(body, "password")?;
    if change.name.as_str() != name {
        return Err("User JSON name does not match the name in the URL");
    }
    let changes = !change.grant.is_empty() || !change.revoke.is_empty();
    if changes && change.roles.iter().any(|roles| !roles.is_empty()) {
        return Err("User JSON contains both roles and grant/revoke");
    }
    Ok((change, password))
}

/// Parses a role update from a request body.
fn parse_role_change(body: &Option<Value>, name: &str) -> Result<RoleChange, &'static str> {
    let body = body.as_ref().ok_or(INVALID_JSON)?;
    let patterns = |field| -> Result<Role, &'static str> {
        let permissions = object(body, field)?;
        let kv = object(permissions, "kv")?;
        Ok(Role {
            read: string_list_field(kv, "read")?,
            write: string_list_field(kv, "write")?,
        })
    };
    let has_patterns = |role: &Role| {
        role.read
            .iter()
            .chain(&role.write)
            .any(|list| !list.is_empty())
    };
    let change = RoleChange {
        name: string_field(body, "role")?.into(),
        patterns: patterns("permissions")?,
        grant: Some(patterns("grant")?).filter(has_patterns),
        revoke: Some(patterns("revoke")?).filter(has_patterns),
    };
    if change.name.as_str() != name {
        return Err("Role JSON name does not match the name in the URL");
    }
    let changes = change.grant.is_some() || change.revoke.is_some();
    if changes && has_patterns(&change.patterns) {
        return Err("Role JSON contains both permissions and grant/revoke");
    }
    Ok(change)
}

/// Returns a field of a JSON object, or `null` if it is missing. As in Go, field names are matched case-insensitively.
fn field<'v>(value: &'v Value, name: &str) -> Result<&'v Value, &'static str> {
    match value {
        Value::Object(fields) => {
            let ignoring_case = || {
                fields
                    .iter()
                    .find(|(key, _)| key.eq_ignore_ascii_case(name))
                    .map(|(_, value)| value)
            };
            Ok(fields
                .get(name)
                .or_else(ignoring_case)
                .unwrap_or(&Value::Null))
        }
        Value::Null => Ok(&Value::Null),
        _ => Err(INVALID_JSON),
    }
}

fn object<'v>(value: &'v Value, name: &str) -> Result<&'v Value, &'static str> {
    let found = field(value, name)?;
    let is_valid = found.is_null() || found.is_object();
    is_valid.then_some(found).ok_or(INVALID_JSON)
}

fn string_field(value: &Value, name: &str) -> Result<String, &'static str> {
    match field(value, name)? {
        Value::Null => Ok(String::new()),
        Value::String(text) => Ok(text.clone()),
        _ => Err(INVALID_JSON),
    }
}

fn string_list_field(value: &Value, name: &str) -> Result<Option<Vec<String>>, &'static str> {
    match field(value, name)? {
        Value::Null => Ok(None),
        Value::Array(list) => {
            let texts = list.iter().map(|text| match text {
                Value::String(text) => Ok(text.clone()),
                Value::Null => Ok(String::new()),
                _ => Err(INVALID_JSON),
            });
            texts.collect::<Result<_, _>>().map(Some)
        }
        _ => Err(INVALID_JSON),
    }
}
