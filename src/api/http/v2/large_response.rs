//! Reserves the memory of large v2 responses until their clients have read them.

use super::error::error_message;
use super::request::V2HandlerState;
use crate::api::http::text_body::TextSender;
use crate::api::service::error::ApiError;
use crate::api::service::response_budget::{ResponseMemory, SMALL_RESPONSE_BYTES_MAX};
use crate::platform::ByteChain;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use bytes::BufMut as _;
use http::StatusCode;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use std::sync::Arc;

/// Middleware that reserves the memory of a built response. A handler that builds it from many keys first reserves in
/// the request's extension `Arc<ResponseMemory>`, and so does a watch.
pub(super) async fn reserve(
    State(v2): State<V2HandlerState>,
    request: Request,
    next: Next,
) -> Response {
    let (mut head, body) = request.into_parts();
    let sender = TextSender::of(&head);
    let is_read = head.method.is_safe();
    let memory = Arc::new(v2.api.v2_response_memory(sender.delivery.clone()));
    head.extensions.insert(Arc::clone(&memory));
    let response = next.run(Request::from_parts(head, body)).await;
    let bytes = usize::try_from(response.body().size_hint().lower()).unwrap_or(usize::MAX);
    if bytes <= SMALL_RESPONSE_BYTES_MAX {
        return response;
    }
    match memory.grow_to(bytes) {
        Ok(()) => {}
        Err(error) if is_read || !response.status().is_success() => return refusal(&error),
        Err(_) => {
            let text = format!("etcdserver: {}", ApiError::AppliedResponseTooLarge);
            return error_message(StatusCode::INTERNAL_SERVER_ERROR, &text);
        }
    }
    let (head, body) = response.into_parts();
    let mut text = ByteChain::default();
    text.put(body.collect().await.unwrap_or_default().to_bytes());
    Response::from_parts(head, sender.text(text, memory))
}

/// Returns the reservation that [`reserve`] has added to a request.
pub(super) fn memory_of(head: &http::request::Parts) -> Arc<ResponseMemory> {
    let memory = head.extensions.get().cloned();
    memory.expect("every v2 route has the middleware")
}

pub(super) fn refusal(error: &ApiError) -> Response {
    error_message(
        StatusCode::TOO_MANY_REQUESTS,
        &format!("etcdserver: {error}"),
    )
}
