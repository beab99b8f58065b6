//! Redirects paths that contain dot segments or repeated slashes to their canonical form, as etcd does. The client has
//! to repeat the request, so handlers and permission checks only ever see one spelling of a path.

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::{StatusCode, Uri, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

/// Characters that are percent-encoded in a path. The set is the same as in Go.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

pub(super) async fn redirect(request: Request, next: Next) -> Response {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !request.uri().path().split('%').skip(1).all(is_escape) {
        return (StatusCode::BAD_REQUEST, "400 Bad Request").into_response();
    }
    match redirect_target(request.uri()) {
        Some(location) => (
            StatusCode::MOVED_PERMANENTLY,
            [(header::LOCATION, location)],
        )
            .into_response(),
        None => next.run(request).await,
    }
}

/// Returns the redirect target for `uri`, or `None` if its path is already canonical.
fn redirect_target(uri: &Uri) -> Option<String> {
    let path = uri.path();
    if !path.contains("//") && !path.contains("/.") && !path.contains('%') {
        return None;
    }
    let path: Vec<u8> = percent_decode_str(path).collect();
    let mut segments: Vec<&[u8]> = Vec::new();
    for name in path.split(|byte| *byte == b'/') {
        match name {
            b"" | b"." => {}
            b".." => drop(segments.pop()),
            name => segments.push(name),
        }
    }
    let mut cleaned = [b"/".as_slice(), &segments.join(&b'/')].concat();
    if path.ends_with(b"/") && !segments.is_empty() {
        cleaned.push(b'/');
    }
    if cleaned == path {
        return None;
    }
    let query = uri.query().map(|query| format!("?{query}"));
    let cleaned = percent_encode(&cleaned, ESCAPED);
    Some(format!("{cleaned}{}", query.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::redirect_target;

    #[test]
    fn non_canonical_paths_redirect_to_canonical_form() {
        for (requested, location) in [
            ("/", None),
            ("/v2/keys/a/", None),
            ("/v2/keys/a%20b/.c/..d", None),
            ("/v2/keys//a", Some("/v2/keys/a")),
            ("//v2/keys/a//?x=%2f", Some("/v2/keys/a/?x=%2f")),
            ("/v2/keys/a/%2e%2e/b", Some("/v2/keys/b")),
            ("/v2/keys/a%2f%2Fb", Some("/v2/keys/a/b")),
            ("/v2/keys/a/.", Some("/v2/keys/a")),
            ("/../../x", Some("/x")),
            ("/..", Some("/")),
            ("//example.com/..//%5Cx", Some("/%5Cx")),
            ("//a%ff;b,c%3f%0a", Some("/a%FF;b,c%3F%0A")),
        ] {
            let uri = requested.parse().unwrap();
            assert_eq!(redirect_target(&uri).as_deref(), location, "{requested}");
        }
    }
}
