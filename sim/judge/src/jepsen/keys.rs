//! Finds the register or key to which an event refers.
//!
//! The key is either in `:key` or, for tests of many objects at once (`jepsen.independent`), the first element of a
//! `[key value]` pair in `:value`.

use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{JepsenEvent, JepsenEventType};
use crate::text::Text;

/// If every event's `:value` is a `[key value]` pair, splits each pair into the event's key and value. Otherwise
/// changes nothing.
pub(super) fn split_keys(events: &mut [JepsenEvent<'_>]) {
    if events.is_empty() || !events.iter().all(is_keyed) {
        return;
    }
    for event in events {
        let value = event.value.take().map(|form| form.kind);
        if let Some(EdnValue::List(mut pair)) = value {
            event.value = pair.pop();
            event.key = pair.pop();
        }
    }
}

/// Returns whether the event's `:value` can be read as a `[key value]` pair. There are two special cases:
///
/// - The value of a compare-and-set is itself a pair. Its `:value` must therefore look like `[key [old new]]`.
/// - A `:fail` or `:info` event often has no usable value. The result is `true` if such an event has no pair.
fn is_keyed(event: &JepsenEvent<'_>) -> bool {
    let may_lack_value = matches!(event.stage, JepsenEventType::Fail | JepsenEventType::Info);
    match event.value.as_ref().and_then(pair) {
        Some([_, value]) => {
            let is_cas = event.f == "cas" && event.stage == JepsenEventType::Invoke;
            event.key.is_none() && (!is_cas || pair(value).is_some())
        }
        None => may_lack_value,
    }
}

fn pair<'f, 't>(form: &'f EdnValueWithOffset<'t>) -> Option<&'f [EdnValueWithOffset<'t>; 2]> {
    match &form.kind {
        EdnValue::List(forms) => forms.as_slice().try_into().ok(),
        _ => None,
    }
}

/// Returns the key that the event accesses, as a string. A history that tests only a single object has no keys, and the
/// result is then the empty string.
pub(super) fn key(event: &JepsenEvent<'_>) -> Text {
    match &event.key {
        Some(EdnValueWithOffset {
            kind: EdnValue::Text(text),
            ..
        }) => Text::from(text.as_ref()),
        Some(key) => Text::from(key.canonical().as_ref()),
        None => Text::default(),
    }
}
