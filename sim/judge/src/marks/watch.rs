//! Scans a history event by event and counts its coverage points.

use super::mark::Mark;
use crate::clocks::Clocks;
use crate::model::{Accounts, Refusal};
use crate::record::{Applied, Event, Header, LeaseNote, Op, Outcome, Signed, What};
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// Number of one user's writes that must be in flight for [`Mark::RevokeWithEightWritesInFlight`].
const WRITES_IN_FLIGHT: usize = 8;

/// A call, with the facts about it that coverage points depend on.
struct Call<'h> {
    member: u64,
    op: &'h Op,
    /// Call number of the login whose token the call presents, if any.
    token: Option<u64>,
    is_open: bool,
    /// Number of leader elections before the call was sent.
    elections: u64,
    /// Members that were powered off when the call was sent.
    down: BTreeSet<u64>,
    /// Log index of the token's login, if the member had not applied it when the call was sent.
    awaited: Option<u64>,
    /// Whether the call's user has been deleted since the call was sent.
    is_orphan: bool,
}

impl Call<'_> {
    /// Returns the user whose login issued the call's token.
    fn bearer<'c>(&self, calls: &BTreeMap<u64, Call<'c>>) -> Option<&'c Text> {
        match calls.get(&self.token?)?.op {
            Op::Login { user, .. } => Some(user),
            _ => None,
        }
    }

    /// Whether the call needs a valid token to succeed. Login and AuthStatus do not.
    fn needs_token(&self) -> bool {
        self.token.is_some() && !matches!(self.op, Op::Login { .. } | Op::AuthStatus {})
    }
}

/// Counts coverage points, and tracks the cluster state that is needed to detect them.
#[derive(Default)]
pub(super) struct Watch<'h> {
    /// Number of members in the cluster.
    members: u64,
    /// Members that can verify but not sign JWTs.
    verifiers: BTreeSet<u64>,
    /// JWTs, by the number of the call that issued them.
    signed: BTreeMap<u64, &'h Signed>,
    clocks: Clocks,
    counts: BTreeMap<Mark, u64>,
    calls: BTreeMap<u64, Call<'h>>,
    /// Call numbers by request id.
    requests: BTreeMap<u64, u64>,
    /// Log index of each login's entry, by call number.
    logins: BTreeMap<u64, u64>,
    /// User of each live token, by the log index of its login.
    tokens: BTreeMap<u64, &'h Text>,
    accounts: Accounts,
    /// Highest index that any member has applied.
    newest: u64,
    /// Applied index of each member.
    reached: BTreeMap<u64, u64>,
    /// Time and log index of the last auth change that each member applied.
    changed: BTreeMap<u64, (u64, u64)>,
    /// Members that are powered off.
    down: BTreeSet<u64>,
    elections: u64,
    /// Log index of each lease's last renewal, or of its grant.
    leases: BTreeMap<i64, u64>,
    kv_revision: i64,
}

impl<'h> Watch<'h> {
    /// Creates a counter for a history with this header.
    pub(super) fn new(header: &Header) -> Watch<'h> {
        let signed = header.signed.iter();
        Watch {
            members: header.members,
            verifiers: signed.flat_map(|rules| rules.verify_only.clone()).collect(),
            ..Watch::default()
        }
    }

    /// Returns how often `mark` has been hit so far.
    pub(super) fn count(&self, mark: Mark) -> u64 {
        self.counts.get(&mark).copied().unwrap_or(0)
    }

    /// Processes the next event.
    pub(super) fn see(&mut self, event: &'h Event) {
        match &event.what {
            What::Invoke {
                call,
                member,
                token,
                op,
                ..
            } => self.invoke(*call, *member, *token, op),
            What::Return { call, outcome } => {
                self.refused_claim(event.at_us, *call, outcome);
                self.answered(*call, outcome);
            }
            What::Proposed {
                call, request_id, ..
            } => {
                self.requests.insert(*request_id, *call);
            }
            What::Applied(applied) => self.applied(event.at_us, applied),
            What::Installed(installed) => {
                self.reached.insert(installed.member, installed.index);
                self.hit(Mark::SnapshotInstalled);
            }
            What::Started { member, index } => {
                self.down.remove(member);
                self.reached.insert(*member, *index);
            }
            What::Role {
                leader: true,
                member,
                ..
            } => {
                self.elections += 1;
                if self.verifiers.contains(member) {
                    self.hit(Mark::VerifierLeads);
                }
            }
            What::Signed(signed) => {
                self.signed.insert(signed.call, signed);
            }
            What::Clock { .. } => self.clocks.take(event),
            What::Fault { what } => self.fault(what),
            _ => {}
        }
    }

    fn hit(&mut self, mark: Mark) {
        *self.counts.entry(mark).or_default() += 1;
    }

    fn invoke(&mut self, number: u64, member: u64, token: Option<u64>, op: &'h Op) {
        let index = token.and_then(|login| self.logins.get(&login).copied());
        let reached = self.reached.get(&member).copied().unwrap_or(0);
        let call = Call {
            member,
            op,
            token,
            is_open: true,
            elections: self.elections,
            down: self.down.clone(),
            awaited: index.filter(|index| *index > reached),
            is_orphan: false,
        };
        self.calls.insert(number, call);
    }

    /// Counts rejections for a JWT's stale auth revision or expiry.
    fn refused_claim(&mut self, at_us: u64, number: u64, outcome: &Outcome) {
        let Outcome::Refused { message, .. } = outcome else {
            return;
        };
        let call = self.calls.get(&number);
        let signed = call.and_then(|call| Some((call.member, self.signed.get(&call.token?)?)));
        let Some((member, signed)) = signed else {
            return;
        };
        match Refusal::from_message(message) {
            Some(Refusal::OldRevision) => self.hit(Mark::ClaimTooOld),
            Some(Refusal::InvalidToken) => {
                let (now_us, _) = self.clocks.during(member, at_us, at_us);
                if !signed.forged && now_us >= signed.expires_us {
                    self.hit(Mark::ClaimExpired);
                }
            }
            _ => {}
        }
    }

    fn answered(&mut self, number: u64, outcome: &Outcome) {
        let Some(call) = self.calls.get_mut(&number) else {
            return;
        };
        call.is_open = false;
        if let Outcome::Ok(reply) = outcome
            && let Some(watched) = &reply.watched
            && watched.ended.is_some()
        {
            self.hit(Mark::WatchEnded);
        }
        let call = &self.calls[&number];
        let marks = match outcome {
            Outcome::Ok(_) if matches!(call.op, Op::Login { .. }) => self.of_login(call),
            Outcome::Ok(_) if call.needs_token() && self.accounts.is_enabled() => {
                self.of_token(call)
            }
            Outcome::Ok(_) => [None; 2],
            Outcome::Refused { .. } => [None; 2],
            Outcome::Unknown { code, message } => {
                let reached = self.reached.get(&call.member).copied().unwrap_or(0);
                let still_behind = call.awaited.is_some_and(|index| index > reached);
                // Count only errors from the member itself, not a broken connection or a client timeout.
                let said = &**code == "Unavailable" && message.starts_with("etcdserver: ");
                let timed_out = still_behind && said && call.needs_token();
                [timed_out.then_some(Mark::TokenWaitTimedOut), None]
            }
        };
        for mark in marks.into_iter().flatten() {
            self.hit(mark);
        }
    }

    fn of_login(&self, call: &Call<'_>) -> [Option<Mark>; 2] {
        let out = call.down.intersection(&self.down).count() as u64;
        let over_election = self.elections > call.elections;
        [
            over_election.then_some(Mark::LoginOverLeaderChange),
            (out > 0 && 2 * out < self.members).then_some(Mark::MinorityDownWithLogins),
        ]
    }

    fn of_token(&self, call: &Call<'_>) -> [Option<Mark>; 2] {
        let giver = call.token.and_then(|login| self.calls.get(&login));
        let moved = giver.is_some_and(|login| login.member != call.member);
        [
            moved.then_some(Mark::TokenUsedOnOtherMember),
            call.awaited.map(|_| Mark::TokenWaited),
        ]
    }

    fn fault(&mut self, what: &str) {
        if let Some(member) = what.strip_prefix("kill n").and_then(|n| n.parse().ok()) {
            self.down.insert(member);
        }
        // These texts come from the simulator's `run/cluster/` and `run/recorder/`.
        for (words, mark) in [
            (" removed the log's entries ", Mark::ConflictingTailRemoved),
            (" failed inside a commit", Mark::PowerCutInCommit),
            (" stopped for its disk: ", Mark::StoppedForDisk),
        ] {
            if what.contains(words) {
                self.hit(mark);
            }
        }
    }

    fn applied(&mut self, at_us: u64, applied: &'h Applied) {
        let Applied { member, index, .. } = *applied;
        self.reached.insert(member, index);
        let call = self.requests.get(&applied.request_id).copied();
        let op = call
            .and_then(|call| self.calls.get(&call))
            .map(|call| call.op);
        let done = &*applied.decision == "ok";
        if done && op.is_some_and(changes_auth) {
            let last = self.changed.insert(member, (at_us, index));
            if last == Some((at_us, index.saturating_sub(1))) {
                self.hit(Mark::TwoAuthChangesAtOnce);
            }
        }
        // Count an entry's effects once, when the first member applies it.
        if index <= self.newest {
            return;
        }
        self.newest = index;
        let is_bearers = !applied.user.is_empty();
        let was_looked_up_before = applied.header_auth_revision < applied.auth_revision;
        let is_checked = self.accounts.is_enabled() && op.is_some_and(Op::is_data);
        if done && is_bearers && was_looked_up_before && is_checked {
            self.hit(Mark::AuthChangedInFlight);
        }
        for token in &applied.tokens {
            if &*applied.kind == "token-expire" && done {
                self.tokens.remove(&token.login_index);
            }
        }
        if &*applied.kind == "auto-compact" && done {
            self.hit(Mark::AutoCompacted);
        }
        if let Some(lease) = applied.lease.as_deref().filter(|_| done) {
            self.expiry(lease, applied.kv_revision);
        }
        self.kv_revision = applied.kv_revision;
        match (call, op) {
            (Some(_), Some(Op::Login { .. })) if &*applied.decision == "again" => {
                self.hit(Mark::LoginRepeated);
            }
            (Some(call), Some(Op::Login { user, .. })) if done => {
                self.logins.insert(call, index);
                self.tokens.insert(index, user);
            }
            (_, Some(Op::LeaseGrant { lease, .. } | Op::LeaseKeepAlive { lease })) if done => {
                self.leases.insert(*lease, index);
            }
            (_, Some(op)) if done && changes_auth(op) => self.auth_change(op),
            _ => {}
        }
    }

    /// Counts a `lease-expire` entry. It has no effect if the lease was renewed after the entry was proposed.
    fn expiry(&mut self, note: &LeaseNote, kv_revision: i64) {
        let renewed = self.leases.get(&note.lease);
        if renewed.is_some_and(|renewed| *renewed > note.renewed_index) {
            self.hit(Mark::LeaseExpiryOutrun);
        } else if kv_revision > self.kv_revision {
            self.hit(Mark::LeaseExpired);
        }
    }

    /// Applies an accepted auth change and counts the coverage points that it hits.
    fn auth_change(&mut self, op: &Op) {
        let before = self.accounts.clone();
        self.accounts.perform(op);
        match op {
            Op::AuthEnable {} if !before.is_enabled() && self.open().any(|call| reads(call.op)) => {
                self.hit(Mark::EnableDuringRead);
            }
            Op::AuthDisable {} => {
                if before.is_enabled() && !self.tokens.is_empty() {
                    self.hit(Mark::AuthOffWithLiveTokens);
                }
                self.tokens.clear();
            }
            Op::ChangePassword { user, .. } => self.tokens.retain(|_, owner| *owner != user),
            Op::UserDelete { user } => {
                self.tokens.retain(|_, owner| *owner != user);
                for call in self.admin_calls_of(user) {
                    if let Some(call) = self.calls.get_mut(&call) {
                        call.is_orphan = true;
                    }
                }
            }
            Op::UserAdd { user, .. } => {
                for call in self.admin_calls_of(user) {
                    if self.calls[&call].is_orphan {
                        self.hit(Mark::AdminRecreatedInFlight);
                    }
                }
            }
            _ => {}
        }
        if before.is_enabled() && self.accounts.is_enabled() && self.most_cut_short(&before) {
            self.hit(Mark::RevokeWithEightWritesInFlight);
        }
    }

    fn open(&self) -> impl Iterator<Item = &Call<'h>> {
        self.calls.values().filter(|call| call.is_open)
    }

    /// Returns the in-flight calls with which `user` changes auth.
    fn admin_calls_of(&self, user: &Text) -> Vec<u64> {
        let theirs = |call: &Call<'_>| {
            call.is_open && changes_auth(call.op) && call.bearer(&self.calls) == Some(user)
        };
        let calls = self.calls.iter();
        calls
            .filter(|(_, call)| theirs(call))
            .map(|(number, _)| *number)
            .collect()
    }

    /// Whether some user has at least [`WRITES_IN_FLIGHT`] writes in flight that `before` permitted and the current
    /// state denies.
    fn most_cut_short(&self, before: &Accounts) -> bool {
        let mut cut: BTreeMap<&Text, usize> = BTreeMap::new();
        for call in self.open().filter(|call| changes(call.op)) {
            if let Some(user) = call.bearer(&self.calls)
                && before.may(user, call.op)
                && !self.accounts.may(user, call.op)
            {
                *cut.entry(user).or_default() += 1;
            }
        }
        cut.values().any(|count| *count >= WRITES_IN_FLIGHT)
    }
}

/// Whether the call changes keys, leases, membership, alarms or auth.
fn changes(op: &Op) -> bool {
    match op {
        Op::Put { .. }
        | Op::PutWith { .. }
        | Op::Delete { .. }
        | Op::LeaseGrant { .. }
        | Op::LeaseRevoke { .. }
        | Op::LeaseKeepAlive { .. }
        | Op::MemberAdd { .. }
        | Op::MemberRemove { .. }
        | Op::MemberPromote { .. }
        | Op::Compact { .. }
        | Op::AlarmRaise { .. }
        | Op::AlarmDisarm { .. } => true,
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).any(changes),
        op => changes_auth(op),
    }
}

/// Whether the call is a one-shot read that needs authentication while auth is enabled.
fn reads(op: &Op) -> bool {
    let is_other = matches!(
        op,
        Op::Login { .. }
            | Op::AuthStatus {}
            | Op::Watch { .. }
            | Op::WatchWith { .. }
            | Op::Lock { .. }
            | Op::Unlock { .. }
            | Op::Campaign { .. }
            | Op::Proclaim { .. }
            | Op::Resign { .. }
            | Op::MoveLeader { .. }
            | Op::Defragment {}
            | Op::V2 { .. }
    );
    !changes(op) && !is_other
}

/// Whether the call changes users, roles or the auth setting.
fn changes_auth(op: &Op) -> bool {
    match op {
        Op::AuthEnable {}
        | Op::AuthDisable {}
        | Op::UserAdd { .. }
        | Op::UserDelete { .. }
        | Op::ChangePassword { .. }
        | Op::GrantRole { .. }
        | Op::RevokeRole { .. }
        | Op::RoleAdd { .. }
        | Op::RoleDelete { .. }
        | Op::GrantPermission { .. }
        | Op::RevokePermission { .. } => true,
        Op::Login { .. }
        | Op::AuthStatus {}
        | Op::UserGet { .. }
        | Op::UserList {}
        | Op::RoleGet { .. }
        | Op::RoleList {}
        | Op::Put { .. }
        | Op::PutWith { .. }
        | Op::Get { .. }
        | Op::GetWith { .. }
        | Op::Observe { .. }
        | Op::Status {}
        | Op::Snapshot {}
        | Op::Health { .. }
        | Op::Leader { .. }
        | Op::Delete { .. }
        | Op::Txn { .. }
        | Op::LeaseGrant { .. }
        | Op::LeaseRevoke { .. }
        | Op::LeaseKeepAlive { .. }
        | Op::LeaseTimeToLive { .. }
        | Op::Leases {}
        | Op::Lock { .. }
        | Op::Unlock { .. }
        | Op::Campaign { .. }
        | Op::Proclaim { .. }
        | Op::Resign { .. }
        | Op::MemberAdd { .. }
        | Op::MemberRemove { .. }
        | Op::MemberPromote { .. }
        | Op::Compact { .. }
        | Op::AlarmRaise { .. }
        | Op::AlarmDisarm { .. }
        | Op::MemberList { .. }
        | Op::Alarms {}
        | Op::MoveLeader { .. }
        | Op::Defragment {}
        | Op::V2 { .. }
        | Op::Watch { .. }
        | Op::WatchWith { .. } => false,
    }
}
