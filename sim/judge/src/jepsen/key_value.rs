//! Decodes `:get`, `:put` and `:append` events as calls to a key-value store.

use super::calls::{JepsenCallResult, JepsenEventDecoder};
use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{JepsenEvent, JepsenEventType};
use super::keys::key;
use super::parse_error::JepsenParseError;
use crate::objects::{
    AppendableString, KeyValue, KeyValueCall, KeyValueOperation, KeyValueResponse,
};

/// Decodes Jepsen's `:get`, `:put` and `:append` events as calls to a key-value store.
pub(super) struct KeyValueEventDecoder;

impl JepsenEventDecoder<KeyValue> for KeyValueEventDecoder {
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<KeyValueCall, JepsenParseError> {
        let act = match event.f.as_ref() {
            "put" => KeyValueOperation::Put(content(event.required_value()?)),
            "append" => KeyValueOperation::Append(content(event.required_value()?)),
            _ => KeyValueOperation::Get,
        };
        let key = key(event);
        Ok(KeyValueCall { key, act })
    }

    fn decode_completion(
        &self,
        begun: &JepsenEvent<'_>,
        ended: &JepsenEvent<'_>,
    ) -> Result<JepsenCallResult<KeyValueResponse>, JepsenParseError> {
        if ended.stage == JepsenEventType::Fail {
            return Ok(JepsenCallResult::Withdrawn);
        }
        Ok(JepsenCallResult::Answer(match begun.f.as_ref() {
            "get" => KeyValueResponse::Value(content(ended.required_value()?)),
            _ => KeyValueResponse::Done,
        }))
    }
}

/// Converts an EDN value to the string that is stored under a key. Some stores return `nil` for a missing key, so `nil`
/// becomes the empty string.
fn content(form: &EdnValueWithOffset<'_>) -> AppendableString {
    match &form.kind {
        _ if form.is_nil() => AppendableString::default(),
        EdnValue::Text(text) => AppendableString::from(text.as_ref()),
        _ => AppendableString::from(form.canonical().as_ref()),
    }
}
