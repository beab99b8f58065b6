//! Metrics for gRPC calls. A call is tracked from the arrival of its request to its final status code.

use crate::api::service::Api;
use crate::metrics::{Handling, Method};
use crate::platform::grpc_timeout;
use futures_util::stream::Stream;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tonic::{Request, Response, Status};

/// Boxed stream of the responses of a server-streaming RPC.
pub(super) type Answers<R> = Pin<Box<dyn Stream<Item = Result<R, Status>> + Send>>;

/// Records the start of a call in the metrics.
pub(super) fn begun<M>(api: &Api, method: Method, request: &Request<M>) -> Handling {
    let limit = grpc_timeout(request.metadata().as_ref());
    api.calls().begin(method, limit)
}

/// Records the final status code of a unary call and passes its result through.
pub(super) fn ended<R>(mut handling: Handling, answer: Result<R, Status>) -> Result<R, Status> {
    handling.end(code(answer.as_ref().err()));
    answer
}

/// Wraps a response stream so that the call's status code is recorded when the stream ends. If the stream failed to
/// open, the code is recorded immediately.
pub(super) fn followed<R: 'static>(
    mut handling: Handling,
    opened: Result<Response<Answers<R>>, Status>,
) -> Result<Response<Answers<R>>, Status> {
    match opened {
        Ok(answers) => {
            Ok(answers.map(|answers| -> Answers<R> { Box::pin(Followed { answers, handling }) }))
        }
        Err(refusal) => {
            handling.end(code(Some(&refusal)));
            Err(refusal)
        }
    }
}

fn code(refusal: Option<&Status>) -> i32 {
    refusal.map_or(0, |refusal| refusal.code().into())
}

struct Followed<R> {
    answers: Answers<R>,
    handling: Handling,
}

impl<R> Stream for Followed<R> {
    type Item = Result<R, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let answer = ready!(self.answers.as_mut().poll_next(cx));
        match &answer {
            Some(Ok(_)) => {}
            Some(Err(refusal)) => self.handling.end(code(Some(refusal))),
            None => self.handling.end(code(None)),
        }
        Poll::Ready(answer)
    }
}
