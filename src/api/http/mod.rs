//! Plain HTTP endpoints for clients that do not use gRPC: health checks, metrics, the JSON gateway and the v2 API.

mod answer;
mod clean_path;
mod gateway;
mod guard;
mod health;
mod v2;
pub(super) mod waiting;

use super::service::Api;
use crate::state::v2::V2Auth;
use answer::{json, plain};
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
pub(crate) use guard::BrowserRules;
use http::{HeaderValue, Method, StatusCode, header};
use std::sync::Arc;
use tower::ServiceExt as _;

/// Builds the HTTP router for client listeners. If `services` is given, those gRPC services are also exposed through
/// the JSON gateway. If `v2` is given, etcd's v2 API is served with that authorisation mode.
pub(super) fn router(api: Arc<Api>, services: Option<Router>, v2: Option<V2Auth>) -> Router {
    let questions = questions().with_state(Arc::clone(&api));
    let v2 = v2.map(|auth| v2::routes(Arc::clone(&api), auth));
    let calls = services.map(|services| gateway::routes(api, services));
    let answered = questions.merge(calls.unwrap_or_default());
    let answered = answered.merge(v2.unwrap_or_default()).fallback(nothing);
    answered.layer(from_fn(clean_path::redirect))
}

/// Adds middleware that enforces the host and CORS `rules`.
pub(super) fn guarded(router: Router, rules: Arc<BrowserRules>, secure: bool) -> Router {
    router.layer(from_fn_with_state((rules, secure), guard::guard))
}

/// Builds the router for listeners that serve only metrics and health checks.
pub(super) fn observation(api: Arc<Api>) -> Router {
    about_the_member()
        .layer(from_fn(get_only))
        .fallback(nothing)
        .with_state(api)
}

fn about_the_member() -> Router<Arc<Api>> {
    health::routes().route("/metrics", any(metrics))
}

fn questions() -> Router<Arc<Api>> {
    about_the_member()
        .route("/version", any(version))
        .layer(from_fn(get_only))
}

async fn metrics(State(api): State<Arc<Api>>) -> Response {
    answer::metrics(api.metrics())
}

/// Handles `/version`. It includes etcd version numbers, because clients use them to choose which API to call.
async fn version(State(api): State<Arc<Api>>) -> Response {
    let (server, cluster) = (api.version(), api.cluster_version());
    let versions = serde_json::json!({
        "etcdserver": server.etcd(),
        "etcdcluster": cluster.etcd(),
        "storage": cluster.etcd(),
        "gatehouseserver": server.to_string(),
        "gatehousecluster": cluster.to_string(),
    });
    json(StatusCode::OK, &versions)
}

/// Handles requests that match no route. gRPC requests get gRPC's response for an unknown method, and all others a 404.
async fn nothing(request: Request) -> Response {
    let kind = request.headers().get(header::CONTENT_TYPE);
    if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        let unknown = tonic::service::Routes::default().into_axum_router();
        return unknown.oneshot(request).await.into_response();
    }
    answer::unknown()
}

/// Middleware that rejects every method except GET with status 405.
async fn get_only(request: Request, next: Next) -> Response {
    if request.method() == Method::GET {
        return next.run(request).await;
    }
    let mut refused = plain(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    let headers = refused.headers_mut();
    headers.insert(header::ALLOW, HeaderValue::from_static("GET"));
    refused
}
