//! The conditions that a published bug of etcd can need, and which of them a run has.

use gatehouse_judge::record::{
    AnnotationKind, FaultEvent, History, HistoryEventKind, Op, Outcome, calls,
};
use serde::Deserialize;
use std::collections::BTreeSet;

/// A property of a run, or something that happened in it at least once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum RunCondition {
    OneVoter,
    SeveralMembers,
    /// A fault of any kind, or a delay that `explore` has scheduled.
    Fault,
    Restart,
    Auth,
    Compaction,
    Defragmentation,
    Promotion,
    Removal,
    ForcedNewCluster,
    /// A grant of a permission that covers no key.
    EmptyGrant,
    /// A watch from a revision that its member had not reached.
    FutureWatch,
}

/// The conditions that a run has. By default they are unknown, as on a real cluster, which can act unobserved.
#[derive(Clone, Debug, Default)]
pub struct RunConditions(pub(super) Option<BTreeSet<RunCondition>>);

impl RunConditions {
    /// Returns the conditions in `history`. They are known only for a simulated etcd.
    pub fn of(history: &History) -> RunConditions {
        if history.header.etcd.is_none() {
            return RunConditions::default();
        }
        let mut met = BTreeSet::from([match history.header.members {
            1 => RunCondition::OneVoter,
            _ => RunCondition::SeveralMembers,
        }]);
        let mut removals = 0;
        for event in &history.events {
            match &event.what {
                HistoryEventKind::Fault { what } => {
                    let is_restart = matches!(what.borrowed(), FaultEvent::Restart { .. });
                    met.extend(is_restart.then_some(RunCondition::Restart));
                    met.insert(RunCondition::Fault);
                    let survivor = what.borrowed().survivor();
                    met.extend(survivor.map(|_| RunCondition::ForcedNewCluster));
                }
                HistoryEventKind::Annotations { annotations } => {
                    let is_delayed = annotations
                        .iter()
                        .any(|it| it.kind == AnnotationKind::ScheduledDelay);
                    met.extend(is_delayed.then_some(RunCondition::Fault));
                }
                HistoryEventKind::Committed { entry } => match entry.op {
                    // A flag can make etcd compact without a call.
                    Some(Op::Compact { .. }) => met.extend([RunCondition::Compaction]),
                    Some(Op::MemberRemove { .. }) => removals += 1,
                    _ => {}
                },
                _ => {}
            }
        }
        met.extend((removals > 0).then_some(RunCondition::Removal));
        met.extend((removals + 1 >= history.header.members).then_some(RunCondition::OneVoter));
        met.extend(calls::read(history).values().filter_map(condition_of));
        RunConditions(Some(met))
    }

    /// Returns whether the run has all of `needed`, or `None` if that is unknown.
    pub(super) fn include(&self, needed: &BTreeSet<RunCondition>) -> Option<bool> {
        let known = self.0.as_ref().map(|met| met.is_superset(needed));
        known.or(needed.is_empty().then_some(true))
    }
}

fn condition_of(call: &calls::Call<'_>) -> Option<RunCondition> {
    match (call.op, call.outcome) {
        (Op::GrantPermission { grant, .. }, _) => {
            let has_end = !matches!(grant.range_end.as_str(), "" | "\0");
            let is_empty = grant.key.is_empty() || has_end && grant.range_end <= grant.key;
            is_empty.then_some(RunCondition::EmptyGrant)
        }
        (_, Some(Outcome::Refused { .. })) => None,
        (Op::AuthEnable {}, _) => Some(RunCondition::Auth),
        (Op::Compact { .. }, _) => Some(RunCondition::Compaction),
        (Op::Defragment {}, _) => Some(RunCondition::Defragmentation),
        (Op::MemberAdd { .. }, _) => Some(RunCondition::SeveralMembers),
        (Op::MemberPromote { .. }, _) => Some(RunCondition::Promotion),
        (Op::MemberRemove { .. }, _) => Some(RunCondition::Removal),
        (op, Some(Outcome::Ok(reply))) => {
            (op.as_watch()?.start_revision > reply.revision).then_some(RunCondition::FutureWatch)
        }
        _ => None,
    }
}
