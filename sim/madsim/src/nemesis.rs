//! A seeded schedule of faults.

use crate::members::Members;
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Time between two faults, in milliseconds.
const GAP_MS: Range<u64> = 0..5_000;

/// Length of a fault, in milliseconds. Some end before an election, and some outlast a short lease.
const FAULT_MS: Range<u64> = 100..10_000;

const FAULTS: [fn(&Members, u64); 4] = [
    Members::kill,
    Members::pause,
    Members::isolate,
    Members::cut_from_peers,
];

impl Members {
    /// Injects faults for `duration`, one at a time: crashes, pauses, partitions and lost tokens. Most hit one member,
    /// and some hit all. The seed alone decides their kinds, targets and lengths.
    ///
    /// Returns once every member is up and connected, and the cluster has a quorum. So the call also ends the crashes,
    /// pauses and partitions that the test has caused, and restarts a member that a disk error has stopped. It does not
    /// heal disks or clocks, and a call that is dropped early leaves its current fault in place.
    pub async fn inject_faults(&self, duration: Duration) {
        let mut rng = self.fault_rng();
        let end = Instant::now() + duration;
        let wait = |millis| sleep_until(end.min(Instant::now() + Duration::from_millis(millis)));
        self.heal();
        loop {
            wait(rng.u64(GAP_MS)).await;
            if Instant::now() >= end {
                return self.admin.wait_for_quorum().await;
            }
            // As after a restart of etcd, clients then find their tokens gone when they reconnect.
            if rng.bool() {
                self.expire_tokens().await;
            }
            let fault = FAULTS[rng.usize(..FAULTS.len())];
            match rng.u8(..5) {
                0 => self.numbers().for_each(|member| fault(self, member)),
                _ => fault(self, rng.u64(self.numbers())),
            }
            wait(rng.u64(FAULT_MS)).await;
            self.heal();
        }
    }
}
