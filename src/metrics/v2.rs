//! Counters of v2 API operations since the member started. Writes are counted on every member that applies them, and
//! reads and watches on the member that serves them.

use super::Counter;
use crate::state::v2::{Op, V2EventAction, V2Rejection, V2Response, V2Row};
use crate::state::{AppliedEntry, ApplyResponse, StoreWrite};
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Default)]
pub(crate) struct V2OperationCounters {
    pub(crate) reads: SuccessAndFailureCounts,
    /// Success and failure counts for each kind of v2 write. The array has the same order as `WRITE_KINDS`.
    changes: [SuccessAndFailureCounts; 6],
    expired: Counter,
    watches: AtomicU64,
}

#[derive(Debug, Default)]
pub(crate) struct SuccessAndFailureCounts {
    succeeded: Counter,
    failed: Counter,
}

impl SuccessAndFailureCounts {
    pub(crate) fn count(&self, succeeded: bool) {
        match succeeded {
            true => self.succeeded.add(1),
            false => self.failed.add(1),
        }
    }
}

/// The kinds of write in the v2 API. Each kind is paired with the name prefix of its counters in etcd's statistics. For
/// example, the prefix `sets` gives the counters `setsSuccess` and `setsFail`.
const WRITE_KINDS: [(V2EventAction, &str); 6] = [
    (V2EventAction::Set, "sets"),
    (V2EventAction::Delete, "delete"),
    (V2EventAction::Update, "update"),
    (V2EventAction::Create, "create"),
    (V2EventAction::CompareAndSwap, "compareAndSwap"),
    (V2EventAction::CompareAndDelete, "compareAndDelete"),
];

impl V2OperationCounters {
    /// Updates the counters of v2 API operations after a log entry has been applied.
    pub(super) fn applied(&self, op: &Op, applied: &AppliedEntry) {
        match (op, &applied.result) {
            (Op::Write(write), Ok(ApplyResponse::V2(result))) => {
                self.changed(write.action(), result)
            }
            (Op::Expire(_), _) => {
                let is_event =
                    |write: &&StoreWrite| matches!(write, StoreWrite::V2(V2Row::Event(_, Some(_))));
                let expired = applied.writes.iter().filter(is_event).count();
                self.expired.add(expired as u64);
            }
            _ => {}
        }
    }

    fn changed(&self, action: V2EventAction, result: &Result<V2Response, V2Rejection>) {
        let kinds = WRITE_KINDS.iter().zip(&self.changes);
        let mut found = kinds.filter(|((kind, _), _)| *kind == action);
        if let Some((_, outcomes)) = found.next() {
            outcomes.count(result.is_ok());
        }
    }

    pub(crate) fn watch_opened(&self) {
        self.watches.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn watch_ended(&self) {
        self.watches.fetch_sub(1, Ordering::Relaxed);
    }

    /// Returns all counters of v2 operations as pairs of name and value. The names are the ones that etcd uses, such as
    /// `setsSuccess`.
    pub(crate) fn named_values(&self) -> Vec<(String, u64)> {
        let names = WRITE_KINDS.iter().map(|(_, name)| *name);
        let all = names.zip(&self.changes).chain([("gets", &self.reads)]);
        let outcomes = all.flat_map(|(name, outcomes)| {
            [
                (format!("{name}Success"), outcomes.succeeded.get()),
                (format!("{name}Fail"), outcomes.failed.get()),
            ]
        });
        let watches = self.watches.load(Ordering::Relaxed);
        let others = [
            ("expireCount".to_owned(), self.expired.get()),
            ("watchers".to_owned(), watches),
        ];
        outcomes.chain(others).collect()
    }
}
