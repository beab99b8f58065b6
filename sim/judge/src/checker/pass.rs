//! How far the model has come through the agreed log, and what it saw on the way. [`replay`](super::replay) makes a pass;
//! everybody else only looks at it.

use super::evidence::{Call, Evidence};
use crate::model::{Accounts, Model};
use crate::record::{Op, What};
use std::collections::BTreeSet;

/// An accepted auth change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change {
    pub(crate) index: u64,
    pub(crate) call: u64,
}

/// A call that was accepted on the strength of its token.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Use {
    pub(crate) call: u64,
    /// Where it was decided.
    pub(crate) index: u64,
}

/// A pass over the log.
#[derive(Debug)]
pub(crate) struct Pass<'e> {
    pub(crate) evidence: &'e Evidence<'e>,
    /// The state that the rules give, behind the last index that was reached.
    pub(crate) model: Model,
    /// Auth changes so far, by index.
    pub(crate) changes: Vec<Change>,
    /// Last index after which auth was off.
    pub(crate) last_off: u64,
    /// Entries that needed their call's token.
    pub(crate) uses: Vec<Use>,
    /// Once the pass has ended: the first index that it did not reach, because the log says no more or because the model and
    /// the cluster are in different states from there on.
    pub(crate) next: u64,
}

impl<'e> Pass<'e> {
    /// A pass that has not begun.
    pub(crate) fn new(evidence: &'e Evidence<'e>) -> Pass<'e> {
        let mut model = Model::with_rules(evidence.rules());
        // Also those of logins: a member that has not applied the login yet believes what the token says.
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

    /// Whether an accepted call needed its token here.
    pub(crate) fn needs_token(&self, call: &Call<'_>) -> bool {
        // To see the flag nobody needs one, and the entry that switches it on is decided while auth is off.
        !matches!(call.op, Op::AuthStatus {} | Op::AuthEnable {})
            && call.token.is_some()
            && self.model.accounts().is_enabled()
    }

    /// The auth change up to `index` that last turned the caller's right into what it is there.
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

    /// The first change after `after` and up to `until` that moved the user's epoch, and so ended the credentials given
    /// before.
    pub(crate) fn epoch_moved(&self, user: &str, after: u64, until: u64) -> Option<Change> {
        let first = self.changes.partition_point(|c| c.index <= after);
        let later = self.changes[first..].iter();
        let mut within = later.take_while(|change| change.index <= until);
        let moves = |change: &&Change| moves_epoch(self.evidence.run.call(change.call).op, user);
        within.find(moves).copied()
    }
}

/// The members that the cluster was created with: those that started or were removed, and that no call added.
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

/// Whether an accepted auth change moves the user's epoch.
fn moves_epoch(change: &Op, user: &str) -> bool {
    match change {
        Op::AuthDisable {} => true,
        Op::UserAdd { user: other, .. }
        | Op::UserDelete { user: other }
        | Op::ChangePassword { user: other, .. } => other == user,
        _ => false,
    }
}
