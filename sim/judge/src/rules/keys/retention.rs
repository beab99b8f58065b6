//! Checks automatic compaction against the configured retention (P17).
//!
//! The cluster must not compact revisions that it has to retain. While it is stable, it must compact older revisions in
//! time. The limits allow for clock drift, so they hold on any member's clock.

use crate::facts::clocks::{ROUNDING_US, drift_bounds};
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{AgreedLogEntry, HistoryEventNumberAndTime, describe};
use crate::property::Property;
use crate::record::{Op, RecordedCompactionRetention, SimpleTokenSettings};
use crate::report::coverage::Rule;
use crate::report::findings::{CheckFindings, PropertyViolation};
use crate::subjects::Subjects;

/// Longest interval between two automatic compactions, in microseconds, if the retention is configured as a duration.
const INTERVAL_MAX_US: u64 = 3_600_000_000;

/// Number of times that a member samples the current revision during one compaction interval. Sampling is used only if
/// the retention is configured as a duration.
const SAMPLES_PER_INTERVAL: u64 = 10;

/// Interval between two automatic compactions, in microseconds, if the retention is configured as a number of
/// revisions.
const REVISION_MODE_INTERVAL_US: u64 = 300_000_000;

/// Checks that the cluster's automatic compactions obey the configured retention. A compaction must come neither too
/// early nor too late. Only the part of the raft log that was replayed is checked.
pub(crate) fn check(pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
    let Some(retention) = pass.evidence.history.header.retention else {
        let mut known = accepted_entries(pass);
        if let Some(entry) = known.find(|entry| is_auto_compaction(entry)) {
            findings.record(too_early(entry, "automatic compaction is disabled"));
        }
        return;
    };
    let revisions = RevisionTimeline::of(pass);
    let early = revisions.check_not_early(retention);
    let late = revisions.check_not_late(retention, findings);
    for violation in early.into_iter().chain(late) {
        findings.record(violation);
    }
}

/// Returns the replayed log entries that were accepted and took effect.
fn accepted_entries<'p, 'e>(
    pass: &'p RaftLogReplayState<'e>,
) -> impl Iterator<Item = &'p AgreedLogEntry<'e>> {
    let entries = pass.evidence.log.entries();
    let known = entries.take_while(|entry| entry.applied.index < pass.stop_index);
    known.filter(|entry| entry.is_ok())
}

fn is_auto_compaction(entry: &AgreedLogEntry<'_>) -> bool {
    entry.applied.kind == "auto-compact"
}

fn too_early(entry: &AgreedLogEntry<'_>, why: &str) -> PropertyViolation {
    PropertyViolation::new(
        entry.first_applied.event,
        Property::P17,
        format!(
            "the cluster automatically compacted to revision {} at index {}, although {why}",
            entry.applied.compacted, entry.applied.index
        ),
        Subjects::at(&[], Some(entry.applied.index)),
    )
}

/// Records when each key-value revision was written during a simulation run, and when each compaction happened.
struct RevisionTimeline<'p, 'e> {
    pass: &'p RaftLogReplayState<'e>,
    /// Each key-value revision and the log entry that created it.
    written: Vec<(i64, &'p AgreedLogEntry<'e>)>,
    /// One element for each compaction. It holds the history event in which a member first applied the compaction, and
    /// the oldest revision that the compaction kept.
    compacted: Vec<(HistoryEventNumberAndTime, i64)>,
    /// One element for each automatic compaction. It holds the compaction's log entry and the oldest revision that the
    /// compaction kept.
    auto_compactions: Vec<(&'p AgreedLogEntry<'e>, i64)>,
    /// Time up to which the replay covers the raft log, in microseconds. This is the time at which a member first
    /// applied the entry where the replay stopped. It is `u64::MAX` if the whole log was replayed.
    replayed_until_us: u64,
}

impl<'p, 'e> RevisionTimeline<'p, 'e> {
    fn of(pass: &'p RaftLogReplayState<'e>) -> RevisionTimeline<'p, 'e> {
        let log = &pass.evidence.log;
        let unknown = log
            .entries()
            .find(|entry| entry.applied.index >= pass.stop_index);
        let mut revisions = RevisionTimeline {
            pass,
            written: Vec::new(),
            compacted: Vec::new(),
            auto_compactions: Vec::new(),
            replayed_until_us: unknown.map_or(pass.evidence.deadlines.end_us, |entry| {
                entry.first_applied.at_us
            }),
        };
        let mut newest = 1;
        for entry in accepted_entries(pass) {
            if entry.applied.kv_revision > newest {
                newest = entry.applied.kv_revision;
                revisions.written.push((newest, entry));
            }
            let op = entry.call.map(|call| pass.evidence.run.call(call).op);
            let oldest = match op {
                Some(Op::Compact { revision }) => *revision,
                None if is_auto_compaction(entry) => {
                    let oldest = entry.applied.compacted;
                    revisions.auto_compactions.push((entry, oldest));
                    oldest
                }
                _ => continue,
            };
            revisions.compacted.push((entry.first_applied, oldest));
        }
        revisions
    }

    /// Returns the revision that is `count` revisions before `newest`. Those that a recovery has skipped do not count.
    fn revision_before(&self, newest: i64, count: i64) -> i64 {
        let end = self.written.partition_point(|(it, _)| *it <= newest);
        let at = usize::try_from(count)
            .ok()
            .and_then(|count| end.checked_sub(count));
        match at {
            Some(at @ 1..) => self.written[at - 1].0,
            Some(0) => 1,
            None => 0,
        }
    }

    fn rules(&self) -> SimpleTokenSettings {
        self.pass.evidence.token_rules()
    }

    /// Checks that no automatic compaction came too early. A compaction is too early if it removes a revision that
    /// `retention` requires the cluster to keep. Returns a violation for the first such compaction.
    fn check_not_early(&self, retention: RecordedCompactionRetention) -> Option<PropertyViolation> {
        self.auto_compactions.iter().find_map(|(entry, oldest)| match retention {
            RecordedCompactionRetention::TimeMs(ms) => {
                let at = self.written.partition_point(|(revision, _)| revision < oldest);
                // Revision 1 exists from the start of the run.
                let since = self.written.get(at).filter(|_| *oldest > 1);
                let since_us = since.map_or(0, |(_, entry)| entry.first_applied.at_us);
                let kept_us = entry.first_applied.at_us.saturating_sub(since_us);
                let (least_us, _) = drift_bounds(u128::from(ms) * 1000, self.rules());
                (kept_us.saturating_add(ROUNDING_US) < least_us).then(|| {
                    let why = format!(
                        "the compaction removed a revision that had still been the latest revision {} ms earlier, \
                         and the retention is {ms} ms",
                        kept_us / 1000
                    );
                    too_early(entry, &why)
                })
            }
            RecordedCompactionRetention::Revisions(count) => {
                let newest = entry.applied.kv_revision;
                (*oldest > self.revision_before(newest, saturating_i64(count))).then(|| {
                    let why = format!("the current revision was {newest} and the retention is {count} revisions");
                    too_early(entry, &why)
                })
            }
        })
    }

    /// Returns a violation for the first revision that was not compacted in time.
    fn check_not_late(
        &self,
        retention: RecordedCompactionRetention,
        findings: &mut CheckFindings,
    ) -> Option<PropertyViolation> {
        let (own_us, count) = match retention {
            RecordedCompactionRetention::TimeMs(ms) => {
                let kept_us = ms.saturating_mul(1000);
                let interval_us = kept_us.min(INTERVAL_MAX_US);
                // The worst case is one sampling period until the revision is sampled, the retention plus one period
                // until that sample is the oldest, and then one compaction interval, which ends with another period.
                let sampling_us = 3 * interval_us.div_ceil(SAMPLES_PER_INTERVAL);
                (
                    u128::from(kept_us) + u128::from(interval_us + sampling_us),
                    0,
                )
            }
            RecordedCompactionRetention::Revisions(count) => {
                (u128::from(REVISION_MODE_INTERVAL_US), saturating_i64(count))
            }
        };
        let (_, most_us) = drift_bounds(own_us, self.rules());
        let commit = &self.pass.evidence.deadlines.commit;
        // The margin applies twice: once to notice the revision and once to commit the compaction.
        let length_us = most_us.saturating_add(commit.margin_us);
        self.written.iter().find_map(|(revision, entry)| {
            let due = Some(self.revision_before(*revision, count)).filter(|due| *due > 0)?;
            let due_us = commit.due_after(entry.first_applied.at_us, length_us);
            if !findings.coverage.count(Rule::Retention, due_us < self.replayed_until_us) {
                return None;
            }
            let done = self.compacted.partition_point(|(at, _)| at.at_us <= due_us);
            // Accepted compactions have increasing revisions, so the last one decides.
            let last = self.compacted[..done].last();
            if last.is_some_and(|(_, oldest)| *oldest >= due) {
                return None;
            }
            let detected_at = HistoryEventNumberAndTime {
                event: self.pass.evidence.timeline.event_at(due_us),
                at_us: due_us,
            };
            let kept = match retention {
                RecordedCompactionRetention::TimeMs(ms) => format!("{ms} ms"),
                RecordedCompactionRetention::Revisions(count) => format!("{count} revisions"),
            };
            let sentence = format!(
                "the cluster had not compacted up to revision {due} at {}, which is too late: revision {revision} \
                 was written at {}, the retention is {kept}, and the cluster had been stable for {} ms",
                describe::time(detected_at),
                describe::time(entry.first_applied),
                length_us / 1000
            );
            Some(PropertyViolation::new(detected_at.event, Property::P17, sentence, Subjects::default().with_calls(entry.call)))
        })
    }
}

fn saturating_i64(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
