//! The JSON gateway over WebSockets, which browsers use for streaming calls. Each WebSocket message holds one request
//! or one response. A web page cannot set headers on a WebSocket, so it passes its auth token as a subprotocol name.

use super::call::JsonGatewayCall;
use super::dispatch::dispatch_call;
use crate::preemption;
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use http::header::{
    AUTHORIZATION, CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    UPGRADE,
};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use http_body_util::BodyExt as _;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

/// Name of the WebSocket subprotocol that marks an auth token, in any case.
///
/// A web page passes its token by requesting two subprotocols: this name, followed by the token. The server's reply
/// selects this name, because browsers require the server to select one of the requested subprotocols.
const BEARER: &str = "Bearer";

/// Maximum number of received requests that are buffered until the call reads them.
const REQUESTS_WAITING_MAX: usize = 1;

pub(super) fn is_upgrade_request(headers: &HeaderMap) -> bool {
    let header_contains = |name: HeaderName, word: &str| {
        let values = headers.get_all(name).into_iter();
        let mut words = values
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(','));
        words.any(|item| item.trim().eq_ignore_ascii_case(word))
    };
    header_contains(CONNECTION, "upgrade")
        && header_contains(UPGRADE, "websocket")
        && headers.contains_key(SEC_WEBSOCKET_KEY)
}

/// Accepts the WebSocket upgrade and spawns a task that runs the call over the socket.
pub(super) fn upgrade_connection(call: JsonGatewayCall, mut request: Request) -> Response {
    let upgrade = hyper::upgrade::on(&mut request);
    let headers = request.headers();
    let accepted = accept_key(headers.get(SEC_WEBSOCKET_KEY));
    let mut response = StatusCode::SWITCHING_PROTOCOLS.into_response();
    let response_headers = response.headers_mut();
    response_headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    response_headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    if let Ok(accepted) = HeaderValue::from_str(&accepted) {
        response_headers.insert(SEC_WEBSOCKET_ACCEPT, accepted);
    }
    let bearer = protocols(headers)
        .next()
        .filter(|word| word.eq_ignore_ascii_case(BEARER));
    if let Some(bearer) = bearer.and_then(|word| HeaderValue::from_str(word).ok()) {
        response_headers.insert(SEC_WEBSOCKET_PROTOCOL, bearer);
    }
    preemption::spawn(async move {
        match upgrade.await {
            Ok(connection) => serve_socket(call, connection).await,
            Err(error) => tracing::debug!(%error, "WebSocket upgrade failed"),
        }
    });
    response
}

/// Computes the `Sec-WebSocket-Accept` value for the client's key (RFC 6455, 4.2.2).
fn accept_key(key: Option<&HeaderValue>) -> String {
    let mut text = key.map(HeaderValue::as_bytes).unwrap_or_default().to_vec();
    text.extend_from_slice(b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11");
    BASE64_STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, &text))
}

/// Copies the auth token from the list of WebSocket subprotocols to the `Authorization` header. Browsers send the token
/// in that list, while all other clients send it in the header.
pub(super) fn with_token(mut headers: HeaderMap) -> HeaderMap {
    let token = protocols(&headers).find(|word| !word.eq_ignore_ascii_case(BEARER));
    if let Some(token) = token.and_then(|token| HeaderValue::from_str(token).ok()) {
        headers.insert(AUTHORIZATION, token);
    }
    headers
}

fn protocols(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let header = headers.get(SEC_WEBSOCKET_PROTOCOL);
    let header = header.and_then(|header| header.to_str().ok());
    header
        .into_iter()
        .flat_map(|header| header.split(','))
        .map(str::trim)
}

type ServerWebSocket = WebSocketStream<TokioIo<Upgraded>>;

async fn serve_socket(call: JsonGatewayCall, connection: Upgraded) {
    let bytes_max = Some(call.body_bytes_max);
    let limits = WebSocketConfig::default()
        .max_message_size(bytes_max)
        .max_frame_size(bytes_max);
    let socket: ServerWebSocket =
        WebSocketStream::from_raw_socket(TokioIo::new(connection), Role::Server, Some(limits))
            .await;
    let (responses, requests) = socket.split();
    let (request_sender, request_receiver) = mpsc::channel(REQUESTS_WAITING_MAX);
    let is_single_request = !call.method.is_client_streaming();
    tokio::select! {
        biased;
        () = send_responses(call, Body::from_stream(ReceiverStream::new(request_receiver)), responses) => {}
        // A client disconnect cancels the call.
        () = forward_requests(requests, request_sender, is_single_request) => {}
    }
}

/// Executes the call and sends each response as one WebSocket text message.
async fn send_responses(
    call: JsonGatewayCall,
    body: Body,
    mut responses: SplitSink<ServerWebSocket, Message>,
) {
    let mut body = dispatch_call(call, body).await.into_body();
    while let Some(Ok(frame)) = body.frame().await {
        let Ok(line) = frame.into_data() else {
            continue;
        };
        let Ok(text) = Utf8Bytes::try_from(line.slice(..line.trim_ascii_end().len())) else {
            break;
        };
        if responses.send(Message::Text(text)).await.is_err() {
            return;
        }
    }
    // Closing fails if the client has already disconnected.
    let _ = responses.close().await;
}

/// Reads messages from the WebSocket and passes each one to the gRPC call as a request, until the client disconnects.
/// If `is_single_request` is set, only the first message is passed on.
async fn forward_requests(
    mut requests: SplitStream<ServerWebSocket>,
    sender: mpsc::Sender<Result<Bytes, !>>,
    is_single_request: bool,
) {
    let mut sender = Some(sender);
    while let Some(Ok(message)) = requests.next().await {
        if !(message.is_text() || message.is_binary()) {
            continue;
        }
        if let Some(requests) = &sender {
            // Sending fails if the call has already ended. The request is then dropped.
            let _ = requests.send(Ok(message.into_data())).await;
        }
        if is_single_request {
            sender = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn websocket_accept_key_matches_rfc_6455_example() {
        let key = HeaderValue::from_static("dGhlIHNhbXBsZSBub25jZQ==");
        assert_eq!(accept_key(Some(&key)), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    }

    #[test]
    fn websocket_token_is_read_from_subprotocol_header() {
        for (protocols, token) in [
            ("Bearer, abc.12", Some("abc.12")),
            ("bearer, abc.12", Some("abc.12")),
            ("abc.12", Some("abc.12")),
            ("Bearer", None),
        ] {
            let headers = HeaderMap::from_iter([(
                SEC_WEBSOCKET_PROTOCOL,
                HeaderValue::from_static(protocols),
            )]);
            let found = with_token(headers).remove(AUTHORIZATION);
            assert_eq!(
                found.as_ref().map(|found| found.to_str().unwrap()),
                token,
                "{protocols}"
            );
        }
    }
}
