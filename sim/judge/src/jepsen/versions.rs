//! Decodes values that start with a version, as in Jepsen's etcd test: the request has `[nil 3]` and the response `[7
//! 3]`.

use super::calls::{End, Language};
use super::edn::Kind;
use super::event::{Event, Stage};
use super::flaw::Flaw;
use super::register::Registers;
use crate::objects::{Register, RegisterCall, VersionedAnswer, VersionedRegister};

/// Splits the version from every value, if all values have one. Returns whether they did.
pub(super) fn take_off(events: &mut [Event<'_>]) -> bool {
    if events.is_empty() || !events.iter().all(may_have_one) {
        return false;
    }
    for event in events {
        let value = event.value.take().map(|form| form.kind);
        if let Some(Kind::List(mut pair)) = value {
            event.value = pair.pop();
            event.version = pair.pop().and_then(|form| form.canonical().parse().ok());
        }
    }
    true
}

/// Returns whether the event's value can be a `[version value]` pair. An invocation has the version `nil`. `:fail` and
/// `:info` events often have no usable value.
fn may_have_one(event: &Event<'_>) -> bool {
    let pair = event.value.as_ref().and_then(|value| match &value.kind {
        Kind::List(forms) => <&[_; 2]>::try_from(forms.as_slice()).ok(),
        _ => None,
    });
    match (event.stage, pair) {
        (Stage::Invoke, Some([version, _])) => version.is_nil(),
        (Stage::Invoke, None) => false,
        (Stage::Ok, Some([version, _])) => {
            version.is_nil() || version.canonical().parse::<u64>().is_ok()
        }
        (Stage::Ok, None) => false,
        (Stage::Fail | Stage::Info, _) => true,
    }
}

/// Decodes register events that include versions.
pub(super) struct VersionedRegisters(pub(super) Registers);

impl Language<VersionedRegister> for VersionedRegisters {
    fn call(&self, event: &Event<'_>) -> Result<RegisterCall, Flaw> {
        Language::<Register>::call(&self.0, event)
    }

    fn end(&self, begun: &Event<'_>, ended: &Event<'_>) -> Result<End<VersionedAnswer>, Flaw> {
        let version = ended.version;
        Ok(match Language::<Register>::end(&self.0, begun, ended)? {
            End::Answer(told) => End::Answer(VersionedAnswer { told, version }),
            End::Withdrawn => End::Withdrawn,
        })
    }
}
