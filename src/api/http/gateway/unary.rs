//! Gateway calls to unary RPCs.

use super::body;
use super::call::JsonGatewayCall;
use super::codec::{from_json, to_json};
use super::error::error_response;
use crate::api::service::call::ResponseMemory;
use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use tonic::Status;

/// Executes a unary call and returns its result or error as a JSON response.
pub(super) async fn respond(call: JsonGatewayCall, body: Body) -> Response {
    match execute(call, body).await {
        Ok(text) => ([(CONTENT_TYPE, "application/json")], text).into_response(),
        Err(status) => error_response(&status),
    }
}

async fn execute(call: JsonGatewayCall, body: Body) -> Result<Bytes, Status> {
    let body = body::read_all(body, call.body_bytes_max, &mut call.memory()).await?;
    let message = from_json(call.method.input(), &body)?;
    drop(body);
    let (mut services, request, path, codec) = call.into_request(Ok(message));
    let Ok(()) = services.ready().await;
    let response = services.unary(request, path, codec).await?;
    let mut text = Vec::new();
    to_json(response.get_ref(), &mut text)?;
    Ok(match response.extensions().get::<ResponseMemory>() {
        Some(memory) => memory.attached_to(text.into()),
        None => text.into(),
    })
}
