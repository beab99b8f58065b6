//! Hooks for planted bugs in the API's permission checks.
//!
//! These bugs check permissions on the member's local state before the log position is known, use another caller's
//! identity, or retry a check forever. The correct server has no such steps, so they are added here. Where a bug
//! requires it, `state/apply.rs` also skips its own check. With no bug enabled, the hooks have no effect. A real build
//! contains none of the faulty code.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::identity::ResolvedCaller;
use crate::planted::{Bug, planted};
use crate::state::{ApplyError, Caller, Op, Range, State, Txn};
use crate::window::{self, ServerDelayPoint};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Delay in each iteration of the endless retry loop of the planted bug `old-revision-retry-spin`. In a single-member
/// cluster, the loop would otherwise never sleep, so simulated time would never advance.
const PLANTED_RETRY_DELAY: Duration = Duration::from_millis(1);

/// The cluster's internal identity, which passes every permission check. Some planted bugs check the permission of a
/// call too early. They then replace the real caller with this identity, so that the regular, later check has no
/// effect.
const PLANTED_PRECHECKED_CALLER: Caller = Caller::INTERNAL;

/// A read-only request: a range request or a read-only transaction. The type exists for planted bugs, which need the
/// request in order to check its permission too early.
#[derive(Clone, Copy)]
pub(in crate::api) enum RangeOrReadOnlyTxn<'m> {
    Range(&'m Range),
    Txn(&'m Txn),
}

impl RangeOrReadOnlyTxn<'_> {
    fn planted_check_permission(self, state: &State, caller: &Caller) -> Result<(), ApplyError> {
        match self {
            RangeOrReadOnlyTxn::Range(range) => state.permit_range(caller, range),
            RangeOrReadOnlyTxn::Txn(txn) => state.permit_txn(caller, txn),
        }
    }

    /// Returns the variant of the planted bug `serializable-no-recheck` that affects this kind of request (range or
    /// transaction). With that bug, a serializable read is authorised against one version of the state, but reads from
    /// a later version.
    fn planted_no_recheck_bug(self) -> Bug {
        match self {
            RangeOrReadOnlyTxn::Range(_) => Bug::SerializableNoRecheckA,
            RangeOrReadOnlyTxn::Txn(_) => Bug::SerializableNoRecheckB,
        }
    }
}

impl Api {
    /// Identifies the caller of the write `op` as the active planted bug does.
    pub(super) async fn planted_resolve_writer(
        &self,
        call: &CallContext,
        op: &Op,
    ) -> Result<ResolvedCaller, ApiError> {
        let view = match planted_checks_at_api_layer(op) {
            true => self.node.barrier(call.deadline()).await?,
            false => self.node.view(),
        };
        let resolved = self.resolve(call, view).await?;
        let view = Arc::clone(&resolved.view);
        let caller = self.planted_check_write_early(resolved, op)?;
        Ok(ResolvedCaller { caller, view })
    }

    /// Hook for planted bugs in writes. Returns the caller identity to put into the proposal. With no bug enabled, that
    /// is the caller in `resolved`.
    ///
    /// A correct member checks the permission when it applies the log entry. Some bugs check it here instead, before
    /// the write is proposed. Other bugs return the wrong caller.
    fn planted_check_write_early(
        &self,
        resolved: ResolvedCaller,
        op: &Op,
    ) -> Result<Caller, ApiError> {
        let ResolvedCaller { caller, view } = resolved;
        let is_data = matches!(op, Op::Put(_) | Op::DeleteRange(_) | Op::Txn(_));
        if self.planted_assumes_auth_disabled() {
            return Ok(Caller::ANONYMOUS);
        }
        let is_stale = is_data && planted(Bug::StaleMemberCheckA);
        // With this bug, the state machine accepts anonymous log entries, because they may come from a member that
        // assumes that auth is disabled. A member that knows that auth is enabled must therefore reject anonymous
        // callers here.
        let is_anonymous = caller == Caller::ANONYMOUS && planted(Bug::StaleMemberCheckB);
        if is_stale || is_anonymous || planted_checks_at_api_layer(op) {
            view.state.permit(&caller, op)?;
        }
        if planted(Bug::SharedIdentitySlotB) {
            if caller == Caller::ANONYMOUS {
                return Ok(self.planted_identity_slot.get());
            }
            self.planted_identity_slot.set(&caller);
        }
        Ok(caller)
    }

    /// Hook for planted bugs in linearizable reads. With no bug enabled, it returns `None`, and the read proceeds
    /// normally.
    ///
    /// One bug checks the permission too early, before the member has waited for a ReadIndex. Another bug skips the
    /// check. In both cases the hook returns the state to read from, with a caller that passes every later check.
    pub(in crate::api) async fn planted_check_read_before_read_index(
        &self,
        call: &CallContext,
        request: RangeOrReadOnlyTxn<'_>,
    ) -> Result<Option<ResolvedCaller>, ApiError> {
        if self.planted_assumes_auth_disabled() {
            let view = self.node.barrier(call.deadline()).await?;
            return Ok(Some(ResolvedCaller {
                caller: PLANTED_PRECHECKED_CALLER,
                view,
            }));
        }
        if !planted(Bug::StaleMemberCheckC) {
            return Ok(None);
        }
        let ResolvedCaller { caller, view } = self.resolve(call, self.node.view()).await?;
        if let Err(error) = request.planted_check_permission(&view.state, &caller) {
            self.report_served(call, &view);
            return Err(error.into());
        }
        let view = self.node.barrier(call.deadline()).await?;
        Ok(Some(ResolvedCaller {
            caller: PLANTED_PRECHECKED_CALLER,
            view,
        }))
    }

    /// Hook for planted bugs in serializable reads. Returns the caller and the state with which the read is executed.
    ///
    /// - With a variant of the bug `serializable-no-recheck`, the permission is checked against one state, and a later
    ///   state is returned.
    /// - With variant a of the bug `shared-identity-slot`, the caller of another call is returned.
    /// - With no bug enabled, `resolved` is returned unchanged.
    ///
    /// In each case, the simulator may delay the call here.
    pub(in crate::api) async fn planted_split_check_from_read(
        &self,
        call: &CallContext,
        resolved: ResolvedCaller,
        request: RangeOrReadOnlyTxn<'_>,
    ) -> Result<ResolvedCaller, ApiError> {
        let is_prechecked = planted(request.planted_no_recheck_bug());
        if is_prechecked
            && let Err(error) =
                request.planted_check_permission(&resolved.view.state, &resolved.caller)
        {
            self.report_served(call, &resolved.view);
            return Err(error.into());
        }
        if planted(Bug::SharedIdentitySlotA) {
            self.planted_identity_slot.set(&resolved.caller);
        }
        window::pass_in_call(
            ServerDelayPoint::CheckToRead,
            self.node.member_id(),
            call.id(),
        )
        .await;
        if is_prechecked {
            let view = self.node.view();
            return Ok(ResolvedCaller {
                caller: PLANTED_PRECHECKED_CALLER,
                view,
            });
        }
        if planted(Bug::SharedIdentitySlotA) {
            let caller = self.planted_identity_slot.get();
            return Ok(ResolvedCaller { caller, ..resolved });
        }
        Ok(resolved)
    }

    /// Hook for the planted bug `read-loads-view-twice`. With no bug enabled, it returns `resolved` unchanged.
    pub(super) fn planted_load_view_again(
        &self,
        resolved: ResolvedCaller,
        range: &Range,
    ) -> ResolvedCaller {
        let ResolvedCaller { caller, view } = &resolved;
        if !planted(Bug::ReadLoadsViewTwice) || view.state.permit_range(caller, range).is_err() {
            return resolved;
        }
        ResolvedCaller {
            caller: PLANTED_PRECHECKED_CALLER,
            view: self.node.view(),
        }
    }

    /// Hook for the planted bug `old-revision-retry-spin`. With no bug enabled, it returns `resolved` unchanged.
    ///
    /// With the bug, the member identifies the caller of a read again and again, until the caller's auth revision
    /// equals the member's. For an anonymous caller the loop never ends, because that caller's auth revision is always
    /// 0.
    pub(in crate::api) async fn planted_retry_on_old_revision(
        &self,
        call: &CallContext,
        mut resolved: ResolvedCaller,
    ) -> Result<ResolvedCaller, ApiError> {
        while planted(Bug::OldRevisionRetrySpin)
            && resolved.view.state.auth_enabled()
            && resolved.caller.auth_revision < resolved.view.state.auth_revision()
        {
            self.report_served(call, &resolved.view);
            sleep(PLANTED_RETRY_DELAY).await;
            let view = self.node.barrier(call.deadline()).await?;
            resolved = self.resolve(call, view).await?;
        }
        Ok(resolved)
    }

    /// Whether this member wrongly assumes that auth is disabled, because of variant b of the planted bug
    /// `stale-member-check`. The bug affects a member that started while auth was disabled and is not the leader.
    fn planted_assumes_auth_disabled(&self) -> bool {
        planted(Bug::StaleMemberCheckB)
            && !self.planted_auth_enabled_at_start
            && self.node.status().leader != self.node.member_id()
    }
}

/// Whether an enabled planted bug moves the permission check for `op` to the API layer. The permission is then checked
/// before `op` is proposed, instead of when its log entry is applied.
fn planted_checks_at_api_layer(op: &Op) -> bool {
    match op {
        Op::Put(_) | Op::DeleteRange(_) | Op::Txn(_) => planted(Bug::CheckAtApiLayerA),
        _ => planted(Bug::CheckAtApiLayerB),
    }
}
