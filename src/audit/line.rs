//! Builds one line of the audit log: a JSON object whose fields keep their order.

use std::fmt::Write as _;

/// Maximum number of bytes of a name or key in a record. The limit keeps an anonymous client from filling the disk with
/// a few large requests.
const TEXT_BYTES_MAX: usize = 1024;

/// Maximum number of items of a list in a record. A transaction with the default `--max-txn-ops` fits.
const ITEMS_MAX: usize = 512;

/// A record that is being formatted.
pub(super) struct AuditLineBuilder(Vec<u8>);

impl AuditLineBuilder {
    pub(super) fn new() -> AuditLineBuilder {
        let mut bytes = Vec::with_capacity(384);
        bytes.push(b'{');
        AuditLineBuilder(bytes)
    }

    /// Adds a text that the server has chosen.
    pub(super) fn text(&mut self, name: &str, text: &str) {
        self.name(name);
        self.string(text);
    }

    /// Adds a name or key that a client may have chosen, in the form of [`printable`].
    pub(super) fn bytes(&mut self, name: &str, bytes: &[u8]) {
        let is_plain = |byte: &u8| (b' '..=b'~').contains(byte) && *byte != b'\\';
        match str::from_utf8(bytes) {
            Ok(text) if bytes.len() <= TEXT_BYTES_MAX && bytes.iter().all(is_plain) => {
                self.text(name, text);
            }
            _ => self.text(name, &printable(bytes)),
        }
    }

    pub(super) fn number(&mut self, name: &str, number: u64) {
        self.name(name);
        serde_json::to_writer(&mut self.0, &number).expect("writing to a vector cannot fail");
    }

    pub(super) fn flag(&mut self, name: &str) {
        self.name(name);
        self.0.extend(b"true");
    }

    /// Adds the id of a member, cluster or lease in hexadecimal, as `etcdctl` prints it. Many JSON parsers would round
    /// a number of 64 bits.
    pub(super) fn id(&mut self, name: &str, id: u64) {
        self.text(name, &format!("{id:x}"));
    }

    /// Adds a log index and the auth revision at that index.
    pub(super) fn position(&mut self, index: u64, auth_revision: u64) {
        self.number("index", index);
        self.number("auth_revision", auth_revision);
    }

    /// Adds an object whose fields `fill` adds.
    pub(super) fn object(&mut self, name: &str, fill: impl FnOnce(&mut AuditLineBuilder)) {
        self.name(name);
        self.0.push(b'{');
        fill(self);
        self.0.push(b'}');
    }

    /// Adds a list with one object for each of `items`, unless there are none. The number of items that exceed the
    /// limit goes into a second field, whose name ends with `_omitted`.
    pub(super) fn list<T>(
        &mut self,
        name: &str,
        items: &[T],
        fill: impl Fn(&T, &mut AuditLineBuilder),
    ) {
        if items.is_empty() {
            return;
        }
        self.name(name);
        for (at, item) in items.iter().take(ITEMS_MAX).enumerate() {
            self.0.extend(if at == 0 { b"[{" } else { b",{" });
            fill(item, self);
            self.0.push(b'}');
        }
        self.0.push(b']');
        if items.len() > ITEMS_MAX {
            self.number(&format!("{name}_omitted"), (items.len() - ITEMS_MAX) as u64);
        }
    }

    /// Returns the record, with its line break.
    pub(super) fn finish(mut self) -> Vec<u8> {
        self.0.extend(b"}\n");
        self.0
    }

    /// Begins a field. Names are constants of this crate and need no escapes.
    fn name(&mut self, name: &str) {
        if self.0.last() != Some(&b'{') {
            self.0.push(b',');
        }
        self.0.push(b'"');
        self.0.extend(name.as_bytes());
        self.0.extend(b"\":");
    }

    fn string(&mut self, text: &str) {
        serde_json::to_writer(&mut self.0, text).expect("writing to a vector cannot fail");
    }
}

/// Converts a name or key to text that is safe to print even after a JSON parser has removed JSON's own escapes.
///
/// Invalid UTF-8 and the bytes of [unsafe characters](is_unsafe) become `\xNN`, and a backslash becomes `\\`. A text
/// that exceeds the limit is cut and ends with `\...` and its full length.
fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    let escape = |text: &mut String, bytes: &[u8]| {
        for byte in bytes {
            write!(text, "\\x{byte:02x}").expect("writing to a string cannot fail");
        }
    };
    for chunk in bytes[..bytes.len().min(TEXT_BYTES_MAX)].utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\\' => text.push_str("\\\\"),
                _ if is_unsafe(character) => {
                    escape(&mut text, character.encode_utf8(&mut [0; 4]).as_bytes());
                }
                _ => text.push(character),
            }
        }
        escape(&mut text, chunk.invalid());
    }
    if bytes.len() > TEXT_BYTES_MAX {
        write!(text, "\\...({} bytes)", bytes.len()).expect("writing to a string cannot fail");
    }
    text
}

/// Whether `character` can end a line, control a terminal, or change the direction in which text is displayed.
fn is_unsafe(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn parsed(line: AuditLineBuilder) -> Value {
        serde_json::from_slice(&line.finish()).unwrap()
    }

    #[test]
    fn audit_line_escapes_names_so_that_different_names_stay_different() {
        for (bytes, expected) in [
            (&b"/registry/a b"[..], "/registry/a b"),
            ("grüße".as_bytes(), "grüße"),
            (b"a\"}\n{", "a\"}\\x0a{"),
            (b"\xff\0", "\\xff\\x00"),
            (b"\\xff", "\\\\xff"),
            ("\u{2028}\u{85}".as_bytes(), "\\xe2\\x80\\xa8\\xc2\\x85"),
        ] {
            let mut line = AuditLineBuilder::new();
            line.bytes("key", bytes);
            line.number("index", 1);
            assert_eq!(parsed(line), json!({"key": expected, "index": 1}));
        }
    }

    #[test]
    fn audit_line_says_how_much_of_a_long_text_or_list_is_omitted() {
        let mut line = AuditLineBuilder::new();
        line.bytes("key", &[b'k'; 2000]);
        line.list("keys", &[7; 600], |item, line| line.number("n", *item));
        let record = parsed(line);
        assert_eq!(record["key"], "k".repeat(1024) + "\\...(2000 bytes)");
        assert_eq!(record["keys"].as_array().unwrap().len(), 512);
        assert_eq!(record["keys_omitted"], 88);
    }
}
