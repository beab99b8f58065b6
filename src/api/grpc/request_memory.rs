//! Reserves the memory for a request while it arrives.
//!
//! A request without room is rejected. It cannot wait: its data would fill the flow-control window of its connection,
//! and block the requests that do have room.

use super::response_body::{JsonCall, MessageBody, PREFIX_BYTES, take_messages};
use super::status;
use super::token::{token_header, token_text};
use crate::api::service::Api;
use crate::api::service::limits::SMALL_REQUEST_BYTES_MAX;
use crate::api::service::owner::Owner;
use crate::pb::etcdserverpb as pb;
use crate::platform::{CommonName, ConnectionId, Delivery, ExtraCall, Redirectable, Share};
use bytes::Bytes;
use futures_util::future::{BoxFuture, TryFutureExt as _};
use http::{Extensions, HeaderMap, HeaderValue, Request, Response};
use hyper::body::Frame;
use std::any::Any;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;

/// Time without new data after which an incomplete large message fails and releases its memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The calls whose clients send a stream of messages.
const STREAMING_PATHS: [&str; 2] = [
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseKeepAlive",
];

/// The memory that is reserved for one request, or for the receive buffer of a stream.
pub(in crate::api) struct RequestMemory {
    api: Arc<Api>,
    token: Option<HeaderValue>,
    certificate: Option<CommonName>,
    connection: ConnectionId,
    extra: Option<ExtraCall>,
    share: Option<Share<Owner>>,
    /// The error of a failed reservation.
    pub(in crate::api) rejection: Option<Status>,
}

impl RequestMemory {
    pub(in crate::api) fn new(
        api: Arc<Api>,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> RequestMemory {
        RequestMemory {
            api,
            token: token_header(headers).cloned(),
            certificate: extensions.get().cloned(),
            connection: ConnectionId::of(extensions),
            extra: extensions.get().copied(),
            share: None,
            rejection: None,
        }
    }

    /// Raises the reservation to at least `bytes`. Like a buffer, it at least doubles when it grows.
    pub(in crate::api) fn reserve(&mut self, bytes: usize) -> Result<(), Status> {
        let held = self.share.as_ref().map_or(0, Share::amount);
        let held = held.saturating_sub(self.extra.map_or(0, |call| call.header_bytes));
        match bytes > held {
            true => self.reserve_exact(bytes.max(2 * held)),
            false => Ok(()),
        }
    }

    /// Replaces the reservation by one for a request of `bytes`, unless that is small.
    fn reserve_exact(&mut self, bytes: usize) -> Result<(), Status> {
        let (bytes, small_bytes_max) = match self.extra {
            Some(call) => (bytes + call.header_bytes, ExtraCall::UNRESERVED_BYTES_MAX),
            None => (bytes, SMALL_REQUEST_BYTES_MAX),
        };
        if bytes <= small_bytes_max {
            return Ok(());
        }
        self.share = None;
        let token = self.token.as_ref().map(token_text);
        let credentials = (token, self.certificate.as_ref());
        let reserved = self
            .api
            .reserve_request(credentials, self.connection, bytes);
        let reserved = reserved.map_err(|error| status::status(&error, ""));
        self.rejection = reserved.as_ref().err().cloned();
        self.share = Some(reserved?);
        Ok(())
    }
}

/// The memory of a gRPC call. The request's body reserves it, and the call keeps it, because decoded keys and values
/// refer to the receive buffer.
#[derive(Clone)]
pub(super) struct CallMemory(Arc<Mutex<(RequestMemory, usize)>>);

impl CallMemory {
    /// Reserves `bytes` more than the request's message.
    pub(super) fn add(&self, bytes: usize) -> Result<(), Status> {
        let (memory, size) = &mut *self.lock();
        *size += bytes;
        memory.reserve_exact(*size)
    }

    pub(super) fn bytes(&self) -> usize {
        self.lock().1
    }

    /// Returns a value that keeps the memory reserved.
    pub(super) fn guard(&self) -> Arc<dyn Send + Sync> {
        Arc::clone(&self.0) as _
    }

    pub(super) fn rejection(&self) -> Option<Status> {
        self.lock().0.rejection.clone()
    }

    fn reserve(&self, bytes: usize) -> Result<(), Status> {
        let (memory, size) = &mut *self.lock();
        *size = bytes.max(*size);
        memory.reserve(bytes)
    }

    fn lock(&self) -> MutexGuard<'_, (RequestMemory, usize)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the memory that a decoded `message` takes beyond its encoded size, if that can be much. An empty operation
/// of a transaction is two bytes on the wire.
pub(super) fn decoded_overhead(message: &dyn Any) -> usize {
    let Some(txn) = message.downcast_ref::<pb::TxnRequest>() else {
        return 0;
    };
    let of_op = |op: &pb::RequestOp| match &op.request {
        Some(pb::request_op::Request::RequestTxn(nested)) => {
            size_of_val(op) + decoded_overhead(nested)
        }
        _ => size_of_val(op),
    };
    size_of_val(&txn.compare[..])
        + txn
            .success
            .iter()
            .chain(&txn.failure)
            .map(of_op)
            .sum::<usize>()
}

/// A gRPC service whose requests and responses reserve memory.
#[derive(Clone)]
pub(super) struct ReservingService<S> {
    pub(super) service: S,
    pub(super) api: Arc<Api>,
    /// The service rejects a longer message before it arrives.
    pub(super) message_bytes_max: usize,
}

impl<S: NamedService> NamedService for ReservingService<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<Request<ReservingBody>, Response = Response<Body>, Future: Send + 'static>>
    Service<Request<Body>> for ReservingService<S>
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let api = Arc::clone(&self.api);
        let mut memory = RequestMemory::new(api, request.headers(), request.extensions());
        let rejection = memory.reserve_exact(0).err();
        let memory = CallMemory(Arc::new(Mutex::new((memory, 0))));
        request.extensions_mut().insert(memory.clone());
        let has_one_message = !STREAMING_PATHS.contains(&request.uri().path());
        let is_json = request.extensions().get::<JsonCall>().is_some();
        let delivery = Delivery::of(request.extensions());
        let response = self.service.call(request.map(|body| ReservingBody {
            body,
            memory,
            rejection,
            message_bytes_max: self.message_bytes_max,
            messages: MessageBoundaries::default(),
            has_one_message,
            last_frame: None,
            has_ended: false,
            idle: None,
        }));
        Box::pin(response.map_ok(move |mut response| {
            if !is_json && let Some(messages) = take_messages(response.extensions()) {
                *response.body_mut() = Body::new(delivery.track(MessageBody::new(messages)));
            }
            if response
                .extensions()
                .get()
                .is_some_and(status::is_no_leader)
            {
                response.extensions_mut().insert(Redirectable);
            }
            response
        }))
    }
}

/// A request body that reserves the length of each gRPC message as soon as its prefix arrives.
pub(super) struct ReservingBody {
    body: Body,
    memory: CallMemory,
    /// The error to report first, if there is no room for the request's headers.
    rejection: Option<Status>,
    message_bytes_max: usize,
    messages: MessageBoundaries,
    has_one_message: bool,
    /// The data that completes the only message. It is kept back until the body ends, because tonic would wait for that
    /// with the decoded message, which can be much larger.
    last_frame: Option<Bytes>,
    has_ended: bool,
    idle: Option<BoxFuture<'static, ()>>,
}

impl ReservingBody {
    /// Fails once the client has sent nothing for too long in the middle of a large request.
    fn poll_idle(&mut self, context: &mut Context<'_>) -> Poll<Status> {
        let is_incomplete = self.messages.left > 0 || self.last_frame.is_some();
        if !is_incomplete || self.memory.bytes() <= SMALL_REQUEST_BYTES_MAX {
            return Poll::Pending;
        }
        let start = || Box::pin(tokio::time::sleep(IDLE_TIMEOUT)) as _;
        ready!(self.idle.get_or_insert_with(start).as_mut().poll(context));
        self.idle = None;
        Poll::Ready(Status::deadline_exceeded(
            "timed out reading the request body",
        ))
    }
}

impl hyper::body::Body for ReservingBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if let Some(rejection) = this.rejection.take() {
            return Poll::Ready(Some(Err(rejection)));
        }
        while !this.has_ended {
            let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(context) else {
                return this.poll_idle(context).map(|timeout| Some(Err(timeout)));
            };
            let Some(Ok(data)) = frame.transpose()?.map(Frame::into_data) else {
                this.has_ended = true;
                break;
            };
            // As in tonic, further messages are ignored.
            if this.last_frame.is_some() {
                continue;
            }
            this.idle = None;
            let longest = this.messages.advance(&data, this.message_bytes_max);
            if longest > 0 {
                this.memory.reserve(longest)?;
            }
            if !(this.has_one_message && this.messages.has_completed_one) {
                return Poll::Ready(Some(Ok(Frame::data(data))));
            }
            this.last_frame = Some(data);
        }
        Poll::Ready(this.last_frame.take().map(|data| Ok(Frame::data(data))))
    }
}

/// The position in a sequence of gRPC messages.
#[derive(Default)]
struct MessageBoundaries {
    prefix: [u8; PREFIX_BYTES],
    prefix_len: usize,
    /// Bytes of the current message that have yet to arrive.
    left: usize,
    has_completed_one: bool,
}

impl MessageBoundaries {
    /// Moves past `data`. Returns the greatest length up to `bytes_max` that a prefix in it announces, or 0.
    fn advance(&mut self, mut data: &[u8], bytes_max: usize) -> usize {
        let mut longest = 0;
        loop {
            let skipped = self.left.min(data.len());
            self.left -= skipped;
            self.has_completed_one |= skipped > 0 && self.left == 0;
            let Some((byte, rest)) = data[skipped..].split_first() else {
                return longest;
            };
            (self.prefix[self.prefix_len], data) = (*byte, rest);
            self.prefix_len = (self.prefix_len + 1) % PREFIX_BYTES;
            if self.prefix_len == 0 {
                let [_, length @ ..] = self.prefix;
                self.left = u32::from_be_bytes(length) as usize;
                if self.left <= bytes_max {
                    longest = longest.max(self.left);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::MessageBoundaries;

    #[test]
    fn longest_acceptable_message_is_found_for_any_frame_size() {
        let message = |len: u8| [vec![0, 0, 0, 0, len], vec![0xff; len.into()]].concat();
        let sent = [3, 0, 200, 9, 0, 7].map(message).concat();
        for size in 1..=sent.len() {
            let mut messages = MessageBoundaries::default();
            let announced = sent.chunks(size).map(|data| messages.advance(data, 100));
            assert_eq!(announced.max(), Some(9), "frames of {size}");
            assert_eq!((messages.prefix_len, messages.left), (0, 0));
        }
    }
}
