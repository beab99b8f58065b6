//! Helpers shared by all v2 handlers: credentials, path decoding and common response headers.

use super::error::auth_error_response;
use crate::api::grpc::RequestMemory;
use crate::api::http::response::plain;
use crate::api::service::Api;
use crate::api::service::v2::{V2Credentials, V2Error, V2RequestContext};
use crate::credential::passwords::PlainPassword;
use crate::planted::{Bug, planted};
use crate::platform::{ClientAddress, CommonName, ConnectionId};
use crate::state::v2::V2PermissionCheckMode;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode, header};
use std::sync::Arc;

#[derive(Clone)]
pub(super) struct V2HandlerState {
    pub(super) api: Arc<Api>,
    /// Selects where the permission for a v2 request is checked. The check happens either when the request's log entry
    /// is applied, or earlier, on the member that receives the request.
    pub(super) auth: V2PermissionCheckMode,
}

impl V2HandlerState {
    /// Builds the context of a v2 request (credentials, request id and deadline) from its headers.
    pub(super) fn request_context(&self, head: &Parts) -> V2RequestContext {
        let id = head.headers.get("x-request-id");
        let id = id.and_then(|id| id.to_str().ok()).unwrap_or_default();
        let auth = match planted(Bug::V2DecidedByReceiver) {
            true => V2PermissionCheckMode::Receiver,
            false => self.auth,
        };
        let client = head.extensions.get::<ClientAddress>().cloned();
        let client = (client, ConnectionId::of(&head.extensions));
        self.api
            .v2_request_context(auth, parse_credentials(head), id.to_owned(), client)
    }

    /// Returns an empty reservation for the body of a request.
    pub(super) fn request_memory(&self, head: &Parts) -> RequestMemory {
        RequestMemory::new(Arc::clone(&self.api), &head.headers, &head.extensions)
    }

    /// Adds the `x-etcd-cluster-id` header, which clients check.
    pub(super) fn with_cluster_id(&self, mut response: Response) -> Response {
        let id = format!("{:x}", self.api.v2_cluster_id());
        let id = HeaderValue::try_from(id).expect("hex digits are a valid header value");
        response.headers_mut().insert("x-etcd-cluster-id", id);
        response
    }
}

impl V2HandlerState {
    /// Builds the error response for a request about v2 users or roles, and adds the `x-etcd-cluster-id` header unless
    /// the status is 401.
    pub(super) fn auth_failure_response(&self, error: &V2Error) -> Response {
        let response = auth_error_response(error);
        match response.status() {
            StatusCode::UNAUTHORIZED => response,
            _ => self.with_cluster_id(response),
        }
    }
}

/// Extracts the client's credentials from the request headers. A client that sends a non-empty `Authorization` header
/// is never treated as anonymous, even if the header is malformed.
fn parse_credentials(head: &Parts) -> V2Credentials {
    let authorization = head.headers.get(header::AUTHORIZATION);
    let Some(authorization) = authorization.filter(|authorization| !authorization.is_empty())
    else {
        return match head.extensions.get::<CommonName>() {
            Some(CommonName(name)) => V2Credentials::Certificate(name.clone()),
            None => V2Credentials::Anonymous,
        };
    };
    let basic_auth = || {
        let (scheme, encoded) = authorization.to_str().ok()?.split_once(' ')?;
        let text = scheme
            .eq_ignore_ascii_case("basic")
            .then(|| BASE64.decode(encoded))?;
        let text = String::from_utf8(text.ok()?).ok()?;
        let (name, password) = text.split_once(':')?;
        let password = PlainPassword::new(password.to_owned());
        Some(V2Credentials::Password(name.into(), password))
    };
    basic_auth().unwrap_or(V2Credentials::Malformed)
}

/// Returns the percent-decoded part of the request path after `prefix`.
pub(super) fn decoded_path_suffix(head: &Parts, prefix: &str) -> Vec<u8> {
    let rest = head.uri.path().strip_prefix(prefix).unwrap_or_default();
    percent_encoding::percent_decode_str(rest).collect()
}

/// Builds a 405 response that lists the allowed `methods`.
pub(super) fn not_allowed(methods: &'static str) -> Response {
    let mut response = plain(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    let allowed = HeaderValue::from_static(methods);
    response.headers_mut().insert(header::ALLOW, allowed);
    response
}

pub(super) fn is_get(head: &Parts) -> bool {
    head.method == Method::GET
}
