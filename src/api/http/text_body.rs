//! The bodies of JSON responses that may be large. Their memory stays reserved until the connection asks for more.

use crate::platform::{ByteChain, Delivery, FRAME_BYTES};
use axum::body::Body;
use bytes::{Buf as _, Bytes};
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use http::Version;
use http::request::Parts;
use hyper::body::{Frame, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// The connection on which a response is sent.
#[derive(Clone)]
pub(super) struct TextSender {
    pub(super) delivery: Delivery,
    /// Size of the frames of a line of a stream. Over HTTP/1.1, some clients expect each line in a chunk of its own.
    line_frame_bytes: usize,
    text_frame_bytes: usize,
}

impl TextSender {
    pub(super) fn of(head: &Parts) -> TextSender {
        let is_chunked = head.version < Version::HTTP_2;
        TextSender {
            delivery: Delivery::of(&head.extensions),
            line_frame_bytes: if is_chunked { usize::MAX } else { FRAME_BYTES },
            text_frame_bytes: FRAME_BYTES,
        }
    }

    /// Returns a sender for a WebSocket, in which each frame becomes a message.
    pub(super) fn of_socket(head: &Parts) -> TextSender {
        TextSender {
            text_frame_bytes: usize::MAX,
            ..TextSender::of(head)
        }
    }

    /// Returns a body that sends `text`, and keeps `memory` until then.
    pub(super) fn text(self, text: ByteChain, memory: impl Send + 'static) -> Body {
        let end = stream::poll_fn(move |_| {
            let _kept = &memory;
            Poll::Ready(None)
        });
        Body::new(self.delivery.track(TextBody {
            unsent: text,
            further: end.boxed(),
            is_stream: false,
            frame_bytes: self.text_frame_bytes,
        }))
    }

    /// Returns a body that sends `lines`. It asks for each line once the connection has taken the previous one.
    pub(super) fn lines(self, lines: impl Stream<Item = ByteChain> + Send + 'static) -> Body {
        Body::new(self.delivery.track(TextBody {
            unsent: ByteChain::default(),
            further: lines.boxed(),
            is_stream: true,
            frame_bytes: self.line_frame_bytes,
        }))
    }
}

struct TextBody {
    unsent: ByteChain,
    further: BoxStream<'static, ByteChain>,
    is_stream: bool,
    frame_bytes: usize,
}

impl hyper::body::Body for TextBody {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        while !self.unsent.has_remaining() {
            self.unsent = ByteChain::default();
            match ready!(self.further.poll_next_unpin(context)) {
                Some(line) => self.unsent = line,
                None => return Poll::Ready(None),
            }
        }
        let len = self.frame_bytes.min(self.unsent.remaining());
        Poll::Ready(Some(Ok(Frame::data(self.unsent.copy_to_bytes(len)))))
    }

    fn size_hint(&self) -> SizeHint {
        if self.is_stream {
            return SizeHint::default();
        }
        SizeHint::with_exact(self.unsent.remaining() as u64)
    }
}
