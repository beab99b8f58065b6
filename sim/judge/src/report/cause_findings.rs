//! Adds findings with their causes to the list, and builds the report on etcd or a real cluster from it.

use super::cause_report::{Finding, Report, ViolationImpact};
use super::causes::{self, DetailedCause, ViolationCause, covers};
use super::findings::{CheckFindings, ListedFinding};
use super::tolerances::ToleratedServerBehaviour;
use crate::finding::RunFinding;
use crate::record::calls::{self, Call};
use crate::record::{Failure, History, HistoryEventKind, RuleSet};
use crate::verdict::{Verdict, VerdictKind};
use std::collections::{BTreeMap, BTreeSet};

impl CheckFindings {
    pub(crate) fn new(rules: RuleSet) -> CheckFindings {
        CheckFindings {
            rules: Some(rules),
            ..CheckFindings::default()
        }
    }

    pub(crate) fn tolerates(&self, behaviour: ToleratedServerBehaviour) -> bool {
        self.rules.is_some_and(|rules| rules.tolerates(behaviour))
    }

    /// Returns whether the rule set tolerates `behaviour`, and counts one occurrence if it does.
    pub(crate) fn tolerate(&mut self, behaviour: ToleratedServerBehaviour) -> bool {
        let is_tolerated = self.tolerates(behaviour);
        if is_tolerated {
            *self.tolerated.entry(behaviour).or_default() += 1;
        }
        is_tolerated
    }

    /// Forgets the counts of judged and tolerated cases, but not the findings.
    pub(crate) fn clear_counts(&mut self) {
        (self.coverage, self.tolerated) = Default::default();
    }

    pub(crate) fn add(&mut self, cause: ViolationCause, verdict: Verdict) {
        self.add_with_headline(cause, cause.headline, verdict, None);
    }

    /// Records a violation like [`CheckFindings::add`]. `headline` is put before the verdict's sentence, and becomes
    /// the first line of the verdict's summary. It must not contain a colon.
    pub(crate) fn add_with_headline(
        &mut self,
        cause: impl Into<DetailedCause>,
        headline: &str,
        mut verdict: Verdict,
        wrong_call: Option<u64>,
    ) {
        verdict.sentence = format!("{headline}: {}", verdict.sentence);
        self.list.push(ListedFinding {
            finding: RunFinding::revealed_by(verdict, wrong_call),
            event: None,
            cause: Some((cause.into(), headline.to_owned())),
        });
    }

    /// Records a violation that concerns no call.
    pub(crate) fn add_sentence(&mut self, cause: ViolationCause, sentence: &str) {
        let sentence = format!("{sentence} [{}]", cause.property);
        self.add(
            cause,
            Verdict::violation(cause.property.id(), sentence, Vec::new()),
        );
    }

    /// Records that the response to `call` is a violation. The verdict's sentence has the form "HEADLINE: call 7 (…)
    /// succeeded, but `objection`". `related` holds the numbers of the other calls that are needed to show the
    /// violation.
    pub(crate) fn add_call(
        &mut self,
        detailed: impl Into<DetailedCause>,
        call: &Call<'_>,
        objection: &str,
        related: &[u64],
    ) {
        let detailed = detailed.into();
        let cause = detailed.cause;
        let numbers = related
            .iter()
            .copied()
            .chain(call.token)
            .chain([call.number]);
        let numbers: BTreeSet<u64> = numbers.collect();
        let token = call.token.map(|login| {
            format!(
                "call {} was sent with the token from login call {login}",
                call.number
            )
        });
        let sentence = format!(
            "{}, but {objection} [{}]",
            call.with_response(),
            cause.property
        );
        let verdict = Verdict {
            explanation: token.into_iter().collect(),
            ..Verdict::violation(cause.property.id(), sentence, numbers.into_iter().collect())
        };
        let headline = format!("{} ({})", cause.headline, call.kind_and_member());
        self.add_with_headline(detailed, &headline, verdict, Some(call.number));
    }

    pub(crate) fn add_undecided(&mut self, verdict: Verdict) {
        self.push(None, verdict.into());
    }

    /// Records that `call` cannot be checked. The verdict's message is a description of the call followed by `reason`.
    pub(crate) fn add_uncheckable(&mut self, call: &Call<'_>, reason: &str) {
        self.add_undecided(Verdict {
            kind: VerdictKind::Undecided,
            ..Verdict::violation("history", format!("{call} {reason}"), vec![call.number])
        });
    }

    /// Returns the report. It includes any failure that the run itself recorded at the end of `history`.
    pub(crate) fn into_report(mut self, history: &History) -> Report {
        let mut ending = history.recorded_finding();
        for cause in [causes::MEMBERS_DISAGREE, causes::UNMET_EXPECTATION] {
            if ending.property() == Some(cause.property)
                && ending.verdict.kind == VerdictKind::Violation
            {
                self.add(cause, std::mem::take(&mut ending).verdict);
            }
        }
        let undecided = self
            .list
            .iter()
            .find(|it| it.cause.is_none())
            .map(|it| it.finding.verdict.clone());
        let mut by_signature = worst_by_signature(self.list);
        // An inconsistent store also causes wrong watch events, lease keys and lock holders. Only the root cause is
        // reported, and what went wrong before it showed.
        let mut root_causes = [causes::MEMBERS_DISAGREE, causes::NO_ORDER].into_iter();
        let is_found = |root: &ViolationCause| {
            let mut signatures = by_signature.keys();
            signatures.any(|signature| covers(root.signature, signature))
        };
        if let Some(root) = root_causes.find(is_found) {
            let roots = by_signature
                .values()
                .filter(|it| covers(root.signature, &it.signature));
            let first = roots.map(|it| first_affected(history, it)).min().flatten();
            // Without the committed log, the calls of a finding do not tell when the store went wrong.
            let first = first.filter(|_| history.header.etcd.is_some());
            let earlier = first
                .map(|call| returned_before(history, call))
                .unwrap_or_default();
            by_signature.retain(|signature, finding| {
                let calls = &finding.verdict.calls;
                covers(root.signature, signature)
                    || !matches!(
                        finding.impact,
                        ViolationImpact::StaleRead | ViolationImpact::WrongStatus
                    )
                    || !calls.is_empty() && calls.iter().all(|call| earlier.contains(call))
            });
        }
        let mut findings: Vec<Finding> = by_signature.into_values().collect();
        for ignored in history.header.etcd.iter().flat_map(|etcd| etcd.ignored()) {
            findings.retain(|finding| !covers(ignored, &finding.signature));
        }
        findings.sort_by_key(|finding| finding.impact);
        let worst = findings.first().map(|finding| finding.verdict.clone());
        let of_calls = worst.or(undecided.clone()).map(RunFinding::from);
        Report {
            verdict: of_calls.unwrap_or_default().or(ending).verdict,
            findings,
            tolerated: self.tolerated,
            undecided,
            coverage: self.coverage,
        }
    }
}

/// Keeps the violation with the most severe impact for each signature, or the first of several such.
fn worst_by_signature(list: Vec<ListedFinding>) -> BTreeMap<String, Finding> {
    let mut worst: BTreeMap<String, Finding> = BTreeMap::new();
    for ListedFinding { finding, cause, .. } in list {
        if let Some((DetailedCause { cause, signature }, headline)) = cause
            && worst
                .get(&signature)
                .is_none_or(|known| cause.impact < known.impact)
        {
            let finding = Finding {
                wrong_call: finding.subjects.and_then(|it| it.calls.first().copied()),
                verdict_headline: Some(headline),
                ..Finding::new(&signature, cause.impact, cause.headline, finding.verdict)
            };
            worst.insert(signature, finding);
        }
    }
    worst
}

/// Returns the call from which the store of `finding` was wrong: the write that was wrongly applied, or else its last call.
fn first_affected(history: &History, finding: &Finding) -> Option<u64> {
    let mut numbers = finding.verdict.calls.iter().copied();
    if !covers(causes::REJECTED_WRITE_APPLIED.signature, &finding.signature) {
        return numbers.max();
    }
    let calls = calls::read(history);
    numbers.find(|number| calls.get(number).is_some_and(|it| it.op.is_data()))
}

/// Returns the calls that had returned when the call `number` was sent.
fn returned_before(history: &History, number: u64) -> BTreeSet<u64> {
    let mut returned = BTreeSet::new();
    for event in &history.events {
        match event.what {
            HistoryEventKind::Invoke { call, .. } if call == number => break,
            HistoryEventKind::Return { call, .. } => returned.insert(call),
            _ => continue,
        };
    }
    returned
}

/// Returns the failure recorded at the end of `history`, but only if it says that the members ended the run with
/// different states.
pub(crate) fn disagreement(history: &History) -> Option<&Failure> {
    let failure = history.end()?.err()?;
    let is_disagreement = failure.property == causes::MEMBERS_DISAGREE.property.id();
    (is_disagreement && failure.verdict == VerdictKind::Violation).then_some(failure)
}
