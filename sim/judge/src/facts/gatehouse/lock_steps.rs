//! Relates the steps of Lock and Election calls to the calls that caused them.
//!
//! A member executes such a call as a series of proposals, called steps. A history records each step as a call of its
//! own, by the pseudo-client `CLIENT by nMEMBER`, at the time when the member proposes it.

use super::{AgreedLogEntry, ClientCall, GatehouseFacts, HistoryEventNumberAndTime};
use crate::record::calls::Call;
use crate::record::{Compare, CompareOperatorKind, CompareTargetValue, Op};

impl<'h> Call<'h> {
    /// Returns the name of the real client if this call is an internal request that a member made to execute that
    /// client's Lock or Election call. Returns `None` for a call that a client sent itself.
    ///
    /// A history records such an internal request under the client name `CLIENT by nMEMBER`.
    pub(super) fn step_client(&self) -> Option<&'h str> {
        self.client.rsplit_once(" by n").map(|(client, _)| client)
    }

    /// Whether a member may have made this request to execute `call`. The history does not tell apart two calls of a
    /// client that have the same member and token.
    pub(crate) fn is_step_of(&self, call: &ClientCall<'_>) -> bool {
        (self.step_client(), self.member, self.token)
            == (Some(call.client), call.member, call.token)
            && !self.is_queue_cleanup()
    }

    /// Whether this call is an internal request that a member made to execute a client's Lock or Election call.
    pub(crate) fn is_lock_step(&self) -> bool {
        self.step_client().is_some()
    }

    /// Returns the key that this call deletes, if the call is the cleanup after an abandoned Lock or Campaign call. In
    /// such a cleanup, a member deletes the client's key from the queue of waiters.
    ///
    /// The second value is the modification revision that the key must have for the deletion to take place.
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
                        range_end: compared_end,
                        operator: CompareOperatorKind::Equals,
                        operand: CompareTargetValue::ModRevision(revision),
                    },
                ],
                [Op::Delete { key, range_end, .. }],
                [],
            ) if key == compared && range_end.is_empty() && compared_end.is_empty() => {
                Some((key, *revision))
            }
            _ => None,
        }
    }

    /// Whether this call is the cleanup after an abandoned Lock or Campaign call. In such a cleanup, a member deletes
    /// the client's key from the queue of waiters.
    pub(crate) fn is_queue_cleanup(&self) -> bool {
        self.cleanup_target().is_some()
    }

    /// Whether the call is a transaction that puts `key` if its comparisons succeed.
    fn puts(&self, key: &str) -> bool {
        let is_put = |op: &Op| matches!(op, Op::Put { key: put, .. } if put.as_str() == key);
        matches!(self.op, Op::Txn { success, .. } if success.iter().any(is_put))
    }
}

impl ClientCall<'_> {
    /// Whether the member may still execute this call at the later event `at`.
    fn may_run_at(&self, at: HistoryEventNumberAndTime) -> bool {
        self.known_outcome().is_none_or(|(end, _)| end > at)
    }
}

impl GatehouseFacts<'_> {
    /// Returns the earliest history event at which the member may have checked the token of `call`.
    pub(crate) fn token_presented_at(&self, call: &ClientCall<'_>) -> HistoryEventNumberAndTime {
        self.origin_of(call)
            .map_or(call.invoked(), |origin| origin.invoked())
    }

    /// If `call` is a step, returns the earliest Lock or Election call that may have caused it. The member checks the
    /// token of that call before it makes any step.
    pub(crate) fn origin_of(&self, call: &ClientCall<'_>) -> Option<&ClientCall<'_>> {
        let client = call.step_client()?;
        let calls = self.run.calls.values();
        let earlier = calls.take_while(|origin| origin.invoked() < call.invoked());
        let (mut origins, mut executed) = (Vec::new(), None);
        for other in earlier.filter(|it| (it.member, it.token) == (call.member, call.token)) {
            if other.client == client && other.op.place().is_some() {
                origins.push(other);
            } else if other.client == call.client
                && !other.is_queue_cleanup()
                && !call.is_queue_cleanup()
            {
                // A call has one step apart from its cleanup, so it cannot stand in for a later call that repeats it.
                origins.retain(|origin| origin.may_run_at(other.invoked()));
                if origins.len() == 1 {
                    executed = origins.pop();
                }
            }
        }
        // An earlier release may have repeated a step.
        origins
            .into_iter()
            .chain(executed)
            .find(|origin| origin.may_run_at(call.invoked()))
    }

    /// Returns the log entry with which a member began to execute the Lock or Election call `call`.
    pub(crate) fn first_step_entry(&self, call: &ClientCall<'_>) -> Option<&AgreedLogEntry<'_>> {
        self.step_entries(call).next()?
    }

    /// Returns the log entry of each step that a member may have made for `call`, or `None` for a step without one.
    pub(crate) fn step_entries(
        &self,
        call: &ClientCall<'_>,
    ) -> impl Iterator<Item = Option<&AgreedLogEntry<'_>>> {
        let end = call.returned().filter(|_| call.op.place().is_some());
        let later = self
            .run
            .calls
            .values()
            .skip_while(|step| step.invoked() <= call.invoked());
        let during = later.take_while(move |step| end.is_some_and(|(end, _)| step.invoked() < end));
        let steps = during.filter(|step| step.is_step_of(call));
        steps.map(|step| self.log.deciding_entry(step.number))
    }

    /// Whether `call` only deletes its client's own key from the queue of waiters of a lock or an election. A member
    /// makes such a call after the client has stopped waiting, and does not check the client's permissions for it.
    ///
    /// The key counts as the client's own if both of these hold:
    /// - The deletion is conditional on the key having a given modification revision.
    /// - A call on behalf of the same client wrote the key at that revision.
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
