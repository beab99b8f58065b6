//! Helpers that build HTTP responses.

use axum::response::{IntoResponse as _, Response};
use http::{StatusCode, header};

/// Builds a plain-text response, with content sniffing by browsers disabled.
pub(super) fn plain(status: StatusCode, text: impl Into<String>) -> Response {
    build_response(status, "text/plain; charset=utf-8", text.into())
}

/// Builds a response in the Prometheus text format.
pub(super) fn metrics(text: String) -> Response {
    build_response(
        StatusCode::OK,
        "text/plain; version=0.0.4; charset=utf-8",
        text,
    )
}

pub(super) fn not_found_response() -> Response {
    plain(StatusCode::NOT_FOUND, "404 page not found\n")
}

pub(super) fn json(status: StatusCode, value: &serde_json::Value) -> Response {
    build_response(status, "application/json", value.to_string())
}

fn build_response(status: StatusCode, content_type: &'static str, text: String) -> Response {
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (status, headers, text).into_response()
}
