//! Tells whether a client still reads a response, and closes its connection if the response must go.

use super::abortable_stream::AbortHandle;
use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;

/// Size of the frames in which a large response is passed to its connection. Each shows that the client has progressed.
pub(crate) const FRAME_BYTES: usize = 32 << 10;

/// Time in which a client must read a frame, or [`SLOWEST_READ_BYTES`] of a larger one.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const SLOWEST_READ_BYTES: usize = 4 << 20;

/// Closes one connection. The handle is gone once it has been used.
pub(super) type ConnectionCloser = Arc<Mutex<Option<AbortHandle>>>;

/// The progress of one response. Every request has one as an extension, and clones share it.
#[derive(Clone, Default)]
pub(crate) struct Delivery(Arc<DeliveryState>);

#[derive(Default)]
struct DeliveryState {
    connection: ConnectionCloser,
    /// Time by which the connection must ask for the next frame. It is `None` while the connection waits for one.
    read_by: Mutex<Option<Instant>>,
}

impl Delivery {
    pub(super) fn new(connection: ConnectionCloser) -> Delivery {
        let read_by = Mutex::default();
        Delivery(Arc::new(DeliveryState {
            connection,
            read_by,
        }))
    }

    pub(crate) fn of(extensions: &http::Extensions) -> Delivery {
        extensions.get().cloned().unwrap_or_default()
    }

    /// Returns `body`, whose progress is tracked from now on.
    pub(crate) fn track<B>(self, body: B) -> TrackedBody<B> {
        TrackedBody {
            body,
            delivery: self,
        }
    }

    /// Closes the connection if its client has stopped reading this response, and returns whether it has.
    pub(crate) fn close_if_stalled(&self) -> bool {
        let is_stalled = lock(&self.0.read_by).is_some_and(|at| at <= Instant::now());
        if let Some(connection) = lock(&self.0.connection).take_if(|_| is_stalled) {
            connection.abort();
        }
        is_stalled
    }
}

pub(crate) struct TrackedBody<B> {
    body: B,
    delivery: Delivery,
}

impl<B: Body<Data = Bytes> + Unpin> Body for TrackedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        *lock(&self.delivery.0.read_by) = None;
        let polled = Pin::new(&mut self.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &polled {
            let parts = 1 + frame.data_ref().map_or(0, Bytes::len) / SLOWEST_READ_BYTES;
            let time = READ_TIMEOUT.mul_f64(parts as f64);
            *lock(&self.delivery.0.read_by) = Some(Instant::now() + time);
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code that holds the lock can panic.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
