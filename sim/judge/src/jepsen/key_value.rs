//! Decodes `:get`, `:put` and `:append` events as calls to a key-value store.

use super::calls::{JepsenCallResult, JepsenEventDecoder};
use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{JepsenEvent, JepsenEventType};
use super::keys::key;
use super::parse_error::JepsenParseError;
use crate::objects::{Content, KeyValue, KeyValueAct, KeyValueAnswer, KeyValueCall};

/// Decodes Jepsen's `:get`, `:put` and `:append` events as calls to a key-value store.
pub(super) struct KeyValueEventDecoder;

impl JepsenEventDecoder<KeyValue> for KeyValueEventDecoder {
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<KeyValueCall, JepsenParseError> {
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
    ) -> Result<JepsenCallResult<KeyValueAnswer>, JepsenParseError> {
        if ended.stage == JepsenEventType::Fail {
            return Ok(JepsenCallResult::Withdrawn);
        }
        Ok(JepsenCallResult::Answer(match begun.f.as_ref() {
            "get" => KeyValueAnswer::Value(content(ended.required_value()?)),
            _ => KeyValueAnswer::Done,
        }))
    }
}

/// Converts an EDN value to the string that is stored under a key. Some stores return `nil` for a missing key, so `nil`
/// becomes the empty string.
fn content(form: &EdnValueWithOffset<'_>) -> Content {
    match &form.kind {
        _ if form.is_nil() => Content::default(),
        EdnValue::Text(text) => Content::from(text.as_ref()),
        _ => Content::from(form.canonical().as_ref()),
    }
}
