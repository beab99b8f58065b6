//! The fake cluster: a single log, the state after its last entry, and each member's applied index.

use super::recorder::{MEMBERS, Recorder};
use crate::model::{Caller, ReferenceModel, Refusal};
use crate::random::Rng;
use crate::record::{Applied, Op, Reply, What};
use std::collections::VecDeque;

/// Maximum number of entries by which a member lags.
const LAG_MAX: u64 = 40;

pub(super) struct FakeCluster {
    /// State after the last entry.
    pub(super) model: ReferenceModel,
    /// Suffix of the log that some member may not have applied yet.
    log: VecDeque<Applied>,
    /// Index of the last entry.
    pub(super) index: u64,
    /// Last index that each member has applied.
    applied: Vec<u64>,
    /// The last request id of each member.
    request_ids: Vec<u64>,
    digest: u64,
}

impl FakeCluster {
    /// Starts three empty members and appends the leader's empty entry.
    pub(super) fn start(recorder: &mut Recorder, rng: &mut Rng) -> FakeCluster {
        let mut cluster = FakeCluster {
            model: ReferenceModel::new(),
            log: VecDeque::new(),
            index: 0,
            applied: vec![0; usize::try_from(MEMBERS).expect("the member count fits in usize")],
            // As in the server, request ids start at a random number chosen at boot.
            request_ids: (0..MEMBERS).map(|_| rng.next_u64() >> 1).collect(),
            digest: 0,
        };
        for member in 1..=MEMBERS {
            recorder.push(What::Started { member, index: 0 });
        }
        recorder.push(What::Role {
            member: 1,
            term: 1,
            leader: true,
        });
        cluster.append(0, "", "", 0, "ok");
        cluster
    }

    /// Lets all members catch up, and records their final states.
    pub(super) fn stop(mut self, recorder: &mut Recorder) {
        recorder.push(What::Healed);
        for member in 1..=MEMBERS {
            self.catch_up(member, self.index, recorder);
            recorder.push(What::Probe {
                member,
                index: self.index,
                kv_hash: 1,
                auth_hash: 2,
                digest: self.digest,
            });
        }
    }

    /// Records that `member` proposes a call, and returns the new request id.
    pub(super) fn propose(&mut self, member: u64, call: u64, recorder: &mut Recorder) -> u64 {
        let last = &mut self.request_ids[member_index(member)];
        *last += 1;
        let request_id = *last;
        recorder.push(What::Proposed {
            member,
            call,
            request_id,
        });
        request_id
    }

    /// Decides a proposal and appends it to the log. `stamp` is the auth revision at which the token was looked up.
    pub(super) fn commit(
        &mut self,
        request_id: u64,
        token: Option<u64>,
        stamp: u64,
        op: &Op,
    ) -> Result<Reply, Refusal> {
        let caller = token.map_or(Caller::Anonymous, |login| Caller::Bearer { login });
        let answer = self.model.apply(self.index + 1, caller, op);
        let decision = answer
            .as_ref()
            .map_or_else(|refusal| refusal.text(), |_| "ok");
        let issued = token.and_then(|login| self.model.token(login));
        let user = issued.map(|token| token.user.clone()).unwrap_or_default();
        let stamp = if token.is_some() { stamp } else { 0 };
        self.append(request_id, kind(op), &user, stamp, decision);
        answer
    }

    /// Commits a login whose password was verified in `epoch`. Issues the token and returns true if auth is still
    /// enabled and the epoch is unchanged.
    pub(super) fn commit_login(
        &mut self,
        request_id: u64,
        call: u64,
        (user, password): (&str, &str),
        epoch: u64,
    ) -> bool {
        let accounts = self.model.accounts();
        let is_still_valid = accounts.is_enabled() && accounts.epoch(user) == Some(epoch);
        if is_still_valid {
            let index = self.index + 1;
            self.model.issue(index, call, user, password, index);
        }
        let decision = if is_still_valid { "ok" } else { "again" };
        self.append(request_id, "login", "", 0, decision);
        is_still_valid
    }

    fn append(&mut self, request_id: u64, kind: &str, user: &str, stamp: u64, decision: &str) {
        self.index += 1;
        self.digest = (self.digest ^ request_id ^ self.index).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let accounts = self.model.accounts();
        self.log.push_back(Applied {
            member: 0,
            index: self.index,
            term: 1,
            request_id,
            kind: kind.into(),
            user: user.into(),
            header_auth_revision: stamp,
            decision: decision.into(),
            auth_revision: accounts.revision(),
            auth_enabled: accounts.is_enabled(),
            compacted: 0,
            kv_revision: self.model.kv_revision(),
            digest: self.digest,
            tokens: Box::default(),
            lease: None,
        });
    }

    /// Makes a member apply all entries up to `index`.
    pub(super) fn catch_up(&mut self, member: u64, index: u64, recorder: &mut Recorder) {
        let first = self.index + 1 - self.log.len() as u64;
        let applied = &mut self.applied[member_index(member)];
        while *applied < index {
            *applied += 1;
            let at = usize::try_from(*applied - first)
                .expect("an offset into the in-memory log fits in usize");
            recorder.push(What::Applied(Box::new(Applied {
                member,
                ..self.log[at].clone()
            })));
        }
    }

    /// Occasionally lets a random member catch up, limits every member's lag to `LAG_MAX`, and drops the entries that
    /// all have applied.
    pub(super) fn advance_members(&mut self, recorder: &mut Recorder, rng: &mut Rng) {
        if rng.chance(20) {
            self.catch_up(rng.between(1, MEMBERS), self.index, recorder);
        }
        for member in 1..=MEMBERS {
            let least = self.index.saturating_sub(LAG_MAX);
            self.catch_up(member, least, recorder);
        }
        let everywhere = self.applied.iter().min().copied().unwrap_or(0);
        while self
            .log
            .front()
            .is_some_and(|entry| entry.index <= everywhere)
        {
            self.log.pop_front();
        }
    }
}

/// Converts a member's number to an index into per-member vectors.
fn member_index(member: u64) -> usize {
    usize::try_from(member - 1).expect("a member number fits in usize")
}

/// Returns the operation's tag in the history file format.
fn kind(op: &Op) -> &'static str {
    match op {
        Op::Put { .. } => "put",
        Op::Delete { .. } => "delete",
        Op::Txn { .. } => "txn",
        Op::AuthEnable {} => "auth-enable",
        Op::UserAdd { .. } => "user-add",
        Op::UserDelete { .. } => "user-delete",
        Op::ChangePassword { .. } => "change-password",
        Op::GrantRole { .. } => "grant-role",
        Op::RevokeRole { .. } => "revoke-role",
        Op::RoleAdd { .. } => "role-add",
        Op::RoleDelete { .. } => "role-delete",
        Op::GrantPermission { .. } => "grant-permission",
        Op::RevokePermission { .. } => "revoke-permission",
        _ => unreachable!("the workload proposes nothing else"),
    }
}
