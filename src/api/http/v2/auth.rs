//! `/v2/auth/enable`: queries, enables and disables v2 auth.

use super::request::{V2HandlerState, not_allowed};
use crate::api::http::response::json;
use crate::state::v2::AuthChange;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use http::{Method, StatusCode, header};
use serde_json::json as object;

pub(super) async fn handle(State(v2): State<V2HandlerState>, request: Request) -> Response {
    let (head, _) = request.into_parts();
    let change = match head.method {
        // Any client may query whether auth is enabled.
        Method::GET => {
            return match v2.api.v2_auth_enabled(&v2.request_context(&head)).await {
                Ok(enabled) => {
                    v2.with_cluster_id(json(StatusCode::OK, &object!({ "enabled": enabled })))
                }
                Err(error) => v2.auth_failure_response(&error),
            };
        }
        Method::PUT => AuthChange::Enable,
        Method::DELETE => AuthChange::Disable,
        _ => return not_allowed("GET,PUT,DELETE"),
    };
    match v2
        .api
        .v2_change_auth(&v2.request_context(&head), change)
        .await
    {
        Ok(_) => v2.with_cluster_id(empty_response()),
        Err(error) => v2.auth_failure_response(&error),
    }
}

pub(super) fn empty_response() -> Response {
    [(header::CONTENT_TYPE, "application/json")].into_response()
}
