//! A seeded schedule of faults.

use crate::call_faults::CallFaults;
use crate::fault_selection::admit;
use crate::members::Members;
use crate::settings::client_address;
use crate::timeline;
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Time between two faults, in milliseconds.
const GAP_MS: Range<u64> = 0..5_000;

/// Length of a fault, in milliseconds. Some end before an election, and some outlast a short lease.
const FAULT_MS: Range<u64> = 100..10_000;

const HEALED: &str = "heal all faults";

const FAULTS: [fn(&Members, u64); 4] = [
    Members::kill,
    Members::pause,
    Members::isolate,
    Members::cut_from_peers,
];

impl Members {
    /// Injects faults for `duration`. The seed alone decides their kinds, targets and lengths.
    ///
    /// The members get crashes, pauses and partitions, one at a time. Most hit one member, and some hit all. Meanwhile a
    /// client's call may take effect and lose its answer, arrive after later calls, or find its token expired. A stream may end.
    ///
    /// Returns once every member is up and connected, and the cluster has a quorum. So the call also ends the crashes,
    /// pauses and partitions that the test has caused, and restarts a member that a disk error has stopped. It does not
    /// heal disks or clocks, and a call that is dropped early leaves its current fault in place.
    pub async fn inject_faults(&self, duration: Duration) {
        let mut rng = self.fault_rng();
        let end = Instant::now() + duration;
        let addresses = self.numbers().map(|it| client_address(self.address(it)));
        let calls = CallFaults::start(rng.fork(), end, addresses.collect(), self.admin.clone());
        self.heal();
        timeline::record_change(HEALED.to_owned());
        tokio::join!(biased; self.inject_member_faults(rng, end), calls.run());
        self.admin.wait_for_quorum().await;
    }

    /// The times do not depend on the earlier faults, so that a failing seed can run again without them.
    async fn inject_member_faults(&self, mut rng: fastrand::Rng, end: Instant) {
        let mut healed = Instant::now();
        loop {
            let start = healed + Duration::from_millis(rng.u64(GAP_MS));
            healed = end.min(start + Duration::from_millis(rng.u64(FAULT_MS)));
            sleep_until(end.min(start)).await;
            if start >= end {
                return;
            }
            let place = rng.u64(..);
            // As after a restart of etcd, clients then find their tokens gone when they reconnect.
            if rng.bool() && self.admin.has_tokens() && admit("tokens", None, place) {
                self.expire_tokens().await;
            }
            let fault = FAULTS[rng.usize(..FAULTS.len())];
            let hits_all = rng.u8(..5) == 0;
            let target = rng.u64(self.numbers());
            let is_injected = admit("member", None, place);
            if is_injected {
                let targets = self.numbers().filter(|it| hits_all || *it == target);
                targets.for_each(|member| fault(self, member));
            }
            sleep_until(healed).await;
            self.heal();
            if is_injected {
                timeline::record_change(HEALED.to_owned());
            }
        }
    }
}
