//! Checks a RangeStream that its member allowed and later ended. `docs/auth.md` says: "It ends with an error if
//! the values that it has yet to read are compacted, or if it loses its permission or credential".
//!
//! An Observe call of the JSON gateway is checked in the same way, because an end before its first leader looks like a rejection.

use crate::facts::gatehouse::ClientCall;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::model::{Refusal, WatcherIdentity};
use crate::record::{Op, Reply};
use crate::rules::tokens::{jwt_expiry, key_rotation};

/// A RangeStream that got an error, although the state that answered it allows the call.
#[derive(Debug)]
pub(crate) struct EndedRangeStream {
    caller: WatcherIdentity,
    /// Revision at which the values are read.
    revision: i64,
    error: Refusal,
    /// Highest log index that the member applied during the call.
    pub(crate) last_index: u64,
}

impl EndedRangeStream {
    /// `expected` is the response in the current state, from which `call` was answered. Returns `None` unless the call
    /// may have had a second chunk, which takes two keys, or had to wait for a leader.
    pub(crate) fn of(
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
        expected: &Reply,
        error: Refusal,
    ) -> Option<EndedRangeStream> {
        let (revision, has_gap) = match call.op {
            Op::Get {
                in_parts: true,
                revision,
                ..
            } => (*revision, expected.kvs.len() > 1),
            Op::Observe { name, .. } => (i64::MAX, pass.model.keys().holder(name).is_none()),
            _ => return None,
        };
        // While auth is disabled, a member ignores an expired JWT or one of an unknown key.
        let was_ignored = error == Refusal::UserEmpty
            && !pass.model.accounts().is_enabled()
            && (jwt_expiry::may_be_expired(pass.evidence, call)
                || key_rotation::may_be_untrusted(pass.evidence, call));
        has_gap.then(|| EndedRangeStream {
            caller: match was_ignored {
                true => WatcherIdentity::Anonymous,
                false => pass.model.watcher(call.caller()),
            },
            revision: match revision {
                ..=0 => pass.model.kv_revision(),
                _ => revision,
            },
            error,
            last_index: pass.evidence.applied_indices.max_during(call),
        })
    }

    /// Whether the current state ends the stream with its error.
    pub(crate) fn is_justified(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
    ) -> bool {
        // After its read, an Observe call creates a watch, which is checked like a new call.
        if matches!(call.op, Op::Observe { .. })
            && pass.model.read(call.caller(), call.op).err() == Some(self.error)
        {
            return true;
        }
        match pass.model.check_watch(&self.caller, call.op) {
            Ok(()) => {
                self.error == Refusal::Compacted && self.revision < pass.model.keys().compacted()
            }
            Err(error) => error == self.error,
        }
    }
}
