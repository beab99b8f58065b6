//! Drains the request body that a handler has left unread.
//!
//! Many clients read the response only after they have sent the whole request. If the server stopped reading, such a
//! client would see a broken pipe or a reset stream instead of the error that the server sent.

use super::gateway::has_request_stream;
use crate::preemption;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use http::header;
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Body as _, Frame, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Maximum number of bytes of an unread request body that the server reads and discards.
const DRAIN_BYTES_MAX: usize = 32 << 20;

/// Maximum time for which the server reads and discards the rest of a request body.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum time for which a response waits for more of a body that is being discarded. After this time the response is
/// sent anyway, because the client may never finish its body.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Middleware that reads and discards any part of the request body that the handler left unread. The response waits for
/// that, unless the body is an open stream of requests, whose client may be waiting for a response before it sends more.
pub(super) async fn drain_unread_body(request: Request, next: Next) -> Response {
    // These clients read the response while they are still sending, and draining would only delay their error.
    let is_grpc = header_starts_with(&request, header::CONTENT_TYPE, b"application/grpc");
    if is_grpc || request.body().is_end_stream() {
        return next.run(request).await;
    }
    let is_open_stream = is_open_stream(&request);
    let is_being_sent = !header_starts_with(&request, header::EXPECT, b"100-");
    let (sender, mut unread) = oneshot::channel();
    let request = request.map(|body| {
        Body::new(DrainableRequestBody {
            body,
            is_being_sent,
            unread: Some(sender),
        })
    });
    let response = next.run(request).await;
    if is_open_stream {
        // The call may also end long after its response has begun.
        preemption::spawn(async move {
            if let Ok(body) = unread.await {
                let _ = timeout(DRAIN_TIMEOUT, discard(body, DRAIN_TIMEOUT)).await;
            }
        });
    } else if let Ok(body) = unread.try_recv() {
        // The response is sent whether or not the body ends in time.
        let _ = timeout(DRAIN_TIMEOUT, discard(body, DRAIN_IDLE_TIMEOUT)).await;
    }
    response
}

fn is_open_stream(request: &Request) -> bool {
    request.body().size_hint().exact().is_none() && has_request_stream(request.uri().path())
}

fn header_starts_with(request: &Request, name: header::HeaderName, prefix: &[u8]) -> bool {
    let value = request.headers().get(name);
    value.is_some_and(|value| value.as_bytes().starts_with(prefix))
}

async fn discard(body: Body, idle_timeout: Duration) {
    if body.size_hint().lower() > DRAIN_BYTES_MAX as u64 {
        return;
    }
    let mut body = Limited::new(body, DRAIN_BYTES_MAX);
    while let Ok(Some(Ok(_))) = timeout(idle_timeout, body.frame()).await {}
}

/// Wrapper around a request body. If the handler drops it before reading to the end, the remaining body is sent back to
/// the middleware [`drain_unread_body`], which reads and discards it.
struct DrainableRequestBody {
    body: Body,
    /// Whether the client has started to send the request body. With `Expect: 100-continue`, the client waits for the
    /// server's go-ahead, which the server sends on its first attempt to read the body.
    is_being_sent: bool,
    /// Channel that returns the unread rest of the request body to the middleware. The middleware then reads and
    /// discards that rest. The field is `None` once the body has ended or failed.
    unread: Option<oneshot::Sender<Body>>,
}

impl hyper::body::Body for DrainableRequestBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        self.is_being_sent = true;
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if !matches!(frame, Some(Ok(_))) {
            self.unread = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for DrainableRequestBody {
    fn drop(&mut self) {
        if let Some(unread) = self.unread.take().filter(|_| self.is_being_sent) {
            // The receiver is gone if the response has already begun.
            let _ = unread.send(std::mem::take(&mut self.body));
        }
    }
}
