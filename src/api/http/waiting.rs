//! Endpoints of a member that waits for its peers before its first start. They report that the member is alive and why
//! it does not serve yet.

use super::answer::{self, json, plain};
use super::gateway;
use crate::platform::Watched;
use crate::state::Version;
use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use http::{StatusCode, header};
use tonic::Status;

/// Builds the router of a member that waits for its first start. `reason` describes which peers it is waiting for.
pub(crate) fn waiting(reason: Watched<String>, own: Version) -> Router {
    Router::new()
        .route("/version", any(async move || version(own)))
        .route("/metrics", any(metrics))
        .route("/livez", any(live))
        .route("/health", any(health))
        .fallback(refusal)
        .with_state(reason)
}

async fn live() -> Response {
    plain(StatusCode::OK, "ok\n")
}

/// Handles `/version`. The cluster version is not known yet, which etcd reports as `not_decided`.
fn version(own: Version) -> Response {
    let versions = serde_json::json!({
        "etcdserver": own.etcd(),
        "etcdcluster": "not_decided",
        "gatehouseserver": own.to_string(),
    });
    json(StatusCode::OK, &versions)
}

/// Handles `/metrics` for a member that has no store yet. It reports only `etcd_server_has_leader`, which alerts need.
async fn metrics() -> Response {
    answer::metrics("# TYPE etcd_server_has_leader gauge\netcd_server_has_leader 0\n".to_owned())
}

async fn health(State(reason): State<Watched<String>>) -> Response {
    let health = serde_json::json!({ "health": "false", "reason": reason.get() });
    json(StatusCode::SERVICE_UNAVAILABLE, &health)
}

async fn refusal(State(reason): State<Watched<String>>, request: Request) -> Response {
    let kind = request.headers().get(header::CONTENT_TYPE);
    if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        let refusal = Status::unavailable(reason.get());
        return refusal.into_http::<axum::body::Body>().into_response();
    }
    if request.uri().path().starts_with("/v3") {
        return gateway::refusal::refusal(&Status::unavailable(reason.get()));
    }
    let text = format!("[-]first_start failed: {}\n", reason.get());
    plain(StatusCode::SERVICE_UNAVAILABLE, text)
}
