//! Converts between the bytes of a key or value, and the text that stands for them in plans and histories.
//!
//! Valid UTF-8 stands for itself. Other bytes become a text that sorts as they do, so the model can compare keys as text. From
//! the first invalid byte on, it has the greatest character that sorts before the rest, then [`MARKER`], and then one character
//! for each remaining byte. The last character of Unicode counts as invalid, so that no text sorts after the marker.

use crate::text::Text;
use std::borrow::Cow;

/// Sorts after any text that can follow a character.
const MARKER: &str = "\u{10ffff}\u{10ffff}";

/// Returns the text that stands for `bytes`.
pub fn text_of(bytes: &[u8]) -> Text {
    let valid = bytes.utf8_chunks().next().map_or("", |it| it.valid());
    let valid = valid.find(char::MAX).map_or(valid, |at| &valid[..at]);
    let rest = &bytes[valid.len()..];
    if rest.is_empty() {
        return valid.into();
    }
    let mut text = format!("{valid}{}{MARKER}", greatest_before(rest));
    text.extend(rest.iter().copied().map(char::from));
    text.into()
}

fn greatest_before(bytes: &[u8]) -> char {
    // A surrogate is no character, and counts as the last character before it.
    let character = |code| char::from_u32(code).unwrap_or('\u{d7ff}');
    let is_before = |code: &u32| {
        *code < u32::from(char::MAX) && character(*code).to_string().as_bytes() < bytes
    };
    let bits = (0..=u32::from(char::MAX).ilog2()).rev();
    character(bits.fold(0, |code, bit| {
        Some(code | 1 << bit).filter(is_before).unwrap_or(code)
    }))
}

/// Returns the bytes that `text` stands for.
pub fn bytes_of(text: &str) -> Cow<'_, [u8]> {
    let decode = || {
        let (start, rest) = text.rsplit_once(MARKER)?;
        let (end, _) = start.char_indices().next_back()?;
        let rest = rest.chars().map(|it| u8::try_from(it).ok());
        start[..end]
            .bytes()
            .map(Some)
            .chain(rest)
            .collect::<Option<Vec<u8>>>()
    };
    decode().map_or(Cow::Borrowed(text.as_bytes()), Cow::Owned)
}

/// Returns the `range_end` that selects all keys that begin with `prefix`.
pub fn prefix_end(prefix: &str) -> Text {
    let mut end = bytes_of(prefix).into_owned();
    while end.pop_if(|last| *last == u8::MAX).is_some() {}
    match end.last_mut() {
        Some(last) => *last += 1,
        None => end.push(0),
    }
    text_of(&end)
}

/// Whether `key` and `range_end` select the keys that begin with `key`.
pub fn is_prefix(key: &str, range_end: &str) -> bool {
    !matches!(range_end, "" | "\0") && prefix_end(key) == range_end
}

/// Formats a key or value for a message. An invalid byte is shown like `\xff`.
pub fn escaped(text: &str) -> String {
    let bytes = bytes_of(text);
    let chunks = bytes.utf8_chunks();
    String::from_iter(chunks.map(|it| {
        format!(
            "{}{}",
            it.valid().escape_debug(),
            it.invalid().escape_ascii()
        )
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_sorts_like_its_bytes_and_converts_back() {
        // The bytes at which a rule of UTF-8 changes.
        let edges = [
            0x00, 0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc1, 0xc2, 0xdf, 0xe0, 0xed, 0xef,
            0xf0, 0xf4, 0xff,
        ];
        let mut keys = vec![Vec::new()];
        for _ in 0..4 {
            let longer = keys
                .iter()
                .flat_map(|key| edges.map(|byte| [&key[..], &[byte]].concat()));
            keys = longer.chain([Vec::new()]).collect();
        }
        keys.push(format!("a{MARKER}b").into_bytes());
        keys.push([&[0xc2, 0xbf], MARKER.as_bytes(), &[0xff]].concat());
        keys.sort();
        let texts = Vec::from_iter(keys.iter().map(|key| text_of(key)));
        assert!(texts.is_sorted());
        for (key, text) in keys.iter().zip(&texts) {
            assert_eq!(*bytes_of(text), **key);
        }
        assert_eq!(text_of("é日".as_bytes()), "é日");
    }

    #[test]
    fn prefix_ends_after_its_last_byte_below_0xff() {
        for (prefix, end) in [
            (&b"a/"[..], "a0"),
            (b"a\xff", "b"),
            (b"\xff", "\\0"),
            (b"\x7f", "\\x80"),
        ] {
            assert_eq!(escaped(&prefix_end(&text_of(prefix))), end);
        }
    }
}
