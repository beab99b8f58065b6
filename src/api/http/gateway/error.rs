//! JSON error responses of the gateway. etcd releases differ in the field names of an error, and existing clients rely
//! on both sets of names, so each response includes both.

use crate::api::grpc::http_status;
use crate::api::http::response::json;
use axum::response::Response;
use serde_json::{Value, json};
use tonic::Status;

pub(in crate::api::http) fn error_response(status: &Status) -> Response {
    let body = json!({
        "error": status.message(),
        "message": status.message(),
        "code": i32::from(status.code()),
        "details": [],
    });
    json(http_status(status), &body)
}

/// Builds the error response for a streaming call that failed before its first message.
pub(super) fn stream_error_response(status: &Status) -> Response {
    json(http_status(status), &stream_error_json(status))
}

/// Returns the JSON object that is sent as the last line of a failed stream.
pub(super) fn stream_error_json(status: &Status) -> Value {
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
