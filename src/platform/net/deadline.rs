//! gRPC deadlines, measured on the clock of the current runtime, real or simulated.

use std::time::Duration;
use tonic::Status;

/// Extra time that [`with_deadline`] waits after its deadline, so that the channel's own timeout fires first. The
/// channel's error is more useful, because it says whether the request was sent.
///
/// The channel reads its deadline from the `grpc-timeout` header, which keeps only eight digits. The two deadlines thus
/// differ slightly, and without a margin either could expire first.
const SLACK: Duration = Duration::from_millis(20);

/// Status message for a call whose deadline expired on the server.
const SERVER_DEADLINE: &str = "the call's deadline passed at the server";

/// The `grpc-timeout` of a call, which the router adds to the extensions of its request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallTimeout(pub(super) Duration);

impl CallTimeout {
    /// Returns the timeout of the request that has `extensions`, if its client has sent one.
    pub(crate) fn of(extensions: &http::Extensions) -> Option<Duration> {
        extensions.get().map(|CallTimeout(limit)| *limit)
    }
}

/// Parses the `grpc-timeout` header, whose value consists of at most eight digits followed by a unit. Returns `None` if
/// the header is missing or malformed. The gRPC specification allows a server to ignore a malformed value.
pub fn grpc_timeout(headers: &http::HeaderMap) -> Option<Duration> {
    let value = headers.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = value.split_at_checked(value.len().checked_sub(1)?)?;
    let all_digits = digits.bytes().all(|byte| byte.is_ascii_digit());
    if digits.is_empty() || digits.len() > 8 || !all_digits {
        return None;
    }
    let count: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(count * 3_600)),
        "M" => Some(Duration::from_secs(count * 60)),
        "S" => Some(Duration::from_secs(count)),
        "m" => Some(Duration::from_millis(count)),
        "u" => Some(Duration::from_micros(count)),
        "n" => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

/// Awaits the `response` to a call for at most `limit`, the call's `grpc-timeout`. When the timeout expires, the future
/// of the call's handler is dropped.
///
/// Work that the handler has already passed to other tasks continues. For a streaming response, the timeout applies
/// only until the response headers are sent. After that, the client enforces it by resetting the stream.
///
/// # Errors
/// Returns `DeadlineExceeded` if the timeout expires.
pub(crate) async fn within_deadline<F: Future>(
    limit: Duration,
    response: F,
) -> Result<F::Output, Status> {
    let in_time = tokio::time::timeout(limit, response).await;
    in_time.map_err(|_| Status::deadline_exceeded(SERVER_DEADLINE))
}

/// Makes a gRPC client call that times out after `limit`. The timeout covers the whole call, including the response
/// body and the trailers. The timeout is also sent to the server.
///
/// # Errors
/// Returns the call's own error, or `DeadlineExceeded`. After a timeout, the server may still execute the request,
/// unless [`super::is_unsent`] returns true for the error.
pub async fn with_deadline<T, R, F>(
    limit: Duration,
    message: T,
    call: impl FnOnce(tonic::Request<T>) -> F,
) -> Result<R, Status>
where
    F: Future<Output = Result<R, Status>>,
{
    let mut request = tonic::Request::new(message);
    request.set_timeout(limit);
    tokio::time::timeout(limit.saturating_add(SLACK), call(request))
        .await
        .unwrap_or_else(|_| Err(Status::deadline_exceeded("the call's deadline passed")))
}
