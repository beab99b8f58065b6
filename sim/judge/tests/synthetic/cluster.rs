//! The fake cluster: a single log, the model's state after each recent entry, and members that apply the log with a
//! lag, pause and restart.

use super::options::HistoryGeneratorOptions;
use super::recorder::{MEMBERS, SyntheticHistoryRecorder};
use crate::model::ReferenceModel;
use crate::record::{EntryAppliedEvent, HistoryEventKind, RefreshedOrExpiredToken};
use crate::support::random::Rng;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of entries that a member applies again after a restart.
const REAPPLIED_MAX: u64 = 2;

pub(super) struct FakeCluster<'a> {
    pub(super) options: &'a HistoryGeneratorOptions,
    pub(super) recorder: SyntheticHistoryRecorder,
    /// Random number generator for events inside the cluster. It is separate from the clients' generator, so that those
    /// events do not change the clients' random choices.
    pub(super) rng: Rng,
    /// State of the reference model after the last log entry.
    pub(super) model: ReferenceModel,
    /// Index of the last log entry.
    pub(super) index: u64,
    /// Whether the fake cluster will wrongly accept the next put that it should reject. This deliberately adds a
    /// violation to the history. A put whose response is lost is never chosen for this.
    pub(super) accepts_next_put: bool,
    /// The most recent log entries, starting with the oldest entry that a member may still need. Each entry is paired
    /// with the model's state after that entry.
    log: VecDeque<(EntryAppliedEvent, ReferenceModel)>,
    /// The applied index of each member, keyed by member number.
    applied: BTreeMap<u64, u64>,
    /// Paused members, which apply no new log entries.
    paused: BTreeSet<u64>,
    /// The request id that each member used most recently, keyed by member number.
    request_ids: BTreeMap<u64, u64>,
    /// The time at which each token was last refreshed, in microseconds. The map's key is the call number of the login
    /// that issued the token.
    ///
    /// A refresh counts from the moment when the first member applied its log entry. A token has no entry in the map if
    /// that moment is unknown.
    refreshed_us: BTreeMap<u64, u64>,
    digest: u64,
}

impl<'a> FakeCluster<'a> {
    /// Starts a fake cluster of three members with no data. Each member then applies the first log entry, which is the
    /// empty entry that a new raft leader appends.
    pub(super) fn start(options: &'a HistoryGeneratorOptions, mut rng: Rng) -> FakeCluster<'a> {
        let mut cluster = FakeCluster {
            options,
            recorder: SyntheticHistoryRecorder::new(options.is_client_only),
            model: options
                .token_rules
                .map_or_else(ReferenceModel::default, ReferenceModel::with_rules),
            index: 0,
            accepts_next_put: false,
            log: VecDeque::new(),
            applied: (1..=MEMBERS).map(|member| (member, 0)).collect(),
            paused: BTreeSet::new(),
            // As in the server, request ids start at a random number chosen at boot.
            request_ids: (1..=MEMBERS).map(|id| (id, rng.next_u64() >> 1)).collect(),
            refreshed_us: BTreeMap::new(),
            digest: 0,
            rng,
        };
        for member in 1..=MEMBERS {
            cluster
                .recorder
                .push(HistoryEventKind::Started { member, index: 0 });
        }
        cluster.recorder.push(HistoryEventKind::Role {
            member: 1,
            term: 1,
            leader: true,
        });
        cluster.append(cluster.entry(0, "", "ok"));
        cluster.resume_all();
        cluster
    }

    /// Ends the run. Makes every member apply the whole log, records each member's final state, and returns the
    /// recorder.
    pub(super) fn stop(mut self) -> SyntheticHistoryRecorder {
        if !self.options.leaves_calls_open {
            self.recorder.push(HistoryEventKind::Healed);
        }
        self.resume_all();
        for member in 1..=MEMBERS {
            self.recorder.push(HistoryEventKind::Probe {
                member,
                index: self.index,
                kv_hash: 1,
                auth_hash: 2,
                digest: self.digest,
            });
        }
        self.recorder
    }

    pub(super) fn next_request_id(&mut self, member: u64) -> u64 {
        let last = self.request_ids.entry(member).or_default();
        *last += 1;
        *last
    }

    /// Builds the `EntryAppliedEvent` record for the next log entry. The record's `user` field is left empty.
    ///
    /// The caller must first execute the entry on `self.model`, because the record copies the auth revision and the
    /// key-value revision from that model.
    pub(super) fn entry(&self, request_id: u64, kind: &str, decision: &str) -> EntryAppliedEvent {
        let index = self.index + 1;
        EntryAppliedEvent {
            member: 0,
            index,
            term: 1,
            request_id,
            kind: kind.into(),
            user: "".into(),
            header_auth_revision: 0,
            decision: decision.into(),
            auth_revision: self.model.accounts().revision(),
            auth_enabled: self.model.accounts().is_enabled(),
            compacted: 0,
            kv_revision: self.model.kv_revision(),
            digest: (self.digest ^ request_id ^ index).wrapping_mul(0x9e37_79b9_7f4a_7c15),
            tokens: Box::default(),
            lease: None,
            since_0_10: false,
            deleted_role: "".into(),
        }
    }

    /// Appends `entry` to the log and commits it. Each member that now lags by more than `lag_max` entries applies the
    /// excess entries. Old entries that no member needs any more are then removed from the log.
    pub(super) fn append(&mut self, entry: EntryAppliedEvent) {
        (self.index, self.digest) = (entry.index, entry.digest);
        self.log.push_back((entry, self.model.clone()));
        for member in 1..=MEMBERS {
            self.catch_up(member, self.index.saturating_sub(self.options.lag_max));
        }
        let slowest = self.applied.values().min().copied().unwrap_or(0);
        while self.log[0].0.index + REAPPLIED_MAX < slowest {
            self.log.pop_front();
        }
    }

    fn log_at(&self, index: u64) -> &(EntryAppliedEvent, ReferenceModel) {
        let offset = usize::try_from(index - self.log[0].0.index);
        &self.log[offset.expect("an offset into the in-memory log fits in usize")]
    }

    /// Returns a member's applied index, and its state at that index.
    pub(super) fn applied_state(&self, member: u64) -> (u64, &ReferenceModel) {
        let index = self.applied[&member];
        (index, &self.log_at(index).1)
    }

    /// Makes `member` apply all log entries up to `index`. A paused member applies nothing. Returns whether the
    /// member's applied index is now at least `index`.
    pub(super) fn catch_up(&mut self, member: u64, index: u64) -> bool {
        if !self.paused.contains(&member) {
            self.apply_until(member, index);
        }
        self.applied[&member] >= index
    }

    fn apply_until(&mut self, member: u64, index: u64) {
        for next in self.applied[&member] + 1..=index {
            let entry = self.log_at(next).0.clone();
            let applied = Box::new(EntryAppliedEvent { member, ..entry });
            self.recorder.push(HistoryEventKind::Applied(applied));
            self.applied.insert(member, next);
        }
    }

    /// Pauses a running member, or resumes a paused one.
    pub(super) fn toggle_pause(&mut self, member: u64) {
        if self.paused.remove(&member) {
            self.apply_until(member, self.index);
        } else {
            self.paused.insert(member);
        }
    }

    /// Resumes all paused members, and makes every member apply the whole log.
    pub(super) fn resume_all(&mut self) {
        self.paused.clear();
        for member in 1..=MEMBERS {
            self.apply_until(member, self.index);
        }
    }

    /// Restarts a member. As after a crash, the member may lose the last few entries that it had applied. The member
    /// then applies all entries from that point to the end of the log.
    pub(super) fn restart(&mut self, member: u64) {
        let reapplied = self.rng.between(0, REAPPLIED_MAX);
        let index = self.applied[&member].saturating_sub(reapplied);
        self.recorder
            .push(HistoryEventKind::Started { member, index });
        self.applied.insert(member, index);
        self.apply_until(member, self.index);
    }

    /// Commits either a `token-refresh` or a `token-expire` log entry, chosen at random. `login` is the call number of
    /// the login that issued the token.
    ///
    /// The token never expires too early. If its lifetime is not over yet, a `token-expire` entry is made to look as if
    /// it had been proposed before the token's last refresh. Such an entry has no effect.
    pub(super) fn commit_token_entry(&mut self, login: u64) {
        let token = self.model.token(login).expect("the login issued a token");
        let (login_index, refreshes) = (token.index, token.refreshes);
        let now_us = self.recorder.now_us;
        let due_after_us = self.options.token_rules.unwrap_or_default().ttl_ms * 1000 * 5 / 4;
        let refreshed_us = self.refreshed_us.get(&login);
        let is_due = refreshed_us.is_some_and(|at| now_us > at + due_after_us);
        let expiry_count = match self.rng.below(10) {
            0..3 if refreshes > 0 => Some(refreshes - 1),
            3..9 if is_due => Some(refreshes),
            _ => None,
        };
        let notes = [RefreshedOrExpiredToken {
            login_index,
            refresh_count: expiry_count.unwrap_or(0),
        }];
        let kind = if expiry_count.is_some() {
            self.model.expire(self.index + 1, &notes);
            "token-expire"
        } else {
            self.model.refresh(self.index + 1, &notes);
            "token-refresh"
        };
        let request_id = self.next_request_id(1);
        self.append(EntryAppliedEvent {
            tokens: notes.into(),
            ..self.entry(request_id, kind, "ok")
        });
        if expiry_count.is_none() {
            // The time of a refresh is known only if some member applies the entry at once.
            if self.applied.values().any(|index| *index == self.index) {
                self.refreshed_us.insert(login, now_us);
            } else {
                self.refreshed_us.remove(&login);
            }
        }
    }
}
