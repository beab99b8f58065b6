//! Finds the register or key to which an event refers.
//!
//! The key is either in `:key` or, for tests of many objects at once (`jepsen.independent`), the first element of a
//! `[key value]` pair in `:value`.

use super::edn::{Form, Kind};
use super::event::{Event, Stage};
use crate::text::Text;

/// Splits every event's value into a key and a value, if all values are such pairs.
pub(super) fn take_apart(events: &mut [Event<'_>]) {
    if events.is_empty() || !events.iter().all(is_keyed) {
        return;
    }
    for event in events {
        let value = event.value.take().map(|form| form.kind);
        if let Some(Kind::List(mut pair)) = value {
            event.value = pair.pop();
            event.key = pair.pop();
        }
    }
}

/// Returns whether the event's value can be a `[key value]` pair.
///
/// The value of a compare-and-set is already a pair, so with a key it is a nested pair. `:fail` and `:info` events
/// often have no usable value.
fn is_keyed(event: &Event<'_>) -> bool {
    let says_little = matches!(event.stage, Stage::Fail | Stage::Info);
    match event.value.as_ref().and_then(pair) {
        Some([_, value]) => {
            let is_cas = event.f == "cas" && event.stage == Stage::Invoke;
            event.key.is_none() && (!is_cas || pair(value).is_some())
        }
        None => says_little,
    }
}

fn pair<'f, 't>(form: &'f Form<'t>) -> Option<&'f [Form<'t>; 2]> {
    match &form.kind {
        Kind::List(forms) => forms.as_slice().try_into().ok(),
        _ => None,
    }
}

/// Returns the event's key for the models, or the empty text if the history has only one object.
pub(super) fn key(event: &Event<'_>) -> Text {
    match &event.key {
        Some(Form {
            kind: Kind::Text(text),
            ..
        }) => Text::from(text.as_ref()),
        Some(key) => Text::from(key.canonical().as_ref()),
        None => Text::default(),
    }
}
