//! Logs why a request or a connection was rejected for violating HTTP, with a rate limit.
//!
//! h2 resets a malformed request without telling the server, and reports the cause only as a debug event. A log layer
//! therefore records such events for the current thread. The connection that the thread is polling then logs the cause
//! with the client's address.

use super::log_limit::WarningRateLimiter;
use std::cell::RefCell;
use std::fmt;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use tokio::time::Instant;
use tracing::field::Field;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::LookupSpan;

/// Beginnings of h2's debug messages about an error of the other side.
const H2_ERRORS: [&str; 4] = [
    "connection error",
    "stream error",
    "malformed",
    "Connection::poll; connection error",
];

thread_local! {
    /// The first cause that was recorded during the current poll of a connection. Later ones are less specific.
    static CAUSE: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Records a protocol error of the connection that this thread is polling.
pub(super) fn record(cause: &str) {
    CAUSE.with_borrow_mut(|first| {
        first.get_or_insert_with(|| cause.to_owned());
    });
}

#[derive(Clone)]
pub(super) struct ProtocolErrorLog {
    pub(super) peer: SocketAddr,
    /// The rate limit, which all connections of a listener share.
    pub(super) limit: Arc<WarningRateLimiter>,
}

impl ProtocolErrorLog {
    pub(super) fn warn(&self, cause: &str) {
        let key = format!("{} {cause}", self.peer.ip());
        if let Some(suppressed) = self.limit.admit(key, Instant::now()) {
            tracing::warn!(peer = %self.peer, cause, suppressed, "HTTP protocol error");
        }
    }

    pub(super) fn warn_about_full_connection(&self, calls: u32) {
        let key = format!("{} is full", self.peer.ip());
        if let Some(suppressed) = self.limit.admit(key, Instant::now()) {
            let text = "a connection has reached --max-concurrent-streams; its further calls wait in the client";
            tracing::warn!(peer = %self.peer, calls, suppressed, "{text}");
        }
    }

    /// Runs an HTTP/2 `connection`, and logs the errors that are recorded while it is polled.
    pub(super) async fn watch<F: Future>(&self, mut connection: Pin<&mut F>) -> F::Output {
        poll_fn(|context| {
            // An outgoing connection on this thread may have left a cause.
            CAUSE.set(None);
            let polled = connection.as_mut().poll(context);
            if let Some(cause) = CAUSE.take() {
                self.warn(&cause);
            }
            polled
        })
        .await
    }
}

/// Returns the log layer that passes the causes of HTTP/2 errors from h2 to the server. It writes nothing itself. The
/// subscriber must not have a global filter that disables h2's debug events.
pub fn protocol_error_layer<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    // The events with a field `frame` occur for every call, so they must stay disabled.
    let is_wanted = |metadata: &Metadata<'_>| {
        metadata.is_event()
            && *metadata.level() == Level::DEBUG
            && metadata.target().starts_with("h2::")
            && metadata.fields().field("frame").is_none()
    };
    H2ErrorRecorder.with_filter(filter_fn(is_wanted).with_max_level_hint(Level::DEBUG))
}

struct H2ErrorRecorder;

impl<S: Subscriber> Layer<S> for H2ErrorRecorder {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut fields = Vec::new();
        event.record(&mut |_: &Field, value: &dyn fmt::Debug| fields.push(format!("{value:?}")));
        let text = fields.join(": ");
        // h2 reports the end of a graceful shutdown in the same way as an error.
        if H2_ERRORS.iter().any(|start| text.starts_with(start)) && !text.contains("NO_ERROR") {
            record(without_client_values(&text));
        }
    }
}

/// Cuts a message of h2 before a quoted header value, which may be long or secret, and before the stream id, which
/// would make every message a new one for the rate limit.
fn without_client_values(text: &str) -> &str {
    let ends = [" (b\"", "; stream="].map(|start| text.find(start));
    let end = ends.into_iter().flatten().min().unwrap_or(text.len());
    text[..end].trim_end_matches(';')
}
