//! Estimates how long a plan's work takes on its network, disks and CPUs, and decides whether the plan describes a
//! healthy cluster. A healthy cluster may be slow, but has no faults and is configured as "Slow networks and disks" in
//! `docs/running.md` recommends.

use super::{DelayWindow, FaultKind, Plan, PlanStep};
use gatehouse_judge::record::operations::leaf_ops;
use gatehouse_judge::record::{Op, V2Ask};

/// Overhead of one log entry and its raft messages, in bytes, not counting the entry's keys and values. The estimate
/// errs on the high side.
pub(super) const ENTRY_OVERHEAD_BYTES: u64 = 200;

/// Number of database rows that a simulated member processes in one step of a compaction, if the member has no other
/// work.
const COMPACTION_STEP_ROWS: u64 = 8;

/// Number of deleted keys from which a simulated member keeps sending heartbeats during the deletion.
const LARGE_DELETION_KEYS: u64 = 8;

/// Queueing delay per round trip on a network with limited bandwidth, in milliseconds. Packets wait this long behind
/// those of other connections.
const QUEUEING_MS: u64 = 40;

/// Lowest bandwidth at which the cluster is required to keep its leader and serve every call. The unit is bits per
/// heartbeat interval, on each network link between members.
const BITS_PER_HEARTBEAT_MIN: u64 = 12_800;

/// Highest mean round-trip time at which a network counts as local, in milliseconds.
const LOCAL_ROUND_TRIP_MS: u64 = 100;

/// An estimate of the network bytes and database rows that a cluster must process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NetworkAndDiskLoadEstimate {
    /// Bytes sent from the leader to each follower.
    pub bytes: u64,
    /// Number of database rows that each member writes.
    pub rows: u64,
}

impl NetworkAndDiskLoadEstimate {
    /// `kept_bytes` is the size of the value that a put with `ignore_value` stores again.
    fn of(op: &Op, kept_bytes: usize) -> NetworkAndDiskLoadEstimate {
        let bytes = match op {
            Op::Put { key, options, .. } if options.ignore_value => key.len() + kept_bytes,
            Op::Txn {
                success, failure, ..
            } => {
                let inner = success
                    .iter()
                    .chain(failure)
                    .map(|op| NetworkAndDiskLoadEstimate::of(op, kept_bytes));
                return inner.fold(
                    NetworkAndDiskLoadEstimate::default(),
                    NetworkAndDiskLoadEstimate::plus,
                );
            }
            _ => written_bytes(op),
        };
        let bytes = bytes as u64 + ENTRY_OVERHEAD_BYTES;
        NetworkAndDiskLoadEstimate { bytes, rows: 1 }
    }

    fn plus(self, other: NetworkAndDiskLoadEstimate) -> NetworkAndDiskLoadEstimate {
        NetworkAndDiskLoadEstimate {
            bytes: self.bytes + other.bytes,
            rows: self.rows + other.rows,
        }
    }

    fn times(self, count: u64) -> NetworkAndDiskLoadEstimate {
        NetworkAndDiskLoadEstimate {
            bytes: self.bytes * count,
            rows: self.rows * count,
        }
    }

    fn max(self, other: NetworkAndDiskLoadEstimate) -> NetworkAndDiskLoadEstimate {
        NetworkAndDiskLoadEstimate {
            bytes: self.bytes.max(other.bytes),
            rows: self.rows.max(other.rows),
        }
    }
}

impl Plan {
    /// Returns the longest round-trip time, including queueing, in milliseconds.
    pub fn round_trip_ms(&self) -> u64 {
        let queueing = self.network.bandwidth_kbit.map_or(0, |_| QUEUEING_MS);
        2 * self.network.latency_ms.high + queueing
    }

    /// Returns the mean round-trip time of the plan's network, in milliseconds. Returns `None` if that time is so short
    /// that the network counts as local.
    pub fn long_round_trip_ms(&self) -> Option<u64> {
        let latency = self.network.latency_ms;
        Some(latency.low + latency.high).filter(|ms| *ms > LOCAL_ROUND_TRIP_MS)
    }

    /// Returns the upper end of the plan's range for the duration of a disk sync, in milliseconds. Returns 0 if the
    /// plan does not set that range.
    pub fn sync_ms(&self) -> u64 {
        self.cluster.sync_ms.map_or(0, |span| span.high)
    }

    /// Returns the time after which a member gives up on a request, in milliseconds. It depends on the plan's election
    /// timeout.
    pub fn request_timeout_ms(&self) -> u64 {
        5_000 + 2 * self.cluster.election_ms
    }

    /// Returns an estimate of the bytes and database rows that the set-up and all clients cause the cluster to process.
    pub(crate) fn total_work(&self) -> NetworkAndDiskLoadEstimate {
        let clients = self.clients.iter().flat_map(|client| {
            let copies = client.copies.unwrap_or(1);
            client.steps.iter().map(move |step| (step, copies))
        });
        let steps = self.setup.iter().map(|step| (step, 1)).chain(clients);
        let kept_bytes = self.largest_write_bytes();
        let work = steps.map(|(step, copies)| {
            NetworkAndDiskLoadEstimate::of(&step.op, kept_bytes).times(step.calls() * copies)
        });
        work.fold(
            NetworkAndDiskLoadEstimate::default(),
            NetworkAndDiskLoadEstimate::plus,
        )
    }

    /// Returns the time needed to send the bytes of `work` from one member to another, in milliseconds.
    pub(crate) fn transfer_ms(&self, work: NetworkAndDiskLoadEstimate) -> u64 {
        let bandwidth = self.network.bandwidth_kbit;
        bandwidth.map_or(0, |kbit| (work.bytes * 8).div_ceil(kbit))
    }

    /// Returns the time that the slowest member needs to apply `work`, in milliseconds.
    pub(crate) fn apply_ms(&self, work: NetworkAndDiskLoadEstimate) -> u64 {
        let row_us = self.cluster.row_us.map_or(0, |span| span.high);
        (work.rows * row_us).div_ceil(1_000)
    }

    /// Returns the shortest election timeout that is safe for the speed of the plan's network, disks and CPUs, in
    /// milliseconds. The result is the time of five network round trips plus two iterations of a member's event loop.
    pub(crate) fn suitable_election_ms(&self) -> u64 {
        // One iteration applies the work in flight, which includes a deletion that is too small for extra heartbeats.
        let deleted = u64::from(self.has_op(may_delete_many_keys)) * LARGE_DELETION_KEYS;
        let written = self.peak_work().rows + deleted;
        // It also runs a maintenance step of twice that size.
        let is_maintenance = |op: &Op| matches!(op, Op::Compact { .. } | Op::Defragment {});
        let rows = match self.has_op(is_maintenance) || self.cluster.retention.is_some() {
            true => 3 * written + COMPACTION_STEP_ROWS,
            false => written,
        };
        let iteration_ms =
            self.apply_ms(NetworkAndDiskLoadEstimate { bytes: 0, rows }) + 2 * self.sync_ms();
        5 * self.round_trip_ms() + 2 * iteration_ms
    }

    /// Returns whether the plan describes a healthy cluster, which must keep its leader and serve every call. This
    /// requires that:
    ///
    /// - the plan has no faults, and the default tuning values, for which the costs are estimated;
    /// - the election timeout is long enough for the speed of the network, disks and CPUs;
    /// - every call can finish within the members' request timeout;
    /// - no client times out before the members do.
    pub fn is_healthy(&self) -> bool {
        let (cluster, network) = (&self.cluster, &self.network);
        let is_undisturbed = self.faults.is_empty()
            && self.mirror.is_none()
            && self.greedy.is_none()
            && self.windows.is_empty()
            && self.race.holds.is_empty()
            && self.tuning.is_empty()
            && !self.variation.has_schedule()
            && network.loss == 0.0
            && cluster.drift_ppm.is_empty()
            && cluster.versions.is_empty();
        let clients = self.clients.iter().flat_map(|client| &client.steps);
        let is_checkable = |step: &PlanStep| {
            has_known_cost(&step.op) && step.when.timeout_ms >= Some(self.request_timeout_ms())
        };
        is_undisturbed
            && self.carries_heartbeats()
            && self.setup.iter().chain(clients).all(is_checkable)
            && cluster.election_ms >= self.suitable_election_ms()
            && self.longest_call_ms() <= self.request_timeout_ms()
    }

    /// Returns the longest time for which a preemption, or the faults of single messages, can delay a task.
    pub fn longest_delay_ms(&self) -> u64 {
        let messages = self.faults.iter().map(|fault| match &fault.kind {
            FaultKind::Messages { fates } => fates.ms.high,
            _ => 0,
        });
        let preemptions = (self.windows.iter()).filter(|it| it.name == DelayWindow::PREEMPTION);
        preemptions
            .map(|it| it.ms.high)
            .fold(messages.sum(), u64::max)
    }

    /// Describes the setting with which no cluster need keep a leader, if the plan has one.
    pub fn unsuitable_setting(&self) -> Option<String> {
        let round_trip_ms = self.network.latency_ms.low + self.network.latency_ms.high;
        let (election_ms, sync_ms) = (self.cluster.election_ms, self.sync_ms());
        let short = "the plan's election timeout (election_ms) is too short for";
        let advice = format!("set it to {} or more", self.suitable_election_ms());
        // `docs/running.md`: "A cluster whose round trips take more than half of the election timeout may never keep a leader."
        if 2 * round_trip_ms > election_ms {
            return Some(format!(
                "{short} network round trips of {round_trip_ms} ms; {advice}"
            ));
        }
        // "Set `--election-timeout` to at least five round trips between members plus four disk syncs"
        if 2 * round_trip_ms + 4 * sync_ms > election_ms {
            return Some(format!(
                "{short} its network with disk syncs of {sync_ms} ms; {advice}"
            ));
        }
        // "Heartbeats still get through during the transfer, as long as the network between the two members can carry at least
        // 1,600 bytes per heartbeat interval."
        let least_kbit = BITS_PER_HEARTBEAT_MIN.div_ceil(self.cluster.heartbeat_ms.max(1));
        (!self.carries_heartbeats()).then(|| {
            format!("with the plan's heartbeat_ms, bandwidth_kbit must be {least_kbit} or more")
        })
    }

    pub(super) fn carries_heartbeats(&self) -> bool {
        let bandwidth = self.network.bandwidth_kbit;
        bandwidth.is_none_or(|kbit| kbit * self.cluster.heartbeat_ms >= BITS_PER_HEARTBEAT_MIN)
    }

    /// Returns an estimate of the peak work, in bytes and database rows, that all clients together can have in flight
    /// at one time.
    pub(super) fn peak_work(&self) -> NetworkAndDiskLoadEstimate {
        let kept_bytes = self.largest_write_bytes();
        let clients = self.clients.iter().map(|client| {
            let steps = super::batches(&client.steps).map(|batch| {
                batch.iter().fold(Default::default(), |sum, step| {
                    NetworkAndDiskLoadEstimate::of(&step.op, kept_bytes)
                        .times(step.when.in_flight.unwrap_or(1))
                        .plus(sum)
                })
            });
            let largest = steps.fold(
                NetworkAndDiskLoadEstimate::default(),
                NetworkAndDiskLoadEstimate::max,
            );
            largest.times(client.copies.unwrap_or(1))
        });
        clients.fold(
            NetworkAndDiskLoadEstimate::default(),
            NetworkAndDiskLoadEstimate::plus,
        )
    }

    /// Returns an upper bound on the duration of a call that is sent to a follower, in milliseconds. The bound covers
    /// the transfer of the call's data to the leader and back. It also assumes that the follower must apply the whole
    /// log before it responds.
    fn longest_call_ms(&self) -> u64 {
        // Each key that was written can be deleted once.
        let passes = 1 + u64::from(self.has_op(may_delete_many_keys));
        2 * self.transfer_ms(self.peak_work())
            + passes * self.apply_ms(self.total_work())
            + 6 * (self.round_trip_ms() + 2 * self.sync_ms())
    }

    fn largest_write_bytes(&self) -> usize {
        let ops = self
            .located_steps()
            .flat_map(|(_, step)| leaf_ops(&step.op));
        ops.map(written_bytes).max().unwrap_or(0)
    }

    fn has_op(&self, is_wanted: impl Fn(&Op) -> bool) -> bool {
        let clients = self.clients.iter().flat_map(|client| &client.steps);
        let mut steps = self.setup.iter().chain(clients);
        steps.any(|step| is_wanted(&step.op))
    }
}

/// Returns the size of the key and the value that `op` names, if it writes one.
fn written_bytes(op: &Op) -> usize {
    match op {
        Op::Put { key, value, .. } => key.len() + value.len(),
        Op::Campaign { name, value, .. } | Op::Proclaim { name, value, .. } => {
            name.len() + value.len()
        }
        Op::V2 {
            ask: V2Ask::Put { key, value },
            ..
        } => key.len() + value.len(),
        _ => 0,
    }
}

/// Returns whether `op` can delete any number of keys.
fn may_delete_many_keys(op: &Op) -> bool {
    match op {
        Op::Delete { range_end, .. } => !range_end.is_empty(),
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).any(may_delete_many_keys),
        Op::LeaseRevoke { .. } => true,
        _ => false,
    }
}

/// Returns whether an upper bound on the duration of `op` can be calculated. Both of these must hold:
///
/// - [`NetworkAndDiskLoadEstimate::of`] covers all the work that `op` causes, apart from the keys that it deletes;
/// - the call waits only for the cluster, and not for another client as a Lock call does.
fn has_known_cost(op: &Op) -> bool {
    match op {
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).all(has_known_cost),
        Op::Put { .. } | Op::Get { .. } => !op.has_options(),
        Op::Delete { .. }
        | Op::LeaseGrant { .. }
        | Op::LeaseRevoke { .. }
        | Op::Compact { .. }
        | Op::Defragment {}
        | Op::Login { .. }
        | Op::UserAdd { .. }
        | Op::GrantRole { .. }
        | Op::AuthEnable {} => true,
        _ => false,
    }
}
