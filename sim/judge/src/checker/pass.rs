//! State of a replay of the agreed log: the model, and the facts collected along the way. Only
//! [`replay`](super::replay) modifies it; the other checks read it.

use super::evidence::{ClientCall, RunEvidence};
use crate::model::{Accounts, ReferenceModel};
use crate::record::{Op, What};
use std::collections::BTreeSet;

/// An accepted auth change: its log index and the call that made it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AuthChange {
    pub(crate) index: u64,
    pub(crate) call: u64,
}

/// A call that was accepted because of its token.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenUse {
    pub(crate) call: u64,
    /// Log index at which the call was decided.
    pub(crate) index: u64,
}

/// State of one replay of the agreed log through the model.
#[derive(Debug)]
pub(crate) struct ReplayPass<'e> {
    pub(crate) evidence: &'e RunEvidence<'e>,
    /// Model state after the last replayed index.
    pub(crate) model: ReferenceModel,
    /// Auth changes replayed so far, in log order.
    pub(crate) changes: Vec<AuthChange>,
    /// Last index after which auth was disabled.
    pub(crate) last_auth_disabled: u64,
    /// Replayed entries that were accepted because of their call's token.
    pub(crate) uses: Vec<TokenUse>,
    /// First index that was not replayed, because the agreed log ends or because the model and the cluster diverge
    /// there. Set when the replay ends.
    pub(crate) stop_index: u64,
}

impl<'e> ReplayPass<'e> {
    /// Creates the state before the first entry.
    pub(crate) fn new(evidence: &'e RunEvidence<'e>) -> ReplayPass<'e> {
        let mut model = ReferenceModel::with_rules(evidence.token_rules());
        // Register JWTs from logins too, because a member accepts a JWT before it has applied the login.
        let signed = evidence.run.signed.values();
        signed.for_each(|signed| model.register_jwt(signed));
        for (number, user) in &evidence.run.certificates {
            model.register_certificate(*number, user);
        }
        model.set_initial_members(initial_members(evidence));
        ReplayPass {
            evidence,
            model,
            changes: Vec::new(),
            last_auth_disabled: evidence.log.base,
            uses: Vec::new(),
            stop_index: 0,
        }
    }

    /// Whether an accepted call needed its token in the current state.
    pub(crate) fn needs_token(&self, call: &ClientCall<'_>) -> bool {
        // AuthStatus needs no token, and the AuthEnable entry is decided while auth is still disabled.
        !matches!(call.op, Op::AuthStatus {} | Op::AuthEnable {})
            && call.token.is_some()
            && self.model.accounts().is_enabled()
    }

    /// Returns the last auth change up to `index` that granted or revoked the caller's permission for `call`.
    pub(crate) fn last_permission_change(
        &self,
        call: &ClientCall<'_>,
        index: u64,
    ) -> Option<AuthChange> {
        let user = self.evidence.run.user_of(call);
        let op = &*self.model.keys().with_leased_keys(call.op);
        let mut accounts = Accounts::default();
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

    /// Returns the first auth change in `(after, until]` that started a new epoch for `user` and so invalidated the
    /// user's earlier credentials.
    pub(crate) fn first_epoch_change(
        &self,
        user: &str,
        after: u64,
        until: u64,
    ) -> Option<AuthChange> {
        let first = self.changes.partition_point(|c| c.index <= after);
        let later = self.changes[first..].iter();
        let mut within = later.take_while(|change| change.index <= until);
        let moves =
            |change: &&AuthChange| starts_new_epoch(self.evidence.run.call(change.call).op, user);
        within.find(moves).copied()
    }
}

/// Returns the initial members: those that started or were removed, and that no call added.
fn initial_members(evidence: &RunEvidence<'_>) -> BTreeSet<u64> {
    let started = evidence
        .history
        .events
        .iter()
        .filter_map(|event| match event.what {
            What::Started { member, .. } => Some(member),
            _ => None,
        });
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

/// Whether an accepted auth change starts a new epoch for `user`.
fn starts_new_epoch(change: &Op, user: &str) -> bool {
    match change {
        Op::AuthDisable {} => true,
        Op::UserAdd { user: other, .. }
        | Op::UserDelete { user: other }
        | Op::ChangePassword { user: other, .. } => other == user,
        _ => false,
    }
}
