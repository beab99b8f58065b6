//! Follows a watch on the source, applies each change to the destination in order, and measures the lag.

use super::change::{KeyChange, KeyChangeBatch};
use super::error::MirrorError;
use super::pace::Pace;
use super::position::{MirrorPosition, is_position_key, revision_fingerprint};
use super::remote::OpenWatch;
use super::report::{MirrorPhase, MirrorReport};
use super::scans::{ScanSchedule, WritersShrinker};
use super::session::{MirrorSession, range_request, source_header};
use crate::pb::{etcdserverpb as pb, mvccpb};
use crate::planted::{Bug, planted};
use futures_util::FutureExt as _;
use futures_util::future::try_join3;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Interval between two polls. In each poll, the mirror renews the leases that are due and measures its lag. The lag is
/// zero if the mirror copies the measured revision before the next poll.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Number of unanswered progress requests after which the mirror does not rely on them.
/// etcd's gRPC proxy reports the version of its cluster, but ignores progress requests.
const UNANSWERED_REQUESTS_MAX: u64 = 3;

/// A measurement of the lag.
#[derive(Clone, Copy)]
struct Measurement {
    /// Start of the poll.
    polled: Instant,
    began: Instant,
    /// The source's revision after `began`.
    newest: i64,
}

/// State of the watch on the source and of the polls.
struct Follower<'a> {
    watch: OpenWatch<'a>,
    /// The changes of the latest response that are not in `batch` yet, by revision.
    received: BTreeMap<i64, Vec<KeyChange>>,
    batch: KeyChangeBatch,
    /// The position after the changes in `batch`.
    position: MirrorPosition,
    /// A source revision that changed no mirrored key, and is copied as soon as `batch` is.
    passed: i64,
    pace: Pace,
    /// Whether the mirror has applied all events that have arrived.
    is_idle: bool,
    /// Whether a progress notification proves that all earlier events have arrived. Older releases of etcd send it ahead
    /// of them.
    trusts_progress: bool,
    /// Number of progress requests since the last notification.
    unanswered_requests: u64,
    /// A source revision at which the mirrored keys are the same as at the last copied one, or 0.
    unchanged_until: i64,
    /// A destination revision, and a source revision that was current afterwards but has not been copied yet.
    unsettled: Option<(i64, i64)>,
    unreported: Option<Measurement>,
    source_scans: ScanSchedule,
    shrinker: WritersShrinker<'a>,
}

impl<'a> MirrorSession<'a, '_> {
    async fn start_follower(&self) -> Result<Follower<'a>, MirrorError> {
        let keys = range_request(self.settings, 0);
        let create = pb::WatchCreateRequest {
            key: keys.key,
            range_end: keys.range_end,
            // The watch begins one revision early. Older releases of etcd accept a watch from the compacted revision,
            // but omit the deletions of that revision.
            start_revision: self.copied,
            ..Default::default()
        };
        Ok(Follower {
            trusts_progress: self.from.has_ordered_progress().await,
            watch: self.from.watch(create).await?,
            received: BTreeMap::new(),
            batch: KeyChangeBatch::new(self.target.keys_per_txn),
            position: self.target.record.position,
            passed: 0,
            pace: Pace::new(),
            is_idle: true,
            unanswered_requests: 0,
            unchanged_until: 0,
            unsettled: None,
            unreported: None,
            source_scans: ScanSchedule::new(),
            shrinker: WritersShrinker::new(),
        })
    }

    /// Watches the source and copies each change after `self.copied` to the destination, until an error occurs.
    ///
    /// A mirror that `is_late` has lost changes to a compaction. It skips values from the start, because the next compaction
    /// could come before its measurements tell it to.
    pub(super) async fn follow(&mut self, is_late: bool) -> Result<(), MirrorError> {
        let mut follower = self.start_follower().await?;
        follower.pace.skips_values = is_late;
        let mut next_poll = Instant::now();
        loop {
            self.renew_if_urgent().await?;
            if Instant::now() >= next_poll {
                self.flush(&mut follower).await?;
                self.rule_out_changes(&mut follower).await?;
                self.report_lag(&mut follower);
                self.poll(&mut follower).await?;
                self.report_if_caught_up(&mut follower);
                // Within the interval, a slow renewal would leave no time to copy before the next poll.
                self.renew_if_urgent().await?;
                next_poll = Instant::now() + POLL_INTERVAL;
            }
            self.report_if_caught_up(&mut follower);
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
                    self.report_if_caught_up(&mut follower);
                    let urgent = self.state.leases.urgent.unwrap_or(next_poll);
                    let idle_since = Instant::now();
                    let response = tokio::select! {
                        biased;
                        response = follower.watch.next() => Some(response?),
                        () = sleep_until(next_poll.min(urgent)) => None,
                    };
                    follower.pace.load.idle += idle_since.elapsed();
                    let Some(response) = response else { continue };
                    response
                }
            };
            if response.canceled {
                return Err(MirrorError::Compacted);
            } else if response.events.is_empty() && !response.created {
                follower.unanswered_requests = 0;
                let mut notified = response.header.unwrap_or_default().revision;
                if !follower.trusts_progress {
                    notified = notified.min(follower.unchanged_until);
                }
                follower.passed = follower.passed.max(notified);
            }
            follower.received = by_revision(response.events, &self.settings.position_key);
        }
    }

    async fn renew_if_urgent(&mut self) -> Result<(), MirrorError> {
        if self.state.leases.is_urgent() {
            self.state.leases.renew([self.from, self.to]).await?;
        }
        Ok(())
    }

    /// Adds the changes of one source revision to the batch. If that has no room, it is applied instead, and the changes
    /// wait: a poll that has become due would give them a transaction of their own.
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
            follower.passed = revision;
            return Ok(());
        }
        (follower.is_idle, follower.unchanged_until) = (false, 0);
        let has_room = match follower.pace.skips_values {
            true => follower.batch.has_room_to_replace(&changes),
            false => follower.batch.has_room(&changes),
        };
        if !has_room && !follower.batch.is_empty() {
            follower.received.insert(revision, changes);
            return self.flush(follower).await;
        }
        let written = changes.iter().filter_map(KeyChange::written);
        follower.position.revision = revision;
        follower.position.fingerprint = revision_fingerprint(written);
        follower.batch.add(changes);
        Ok(())
    }

    async fn flush(&mut self, follower: &mut Follower<'_>) -> Result<(), MirrorError> {
        let (start, saved_batches) = (Instant::now(), follower.batch.saved_batches);
        let changes = follower.batch.take();
        if !changes.is_empty() {
            match follower.batch.has_room(&changes) {
                true => self.apply_changes(changes, follower.position).await?,
                false => self.apply_in_parts(changes, follower.position).await?,
            }
            follower.pace.load.add_batch(start.elapsed(), saved_batches);
        }
        self.copied = self.copied.max(follower.passed);
        Ok(())
    }

    /// Applies `changes` that do not fit into one transaction of the destination.
    ///
    /// The parts are in key order, and all but the last store an unfinished position. After an interruption, a
    /// comparison copies the rest.
    async fn apply_in_parts(
        &mut self,
        mut changes: Vec<KeyChange>,
        after: MirrorPosition,
    ) -> Result<(), MirrorError> {
        let mut batch = KeyChangeBatch::divisible(self.target.keys_per_txn);
        let between = MirrorPosition {
            unfinished: true,
            base: self.copied,
            ..after
        };
        changes.sort_by(|one, other| one.key().cmp(other.key()));
        for change in changes {
            let change = vec![change];
            if !batch.has_room(&change) {
                self.apply_part(&batch.take(), between, change[0].key())
                    .await?;
                self.renew_if_overdue().await?;
            }
            batch.add(change);
        }
        self.apply_changes(batch.take(), between).await
    }

    /// Renews leases, and measures the lag. The batch must be empty.
    async fn poll(&mut self, follower: &mut Follower<'a>) -> Result<(), MirrorError> {
        let polled = Instant::now();
        self.maintain_leases().await?;
        follower
            .shrinker
            .start_if_grown(self.to, self.settings, &self.target.record);
        let measure = async {
            self.target.read(&[]).await?;
            let began = Instant::now();
            let newest = source_header(self.from, self.settings).await?.revision;
            Ok(Measurement {
                polled,
                began,
                newest,
            })
        };
        let poll_ended = self.state.leases.poll_ended(self.to);
        let (measurement, (), ()) =
            try_join3(measure, poll_ended, follower.shrinker.read()).await?;
        let newest = measurement.newest;
        follower.shrinker.finish_if_read(&mut self.target.record);
        self.state.leases.note_source_revision(newest);
        // Writes outside the mirrored range raise the revision without an event.
        if follower.unchanged_until > self.copied
            || follower.trusts_progress && newest > self.copied
        {
            follower.watch.request_progress();
            follower.unanswered_requests += 1;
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
        follower.unreported = Some(measurement);
        Ok(())
    }

    /// Returns the number of revisions up to `newest` that have yet to be copied.
    fn lag(&self, follower: &Follower<'_>, newest: i64) -> i64 {
        let copied = self.copied.max(follower.unchanged_until);
        (newest - copied).max(0)
    }

    fn report_if_caught_up(&mut self, follower: &mut Follower<'_>) {
        let measurement = follower.unreported;
        if measurement.is_some_and(|it| self.lag(follower, it.newest) == 0) {
            self.report_lag(follower);
        }
    }

    /// Reports the latest measurement, unless that has been done, and decides whether to skip values.
    fn report_lag(&mut self, follower: &mut Follower<'_>) {
        let Some(Measurement {
            polled,
            began,
            newest,
        }) = follower.unreported.take()
        else {
            return;
        };
        let lag = self.lag(follower, newest);
        follower.pace.measured(lag, began, polled.elapsed());
        if follower.pace.take_warning() {
            let reason = "the keys change faster than they can be copied";
            (self.state.report)(MirrorReport::TooSlow(reason));
        }
        self.report_phase(MirrorPhase::Following {
            behind: lag + i64::try_from(self.state.leases.behind()).unwrap_or(i64::MAX),
            measured: began,
        });
    }

    /// Finds out whether an idle watch without trusted progress notifications has events left up to the measured
    /// revision. This is the last resort, because it makes etcd load every value.
    async fn rule_out_changes(&self, follower: &mut Follower<'_>) -> Result<(), MirrorError> {
        let start = Instant::now();
        if let Some(Measurement { newest, .. }) = follower.unreported
            && self.lag(follower, newest) > 0
            && (!follower.trusts_progress
                || follower.unanswered_requests >= UNANSWERED_REQUESTS_MAX)
            && follower.is_idle
            && start >= follower.source_scans.next
        {
            if self.is_unchanged_until(newest).await? {
                follower.unchanged_until = newest;
            }
            follower.source_scans.finish(start);
        }
        Ok(())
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
