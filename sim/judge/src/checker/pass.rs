//! State of a replay of the agreed log: the model, and the facts collected along the way. Only
//! [`replay`](super::replay) modifies it; the other checks read it.

use super::evidence::{Call, Evidence};
use crate::model::{Accounts, Model};
use crate::record::{Op, What};
use std::collections::BTreeSet;

/// An accepted auth change: its log index and the call that made it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change {
    pub(crate) index: u64,
    pub(crate) call: u64,
}

/// A call that was accepted because of its token.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Use {
    pub(crate) call: u64,
    /// Log index at which the call was decided.
    pub(crate) index: u64,
}

/// State of one replay of the agreed log through the model.
#[derive(Debug)]
pub(crate) struct Pass<'e> {
    pub(crate) evidence: &'e Evidence<'e>,
    /// Model state after the last replayed index.
    pub(crate) model: Model,
    /// Auth changes replayed so far, in log order.
    pub(crate) changes: Vec<Change>,
    /// Last index after which auth was disabled.
    pub(crate) last_off: u64,
    /// Replayed entries that were accepted because of their call's token.
    pub(crate) uses: Vec<Use>,
    /// First index that was not replayed, because the agreed log ends or because the model and the cluster diverge
    /// there. Set when the replay ends.
    pub(crate) next: u64,
}

impl<'e> Pass<'e> {
    /// Creates the state before the first entry.
    pub(crate) fn new(evidence: &'e Evidence<'e>) -> Pass<'e> {
        let mut model = Model::with_rules(evidence.rules());
        // Register JWTs from logins too, because a member accepts a JWT before it has applied the login.
        let signed = evidence.run.signed.values();
        signed.for_each(|signed| model.know(signed));
        for (number, user) in &evidence.run.certificates {
            model.certify(*number, user);
        }
        model.set_founders(founders(evidence));
        Pass {
            evidence,
            model,
            changes: Vec::new(),
            last_off: evidence.log.base,
            uses: Vec::new(),
            next: 0,
        }
    }

    /// Whether an accepted call needed its token in the current state.
    pub(crate) fn needs_token(&self, call: &Call<'_>) -> bool {
        // AuthStatus needs no token, and the AuthEnable entry is decided while auth is still disabled.
        !matches!(call.op, Op::AuthStatus {} | Op::AuthEnable {})
            && call.token.is_some()
            && self.model.accounts().is_enabled()
    }

    /// Returns the last auth change up to `index` that granted or revoked the caller's permission for `call`.
    pub(crate) fn turn(&self, call: &Call<'_>, index: u64) -> Option<Change> {
        let user = self.evidence.run.user_of(call);
        let op = &*self.model.keys().in_full(call.op);
        let mut accounts = Accounts::default();
        let mut allowed = true;
        let mut turn = None;
        for change in self.changes.iter().take_while(|c| c.index <= index) {
            accounts.perform(self.evidence.run.call(change.call).op);
            let now = !accounts.is_enabled() || accounts.may(user, op);
            if now != allowed {
                allowed = now;
                turn = Some(*change);
            }
        }
        turn
    }

    /// Returns the first auth change in `(after, until]` that started a new epoch for `user` and so invalidated the
    /// user's earlier credentials.
    pub(crate) fn epoch_moved(&self, user: &str, after: u64, until: u64) -> Option<Change> {
        let first = self.changes.partition_point(|c| c.index <= after);
        let later = self.changes[first..].iter();
        let mut within = later.take_while(|change| change.index <= until);
        let moves = |change: &&Change| moves_epoch(self.evidence.run.call(change.call).op, user);
        within.find(moves).copied()
    }
}

/// Returns the initial members: those that started or were removed, and that no call added.
fn founders(evidence: &Evidence<'_>) -> BTreeSet<u64> {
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
fn moves_epoch(change: &Op, user: &str) -> bool {
    match change {
        Op::AuthDisable {} => true,
        Op::UserAdd { user: other, .. }
        | Op::UserDelete { user: other }
        | Op::ChangePassword { user: other, .. } => other == user,
        _ => false,
    }
}
