//! Lease expiry. The leader proposes the expiry of each lease that is not renewed in time. When that log entry is
//! applied, the state machine ignores it if the lease has been renewed in the meantime.
//!
//! A new leader continues the countdown, or frequent elections would keep a lease alive for ever. Clients could not renew
//! their leases while there was no leader, so it gives each at least a minute or its full TTL, whichever is less. A lease
//! gets that only once between two renewals, and after that only the time without a leader. The leader
//! records the remaining time of long leases in the log, so that a restart does not reset them either.

pub(in crate::node) mod deadlines;
mod grace;
pub(in crate::node) mod report;

use crate::config::Config;
use crate::node::log::RaftLogStore;
use crate::node::proposal::internal::{
    InternalProposalHandle, InternalProposalStatus, InternalProposer,
};
use crate::node::proposal::{Proposal, RequestIdGenerator};
use crate::platform::Clock;
use crate::state::v2::{self, V2State};
use crate::state::{LeaseGrant, LeaseRecord, Op, State};
use crate::wire::entry;
use deadlines::{ExpiredLease, LeaseDeadlines};
use grace::BusyPeriods;
use raft::eraftpb::{Entry, Message};
use raft::{GetEntriesContext, RawNode};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};

/// Maximum number of lease expiry proposals that may be pending at the same time. If more leases have expired, they
/// wait for the next tick.
const EXPIRIES_MAX: usize = 1000;

/// Interval between checkpoints of a lease's remaining TTL (etcd's `--experimental-lease-checkpoint-interval`). A
/// restart extends a lease by at most this time.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(300);

/// Maximum number of leases whose remaining TTL is recorded in one log entry (a lease checkpoint).
const CHECKPOINTS_MAX: usize = 1000;

/// Size of the unapplied entries above which a checkpoint waits, because it must read all of them.
const UNAPPLIED_BYTES_MAX: u64 = 8 << 20;

/// The lease deadlines, measured on this member's clock. The event loop updates them, and the request handlers read
/// them.
#[derive(Debug)]
pub(in crate::node) struct SharedLeaseDeadlines {
    clock: Clock,
    deadlines: Mutex<LeaseDeadlines>,
    set_late: Notify,
    /// Held while the peers are asked for their deadlines.
    pub(in crate::node) correction: Semaphore,
}

impl SharedLeaseDeadlines {
    pub(in crate::node) fn new(clock: Clock, state: &State) -> SharedLeaseDeadlines {
        let applied = state.meta().applied_index;
        let deadlines = Mutex::new(LeaseDeadlines::restore(
            clock.mono(),
            state.leases(),
            applied,
        ));
        let set_late = Notify::new();
        set_late.notify_one();
        SharedLeaseDeadlines {
            clock,
            deadlines,
            set_late,
            correction: Semaphore::new(1),
        }
    }

    /// Returns the granted TTL of lease `id` in seconds and its remaining time by this member's clock, or `None` if the
    /// lease is unknown.
    pub(in crate::node) fn ttl_and_remaining_time(&self, id: i64) -> Option<(i64, Duration)> {
        let deadlines = self.deadlines();
        let left = deadlines.remaining_time(self.clock.mono(), id)?;
        Some((deadlines.get(id)?.record.ttl, left))
    }

    fn deadlines(&self) -> MutexGuard<'_, LeaseDeadlines> {
        // Poisoning is ignored: only an allocation failure can panic in the middle of an update.
        self.deadlines
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Expires leases while this member is the leader, by proposing log entries. It also proposes two related kinds of
/// entries: checkpoints of the remaining TTL of leases, and the deletion of expired keys of etcd's v2 API.
pub(in crate::node) struct LeaseExpirer {
    clock: Arc<SharedLeaseDeadlines>,
    proposer: InternalProposer,
    /// The raft election timeout. It serves as an estimate of the time that a client needs to find a new leader before
    /// the client can renew its lease.
    election_timeout: Duration,
    /// Whether a new leader gives leases only one election timeout (`--experimental-enable-lease-checkpoint`).
    skips_grace: bool,
    /// Term in which this member is the leader; `None` if it is not.
    leader_term: Option<u64>,
    /// The proposals to expire a lease that have not been applied yet, by lease id.
    expiries: BTreeMap<i64, (ExpiredLease, InternalProposalHandle)>,
    /// Log index that must be applied before the next checkpoint.
    checkpoint_index: u64,
    /// A renewal up to this index may have been applied long after it was made: it was in the log at the start, or this
    /// member lagged behind when it was committed.
    late_index: u64,
    /// Pending proposal to expire keys of the v2 API. Such keys have their own expiry times instead of leases.
    v2_expiry: Option<InternalProposalHandle>,
    busy_periods: BusyPeriods,
    last_tick: Duration,
    /// The latest term in which this member has had a leader, and the last time at which it had.
    last_led: (u64, Duration),
    /// Time without a leader that the leases have not got yet.
    without_leader: Duration,
}

impl LeaseExpirer {
    pub(in crate::node) fn new(
        config: &Config,
        skips_grace: bool,
        log_end_at_start: u64,
        clock: &Arc<SharedLeaseDeadlines>,
        request_ids: &Arc<RequestIdGenerator>,
    ) -> LeaseExpirer {
        LeaseExpirer {
            clock: Arc::clone(clock),
            proposer: InternalProposer::new(config, request_ids),
            election_timeout: config.election,
            skips_grace,
            leader_term: None,
            expiries: BTreeMap::new(),
            checkpoint_index: 0,
            late_index: log_end_at_start,
            v2_expiry: None,
            busy_periods: BusyPeriods::new(
                config.heartbeat,
                config.election,
                config.request_timeout(),
            ),
            last_tick: Duration::ZERO,
            last_led: (0, Duration::ZERO),
            without_leader: Duration::ZERO,
        }
    }

    /// Records the term in which this member is the leader. `None` means that it is not the leader. After becoming the
    /// leader, the member waits for at least one election timeout before it expires any lease. This gives clients time
    /// to find the new leader and renew their leases.
    pub(in crate::node) fn set_leader_term(&mut self, term: Option<u64>) {
        if self.leader_term == term {
            return;
        }
        self.leader_term = term;
        self.expiries.clear();
        (self.checkpoint_index, self.v2_expiry) = (0, None);
        if let Some(term) = term {
            self.leader_seen(term);
            self.extend_leases(None);
            let earliest = self.clock.clock.mono() + self.election_timeout;
            self.clock.deadlines().postpone_until(earliest);
        }
    }

    /// Records that the leader of `term`, which may be this member, is alive.
    pub(in crate::node) fn leader_seen(&mut self, term: u64) {
        let now = self.clock.clock.mono();
        let (earlier_term, seen) = std::mem::replace(&mut self.last_led, (term, now));
        if earlier_term != term && earlier_term != 0 {
            self.without_leader += now.saturating_sub(seen);
        }
    }

    /// Gives every lease the grace of a new leader, if this member is a follower. Call this when the entries at `indexes`,
    /// which the member has applied, include the first one of a new raft term. Its index is `start`, or 0 in a snapshot.
    ///
    /// The new leader extends its lease deadlines in the same way. A follower must match it, because a follower that
    /// does not lag answers LeaseTimeToLive from its own deadlines.
    pub(in crate::node) fn term_began(&mut self, indexes: RangeInclusive<u64>, start: u64) {
        if self.leader_term.is_none() {
            self.extend_leases((*indexes.start() <= self.late_index).then_some(*indexes.end()));
        }
        self.clock.deadlines().term_start_index = start;
    }

    pub(in crate::node) fn is_idle(&self) -> bool {
        self.expiries.is_empty()
    }

    /// Asserts that exactly the leases of `state` have deadlines, and that only a leader expires any.
    pub(in crate::node) fn assert_tracks(&self, state: &State) {
        assert!(
            self.clock.deadlines().records().eq(state.leases()),
            "the deadlines must be those of the state's leases"
        );
        assert!(
            self.leader_term.is_some() || self.is_idle() && self.v2_expiry.is_none(),
            "only a leader expires leases and keys"
        );
        assert!(
            self.checkpoint_index == 0 || self.leader_term.is_some(),
            "only a leader writes checkpoints"
        );
    }

    fn extend_leases(&mut self, set_late_at: Option<u64>) {
        let without_leader = std::mem::take(&mut self.without_leader);
        if !self.skips_grace {
            let now = self.clock.clock.mono();
            let mut deadlines = self.clock.deadlines();
            deadlines.extend(now, without_leader, set_late_at);
            deadlines.election_term = self.last_led.0;
        }
        if set_late_at.is_some() {
            self.clock.set_late.notify_one();
        }
    }

    /// Updates the lease deadlines after the log has been applied up to `index`. `changes` lists each lease that the
    /// entries granted, changed or deleted.
    pub(in crate::node) fn applied(
        &mut self,
        changes: Vec<(i64, Option<LeaseRecord>)>,
        index: u64,
    ) {
        if changes.is_empty() {
            return;
        }
        let now = self.clock.clock.mono();
        let mut deadlines = self.clock.deadlines();
        for (id, record) in changes {
            let is_late = record.is_some_and(|record| record.renewed_index <= self.late_index);
            if is_late {
                self.clock.set_late.notify_one();
            }
            deadlines.applied(now, id, record, is_late.then_some(index));
            deadlines.follow_checkpoint(now, id, self.late_index);
        }
    }

    /// Records whether the leader, by its `append` message, has committed entries that this member has not received.
    pub(in crate::node) fn append_received(
        &mut self,
        append: &Message,
        raft: &RawNode<RaftLogStore>,
    ) {
        let log = &raft.raft.raft_log;
        // Entries of an earlier term after `append.index` may be about to be overwritten.
        let lags = append.commit > log.last_index()
            || (append.commit > append.index && log.last_term() < append.term);
        if lags {
            self.late_index = self.late_index.max(append.commit);
        }
    }

    /// Rebuilds all lease deadlines from `state`. Called after a snapshot has been installed and has replaced the
    /// previous state.
    pub(in crate::node) fn installed(&mut self, state: &State) {
        let (now, applied) = (self.clock.clock.mono(), state.meta().applied_index);
        *self.clock.deadlines() = LeaseDeadlines::restore(now, state.leases(), applied);
        self.late_index = self.late_index.max(applied);
        self.clock.set_late.notify_one();
    }

    /// Records that this member or a follower has been unable to process renewals for the last `duration`. Leases and
    /// v2 keys that became due in that time get one more election timeout, in which the waiting renewals arrive.
    pub(in crate::node) fn member_was_busy(&mut self, duration: Duration) {
        self.busy_periods.record(self.clock.clock.mono(), duration);
    }

    /// Returns the proposals that are due now. They expire leases, or keys of the v2 API.
    pub(in crate::node) fn tick(&mut self, state: &State) -> Vec<Proposal> {
        let now = self.clock.clock.mono();
        let last_tick = std::mem::replace(&mut self.last_tick, now);
        let mut cutoff = self.busy_periods.expiry_cutoff(now);
        // Renewals that arrived during a process pause or a slow sync are still in the queue.
        if last_tick + self.election_timeout < now {
            cutoff = cutoff.min(last_tick);
        }
        let Some(term) = self.leader_term else {
            return Vec::new();
        };
        self.leader_seen(term);
        let mut proposals = self.expire(cutoff);
        proposals.extend(self.expire_v2_keys(state.v2(), now - cutoff));
        assert!(
            proposals.len() <= self.expiries.len() + usize::from(self.v2_expiry.is_some()),
            "an expiry without a handle would never be sent"
        );
        proposals
    }

    /// Returns a proposal to delete those keys of etcd's v2 API that expired at least `delay` ago, or `None` if there
    /// are none. The expiry time of a v2 key is a wall-clock time.
    fn expire_v2_keys(&mut self, state: &V2State, delay: Duration) -> Option<Proposal> {
        let delay = i64::try_from(delay.as_nanos()).unwrap_or(i64::MAX);
        let cutoff = self.clock.clock.unix_nanos().saturating_sub(delay);
        if state.next_expiry().is_none_or(|end| end > cutoff) {
            return None;
        }
        if let Some(InternalProposalStatus::Pending) =
            self.v2_expiry.as_mut().map(InternalProposalHandle::status)
        {
            return None;
        }
        let (caller, op) = (v2::Caller::Decided, v2::Op::Expire(cutoff));
        let command = Box::new(v2::Command { caller, op });
        let (pending, proposal) = self.proposer.begin(Op::V2(command));
        self.v2_expiry = Some(pending);
        Some(proposal)
    }

    /// Returns proposals to expire the leases whose deadline is at or before `cutoff`.
    fn expire(&mut self, cutoff: Duration) -> Vec<Proposal> {
        let deadlines = self.clock.deadlines();
        self.expiries
            .retain(|_, (_, pending)| matches!(pending.status(), InternalProposalStatus::Pending));
        let free = EXPIRIES_MAX.saturating_sub(self.expiries.len());
        let not_proposed = |due: &ExpiredLease| {
            let proposed = self.expiries.get(&due.id);
            proposed.is_none_or(|(proposed, _)| proposed != due)
        };
        let due: Vec<ExpiredLease> = deadlines
            .due(cutoff)
            .filter(not_proposed)
            .take(free)
            .collect();
        drop(deadlines);
        due.into_iter()
            .map(|due| {
                let (pending, proposal) = self
                    .proposer
                    .begin(Op::LeaseExpire(due.id, due.renewed_index));
                self.expiries.insert(due.id, (due, pending));
                proposal
            })
            .collect()
    }

    /// Appends a checkpoint of the leases that need one, if this member is the leader.
    ///
    /// A checkpoint does not name the renewal from which it was computed, so it must not follow a later one in the log.
    /// It therefore bypasses the queue of proposals, and omits the leases that an unapplied entry grants or renews.
    pub(in crate::node) fn append_checkpoint(&mut self, raft: &mut RawNode<RaftLogStore>) {
        let log = &raft.raft.raft_log;
        if self.leader_term.is_none() || log.applied < self.checkpoint_index {
            return;
        }
        let deadlines = self.clock.deadlines();
        let due = deadlines.checkpoints(self.clock.clock.mono(), CHECKPOINT_INTERVAL);
        let mut due: Vec<_> = due.take(CHECKPOINTS_MAX).collect();
        drop(deadlines);
        if due.is_empty() {
            return;
        }
        let unapplied = log.entries(
            log.applied + 1,
            UNAPPLIED_BYTES_MAX,
            GetEntriesContext::empty(false),
        );
        let unapplied = unapplied.unwrap_or_default();
        let is_complete = log.applied + unapplied.len() as u64 == log.last_index();
        let restarted_lease = |entry: &Entry| match entry::decode(&entry.data).ok()?.op {
            Op::LeaseRenew(id) | Op::LeaseGrant(LeaseGrant { id, .. }) => Some(id),
            _ => None,
        };
        let restarted: BTreeSet<i64> = unapplied.iter().filter_map(restarted_lease).collect();
        due.retain(|(id, _)| !restarted.contains(id));
        if is_complete && !due.is_empty() {
            let (_, proposal) = self.proposer.begin(Op::LeaseCheckpoint(due));
            // If raft drops the entry, the leases are still due at a later tick.
            let _ = raft.propose(Vec::new(), proposal.entry.into());
        }
        self.checkpoint_index = raft.raft.raft_log.last_index();
    }
}
