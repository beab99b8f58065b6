//! Builds one line of the audit log: a JSON object whose fields keep their order.

use std::fmt::Write as _;

/// Maximum number of bytes of a name or key in a record. The limit keeps an anonymous client from filling the disk with
/// a few large requests.
const TEXT_BYTES_MAX: usize = 1024;

/// Size of a record, in bytes, beyond which its lists get no further items. The other fields are few and limited by
/// [`TEXT_BYTES_MAX`], which keeps every record below 32 KiB. Without this limit, a few anonymous transactions would
/// fill the queue.
const LIST_END_BYTES_MAX: usize = 16 << 10;

/// Builder for one audit record, which is a JSON object on a single line.
pub(super) struct AuditLineBuilder(Vec<u8>);

impl AuditLineBuilder {
    pub(super) fn new() -> AuditLineBuilder {
        let mut bytes = Vec::with_capacity(384);
        bytes.push(b'{');
        AuditLineBuilder(bytes)
    }

    /// Adds the string field `name` to the audit record. `text` gets only JSON's own escaping, so it must come from the
    /// server and not from a client.
    pub(super) fn text(&mut self, name: &str, text: &str) {
        self.name(name);
        self.string(text);
    }

    /// Adds the string field `name` to the audit record, for `bytes` that may come from a client, such as a user name
    /// or a key. The bytes are escaped and truncated by [`printable`].
    pub(super) fn bytes(&mut self, name: &str, bytes: &[u8]) {
        let is_plain = |byte: &u8| (b' '..=b'~').contains(byte) && *byte != b'\\';
        match str::from_utf8(bytes) {
            Ok(text) if bytes.len() <= TEXT_BYTES_MAX && bytes.iter().all(is_plain) => {
                self.text(name, text);
            }
            _ => self.text(name, &printable(bytes)),
        }
    }

    pub(super) fn number(&mut self, name: &str, number: impl Into<serde_json::Number>) {
        self.name(name);
        serde_json::to_writer(&mut self.0, &number.into())
            .expect("writing to a vector cannot fail");
    }

    pub(super) fn flag(&mut self, name: &str) {
        self.name(name);
        self.0.extend(b"true");
    }

    /// Adds the id of a member, cluster or lease to the audit record as a hexadecimal string, as `etcdctl` prints it.
    /// The id is not written as a number, because many JSON parsers round 64-bit integers.
    pub(super) fn id(&mut self, name: &str, id: u64) {
        self.text(name, &format!("{id:x}"));
    }

    /// Adds the fields `index` (a raft log index) and `auth_revision` (the auth revision at that index) to the audit
    /// record.
    pub(super) fn position(&mut self, index: u64, auth_revision: u64) {
        self.number("index", index);
        self.number("auth_revision", auth_revision);
    }

    /// Adds the field `name`, whose value is a nested JSON object. The closure `fill` adds the fields of that object.
    pub(super) fn object(&mut self, name: &str, fill: impl FnOnce(&mut AuditLineBuilder)) {
        self.name(name);
        self.0.push(b'{');
        fill(self);
        self.0.push(b'}');
    }

    /// Adds the field `name`, a JSON array with one object for each of `items`. The closure `fill` adds the fields of
    /// each object. Nothing is added if `items` is empty.
    ///
    /// The array ends before the first item that would take the record beyond [`LIST_END_BYTES_MAX`]. A second field,
    /// `<name>_omitted`, then says how many items were left out.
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
        self.0.push(b'[');
        let mut omitted = items.len();
        for item in items {
            let start = self.0.len();
            if omitted < items.len() {
                self.0.push(b',');
            }
            self.0.push(b'{');
            fill(item, self);
            self.0.push(b'}');
            if self.0.len() > LIST_END_BYTES_MAX {
                self.0.truncate(start);
                break;
            }
            omitted -= 1;
        }
        self.0.push(b']');
        if omitted > 0 {
            self.number(&format!("{name}_omitted"), omitted);
        }
    }

    /// Completes the audit record and returns it as one line of JSON, including the final newline.
    pub(super) fn finish(mut self) -> Vec<u8> {
        self.0.extend(b"}\n");
        self.0
    }

    /// Writes the name of the next JSON field. The name is not escaped, because all field names are constants in this
    /// crate.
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

/// Escapes a name or key for the audit log. The result is safe to print even after a JSON parser has decoded it.
///
/// Invalid UTF-8 and the bytes of [unsafe characters](is_unsafe) become `\xNN`, and a backslash becomes `\\`. Input
/// that is longer than [`TEXT_BYTES_MAX`] is truncated, and `\...` and the original length are appended.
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
    fn audit_record_escapes_unprintable_bytes_unambiguously() {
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
    fn audit_record_marks_truncated_values() {
        let mut line = AuditLineBuilder::new();
        line.bytes("key", &[b'k'; 2000]);
        line.list("keys", &[7; 6000], |item, line| line.number("n", *item));
        let record = parsed(line);
        assert_eq!(record["key"], "k".repeat(1024) + "\\...(2000 bytes)");
        // An item takes eight bytes, and the first field 1,050.
        assert_eq!(record["keys"].as_array().unwrap().len(), 1915);
        assert_eq!(record["keys_omitted"], 6000 - 1915);
    }
}
