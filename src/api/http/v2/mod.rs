//! etcd's v2 API (`--enable-v2`): keys as paths, users and roles of its own, a password in every request. What it does stands in
//! [`crate::api::service::v2`]; here are its forms, its JSON and its errors.

mod auth;
mod error;
mod form;
mod json;
mod keys;
mod media_type;
mod members;
mod request;
mod users;

use crate::api::service::Api;
use crate::state::v2::V2Auth;
use axum::Router;
use axum::routing::any;
use request::V2;
use std::sync::Arc;

pub(super) fn routes(api: Arc<Api>, auth: V2Auth) -> Router {
    Router::new()
        .route("/v2/keys", any(keys::answer))
        .route("/v2/keys/", any(keys::answer))
        .route("/v2/keys/{*key}", any(keys::answer))
        .route("/v2/auth/enable", any(auth::answer))
        .route("/v2/auth/users", any(users::answer))
        .route("/v2/auth/users/", any(users::answer))
        .route("/v2/auth/users/{*name}", any(users::answer))
        .route("/v2/auth/roles", any(users::answer))
        .route("/v2/auth/roles/", any(users::answer))
        .route("/v2/auth/roles/{*name}", any(users::answer))
        .route("/v2/machines", any(members::machines))
        .route("/v2/members", any(members::members))
        .route("/v2/members/", any(members::members))
        .route("/v2/members/leader", any(members::leader))
        .route("/v2/members/{*other}", any(members::other))
        .route("/v2/stats/self", any(members::own_statistics))
        .route("/v2/stats/leader", any(members::leader_statistics))
        .route("/v2/stats/store", any(members::store_statistics))
        .with_state(V2 { api, auth })
}
