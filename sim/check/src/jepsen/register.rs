//! Decodes `:read`, `:write` and `:cas` events as calls to registers.

use super::calls::{JepsenCallResult, JepsenEventDecoder};
use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{JepsenEvent, JepsenEventType, abbreviate};
use super::format::HistoryFormat;
use super::keys::key;
use super::parse_error::JepsenParseError;
use gatehouse_judge::abbreviate::one_line;
use gatehouse_judge::objects::{Register, RegisterCall, RegisterOperation, RegisterResponse};
use gatehouse_judge::text::Text;

/// Decodes Jepsen's `:read`, `:write` and `:cas` events as calls to a register. The field holds the file format of the
/// history.
pub(super) struct RegisterEventDecoder(pub(super) HistoryFormat);

impl JepsenEventDecoder<Register> for RegisterEventDecoder {
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<RegisterCall, JepsenParseError> {
        let act = match event.f.as_ref() {
            "write" => RegisterOperation::Write(value(event.required_value()?)),
            "cas" => {
                let Some((from, to)) = pair(event.value.as_ref()) else {
                    let at = event.value.as_ref().map_or(event.at, |value| value.at);
                    let what = "`:cas` needs an expected and a new value, such as [1 2]";
                    return Err(JepsenParseError::new(at, what));
                };
                RegisterOperation::Cas { from, to }
            }
            _ => RegisterOperation::Read,
        };
        let key = key(event);
        Ok(RegisterCall { key, act })
    }

    fn decode_completion(
        &self,
        begun: &JepsenEvent<'_>,
        ended: &JepsenEvent<'_>,
    ) -> Result<JepsenCallResult<RegisterResponse>, JepsenParseError> {
        if ended.stage == JepsenEventType::Fail {
            // In a log, a failed `:cas` with only its two values means that the comparison failed.
            let compared = self.0 == HistoryFormat::Log && begun.f == "cas";
            return Ok(match pair(ended.value.as_ref()).filter(|_| compared) {
                Some(_) => JepsenCallResult::Answer(RegisterResponse::Other),
                None => JepsenCallResult::Withdrawn,
            });
        }
        if begun.f == "read" {
            return Ok(JepsenCallResult::Answer(RegisterResponse::Value(value(
                ended.required_value()?,
            ))));
        }
        match (&begun.value, &ended.value) {
            (Some(invoked), Some(completed))
                if !completed.is_nil() && invoked.canonical() != completed.canonical() =>
            {
                let what = format!(
                    "the call was invoked with `{}` but completed with `{}`; the values must be equal",
                    abbreviate(&invoked.canonical()),
                    abbreviate(&completed.canonical())
                );
                Err(JepsenParseError::new(completed.at, what))
            }
            _ => Ok(JepsenCallResult::Answer(RegisterResponse::Done)),
        }
    }
}

fn value(form: &EdnValueWithOffset<'_>) -> Text {
    form.canonical().as_ref().into()
}

fn pair(form: Option<&EdnValueWithOffset<'_>>) -> Option<(Text, Text)> {
    match &form?.kind {
        EdnValue::List(forms) => match forms.as_slice() {
            [from, to] => Some((value(from), value(to))),
            _ => None,
        },
        _ => None,
    }
}

/// Parses `text` as one EDN value, and returns it in the form in which registers compare their values.
pub(super) fn canonical_value(text: &str) -> Option<Text> {
    let event = format!("{{:process 0, :type :invoke, :f :write, :value {text}\n}}");
    match &HistoryFormat::Edn
        .events(&event, &mut Default::default())
        .ok()?[..]
    {
        [event] => event.value.as_ref().map(value),
        _ => None,
    }
}

/// Suggests an initial value if the first successful read or compare-and-set saw a value that no call had tried to write,
/// before any write to its register had succeeded.
pub(super) fn initial_value_hint(events: &[JepsenEvent<'_>]) -> Option<String> {
    let is_observation =
        |event: &JepsenEvent<'_>| event.stage == JepsenEventType::Ok && event.f != "write";
    let position = events.iter().position(is_observation)?;
    let values = |event: &JepsenEvent<'_>| match event.f.as_ref() {
        "cas" => pair(event.value.as_ref()),
        _ => event.value.as_ref().map(|form| (value(form), value(form))),
    };
    let (seen, _) = values(&events[position]).filter(|(seen, _)| &**seen != "nil")?;
    let writes = events[..position].iter().filter(|event| event.f != "read");
    let register = key(&events[position]);
    let is_overwritten =
        |event: &JepsenEvent<'_>| event.stage == JepsenEventType::Ok && key(event) == register;
    let is_initial = !writes.clone().any(is_overwritten)
        && !writes
            .filter_map(values)
            .any(|(_, written)| written == seen);
    is_initial.then(|| {
        let seen = one_line(&seen);
        format!("the first call that saw a value saw {seen}, which no call had written; if that is the registers' initial value, use --initial-value")
    })
}
