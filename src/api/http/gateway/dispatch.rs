//! Dispatches a gateway call to the unary or the streaming handler.

use super::call::JsonGatewayCall;
use super::{stream, unary};
use axum::body::Body;
use axum::response::Response;

/// Executes the call and returns its HTTP response, which is streamed for a server-streaming RPC.
pub(super) async fn dispatch_call(call: JsonGatewayCall, body: Body) -> Response {
    if call.method.is_server_streaming() {
        stream::respond(call, body).await
    } else {
        unary::respond(call, body).await
    }
}
