//! Dispatches a gateway call to the unary or the streaming handler.

use super::call::Call;
use super::{once, stream};
use axum::body::Body;
use axum::response::Response;

/// Executes the call and returns its HTTP response, which is streamed for a server-streaming RPC.
pub(super) async fn made(call: Call, body: Body) -> Response {
    if call.method.is_server_streaming() {
        stream::answer(call, body).await
    } else {
        once::answer(call, body).await
    }
}
