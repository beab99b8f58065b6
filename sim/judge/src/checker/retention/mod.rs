//! Checks automatic compaction against the configured retention (P17).
//!
//! The cluster must not compact revisions that it has to retain. While it is stable, it must compact older revisions in
//! time. The limits allow for clock drift, so they hold on any member's clock.

use super::calm::{Calm, SLACK_US};
use super::evidence::{Entry, Moment, describe};
use super::findings::{Accusation, Findings};
use super::lifetimes::{ROUNDING_US, counted};
use super::pass::Pass;
use crate::record::{Op, Retention, TokenRules};

/// Longest interval between two compactions with time-based retention, in microseconds.
const INTERVAL_MAX_US: u64 = 3_600_000_000;

/// Number of times that a member samples the current revision per compaction interval.
const LOOKS: u64 = 10;

/// Interval between two compactions with revision-based retention, in microseconds.
const COUNTING_INTERVAL_US: u64 = 300_000_000;

/// Checks the automatic compactions in the replayed part of the log against the configured retention.
pub(super) fn check(pass: &Pass<'_>, findings: &mut Findings) {
    let Some(retention) = pass.evidence.history.header.retention else {
        let mut known = known(pass);
        if let Some(entry) = known.find(|entry| is_own(entry)) {
            findings.accuse(too_early(entry, "the cluster was to keep everything"));
        }
        return;
    };
    let past = Past::of(pass);
    let early = past.early(retention);
    let late = past.late(retention);
    for accusation in early.into_iter().chain(late) {
        findings.accuse(accusation);
    }
}

/// Returns the accepted entries in the replayed part of the log.
fn known<'p, 'e>(pass: &'p Pass<'e>) -> impl Iterator<Item = &'p Entry<'e>> {
    let entries = pass.evidence.log.entries();
    let known = entries.take_while(|entry| entry.applied.index < pass.next);
    known.filter(|entry| entry.is_ok())
}

/// Whether the entry is an automatic compaction.
fn is_own(entry: &Entry<'_>) -> bool {
    entry.applied.kind == "auto-compact"
}

fn too_early(entry: &Entry<'_>, why: &str) -> Accusation {
    Accusation {
        event: entry.seen.event,
        property: "P17",
        sentence: format!(
            "the cluster itself compacted below revision {} at index {}, although {why}",
            entry.applied.compacted, entry.applied.index
        ),
        calls: Vec::new(),
    }
}

/// The times at which the revisions of a run were written and compacted.
struct Past<'p, 'e> {
    pass: &'p Pass<'e>,
    /// Each revision and the entry that wrote it.
    written: Vec<(i64, &'p Entry<'e>)>,
    /// The event of each compaction and the oldest revision that it kept.
    compacted: Vec<(Moment, i64)>,
    /// The entry of each automatic compaction and the oldest revision that it kept.
    forgotten: Vec<(&'p Entry<'e>, i64)>,
    /// Time of the first entry that was not replayed, in microseconds. `u64::MAX` after a complete replay.
    known_us: u64,
}

impl<'p, 'e> Past<'p, 'e> {
    fn of(pass: &'p Pass<'e>) -> Past<'p, 'e> {
        let log = &pass.evidence.log;
        let unknown = log.entries().find(|entry| entry.applied.index >= pass.next);
        let mut past = Past {
            pass,
            written: Vec::new(),
            compacted: Vec::new(),
            forgotten: Vec::new(),
            known_us: unknown.map_or(u64::MAX, |entry| entry.seen.at_us),
        };
        let mut newest = 1;
        for entry in known(pass) {
            if entry.applied.kv_revision > newest {
                newest = entry.applied.kv_revision;
                past.written.push((newest, entry));
            }
            let asked = entry.call.map(|call| pass.evidence.run.call(call).op);
            let oldest = match asked {
                Some(Op::Compact { revision }) => *revision,
                None if is_own(entry) => {
                    let oldest = i64::from(entry.applied.compacted);
                    past.forgotten.push((entry, oldest));
                    oldest
                }
                _ => continue,
            };
            past.compacted.push((entry.seen, oldest));
        }
        past
    }

    fn rules(&self) -> TokenRules {
        self.pass.evidence.rules()
    }

    /// Returns a violation for the first automatic compaction that removed revisions within the retention.
    fn early(&self, retention: Retention) -> Option<Accusation> {
        self.forgotten.iter().find_map(|(entry, oldest)| match retention {
            Retention::TimeMs(ms) => {
                let at = self.written.partition_point(|(revision, _)| revision < oldest);
                // Revision 1 exists from the start of the run.
                let since = self.written.get(at).filter(|_| *oldest > 1);
                let since_us = since.map_or(0, |(_, entry)| entry.seen.at_us);
                let kept_us = entry.seen.at_us.saturating_sub(since_us);
                let (least_us, _) = counted(u128::from(ms) * 1000, self.rules());
                (kept_us.saturating_add(ROUNDING_US) < least_us).then(|| {
                    let why = format!(
                        "what came before it had been the newest state until {} ms ago, and {ms} ms are to be kept",
                        kept_us / 1000
                    );
                    too_early(entry, &why)
                })
            }
            Retention::Revisions(count) => {
                let newest = entry.applied.kv_revision;
                let kept = newest.saturating_sub(*oldest);
                (kept < number(count)).then(|| {
                    let why = format!("the newest one was {newest}, and {count} more are to be kept");
                    too_early(entry, &why)
                })
            }
        })
    }

    /// Returns a violation for the first revision that was not compacted in time.
    fn late(&self, retention: Retention) -> Option<Accusation> {
        let (own_us, count) = match retention {
            Retention::TimeMs(ms) => {
                let kept_us = ms.saturating_mul(1000);
                let interval_us = kept_us.min(INTERVAL_MAX_US);
                // The worst case is one sampling period until the revision is sampled, the retention plus one period
                // until that sample is the oldest, and then one compaction interval, which ends with another period.
                let looks_us = 3 * interval_us.div_ceil(LOOKS);
                (u128::from(kept_us) + u128::from(interval_us + looks_us), 0)
            }
            Retention::Revisions(count) => (u128::from(COUNTING_INTERVAL_US), number(count)),
        };
        let (_, most_us) = counted(own_us, self.rules());
        // Allow slack twice: once to notice the revision and once to commit the compaction.
        let length_us = most_us.saturating_add(2 * SLACK_US);
        let history = self.pass.evidence.history;
        let calm = Calm::of(history);
        self.written.iter().find_map(|(revision, entry)| {
            let due = revision.checked_sub(count).filter(|due| *due > 0)?;
            let due_us = calm.first_after(entry.seen.at_us, length_us)?;
            if due_us >= self.known_us {
                return None;
            }
            let done = self.compacted.partition_point(|(at, _)| at.at_us <= due_us);
            // Accepted compactions have increasing revisions, so the last one decides.
            let last = self.compacted[..done].last();
            if last.is_some_and(|(_, oldest)| *oldest >= due) {
                return None;
            }
            let shown = Moment {
                event: history.events.partition_point(|event| event.at_us < due_us),
                at_us: due_us,
            };
            let kept = match retention {
                Retention::TimeMs(ms) => format!("{ms} ms"),
                Retention::Revisions(count) => format!("{count} revisions"),
            };
            let sentence = format!(
                "nothing had been compacted up to revision {due} at {}, although revision {revision} had been written at \
                 {}, {kept} are to be kept and nothing had disturbed the cluster for {} ms",
                describe::time(shown),
                describe::time(entry.seen),
                length_us / 1000
            );
            Some(Accusation {
                event: shown.event,
                property: "P17",
                sentence,
                calls: entry.call.into_iter().collect(),
            })
        })
    }
}

fn number(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
