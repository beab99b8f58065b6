//! A response body that reports a broken connection as a meaningful gRPC status.

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::Status;

/// The response body of a call made through a [`super::Channel`]. If the connection breaks while the body is being
/// read, this type reports the gRPC code `Unavailable`. That is the same code as for a connection that breaks before
/// the response arrives. Without this type, tonic would report `Unknown`.
#[derive(Debug)]
pub struct ResponseBody(Incoming);

impl ResponseBody {
    pub(super) fn new(body: Incoming) -> Self {
        ResponseBody(body)
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Pin::new(&mut self.0)
            .poll_frame(cx)
            .map_err(|error| connection_lost(&error))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

/// Returns the gRPC status for a call whose connection broke after the request had been handed to the connection. The
/// server may or may not have executed the request.
pub(super) fn connection_lost(error: &hyper::Error) -> Status {
    let mut text = format!("connection lost: {error}");
    if let Some(cause) = std::error::Error::source(error) {
        text = format!("{text}: {cause}");
    }
    Status::unavailable(text)
}
