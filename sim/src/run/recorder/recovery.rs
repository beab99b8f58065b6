//! Records a recovery with `--force-new-cluster`: the fault that stops the former cluster, and the first state of the
//! new one.

use super::{HistoryRecorder, RecordedRun, applied_entry};
use gatehouse::state::{AppliedEntry, ApplyResponse, StateMeta, StoreWrite};
use gatehouse_judge::record::{FORCE_NEW_CLUSTER_KIND, FaultEvent, HistoryEventKind};

impl HistoryRecorder {
    /// Records that the machine `survivor` is about to restart with `--force-new-cluster`. `former` lists the other
    /// machines of the old cluster, which are not members of the new one.
    pub(crate) fn begin_recovery(&self, survivor: u64, former: &[u64]) {
        self.fault(FaultEvent::ForceNewCluster { survivor });
        let mut record = self.record();
        record.leader = None;
        record.members.survivor = Some(survivor);
        record.members.former.extend(former);
        record.members.keep_only(survivor);
    }

    /// Whether `machine` is the member that runs with `--force-new-cluster`, and so the only survivor of the old
    /// cluster.
    pub(crate) fn is_survivor(&self, machine: u64) -> bool {
        self.record().members.survivor == Some(machine)
    }

    pub(crate) fn is_former(&self, machine: u64) -> bool {
        self.record().members.is_former(machine)
    }
}

impl RecordedRun {
    /// Records the state with which `member` starts after `--force-new-cluster`. In the history, this state appears as
    /// a special log entry that the member has applied.
    pub(super) fn record_new_cluster(
        &mut self,
        member: u64,
        meta: StateMeta,
        writes: &[StoreWrite],
    ) {
        // The member has just applied its whole log, which may have held membership changes.
        self.members.keep_only(member);
        let entry = AppliedEntry {
            index: meta.applied_index,
            revision: meta.kv_revision,
            result: Ok(ApplyResponse::Done),
            writes: writes.to_vec(),
            events: Vec::new(),
        };
        self.states.apply(&entry);
        let mut what = applied_entry(member, meta.applied_term, None, &entry, &meta);
        if let HistoryEventKind::Applied(applied) = &mut what {
            applied.kind = FORCE_NEW_CLUSTER_KIND.into();
        }
        self.push(what);
    }
}
