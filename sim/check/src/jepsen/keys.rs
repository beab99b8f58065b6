//! Finds the register or key to which an event refers.
//!
//! The key is either in `:key` or, for tests of many objects at once (`jepsen.independent`), the first element of a
//! `[key value]` pair in `:value`.

use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{JepsenEvent, JepsenEventType, abbreviate};
use super::parse_error::JepsenParseError;
use gatehouse_judge::text::Text;

/// If the `:value` of every `:invoke` is a `[key value]` pair, splits each pair into the event's key and value.
/// Otherwise changes nothing. Fails if the model needs the value of an `:ok` event, which is neither such a pair nor
/// `nil`.
pub(super) fn split_keys(events: &mut [JepsenEvent<'_>]) -> Result<(), JepsenParseError> {
    let mut invokes = events
        .iter()
        .filter(|event| event.stage == JepsenEventType::Invoke);
    if !invokes.all(|event| event.key.is_none() && is_keyed(event)) {
        return Ok(());
    }
    for event in events {
        match event.value.take() {
            Some(EdnValueWithOffset {
                kind: EdnValue::List(mut pair),
                ..
            }) if pair.len() == 2 => {
                event.value = pair.pop();
                event.key = pair.pop();
            }
            Some(value) if event.stage == JepsenEventType::Ok => {
                if !value.is_nil() && matches!(&*event.f, "read" | "get" | "write" | "cas") {
                    let what = "expected `[key value]`, as in every `:invoke`";
                    return Err(JepsenParseError::new(value.at, what));
                }
                event.value = Some(value);
            }
            // A `:fail` or `:info` event often has no usable value.
            _ => {}
        }
    }
    Ok(())
}

/// Returns whether the `:value` of an `:invoke` can be read as a `[key value]` pair. The value of a compare-and-set is
/// itself a pair, so its `:value` must look like `[key [old new]]`.
fn is_keyed(event: &JepsenEvent<'_>) -> bool {
    let pair_of_event = event.value.as_ref().and_then(pair);
    pair_of_event.is_some_and(|[_, value]| event.f != "cas" || pair(value).is_some())
}

/// Fails if the `:ok` event `ended` names another key than its `:invoke`.
pub(super) fn check_same_key(
    begun: &JepsenEvent<'_>,
    ended: &JepsenEvent<'_>,
) -> Result<(), JepsenParseError> {
    match (&begun.key, &ended.key) {
        (Some(invoked), Some(completed)) if key(begun) != key(ended) => {
            let what = format!(
                "the call was invoked for the key `{}` but completed for `{}`",
                abbreviate(&invoked.canonical()),
                abbreviate(&completed.canonical())
            );
            Err(JepsenParseError::new(completed.at, what))
        }
        _ => Ok(()),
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
