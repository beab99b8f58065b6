//! Reads of the whole mirrored range while the mirror follows the source. They must not hold up the copying.

use super::error::MirrorError;
use super::pages::RangePager;
use super::position::PositionRecord;
use super::remote::ClusterClient;
use super::session::range_request;
use super::settings::MirrorSettings;
use super::writers::INTERVALS_MAX;
use crate::pb::etcdserverpb as pb;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// Time after which a poll reads no further page of the destination's keys.
const SCAN_TIME_PER_POLL: Duration = Duration::from_millis(100);

/// Pause after a read of the whole mirrored range, as a multiple of its duration. It limits the load on a cluster.
const PAUSE_PER_SCAN_TIME: u32 = 4;

/// Number of new intervals in the record of writers after which the mirror shrinks that record.
const INTERVALS_PER_SHRINK: usize = 16;

/// Spaces out the reads of the whole mirrored range in one cluster.
pub(super) struct ScanSchedule {
    /// Earliest time for the next read.
    pub(super) next: Instant,
    last_duration: Duration,
}

impl ScanSchedule {
    pub(super) fn new() -> ScanSchedule {
        ScanSchedule {
            next: Instant::now(),
            last_duration: Duration::ZERO,
        }
    }

    /// Records a read that began at `start`. The shorter of the last two reads sets the pause, because a single slow
    /// one may only have waited for the network.
    pub(super) fn finish(&mut self, start: Instant) {
        let duration = start.elapsed();
        self.next = Instant::now() + duration.min(self.last_duration) * PAUSE_PER_SCAN_TIME;
        self.last_duration = duration;
    }
}

/// Removes the revisions that no key has any more from the record of writers. With many keys, that takes several polls.
pub(super) struct WritersShrinker<'a> {
    schedule: ScanSchedule,
    scan: Option<RevisionScan<'a>>,
    /// Number of intervals that the record had after it was last shrunk.
    intervals: usize,
}

/// A search for the mod revisions that the destination's keys still have.
struct RevisionScan<'a> {
    keys: RangePager<'a>,
    in_use: BTreeSet<i64>,
    /// The settled revision at the start. The writers of later revisions are still needed.
    settled: i64,
}

impl<'a> WritersShrinker<'a> {
    pub(super) fn new() -> WritersShrinker<'a> {
        WritersShrinker {
            schedule: ScanSchedule::new(),
            scan: None,
            intervals: 0,
        }
    }

    pub(super) fn start_if_grown(
        &mut self,
        to: &'a ClusterClient,
        settings: &'a MirrorSettings,
        record: &PositionRecord,
    ) {
        if self.scan.is_none()
            && record.writers.intervals() >= self.intervals + INTERVALS_PER_SHRINK
        {
            let recent = pb::RangeRequest {
                min_mod_revision: record.writers.first_recorded(),
                keys_only: true,
                ..range_request(settings, 0)
            };
            self.scan = Some(RevisionScan {
                keys: RangePager::new(to, recent, &settings.position_key),
                in_use: BTreeSet::new(),
                settled: record.settled,
            });
        }
    }

    /// Reads the pages of one poll.
    pub(super) async fn read(&mut self) -> Result<(), MirrorError> {
        let start = Instant::now();
        if let Some(scan) = self.scan.as_mut().filter(|_| start >= self.schedule.next) {
            while !scan.keys.has_ended() && start.elapsed() < SCAN_TIME_PER_POLL {
                scan.keys.peek().await?;
                let page = std::iter::from_fn(|| scan.keys.advance());
                scan.in_use.extend(page.map(|kv| kv.mod_revision));
            }
            self.schedule.finish(start);
        }
        Ok(())
    }

    pub(super) fn finish_if_read(&mut self, record: &mut PositionRecord) {
        if let Some(scan) = self.scan.take_if(|scan| scan.keys.has_ended()) {
            record.writers.shrink(&scan.in_use, scan.settled);
            self.intervals = record.writers.intervals().min(INTERVALS_MAX / 2);
        }
    }
}
