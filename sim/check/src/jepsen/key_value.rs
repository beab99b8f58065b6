//! Decodes `:get`, `:put` and `:append` events as calls to a key-value store.

use super::calls::{JepsenCallResult, JepsenEventDecoder};
use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{JepsenEvent, JepsenEventType};
use super::keys::key;
use super::parse_error::JepsenParseError;
use gatehouse_judge::objects::{
    AppendableString, KeyValue, KeyValueCall, KeyValueOperation, KeyValueResponse,
};
use std::collections::BTreeSet;

/// Decodes Jepsen's `:get`, `:put` and `:append` events as calls to a key-value store.
pub(super) struct KeyValueEventDecoder {
    has_appends: bool,
    /// The keys to which a call has put a list, and none has appended.
    list_keys: BTreeSet<String>,
}

impl KeyValueEventDecoder {
    pub(super) fn of(events: &[JepsenEvent<'_>]) -> KeyValueEventDecoder {
        let puts_list = |event: &&JepsenEvent<'_>| {
            event.f == "put" && event.value.as_ref().is_some_and(is_list)
        };
        let name = |event: &JepsenEvent<'_>| key(event).to_string();
        let put: BTreeSet<String> = events.iter().filter(puts_list).map(name).collect();
        let appends = events.iter().filter(|event| event.f == "append");
        let appended: BTreeSet<String> = appends.map(name).collect();
        KeyValueEventDecoder {
            has_appends: !appended.is_empty(),
            list_keys: &put - &appended,
        }
    }
}

fn is_list(form: &EdnValueWithOffset<'_>) -> bool {
    matches!(form.kind, EdnValue::List(_))
}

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
        if begun.f != "get" {
            return Ok(JepsenCallResult::Answer(KeyValueResponse::Done));
        }
        let value = ended.required_value()?;
        if self.has_appends && is_list(value) && !self.list_keys.contains(key(begun).as_str()) {
            let what = "the model kv appends to strings, not to lists";
            return Err(JepsenParseError::new(value.at, what));
        }
        Ok(JepsenCallResult::Answer(KeyValueResponse::Value(content(
            value,
        ))))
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
