//! Plain HTTP endpoints for clients that do not use gRPC: health checks, metrics, the JSON gateway and the v2 API.

mod browser_rules;
mod clean_path;
mod gateway;
mod health;
mod response;
mod text_body;
mod unread_body;
mod v2;
pub(super) mod waiting;

use super::service::Api;
use crate::platform::RequestRouter;
use crate::state::v2::V2PermissionCheckMode;
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
pub(crate) use browser_rules::BrowserAccessRules;
pub use gateway::gateway_route;
use http::{HeaderValue, Method, StatusCode, header};
use response::{json, plain};
use std::sync::Arc;
use tower::ServiceExt as _;
use unread_body::drain_unread_body;

/// Builds the HTTP router for client listeners. If `services` is given, those gRPC services are also exposed through
/// the JSON gateway. If `v2` is given, etcd's v2 API is served with that authorisation mode.
pub(super) fn router(
    api: Arc<Api>,
    services: Option<RequestRouter>,
    v2: Option<V2PermissionCheckMode>,
) -> Router {
    let info = info_routes().with_state(Arc::clone(&api));
    let v2 = v2.map(|auth| v2::routes(Arc::clone(&api), auth));
    let gateway_routes = services.map(|services| gateway::routes(api, services));
    let routes = info.merge(gateway_routes.unwrap_or_default());
    let routes = routes.merge(v2.unwrap_or_default()).fallback(not_found);
    routes.layer(from_fn(clean_path::redirect))
}

/// Adds middleware that enforces `rules`: the allowed CORS origins and the allowed host names. `secure` says whether
/// the listener uses TLS.
pub(super) fn with_browser_rules(
    router: Router,
    rules: Arc<BrowserAccessRules>,
    secure: bool,
) -> Router {
    let enforce = from_fn_with_state((rules, secure), browser_rules::enforce_browser_rules);
    // Draining is the outermost layer, because these rules also reject requests without reading them.
    router.layer(enforce).layer(from_fn(drain_unread_body))
}

/// Builds the router for listeners that serve only metrics and health checks.
pub(super) fn monitoring_router(api: Arc<Api>) -> Router {
    monitoring_routes()
        .layer(from_fn(get_only))
        .fallback(not_found)
        .layer(from_fn(drain_unread_body))
        .with_state(api)
}

fn monitoring_routes() -> Router<Arc<Api>> {
    health::routes().route("/metrics", any(metrics))
}

fn info_routes() -> Router<Arc<Api>> {
    monitoring_routes()
        .route("/version", any(version))
        .layer(from_fn(get_only))
}

async fn metrics(State(api): State<Arc<Api>>) -> Response {
    response::metrics(api.metrics())
}

/// Handles `/version`. The response includes etcd version numbers, because clients use them to choose which API to
/// call. `gatehouseserver` is not the release, because scripts wait until it equals `gatehousecluster`.
async fn version(State(api): State<Arc<Api>>) -> Response {
    let (server, cluster) = (api.version(), api.cluster_version());
    let versions = serde_json::json!({
        "etcdserver": server.etcd(),
        "etcdcluster": cluster.etcd(),
        "storage": cluster.etcd(),
        "gatehouserelease": env!("CARGO_PKG_VERSION"),
        "gatehouseserver": server.to_string(),
        "gatehousecluster": cluster.to_string(),
    });
    json(StatusCode::OK, &versions)
}

/// Handles requests that match no route. gRPC requests get gRPC's response for an unknown method, and all others a 404.
async fn not_found(request: Request) -> Response {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    if content_type
        .is_some_and(|content_type| content_type.as_bytes().starts_with(b"application/grpc"))
    {
        let unknown = tonic::service::Routes::default().into_axum_router();
        return unknown.oneshot(request).await.into_response();
    }
    response::not_found_response()
}

/// Middleware that rejects every method except GET with status 405.
async fn get_only(request: Request, next: Next) -> Response {
    if request.method() == Method::GET {
        return next.run(request).await;
    }
    let mut response = plain(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    let headers = response.headers_mut();
    headers.insert(header::ALLOW, HeaderValue::from_static("GET"));
    response
}
