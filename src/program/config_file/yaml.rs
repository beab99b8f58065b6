//! Parses the subset of YAML that a configuration file needs: scalars, lists of scalars and nested mappings.

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Span};

/// Maximum nesting depth of mappings. etcd's configuration file has no more levels than this.
const DEPTH_MAX: usize = 2;

/// Line and column in a YAML file, both starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct YamlLocation {
    pub(super) line: usize,
    pub(super) column: usize,
}

/// A YAML parse error: its location and its message.
type YamlError = (YamlLocation, String);

/// A YAML key and its value, with the location of each.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct YamlEntry {
    pub(super) key: String,
    pub(super) location: YamlLocation,
    pub(super) value: YamlValue,
    pub(super) value_location: YamlLocation,
}

/// The value of a YAML key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum YamlValue {
    Null,
    Scalar(String),
    List(Vec<String>),
    Mapping(Vec<YamlEntry>),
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
pub(super) fn entries(text: &str) -> Result<Vec<YamlEntry>, YamlError> {
    let mut events = YamlEventReader(Parser::new_from_str(text));
    let mut documents = Vec::new();
    loop {
        let (event, span) = events.next()?;
        match event {
            Event::StreamEnd => break,
            Event::Nothing | Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
            event => documents.push((
                events.parse_value(event, span, 0)?,
                YamlLocation::from(span.start),
            )),
        }
    }
    documents.retain(|(content, _)| *content != YamlValue::Null);
    if let Some((_, location)) = documents.get(1) {
        return Err((
            *location,
            "the file must contain only one YAML document, but a second one begins here".to_owned(),
        ));
    }
    match documents.pop() {
        None => Ok(Vec::new()),
        Some((YamlValue::Mapping(entries), _)) => Ok(entries),
        Some((_, location)) => Err((
            location,
            "the file must consist of lines such as 'name: value'".to_owned(),
        )),
    }
}

struct YamlEventReader<'t>(Parser<'t, saphyr_parser::StrInput<'t>>);

impl<'t> YamlEventReader<'t> {
    fn next(&mut self) -> Result<(Event<'t>, Span), YamlError> {
        let to_error =
            |error: ScanError| (YamlLocation::from(*error.marker()), error.info().to_owned());
        let event = self
            .0
            .next_event()
            .unwrap_or(Ok((Event::StreamEnd, Span::default())));
        event.map_err(to_error)
    }

    /// Parses the value that starts with `event`.
    fn parse_value(
        &mut self,
        event: Event<'t>,
        span: Span,
        depth: usize,
    ) -> Result<YamlValue, YamlError> {
        let to_error = |reason: &str| Err((YamlLocation::from(span.start), reason.to_owned()));
        match event {
            Event::Scalar(text, ScalarStyle::Plain, ..)
                if ["", "~", "null", "Null", "NULL"].contains(&&*text) =>
            {
                Ok(YamlValue::Null)
            }
            Event::Scalar(text, ..) => Ok(YamlValue::Scalar(text.into_owned())),
            Event::SequenceStart(..) => self.parse_list(),
            Event::MappingStart(..) if depth < DEPTH_MAX => self.parse_mapping(depth + 1),
            Event::MappingStart(..) => to_error("keys are nested too deeply"),
            Event::Alias(_) => to_error("YAML aliases ('*name') are not supported"),
            _ => to_error("a value is missing"),
        }
    }

    fn parse_list(&mut self) -> Result<YamlValue, YamlError> {
        let mut texts = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(YamlValue::List(texts)),
                (Event::Scalar(text, ..), _) => texts.push(text.into_owned()),
                (_, span) => {
                    return Err((
                        span.start.into(),
                        "a YAML list may contain only scalar values".to_owned(),
                    ));
                }
            }
        }
    }

    fn parse_mapping(&mut self, depth: usize) -> Result<YamlValue, YamlError> {
        let mut entries: Vec<YamlEntry> = Vec::new();
        loop {
            let (key, location) = match self.next()? {
                (Event::MappingEnd, _) => return Ok(YamlValue::Mapping(entries)),
                (Event::Scalar(key, ..), span) => {
                    (key.into_owned(), YamlLocation::from(span.start))
                }
                (_, span) => {
                    return Err((
                        span.start.into(),
                        "a YAML key must be a scalar, such as a flag name".to_owned(),
                    ));
                }
            };
            if let Some(other) = entries.iter().find(|other| other.key == key) {
                let reason = format!(
                    "duplicate key '{}', first set in line {}",
                    key.escape_debug(),
                    other.location.line
                );
                return Err((location, reason));
            }
            let (event, span) = self.next()?;
            let content = self.parse_value(event, span, depth)?;
            let value_location = span.start.into();
            entries.push(YamlEntry {
                key,
                location,
                value: content,
                value_location,
            });
        }
    }
}
