//! Parser for the subset of EDN, Clojure's data notation, that histories need. It also reads JSON, which differs only
//! in its colons and in `null`.
//!
//! A library is not used for two reasons: each value must carry its position for error messages, and nesting must be
//! limited so that no file can overflow the stack.

use super::parse_error::JepsenParseError;
use std::borrow::Cow;

/// Maximum nesting depth of EDN values. Jepsen events need three or four levels.
const DEPTH_MAX: usize = 100;

pub(super) const BYTE_ORDER_MARK: char = '\u{feff}';

/// An EDN value and the byte offset at which it starts.
#[derive(Clone, Debug)]
pub(super) struct EdnValueWithOffset<'t> {
    pub(super) at: usize,
    pub(super) kind: EdnValue<'t>,
}

#[derive(Clone, Debug)]
pub(super) enum EdnValue<'t> {
    /// A number, keyword, symbol, character or `nil`.
    Word(&'t str),
    /// A quoted string.
    Text(Cow<'t, str>),
    /// A vector or a list.
    List(Vec<EdnValueWithOffset<'t>>),
    Set(Vec<EdnValueWithOffset<'t>>),
    Map(Vec<(EdnValueWithOffset<'t>, EdnValueWithOffset<'t>)>),
}

impl EdnValueWithOffset<'_> {
    /// Returns a canonical string for this EDN value. Two values have the same string if and only if they are equal.
    pub(super) fn canonical(&self) -> Cow<'_, str> {
        let sorted = |mut parts: Vec<String>| {
            parts.sort_unstable();
            parts.join(" ")
        };
        let all = |forms: &[EdnValueWithOffset<'_>]| -> Vec<String> {
            let texts = forms.iter().map(|form| form.canonical().into_owned());
            texts.collect()
        };
        match &self.kind {
            EdnValue::Word(word) => Cow::Borrowed(normalise_number(word)),
            EdnValue::Text(text) => Cow::Owned(format!("\"{}\"", text.escape_debug())),
            EdnValue::List(forms) => Cow::Owned(format!("[{}]", all(forms).join(" "))),
            EdnValue::Set(forms) => Cow::Owned(format!("#{{{}}}", sorted(all(forms)))),
            EdnValue::Map(pairs) => {
                let pairs = pairs
                    .iter()
                    .map(|(key, value)| format!("{} {}", key.canonical(), value.canonical()));
                Cow::Owned(format!("{{{}}}", sorted(pairs.collect())))
            }
        }
    }

    pub(super) fn is_nil(&self) -> bool {
        matches!(self.kind, EdnValue::Word("nil"))
    }
}

/// Normalises an integer, so that `3N` and `+3` become `3`. Returns any other word unchanged.
fn normalise_number(word: &str) -> &str {
    let digits = word.strip_suffix('N').unwrap_or(word);
    let digits = digits.strip_prefix('+').unwrap_or(digits);
    let is_number = |text: &str| {
        let text = text.strip_prefix('-').unwrap_or(text);
        !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
    };
    if is_number(digits) { digits } else { word }
}

/// Decodes a `\u00e9` escape in a string. `chars` must start just after the `\u`. For a surrogate pair, the second
/// escape is consumed too. Returns `None` if the escape is invalid.
fn unicode_escape(chars: &mut impl Iterator<Item = char>) -> Option<char> {
    let mut take = |count| String::from_iter(chars.take(count));
    let mut units = vec![u16::from_str_radix(&take(4), 16).ok()?];
    if (0xd800..0xdc00).contains(&units[0]) {
        units.push(u16::from_str_radix(take(6).strip_prefix("\\u")?, 16).ok()?);
    }
    char::decode_utf16(units).next()?.ok()
}

/// Parses EDN values one after another from a text.
pub(super) struct EdnReader<'t> {
    text: &'t str,
    at: usize,
    /// Number of EDN values that the reader is currently inside of, that is, the nesting depth.
    depth: usize,
    /// Whether the text is JSON, in which a colon separates a key from its value.
    is_json: bool,
}

impl<'t> EdnReader<'t> {
    /// Creates a reader that starts at byte offset `at` of `text`.
    pub(super) fn new(text: &'t str, at: usize) -> EdnReader<'t> {
        let depth = 0;
        EdnReader {
            text,
            at,
            depth,
            is_json: false,
        }
    }

    pub(super) fn for_json(text: &'t str) -> EdnReader<'t> {
        EdnReader {
            is_json: true,
            ..EdnReader::new(text, 0)
        }
    }

    /// Skips whitespace, comments, and any value that follows EDN's discard marker `#_`. Then returns the offset and
    /// the value of the next byte, without consuming that byte. Returns `None` at the end of the text.
    pub(super) fn peek(&mut self) -> Result<Option<(usize, u8)>, JepsenParseError> {
        loop {
            let rest = &self.text[self.at..];
            let space = rest.trim_start_matches(|c: char| {
                c.is_whitespace() || c == ',' || c == BYTE_ORDER_MARK || (c == ':' && self.is_json)
            });
            self.at += rest.len() - space.len();
            if space.starts_with(';') {
                self.at += space.find('\n').unwrap_or(space.len());
            } else if space.starts_with("#_") {
                self.at += 2;
                self.form()?;
            } else {
                return Ok(space.bytes().next().map(|byte| (self.at, byte)));
            }
        }
    }

    /// Returns the text that has not been consumed yet.
    pub(super) fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    /// Consumes the byte that [`peek`](EdnReader::peek) returned.
    pub(super) fn skip_one(&mut self) {
        self.at += 1;
    }

    /// Parses the next EDN value (a "form" in Clojure's terms).
    pub(super) fn form(&mut self) -> Result<EdnValueWithOffset<'t>, JepsenParseError> {
        if self.depth == DEPTH_MAX {
            let what = format!("values are nested more than {DEPTH_MAX} levels deep");
            return Err(JepsenParseError::new(self.at, what));
        }
        self.depth += 1;
        let form = self.any_form()?;
        self.depth -= 1;
        Ok(form)
    }

    fn any_form(&mut self) -> Result<EdnValueWithOffset<'t>, JepsenParseError> {
        let Some((at, byte)) = self.peek()? else {
            return Err(JepsenParseError::new(self.at, "expected a value"));
        };
        let kind = match byte {
            b'"' => self.quoted(at)?,
            b'[' => EdnValue::List(self.forms_until(b']', 1)?),
            b'(' => EdnValue::List(self.forms_until(b')', 1)?),
            b'{' => self.map(at)?,
            b']' | b')' | b'}' => {
                let what = format!("unmatched `{}`", char::from(byte));
                return Err(JepsenParseError::new(at, what));
            }
            b'#' if self.text[at..].starts_with("#{") => EdnValue::Set(self.forms_until(b'}', 2)?),
            b'#' if self.text[at..].starts_with("#\"") => {
                self.at += 1;
                self.quoted(at)?
            }
            b'#' if !self.text[at..].starts_with("##") => {
                // Skip the tag: only the tagged value matters here.
                self.word();
                return self.form();
            }
            _ => match self.word() {
                "null" if self.is_json => EdnValue::Word("nil"),
                word => EdnValue::Word(word),
            },
        };
        Ok(EdnValueWithOffset { at, kind })
    }

    /// Parses the elements of an EDN collection, up to the closing bracket `close`. `open` is the length of the opening
    /// delimiter in bytes, for example 1 for `[` and 2 for `#{`.
    fn forms_until(
        &mut self,
        close: u8,
        open: usize,
    ) -> Result<Vec<EdnValueWithOffset<'t>>, JepsenParseError> {
        let begin = self.at;
        self.at += open;
        let mut forms = Vec::new();
        loop {
            match self.peek()? {
                Some((_, byte)) if byte == close => {
                    self.at += 1;
                    return Ok(forms);
                }
                Some(_) => forms.push(self.form()?),
                None => return Err(JepsenParseError::unclosed(begin)),
            }
        }
    }

    fn map(&mut self, at: usize) -> Result<EdnValue<'t>, JepsenParseError> {
        let mut forms = self.forms_until(b'}', 1)?.into_iter();
        let mut pairs = Vec::with_capacity(forms.len() / 2);
        while let Some(key) = forms.next() {
            let Some(value) = forms.next() else {
                let what = format!("`{}` has no value in this map", key.canonical());
                return Err(JepsenParseError::new(key.at.max(at), what));
            };
            pairs.push((key, value));
        }
        Ok(EdnValue::Map(pairs))
    }

    /// Parses a quoted string. The next byte must be its opening quote.
    fn quoted(&mut self, at: usize) -> Result<EdnValue<'t>, JepsenParseError> {
        self.at += 1;
        let begin = self.at;
        let mut unescaped = String::new();
        let mut chars = self.text[begin..].char_indices();
        while let Some((offset, ch)) = chars.next() {
            let offset = begin + offset;
            match ch {
                '"' => {
                    let end = &self.text[self.at..offset];
                    self.at = offset + 1;
                    if unescaped.is_empty() {
                        return Ok(EdnValue::Text(Cow::Borrowed(end)));
                    }
                    unescaped.push_str(end);
                    return Ok(EdnValue::Text(Cow::Owned(unescaped)));
                }
                '\\' => {
                    unescaped.push_str(&self.text[self.at..offset]);
                    let escaped = chars.next().map(|(_, ch)| ch);
                    let ch = match escaped {
                        Some('n') => '\n',
                        Some('t') => '\t',
                        Some('r') => '\r',
                        Some('b') => '\u{8}',
                        Some('f') => '\u{c}',
                        Some('u') => unicode_escape(&mut chars.by_ref().map(|(_, ch)| ch))
                            .ok_or_else(|| {
                                JepsenParseError::new(offset, "invalid Unicode escape")
                            })?,
                        Some(same) => same,
                        None => break,
                    };
                    unescaped.push(ch);
                    self.at = chars
                        .clone()
                        .next()
                        .map_or(self.text.len(), |(next, _)| begin + next);
                }
                _ => {}
            }
        }
        Err(JepsenParseError::unclosed(at))
    }

    /// Consumes and returns the characters up to the next whitespace or delimiter. It always consumes at least one
    /// character.
    fn word(&mut self) -> &'t str {
        let rest = &self.text[self.at..];
        let ends = |ch: char| ch.is_whitespace() || ",;\"()[]{}".contains(ch);
        // A character literal is a backslash followed by any character, even a delimiter.
        let first = if rest.starts_with('\\') { 2 } else { 1 };
        let mut chars = rest.char_indices().skip(first);
        let end = chars.find(|(_, ch)| ends(*ch));
        let end = end.map_or(rest.len(), |(end, _)| end);
        self.at += end;
        &rest[..end]
    }
}
