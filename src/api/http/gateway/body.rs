//! Reads HTTP request bodies with a size limit and a timeout.

use axum::body::Body;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Body as _;
use std::time::Duration;
use tonic::Status;

/// Maximum time to receive a complete request body.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the size limit for a JSON request body, given the size limit for the decoded request. The limit for the body
/// is larger, because JSON contains field names and because base64 turns three bytes into four.
pub(super) fn bytes_max(request_bytes_max: usize) -> usize {
    request_bytes_max.saturating_mul(2).saturating_add(64 << 10)
}

/// Reads a complete body of at most `bytes_max` bytes, within the read timeout.
pub(in crate::api::http) async fn read_all(body: Body, bytes_max: usize) -> Result<Bytes, Status> {
    // If the declared length is too large, reject the request without buffering the body.
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(too_long_error(bytes_max));
    }
    let read = tokio::time::timeout(READ_TIMEOUT, Limited::new(body, bytes_max).collect());
    let read = read.await.map_err(|_| timeout_error())?;
    let body = read.map_err(
        |error| match error.is::<http_body_util::LengthLimitError>() {
            true => too_long_error(bytes_max),
            false => Status::invalid_argument("the request body is truncated"),
        },
    )?;
    Ok(body.to_bytes())
}

/// Returns the error for a body, or a single message of a stream, that exceeds `bytes_max`.
pub(super) fn too_long_error(bytes_max: usize) -> Status {
    Status::resource_exhausted(format!("the body is longer than {bytes_max} bytes"))
}

fn timeout_error() -> Status {
    Status::deadline_exceeded("timed out reading the request body")
}
