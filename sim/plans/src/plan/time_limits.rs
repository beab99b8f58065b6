//! Derives the checker's time limits for Gatehouse from a plan's network, disks, load and tuning.

use super::cost::ENTRY_OVERHEAD_BYTES;
use super::{MirrorSpec, MovingClient, Plan, TIMEOUT_MS};
use gatehouse::tuning;
use gatehouse_judge::record::{Op, TimeLimits};
use std::collections::BTreeMap;

/// Time within which a member must serve requests again after a fault. It is scaled up in proportion if the election
/// timeout exceeds one second.
///
/// The slowest measured recovery took 3.0 s until the first write. That measurement used 20 seeds for each kind of
/// fault, with keepalive pings from both ends of each connection.
const RECOVERY_MS: u64 = 5_000;

/// `docs/auth.md`: by default, a member with users serves keys from a state that "was current within the last second".
const KEY_STALENESS_MS: u64 = 1_000;

/// Round trips of a recovery on a slow network: the members reconnect and elect a leader, the leader finds the end of a
/// follower's log, and a client connects, logs in and writes.
const RECOVERY_ROUND_TRIPS: u64 = 20;

/// Round trips in which a client connects, with TLS, and sends its call.
const CONNECT_ROUND_TRIPS: u64 = 4;

/// Round trips of an entry: to the leader, to a quorum, and back with the commit index.
const COMMIT_ROUND_TRIPS: u64 = 3;

/// `docs/moving.md`: each transaction of the mirror "takes two to seven round trips".
const COPY_ROUND_TRIPS: u64 = 7;

/// Syncs that one batch can need: those of the blob file, the journal, the audit log and the store.
const SYNCS_PER_BATCH: u64 = 4;

/// Longest sync of a disk whose speed the plan does not set.
const DEFAULT_SYNC_MS: u64 = 5;

/// Longest simulated time for hashing a password.
const HASH_MS: u64 = 120;

/// The initial flow-control window of HTTP/2.
const WINDOW_BYTES: u64 = 64 << 10;

/// Steps of a defragmentation that do not depend on the size of the store.
const DEFRAGMENT_STEPS: u64 = 16;

/// Passes of a defragmentation over the rows: those of a pending compaction, of the blob file and of the copy.
const DEFRAGMENT_PASSES: u64 = 8;

/// Time for one truncation of the blob file: the server's pause of 1 ms after it, and as much again as a margin.
const TRUNCATION_MS: u64 = 2;

/// Rows and bytes of an empty store and its backup.
const EMPTY_STORE: (u64, u64) = (16, 64 << 10);

/// Probability below which a series of lost segments counts as impossible.
const NEGLIGIBLE: f64 = 1e-8;

impl Plan {
    /// Returns the times that a correct Gatehouse may take in this plan.
    pub fn time_limits(&self) -> TimeLimits {
        let (trip_ms, syncs_ms, peak) = (self.trip_ms(), self.syncs_ms(), self.peak_work());
        // A batch applies the calls in flight, and takes a step of maintenance of twice that size.
        let batch_ms = syncs_ms + 3 * self.apply_ms(peak);
        let (extra_ms, backlog_ms) = (self.extra_round_trips() * trip_ms, self.backlog_ms());
        let unread_ms = self
            .located_steps()
            .filter_map(|(_, step)| step.when.unread_ms)
            .max();
        let mut timeouts_ms = Vec::from_iter(
            self.located_steps()
                .map(|(_, step)| step.when.timeout_ms.unwrap_or(TIMEOUT_MS)),
        );
        timeouts_ms.sort_unstable();

        let mut limits = TimeLimits::default();
        limits.delivery_ms = (trip_ms + extra_ms + batch_ms).saturating_add(unread_ms.unwrap_or(0));
        limits.commit_ms = 2 * self.cluster.heartbeat_ms
            + COMMIT_ROUND_TRIPS * (trip_ms + batch_ms)
            + extra_ms
            + backlog_ms;
        // A call can wait at a barrier before it proposes, and a slow follower can have the whole log to apply.
        limits.response_ms = CONNECT_ROUND_TRIPS * trip_ms
            + 2 * limits.commit_ms
            + 2 * self.apply_ms(self.total_work());
        limits.maintenance_ms = self.maintenance_ms(trip_ms, batch_ms);
        limits.copy_ms = self.copy_ms(|mirror| MovingClient::KEYS * mirror.clients.len() as u64);
        // A slow CPU is no excuse, because the leader waits for a member that applies a large deletion.
        limits.renewal_ms = limits
            .renewal_ms
            .max((CONNECT_ROUND_TRIPS + COMMIT_ROUND_TRIPS) * trip_ms + extra_ms + backlog_ms);
        limits.max_staleness_ms = self.cluster.staleness_bound_ms();
        limits.key_staleness_ms =
            (self.cluster.max_staleness_ms.is_none()).then_some(KEY_STALENESS_MS);
        limits.has_quota = self.cluster.quota_bytes.is_some();
        limits.may_lack_leader = self.unsuitable_setting().is_some();
        limits.recovery_ms = self.recovery_ms();
        (limits.election_ms, limits.hash_ms) = (self.cluster.election_ms, HASH_MS);
        limits.usual_timeout_ms = *timeouts_ms
            .get(timeouts_ms.len() / 2)
            .unwrap_or(&TIMEOUT_MS);
        limits.timeout_ms = timeouts_ms.into_iter().fold(TIMEOUT_MS, u64::min);
        limits
    }

    /// Returns the time that the plan's mirror may take to copy the given number of `keys`, or 0 without a mirror.
    pub fn copy_ms(&self, keys: impl FnOnce(&MirrorSpec) -> u64) -> u64 {
        self.mirror.as_ref().map_or(0, |mirror| {
            let transactions = keys(mirror).div_ceil(mirror.max_txn_ops.max(2) as u64 - 1);
            transactions * COPY_ROUND_TRIPS * (self.trip_ms() + self.backlog_ms())
        })
    }

    /// Returns the time that the mirror may take to read `keys` of `key_bytes` each, in pages of the size that the plan sets.
    /// A page needs one round trip to a member, and one between the members.
    pub fn page_reads_ms(&self, keys: u64, key_bytes: usize) -> u64 {
        let size = self.tuning.get("mirror_page_bytes");
        size.map_or(0, |size| keys / (size / key_bytes).max(1) as u64) * 2 * self.trip_ms()
    }

    /// Returns the time that the limits allow for one round trip.
    fn trip_ms(&self) -> u64 {
        self.round_trip_ms().max(2)
    }

    /// Returns the time that the limits allow for the disk syncs of one batch.
    fn syncs_ms(&self) -> u64 {
        SYNCS_PER_BATCH * self.sync_ms().max(DEFAULT_SYNC_MS)
    }

    /// Returns how often in a row the network can lose a segment.
    pub fn consecutive_losses(&self) -> u64 {
        let losses = (1..100).take_while(|count| self.network.loss.powi(*count) > NEGLIGIBLE);
        losses.count() as u64
    }

    /// Each lost segment costs a round trip, and so can each window of a response with all data.
    fn extra_round_trips(&self) -> u64 {
        self.consecutive_losses() + self.total_work().bytes / WINDOW_BYTES
    }

    /// Returns the time for which an entry can wait behind those of other calls, and of leases that expire together.
    fn backlog_ms(&self) -> u64 {
        // Behind heartbeats that fill the link, the queue has no bound.
        if !self.carries_heartbeats() {
            return self.limit_ms;
        }
        let grants = self.located_steps().filter_map(|(_, step)| match step.op {
            Op::LeaseGrant { lease, .. } => Some((lease, step.when.in_flight.unwrap_or(1))),
            _ => None,
        });
        let leases: u64 = BTreeMap::from_iter(grants).values().sum();
        let (entries, mut work) = (self.peak_calls() + leases, self.peak_work());
        work.bytes += leases * ENTRY_OVERHEAD_BYTES;
        // Only a limit that the plan sets earns more time, so this does not use `tuned`.
        let rounds = |limit| {
            self.tuning
                .get(limit)
                .map_or(0, |at_once| entries / (*at_once).max(1) as u64)
        };
        rounds("inflight_appends") * (self.trip_ms() + self.syncs_ms())
            + (rounds("events_per_wake") + rounds("apply_batch_bytes")) * self.syncs_ms()
            + 2 * self.transfer_ms(work)
    }

    /// Returns the time for defragmenting or downloading all data. Each step can wait for a batch.
    fn maintenance_ms(&self, trip_ms: u64, batch_ms: u64) -> Option<u64> {
        if self.mirror.is_some() || self.greedy.is_some() {
            return None;
        }
        let mut work = self.total_work();
        work.rows += EMPTY_STORE.0;
        // The rows of the log and of the keys each have a copy of a value.
        let bytes = EMPTY_STORE.1 + 2 * work.bytes;
        let truncations =
            (bytes + self.tuned("blob_growth_bytes")) / self.tuned("blob_truncation_bytes");
        let defragment_ms = self.defragment_steps() * batch_ms
            + DEFRAGMENT_PASSES * self.apply_ms(work)
            + truncations * TRUNCATION_MS;
        // A call first waits for a defragmentation that is running.
        Some(2 * defragment_ms + bytes / WINDOW_BYTES * 2 * trip_ms)
    }

    /// Returns the number of syncs that one defragmentation of all data may take.
    pub fn defragment_syncs(&self) -> u64 {
        SYNCS_PER_BATCH * self.defragment_steps()
    }

    fn defragment_steps(&self) -> u64 {
        let mut work = self.total_work();
        work.rows += EMPTY_STORE.0;
        let steps = |limit: &str| {
            let total = match limit.ends_with("_bytes") {
                true => work.bytes,
                false => work.rows,
            };
            work.rows.min(total / self.tuned(limit))
        };
        let limits = [
            "compaction_step_rows",
            "truncation_step_entries",
            "defragment_move_rows",
            "defragment_move_bytes",
            "defragment_copy_rows",
            "defragment_copy_bytes",
        ];
        DEFRAGMENT_STEPS + 2 * limits.map(steps).iter().sum::<u64>()
    }

    /// Returns the tuning value `name` in this plan.
    fn tuned(&self, name: &str) -> u64 {
        let tunable = tuning::ALL.iter().find(|it| it.name == name);
        let default = tunable.expect("the name is that of a tuning value").default;
        (*self.tuning.get(name).unwrap_or(&default)).max(1) as u64
    }

    fn recovery_ms(&self) -> u64 {
        // The constant already covers the round trips of a local network.
        let is_slow = u64::from(self.long_round_trip_ms().is_some());
        let trip_ms = self.sync_ms() + is_slow * self.round_trip_ms();
        // In the worst case a member must fetch all data as a snapshot, at one round trip per part, then apply and
        // compact it.
        let work = self.total_work();
        let parts = is_slow * work.bytes / self.cluster.snapshot_part_bytes.max(1) as u64;
        let catch_up_ms = 2 * self.transfer_ms(work) + 3 * self.apply_ms(work) + parts * trip_ms;
        RECOVERY_MS.max(RECOVERY_MS * self.cluster.election_ms / 1_000)
            + RECOVERY_ROUND_TRIPS * trip_ms
            + catch_up_ms
    }

    /// Returns the number of calls that the clients can have in flight together.
    fn peak_calls(&self) -> u64 {
        let calls = self.clients.iter().map(|client| {
            let in_flight = super::batches(&client.steps)
                .map(|batch| batch.iter().map(|it| it.when.in_flight.unwrap_or(1)).sum());
            in_flight.max().unwrap_or(1) * client.copies.unwrap_or(1)
        });
        calls.chain(self.mirror.as_ref().map(mirrored_keys)).sum()
    }
}

fn mirrored_keys(mirror: &MirrorSpec) -> u64 {
    let keys = |client: &MovingClient| MovingClient::KEYS + client.held_leases.unwrap_or(0);
    mirror.clients.iter().map(keys).sum()
}
