//! Decodes register values that are `[version value]` pairs, as in Jepsen's etcd test. For example, a request has `[nil
//! 3]` and its response has `[7 3]`.

use super::calls::{JepsenCallResult, JepsenEventDecoder};
use super::edn::EdnValue;
use super::event::{JepsenEvent, JepsenEventType};
use super::parse_error::JepsenParseError;
use super::register::RegisterEventDecoder;
use gatehouse_judge::objects::{
    Register, RegisterCall, VersionedRegister, VersionedRegisterResponse,
};

/// If every event's value is a `[version value]` pair, splits each pair into the event's version and value. Returns
/// whether the values were split.
pub(super) fn split_versions(events: &mut [JepsenEvent<'_>]) -> bool {
    if events.is_empty() || !events.iter().all(may_have_version) {
        return false;
    }
    for event in events {
        let value = event
            .value
            .take_if(|form| !form.is_nil())
            .map(|form| form.kind);
        if let Some(EdnValue::List(mut pair)) = value {
            event.value = pair.pop();
            event.version = pair.pop().and_then(|form| form.canonical().parse().ok());
        }
    }
    true
}

/// Returns whether the event's `:value` can be read as a `[version value]` pair.
///
/// In an `:invoke` event, the version must be `nil`. A `:fail` or `:info` event often has no usable value, so the
/// function always returns `true` for such an event.
fn may_have_version(event: &JepsenEvent<'_>) -> bool {
    let pair = event.value.as_ref().and_then(|value| match &value.kind {
        EdnValue::List(forms) => <&[_; 2]>::try_from(forms.as_slice()).ok(),
        _ => None,
    });
    match (event.stage, pair) {
        (JepsenEventType::Invoke, Some([version, _])) => version.is_nil(),
        (JepsenEventType::Invoke, None) => false,
        (JepsenEventType::Ok, Some([version, _])) => {
            version.is_nil() || version.canonical().parse::<u64>().is_ok()
        }
        (JepsenEventType::Ok, None) => event.value.as_ref().is_none_or(|value| value.is_nil()),
        (JepsenEventType::Fail | JepsenEventType::Info, _) => true,
    }
}

/// Decodes the Jepsen events of a register whose values are `[version value]` pairs.
pub(super) struct VersionedRegisterEventDecoder(pub(super) RegisterEventDecoder);

impl JepsenEventDecoder<VersionedRegister> for VersionedRegisterEventDecoder {
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<RegisterCall, JepsenParseError> {
        JepsenEventDecoder::<Register>::decode_call(&self.0, event)
    }

    fn decode_completion(
        &self,
        begun: &JepsenEvent<'_>,
        ended: &JepsenEvent<'_>,
    ) -> Result<JepsenCallResult<VersionedRegisterResponse>, JepsenParseError> {
        let version = ended.version;
        Ok(
            match JepsenEventDecoder::<Register>::decode_completion(&self.0, begun, ended)? {
                JepsenCallResult::Answer(told) => {
                    JepsenCallResult::Answer(VersionedRegisterResponse { told, version })
                }
                JepsenCallResult::Withdrawn => JepsenCallResult::Withdrawn,
            },
        )
    }
}
