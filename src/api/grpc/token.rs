//! Finds the auth token in the metadata of a request.

use http::{HeaderMap, HeaderValue};

/// gRPC metadata keys that may hold the auth token, in order of precedence. etcd's own clients use `token`, and HTTP
/// clients use `authorization`.
const TOKEN_KEYS: [&str; 2] = ["token", "authorization"];

pub(super) fn token_header(headers: &HeaderMap) -> Option<&HeaderValue> {
    TOKEN_KEYS.into_iter().find_map(|key| headers.get(key))
}

/// Returns the token in a header's `value`. A value that is not text counts as an invalid token, not as a missing one.
pub(super) fn token_text(value: &HeaderValue) -> &str {
    let value = value.to_str().unwrap_or_default();
    match value.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim_start(),
        _ => value,
    }
}
