//! Input of the mirror's checks: the history of both clusters, the clients' calls, and the mirror's
//! output. Times count from the start of the simulation.

use crate::record::workload::{ClientCall, KeyEvent, WorkloadRecord, ZeroLagReport};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

/// Key in which the mirror stores its position.
pub const POSITION_KEY: &str = "position";

/// Prefix of the keys that the mirror copies in every plan.
pub const PREFIX: &str = "app/";

#[derive(Default)]
#[non_exhaustive]
pub struct ClusterHistory {
    pub events: Vec<KeyEvent>,
    /// The positions of each key's events in `events`.
    pub by_key: BTreeMap<String, Vec<usize>>,
    /// Highest revision for which a compaction has been requested.
    pub compacted: i64,
}

impl ClusterHistory {
    pub fn push(&mut self, event: KeyEvent) {
        let positions = self.by_key.entry(event.key.clone()).or_default();
        positions.push(self.events.len());
        self.events.push(event);
    }

    pub fn revision(&self) -> i64 {
        self.events.last().map_or(1, |event| event.revision)
    }
}

/// Everything that the checks read.
#[derive(Default)]
#[non_exhaustive]
pub struct MirrorEvidence {
    pub source: ClusterHistory,
    pub destination: ClusterHistory,
    pub calls: Vec<ClientCall>,
    /// Time and revision of the simulator's own reads in the source.
    pub source_reads: Vec<(Duration, i64)>,
    pub zeros: Vec<ZeroLagReport>,
    /// The keys that the mirror has reported as conflicts.
    pub conflicts: BTreeSet<String>,
    /// For each position and key that the mirror has sent in one transaction, a revision that the destination had
    /// reached before the mirror began to prepare it.
    pub prepared_after: BTreeMap<(String, String), i64>,
    /// The period in which the mirror ran, clients worked and no fault had an effect.
    pub calm: Range<Duration>,
    /// The period from the end of the mirror's anonymous watch, when authentication was enabled, to its next watch.
    pub interruption: Option<Range<Duration>>,
}

impl MirrorEvidence {
    pub fn cluster(&mut self, is_destination: bool) -> &mut ClusterHistory {
        match is_destination {
            true => &mut self.destination,
            false => &mut self.source,
        }
    }

    /// Converts the evidence to the records that a history stores.
    pub fn into_records(self) -> Vec<WorkloadRecord> {
        let mut all = vec![WorkloadRecord::Calm(self.calm)];
        all.extend(self.interruption.map(WorkloadRecord::Interrupted));
        for (side, history) in [(false, self.source), (true, self.destination)] {
            all.push(WorkloadRecord::Compacted(side, history.compacted));
            let changes = history.events.into_iter();
            all.extend(changes.map(|it| WorkloadRecord::Change(side, it)));
        }
        all.extend(self.calls.into_iter().map(WorkloadRecord::MirrorCall));
        all.extend(self.zeros.into_iter().map(WorkloadRecord::ZeroLag));
        all.extend(self.conflicts.into_iter().map(WorkloadRecord::Conflict));
        for (time, revision) in self.source_reads {
            all.push(WorkloadRecord::SourceRead(time, revision));
        }
        for (write, revision) in self.prepared_after {
            all.push(WorkloadRecord::PreparedAfter(write, revision));
        }
        all
    }

    pub(super) fn add(&mut self, record: WorkloadRecord) {
        match record {
            WorkloadRecord::TimedCall(_) => {}
            WorkloadRecord::MirrorCall(call) => self.calls.push(call),
            WorkloadRecord::Change(side, event) => self.cluster(side).push(event),
            WorkloadRecord::Compacted(side, revision) => self.cluster(side).compacted = revision,
            WorkloadRecord::SourceRead(time, revision) => self.source_reads.push((time, revision)),
            WorkloadRecord::ZeroLag(report) => self.zeros.push(report),
            WorkloadRecord::Conflict(key) => self.conflicts.extend([key]),
            WorkloadRecord::PreparedAfter(write, at) => self.prepared_after.extend([(write, at)]),
            WorkloadRecord::Calm(period) => self.calm = period,
            WorkloadRecord::Interrupted(period) => self.interruption = Some(period),
        }
    }
}
