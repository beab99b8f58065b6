//! Measures how long each member takes for a large deletion, or for the large reads of a transaction that writes, because
//! that time delays the expiry of leases.

use gatehouse::state::{AppliedEntry, ApplyResponse};
use gatehouse::tuning;
use gatehouse_judge::record::{FaultEvent, HistoryEventKind};
use std::collections::BTreeMap;
use std::time::Duration;

/// A step that takes less time than this fits into the checker's margin, unless it delays an expiry.
const MARGIN: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct DeletionTimer {
    /// A step delays an expiry if it takes this long.
    pub(super) heartbeat: Duration,
    /// The steps that members have applied but not published yet, by member.
    unpublished: BTreeMap<u64, UnpublishedStep>,
}

#[derive(Default)]
struct UnpublishedStep {
    started: Duration,
    keys_deleted: usize,
    keys_read: usize,
}

impl DeletionTimer {
    pub(super) fn applied(&mut self, member: u64, entry: &AppliedEntry, now: Duration) {
        let keys_deleted = entry.writes.iter().filter(|it| it.deletes_key()).count();
        let keys_read = match &entry.result {
            Ok(ApplyResponse::Txn(response)) => response.keys_read(),
            _ => 0,
        };
        if keys_deleted + keys_read > 0 {
            let step = self.unpublished.entry(member).or_insert(UnpublishedStep {
                started: now,
                ..UnpublishedStep::default()
            });
            step.keys_deleted += keys_deleted;
            step.keys_read += keys_read;
        }
    }

    pub(super) fn restarted(&mut self, member: u64) {
        self.unpublished.remove(&member);
    }

    /// Returns the event that reports the step which `member` has just published, if it was large and slow.
    pub(super) fn published(&mut self, member: u64, now: Duration) -> Option<HistoryEventKind> {
        let step = self.unpublished.remove(&member)?;
        let (time, keys) = (
            now.saturating_sub(step.started),
            step.keys_deleted + step.keys_read,
        );
        let is_large = keys >= tuning::get("large_deletion_keys");
        (is_large && time >= MARGIN.min(self.heartbeat)).then(|| {
            let ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
            let keys = keys as u64;
            match step.keys_read {
                0 => FaultEvent::Deleted { member, keys, ms }.into(),
                _ => FaultEvent::LargeTransaction { member, keys, ms }.into(),
            }
        })
    }
}
