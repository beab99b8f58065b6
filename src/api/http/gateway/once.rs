//! Gateway calls to unary RPCs.

use super::body;
use super::call::Call;
use super::codec::{from_json, to_json};
use super::refusal::refusal;
use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use http::header::CONTENT_TYPE;
use tonic::Status;

/// Executes a unary call and returns its result or error as a JSON response.
pub(super) async fn answer(call: Call, body: Body) -> Response {
    match made(call, body).await {
        Ok(text) => ([(CONTENT_TYPE, "application/json")], text).into_response(),
        Err(status) => refusal(&status),
    }
}

async fn made(call: Call, body: Body) -> Result<Vec<u8>, Status> {
    let body = body::whole(body, call.body_bytes_max).await?;
    let message = from_json(call.method.input(), &body)?;
    drop(body);
    let (mut services, request, path, messages) = call.sending(Ok(message));
    let Ok(()) = services.ready().await;
    let answer = services.unary(request, path, messages).await?;
    let mut text = Vec::new();
    to_json(answer.get_ref(), &mut text)?;
    Ok(text)
}
