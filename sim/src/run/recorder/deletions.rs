//! Measures how long each member takes for a large deletion, because that time delays the expiry of leases.

use gatehouse::state::AppliedEntry;
use gatehouse::tuning;
use gatehouse_judge::record::{FaultEvent, HistoryEventKind};
use std::collections::BTreeMap;
use std::time::Duration;

/// Deletions that take less time than this are not recorded. They fit into the checker's margin.
const RECORDED_TIME_MIN: Duration = Duration::from_millis(100);

/// The deletions that members have applied but not published yet, by member.
#[derive(Default)]
pub(super) struct DeletionTimer(BTreeMap<u64, UnpublishedDeletion>);

struct UnpublishedDeletion {
    started: Duration,
    keys: usize,
}

impl DeletionTimer {
    pub(super) fn applied(&mut self, member: u64, entry: &AppliedEntry, now: Duration) {
        let keys = entry.writes.iter().filter(|it| it.deletes_key()).count();
        if keys > 0 {
            let started = now;
            let deletion = UnpublishedDeletion { started, keys: 0 };
            self.0.entry(member).or_insert(deletion).keys += keys;
        }
    }

    pub(super) fn restarted(&mut self, member: u64) {
        self.0.remove(&member);
    }

    /// Returns the event that reports the deletion which `member` has just published, if it was large and slow.
    pub(super) fn published(&mut self, member: u64, now: Duration) -> Option<HistoryEventKind> {
        let UnpublishedDeletion { started, keys } = self.0.remove(&member)?;
        let time = now.saturating_sub(started);
        let is_large = keys >= tuning::get("large_deletion_keys");
        (is_large && time >= RECORDED_TIME_MIN).then(|| {
            let ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
            let keys = keys as u64;
            FaultEvent::Deleted { member, keys, ms }.into()
        })
    }
}
