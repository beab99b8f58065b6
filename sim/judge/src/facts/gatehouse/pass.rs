//! State of a replay of the raft log through the reference model: the model itself, and the facts collected so far.
//! Only `passes::replay` modifies this state; the other checks read it.

use super::{ClientCall, GatehouseFacts};
use crate::model::{AuthAccounts, ReferenceModel};
use crate::record::Op;
use std::collections::BTreeSet;

/// An accepted auth change: its log index and the call that made it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AuthChange {
    pub(crate) index: u64,
    pub(crate) call: u64,
}

/// One use of a token: a call that needed its token, and whose member accepted it. The call may still have failed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenUse {
    pub(crate) call: u64,
    /// Log index of the state in which the call was decided.
    pub(crate) index: u64,
    pub(crate) is_allowed: bool,
}

impl TokenUse {
    /// Says how far the call got, such as `was allowed at index 7`.
    pub(crate) fn describe(self) -> String {
        match self.is_allowed {
            true => format!("was allowed at index {}", self.index),
            false => format!("passed authentication and failed at index {}", self.index),
        }
    }
}

/// State that the checker keeps while it replays the raft log. A replay applies each log entry in turn to the reference
/// model.
#[derive(Debug)]
pub(crate) struct RaftLogReplayState<'e> {
    pub(crate) evidence: &'e GatehouseFacts<'e>,
    /// Model state after the last replayed index.
    pub(crate) model: ReferenceModel,
    /// Auth changes replayed so far, in log order.
    pub(crate) changes: Vec<AuthChange>,
    /// Highest log index, among those replayed so far, at which auth was off.
    pub(crate) last_auth_disabled: u64,
    /// The calls whose token was accepted, among the log entries replayed so far. A call is listed only if it
    /// needed its token.
    pub(crate) uses: Vec<TokenUse>,
    /// First log index that was not replayed. The replay stops there because the known log ends, or because the
    /// reference model and the cluster disagree about that entry. The field is set when the replay ends.
    pub(crate) stop_index: u64,
}

impl<'e> RaftLogReplayState<'e> {
    /// Creates the initial state of a log replay, in which no log entry has been applied yet.
    pub(crate) fn new(evidence: &'e GatehouseFacts<'e>) -> RaftLogReplayState<'e> {
        let mut model = ReferenceModel::with_rules(evidence.token_rules());
        // Register JWTs from logins too, because a member accepts a JWT before it has applied the login.
        let signed = evidence.run.signed.values();
        signed.for_each(|signed| model.register_jwt(signed));
        for (number, user) in &evidence.run.certificates {
            model.register_certificate(*number, user);
        }
        model.set_initial_members(initial_members(evidence));
        RaftLogReplayState {
            evidence,
            model,
            changes: Vec::new(),
            last_auth_disabled: evidence.log.base,
            uses: Vec::new(),
            stop_index: 0,
        }
    }

    /// Whether the call presented a token and also needed that token. A call needs its token if its operation requires
    /// authentication and auth is enabled in the reference model's current state.
    pub(crate) fn needs_token(&self, call: &ClientCall<'_>) -> bool {
        // AuthStatus needs no token, and the AuthEnable entry is decided while auth is still disabled.
        !matches!(call.op, Op::AuthStatus {} | Op::AuthEnable {})
            && call.token.is_some()
            && self.model.accounts().is_enabled()
    }

    /// Returns the last auth change that gave the sender of `call` the permission for that call, or took the permission
    /// away. Only changes up to log index `index` are considered.
    pub(crate) fn last_permission_change(
        &self,
        call: &ClientCall<'_>,
        index: u64,
    ) -> Option<AuthChange> {
        let user = self.evidence.run.user_of(call);
        let op = &*self.model.keys().with_leased_keys(call.op);
        let mut accounts = AuthAccounts::default();
        let mut allowed = true;
        let mut last_change = None;
        for change in self.changes.iter().take_while(|c| c.index <= index) {
            accounts.perform(self.evidence.run.call(change.call).op);
            let now = !accounts.is_enabled() || accounts.may(user, op);
            if now != allowed {
                allowed = now;
                last_change = Some(*change);
            }
        }
        last_change
    }

    /// Returns the first auth change that invalidated all earlier tokens of `user`. Only changes at a log index in
    /// `(after, until]` are considered.
    ///
    /// Four changes have this effect: creating the user, deleting the user, changing the user's password, and disabling
    /// auth.
    pub(crate) fn first_epoch_change(
        &self,
        user: &str,
        after: u64,
        until: u64,
    ) -> Option<AuthChange> {
        self.epoch_changes(user, after, until).next()
    }

    /// Returns all the changes of which [`Self::first_epoch_change`] returns the first.
    pub(crate) fn epoch_changes(
        &self,
        user: &str,
        after: u64,
        until: u64,
    ) -> impl Iterator<Item = AuthChange> {
        let first = self.changes.partition_point(|c| c.index <= after);
        let later = self.changes[first..].iter().copied();
        let within = later.take_while(move |change| change.index <= until);
        within.filter(move |change| starts_new_epoch(self.evidence.run.call(change.call).op, user))
    }
}

/// Returns the members that the cluster had at the beginning of the history. The method collects every member that was
/// started or removed at some point. It then leaves out the members that a MemberAdd call added.
fn initial_members(evidence: &GatehouseFacts<'_>) -> BTreeSet<u64> {
    let started = evidence.timeline.starts.iter().map(|(_, member)| *member);
    let (mut members, mut added): (BTreeSet<u64>, _) = (started.collect(), BTreeSet::new());
    for entry in evidence.log.entries().filter(|entry| entry.is_ok()) {
        match entry.call.map(|call| evidence.run.call(call).op) {
            Some(Op::MemberAdd { new, .. }) => added.insert(*new),
            Some(Op::MemberRemove { old }) => members.insert(*old),
            _ => continue,
        };
    }
    &members - &added
}

/// Whether the accepted auth change `change` invalidates all earlier tokens of `user`. Such a change is said to start a
/// new credential epoch for the user.
fn starts_new_epoch(change: &Op, user: &str) -> bool {
    match change {
        Op::AuthDisable {} => true,
        Op::UserAdd { user: other, .. }
        | Op::UserDelete { user: other }
        | Op::ChangePassword { user: other, .. } => other == user,
        _ => false,
    }
}
