//! HTTP endpoints of a new member that is still waiting for its peers before it starts for the first time. They report
//! that the member is alive and why it does not serve yet.

use super::gateway;
use super::response::{self, json, plain};
use super::unread_body::drain_unread_body;
use crate::platform::WatchChannelReceiver;
use crate::state::Version;
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::from_fn;
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use http::{StatusCode, header};
use tonic::Status;

/// Builds the HTTP router for a new member that cannot start yet, because it is waiting for its peers. `reason` is a
/// text that says which peers the member is waiting for.
pub(crate) fn waiting_router(reason: WatchChannelReceiver<String>, own_version: Version) -> Router {
    Router::new()
        .route("/version", any(async move || version(own_version)))
        .route("/metrics", any(metrics))
        .route("/livez", any(live))
        .route("/health", any(health))
        .fallback(reject_as_unavailable)
        .layer(from_fn(drain_unread_body))
        .with_state(reason)
}

async fn live() -> Response {
    plain(StatusCode::OK, "ok\n")
}

/// Handles `/version` while a new member waits for its peers. The cluster version is not known yet, so it is reported
/// as `not_decided`, as in etcd.
fn version(own: Version) -> Response {
    let versions = serde_json::json!({
        "etcdserver": own.etcd(),
        "etcdcluster": "not_decided",
        "gatehouserelease": env!("CARGO_PKG_VERSION"),
        "gatehouseserver": own.to_string(),
    });
    json(StatusCode::OK, &versions)
}

/// Handles `/metrics` while a new member waits for its peers and has no database yet. The response contains only the
/// metric `etcd_server_has_leader`, which alerting rules depend on.
async fn metrics() -> Response {
    response::metrics("# TYPE etcd_server_has_leader gauge\netcd_server_has_leader 0\n".to_owned())
}

async fn health(State(reason): State<WatchChannelReceiver<String>>) -> Response {
    let health = serde_json::json!({ "health": "false", "reason": reason.get() });
    json(StatusCode::SERVICE_UNAVAILABLE, &health)
}

async fn reject_as_unavailable(
    State(reason): State<WatchChannelReceiver<String>>,
    request: Request,
) -> Response {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    if content_type
        .is_some_and(|content_type| content_type.as_bytes().starts_with(b"application/grpc"))
    {
        let status = Status::unavailable(reason.get());
        return status.into_http::<axum::body::Body>().into_response();
    }
    if request.uri().path().starts_with("/v3") {
        return gateway::error::error_response(&Status::unavailable(reason.get()));
    }
    let text = format!("[-]first_start failed: {}\n", reason.get());
    plain(StatusCode::SERVICE_UNAVAILABLE, text)
}
