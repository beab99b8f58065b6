//! Follows the access of a call that responds in chunks, while the raft log is replayed.

use crate::facts::gatehouse::ClientCall;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::reason::remark_on_refusal;
use crate::model::{Refusal, WatcherIdentity};
use crate::record::Op;
use crate::subjects::Subjects;
use std::ops::RangeInclusive;

#[derive(Default)]
pub(super) struct StreamAccess {
    /// The caller, once the replay has reached the state that started the stream. In a history without
    /// `ends_every_stream`, a backup of `root` has none, because it ran to its end.
    pub(super) caller: Option<WatcherIdentity>,
    /// Log index from which the stream may not continue.
    pub(super) denied_since: Option<u64>,
    /// The model's error at that index.
    refusal: Option<Refusal>,
}

impl StreamAccess {
    /// Returns the subjects of a finding about `call`, and a remark with the reason for the loss of its access, if any.
    pub(super) fn explain(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
    ) -> (Subjects, String) {
        let mut subjects = Subjects::at(&[], self.denied_since).with_calls([call.number]);
        let loss = self.denied_since.zip(self.refusal);
        let remark = loss.map(|loss| remark_on_refusal(pass, call, loss, &mut subjects));
        (subjects, remark.unwrap_or_default())
    }

    /// Visits the state in `pass.model`, which the log indices `indices` have. `lifetime` are the indices that the member
    /// had while `call` was streaming. In a history without `ends_every_stream`, a grant undoes an earlier denial unless
    /// `is_final`.
    pub(super) fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: &RangeInclusive<u64>,
        call: &ClientCall<'_>,
        lifetime: RangeInclusive<u64>,
        is_final: bool,
    ) {
        let accounts = pass.model.accounts();
        let is_strict = pass.evidence.history.header.ends_every_stream;
        let is_final = is_final || is_strict && self.denied_since.is_some();
        let runs_to_end = !is_strict
            && matches!(call.op, Op::Snapshot {})
            && accounts.is_enabled()
            && accounts.is_admin(pass.evidence.run.user_of(call));
        if indices.contains(lifetime.start()) && !runs_to_end {
            self.caller = Some(pass.model.watcher(call.caller()));
        }
        if let Some(caller) = &self.caller
            && indices.start() <= lifetime.end()
        {
            let refusal = pass.model.check_watch(caller, call.op).err();
            let is_denied = is_final || refusal.is_some();
            self.refusal = self.denied_since.and(self.refusal).or(refusal);
            self.denied_since = is_denied.then(|| self.denied_since.unwrap_or(*indices.start()));
        }
    }
}
