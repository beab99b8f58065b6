//! Validates the `Content-Type` header the way etcd does. A malformed header makes the request invalid, regardless of
//! the media type that it names.

use std::collections::BTreeMap;

/// Parses a `Content-Type` header that is already in lower case, and returns its media type. Parameters are only
/// checked for syntax.
///
/// # Errors
/// Returns etcd's error text if the header is malformed.
pub(super) fn parse(header: &str) -> Result<&str, &'static str> {
    let (media_type, _) = header.split_once(';').unwrap_or((header, ""));
    let mut rest = &header[media_type.len()..];
    let media_type = media_type.trim();
    check_media_type(media_type)?;
    let mut known = BTreeMap::new();
    while !rest.trim_matches([' ', '\t', ';']).is_empty() {
        let (name, value, remainder) = parameter(rest).ok_or("invalid media parameter")?;
        if known
            .insert(name, value)
            .is_some_and(|before| before != value)
        {
            return Err("duplicate parameter name");
        }
        rest = remainder;
    }
    Ok(media_type)
}

fn check_media_type(media_type: &str) -> Result<(), &'static str> {
    let (name, rest) = token(media_type);
    if name.is_empty() {
        return Err("no media type");
    }
    if rest.is_empty() {
        return Ok(());
    }
    let rest = rest.strip_prefix('/');
    let (name, rest) = token(rest.ok_or("expected slash after first token")?);
    match (name, rest) {
        ("", _) => Err("expected token after slash"),
        (_, "") => Ok(()),
        _ => Err("unexpected content after media subtype"),
    }
}

/// Parses the first `; name=value` parameter. Returns the name, the value and the remaining text.
fn parameter(text: &str) -> Option<(&str, &str, &str)> {
    let (name, rest) = token(text.trim_start().strip_prefix(';')?.trim_start());
    let value = rest.trim_start().strip_prefix('=')?.trim_start();
    if name.is_empty() {
        return None;
    }
    if let Some(quoted) = value.strip_prefix('"') {
        let mut is_escaped = false;
        let end = quoted.find(|character| {
            let ends = character == '"' && !is_escaped;
            is_escaped = character == '\\' && !is_escaped;
            ends
        })?;
        return Some((name, &quoted[..end], &quoted[end + 1..]));
    }
    let (value, rest) = token(value);
    (!value.is_empty()).then_some((name, value, rest))
}

/// Splits `text` into its leading MIME token and the remaining text.
fn token(text: &str) -> (&str, &str) {
    let is_separator =
        |character: char| !character.is_ascii_graphic() || "()<>@,;:\\\"/[]?=".contains(character);
    text.split_at(text.find(is_separator).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn malformed_content_type_is_rejected() {
        for (header, read_as) in [
            ("text/plain", Ok("text/plain")),
            ("text/plain; charset=utf-8; ", Ok("text/plain")),
            ("text/plain;a=\"b;\\\"c\";d=e", Ok("text/plain")),
            ("form", Ok("form")),
            (";", Err("no media type")),
            ("a /b", Err("expected slash after first token")),
            ("a/", Err("expected token after slash")),
            ("a/b/c", Err("unexpected content after media subtype")),
            ("a/b; charset", Err("invalid media parameter")),
            ("a/b; c=\"", Err("invalid media parameter")),
            ("a/b; c=d e", Err("invalid media parameter")),
            ("a/b; c=d; c=e", Err("duplicate parameter name")),
            ("a/b; c=d; c=d", Ok("a/b")),
        ] {
            assert_eq!(parse(header), read_as, "{header}");
        }
    }
}
