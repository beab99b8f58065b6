//! Scans a history event by event and counts its coverage points.

use super::mark::CoveragePoint;
use crate::facts::clocks::MemberClocks;
use crate::model::{AuthAccounts, Refusal};
use crate::record::operations::is_auth_change;
use crate::record::{
    EntryAppliedEvent, Event, FaultEvent, Header, HistoryEventKind, IssuedJwt, LeaseExpiryDetails,
    Op, Outcome,
};
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// Threshold of the coverage point [`CoveragePoint::RevokeWithEightWritesInFlight`]. A user must lose a permission
/// while at least this many of the user's writes are in flight.
const WRITES_IN_FLIGHT: usize = 8;

/// A client call, together with the facts that the coverage counter needs about it. An example of such a fact is which
/// members were down when the call was sent.
struct CallTrackedForCoverage<'h> {
    member: u64,
    op: &'h Op,
    /// Call number of the login whose token the call presents, if any.
    token: Option<u64>,
    is_open: bool,
    /// Number of raft leader elections that had happened before the call was sent.
    elections: u64,
    /// Members that were powered off when the call was sent.
    down: BTreeSet<u64>,
    /// Log index of the login that issued the call's token. The field is set only if the member that handles the call
    /// had not yet applied this login when the call was sent.
    unapplied_login_index: Option<u64>,
    /// Whether the call's user has been deleted since the call was sent.
    is_user_deleted: bool,
}

impl CallTrackedForCoverage<'_> {
    /// Returns the user that the call's token belongs to. The user is looked up in `calls`, in the login that issued
    /// the token.
    fn token_user<'c>(
        &self,
        calls: &BTreeMap<u64, CallTrackedForCoverage<'c>>,
    ) -> Option<&'c Text> {
        match calls.get(&self.token?)?.op {
            Op::Login { user, .. } => Some(user),
            _ => None,
        }
    }

    /// Whether the call presented a token that it needs in order to succeed. Login and AuthStatus calls never need a
    /// token.
    fn needs_token(&self) -> bool {
        self.token.is_some() && !matches!(self.op, Op::Login { .. } | Op::AuthStatus {})
    }
}

/// Counts how often a history reaches each coverage point, that is, each rare situation that tests should exercise. It
/// also tracks the cluster state that it needs to recognise these situations.
#[derive(Default)]
pub(super) struct CoverageCounter<'h> {
    members: u64,
    /// Members that can verify but not sign JWTs.
    verifiers: BTreeSet<u64>,
    /// All JWTs seen so far. The map's key is the number of the call that issued the JWT.
    signed: BTreeMap<u64, &'h IssuedJwt>,
    clocks: MemberClocks,
    counts: BTreeMap<CoveragePoint, u64>,
    calls: BTreeMap<u64, CallTrackedForCoverage<'h>>,
    /// For each request id in a raft proposal, the number of the client call that the proposal belongs to.
    requests: BTreeMap<u64, u64>,
    /// Log index of each login, by the login's call number.
    logins: BTreeMap<u64, u64>,
    /// Name of the user that owns each valid token. The map's key is the log index of the login that issued the token.
    tokens: BTreeMap<u64, &'h Text>,
    accounts: AuthAccounts,
    /// Highest index that any member has applied.
    highest_applied: u64,
    applied_indices: BTreeMap<u64, u64>,
    /// For each member, the time (in microseconds) and the log index of the last auth change that the member applied.
    last_auth_change: BTreeMap<u64, (u64, u64)>,
    /// Members that are powered off.
    down: BTreeSet<u64>,
    elections: u64,
    /// For each lease id, the log index of the lease's last renewal. If the lease was never renewed, this is the log
    /// index of its grant.
    leases: BTreeMap<i64, u64>,
    kv_revision: i64,
}

impl<'h> CoverageCounter<'h> {
    pub(super) fn new(header: &Header) -> CoverageCounter<'h> {
        let signed = header.signed.iter();
        CoverageCounter {
            members: header.members,
            verifiers: signed.flat_map(|rules| rules.verify_only.clone()).collect(),
            ..CoverageCounter::default()
        }
    }

    /// Returns how often the coverage point `mark` has been reached so far.
    pub(super) fn count(&self, mark: CoveragePoint) -> u64 {
        self.counts.get(&mark).copied().unwrap_or(0)
    }

    pub(super) fn observe(&mut self, event: &'h Event) {
        match &event.what {
            HistoryEventKind::Invoke {
                call,
                member,
                token,
                op,
                ..
            } => self.invoke(*call, *member, *token, op),
            HistoryEventKind::Return { call, outcome } => {
                self.on_jwt_rejection(event.at_us, *call, outcome);
                self.on_return(*call, outcome);
            }
            HistoryEventKind::Proposed {
                call, request_id, ..
            } => {
                self.requests.insert(*request_id, *call);
            }
            HistoryEventKind::Applied(applied) => self.on_applied(event.at_us, applied),
            HistoryEventKind::Installed(installed) => {
                self.applied_indices
                    .insert(installed.member, installed.index);
                self.hit(CoveragePoint::SnapshotInstalled);
            }
            HistoryEventKind::Started { member, index } => {
                self.down.remove(member);
                self.applied_indices.insert(*member, *index);
            }
            HistoryEventKind::Role {
                leader: true,
                member,
                ..
            } => {
                self.elections += 1;
                if self.verifiers.contains(member) {
                    self.hit(CoveragePoint::VerifierLeads);
                }
            }
            HistoryEventKind::Signed(signed) => {
                self.signed.insert(signed.call, signed);
            }
            HistoryEventKind::Clock { .. } => self.clocks.observe(event),
            _ => {}
        }
    }

    fn hit(&mut self, mark: CoveragePoint) {
        *self.counts.entry(mark).or_default() += 1;
    }

    fn invoke(&mut self, number: u64, member: u64, token: Option<u64>, op: &'h Op) {
        let index = token.and_then(|login| self.logins.get(&login).copied());
        let reached = self.applied_indices.get(&member).copied().unwrap_or(0);
        let call = CallTrackedForCoverage {
            member,
            op,
            token,
            is_open: true,
            elections: self.elections,
            down: self.down.clone(),
            unapplied_login_index: index.filter(|index| *index > reached),
            is_user_deleted: false,
        };
        self.calls.insert(number, call);
    }

    /// Counts a coverage point if the call was rejected because its JWT had expired or claimed a stale auth revision.
    fn on_jwt_rejection(&mut self, at_us: u64, number: u64, outcome: &Outcome) {
        let Outcome::Refused { message, .. } = outcome else {
            return;
        };
        let call = self.calls.get(&number);
        let signed = call.and_then(|call| Some((call.member, self.signed.get(&call.token?)?)));
        let Some((member, signed)) = signed else {
            return;
        };
        match Refusal::from_message(message) {
            Some(Refusal::OldRevision) => self.hit(CoveragePoint::ClaimTooOld),
            Some(Refusal::InvalidToken) => {
                let (now_us, _) = self.clocks.reading_range(member, at_us, at_us);
                if !signed.forged && now_us >= signed.expires_us {
                    self.hit(CoveragePoint::ClaimExpired);
                }
            }
            _ => {}
        }
    }

    fn on_return(&mut self, number: u64, outcome: &Outcome) {
        let Some(call) = self.calls.get_mut(&number) else {
            return;
        };
        call.is_open = false;
        if let Outcome::Ok(reply) = outcome
            && let Some(watched) = &reply.watched
            && watched.ended.is_some()
        {
            self.hit(CoveragePoint::WatchEnded);
        }
        let call = &self.calls[&number];
        let marks = match outcome {
            Outcome::Ok(_) if matches!(call.op, Op::Login { .. }) => self.login_marks(call),
            Outcome::Ok(_) if call.needs_token() && self.accounts.is_enabled() => {
                self.token_marks(call)
            }
            Outcome::Ok(_) => [None; 2],
            Outcome::Refused { .. } => [None; 2],
            Outcome::Unknown { code, message } => {
                let reached = self.applied_indices.get(&call.member).copied().unwrap_or(0);
                let still_lagging = call
                    .unapplied_login_index
                    .is_some_and(|index| index > reached);
                // Count only errors from the member itself, not a broken connection or a client timeout.
                let is_from_member =
                    &**code == "Unavailable" && message.starts_with("etcdserver: ");
                let timed_out = still_lagging && is_from_member && call.needs_token();
                [timed_out.then_some(CoveragePoint::TokenWaitTimedOut), None]
            }
        };
        for mark in marks.into_iter().flatten() {
            self.hit(mark);
        }
    }

    fn login_marks(&self, call: &CallTrackedForCoverage<'_>) -> [Option<CoveragePoint>; 2] {
        let down_throughout = call.down.intersection(&self.down).count() as u64;
        let spans_election = self.elections > call.elections;
        [
            spans_election.then_some(CoveragePoint::LoginOverLeaderChange),
            (down_throughout > 0 && 2 * down_throughout < self.members)
                .then_some(CoveragePoint::MinorityDownWithLogins),
        ]
    }

    fn token_marks(&self, call: &CallTrackedForCoverage<'_>) -> [Option<CoveragePoint>; 2] {
        let issuer = call.token.and_then(|login| self.calls.get(&login));
        let is_other_member = issuer.is_some_and(|login| login.member != call.member);
        [
            is_other_member.then_some(CoveragePoint::TokenUsedOnOtherMember),
            call.unapplied_login_index
                .map(|_| CoveragePoint::TokenWaited),
        ]
    }

    pub(super) fn fault(&mut self, fault: FaultEvent<&str>) {
        self.down.extend(fault.killed_member());
        match fault {
            FaultEvent::TailRemoved { .. } => self.hit(CoveragePoint::ConflictingTailRemoved),
            FaultEvent::PowerFailedInCommit { .. } => self.hit(CoveragePoint::PowerCutInCommit),
            FaultEvent::StoppedForDisk { .. } => self.hit(CoveragePoint::StoppedForDisk),
            _ => {}
        }
    }

    fn on_applied(&mut self, at_us: u64, applied: &'h EntryAppliedEvent) {
        let EntryAppliedEvent { member, index, .. } = *applied;
        self.applied_indices.insert(member, index);
        let call = self.requests.get(&applied.request_id).copied();
        let op = call
            .and_then(|call| self.calls.get(&call))
            .map(|call| call.op);
        let is_accepted = &*applied.decision == "ok";
        if is_accepted && op.is_some_and(is_auth_change) {
            let last = self.last_auth_change.insert(member, (at_us, index));
            if last == Some((at_us, index.saturating_sub(1))) {
                self.hit(CoveragePoint::TwoAuthChangesAtOnce);
            }
        }
        // Count an entry's effects once, when the first member applies it.
        if index <= self.highest_applied {
            return;
        }
        self.highest_applied = index;
        let has_user = !applied.user.is_empty();
        let was_looked_up_before = applied.header_auth_revision < applied.auth_revision;
        let is_checked = self.accounts.is_enabled() && op.is_some_and(Op::is_data);
        if is_accepted && has_user && was_looked_up_before && is_checked {
            self.hit(CoveragePoint::AuthChangedInFlight);
        }
        for token in &applied.tokens {
            if &*applied.kind == "token-expire" && is_accepted {
                self.tokens.remove(&token.login_index);
            }
        }
        if &*applied.kind == "auto-compact" && is_accepted {
            self.hit(CoveragePoint::AutoCompacted);
        }
        if let Some(lease) = applied.lease.as_deref().filter(|_| is_accepted) {
            self.on_lease_expiry(lease, applied.kv_revision);
        }
        self.kv_revision = applied.kv_revision;
        match (call, op) {
            (Some(_), Some(Op::Login { .. })) if &*applied.decision == "again" => {
                self.hit(CoveragePoint::LoginRepeated);
            }
            (Some(call), Some(Op::Login { user, .. })) if is_accepted => {
                self.logins.insert(call, index);
                self.tokens.insert(index, user);
            }
            (_, Some(Op::LeaseGrant { lease, .. } | Op::LeaseKeepAlive { lease }))
                if is_accepted =>
            {
                self.leases.insert(*lease, index);
            }
            (_, Some(op)) if is_accepted && is_auth_change(op) => self.on_auth_change(op),
            _ => {}
        }
    }

    /// Counts a coverage point for a `lease-expire` log entry in either of these cases:
    /// - The expiry deleted keys.
    /// - The expiry had no effect, because the lease was renewed after the entry was proposed.
    fn on_lease_expiry(&mut self, note: &LeaseExpiryDetails, kv_revision: i64) {
        let renewed = self.leases.get(&note.lease);
        if renewed.is_some_and(|renewed| *renewed > note.renewed_index) {
            self.hit(CoveragePoint::LeaseExpiryOutrun);
        } else if kv_revision > self.kv_revision {
            self.hit(CoveragePoint::LeaseExpired);
        }
    }

    /// Applies an accepted auth change to the counter's copy of the users and roles. Also counts each coverage point
    /// that the change reaches.
    fn on_auth_change(&mut self, op: &Op) {
        let before = self.accounts.clone();
        self.accounts.perform(op);
        match op {
            Op::AuthEnable {}
                if !before.is_enabled()
                    && self.open_calls().any(|call| is_protected_read(call.op)) =>
            {
                self.hit(CoveragePoint::EnableDuringRead);
            }
            Op::AuthDisable {} => {
                if before.is_enabled() && !self.tokens.is_empty() {
                    self.hit(CoveragePoint::AuthOffWithLiveTokens);
                }
                self.tokens.clear();
            }
            Op::ChangePassword { user, .. } => self.tokens.retain(|_, owner| *owner != user),
            Op::UserDelete { user } => {
                self.tokens.retain(|_, owner| *owner != user);
                for call in self.admin_calls_of(user) {
                    if let Some(call) = self.calls.get_mut(&call) {
                        call.is_user_deleted = true;
                    }
                }
            }
            Op::UserAdd { user, .. } => {
                for call in self.admin_calls_of(user) {
                    if self.calls[&call].is_user_deleted {
                        self.hit(CoveragePoint::AdminRecreatedInFlight);
                    }
                }
            }
            _ => {}
        }
        if before.is_enabled() && self.accounts.is_enabled() && self.revokes_many_writes(&before) {
            self.hit(CoveragePoint::RevokeWithEightWritesInFlight);
        }
    }

    fn open_calls(&self) -> impl Iterator<Item = &CallTrackedForCoverage<'h>> {
        self.calls.values().filter(|call| call.is_open)
    }

    /// Returns the call numbers of the auth changes that `user` has sent and that are still in flight. An auth change
    /// modifies users or roles, or turns auth on or off.
    fn admin_calls_of(&self, user: &Text) -> Vec<u64> {
        let is_users_change = |call: &CallTrackedForCoverage<'_>| {
            call.is_open && is_auth_change(call.op) && call.token_user(&self.calls) == Some(user)
        };
        let calls = self.calls.iter();
        calls
            .filter(|(_, call)| is_users_change(call))
            .map(|(number, _)| *number)
            .collect()
    }

    /// Whether the latest auth change revoked the permission for many in-flight writes of one user. "Many" means at
    /// least [`WRITES_IN_FLIGHT`]. `before` is the auth state before the change.
    fn revokes_many_writes(&self, before: &AuthAccounts) -> bool {
        let mut revoked: BTreeMap<&Text, usize> = BTreeMap::new();
        for call in self.open_calls().filter(|call| is_write(call.op)) {
            if let Some(user) = call.token_user(&self.calls)
                && before.may(user, call.op)
                && !self.accounts.may(user, call.op)
            {
                *revoked.entry(user).or_default() += 1;
            }
        }
        revoked.values().any(|count| *count >= WRITES_IN_FLIGHT)
    }
}

/// Whether the call is a write. A write changes keys, leases, the cluster's membership, alarms or the auth state.
fn is_write(op: &Op) -> bool {
    match op {
        _ if matches!(op, Op::Put { .. }) => true,
        Op::Delete { .. }
        | Op::LeaseGrant { .. }
        | Op::LeaseRevoke { .. }
        | Op::LeaseKeepAlive { .. }
        | Op::MemberAdd { .. }
        | Op::MemberRemove { .. }
        | Op::MemberPromote { .. }
        | Op::MemberUpdate { .. }
        | Op::Compact { .. }
        | Op::AlarmRaise { .. }
        | Op::AlarmDisarm { .. } => true,
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).any(is_write),
        op => is_auth_change(op),
    }
}

/// Whether the call is a read for which the caller must be authenticated when auth is enabled. Watches do not count.
fn is_protected_read(op: &Op) -> bool {
    let is_other = matches!(
        op,
        Op::Login { .. }
            | Op::AuthStatus {}
            | Op::Lock { .. }
            | Op::Unlock { .. }
            | Op::Campaign { .. }
            | Op::Proclaim { .. }
            | Op::Resign { .. }
            | Op::MoveLeader { .. }
            | Op::Defragment {}
            | Op::Downgrade {}
            | Op::Hash {}
            | Op::HashKv {}
            | Op::HashKvAt { .. }
            | Op::V2 { .. }
    );
    !is_write(op) && !op.is_watch() && !is_other
}
