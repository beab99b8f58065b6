//! Decodes `:acquire` and `:release` events as calls to mutexes.

use super::calls::{JepsenCallResult, JepsenEventDecoder};
use super::event::{JepsenEvent, JepsenEventType};
use super::keys::key;
use super::parse_error::JepsenParseError;
use gatehouse_judge::objects::{Mutex, MutexCall};

pub(super) struct MutexEventDecoder;

impl JepsenEventDecoder<Mutex> for MutexEventDecoder {
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<MutexCall, JepsenParseError> {
        Ok(MutexCall {
            key: key(event),
            acquires: event.f == "acquire",
        })
    }

    fn decode_completion(
        &self,
        _: &JepsenEvent<'_>,
        ended: &JepsenEvent<'_>,
    ) -> Result<JepsenCallResult<()>, JepsenParseError> {
        Ok(match ended.stage {
            JepsenEventType::Fail => JepsenCallResult::Withdrawn,
            _ => JepsenCallResult::Answer(()),
        })
    }
}
