//! The result of checking the history of etcd or a real cluster: findings, and counts of tolerated behaviour.

use super::coverage::RuleCoverage;
use super::tolerances::ToleratedServerBehaviour;
use crate::finding::RunFinding;
use crate::record::History;
use crate::verdict::Verdict;
use serde::Serialize;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

/// Result of checking the history of a real cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// Verdict on the whole history. If there are findings, it is the verdict of the first one.
    pub verdict: Verdict,
    /// The violations that were found, one for each cause, with the most severe first.
    pub findings: Vec<Finding>,
    /// Counts of the server behaviours that were seen and that only the selected rules (etcd's or Gatehouse's)
    /// tolerate. Each value is the number of calls that showed the behaviour, and is never 0.
    pub tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
    /// Verdict of the first check that could not decide, even if another check has a finding.
    pub undecided: Option<Verdict>,
    /// The cases that the rules about deadlines have judged and excused.
    pub coverage: RuleCoverage,
}

impl Report {
    /// Creates a report that has only a verdict, for a history that could not be checked.
    pub fn new(verdict: Verdict) -> Report {
        Report {
            verdict,
            findings: Vec::new(),
            tolerated: BTreeMap::new(),
            undecided: None,
            coverage: RuleCoverage::default(),
        }
    }
}

/// A violation that was found in the history of a real cluster. It stands for all violations with the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// Identifier of the cause, such as `txn/nested`. It contains no seed, key or name, so findings from different
    /// histories can be grouped by it. Details can follow, as in `token/invalid-accepted/kv/simple/expired`; see
    /// [`covers`](crate::live::covers).
    pub signature: String,
    /// The kind of harm that this violation did, such as disclosing data. Violations with the same cause can differ in
    /// impact, because one missing check may let a caller read in one history and write in another.
    pub impact: ViolationImpact,
    /// One-line description of the violation's cause. It is the same for all findings with the same `signature`.
    pub headline: String,
    /// The verdict on one occurrence of this violation in the history. It holds the violated property, a description,
    /// and the calls that show the violation.
    pub verdict: Verdict,
    /// The headline of that occurrence, which also names the kind of call and the member.
    #[serde(skip)]
    pub verdict_headline: Option<String>,
    /// The call whose response is wrong, unless several calls only contradict each other.
    #[serde(skip)]
    pub(super) wrong_call: Option<u64>,
}

impl Finding {
    /// Creates a finding from its fields.
    pub fn new(
        signature: &str,
        impact: ViolationImpact,
        headline: &str,
        verdict: Verdict,
    ) -> Finding {
        Finding {
            signature: signature.to_owned(),
            impact,
            headline: headline.to_owned(),
            wrong_call: None,
            verdict_headline: None,
            verdict,
        }
    }
}

/// The kind of harm that a violation did, such as disclosing data. More severe impacts sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ViolationImpact {
    /// A caller could read data without the permission to do so.
    DataDisclosed,
    /// A caller could change data or the cluster without the permission to do so.
    UnauthorisedWrite,
    /// Members hold different states.
    MembersDisagree,
    /// A response contradicts the writes before it: it is outdated, incomplete or out of order.
    StaleRead,
    /// A call was rejected although it should have succeeded.
    WrongRefusal,
    /// A call had another outcome than its step in the plan expects.
    UnmetExpectation,
    /// A response described the members, their alarms or their status wrongly.
    WrongStatus,
}

impl Ord for ViolationImpact {
    fn cmp(&self, other: &Self) -> Ordering {
        // New variants are declared last, which keeps the discriminants of the others.
        let rank = |impact: Self| match impact {
            Self::WrongStatus => (Self::StaleRead as u8, 1),
            _ => (impact as u8, 0),
        };
        rank(*self).cmp(&rank(*other))
    }
}

impl PartialOrd for ViolationImpact {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for ViolationImpact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ViolationImpact::DataDisclosed => "data disclosed",
            ViolationImpact::UnauthorisedWrite => "unauthorised write",
            ViolationImpact::MembersDisagree => "members disagree",
            ViolationImpact::StaleRead => "stale read",
            ViolationImpact::WrongRefusal => "wrong refusal",
            ViolationImpact::UnmetExpectation => "unmet expectation",
            ViolationImpact::WrongStatus => "wrong status",
        })
    }
}

impl Report {
    /// Adds the subjects to `verdict`, which is that of a finding or of the end of `history`.
    pub fn with_subjects(&self, verdict: &Verdict, history: &History) -> RunFinding {
        let found = self.findings.iter().find(|it| it.verdict == *verdict);
        let call = found.and_then(|it| it.wrong_call);
        let (mut finding, ending) = (
            RunFinding::revealed_by(verdict.clone(), call),
            history.recorded_finding(),
        );
        if found.is_none() && ending.verdict.property == verdict.property {
            finding.subjects = ending.subjects;
        }
        finding
    }
}
