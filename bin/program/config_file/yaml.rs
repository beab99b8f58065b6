//! Parses a YAML document into keys and values with their locations. Aliases and merge keys (`<<`) are resolved here.

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Span};
use std::collections::BTreeMap;

/// Maximum nesting depth of lists and mappings. It bounds the recursion of the parser.
const DEPTH_MAX: usize = 16;

/// Maximum total size, in bytes, of the values that are copied to resolve YAML anchors and aliases. Without a limit,
/// nested aliases could make a small file expand exponentially.
const COPIED_BYTES_MAX: usize = 4 << 20;

/// Maximum number of comments in a YAML file that have no space before the `#`, as in `'value'# comment`.
///
/// etcd accepts such comments, but the YAML parser used here does not. Gatehouse therefore inserts the space and parses
/// the whole file again, once for each comment. The limit bounds that work.
const ADJACENT_COMMENTS_MAX: usize = 200;

/// YAML's merge key. In `<<: *name`, the entries of the mapping `name` become defaults for the mapping that contains
/// the merge key. The value may also be a list of mappings.
const MERGE_KEY: &str = "<<";

/// Line and column in a YAML file, both starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct YamlLocation {
    pub(super) line: usize,
    pub(super) column: usize,
}

/// A YAML parse error: its position and its message.
type YamlError = (Marker, String);

/// A YAML key and its value, with the location of each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct YamlEntry {
    pub(super) key: String,
    pub(super) location: YamlLocation,
    pub(super) value: YamlValue,
    pub(super) value_location: YamlLocation,
    /// Whether the value defines an anchor (`&name`), so that other keys can use it.
    pub(super) has_anchor: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum YamlValue {
    Null,
    Scalar(String),
    List(Vec<YamlValue>),
    Mapping(Vec<YamlEntry>),
}

impl YamlValue {
    /// Returns the approximate number of bytes that a copy of the value takes, and its nesting depth.
    fn measure(&self) -> (usize, usize) {
        let add = |(bytes, depth): (usize, usize), (key, inner): (&str, &YamlValue)| {
            let (inner_bytes, inner_depth) = inner.measure();
            (bytes + key.len() + inner_bytes, depth.max(inner_depth + 1))
        };
        let own = (size_of::<YamlEntry>(), 0);
        match self {
            YamlValue::Null => own,
            YamlValue::Scalar(text) => (own.0 + text.len(), 0),
            YamlValue::List(items) => items.iter().map(|item| ("", item)).fold(own, add),
            YamlValue::Mapping(entries) => {
                let inner = entries.iter().map(|entry| (&*entry.key, &entry.value));
                inner.fold(own, add)
            }
        }
    }
}

impl From<Marker> for YamlLocation {
    fn from(marker: Marker) -> YamlLocation {
        YamlLocation {
            line: marker.line(),
            column: marker.col() + 1,
        }
    }
}

/// Parses a YAML document into its top-level entries.
///
/// # Errors
/// Returns the location and description of the first problem.
pub(super) fn entries(text: &str) -> Result<Vec<YamlEntry>, (YamlLocation, String)> {
    let mut text = text.to_owned();
    let mut parsed = parse_document(&text);
    // YAML requires a space before a comment, but etcd's parser also accepts `'value'# comment`. Only the parser can
    // tell such a comment from the same characters inside a string, so its error says where to insert the space.
    for _ in 0..ADJACENT_COMMENTS_MAX {
        let Err((marker, _)) = &parsed else { break };
        match text.char_indices().nth(marker.index()) {
            Some((at, '#')) if text[..at].ends_with(['\'', '"', ']', '}', '[', '{', ',']) => {
                text.insert(at, ' ');
            }
            _ => break,
        }
        parsed = parse_document(&text);
    }
    parsed.map_err(|(marker, reason)| (marker.into(), reason))
}

fn parse_document(text: &str) -> Result<Vec<YamlEntry>, YamlError> {
    let mut events = YamlEventReader {
        parser: Parser::new_from_str(text),
        anchors: BTreeMap::new(),
        copied_bytes: 0,
    };
    let mut documents = Vec::new();
    loop {
        let (event, span) = events.next()?;
        match event {
            Event::StreamEnd => break,
            Event::Nothing | Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
            event => documents.push((events.parse_value(event, span, 0)?, span.start)),
        }
    }
    documents.retain(|(content, _)| *content != YamlValue::Null);
    if let Some((_, marker)) = documents.get(1) {
        let reason = "the file must contain only one YAML document, but a second one begins here";
        return Err((*marker, reason.to_owned()));
    }
    match documents.pop() {
        None => Ok(Vec::new()),
        Some((YamlValue::Mapping(entries), _)) => Ok(entries),
        Some((_, marker)) => {
            let reason = "the file must consist of lines such as 'name: value'";
            Err((marker, reason.to_owned()))
        }
    }
}

struct YamlEventReader<'t> {
    parser: Parser<'t, saphyr_parser::StrInput<'t>>,
    /// Values of the YAML anchors (`&name`) that have been parsed completely, keyed by the id that the parser gave each
    /// anchor.
    anchors: BTreeMap<usize, YamlValue>,
    copied_bytes: usize,
}

impl<'t> YamlEventReader<'t> {
    fn next(&mut self) -> Result<(Event<'t>, Span), YamlError> {
        let to_error = |error: ScanError| (*error.marker(), error.info().to_owned());
        let event = self.parser.next_event();
        let event = event.unwrap_or(Ok((Event::StreamEnd, Span::default())));
        event.map_err(to_error)
    }

    /// Parses the value that starts with `event`, inside `depth` lists and mappings.
    fn parse_value(
        &mut self,
        event: Event<'t>,
        span: Span,
        depth: usize,
    ) -> Result<YamlValue, YamlError> {
        let to_error = |reason: &str| Err((span.start, reason.to_owned()));
        let is_alias = matches!(event, Event::Alias(_));
        // The anchor id is 0 for a value without an anchor.
        let (value, anchor) = match event {
            Event::Scalar(text, ScalarStyle::Plain, anchor, _)
                if ["", "~", "null", "Null", "NULL"].contains(&&*text) =>
            {
                (YamlValue::Null, anchor)
            }
            Event::Scalar(text, _, anchor, _) => (YamlValue::Scalar(text.into_owned()), anchor),
            Event::SequenceStart(..) | Event::MappingStart(..) if depth >= DEPTH_MAX => {
                return to_error("values are nested too deeply");
            }
            Event::SequenceStart(anchor, _) => (self.parse_list(depth + 1)?, anchor),
            Event::MappingStart(anchor, _) => (self.parse_mapping(depth + 1)?, anchor),
            Event::Alias(anchor) => match self.anchors.get(&anchor) {
                Some(value) => (value.clone(), 0),
                None => return to_error("a YAML alias cannot be used inside its own anchor"),
            },
            _ => return to_error("a value is missing"),
        };
        if is_alias || anchor != 0 {
            let (bytes, own_depth) = value.measure();
            self.copied_bytes += bytes;
            if self.copied_bytes > COPIED_BYTES_MAX || depth + own_depth > DEPTH_MAX {
                return to_error("YAML aliases expand to too large a document");
            }
        }
        if anchor != 0 {
            self.anchors.insert(anchor, value.clone());
        }
        Ok(value)
    }

    fn parse_list(&mut self, depth: usize) -> Result<YamlValue, YamlError> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(YamlValue::List(items)),
                (event, span) => items.push(self.parse_value(event, span, depth)?),
            }
        }
    }

    fn parse_mapping(&mut self, depth: usize) -> Result<YamlValue, YamlError> {
        let (mut entries, mut defaults) = (Vec::new(), Vec::new());
        // The first line of each key. As in etcd, the case of keys does not matter.
        let mut lines = BTreeMap::new();
        loop {
            let (key, marker) = match self.next()? {
                (Event::MappingEnd, _) => break,
                (Event::Scalar(key, ..), span) => (key.into_owned(), span.start),
                (_, span) => {
                    let reason = "a YAML key must be a scalar, such as a flag name";
                    return Err((span.start, reason.to_owned()));
                }
            };
            if key != MERGE_KEY
                && let Some(line) = lines.insert(key.to_lowercase(), marker.line())
            {
                let key = key.escape_debug();
                let reason = format!("duplicate key '{key}', first set in line {line}");
                return Err((marker, reason));
            }
            let anchors = self.anchors.len();
            let (event, span) = self.next()?;
            let value = self.parse_value(event, span, depth)?;
            if key == MERGE_KEY {
                defaults.extend(merged_entries(value, span.start)?);
                continue;
            }
            entries.push(YamlEntry {
                key,
                location: marker.into(),
                value,
                value_location: span.start.into(),
                has_anchor: self.anchors.len() > anchors,
            });
        }
        // The mapping's own keys override merged ones, and earlier merged keys override later ones.
        defaults.retain(|entry| lines.insert(entry.key.to_lowercase(), 0).is_none());
        entries.extend(defaults);
        Ok(YamlValue::Mapping(entries))
    }
}

/// Returns the entries that a YAML merge key (`<<`) adds to its mapping. `value` is the value of the merge key, and
/// `marker` is its position in the file, for error messages.
fn merged_entries(value: YamlValue, marker: Marker) -> Result<Vec<YamlEntry>, YamlError> {
    let sources = match value {
        YamlValue::List(items) => items,
        value => vec![value],
    };
    let mut merged = Vec::new();
    for source in sources {
        let YamlValue::Mapping(entries) = source else {
            let reason = "'<<' takes a mapping or a list of mappings, as in '<<: *name'";
            return Err((marker, reason.to_owned()));
        };
        merged.extend(entries);
    }
    Ok(merged)
}
