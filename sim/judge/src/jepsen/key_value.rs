//! Decodes `:get`, `:put` and `:append` events as calls to a key-value store.

use super::calls::{End, Language};
use super::edn::{Form, Kind};
use super::event::{Event, Stage};
use super::flaw::Flaw;
use super::keys::key;
use crate::objects::{Content, KeyValue, KeyValueAct, KeyValueAnswer, KeyValueCall};

/// Decodes the events of a key-value store.
pub(super) struct KeyValues;

impl Language<KeyValue> for KeyValues {
    fn call(&self, event: &Event<'_>) -> Result<KeyValueCall, Flaw> {
        let act = match event.f.as_ref() {
            "put" => KeyValueAct::Put(content(event.told()?)),
            "append" => KeyValueAct::Append(content(event.told()?)),
            _ => KeyValueAct::Get,
        };
        let key = key(event);
        Ok(KeyValueCall { key, act })
    }

    fn end(&self, begun: &Event<'_>, ended: &Event<'_>) -> Result<End<KeyValueAnswer>, Flaw> {
        if ended.stage == Stage::Fail {
            return Ok(End::Withdrawn);
        }
        Ok(End::Answer(match begun.f.as_ref() {
            "get" => KeyValueAnswer::Value(content(ended.told()?)),
            _ => KeyValueAnswer::Done,
        }))
    }
}

/// Converts a value to its text. `nil`, which some stores return for a missing key, becomes the empty text.
fn content(form: &Form<'_>) -> Content {
    match &form.kind {
        _ if form.is_nil() => Content::default(),
        Kind::Text(text) => Content::from(text.as_ref()),
        _ => Content::from(form.canonical().as_ref()),
    }
}
