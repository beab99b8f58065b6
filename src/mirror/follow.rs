//! Follows a watch on the source, applies each change to the destination in order, and measures the lag.

use super::change::{KeyChange, KeyChangeBatch};
use super::error::MirrorError;
use super::pages::RangePager;
use super::position::{MirrorPosition, is_position_key, revision_fingerprint};
use super::remote::OpenWatch;
use super::report::MirrorPhase;
use super::session::{MirrorSession, range_request, source_header};
use super::writers::INTERVALS_MAX;
use crate::pb::{etcdserverpb as pb, mvccpb};
use crate::planted::{Bug, planted};
use futures_util::FutureExt as _;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Interval between two polls. In each poll, the mirror renews the leases that are due and measures its lag.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Time that the mirror has to copy a measured revision before it reports a lag, in addition to the duration of the
/// measurement. Without it, steady writes of clients that have not moved yet would keep the lag above zero.
const CATCH_UP_TIME: Duration = Duration::from_millis(250);

/// Pause after a read of the whole mirrored range, as a multiple of its duration. It limits the load on a cluster.
const PAUSE_PER_SCAN_TIME: u32 = 4;

/// Number of new intervals in the record of writers after which the mirror shrinks that record.
const INTERVALS_PER_SHRINK: usize = 16;

/// Spaces out the reads of the whole mirrored range in one cluster.
struct ScanSchedule {
    /// Earliest time for the next read.
    next: Instant,
    last_duration: Duration,
}

impl ScanSchedule {
    fn new() -> ScanSchedule {
        ScanSchedule {
            next: Instant::now(),
            last_duration: Duration::ZERO,
        }
    }

    /// Records a read that began at `start`. The shorter of the last two reads sets the pause, because a single slow
    /// one may only have waited for the network.
    fn finish(&mut self, start: Instant) {
        let duration = start.elapsed();
        self.next = Instant::now() + duration.min(self.last_duration) * PAUSE_PER_SCAN_TIME;
        self.last_duration = duration;
    }
}

/// A measurement of the lag.
#[derive(Clone, Copy)]
struct Measurement {
    began: Instant,
    /// The source's revision after `began`.
    newest: i64,
    /// Time at which the mirror reports the lag even if it is not zero.
    due: Instant,
}

/// State of the watch on the source and of the polls.
struct Follower<'a> {
    watch: OpenWatch<'a>,
    /// The changes of the latest response that are not in `batch` yet, by revision.
    received: BTreeMap<i64, Vec<KeyChange>>,
    batch: KeyChangeBatch,
    /// The position after the changes in `batch`.
    position: MirrorPosition,
    /// Whether the mirror has applied all events that have arrived.
    is_idle: bool,
    /// Whether a progress notification proves that all earlier events have arrived. Older releases of etcd send it ahead
    /// of them.
    trusts_progress: bool,
    /// A source revision at which the mirrored keys are the same as at the last copied one, or 0.
    unchanged_until: i64,
    /// A destination revision, and a source revision that was current afterwards but has not been copied yet.
    unsettled: Option<(i64, i64)>,
    unreported: Option<Measurement>,
    source_scans: ScanSchedule,
    destination_scans: ScanSchedule,
    /// Number of intervals that the record of writers had after it was last shrunk.
    intervals: usize,
    planted_confirmed: i64,
}

impl MirrorSession<'_, '_> {
    /// Watches the source and copies each change after `self.copied` to the destination, until an error occurs.
    pub(super) async fn follow(&mut self) -> Result<(), MirrorError> {
        let keys = range_request(self.settings, 0);
        let create = pb::WatchCreateRequest {
            key: keys.key,
            range_end: keys.range_end,
            // The watch begins one revision early. Older releases of etcd accept a watch from the compacted revision,
            // but omit the deletions of that revision.
            start_revision: self.copied,
            ..Default::default()
        };
        let mut follower = Follower {
            trusts_progress: self.from.has_ordered_progress().await,
            watch: self.from.watch(create).await?,
            received: BTreeMap::new(),
            batch: KeyChangeBatch::new(self.settings.max_txn_ops),
            position: self.target.record.position,
            is_idle: true,
            unchanged_until: 0,
            unsettled: None,
            unreported: None,
            source_scans: ScanSchedule::new(),
            destination_scans: ScanSchedule::new(),
            intervals: 0,
            planted_confirmed: 0,
        };
        if planted(Bug::MirrorFalseZero) {
            follower.planted_confirmed = follower
                .watch
                .next()
                .await?
                .header
                .unwrap_or_default()
                .revision;
        }
        let mut next_poll = Instant::now();
        loop {
            if Instant::now() >= next_poll {
                self.flush(&mut follower).await?;
                self.report_lag(&mut follower).await?;
                self.poll(&mut follower).await?;
                next_poll = Instant::now() + POLL_INTERVAL;
            }
            self.report_lag(&mut follower).await?;
            if let Some((revision, changes)) = follower.received.pop_first() {
                self.add_revision(&mut follower, revision, changes).await?;
                continue;
            }
            // Responses that have already arrived share a transaction.
            let response = match follower.watch.next().now_or_never() {
                Some(response) => response?,
                None => {
                    self.flush(&mut follower).await?;
                    follower.is_idle = true;
                    let wake_up = self.report_lag(&mut follower).await?.unwrap_or(next_poll);
                    tokio::select! {
                        biased;
                        response = follower.watch.next() => response?,
                        () = sleep_until(wake_up) => continue,
                    }
                }
            };
            if response.canceled {
                return Err(MirrorError::Compacted);
            } else if response.events.is_empty() && !response.created {
                let mut notified = response.header.unwrap_or_default().revision;
                if follower.trusts_progress {
                    self.flush(&mut follower).await?;
                } else {
                    notified = notified.min(follower.unchanged_until);
                }
                self.copied = self.copied.max(notified);
            }
            follower.received = by_revision(response.events, &self.settings.position_key);
        }
    }

    /// Adds the changes of one source revision to the batch, which is applied first if it has no room for them.
    async fn add_revision(
        &mut self,
        follower: &mut Follower<'_>,
        revision: i64,
        changes: Vec<KeyChange>,
    ) -> Result<(), MirrorError> {
        if revision <= self.copied {
            return Ok(());
        }
        if changes.is_empty() {
            self.flush(follower).await?;
            self.copied = revision;
            return Ok(());
        }
        (follower.is_idle, follower.unchanged_until) = (false, 0);
        if !follower.batch.has_room(&changes) {
            self.flush(follower).await?;
        }
        let written = changes.iter().filter_map(KeyChange::written);
        follower.position.revision = revision;
        follower.position.fingerprint = revision_fingerprint(written);
        if !follower.batch.has_room(&changes) {
            return self.apply_in_parts(changes, follower.position).await;
        }
        follower.batch.add(changes);
        Ok(())
    }

    async fn flush(&mut self, follower: &mut Follower<'_>) -> Result<(), MirrorError> {
        if follower.batch.is_empty() {
            return Ok(());
        }
        self.apply_changes(follower.batch.take(), follower.position)
            .await
    }

    /// Copies an oversized transaction of the source cluster by splitting it into several smaller transactions for the
    /// destination cluster.
    ///
    /// The parts are in key order, and all but the last store an unfinished position. After an interruption, a
    /// comparison copies the rest.
    async fn apply_in_parts(
        &mut self,
        mut changes: Vec<KeyChange>,
        after: MirrorPosition,
    ) -> Result<(), MirrorError> {
        let mut batch = KeyChangeBatch::new(self.settings.max_txn_ops);
        let between = MirrorPosition {
            unfinished: true,
            base: self.copied,
            ..after
        };
        changes.sort_by(|one, other| one.key().cmp(other.key()));
        for change in changes {
            let change = vec![change];
            if !batch.has_room(&change) {
                self.apply_part(batch.take(), between, change[0].key())
                    .await?;
                self.state.leases.renew([self.from, self.to]).await?;
            }
            batch.add(change);
        }
        self.apply_changes(batch.take(), after).await
    }

    /// Renews leases, and measures the lag. The batch must be empty.
    async fn poll(&mut self, follower: &mut Follower<'_>) -> Result<(), MirrorError> {
        self.maintain_leases().await?;
        self.shrink_writers(follower).await?;
        let measured = Instant::now();
        self.target.read(&[]).await?;
        let newest = source_header(self.from, self.settings).await?.revision;
        self.state.leases.note_source_revision(newest);
        // Writes outside the mirrored range raise the revision without an event.
        if follower.unchanged_until > self.copied
            || follower.trusts_progress && newest > self.copied
        {
            follower.watch.request_progress();
        }
        for (destination, source) in [
            follower.unsettled.take(),
            Some((self.target.newest, newest)),
        ]
        .into_iter()
        .flatten()
        {
            if source <= self.copied {
                self.target.record.settled = destination;
                self.deletions.forget_until(destination);
            } else {
                follower.unsettled.get_or_insert((destination, source));
            }
        }
        follower.unreported = Some(Measurement {
            began: measured,
            newest,
            due: Instant::now() + POLL_INTERVAL.min(CATCH_UP_TIME + measured.elapsed()),
        });
        Ok(())
    }

    /// Reports the latest measurement once its revision has been copied or it is due. Until then, returns the time at
    /// which it is due.
    async fn report_lag(
        &mut self,
        follower: &mut Follower<'_>,
    ) -> Result<Option<Instant>, MirrorError> {
        let Some(Measurement { began, newest, due }) = follower.unreported else {
            return Ok(None);
        };
        let copied = self.copied.max(follower.unchanged_until);
        let mut revisions = (newest - copied.max(follower.planted_confirmed)).max(0);
        let now = Instant::now();
        if revisions > 0 && now < due {
            return Ok(Some(due));
        }
        // Reading the whole range is the last resort, because it makes etcd load every value.
        if revisions > 0
            && !follower.trusts_progress
            && follower.is_idle
            && now >= follower.source_scans.next
        {
            if self.is_unchanged_until(newest).await? {
                (follower.unchanged_until, revisions) = (newest, 0);
                follower.watch.request_progress();
            }
            follower.source_scans.finish(now);
        }
        follower.unreported = None;
        let behind = revisions + i64::try_from(self.state.leases.behind()).unwrap_or(i64::MAX);
        self.report_phase(MirrorPhase::Following {
            behind,
            measured: began,
        });
        Ok(None)
    }

    /// Whether the source has the same mirrored keys at revision `newest` as at the last copied revision.
    async fn is_unchanged_until(&self, newest: i64) -> Result<bool, MirrorError> {
        let count = |revision| pb::RangeRequest {
            count_only: true,
            ..range_request(self.settings, revision)
        };
        let written = pb::RangeRequest {
            min_mod_revision: self.copied + 1,
            keys_only: true,
            limit: 1,
            ..range_request(self.settings, newest)
        };
        Ok(self.from.range(count(self.copied)).await?.count
            == self.from.range(count(newest)).await?.count
            && self.from.range(written).await?.kvs.is_empty())
    }

    /// Removes the revisions that no key has any more from the record of writers, once that record has grown.
    async fn shrink_writers(&mut self, follower: &mut Follower<'_>) -> Result<(), MirrorError> {
        let (record, start) = (&mut self.target.record, Instant::now());
        if record.writers.intervals() < follower.intervals + INTERVALS_PER_SHRINK
            || start < follower.destination_scans.next
        {
            return Ok(());
        }
        let recent = pb::RangeRequest {
            min_mod_revision: record.writers.first_recorded(),
            keys_only: true,
            ..range_request(self.settings, 0)
        };
        let mut keys = RangePager::new(self.to, recent, &self.settings.position_key);
        let mut in_use = BTreeSet::new();
        while let Some(kv) = keys.peek().await? {
            in_use.insert(kv.mod_revision);
            keys.advance();
        }
        // The writers of later revisions are still needed for deletions.
        record.writers.shrink(&in_use, record.settled);
        follower.intervals = record.writers.intervals().min(INTERVALS_MAX / 2);
        follower.destination_scans.finish(start);
        Ok(())
    }
}

/// Groups watch events by revision, and keeps the last change of each key. The position keys of this mirror
/// (`position_key`) and of others are left out, so a revision may have no changes.
fn by_revision(events: Vec<mvccpb::Event>, position_key: &str) -> BTreeMap<i64, Vec<KeyChange>> {
    let (mut changes, mut seen) = (BTreeMap::new(), BTreeSet::new());
    for event in events.into_iter().rev() {
        let deleted = event.r#type() == mvccpb::event::EventType::Delete;
        let Some(kv) = event.kv else { continue };
        let of_revision: &mut Vec<KeyChange> = changes.entry(kv.mod_revision).or_default();
        let is_last = seen.insert((kv.mod_revision, kv.key.clone()));
        if (is_last || planted(Bug::MirrorCopiesReplacedChange))
            && !is_position_key(&kv.key, position_key)
        {
            of_revision.push(match deleted {
                true => KeyChange::Delete(kv.key),
                false => KeyChange::Put(kv),
            });
        }
    }
    changes.values_mut().for_each(|changes| changes.reverse());
    changes
}
