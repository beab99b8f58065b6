//! The JSON gateway: etcd's RPCs over plain HTTP, such as `POST /v3/kv/range`.
//!
//! The request body is decoded into the RPC's protobuf message and passed to the services of [`crate::api::grpc`], as
//! if it had arrived over the network. The response is encoded as JSON. Each RPC therefore has a single implementation.

pub(super) mod body;
mod call;
mod codec;
mod descriptors;
mod dispatch;
pub(super) mod error;
mod paths;
mod requests;
mod stream;
mod unary;
mod websocket;

use super::response::plain;
use super::text_body::TextSender;
use crate::api::service::Api;
use crate::platform::{CommonName, RequestRouter};
use axum::Router;
use axum::extract::{Path, Request, State};
use axum::response::Response;
use axum::routing::any;
use call::JsonGatewayCall;
use dispatch::dispatch_call;
use http::{Method, StatusCode};
pub use paths::gateway_route;
pub(super) use paths::has_request_stream;
use std::sync::Arc;

/// State of the JSON gateway. It holds the member's `Api`, and the gRPC services to which the gateway forwards
/// requests.
#[derive(Clone)]
struct JsonGatewayState {
    api: Arc<Api>,
    services: RequestRouter,
}

/// Builds the gateway's routes, which forward requests to the gRPC `services`.
pub(super) fn routes(api: Arc<Api>, services: RequestRouter) -> Router {
    let paths = paths::PREFIXES.map(|prefix| format!("{prefix}{{*call}}"));
    (paths.iter())
        .fold(Router::new(), |router, path| {
            router.route(path, any(handle_request))
        })
        .with_state(JsonGatewayState { api, services })
}

async fn handle_request(
    gateway: State<JsonGatewayState>,
    Path(path): Path<String>,
    request: Request,
) -> Response {
    let is_socket = websocket::is_upgrade_request(request.headers());
    let Some(method) = paths::find(&path) else {
        return plain(StatusCode::NOT_FOUND, "Not Found\n");
    };
    if request.method() != Method::POST && !is_socket {
        return plain(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    }
    let State(JsonGatewayState { api, services }) = gateway;
    if api.uses_certificate_identity() && request.extensions().get::<CommonName>().is_some() {
        let text = "a client certificate with a common name (CN) cannot authenticate requests over HTTP: send an auth token, \
         and use a certificate without a CN\n";
        return plain(StatusCode::BAD_REQUEST, text);
    }
    let (head, body) = request.into_parts();
    if is_socket {
        let headers = websocket::with_token(head.headers.clone());
        let sender = TextSender::of_socket(&head);
        let call =
            JsonGatewayCall::new(method, (api, services), &headers, &head.extensions, sender);
        return websocket::upgrade_connection(call, Request::from_parts(head, body));
    }
    let sender = TextSender::of(&head);
    dispatch_call(
        JsonGatewayCall::new(
            method,
            (api, services),
            &head.headers,
            &head.extensions,
            sender,
        ),
        body,
    )
    .await
}
