//! Gateway calls to unary RPCs.

use super::body;
use super::call::JsonGatewayCall;
use super::codec::{encoded_to_json, from_json, to_json};
use super::error::error_response;
use crate::api::grpc::take_messages;
use crate::platform::ByteChain;
use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::TryStreamExt as _;
use http::header::CONTENT_TYPE;
use tonic::Status;

/// Executes a unary call and returns its result or error as a JSON response.
pub(super) async fn respond(call: JsonGatewayCall, body: Body) -> Response {
    match execute(call, body).await {
        Ok(text) => ([(CONTENT_TYPE, "application/json")], text).into_response(),
        Err(status) => error_response(&status),
    }
}

async fn execute(call: JsonGatewayCall, body: Body) -> Result<Body, Status> {
    let body = body::read_all(body, call.body_bytes_max, &mut call.memory()).await?;
    let message = from_json(call.method.input(), &body)?;
    drop(body);
    let descriptor = call.method.output();
    let sender = call.sender.clone();
    let (mut services, request, path, codec) = call.into_request(Ok(message));
    let Ok(()) = services.ready().await;
    let response = services.unary(request, path, codec).await?;
    let mut text = ByteChain::default();
    let mut large = take_messages(response.extensions());
    match &mut large {
        Some(messages) => {
            let encoded = messages.try_next().await?.unwrap_or_default();
            encoded_to_json(descriptor, encoded, &mut text)?;
        }
        None => to_json(response.get_ref(), &mut text)?,
    }
    Ok(sender.text(text, large))
}
