//! Decodes `:get`, `:put` and `:append` events as calls to a key-value store.

use super::calls::{CallCompletion, EventDecoder};
use super::edn::{EdnForm, EdnValue};
use super::event::{EventType, JepsenEvent};
use super::keys::key;
use super::parse_error::ParseError;
use crate::objects::{Content, KeyValue, KeyValueAct, KeyValueAnswer, KeyValueCall};

/// Decodes Jepsen's `:get`, `:put` and `:append` events as calls to a key-value store.
pub(super) struct KeyValueDecoder;

impl EventDecoder<KeyValue> for KeyValueDecoder {
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<KeyValueCall, ParseError> {
        let act = match event.f.as_ref() {
            "put" => KeyValueAct::Put(content(event.required_value()?)),
            "append" => KeyValueAct::Append(content(event.required_value()?)),
            _ => KeyValueAct::Get,
        };
        let key = key(event);
        Ok(KeyValueCall { key, act })
    }

    fn decode_completion(
        &self,
        begun: &JepsenEvent<'_>,
        ended: &JepsenEvent<'_>,
    ) -> Result<CallCompletion<KeyValueAnswer>, ParseError> {
        if ended.stage == EventType::Fail {
            return Ok(CallCompletion::Withdrawn);
        }
        Ok(CallCompletion::Answer(match begun.f.as_ref() {
            "get" => KeyValueAnswer::Value(content(ended.required_value()?)),
            _ => KeyValueAnswer::Done,
        }))
    }
}

/// Converts an EDN value to the string that is stored under a key. Some stores return `nil` for a missing key, so `nil`
/// becomes the empty string.
fn content(form: &EdnForm<'_>) -> Content {
    match &form.kind {
        _ if form.is_nil() => Content::default(),
        EdnValue::Text(text) => Content::from(text.as_ref()),
        _ => Content::from(form.canonical().as_ref()),
    }
}
