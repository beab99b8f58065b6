//! Errors of the v2 API, with etcd's error codes, texts and HTTP statuses. Errors of key requests have a different JSON
//! format from all others.

use super::json::line;
use crate::api::http::answer;
use crate::api::service::error::ApiError;
use crate::api::service::v2::V2Error;
use crate::node::NodeError;
use crate::state::v2::{AuthError, Fault, KeyError, Refusal};
use axum::response::Response;
use http::{HeaderValue, StatusCode};
use serde_json::json;

/// Error of a `/v2/keys` request, in etcd's format.
#[derive(Debug)]
pub(super) struct KeysError {
    number: u16,
    cause: String,
    /// Index of the latest v2 change, or 0 if the request failed before the store was read.
    index: u64,
}

/// etcd's error codes for invalid request parameters start here. This one is for an empty `prevValue`.
pub(super) const PREVIOUS_VALUE_REQUIRED: u16 = 201;
pub(super) const TTL_IS_NO_NUMBER: u16 = 202;
pub(super) const INDEX_IS_NO_NUMBER: u16 = 203;
pub(super) const INVALID_FIELD: u16 = 209;
pub(super) const INVALID_FORM: u16 = 210;
pub(super) const VALUE_ON_REFRESH: u16 = 211;
pub(super) const TTL_REQUIRED_ON_REFRESH: u16 = 212;

impl KeysError {
    pub(super) fn new(number: u16, cause: impl Into<String>) -> KeysError {
        KeysError {
            number,
            cause: cause.into(),
            index: 0,
        }
    }

    pub(super) fn answer(&self) -> Response {
        let (message, status) = named(self.number);
        let body = json!({
            "errorCode": self.number,
            "message": message,
            "cause": self.cause,
            "index": self.index,
        });
        let mut answer = line(status, &body);
        let index = HeaderValue::from(self.index);
        answer.headers_mut().insert("x-etcd-index", index);
        answer
    }
}

fn named(number: u16) -> (&'static str, StatusCode) {
    let bad = StatusCode::BAD_REQUEST;
    match number {
        100 => ("Key not found", StatusCode::NOT_FOUND),
        101 => ("Compare failed", StatusCode::PRECONDITION_FAILED),
        102 => ("Not a file", StatusCode::FORBIDDEN),
        104 => ("Not a directory", bad),
        105 => ("Key already exists", StatusCode::PRECONDITION_FAILED),
        107 => ("Root is read only", bad),
        108 => ("Directory not empty", StatusCode::FORBIDDEN),
        110 => (
            "The request requires user authentication",
            StatusCode::UNAUTHORIZED,
        ),
        PREVIOUS_VALUE_REQUIRED => ("PrevValue is Required in POST form", bad),
        TTL_IS_NO_NUMBER => ("The given TTL in POST form is not a number", bad),
        INDEX_IS_NO_NUMBER => ("The given index in POST form is not a number", bad),
        INVALID_FIELD => ("Invalid field", bad),
        INVALID_FORM => ("Invalid POST form", bad),
        VALUE_ON_REFRESH => ("Value provided on refresh", bad),
        TTL_REQUIRED_ON_REFRESH => ("A TTL must be provided on refresh", bad),
        301 => ("During Leader Election", StatusCode::INTERNAL_SERVER_ERROR),
        401 => ("The event in requested index is outdated and cleared", bad),
        _ => ("Raft Internal Error", StatusCode::INTERNAL_SERVER_ERROR),
    }
}

impl From<V2Error> for KeysError {
    fn from(error: V2Error) -> KeysError {
        match error {
            V2Error::Refused(Refusal::Key(error)) => KeysError::from(error),
            V2Error::Refused(Refusal::Denied) => KeysError::new(110, "Insufficient credentials"),
            V2Error::Refused(other) => KeysError::new(300, other.to_string()),
            V2Error::Failed(ApiError::Node(NodeError::NoLeader)) => {
                KeysError::new(301, "etcdserver: no leader")
            }
            V2Error::Failed(error) => KeysError::new(300, format!("etcdserver: {error}")),
        }
    }
}

impl From<KeyError> for KeysError {
    fn from(
        KeyError {
            fault,
            cause,
            index,
        }: KeyError,
    ) -> KeysError {
        let number = match fault {
            Fault::NotFound => 100,
            Fault::CompareFailed => 101,
            Fault::NotAFile => 102,
            Fault::NotADirectory => 104,
            Fault::Exists => 105,
            Fault::RootIsReadOnly => 107,
            Fault::NotEmpty => 108,
            Fault::Cleared => 401,
        };
        KeysError {
            number,
            cause,
            index,
        }
    }
}

/// Builds an error response in the format of all v2 endpoints except `/v2/keys`.
pub(super) fn message(status: StatusCode, message: &str) -> Response {
    answer::json(status, &json!({ "message": message }))
}

/// Builds the error response for a failed request about v2 users, roles or auth.
pub(super) fn about_auth(error: &V2Error) -> Response {
    match error {
        V2Error::Refused(Refusal::Denied) => {
            message(StatusCode::UNAUTHORIZED, "Insufficient credentials")
        }
        V2Error::Refused(Refusal::Auth(error)) => message(status(error), &format!("auth: {error}")),
        V2Error::Failed(ApiError::Password(error)) if !error.is_ours() => {
            message(StatusCode::BAD_REQUEST, &format!("auth: {error}"))
        }
        V2Error::Failed(ApiError::Node(error @ NodeError::Hindered(_))) => {
            let text = format!("etcdserver: {error}");
            message(StatusCode::INTERNAL_SERVER_ERROR, &text)
        }
        V2Error::Refused(_) | V2Error::Failed(_) => {
            message(StatusCode::INTERNAL_SERVER_ERROR, "Internal Server Error")
        }
    }
}

fn status(error: &AuthError) -> StatusCode {
    match error {
        AuthError::NoUser(_)
        | AuthError::NoUserToDelete(_)
        | AuthError::NoRole(_)
        | AuthError::NoRoleToDelete(_) => StatusCode::NOT_FOUND,
        AuthError::RootIsNeeded | AuthError::RootRole(_) => StatusCode::FORBIDDEN,
        AuthError::NoPassword(_)
        | AuthError::UserUnchanged
        | AuthError::RoleUnchanged
        | AuthError::EmptyPattern => StatusCode::BAD_REQUEST,
        AuthError::NoRootUser
        | AuthError::AlreadyEnabled
        | AuthError::AlreadyDisabled
        | AuthError::UserExists(_)
        | AuthError::RoleIsGranted(..)
        | AuthError::RoleNotGranted(..)
        | AuthError::RoleExists(_)
        | AuthError::ReadIsGranted(_)
        | AuthError::WriteIsGranted(_) => StatusCode::CONFLICT,
    }
}
