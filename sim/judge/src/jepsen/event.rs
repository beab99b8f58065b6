//! A Jepsen event, in the form common to EDN and log input.

use super::edn::{Form, Kind};
use super::flaw::Flaw;
use std::borrow::Cow;

/// The invocation or completion of a call by a process.
#[derive(Debug)]
pub(super) struct Event<'t> {
    /// Byte offset at which the event starts.
    pub(super) at: usize,
    pub(super) process: Cow<'t, str>,
    pub(super) stage: Stage,
    /// Name of the function (`:f`) without its colon, such as `read`.
    pub(super) f: Cow<'t, str>,
    pub(super) f_at: usize,
    pub(super) key: Option<Form<'t>>,
    pub(super) value: Option<Form<'t>>,
    /// Number of times the register had been changed, if the value included a version.
    pub(super) version: Option<u64>,
    /// The event's `:index`, its position in the original history.
    pub(super) index: Option<u64>,
}

/// The `:type` of a Jepsen event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The call was invoked.
    Invoke,
    /// The call succeeded.
    Ok,
    /// The call definitely had no effect.
    Fail,
    /// The outcome is unknown: the call may have taken effect, may do so later, or never.
    Info,
}

/// Returns the text of a keyword (without its colon), symbol, number or string. `of` names the field in the error
/// message.
pub(super) fn name<'t>(form: Form<'t>, of: &str) -> Result<Cow<'t, str>, Flaw> {
    match form.kind {
        Kind::Word(word) => Ok(Cow::Borrowed(word.strip_prefix(':').unwrap_or(word))),
        Kind::Text(text) => Ok(text),
        _ => Err(Flaw::new(form.at, format!("`{of}` is no name"))),
    }
}

impl Stage {
    /// Parses the value of `:type`.
    pub(super) fn of(form: Form<'_>) -> Result<Stage, Flaw> {
        let at = form.at;
        let name = name(form, ":type")?;
        match name.as_ref() {
            "invoke" => Ok(Stage::Invoke),
            "ok" => Ok(Stage::Ok),
            "fail" => Ok(Stage::Fail),
            "info" => Ok(Stage::Info),
            other => {
                let other = other.escape_debug();
                let what = format!("`:{other}` is none of :invoke, :ok, :fail and :info");
                Err(Flaw::new(at, what))
            }
        }
    }
}

impl<'t> Event<'t> {
    /// Returns the event's `:value`, which was written or read.
    ///
    /// # Errors
    /// Returns an error if the event has no `:value`.
    pub(super) fn told(&self) -> Result<&Form<'t>, Flaw> {
        let missing = || Flaw::new(self.at, "the event has no `:value`");
        self.value.as_ref().ok_or_else(missing)
    }

    /// Parses an event from an EDN map. Returns `None` for an event of the nemesis.
    pub(super) fn of(form: Form<'t>) -> Result<Option<Event<'t>>, Flaw> {
        let at = form.at;
        let Kind::Map(pairs) = form.kind else {
            let what = format!("an event is a map, not `{}`", short(&form.canonical()));
            return Err(Flaw::new(at, what));
        };
        const NAMES: [&str; 6] = ["process", "type", "f", "key", "value", "index"];
        let mut fields = [const { None }; NAMES.len()];
        for (key, value) in pairs {
            let key_at = key.at;
            let key = name(key, "this key of an event")?;
            let field = NAMES.iter().position(|name| *name == key);
            if field.is_some_and(|field| fields[field].replace(value).is_some()) {
                return Err(Flaw::new(key_at, format!("`:{key}` stands there twice")));
            }
        }
        let [process, stage, f, key, value, index] = fields;
        let missing = |name: &str| Flaw::new(at, format!("the event has no `:{name}`"));
        let process = name(process.ok_or_else(|| missing("process"))?, ":process")?;
        if process == "nemesis" {
            return Ok(None);
        }
        let stage = Stage::of(stage.ok_or_else(|| missing("type"))?)?;
        let f = f.ok_or_else(|| missing("f"))?;
        let index = index.and_then(|index| index.canonical().parse().ok());
        Ok(Some(Event {
            at,
            process,
            stage,
            f_at: f.at,
            f: name(f, ":f")?,
            key,
            value,
            version: None,
            index,
        }))
    }
}

/// Escapes a text and truncates it for use in an error message.
pub(super) fn short(text: &str) -> String {
    const LETTERS_MAX: usize = 40;
    let mut letters = text.chars();
    let few: String = letters.by_ref().take(LETTERS_MAX).collect();
    let dots = if letters.next().is_some() { "…" } else { "" };
    format!("{}{dots}", few.escape_debug())
}
