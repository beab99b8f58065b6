//! `/v2/auth/users` and `/v2/auth/roles`: lists, reads, changes and deletes v2 users and roles.

use super::auth::empty;
use super::error::message;
use super::json;
use super::request::{V2, is_get, not_allowed, rest};
use crate::api::http::answer;
use crate::api::http::gateway::body;
use crate::api::service::v2::{Ask, V2Error};
use crate::state::v2::{AuthAnswer, AuthChange, Role, RoleChange, UserChange};
use crate::state::{RoleName, UserName};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use http::{Method, StatusCode};
use serde_json::{Value, json as object};

const USERS: &str = "/v2/auth/users";
const ROLES: &str = "/v2/auth/roles";

/// Error of a request about v2 users or roles.
enum Wrong {
    /// The URL path is not a valid user or role name.
    Path,
    /// The request body is invalid, for the given reason.
    Body(&'static str),
    /// The service rejected the request or failed to execute it.
    Said(V2Error),
}

impl<E: Into<V2Error>> From<E> for Wrong {
    fn from(error: E) -> Wrong {
        Wrong::Said(error.into())
    }
}

pub(super) async fn answer(State(v2): State<V2>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let is_users = head.uri.path().starts_with(USERS);
    let prefix = if is_users { USERS } else { ROLES };
    let name = String::from_utf8(rest(&head, prefix));
    let name = name
        .as_deref()
        .ok()
        .map(|name| name.strip_prefix('/').unwrap_or(name));
    let ask = v2.ask(&head);
    let answered = match name {
        Some("") if !is_get(&head) => return not_allowed("GET"),
        Some("") if is_users => v2.users(&ask).await,
        Some("") => v2.roles(&ask).await,
        Some(name) if !name.contains('/') => match (head.method, is_users) {
            (Method::GET, true) => v2.user(&ask, name.into()).await,
            (Method::GET, false) => v2.role(&ask, name.into()).await,
            (Method::PUT, true) => v2.put_user(&ask, name, body).await,
            (Method::PUT, false) => v2.put_role(&ask, name, body).await,
            (Method::DELETE, true) => v2.change(&ask, AuthChange::DeleteUser(name.into())).await,
            (Method::DELETE, false) => v2.change(&ask, AuthChange::DeleteRole(name.into())).await,
            _ => return not_allowed("GET,PUT,DELETE"),
        },
        Some(_) | None => Err(Wrong::Path),
    };
    match answered {
        Ok(answer) => v2.marked(answer),
        Err(Wrong::Said(error)) => v2.about_auth(&error),
        Err(Wrong::Path) => message(StatusCode::BAD_REQUEST, "Invalid path"),
        Err(Wrong::Body(text)) => v2.marked(message(StatusCode::BAD_REQUEST, text)),
    }
}

impl V2 {
    async fn users(&self, ask: &Ask) -> Result<Response, Wrong> {
        let users = self.api.v2_look(ask, |v2, caller| v2.users(caller)).await?;
        let shown = users.iter().map(|(name, roles)| json::user(name, roles));
        let shown: Vec<Value> = shown.collect();
        // An empty list is encoded as `null`, like a nil slice in Go.
        let shown = Some(shown).filter(|shown| !shown.is_empty());
        Ok(answer::json(StatusCode::OK, &object!({ "users": shown })))
    }

    async fn roles(&self, ask: &Ask) -> Result<Response, Wrong> {
        let roles = self.api.v2_look(ask, |v2, caller| v2.roles(caller)).await?;
        let shown = roles.iter().map(|(name, role)| json::role(name, role));
        let shown: Vec<Value> = shown.collect();
        Ok(answer::json(StatusCode::OK, &object!({ "roles": shown })))
    }

    async fn user(&self, ask: &Ask, name: UserName) -> Result<Response, Wrong> {
        let look = self
            .api
            .v2_look(ask, |v2, caller| v2.user_named(caller, &name));
        let (name, roles) = look.await?;
        Ok(answer::json(StatusCode::OK, &json::user(&name, &roles)))
    }

    async fn role(&self, ask: &Ask, name: RoleName) -> Result<Response, Wrong> {
        let look = self.api.v2_look(ask, |v2, caller| v2.role(caller, &name));
        let role = look.await?;
        Ok(answer::json(StatusCode::OK, &json::role(&name, &role)))
    }

    async fn put_user(&self, ask: &Ask, name: &str, body: Body) -> Result<Response, Wrong> {
        let (change, password) = match user_in(&self.body(body).await, name) {
            Ok(read) => read,
            Err(text) => return self.refuse(ask, text).await,
        };
        let password = match password.is_empty() {
            true => None,
            false => Some(self.api.v2_hash(ask, password).await?),
        };
        let change = UserChange { password, ..change };
        self.change(ask, AuthChange::PutUser(change)).await
    }

    async fn put_role(&self, ask: &Ask, name: &str, body: Body) -> Result<Response, Wrong> {
        match role_in(&self.body(body).await, name) {
            Ok(change) => self.change(ask, AuthChange::PutRole(change)).await,
            Err(text) => self.refuse(ask, text).await,
        }
    }

    async fn change(&self, ask: &Ask, change: AuthChange) -> Result<Response, Wrong> {
        let (is_new, shown) = match self.api.v2_change(ask, change).await? {
            AuthAnswer::Done => return Ok(empty()),
            AuthAnswer::User(name, roles, is_new) => {
                let roles = roles.map(|roles| roles.into_iter().map(|role| role.0).collect());
                let roles: Option<Vec<String>> = roles;
                (is_new, object!({ "user": name.as_str(), "roles": roles }))
            }
            AuthAnswer::Role(name, role, is_new) => (is_new, json::role(&name, &role)),
        };
        let status = if is_new {
            StatusCode::CREATED
        } else {
            StatusCode::OK
        };
        Ok(answer::json(status, &shown))
    }

    /// Rejects an invalid body. Only administrators see the reason. Other callers get the permission error.
    async fn refuse(&self, ask: &Ask, text: &'static str) -> Result<Response, Wrong> {
        self.api
            .v2_look(ask, |v2, caller| v2.check_admin(caller))
            .await?;
        Err(Wrong::Body(text))
    }

    /// Reads the first JSON value of a body. Returns `None` if the body has no valid value or is too large.
    async fn body(&self, body: Body) -> Option<Value> {
        let read = body::whole(body, self.api.v2_body_bytes_max()).await.ok()?;
        let mut values = serde_json::Deserializer::from_slice(&read).into_iter();
        values.next()?.ok()
    }
}

const NO_JSON: &str = "Invalid JSON in request body.";

/// Parses a user update from a request body. Also returns the plaintext password, which is empty if the body has none.
fn user_in(body: &Option<Value>, name: &str) -> Result<(UserChange, String), &'static str> {
    let body = body.as_ref().ok_or(NO_JSON)?;
    let roles = |field| -> Result<Option<Vec<RoleName>>, &'static str> {
        let names = texts(body, field)?;
        Ok(names.map(|names| names.into_iter().map(RoleName).collect()))
    };
    let change = UserChange {
        name: text(body, "user")?.into(),
        password: None,
        roles: roles("roles")?,
        grant: roles("grant")?.unwrap_or_default(),
        revoke: roles("revoke")?.unwrap_or_default(),
    };
    let password = text(body, "password")?;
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
fn role_in(body: &Option<Value>, name: &str) -> Result<RoleChange, &'static str> {
    let body = body.as_ref().ok_or(NO_JSON)?;
    let patterns = |field| -> Result<Role, &'static str> {
        let permissions = object(body, field)?;
        let kv = object(permissions, "kv")?;
        Ok(Role {
            read: texts(kv, "read")?,
            write: texts(kv, "write")?,
        })
    };
    let says = |role: &Role| {
        role.read
            .iter()
            .chain(&role.write)
            .any(|list| !list.is_empty())
    };
    let change = RoleChange {
        name: text(body, "role")?.into(),
        patterns: patterns("permissions")?,
        grant: Some(patterns("grant")?).filter(says),
        revoke: Some(patterns("revoke")?).filter(says),
    };
    if change.name.as_str() != name {
        return Err("Role JSON name does not match the name in the URL");
    }
    let changes = change.grant.is_some() || change.revoke.is_some();
    if changes && says(&change.patterns) {
        return Err("Role JSON contains both permissions and grant/revoke");
    }
    Ok(change)
}

/// Returns a field of a JSON object, or `null` if it is missing. As in Go, field names are matched case-insensitively.
fn field<'v>(value: &'v Value, name: &str) -> Result<&'v Value, &'static str> {
    match value {
        Value::Object(fields) => {
            let alike = || {
                fields
                    .iter()
                    .find(|(key, _)| key.eq_ignore_ascii_case(name))
                    .map(|(_, value)| value)
            };
            Ok(fields.get(name).or_else(alike).unwrap_or(&Value::Null))
        }
        Value::Null => Ok(&Value::Null),
        _ => Err(NO_JSON),
    }
}

fn object<'v>(value: &'v Value, name: &str) -> Result<&'v Value, &'static str> {
    let found = field(value, name)?;
    let fits = found.is_null() || found.is_object();
    fits.then_some(found).ok_or(NO_JSON)
}

fn text(value: &Value, name: &str) -> Result<String, &'static str> {
    match field(value, name)? {
        Value::Null => Ok(String::new()),
        Value::String(text) => Ok(text.clone()),
        _ => Err(NO_JSON),
    }
}

fn texts(value: &Value, name: &str) -> Result<Option<Vec<String>>, &'static str> {
    match field(value, name)? {
        Value::Null => Ok(None),
        Value::Array(list) => {
            let texts = list.iter().map(|text| match text {
                Value::String(text) => Ok(text.clone()),
                Value::Null => Ok(String::new()),
                _ => Err(NO_JSON),
            });
            texts.collect::<Result<_, _>>().map(Some)
        }
        _ => Err(NO_JSON),
    }
}
