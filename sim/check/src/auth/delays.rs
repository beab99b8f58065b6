//! The measured delays of revocations, grants and token invalidations, and their summaries.

use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::time::Duration;

/// Delays with which the changes of a history took effect.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Delays {
    /// For each kind of change, a summary of all nodes, followed by one for each node.
    pub summaries: Vec<DelaySummary>,
    /// One entry for each change and each node at which a call tested it, in the order of the changes.
    pub changes: Vec<ChangeDelay>,
}

/// Effect of a change on a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ChangeKind {
    /// The caller lost a permission.
    Revocation,
    /// The caller's token was invalidated, or expired.
    InvalidatedToken,
    /// The caller gained a permission.
    Grant,
}

/// Range of a delay, counted from the response to the change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DelayRange {
    /// Start of the last call that got the old decision. `None` means that the change was not late.
    #[serde(rename = "at_least_s", serialize_with = "seconds")]
    pub at_least: Option<Duration>,
    /// End of the first later call that got the new decision, if there is one.
    #[serde(rename = "at_most_s", serialize_with = "seconds")]
    pub at_most: Option<Duration>,
}

/// Delay of one change at one node.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct ChangeDelay {
    #[serde(skip)]
    pub(super) id: usize,
    /// The responses of the calls that got the old decision.
    #[serde(skip)]
    pub(super) late_responses: Vec<usize>,
    /// Effect of the change.
    pub kind: ChangeKind,
    /// Description of the change, with its position in the history.
    pub change: String,
    /// Node that decided the calls, if it was recorded.
    pub node: Option<String>,
    /// Range that the calls prove.
    pub delay: DelayRange,
    /// Descriptions of a denied call and of a later allowed one, if access ended and then came back.
    pub came_back: Option<[String; 2]>,
}

/// Statistics of one kind of change.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct DelaySummary {
    /// Effect of the changes.
    pub kind: ChangeKind,
    /// The node, or `None` for all nodes together.
    pub node: Option<String>,
    /// Number of changes that were followed by a call whose decision depends on them.
    pub tested: usize,
    /// Number of changes after which such a call still got the old decision.
    pub late: usize,
    /// Median delay of the late changes, or of all if none was late.
    pub median: DelayRange,
    /// Longest delay of the same changes.
    pub longest: DelayRange,
}

impl Delays {
    pub(super) fn new(changes: Vec<ChangeDelay>) -> Delays {
        let mut groups: BTreeMap<_, BTreeMap<usize, DelayRange>> = BTreeMap::new();
        for change in &changes {
            for node in [None, change.node.clone()] {
                let group = groups.entry((change.kind, node)).or_default();
                let delay = group.entry(change.id).or_insert(change.delay);
                *delay = delay.longer(change.delay);
            }
        }
        let summaries = groups.into_iter().map(|((kind, node), mut delays)| {
            let tested = delays.len();
            let late = delays.values().filter(|it| it.at_least.is_some()).count();
            delays.retain(|_, delay| late == 0 || delay.at_least.is_some());
            // The nth delay lies between the nth lower bound and the nth upper bound.
            let (mut lower, mut upper): (Vec<_>, Vec<_>) =
                delays.values().map(|it| (it.at_least, it.at_most)).unzip();
            lower.sort_unstable();
            upper.sort_unstable_by_key(|bound| bound.unwrap_or(Duration::MAX));
            let last = delays.len() - 1;
            let [median, longest] = [last / 2, last].map(|at| DelayRange {
                at_least: lower[at],
                at_most: upper[at],
            });
            DelaySummary {
                kind,
                node,
                tested,
                late,
                median,
                longest,
            }
        });
        let summaries = summaries.collect();
        Delays { summaries, changes }
    }
}

impl DelayRange {
    /// Returns the range of the longer delay. A late one counts as longer than one that is not, whose upper bound says
    /// only when it was first tested.
    pub(super) fn longer(self, other: DelayRange) -> DelayRange {
        match (self.at_least, other.at_least) {
            (Some(_), None) => self,
            (None, Some(_)) => other,
            _ => DelayRange {
                at_least: self.at_least.max(other.at_least),
                at_most: self.at_most.zip(other.at_most).map(|(a, b)| a.max(b)),
            },
        }
    }
}

pub(super) fn seconds<S: Serializer>(
    time: &Option<Duration>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    time.map(|time| time.as_secs_f64()).serialize(serializer)
}
