//! Hooks for planted bugs in the API's permission checks.
//!
//! The bugs check permissions on the member's local state before the log position is known, use another caller's
//! identity, or retry a check forever. The correct server has no such steps, so they are added here, and
//! `state/apply.rs` skips its own check where a bug requires it. With no bug enabled, the hooks have no effect. A real
//! build contains none of the faulty code.

use super::Api;
use super::call::Call;
use super::error::ApiError;
use super::identity::Resolved;
use crate::node::View;
use crate::planted::{Bug, planted};
use crate::state::{ApplyError, Caller, Op, Range, State, Txn};
use crate::window::{self, Window};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Delay per iteration of the planted retry loop. Without it, the loop would take no simulated time on a single member.
const TURN: Duration = Duration::from_millis(1);

/// Caller that planted bugs substitute after an early permission check, so that the real check is skipped.
const DECIDED: Caller = Caller::INTERNAL;

/// A read request, passed to the hooks for planted bugs so that they can check its permission early.
#[derive(Clone, Copy)]
pub(in crate::api) enum Reading<'m> {
    /// A range request.
    Range(&'m Range),
    /// A read-only transaction.
    Txn(&'m Txn),
}

impl Reading<'_> {
    fn permit(self, state: &State, caller: &Caller) -> Result<(), ApplyError> {
        match self {
            Reading::Range(range) => state.permit_range(caller, range),
            Reading::Txn(txn) => state.permit_txn(caller, txn),
        }
    }

    /// Returns the planted bug that checks this kind of serializable read on one view and executes it on a later one.
    fn without_recheck(self) -> Bug {
        match self {
            Reading::Range(_) => Bug::SerializableNoRecheckA,
            Reading::Txn(_) => Bug::SerializableNoRecheckB,
        }
    }
}

impl Api {
    /// Hook for the planted bugs `check-at-api-layer`, which wait for a ReadIndex before resolving the caller of a
    /// write. With no bug enabled, it returns the member's current view.
    pub(in crate::api) async fn view_for_write(
        &self,
        call: &Call,
        op: &Op,
    ) -> Result<Arc<View>, ApiError> {
        if decides_on_fresh_state(op) {
            return Ok(self.node.barrier(call.deadline()).await?);
        }
        Ok(self.node.view())
    }

    /// Hook for planted bugs that check a write on the receiving member or replace its caller. With no bug enabled, it
    /// returns the resolved caller unchanged.
    pub(in crate::api) fn decide_write(
        &self,
        resolved: Resolved,
        op: &Op,
    ) -> Result<Caller, ApiError> {
        let Resolved { caller, view } = resolved;
        let is_data = matches!(op, Op::Put(_) | Op::DeleteRange(_) | Op::Txn(_));
        if self.believes_auth_is_off() {
            return Ok(Caller::ANONYMOUS);
        }
        let is_stale = is_data && planted(Bug::StaleMemberCheckA);
        // Under this bug, apply lets anonymous entries through for members that assume auth is disabled. A member that
        // knows auth is enabled must therefore reject anonymous callers here.
        let is_anonymous = caller == Caller::ANONYMOUS && planted(Bug::StaleMemberCheckB);
        if is_stale || is_anonymous || decides_on_fresh_state(op) {
            view.state.permit(&caller, op)?;
        }
        if planted(Bug::SharedIdentitySlotB) {
            if caller == Caller::ANONYMOUS {
                return Ok(self.identity_slot.get());
            }
            self.identity_slot.set(&caller);
        }
        Ok(caller)
    }

    /// Hook for planted bugs that check a linearizable read on local state before the ReadIndex, or not at all. With no
    /// bug enabled, it returns `None`.
    pub(in crate::api) async fn decide_before_barrier(
        &self,
        call: &Call,
        reading: Reading<'_>,
    ) -> Result<Option<Resolved>, ApiError> {
        if self.believes_auth_is_off() {
            let view = self.node.barrier(call.deadline()).await?;
            return Ok(Some(Resolved {
                caller: DECIDED,
                view,
            }));
        }
        if !planted(Bug::StaleMemberCheckC) {
            return Ok(None);
        }
        let Resolved { caller, view } = self.resolve(call, self.node.view()).await?;
        if let Err(refusal) = reading.permit(&view.state, &caller) {
            self.served(call, &view);
            return Err(refusal.into());
        }
        let view = self.node.barrier(call.deadline()).await?;
        Ok(Some(Resolved {
            caller: DECIDED,
            view,
        }))
    }

    /// Hook for planted bugs that execute a serializable read on a later view than its permission check, or as another
    /// caller. With no bug enabled, it only passes a delay window and returns `resolved` unchanged.
    pub(in crate::api) async fn part_from_decision(
        &self,
        call: &Call,
        resolved: Resolved,
        reading: Reading<'_>,
    ) -> Result<Resolved, ApiError> {
        let decided = planted(reading.without_recheck());
        if decided && let Err(refusal) = reading.permit(&resolved.view.state, &resolved.caller) {
            self.served(call, &resolved.view);
            return Err(refusal.into());
        }
        if planted(Bug::SharedIdentitySlotA) {
            self.identity_slot.set(&resolved.caller);
        }
        window::pass(Window::CheckToRead, self.node.member_id()).await;
        if decided {
            let view = self.node.view();
            return Ok(Resolved {
                caller: DECIDED,
                view,
            });
        }
        if planted(Bug::SharedIdentitySlotA) {
            let caller = self.identity_slot.get();
            return Ok(Resolved { caller, ..resolved });
        }
        Ok(resolved)
    }

    /// Hook for the planted bug that resolves a reader again for as long as its auth revision is stale. An anonymous
    /// caller always has revision 0, so the loop never ends. With no bug enabled, it returns `resolved` unchanged.
    pub(in crate::api) async fn until_not_old(
        &self,
        call: &Call,
        mut resolved: Resolved,
    ) -> Result<Resolved, ApiError> {
        while planted(Bug::OldRevisionRetrySpin)
            && resolved.view.state.auth_enabled()
            && resolved.caller.auth_revision < resolved.view.state.auth_revision()
        {
            self.served(call, &resolved.view);
            sleep(TURN).await;
            let view = self.node.barrier(call.deadline()).await?;
            resolved = self.resolve(call, view).await?;
        }
        Ok(resolved)
    }

    /// Whether the planted bug `stale-member-check/b` makes this member assume that auth is disabled. It affects
    /// non-leaders that started while auth was disabled.
    fn believes_auth_is_off(&self) -> bool {
        planted(Bug::StaleMemberCheckB)
            && !self.auth_at_start
            && self.node.status().leader != self.node.member_id()
    }
}

/// Whether a planted bug checks the permission for `op` before it is proposed, instead of at apply.
fn decides_on_fresh_state(op: &Op) -> bool {
    match op {
        Op::Put(_) | Op::DeleteRange(_) | Op::Txn(_) => planted(Bug::CheckAtApiLayerA),
        _ => planted(Bug::CheckAtApiLayerB),
    }
}
