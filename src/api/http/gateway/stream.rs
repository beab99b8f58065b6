//! Gateway calls to server-streaming RPCs. Each response is sent immediately as one line of JSON.

use super::body;
use super::call::JsonGatewayCall;
use super::codec::{DecodedRequest, encoded_to_json, from_json};
use super::error::{stream_error_json, stream_error_response};
use super::requests::JsonRequestStreamReader;
use crate::api::grpc::{EncodedMessages, take_messages};
use crate::platform::ByteChain;
use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::BufMut as _;
use futures_util::stream::{self, Stream, StreamExt as _, TryStreamExt as _};
use http::header::CONTENT_TYPE;
use prost_reflect::MessageDescriptor;
use std::pin::Pin;
use tokio::sync::oneshot;
use tonic::Status;

/// Starts a streaming call and returns its HTTP response. It waits for the first message, so that an early error can
/// set the HTTP status.
pub(super) async fn respond(call: JsonGatewayCall, body: Body) -> Response {
    let sender = call.sender.clone();
    let mut responses = match start_stream(call, body).await {
        Ok(responses) => responses,
        Err(status) => return stream_error_response(&status),
    };
    let first = match responses.next().await {
        Ok(first) => first,
        Err(status) => return stream_error_response(&status),
    };
    let rest = stream::unfold(Some(responses), |responses| async move {
        let mut responses = responses?;
        match responses.next().await {
            Ok(line) => Some((line?, Some(responses))),
            Err(status) => {
                let mut line = ByteChain::default();
                line.put_slice(format!("{}\n", stream_error_json(&status)).as_bytes());
                Some((line, None))
            }
        }
    });
    let lines = stream::iter(first).chain(rest);
    let content_type = [(CONTENT_TYPE, "application/json")];
    (content_type, sender.lines(lines)).into_response()
}

async fn start_stream(call: JsonGatewayCall, body: Body) -> Result<JsonLineStream, Status> {
    let descriptor = call.method.input();
    let (error_sender, request_error) = oneshot::channel();
    let requests: Pin<Box<dyn Stream<Item = DecodedRequest> + Send>> =
        if call.method.is_client_streaming() {
            let requests =
                JsonRequestStreamReader::new(descriptor, body, call.body_bytes_max, call.memory());
            Box::pin(stream::unfold(Some((requests, error_sender)), next_request))
        } else {
            let body = body::read_all(body, call.body_bytes_max, &mut call.memory()).await?;
            Box::pin(stream::iter([Ok(from_json(descriptor, &body)?)]))
        };
    let response_type = call.method.output();
    let (mut services, request, path, codec) = call.into_request(requests);
    let Ok(()) = services.ready().await;
    let response = services.streaming(request, path, codec).await?;
    let responses = take_messages(response.extensions());
    Ok(JsonLineStream {
        responses: responses.expect("the response of every stream carries its messages"),
        response_type,
        request_error,
    })
}

/// State that is kept between two reads from a stream of JSON requests. It holds the reader, and a channel on which a
/// read error is reported. It becomes `None` after an error.
type RequestStreamState = Option<(JsonRequestStreamReader, oneshot::Sender<Status>)>;

/// Reads the next request from the HTTP body of a streaming call, and returns it with the reader's new `state`.
///
/// If the request cannot be read, an error is returned in its place. The error aborts the call, after the responses to
/// earlier requests have been sent.
async fn next_request(state: RequestStreamState) -> Option<(DecodedRequest, RequestStreamState)> {
    let (mut requests, error_sender) = state?;
    match requests.next().await {
        Ok(request) => Some((Ok(request?), Some((requests, error_sender)))),
        Err(status) => {
            // The receiver is gone if the client has disconnected.
            let _ = error_sender.send(status.clone());
            // Yield, so that earlier requests are sent first. Items that are ready together are sent as one batch, and
            // the error would replace that batch.
            tokio::task::yield_now().await;
            Some((Err(status), None))
        }
    }
}

/// The responses of a streaming call, encoded as lines of JSON.
struct JsonLineStream {
    responses: EncodedMessages,
    response_type: MessageDescriptor,
    /// Receives the error if one of the client's requests cannot be read.
    request_error: oneshot::Receiver<Status>,
}

impl JsonLineStream {
    /// Returns the next response as a line of JSON, or `None` at the end of the stream.
    async fn next(&mut self) -> Result<Option<ByteChain>, Status> {
        let response = match self.responses.try_next().await {
            Ok(Some(response)) => response,
            // The service only sees that the request stream broke, so prefer the specific read error.
            end => return self.request_error.try_recv().map_or(end.map(|_| None), Err),
        };
        let mut line = ByteChain::default();
        line.put_slice(b"{\"result\":");
        encoded_to_json(self.response_type.clone(), response, &mut line)?;
        line.put_slice(b"}\n");
        Ok(Some(line))
    }
}
