//! Lease expiry. The leader proposes the expiry of leases that are not renewed, and apply decides whether a renewal
//! came first. The leader also checkpoints the remaining time of long leases in the log, so that a restart does not
//! reset them to their full TTL.

pub(in crate::node) mod times;

use crate::config::Config;
use crate::node::proposal::errand::{Errand, Errands, Fate};
use crate::node::proposal::{Proposal, RequestIds};
use crate::platform::Clock;
use crate::state::v2::{self, V2};
use crate::state::{LeaseRecord, Op, State};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use times::{Due, Times};

/// Maximum number of lease expiries in flight. Further expiries wait for the next tick.
const EXPIRIES_MAX: usize = 1000;

/// Maximum time that a restart can add to a lease: etcd's `--experimental-lease-checkpoint-interval`.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(300);

/// Maximum number of leases in one checkpoint entry.
const CHECKPOINTS_MAX: usize = 1000;

/// Lease deadlines on this member's clock. The event loop updates them and calls read them.
#[derive(Debug)]
pub(in crate::node) struct LeaseClock {
    clock: Clock,
    times: Mutex<Times>,
}

impl LeaseClock {
    pub(in crate::node) fn new(clock: Clock, state: &State) -> LeaseClock {
        let times = Mutex::new(Times::restore(clock.mono(), state.leases()));
        LeaseClock { clock, times }
    }

    /// Returns the remaining time of lease `id` by this member's clock, or `None` if the lease is unknown.
    pub(in crate::node) fn left(&self, id: i64) -> Option<Duration> {
        self.times().left(self.clock.mono(), id)
    }

    fn times(&self) -> MutexGuard<'_, Times> {
        // Poisoning is ignored: only an allocation failure can panic in the middle of an update.
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Proposes lease expiries, lease checkpoints and the expiry of v2 keys while this member is the leader.
pub(in crate::node) struct LeaseKeeper {
    clock: Arc<LeaseClock>,
    errands: Errands,
    /// Election timeout: the time that a client may need to find a new leader before it can renew.
    election: Duration,
    /// Term in which this member is the leader; `None` if it is not.
    leads: Option<u64>,
    /// Pending expiry proposals, by lease id.
    expiries: BTreeMap<i64, (Due, Errand)>,
    checkpoint: Option<Errand>,
    /// Pending proposal to expire v2 keys, which carry their own expiry times.
    keys: Option<Errand>,
    looked: Duration,
}

impl LeaseKeeper {
    pub(in crate::node) fn new(
        config: &Config,
        clock: &Arc<LeaseClock>,
        request_ids: &Arc<RequestIds>,
    ) -> LeaseKeeper {
        LeaseKeeper {
            clock: Arc::clone(clock),
            errands: Errands::new(config, request_ids),
            election: config.election,
            leads: None,
            expiries: BTreeMap::new(),
            checkpoint: None,
            keys: None,
            looked: Duration::ZERO,
        }
    }

    /// Records the term in which this member is the leader, or `None` if it is not. A new leader expires no lease for
    /// one election timeout, so that clients can find it and renew.
    pub(in crate::node) fn lead(&mut self, term: Option<u64>) {
        if self.leads == term {
            return;
        }
        self.leads = term;
        self.expiries.clear();
        (self.checkpoint, self.keys) = (None, None);
        if term.is_some() {
            let earliest = self.clock.clock.mono() + self.election;
            self.clock.times().put_off(earliest);
        }
    }

    /// Updates the deadlines after applied entries have changed leases.
    pub(in crate::node) fn applied(&mut self, changes: Vec<(i64, Option<LeaseRecord>)>) {
        if changes.is_empty() {
            return;
        }
        let now = self.clock.clock.mono();
        let mut times = self.clock.times();
        for (id, record) in changes {
            times.applied(now, id, record);
        }
    }

    /// Rebuilds the deadlines after a snapshot has replaced the state.
    pub(in crate::node) fn installed(&mut self, state: &State) {
        let now = self.clock.clock.mono();
        *self.clock.times() = Times::restore(now, state.leases());
    }

    /// Returns the expiry and checkpoint proposals that are due.
    pub(in crate::node) fn tick(&mut self, state: &State) -> Vec<Proposal> {
        let now = self.clock.clock.mono();
        // After a process pause, skip one tick to first handle the renewals that arrived meanwhile.
        let stood_still = self.looked + self.election < now;
        self.looked = now;
        if self.leads.is_none() || stood_still {
            return Vec::new();
        }
        let mut proposals = self.expire(now);
        proposals.extend(self.note(now));
        proposals.extend(self.end_keys(state.v2()));
        proposals
    }

    /// Proposes the expiry of the v2 keys that are due. Their expiry times are wall-clock times.
    fn end_keys(&mut self, state: &V2) -> Option<Proposal> {
        let now = self.clock.clock.unix_nanos();
        if state.next_end().is_none_or(|end| end > now) {
            return None;
        }
        if let Some(Fate::Unknown) = self.keys.as_mut().map(Errand::fate) {
            return None;
        }
        let (caller, op) = (v2::Caller::Decided, v2::Op::Expire(now));
        let command = Box::new(v2::Command { caller, op });
        let (errand, proposal) = self.errands.begin(Op::V2(command));
        self.keys = Some(errand);
        Some(proposal)
    }

    fn expire(&mut self, now: Duration) -> Vec<Proposal> {
        let times = self.clock.times();
        self.expiries
            .retain(|_, (_, errand)| matches!(errand.fate(), Fate::Unknown));
        let free = EXPIRIES_MAX.saturating_sub(self.expiries.len());
        let unasked = |due: &Due| {
            let asked = self.expiries.get(&due.id);
            asked.is_none_or(|(asked, _)| asked != due)
        };
        let due: Vec<Due> = times.due(now).filter(unasked).take(free).collect();
        drop(times);
        due.into_iter()
            .map(|due| {
                let (errand, proposal) = self
                    .errands
                    .begin(Op::LeaseExpire(due.id, due.renewed_index));
                self.expiries.insert(due.id, (due, errand));
                proposal
            })
            .collect()
    }

    fn note(&mut self, now: Duration) -> Option<Proposal> {
        if let Some(Fate::Unknown) = self.checkpoint.as_mut().map(Errand::fate) {
            return None;
        }
        self.checkpoint = None;
        let times = self.clock.times();
        let left = times.checkpoints(now, CHECKPOINT_INTERVAL);
        let left: Vec<_> = left.take(CHECKPOINTS_MAX).collect();
        drop(times);
        if left.is_empty() {
            return None;
        }
        let (errand, proposal) = self.errands.begin(Op::LeaseCheckpoint(left));
        self.checkpoint = Some(errand);
        Some(proposal)
    }
}
