//! A refused call over HTTP. Clients in use read the fields of one release of etcd or of another, so that both stand there.

use crate::api::grpc::http_status;
use crate::api::http::answer::json;
use axum::response::Response;
use serde_json::{Value, json};
use tonic::Status;

/// The answer to a refused call.
pub(in crate::api::http) fn refusal(status: &Status) -> Response {
    let body = json!({
        "error": status.message(),
        "message": status.message(),
        "code": i32::from(status.code()),
        "details": [],
    });
    json(http_status(status), &body)
}

/// The same where a stream would have begun.
pub(super) fn refused_stream(status: &Status) -> Response {
    json(http_status(status), &last_line(status))
}

/// What ends a stream that was refused.
pub(super) fn last_line(status: &Status) -> Value {
    let (code, http) = (i32::from(status.code()), http_status(status));
    json!({
        "error": {
            "grpc_code": code,
            "http_code": http.as_u16(),
            "message": status.message(),
            "http_status": http.canonical_reason().unwrap_or_default(),
            "code": code,
            "details": [],
        }
    })
}
