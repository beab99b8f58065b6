//! Reads HTTP request bodies with a size limit and a timeout.

use crate::api::grpc::RequestMemory;
use axum::body::Body;
use bytes::Bytes;
use http_body_util::BodyExt as _;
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

/// Reads a complete body of at most `bytes_max` bytes, within the read timeout, and reserves `memory` for it.
pub(in crate::api::http) async fn read_all(
    mut body: Body,
    bytes_max: usize,
    memory: &mut RequestMemory,
) -> Result<Bytes, Status> {
    let mut make_room = |bytes| match bytes > bytes_max {
        true => Err(too_long_error(bytes_max)),
        false => memory.reserve(bytes),
    };
    // If the declared length is too large, reject the request without buffering the body.
    let declared = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    make_room(declared)?;
    let read = async {
        let mut bytes = Vec::with_capacity(declared);
        while let Some(frame) = body.frame().await {
            let frame =
                frame.map_err(|_| Status::invalid_argument("the request body is truncated"))?;
            let data = frame.into_data().unwrap_or_default();
            make_room(bytes.len() + data.len())?;
            bytes.extend_from_slice(&data);
        }
        Ok(bytes.into())
    };
    let read = tokio::time::timeout(READ_TIMEOUT, read).await;
    read.map_err(|_| timeout_error())?
}

/// Returns the error for a body, or a single message of a stream, that exceeds `bytes_max`.
pub(super) fn too_long_error(bytes_max: usize) -> Status {
    Status::resource_exhausted(format!("the body is longer than {bytes_max} bytes"))
}

fn timeout_error() -> Status {
    Status::deadline_exceeded("timed out reading the request body")
}

/// Whether `body` may have so many JSON values that parsing it into a `serde_json::Value` would take far more memory than
/// was reserved for it. An object of seven bytes takes 600.
pub(in crate::api::http) fn has_too_many_values(body: &[u8]) -> bool {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let mut separators = body.iter().filter(|byte| {
        if !std::mem::take(&mut is_escaped) {
            is_escaped = is_in_string && **byte == b'\\';
            is_in_string ^= **byte == b'"';
        }
        !is_in_string && matches!(byte, b'{' | b'[' | b',')
    });
    separators.nth(JSON_VALUES_MAX).is_some()
}

const JSON_VALUES_MAX: usize = 100_000;
