//! Metrics for gRPC calls. A call is tracked from the arrival of its request to its final status code.

use super::response_body::with_messages;
use crate::api::service::Api;
use crate::metrics::{GrpcMethodId, RpcMetricsGuard};
use crate::platform::CallTimeout;
use futures_util::stream::{self, Stream, StreamExt as _};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::{Request, Response, Status, Streaming};

pub(super) type ResponseStream<R> = Pin<Box<dyn Stream<Item = Result<R, Status>> + Send>>;

/// Metadata key under which etcd's Go client sends its API version, such as `3.6`.
pub(super) const CLIENT_VERSION_KEY: &str = "client-api-version";

pub(super) fn record_start<M>(
    api: &Api,
    method: GrpcMethodId,
    request: &Request<M>,
) -> RpcMetricsGuard {
    let limit = CallTimeout::of(request.extensions());
    let version = request.metadata().get(CLIENT_VERSION_KEY);
    let version = version.and_then(|version| version.to_str().ok());
    api.calls()
        .client_versions
        .count(method.is_stream(), version);
    api.calls().begin(method, limit)
}

/// Wraps the requests of a bidirectional stream so that each one is counted when it arrives.
pub(super) fn record_requests<M>(
    api: &Api,
    method: GrpcMethodId,
    requests: Streaming<M>,
) -> impl Stream<Item = Result<M, Status>> + Unpin + use<M> {
    let calls = Arc::clone(api.calls());
    requests.inspect(move |request| {
        if request.is_ok() {
            calls.count_received(method);
        }
    })
}

/// Records the final status code of a unary call and passes its result through.
pub(super) fn record_end<R>(
    mut handling: RpcMetricsGuard,
    response: Result<R, Status>,
) -> Result<R, Status> {
    if response.is_ok() {
        handling.count_sent();
    }
    handling.end(status_code(response.as_ref().err()));
    response
}

/// Wraps a response stream so that the call's status code is recorded when the stream ends. If the stream failed to
/// open, the code is recorded immediately.
pub(super) fn record_stream_end<R: prost::Message + Send + 'static>(
    mut handling: RpcMetricsGuard,
    opened: Result<Response<ResponseStream<R>>, Status>,
) -> Result<Response<ResponseStream<R>>, Status> {
    match opened {
        Ok(opened) => {
            let responses = MetricsRecordingStream {
                responses: opened.into_inner(),
                handling,
            };
            Ok(with_messages(stream::empty().boxed(), responses))
        }
        Err(status) => {
            handling.end(status_code(Some(&status)));
            Err(status)
        }
    }
}

fn status_code(status: Option<&Status>) -> i32 {
    status.map_or(0, |status| status.code().into())
}

struct MetricsRecordingStream<R> {
    responses: ResponseStream<R>,
    handling: RpcMetricsGuard,
}

impl<R> Stream for MetricsRecordingStream<R> {
    type Item = Result<R, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let response = ready!(self.responses.as_mut().poll_next(cx));
        match &response {
            Some(Ok(_)) => self.handling.count_sent(),
            Some(Err(status)) => self.handling.end(status_code(Some(status))),
            None => self.handling.end(status_code(None)),
        }
        Poll::Ready(response)
    }
}
