//! Gateway calls to server-streaming RPCs. Each response is sent immediately as one line of JSON.

use super::body;
use super::call::Call;
use super::codec::{Sent, from_json, to_json};
use super::refusal::{last_line, refused_stream};
use super::requests::Requests;
use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::{self, Stream, StreamExt as _};
use http::header::CONTENT_TYPE;
use prost_reflect::DynamicMessage;
use std::convert::Infallible;
use std::pin::Pin;
use tokio::sync::oneshot;
use tonic::{Status, Streaming};

/// Starts a streaming call and returns its HTTP response. It waits for the first message, so that an early error can
/// set the HTTP status.
pub(super) async fn answer(call: Call, body: Body) -> Response {
    let mut answers = match begun(call, body).await {
        Ok(answers) => answers,
        Err(status) => return refused_stream(&status),
    };
    let first = match answers.next().await {
        Ok(first) => first,
        Err(status) => return refused_stream(&status),
    };
    let rest = stream::unfold(Some(answers), |answers| async move {
        let mut answers = answers?;
        match answers.next().await {
            Ok(line) => Some((line?, Some(answers))),
            Err(status) => Some((format!("{}\n", last_line(&status)).into_bytes(), None)),
        }
    });
    let lines = stream::iter(first).chain(rest).map(Ok::<_, Infallible>);
    let kind = [(CONTENT_TYPE, "application/json")];
    (kind, Body::from_stream(lines)).into_response()
}

async fn begun(call: Call, body: Body) -> Result<Answers, Status> {
    let kind = call.method.input();
    let (unread, misread) = oneshot::channel();
    let requests: Pin<Box<dyn Stream<Item = Sent> + Send>> = if call.method.is_client_streaming() {
        let requests = Requests::new(kind, body, call.body_bytes_max);
        Box::pin(stream::unfold(Some((requests, unread)), read))
    } else {
        let body = body::whole(body, call.body_bytes_max).await?;
        Box::pin(stream::iter([Ok(from_json(kind, &body)?)]))
    };
    let (mut services, request, path, messages) = call.sending(requests);
    let Ok(()) = services.ready().await;
    let answers = services.streaming(request, path, messages).await?;
    Ok(Answers {
        answers: answers.into_inner(),
        misread,
    })
}

/// State of the request stream: the request reader, and the channel on which a read error is reported. `None` after an
/// error.
type Rest = Option<(Requests, oneshot::Sender<Status>)>;

/// Returns the next request of the stream. A request that cannot be read aborts the stream, after the responses to
/// earlier requests.
async fn read(rest: Rest) -> Option<(Sent, Rest)> {
    let (mut requests, unread) = rest?;
    match requests.next().await {
        Ok(request) => Some((Ok(request?), Some((requests, unread)))),
        Err(status) => {
            // The receiver is gone if the client has disconnected.
            let _ = unread.send(status.clone());
            // Yield, so that earlier requests are sent first. Items that are ready together are sent as one batch, and
            // the error would replace that batch.
            tokio::task::yield_now().await;
            Some((Err(status), None))
        }
    }
}

/// The responses of a streaming call, encoded as lines of JSON.
struct Answers {
    answers: Streaming<DynamicMessage>,
    /// Receives the error if one of the client's requests cannot be read.
    misread: oneshot::Receiver<Status>,
}

impl Answers {
    /// Returns the next response as a line of JSON, or `None` at the end of the stream.
    async fn next(&mut self) -> Result<Option<Vec<u8>>, Status> {
        let answer = match self.answers.message().await {
            Ok(Some(answer)) => answer,
            // The service only sees that the request stream broke, so prefer the specific read error.
            end => return self.misread.try_recv().map_or(end.map(|_| None), Err),
        };
        let mut line = b"{\"result\":".to_vec();
        to_json(&answer, &mut line)?;
        line.extend_from_slice(b"}\n");
        Ok(Some(line))
    }
}
