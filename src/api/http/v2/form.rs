//! Parses the parameters of a `/v2/keys` request from its query string and its form body.

use super::error::{INDEX_NOT_A_NUMBER, INVALID_FIELD, INVALID_FORM, V2KeysError};
use super::media_type;
use crate::api::grpc::RequestMemory;
use crate::api::http::gateway::body;
use crate::api::service::v2::V2Error;
use crate::node::NodeError;
use axum::body::Body;
use http::request::Parts;
use http::{Method, header};
use std::mem;

/// Limit on the parameters of a body or a query. A short one takes far more memory than its text.
const PARAMS_MAX: usize = 10_000;

/// Parameters of a v2 request as name-value pairs, with those from the body first. If a name occurs twice, the first
/// value is used.
pub(super) struct FormParams(Vec<(String, String)>);

impl FormParams {
    /// Reads the parameters from the body and the query string. The body is used only for PUT and POST, and only if it
    /// is URL-encoded.
    pub(super) async fn read(
        head: &Parts,
        body: Body,
        bytes_max: usize,
        memory: &mut RequestMemory,
    ) -> Result<FormParams, V2KeysError> {
        let mut pairs = Vec::new();
        if [Method::PUT, Method::POST].contains(&head.method) {
            let read = body::read_all(body, bytes_max, memory).await;
            let read = read.map_err(|error| match memory.rejection.is_some() {
                true => V2Error::from(NodeError::TooManyRequests).into(),
                false => V2KeysError::new(INVALID_FORM, error.message()),
            })?;
            if is_form(head)? {
                pairs.extend(parse(&read)?);
            }
        }
        pairs.extend(parse(head.uri.query().unwrap_or_default().as_bytes())?);
        Ok(FormParams(pairs))
    }

    /// Moves a parameter's value out of the form, which avoids copying a large value. Returns an empty string if the
    /// parameter is missing.
    pub(super) fn take(&mut self, name: &str) -> String {
        let found = self.0.iter_mut().find(|(known, _)| known == name);
        found.map(|(_, value)| mem::take(value)).unwrap_or_default()
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Parses an optional boolean parameter, accepting the same spellings as Go.
    pub(super) fn optional_bool(&self, name: &str) -> Result<Option<bool>, V2KeysError> {
        match self.text(name) {
            None => Ok(None),
            Some("1" | "t" | "T" | "true" | "TRUE" | "True") => Ok(Some(true)),
            Some("0" | "f" | "F" | "false" | "FALSE" | "False") => Ok(Some(false)),
            Some(_) => Err(invalid_value(INVALID_FIELD, name)),
        }
    }

    pub(super) fn bool_or_false(&self, name: &str) -> Result<bool, V2KeysError> {
        Ok(self.optional_bool(name)?.unwrap_or(false))
    }

    pub(super) fn index(&self, name: &str) -> Result<u64, V2KeysError> {
        let Some(text) = self.text(name) else {
            return Ok(0);
        };
        parse_unsigned(text).ok_or_else(|| invalid_value(INDEX_NOT_A_NUMBER, name))
    }
}

/// Parses a decimal number that consists of digits only, without a sign.
pub(super) fn parse_unsigned(text: &str) -> Option<u64> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    digits.then(|| text.parse().ok())?
}

pub(super) fn invalid_value(code: u16, name: &str) -> V2KeysError {
    V2KeysError::new(code, format!("invalid value for \"{name}\""))
}

fn is_form(head: &Parts) -> Result<bool, V2KeysError> {
    let content_type = head.headers.get(header::CONTENT_TYPE);
    let Some(content_type) = content_type.filter(|content_type| !content_type.is_empty()) else {
        return Ok(false);
    };
    let content_type = String::from_utf8_lossy(content_type.as_bytes()).to_ascii_lowercase();
    let content_type = media_type::parse(&content_type);
    let content_type =
        content_type.map_err(|cause| V2KeysError::new(INVALID_FORM, format!("mime: {cause}")))?;
    Ok(content_type == "application/x-www-form-urlencoded")
}

/// Parses URL-encoded name-value pairs. As in etcd, `&` is the only valid separator.
fn parse(text: &[u8]) -> Result<Vec<(String, String)>, V2KeysError> {
    let invalid = |cause: String| V2KeysError::new(INVALID_FORM, cause);
    for (count, pair) in (1..).zip(text.split(|byte| *byte == b'&')) {
        if count > PARAMS_MAX {
            return Err(invalid(format!("more than {PARAMS_MAX} parameters")));
        }
        if pair.contains(&b';') {
            let cause = "invalid semicolon separator in query";
            return Err(invalid(cause.to_owned()));
        }
        for part in pair.splitn(2, |byte| *byte == b'=') {
            if let Some(escape) = find_invalid_escape(part) {
                let escape = String::from_utf8_lossy(escape);
                return Err(invalid(format!("invalid URL escape {escape:?}")));
            }
        }
    }
    Ok(form_urlencoded::parse(text).into_owned().collect())
}

/// Returns the first `%` that is not followed by two hex digits, together with up to two bytes after it.
fn find_invalid_escape(text: &[u8]) -> Option<&[u8]> {
    let percents = text.iter().enumerate().filter(|(_, byte)| **byte == b'%');
    let mut escapes = percents.map(|(at, _)| &text[at..text.len().min(at + 3)]);
    escapes.find(|escape| escape.len() < 3 || !escape[1..].iter().all(u8::is_ascii_hexdigit))
}
