//! Decodes events whose value is a transaction, such as `[[:r :x nil] [:w :y 1]]`, as calls to a group of registers.

use super::calls::{JepsenCallResult, JepsenEventDecoder};
use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{JepsenEvent, JepsenEventType, abbreviate};
use super::keys::key;
use super::parse_error::JepsenParseError;
use gatehouse_judge::objects::{MultiRegister, MultiRegisterCall, RegisterAccess};
use gatehouse_judge::text::Text;

pub(super) struct MultiRegisterEventDecoder;

impl JepsenEventDecoder<MultiRegister> for MultiRegisterEventDecoder {
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<MultiRegisterCall, JepsenParseError> {
        Ok(transaction(event)?.0)
    }

    fn decode_completion(
        &self,
        begun: &JepsenEvent<'_>,
        ended: &JepsenEvent<'_>,
    ) -> Result<JepsenCallResult<Vec<Text>>, JepsenParseError> {
        if ended.stage == JepsenEventType::Fail {
            return Ok(JepsenCallResult::Withdrawn);
        }
        let (completed, values) = transaction(ended)?;
        if completed != transaction(begun)?.0 {
            let what = "the completion of this transaction differs from its `:invoke` in the operations, registers or written values";
            return Err(JepsenParseError::new(ended.at, what));
        }
        Ok(JepsenCallResult::Answer(values))
    }
}

/// Returns the number of reads and writes in the `:value` of `event`, or `None` if that is not a transaction.
pub(super) fn transaction_length(event: &JepsenEvent<'_>) -> Option<usize> {
    Some(transaction(event).ok()?.0.accesses.len())
}

/// Decodes the `:value` of `event` as a transaction. Returns the call, and the value that the event gives for each read
/// and write of the transaction.
fn transaction(
    event: &JepsenEvent<'_>,
) -> Result<(MultiRegisterCall, Vec<Text>), JepsenParseError> {
    let value = event.required_value()?;
    // `jepsen.independent` wraps the transaction in a pair with the key of its group.
    let (group, accesses) = match list(value)? {
        [group, transaction] if !matches!(group.kind, EdnValue::List(_)) => {
            (text(group), list(transaction)?)
        }
        accesses => (key(event), accesses),
    };
    let decoded = accesses.iter().map(access).collect::<Result<Vec<_>, _>>()?;
    let (accesses, values) = decoded.into_iter().unzip();
    Ok((MultiRegisterCall { group, accesses }, values))
}

fn access(form: &EdnValueWithOffset<'_>) -> Result<(RegisterAccess, Text), JepsenParseError> {
    let [operation, register, value] = list(form)? else {
        return Err(malformed(form));
    };
    let written = match operation.canonical().trim_matches([':', '"']) {
        "r" | "read" => None,
        "w" | "write" => Some(text(value)),
        _ => return Err(malformed(form)),
    };
    Ok((
        RegisterAccess {
            register: text(register),
            written,
        },
        text(value),
    ))
}

fn list<'f, 't>(
    form: &'f EdnValueWithOffset<'t>,
) -> Result<&'f [EdnValueWithOffset<'t>], JepsenParseError> {
    match &form.kind {
        EdnValue::List(forms) => Ok(forms),
        _ => Err(malformed(form)),
    }
}

fn text(form: &EdnValueWithOffset<'_>) -> Text {
    form.canonical().as_ref().into()
}

fn malformed(form: &EdnValueWithOffset<'_>) -> JepsenParseError {
    let found = abbreviate(&form.canonical());
    let what = format!(
        "a transaction must be a list of reads and writes such as [[:r :x nil] [:w :y 1]]; found `{found}`"
    );
    JepsenParseError::new(form.at, what)
}
