//! Helpers shared by all v2 handlers: credentials, path decoding and common response headers.

use super::error::about_auth;
use crate::api::http::answer::plain;
use crate::api::service::Api;
use crate::api::service::v2::{Ask, Presented, V2Error};
use crate::credential::passwords::Secret;
use crate::planted::{Bug, planted};
use crate::platform::CommonName;
use crate::state::v2::V2Auth;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode, header};
use std::sync::Arc;

/// State shared by all handlers of the v2 API.
#[derive(Clone)]
pub(super) struct V2 {
    pub(super) api: Arc<Api>,
    /// Authorisation mode: whether permissions are checked at apply or on the receiving member.
    pub(super) auth: V2Auth,
}

impl V2 {
    /// Builds the context of a v2 request (credentials, request id and deadline) from its headers.
    pub(super) fn ask(&self, head: &Parts) -> Ask {
        let id = head.headers.get("x-request-id");
        let id = id.and_then(|id| id.to_str().ok()).unwrap_or_default();
        let auth = match planted(Bug::V2DecidedByReceiver) {
            true => V2Auth::Receiver,
            false => self.auth,
        };
        self.api.v2_ask(auth, presented(head), id.to_owned())
    }

    /// Adds the `x-etcd-cluster-id` header, which clients check.
    pub(super) fn marked(&self, mut answer: Response) -> Response {
        let id = format!("{:x}", self.api.v2_cluster_id());
        let id = HeaderValue::try_from(id).expect("digits can be sent");
        answer.headers_mut().insert("x-etcd-cluster-id", id);
        answer
    }
}

impl V2 {
    /// Builds the error response for a request about users or roles. A 401 response omits the cluster id.
    pub(super) fn about_auth(&self, error: &V2Error) -> Response {
        let answer = about_auth(error);
        match answer.status() {
            StatusCode::UNAUTHORIZED => answer,
            _ => self.marked(answer),
        }
    }
}

/// Extracts the client's credentials. A non-empty `Authorization` header is never treated as anonymous, even if it is
/// malformed.
fn presented(head: &Parts) -> Presented {
    let said = head.headers.get(header::AUTHORIZATION);
    let Some(said) = said.filter(|said| !said.is_empty()) else {
        return match head.extensions.get::<CommonName>() {
            Some(CommonName(name)) => Presented::Certificate(name.clone()),
            None => Presented::Nothing,
        };
    };
    let named = || {
        let (kind, encoded) = said.to_str().ok()?.split_once(' ')?;
        let text = kind
            .eq_ignore_ascii_case("basic")
            .then(|| BASE64.decode(encoded))?;
        let text = String::from_utf8(text.ok()?).ok()?;
        let (name, password) = text.split_once(':')?;
        let password = Secret::new(password.to_owned());
        Some(Presented::Password(name.into(), password))
    };
    named().unwrap_or(Presented::Malformed)
}

/// Returns the percent-decoded part of the request path after `prefix`.
pub(super) fn rest(head: &Parts, prefix: &str) -> Vec<u8> {
    let rest = head.uri.path().strip_prefix(prefix).unwrap_or_default();
    percent_encoding::percent_decode_str(rest).collect()
}

/// Builds a 405 response that lists the allowed `methods`.
pub(super) fn not_allowed(methods: &'static str) -> Response {
    let mut refused = plain(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    let allowed = HeaderValue::from_static(methods);
    refused.headers_mut().insert(header::ALLOW, allowed);
    refused
}

pub(super) fn is_get(head: &Parts) -> bool {
    head.method == Method::GET
}
