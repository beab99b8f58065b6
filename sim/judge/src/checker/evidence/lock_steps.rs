//! Relates the steps of Lock and Election calls to the calls that caused them.
//!
//! A member executes such a call as a series of proposals, called steps. A history records each step as a call of its
//! own, by the pseudo-client `CLIENT by nMEMBER`, at the time when the member proposes it.

use super::{ClientCall, EventPosition, IndexedHistory};
use crate::record::{Compare, Op, Operand};

impl<'h> ClientCall<'h> {
    /// Returns the client on whose behalf a member made this call, or `None` if the call is not a step.
    fn step_client(&self) -> Option<&'h str> {
        self.client.rsplit_once(" by n").map(|(client, _)| client)
    }

    /// If the call is the step that deletes the key of a client that has stopped waiting, returns that key and the
    /// modification revision that it must have to be deleted.
    fn cleanup_target(&self) -> Option<(&'h str, i64)> {
        let Op::Txn {
            compare,
            success,
            failure,
        } = self.op
        else {
            return None;
        };
        self.step_client()?;
        match (&compare[..], &success[..], &failure[..]) {
            (
                [
                    Compare {
                        key: compared,
                        equals: Operand::ModRevision(revision),
                    },
                ],
                [Op::Delete { key, range_end, .. }],
                [],
            ) if key == compared && range_end.is_empty() => Some((key, *revision)),
            _ => None,
        }
    }

    /// Whether the call is the step that deletes the key of a client that has stopped waiting.
    pub(crate) fn is_queue_cleanup(&self) -> bool {
        self.cleanup_target().is_some()
    }

    /// Whether the call is a transaction that puts `key` if its comparisons succeed.
    fn puts(&self, key: &str) -> bool {
        let is_put = |op: &Op| matches!(op, Op::Put { key: put, .. } if put.as_str() == key);
        matches!(self.op, Op::Txn { success, .. } if success.iter().any(is_put))
    }
}

impl IndexedHistory<'_> {
    /// Returns the earliest time at which the member may have checked the token of `call`.
    ///
    /// This is the time at which the call was sent. For a step, it is the time at which the client sent the call that
    /// caused the step, because the member checks the token before it proposes anything.
    pub(crate) fn token_presented_at(&self, call: &ClientCall<'_>) -> EventPosition {
        let Some(client) = call.step_client() else {
            return call.invoked;
        };
        let calls = self.run.calls.values();
        let earlier = calls.take_while(|origin| origin.invoked < call.invoked);
        let origins = earlier.filter(|origin| {
            (origin.client, origin.member, origin.token) == (client, call.member, call.token)
                && origin.op.place().is_some()
                && origin
                    .known_outcome()
                    .is_none_or(|(end, _)| end > call.invoked)
        });
        let sent = origins.map(|origin| origin.invoked).min();
        sent.unwrap_or(call.invoked)
    }

    /// Whether `call` is a step that can delete nothing except the version of a key that an earlier step of the same
    /// client has written. A member may do this without the client's permission.
    pub(crate) fn deletes_own_queue_key(&self, call: &ClientCall<'_>) -> bool {
        let Some((key, revision)) = call.cleanup_target() else {
            return false;
        };
        // The first entry with a revision is the one that created that revision.
        let mut entries = self.log.entries();
        let write = entries.find(|entry| entry.applied.kv_revision == revision);
        let write = write.and_then(|entry| entry.call);
        write.is_some_and(|write| {
            let write = self.run.call(write);
            write.client == call.client && write.puts(key)
        })
    }
}
