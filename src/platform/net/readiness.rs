//! Sends the gRPC clients of a server that is not ready yet to their other endpoints.
//!
//! A gRPC library uses a connection only once the server has answered its opening frames, whereas an HTTP client sends
//! its request at once. The server therefore delays that answer until it sees a request. It does not wait for ever,
//! because some calls work without a quorum. If a call on a delayed connection then fails, the server closes the
//! connection and refuses the call's stream, which the library repeats on another connection.

use super::first_bytes::StreamWithKnownHttpVersion;
use crate::platform::{WatchChannelReceiver, WatchChannelSender};
use http::Response;
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::time::{Instant, sleep};
use tonic::body::Body;

/// Shortest time for which a connection is delayed. It is below the timeouts of probes and of etcdctl's dial.
const DELAY_MIN: Duration = Duration::from_millis(500);

/// Time that a client gets to stop using a closing connection, before it repeats a refused call.
const CLOSE_TIME: Duration = Duration::from_millis(50);

/// Says whether a server is ready for all calls.
#[derive(Clone)]
pub struct Readiness {
    /// Stays true once it is.
    pub(crate) is_ready: WatchChannelReceiver<bool>,
    /// Time by which an ordinary start is over. Until then, no delayed connection is served.
    pub(crate) expected_by: Instant,
}

/// Marks a request that should fail at once if it needs a quorum, and the response to one that has failed so.
#[derive(Clone, Copy)]
pub(crate) struct Redirectable;

impl Readiness {
    /// Delays the HTTP/2 connection `io` while the server is not ready. Returns whether the client has waited in vain.
    pub(super) async fn delay<S: AsyncRead + Unpin>(
        &self,
        io: &mut StreamWithKnownHttpVersion<S>,
    ) -> bool {
        let left = self.expected_by.saturating_duration_since(Instant::now());
        tokio::select! {
            biased;
            _ = self.is_ready.wait_for(|is_ready| *is_ready) => false,
            () = io.wait_for_request() => false,
            () = sleep(left.max(DELAY_MIN)) => true,
        }
    }
}

/// Passes `response` on, unless its call is to be repeated elsewhere. `close` closes the connection.
pub(super) async fn redirect(
    response: Response<Body>,
    close: &WatchChannelSender<bool>,
) -> Result<Response<Body>, h2::Error> {
    if response.extensions().get::<Redirectable>().is_none() {
        return Ok(response);
    }
    close.set(true);
    sleep(CLOSE_TIME).await;
    Err(h2::Reason::REFUSED_STREAM.into())
}
