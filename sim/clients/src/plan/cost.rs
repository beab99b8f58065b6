//! Estimates the time that a plan's work takes on its network, disks and processors, and decides whether the plan describes a healthy
//! cluster: one that is slow at most, and configured for that as `docs/server.md` asks in "Slow networks and disks".

use super::{Plan, Step};
use gatehouse_judge::record::Op;

/// Bytes of a log entry besides keys and values, with the messages that carry it: an upper estimate.
const ENTRY_OVERHEAD_BYTES: u64 = 200;

/// Rows in a step of a compaction on an idle simulated member.
const SWEEP_STEP_ROWS: u64 = 8;

/// Time that a packet waits for those of other connections on a link of limited bandwidth, there and back, milliseconds.
const QUEUEING_MS: u64 = 40;

/// Least that a link must carry in one heartbeat interval, bits.
const BITS_PER_HEARTBEAT_MIN: u64 = 12_800;

/// An amount of work for a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Work {
    /// Bytes that go from the leader to each follower.
    pub bytes: u64,
    /// Rows that each member writes.
    pub rows: u64,
}

impl Work {
    fn of(op: &Op) -> Work {
        let (bytes, rows) = match op {
            Op::Put { key, value, .. } => (key.len() + value.len(), 1),
            Op::Txn {
                success, failure, ..
            } => {
                let inner = success.iter().chain(failure).map(Work::of);
                return inner.fold(Work::default(), Work::plus);
            }
            _ => (0, 1),
        };
        let bytes = bytes as u64 + ENTRY_OVERHEAD_BYTES;
        Work { bytes, rows }
    }

    fn plus(self, other: Work) -> Work {
        Work {
            bytes: self.bytes + other.bytes,
            rows: self.rows + other.rows,
        }
    }

    fn times(self, count: u64) -> Work {
        Work {
            bytes: self.bytes * count,
            rows: self.rows * count,
        }
    }

    fn max(self, other: Work) -> Work {
        Work {
            bytes: self.bytes.max(other.bytes),
            rows: self.rows.max(other.rows),
        }
    }
}

impl Plan {
    /// Longest round trip, milliseconds.
    pub fn round_trip_ms(&self) -> u64 {
        let queueing = self.network.bandwidth_kbit.map_or(0, |_| QUEUEING_MS);
        2 * self.network.latency_ms.high + queueing
    }

    /// Longest sync that the plan asks for, milliseconds; 0 for ordinary disks.
    pub fn sync_ms(&self) -> u64 {
        self.cluster.sync_ms.map_or(0, |span| span.high)
    }

    /// Time after which a member gives up a request, milliseconds.
    pub fn request_timeout_ms(&self) -> u64 {
        5_000 + 2 * self.cluster.election_ms
    }

    /// The work of all steps.
    pub fn total_work(&self) -> Work {
        let clients = self.clients.iter().flat_map(|client| {
            let copies = client.copies.unwrap_or(1);
            client.steps.iter().map(move |step| (step, copies))
        });
        let steps = self.setup.iter().map(|step| (step, 1)).chain(clients);
        let work = steps.map(|(step, copies)| Work::of(&step.op).times(step.times() * copies));
        work.fold(Work::default(), Work::plus)
    }

    /// Time that a link needs for `work`, milliseconds.
    pub fn transfer_ms(&self, work: Work) -> u64 {
        let bandwidth = self.network.bandwidth_kbit;
        bandwidth.map_or(0, |kbit| (work.bytes * 8).div_ceil(kbit))
    }

    /// Time that the slowest processor needs for `work`, milliseconds.
    pub fn apply_ms(&self, work: Work) -> u64 {
        let row_us = self.cluster.row_us.map_or(0, |span| span.high);
        (work.rows * row_us).div_ceil(1_000)
    }

    /// Shortest election timeout that suits the plan's costs, milliseconds: five round trips and two turns of the event loop.
    pub fn suitable_election_ms(&self) -> u64 {
        // A turn applies what is in flight, and takes a step of a compaction that is twice as large.
        let rows = 3 * self.peak_work().rows + SWEEP_STEP_ROWS;
        let turn = self.apply_ms(Work { bytes: 0, rows }) + 2 * self.sync_ms();
        5 * self.round_trip_ms() + 2 * turn
    }

    /// Whether the cluster must keep its leader and answer every call: nothing fails, the election timeout suits the costs, the load
    /// fits into the request timeout, and every client waits for that long.
    pub fn is_healthy(&self) -> bool {
        let (cluster, network) = (&self.cluster, &self.network);
        let is_undisturbed = self.faults.is_empty()
            && self.windows.is_empty()
            && network.loss == 0.0
            && cluster.drift_ppm.is_empty()
            && cluster.versions.is_empty();
        let carries_heartbeats = network
            .bandwidth_kbit
            .is_none_or(|kbit| kbit * cluster.heartbeat_ms >= BITS_PER_HEARTBEAT_MIN);
        let clients = self.clients.iter().flat_map(|client| &client.steps);
        let is_judged = |step: &Step| {
            has_known_cost(&step.op) && step.when.timeout_ms >= Some(self.request_timeout_ms())
        };
        is_undisturbed
            && carries_heartbeats
            && self.setup.iter().chain(clients).all(is_judged)
            && cluster.election_ms >= self.suitable_election_ms()
            && self.longest_call_ms() <= self.request_timeout_ms()
    }

    /// The most work that is in flight at one time.
    fn peak_work(&self) -> Work {
        let clients = self.clients.iter().map(|client| {
            let steps = client.steps.iter().map(|step| Work::of(&step.op));
            let largest = steps.fold(Work::default(), Work::max);
            largest.times(client.copies.unwrap_or(1))
        });
        clients.fold(Work::default(), Work::plus)
    }

    /// Upper estimate for a call at a follower, whose data crosses a link twice, and which may have the whole log to catch up with.
    fn longest_call_ms(&self) -> u64 {
        2 * self.transfer_ms(self.peak_work())
            + self.apply_ms(self.total_work())
            + 6 * (self.round_trip_ms() + 2 * self.sync_ms())
    }
}

/// Whether [`Work::of`] is an upper estimate for `op`, and the call waits for nothing but the cluster's own work.
fn has_known_cost(op: &Op) -> bool {
    match op {
        Op::Delete { range_end, .. } => range_end.is_empty(),
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).all(has_known_cost),
        Op::Put { .. }
        | Op::Get { .. }
        | Op::Compact { .. }
        | Op::Defragment {}
        | Op::Login { .. }
        | Op::UserAdd { .. }
        | Op::GrantRole { .. }
        | Op::AuthEnable {} => true,
        _ => false,
    }
}
