//! Parses the subset of YAML that a configuration file needs: scalars, lists of scalars and nested mappings.

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Span};

/// Maximum nesting depth of mappings. etcd's configuration file has no more levels than this.
const DEPTH_MAX: usize = 2;

/// Line and column in a YAML file, both starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) line: usize,
    pub(super) column: usize,
}

/// A YAML parse error: its location and its message.
type Wrong = (Place, String);

/// A YAML key and its value, with the location of each.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) place: Place,
    pub(super) content: Content,
    pub(super) content_place: Place,
}

/// The value of a YAML key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Content {
    Nothing,
    Text(String),
    Texts(Vec<String>),
    Entries(Vec<Entry>),
}

impl From<Marker> for Place {
    fn from(marker: Marker) -> Place {
        Place {
            line: marker.line(),
            column: marker.col() + 1,
        }
    }
}

/// Parses a YAML document into its top-level entries.
///
/// # Errors
/// Returns the location and description of the first problem.
pub(super) fn entries(text: &str) -> Result<Vec<Entry>, Wrong> {
    let mut events = Events(Parser::new_from_str(text));
    let mut documents = Vec::new();
    loop {
        let (event, span) = events.next()?;
        match event {
            Event::StreamEnd => break,
            Event::Nothing | Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
            event => documents.push((events.content(event, span, 0)?, Place::from(span.start))),
        }
    }
    documents.retain(|(content, _)| *content != Content::Nothing);
    if let Some((_, place)) = documents.get(1) {
        return Err((*place, "a second document begins here".to_owned()));
    }
    match documents.pop() {
        None => Ok(Vec::new()),
        Some((Content::Entries(entries), _)) => Ok(entries),
        Some((_, place)) => Err((
            place,
            "the file must have lines as 'name: value'".to_owned(),
        )),
    }
}

struct Events<'t>(Parser<'t, saphyr_parser::StrInput<'t>>);

impl<'t> Events<'t> {
    fn next(&mut self) -> Result<(Event<'t>, Span), Wrong> {
        let wrong = |error: ScanError| (Place::from(*error.marker()), error.info().to_owned());
        let event = self
            .0
            .next_event()
            .unwrap_or(Ok((Event::StreamEnd, Span::default())));
        event.map_err(wrong)
    }

    /// Parses the value that starts with `event`.
    fn content(&mut self, event: Event<'t>, span: Span, depth: usize) -> Result<Content, Wrong> {
        let wrong = |reason: &str| Err((Place::from(span.start), reason.to_owned()));
        match event {
            Event::Scalar(text, ScalarStyle::Plain, ..)
                if ["", "~", "null", "Null", "NULL"].contains(&&*text) =>
            {
                Ok(Content::Nothing)
            }
            Event::Scalar(text, ..) => Ok(Content::Text(text.into_owned())),
            Event::SequenceStart(..) => self.texts(),
            Event::MappingStart(..) if depth < DEPTH_MAX => self.below(depth + 1),
            Event::MappingStart(..) => wrong("no more keys may stand below this one"),
            Event::Alias(_) => wrong("a value that stands elsewhere ('*name') is not supported"),
            _ => wrong("a value is missing"),
        }
    }

    fn texts(&mut self) -> Result<Content, Wrong> {
        let mut texts = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(Content::Texts(texts)),
                (Event::Scalar(text, ..), _) => texts.push(text.into_owned()),
                (_, span) => {
                    return Err((
                        span.start.into(),
                        "a list may hold plain values only".to_owned(),
                    ));
                }
            }
        }
    }

    fn below(&mut self, depth: usize) -> Result<Content, Wrong> {
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            let (key, place) = match self.next()? {
                (Event::MappingEnd, _) => return Ok(Content::Entries(entries)),
                (Event::Scalar(key, ..), span) => (key.into_owned(), Place::from(span.start)),
                (_, span) => return Err((span.start.into(), "a key must be a name".to_owned())),
            };
            if let Some(other) = entries.iter().find(|other| other.key == key) {
                let reason = format!(
                    "'{}' stands in line {} already",
                    key.escape_debug(),
                    other.place.line
                );
                return Err((place, reason));
            }
            let (event, span) = self.next()?;
            let content = self.content(event, span, depth)?;
            let content_place = span.start.into();
            entries.push(Entry {
                key,
                place,
                content,
                content_place,
            });
        }
    }
}
