//! Protection against requests from web pages. Any web page can make a browser send requests to a member, even one on a
//! private network that the page's author cannot reach. Two rules limit this: which origins may send requests,
//! and which host names may be used to reach the member.

use super::response::plain;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use std::net::IpAddr;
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

/// Allow lists for requests from browsers. A list that contains `*` allows everything.
pub(crate) struct BrowserAccessRules {
    /// Origins whose pages may send requests (`--cors`).
    pub(crate) origins: Vec<String>,
    /// Host names that requests without TLS may use (`--host-whitelist`). An empty list allows all to a client
    /// that is not a browser.
    pub(crate) hosts: Vec<String>,
}

impl BrowserAccessRules {
    /// Whether a request without TLS may use its host name. A site can point its own name at the member (DNS rebinding), and
    /// the GET of its page then has no `Origin`.
    fn admits_host(&self, headers: &HeaderMap, uri: &Uri) -> bool {
        let host = host(authority(headers, uri));
        if !self.hosts.is_empty() {
            return allows(&self.hosts, host);
        }
        is_fixed(host) || headers.contains_key(header::ORIGIN) || !is_from_browser(headers)
    }

    /// Whether a request may be served as far as its `Origin` goes. Leaving out the CORS headers would not be enough: a
    /// browser opens a WebSocket or sends a simple POST without asking first.
    pub(crate) fn admits_origin(&self, headers: &HeaderMap, uri: &Uri) -> bool {
        headers.get_all(header::ORIGIN).iter().all(|origin| {
            let origin = origin.to_str().unwrap_or_default();
            allows(&self.origins, origin) || is_own_address(origin, authority(headers, uri))
        })
    }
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
    let (headers, uri) = (request.headers(), request.uri());
    if !secure && !rules.admits_host(headers, uri) {
        let text = "The requested host name is not in --host-whitelist. Add it there or use TLS. Host names are checked \
         because any web page could otherwise reach this member through a browser (CVE-2018-5702).\n";
        return plain(StatusCode::MISDIRECTED_REQUEST, text);
    }
    if !rules.admits_origin(headers, uri) {
        let text = "The origin of this request is not allowed by --cors.\n";
        return plain(StatusCode::FORBIDDEN, text);
    }
    let origin = allowed_origin(&rules, headers);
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

/// Whether `origin` is the address `authority` to which the request was sent, as some WebSocket libraries claim. A member
/// serves no pages, so no page has that origin. Other host names do not count, because a site can point its own name at the
/// member (DNS rebinding).
fn is_own_address(origin: &str, authority: &str) -> bool {
    origin.split_once("://").is_some_and(|it| it.1 == authority) && is_fixed(host(authority))
}

/// Whether no site can change the address that `host` stands for.
fn is_fixed(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}

/// Whether a request comes from a browser that has not used TLS. A page can change its `User-Agent`, but cannot remove
/// `Accept-Language`. Node.js sends that header too, but with `Sec-Fetch-Mode`, which a browser sends only over TLS or to the
/// local machine, and which a page cannot set.
fn is_from_browser(headers: &HeaderMap) -> bool {
    (headers.contains_key(header::ACCEPT_LANGUAGE) || headers.contains_key(header::REFERER))
        && !headers.contains_key("sec-fetch-mode")
}

fn allows(list: &[String], value: &str) -> bool {
    list.iter().any(|listed| listed == "*" || listed == value)
}

/// Returns the host and port that a request was sent to.
fn authority<'a>(headers: &'a HeaderMap, uri: &'a Uri) -> &'a str {
    let name = headers.get(header::HOST).and_then(|it| it.to_str().ok());
    // HTTP/2 carries the host in the URI's authority instead of a header.
    name.or_else(|| Some(uri.authority()?.as_str()))
        .unwrap_or_default()
}

/// Returns `authority` without its port.
fn host(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => authority,
    }
}

fn allowed_origin(rules: &BrowserAccessRules, headers: &HeaderMap) -> Option<HeaderValue> {
    if allows(&rules.origins, "*") {
        return Some(HeaderValue::from_static("*"));
    }
    let origin = headers.get(header::ORIGIN)?;
    allows(&rules.origins, origin.to_str().ok()?).then(|| origin.clone())
}
