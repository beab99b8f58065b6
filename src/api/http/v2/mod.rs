//! HTTP layer of etcd's v2 API (`--enable-v2`): form parsing, JSON output and errors. The v2 API has hierarchical keys,
//! its own users and roles, and a password in every request. Its logic is in [`crate::api::service::v2`].

mod auth;
mod error;
mod form;
mod json;
mod keys;
mod large_response;
mod media_type;
mod members;
mod request;
mod users;

use crate::api::service::Api;
use crate::state::v2::V2PermissionCheckMode;
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::any;
use http::StatusCode;
use request::V2HandlerState;
use std::sync::Arc;

pub(super) fn routes(api: Arc<Api>, auth: V2PermissionCheckMode) -> Router {
    let v2 = V2HandlerState { api, auth };
    Router::new()
        .route("/v2/keys", any(keys::handle))
        .route("/v2/keys/", any(keys::handle))
        .route("/v2/keys/{*key}", any(keys::handle))
        .route("/v2/auth/enable", any(auth::handle))
        .route("/v2/auth/users", any(users::handle))
        .route("/v2/auth/users/", any(users::handle))
        .route("/v2/auth/users/{*name}", any(users::handle))
        .route("/v2/auth/roles", any(users::handle))
        .route("/v2/auth/roles/", any(users::handle))
        .route("/v2/auth/roles/{*name}", any(users::handle))
        .route("/v2/machines", any(members::machines))
        .route("/v2/members", any(members::members))
        .route("/v2/members/", any(members::members))
        .route("/v2/members/leader", any(members::leader))
        .route("/v2/members/{*other}", any(members::unknown_member_path))
        .route("/v2/stats/self", any(members::self_statistics))
        .route("/v2/stats/leader", any(members::leader_statistics))
        .route("/v2/stats/store", any(members::store_statistics))
        .route_layer(from_fn_with_state(v2.clone(), large_response::reserve))
        .route_layer(from_fn_with_state(v2.clone(), hold_until_caught_up))
        .with_state(v2)
}

/// Middleware that delays requests until the member has caught up with the cluster, if it is starting or may be too stale.
async fn hold_until_caught_up(
    State(v2): State<V2HandlerState>,
    request: Request,
    next: Next,
) -> Response {
    let (deadline, path) = (v2.api.v2_deadline(), request.uri().path());
    let mut caught_up = v2.api.hold_until_caught_up(deadline).await;
    // The statistics are metrics, which must work without a quorum.
    if caught_up.is_ok() && !path.starts_with("/v2/stats/") {
        let for_keys = path.starts_with("/v2/keys");
        caught_up = v2.api.v2_bound_staleness(for_keys, deadline).await;
    }
    match caught_up {
        Ok(()) => next.run(request).await,
        Err(cause) => error::error_message(
            StatusCode::SERVICE_UNAVAILABLE,
            &format!("etcdserver: {cause}"),
        ),
    }
}
