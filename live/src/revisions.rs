//! Translates between cluster revisions and plan revisions. A test plan numbers its revisions as if the store had
//! started empty and had no other writers.

use gatehouse_judge::record::{
    CompareTargetValue, Event, HistoryEventKind, Op, Outcome, Reply, WatchRequest,
};

/// Revision of an empty store.
const INITIAL_REVISION: i64 = 1;

/// A revision that no key ever has.
const IMPOSSIBLE_REVISION: i64 = -1;

/// Mapping from a real cluster's revisions to a test plan's revisions. A plan numbers its revisions as if the store had
/// started empty and only the plan's own clients had written to it.
#[derive(Clone, Debug)]
pub(crate) struct ClusterToPlanRevisionMap {
    /// The cluster's revision when the plan began.
    pub(crate) base: i64,
    /// Revisions after `base` that were created by clients outside the plan, in ascending order.
    pub(crate) foreign: Vec<i64>,
}

/// The purpose for which a request contains a revision: to read at that revision, or to compare with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestRevisionPurpose {
    /// The operation reads at the revision, watches from it, or compacts up to it.
    Read,
    /// The revision is the operand of a transaction's comparison with a key's create revision or mod revision.
    Compare,
}

/// Calls `change` on every revision in an operation, including nested operations.
fn for_each_revision(op: &mut Op, change: &mut impl FnMut(RequestRevisionPurpose, &mut i64)) {
    match op {
        Op::Get { revision, .. }
        | Op::Compact { revision }
        | Op::Watch(WatchRequest {
            start_revision: revision,
            ..
        }) if *revision != 0 => change(RequestRevisionPurpose::Read, revision),
        Op::Txn {
            compare,
            success,
            failure,
        } => {
            for compare in compare {
                if let CompareTargetValue::ModRevision(revision)
                | CompareTargetValue::CreateRevision(revision) = &mut compare.operand
                {
                    change(RequestRevisionPurpose::Compare, revision);
                }
            }
            for op in success.iter_mut().chain(failure) {
                for_each_revision(op, change);
            }
        }
        _ => {}
    }
}

/// Converts the revisions in `op` from the test plan's numbering to the real cluster's numbering. A plan counts
/// revisions as if the store had started empty. `base` is the cluster's revision when the plan began. The conversion
/// assumes that only the plan's own clients write to the cluster.
pub(crate) fn convert_op_to_cluster(base: i64, op: &mut Op) {
    for_each_revision(op, &mut |_, revision| {
        *revision = ClusterToPlanRevisionMap::to_cluster(base, *revision);
    });
}

impl ClusterToPlanRevisionMap {
    /// Converts a revision from the test plan's numbering to the real cluster's numbering. A plan counts revisions as
    /// if the store had started empty. `base` is the cluster's revision when the plan began. The conversion assumes
    /// that only the plan's own clients write to the cluster.
    fn to_cluster(base: i64, revision: i64) -> i64 {
        match revision {
            0 => 0,
            revision => revision
                .saturating_add(base)
                .saturating_sub(INITIAL_REVISION),
        }
    }

    /// Converts a cluster revision to a plan revision, which counts only the writes of the plan's own clients.
    fn to_plan(&self, revision: i64) -> i64 {
        if revision == 0 {
            return 0;
        }
        let foreign = self.foreign.partition_point(|other| *other <= revision);
        let foreign = i64::try_from(foreign).unwrap_or(i64::MAX);
        revision
            .saturating_sub(self.base)
            .saturating_add(INITIAL_REVISION)
            .saturating_sub(foreign)
    }

    /// Converts the revisions in all recorded requests and responses from the cluster's numbering to the test plan's
    /// numbering. The plan's numbering counts only the writes of the plan's own clients.
    pub(crate) fn convert_events(&self, events: &mut [Event]) {
        let mut ambiguous = Vec::new();
        for event in events {
            match &mut event.what {
                // A read at a revision is ambiguous if other clients wrote: their write may have come after the
                // request.
                HistoryEventKind::Invoke { call, op, .. } => {
                    let reads = self.convert_request(op);
                    if reads && !self.foreign.is_empty() {
                        ambiguous.push(*call);
                    }
                }
                HistoryEventKind::Return { call, outcome } => {
                    if ambiguous.contains(call) {
                        let (code, message) = (
                            "Unknown".into(),
                            "other clients wrote to the cluster during the plan".into(),
                        );
                        *outcome = Outcome::Unknown { code, message };
                    } else if let Outcome::Ok(reply) = outcome {
                        self.convert_reply(reply);
                    }
                }
                _ => {}
            }
        }
    }

    /// Adjusts the revisions in the recorded request `op`, so that they do not count writes by clients outside the test
    /// plan. Returns whether the request reads at a specific revision.
    fn convert_request(&self, op: &mut Op) -> bool {
        let mut reads = false;
        for_each_revision(op, &mut |usage, revision| {
            let sent = ClusterToPlanRevisionMap::to_cluster(self.base, *revision);
            let is_foreign = usage == RequestRevisionPurpose::Compare
                && self.foreign.binary_search(&sent).is_ok();
            *revision = if is_foreign {
                IMPOSSIBLE_REVISION
            } else {
                self.to_plan(sent)
            };
            reads |= usage == RequestRevisionPurpose::Read;
        });
        reads
    }

    fn convert_reply(&self, reply: &mut Reply) {
        reply.revision = self.to_plan(reply.revision);
        for pair in &mut reply.kvs {
            pair.create_revision = self.to_plan(pair.create_revision);
            pair.mod_revision = self.to_plan(pair.mod_revision);
        }
        for change in reply
            .watched
            .iter_mut()
            .flat_map(|watched| &mut watched.changes)
        {
            change.revision = self.to_plan(change.revision);
        }
        for progress in reply.watched.iter_mut().flat_map(|it| &mut it.progress) {
            progress.revision = self.to_plan(progress.revision);
        }
        for reply in &mut reply.responses {
            self.convert_reply(reply);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_revisions_do_not_count_writes_by_outside_clients() {
        let revisions = ClusterToPlanRevisionMap {
            base: 100,
            foreign: vec![102, 103, 106],
        };
        let converted = [100, 101, 102, 103, 104, 105, 106, 107]
            .map(|cluster_revision| revisions.to_plan(cluster_revision));
        assert_eq!(converted, [1, 2, 2, 2, 3, 4, 4, 5]);
        assert_eq!(
            (
                revisions.to_plan(0),
                ClusterToPlanRevisionMap::to_cluster(100, 0)
            ),
            (0, 0)
        );
        let without_foreign = ClusterToPlanRevisionMap {
            base: 100,
            foreign: Vec::new(),
        };
        for revision in 1..30 {
            assert_eq!(
                without_foreign.to_plan(ClusterToPlanRevisionMap::to_cluster(100, revision)),
                revision
            );
        }
    }
}
