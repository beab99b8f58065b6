//! Errors of the v2 API, with etcd's error codes, texts and HTTP statuses. Errors of `/v2/keys` requests have a
//! different JSON format from those of the other endpoints.

use super::json::json_line_response;
use crate::api::http::response;
use crate::api::service::error::ApiError;
use crate::api::service::v2::V2Error;
use crate::node::{NodeError, ProposalRejection};
use crate::state::v2::{AuthError, KeyError, KeyErrorKind, V2Rejection};
use axum::response::Response;
use http::{HeaderValue, StatusCode};
use serde_json::{Value, json};

/// Error of a `/v2/keys` request, in etcd's format.
#[derive(Debug)]
pub(super) struct V2KeysError {
    code: u16,
    cause: String,
    /// The etcd index (the v2 API's counter of changes) at the time of the error. It is 0 if the request failed before
    /// the v2 data was read.
    index: u64,
}

/// etcd's v2 error code for an empty `prevValue` parameter.
pub(super) const PREVIOUS_VALUE_REQUIRED: u16 = 201;
pub(super) const TTL_NOT_A_NUMBER: u16 = 202;
pub(super) const INDEX_NOT_A_NUMBER: u16 = 203;
pub(super) const INVALID_FIELD: u16 = 209;
pub(super) const INVALID_FORM: u16 = 210;
pub(super) const VALUE_ON_REFRESH: u16 = 211;
pub(super) const TTL_REQUIRED_ON_REFRESH: u16 = 212;

impl V2KeysError {
    pub(super) fn new(code: u16, cause: impl Into<String>) -> V2KeysError {
        V2KeysError {
            code,
            cause: cause.into(),
            index: 0,
        }
    }

    /// Returns the error for a watch whose event at `index` can never be sent. Its client then reads the keys again.
    pub(super) fn event_too_large(index: u64, cause: &ApiError) -> V2KeysError {
        let cause = cause.to_string();
        V2KeysError {
            code: 401,
            cause,
            index,
        }
    }

    pub(super) fn body(&self) -> Value {
        json!({
            "errorCode": self.code,
            "message": message_and_status(self.code).0,
            "cause": self.cause,
            "index": self.index,
        })
    }

    pub(super) fn to_response(&self) -> Response {
        let mut response = json_line_response(message_and_status(self.code).1, &self.body());
        let index = HeaderValue::from(self.index);
        response.headers_mut().insert("x-etcd-index", index);
        response
    }
}

fn message_and_status(code: u16) -> (&'static str, StatusCode) {
    let bad = StatusCode::BAD_REQUEST;
    match code {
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
        TTL_NOT_A_NUMBER => ("The given TTL in POST form is not a number", bad),
        INDEX_NOT_A_NUMBER => ("The given index in POST form is not a number", bad),
        INVALID_FIELD => ("Invalid field", bad),
        INVALID_FORM => ("Invalid POST form", bad),
        VALUE_ON_REFRESH => ("Value provided on refresh", bad),
        TTL_REQUIRED_ON_REFRESH => ("A TTL must be provided on refresh", bad),
        301 => ("During Leader Election", StatusCode::INTERNAL_SERVER_ERROR),
        401 => ("The event in requested index is outdated and cleared", bad),
        _ => ("Raft Internal Error", StatusCode::INTERNAL_SERVER_ERROR),
    }
}

impl From<V2Error> for V2KeysError {
    fn from(error: V2Error) -> V2KeysError {
        match error {
            V2Error::Refused(V2Rejection::Key(error)) => V2KeysError::from(error),
            V2Error::Refused(V2Rejection::Denied) => {
                V2KeysError::new(110, "Insufficient credentials")
            }
            V2Error::Refused(other) => V2KeysError::new(300, other.to_string()),
            V2Error::Failed(ApiError::Node(NodeError::NoLeader)) => {
                V2KeysError::new(301, "etcdserver: no leader")
            }
            V2Error::Failed(ApiError::Node(NodeError::Hindered(ProposalRejection::NoSpace))) => {
                V2KeysError::new(
                    300,
                    "etcdserver: database space exceeded (--quota-backend-bytes)",
                )
            }
            error @ (V2Error::Failed(_) | V2Error::CredentialsKeptChanging) => {
                V2KeysError::new(300, format!("etcdserver: {error}"))
            }
        }
    }
}

impl From<KeyError> for V2KeysError {
    fn from(
        KeyError {
            fault,
            cause,
            index,
        }: KeyError,
    ) -> V2KeysError {
        let code = match fault {
            KeyErrorKind::NotFound => 100,
            KeyErrorKind::CompareFailed => 101,
            KeyErrorKind::NotAFile => 102,
            KeyErrorKind::NotADirectory => 104,
            KeyErrorKind::Exists => 105,
            KeyErrorKind::RootIsReadOnly => 107,
            KeyErrorKind::NotEmpty => 108,
            KeyErrorKind::Cleared => 401,
        };
        V2KeysError { code, cause, index }
    }
}

/// Builds an error response in the JSON format that all v2 endpoints except `/v2/keys` use.
pub(super) fn error_message(status: StatusCode, message: &str) -> Response {
    response::json(status, &json!({ "message": message }))
}

/// Builds the error response for a failed request about v2 users, roles or auth.
pub(super) fn auth_error_response(error: &V2Error) -> Response {
    match error {
        V2Error::Refused(V2Rejection::Denied) => {
            error_message(StatusCode::UNAUTHORIZED, "Insufficient credentials")
        }
        V2Error::Refused(V2Rejection::Auth(error)) => {
            error_message(auth_error_status(error), &format!("auth: {error}"))
        }
        V2Error::Failed(ApiError::Password(error)) if !error.is_server_error() => {
            error_message(StatusCode::BAD_REQUEST, &format!("auth: {error}"))
        }
        V2Error::Failed(ApiError::Node(NodeError::TooLarge)) => {
            error_message(StatusCode::BAD_REQUEST, "etcdserver: request is too large")
        }
        V2Error::Failed(ApiError::Node(NodeError::Hindered(_)))
        | V2Error::CredentialsKeptChanging => {
            let text = format!("etcdserver: {error}");
            error_message(StatusCode::INTERNAL_SERVER_ERROR, &text)
        }
        V2Error::Refused(_) | V2Error::Failed(_) => {
            error_message(StatusCode::INTERNAL_SERVER_ERROR, "Internal Server Error")
        }
    }
}

fn auth_error_status(error: &AuthError) -> StatusCode {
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
