//! Protection against requests from web pages. Any web page can make a browser send requests to a member, even one on a
//! private network that the page's author cannot reach. Two rules limit this: which origins may read responses (CORS),
//! and which host names may be used to reach the member.

use super::response::plain;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use std::sync::Arc;

/// CORS headers that list the methods and request headers an allowed origin may use.
const CORS_HEADERS: [(HeaderName, &str); 2] = [
    (
        header::ACCESS_CONTROL_ALLOW_METHODS,
        "POST, GET, OPTIONS, PUT, DELETE",
    ),
    (
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        "accept, content-type, authorization",
    ),
];

/// Allow lists for requests from browsers. A list that is empty or contains `*` allows everything.
pub(crate) struct BrowserAccessRules {
    /// Origins whose pages may read responses (`--cors`).
    pub(crate) origins: Vec<String>,
    /// Host names that requests without TLS may use (`--host-whitelist`).
    pub(crate) hosts: Vec<String>,
}

/// State of the middleware that checks the origin and host name of a request. It holds the allow lists, and a flag that
/// says whether the listener uses TLS.
///
/// With TLS, the host name is not checked, because the client itself notices a name that does not match the server's
/// certificate.
pub(super) type BrowserAccessState = (Arc<BrowserAccessRules>, bool);

/// Middleware that rejects requests which violate the host or origin rules, and adds CORS headers to responses for
/// allowed origins.
pub(super) async fn enforce_browser_rules(
    State((rules, secure)): State<BrowserAccessState>,
    request: Request,
    next: Next,
) -> Response {
    if !secure && !allows(&rules.hosts, host(&request)) {
        let text = "The requested host name is not in --host-whitelist. Add it there or use TLS. Host names are checked \
         because any web page could otherwise reach this member through a browser (CVE-2018-5702).\n";
        return plain(StatusCode::MISDIRECTED_REQUEST, text);
    }
    let origin = allowed_origin(&rules, request.headers());
    let headers = request.headers();
    if origin.is_none() && headers.contains_key(header::ORIGIN) && is_websocket(headers) {
        let text = "The origin of this request is not allowed by --cors.\n";
        return plain(StatusCode::FORBIDDEN, text);
    }
    let mut response = match *request.method() {
        Method::OPTIONS => StatusCode::OK.into_response(),
        _ => next.run(request).await,
    };
    if let Some(origin) = origin {
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        for (name, value) in CORS_HEADERS {
            headers.insert(name, HeaderValue::from_static(value));
        }
    }
    response
}

/// Whether the request opens a WebSocket. Browsers do not apply CORS to WebSockets, so the server must check the origin
/// itself.
fn is_websocket(headers: &HeaderMap) -> bool {
    headers.contains_key(header::SEC_WEBSOCKET_KEY)
}

/// Whether an allow list permits a value. A list that is empty or contains `*` permits everything.
fn allows(list: &[String], value: &str) -> bool {
    list.is_empty() || list.iter().any(|listed| listed == "*" || listed == value)
}

/// Returns the host name that the request was sent to, without the port.
fn host(request: &Request) -> &str {
    let name = request.headers().get(header::HOST);
    let name = name.and_then(|host| host.to_str().ok());
    // HTTP/2 carries the host in the URI's authority instead of a header.
    let name = name.or_else(|| Some(request.uri().authority()?.as_str()));
    let name = name.unwrap_or_default();
    match name.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => name,
    }
}

fn allowed_origin(rules: &BrowserAccessRules, headers: &HeaderMap) -> Option<HeaderValue> {
    if allows(&rules.origins, "*") {
        return Some(HeaderValue::from_static("*"));
    }
    let origin = headers.get(header::ORIGIN)?;
    allows(&rules.origins, origin.to_str().ok()?).then(|| origin.clone())
}
