//! Sends the messages of a stream or of a large response in place of tonic. tonic would copy each message into one
//! buffer, which doubles its memory, and would keep that buffer for as long as the stream is open.

use crate::platform::{ByteChain, FRAME_BYTES};
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use futures_util::stream::{BoxStream, Stream, StreamExt as _, TryStreamExt as _};
use http::{Extensions, HeaderMap};
use hyper::body::{Body, Frame};
use prost::Message;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use tonic::{Response, Status};

/// Length of the prefix of a gRPC message: a flag, and the message's length in four bytes.
pub(super) const PREFIX_BYTES: usize = 5;

/// The encoded messages of a response. The memory of one stays reserved until the next is asked for.
pub(in crate::api) type EncodedMessages = BoxStream<'static, Result<ByteChain, Status>>;

/// Marks a request of the JSON gateway, which takes the messages itself.
#[derive(Clone, Copy)]
pub(in crate::api) struct JsonCall;

/// Carries the messages past tonic, as an extension of the response.
#[derive(Clone)]
struct AttachedMessages(Arc<Mutex<Option<EncodedMessages>>>);

/// Returns a response that carries `messages`. tonic sees only `placeholder`, which is never sent.
pub(super) fn with_messages<P, M: Message>(
    placeholder: P,
    messages: impl Stream<Item = Result<M, Status>> + Send + 'static,
) -> Response<P> {
    let encoded = messages.map_ok(|message| {
        let mut chain = ByteChain::default();
        message.encode_raw(&mut chain);
        chain
    });
    let attached = AttachedMessages(Arc::new(Mutex::new(Some(encoded.boxed()))));
    let mut response = Response::new(placeholder);
    response.extensions_mut().insert(attached);
    response
}

/// Takes the messages of the response that has `extensions`, if it carries any.
pub(in crate::api) fn take_messages(extensions: &Extensions) -> Option<EncodedMessages> {
    extensions.get::<AttachedMessages>()?.0.lock().ok()?.take()
}

/// The body of a gRPC response. Small messages that are ready together share a frame.
pub(super) struct MessageBody {
    messages: Option<EncodedMessages>,
    unsent: ByteChain,
    /// The status that follows the messages, from their end until it is sent.
    status: Option<Status>,
}

impl MessageBody {
    pub(super) fn new(messages: EncodedMessages) -> MessageBody {
        MessageBody {
            messages: Some(messages),
            unsent: ByteChain::default(),
            status: None,
        }
    }
}

impl Body for MessageBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let mut frame = BytesMut::new();
        loop {
            let room = FRAME_BYTES.saturating_sub(frame.len());
            frame.reserve(room.min(this.unsent.remaining()));
            frame.put((&mut this.unsent).take(room));
            let Some(messages) = this.messages.as_mut().filter(|_| frame.len() < FRAME_BYTES)
            else {
                break;
            };
            this.unsent = ByteChain::default();
            match messages.poll_next_unpin(context) {
                Poll::Pending if frame.is_empty() => return Poll::Pending,
                Poll::Pending => break,
                Poll::Ready(Some(Ok(message))) => {
                    frame.reserve(FRAME_BYTES.min(PREFIX_BYTES + message.remaining()));
                    // The flag is 0, and the limit on a response keeps the length within its four bytes.
                    frame.put_uint(message.remaining() as u64, PREFIX_BYTES);
                    this.unsent = message;
                }
                Poll::Ready(end) => {
                    this.messages = None;
                    this.status = Some(end.and_then(Result::err).unwrap_or_else(|| Status::ok("")));
                }
            }
        }
        if !frame.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(frame.freeze()))));
        }
        Poll::Ready(this.status.take().map(|status| {
            let mut trailers = HeaderMap::new();
            status.add_header(&mut trailers)?;
            Ok(Frame::trailers(trailers))
        }))
    }
}
