//! Tracks which calls are in the partial linearization, and updates the derived counters as the search adds calls and
//! backtracks.

use super::super::calls::CallOutcomeForLinearization;
use super::super::state::CallsToLinearize;
use super::{LinearizationSearch, always_bumps_auth_revision, may_bump_auth_revision};
use crate::model::{FingerprintHasher, Refusal};
use crate::record::{Op, Reply};
use std::collections::BTreeMap;

impl LinearizationSearch<'_, '_, '_, '_> {
    /// Appends the call `id` to the linearization that the search is building. Pass true for `changes` if the call
    /// changes the state at this position.
    pub(super) fn place(&mut self, id: usize, changes: bool) {
        let is_extra = changes && self.would_be_extra_change(id);
        self.placed[id] = true;
        self.order.push(id);
        self.is_extra_change.push(is_extra);
        self.extra_changes_made += u64::from(is_extra);
        if self.optional.was_created_with(id) {
            self.optional.remove(id);
            self.placed_optional[id / 64] |= 1 << (id % 64);
        } else {
            self.required.remove(id);
            self.set_pending(id, false);
        }
    }

    /// Truncates the partial linearization to its first `length` calls.
    pub(super) fn backtrack_to(&mut self, length: usize) {
        while self.order.len() > length {
            let Some(id) = self.order.pop() else { return };
            self.placed[id] = false;
            self.extra_changes_made -= u64::from(self.is_extra_change.pop().unwrap_or_default());
            if self.optional.was_created_with(id) {
                self.optional.restore(id);
                self.placed_optional[id / 64] &= !(1 << (id % 64));
            } else {
                self.required.restore(id);
                self.set_pending(id, true);
            }
        }
    }

    /// Updates the counters that track which calls must still be added to the linearization.
    ///
    /// Pass true for `is_pending` to count the call `id` as still to be added. This is done at the start of the search,
    /// and when backtracking removes the call. Pass false when the call is added to the linearization.
    pub(super) fn set_pending(&mut self, id: usize, is_pending: bool) {
        let mut hasher = FingerprintHasher::of("placed");
        hasher.number(id as u64);
        self.placed_hash ^= hasher.finish();
        let end = (self.problem.ended(id), id);
        if is_pending {
            self.deadlines.insert(end);
        } else {
            self.deadlines.remove(&end);
        }
        if let (CallsToLinearize::Slice(_), Some(at)) =
            (self.problem.scope, self.problem.position(id))
        {
            adjust_count(
                &mut self.remaining_by_revision,
                (at.revision, at.writes),
                is_pending,
            );
        }
        match self.problem.position(id) {
            Some(at) if at.writes && is_pending => {
                self.writers.insert(at.revision, id);
            }
            Some(at) if at.writes => {
                self.writers.remove(&at.revision);
            }
            Some(at) => adjust_count(&mut self.readers, at.revision, is_pending),
            None => {}
        }
        let call = self.problem.call(id);
        match call.result {
            CallOutcomeForLinearization::Done(Reply {
                auth: Some(auth), ..
            }) => {
                adjust_count(&mut self.auth_status_calls, auth.revision, is_pending);
                self.set_auth_status_pending(id, auth.revision, is_pending);
            }
            CallOutcomeForLinearization::Refused(
                refusal @ (Refusal::FutureRevision | Refusal::Compacted),
            ) => {
                let adjust =
                    |count: &mut u32| *count = if is_pending { *count + 1 } else { *count - 1 };
                adjust(&mut self.revision_errors);
                if refusal == Refusal::FutureRevision || matches!(call.op, Op::Txn { .. }) {
                    adjust(&mut self.preventable_errors);
                }
            }
            CallOutcomeForLinearization::Done(_) | CallOutcomeForLinearization::Unknown
                if self.must_bump_auth_revision(id) =>
            {
                let ended = self.problem.ended(id);
                for (probe, (_, due)) in &mut self.pending_auth_changes {
                    if ended < self.problem.sent(*probe) {
                        *due = if is_pending { *due + 1 } else { *due - 1 };
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns whether the call `id` is an extra auth change: a call that may increment the auth revision, but is not
    /// certain to. The search counts the certain increments in advance, in `pending_auth_changes`. Those counts do not
    /// include extra changes.
    pub(super) fn would_be_extra_change(&self, id: usize) -> bool {
        may_bump_auth_revision(self.problem.call(id).op)
            && (self.optional.was_created_with(id) || !self.must_bump_auth_revision(id))
    }

    /// Returns whether the call `id` is certain to increment the auth revision if it succeeds, at whichever position
    /// the search puts it in the linearization.
    pub(super) fn must_bump_auth_revision(&self, id: usize) -> bool {
        let op = self.problem.call(id).op;
        always_bumps_auth_revision(op)
            || (self.problem.is_certain(id) && may_bump_auth_revision(op))
    }

    /// Adds or removes the entry of one AuthStatus call in `pending_auth_changes`. `status_call` is the index of that
    /// call, and `revision` is the auth revision that it returned.
    ///
    /// If `is_pending` is true, the entry is added. It counts the auth changes that must still be linearized before the
    /// AuthStatus call. If `is_pending` is false, the entry is removed.
    pub(super) fn set_auth_status_pending(
        &mut self,
        status_call: usize,
        revision: u64,
        is_pending: bool,
    ) {
        if !is_pending {
            self.pending_auth_changes.remove(&status_call);
            return;
        }
        let sent = self.problem.sent(status_call);
        let due = self.problem.required.iter().filter(|id| {
            let call = self.problem.call(**id);
            let counts = !matches!(call.result, CallOutcomeForLinearization::Refused(_))
                && self.must_bump_auth_revision(**id);
            counts && !self.placed[**id] && self.problem.ended(**id) < sent
        });
        self.pending_auth_changes
            .insert(status_call, (revision, due.count() as u64));
    }

    pub(super) fn find_epoch_changers(&mut self) {
        let problem = self.problem;
        let mut by_user: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let mut for_all_users = Vec::new();
        for id in problem.required.iter().chain(&problem.optional) {
            match problem.call(*id).op {
                Op::UserAdd { user, .. }
                | Op::UserDelete { user }
                | Op::ChangePassword { user, .. } => by_user.entry(user).or_default().push(*id),
                Op::AuthDisable {} => for_all_users.push(*id),
                _ => {}
            }
        }
        for id in problem.required.iter().chain(&problem.optional) {
            let Op::Login { user, .. } = problem.call(*id).op else {
                continue;
            };
            let of_user = by_user.get(user.as_str()).into_iter().flatten();
            let concurrent = of_user
                .chain(&for_all_users)
                .filter(|changer| problem.sent(**changer) < problem.ended(*id))
                .filter(|changer| problem.ended(**changer) > problem.sent(*id));
            self.token_invalidators
                .insert(*id, concurrent.copied().collect());
        }
    }
}

fn adjust_count<K: Ord + Copy>(counts: &mut BTreeMap<K, u32>, key: K, increment: bool) {
    let before = counts.remove(&key).unwrap_or(0);
    let after = if increment { before + 1 } else { before - 1 };
    if after > 0 {
        counts.insert(key, after);
    }
}
