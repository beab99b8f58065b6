//! Collects the results of the checks, and decides by the rule set which deviations are tolerated.

use super::causes::{self, DetailedCause, ViolationCause, covers};
use super::coverage::RuleCoverage;
use super::live_report::{Finding, Report, ViolationImpact};
use super::tolerances::ToleratedServerBehaviour;
use crate::finding::RunFinding;
use crate::record::calls::Call;
use crate::record::{Failure, History, HistoryEventKind, RuleSet};
use crate::verdict::{Verdict, VerdictKind};
use std::collections::{BTreeMap, BTreeSet};

/// Collects the results of checking one history. These are the violations, and a count for each questionable server
/// behaviour that the selected rules (etcd's or Gatehouse's) tolerate.
pub(crate) struct FindingCollector {
    pub(crate) rules: RuleSet,
    pub(crate) coverage: RuleCoverage,
    by_signature: BTreeMap<String, Finding>,
    tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
    /// The verdict of the first check that could not decide.
    undecided: Option<Verdict>,
}

impl FindingCollector {
    pub(crate) fn new(rules: RuleSet) -> FindingCollector {
        FindingCollector {
            rules,
            by_signature: BTreeMap::new(),
            tolerated: BTreeMap::new(),
            undecided: None,
            coverage: RuleCoverage::default(),
        }
    }

    /// Returns whether the rule set tolerates `behaviour`, and counts one occurrence if it does.
    pub(crate) fn tolerate(&mut self, behaviour: ToleratedServerBehaviour) -> bool {
        let is_tolerated = self.rules.tolerates(behaviour);
        if is_tolerated {
            *self.tolerated.entry(behaviour).or_default() += 1;
        }
        is_tolerated
    }

    /// Records a violation. Only one violation is kept for each cause: the one with the most severe impact, or the
    /// first of them if several are equally severe.
    pub(crate) fn add(&mut self, cause: ViolationCause, verdict: Verdict) {
        self.add_with_headline(cause, cause.headline, verdict, None);
    }

    /// Records a violation like [`FindingCollector::add`]. `headline` is put before the verdict's sentence, and becomes
    /// the first line of the verdict's summary. It must not contain a colon.
    pub(crate) fn add_with_headline(
        &mut self,
        cause: impl Into<DetailedCause>,
        headline: &str,
        mut verdict: Verdict,
        wrong_call: Option<u64>,
    ) {
        let DetailedCause { cause, signature } = cause.into();
        verdict.sentence = format!("{headline}: {}", verdict.sentence);
        let known = self.by_signature.get(&signature);
        if known.is_none_or(|known| cause.impact < known.impact) {
            let finding = Finding::new(&signature, cause.impact, cause.headline, verdict);
            self.by_signature.insert(
                signature,
                Finding {
                    wrong_call,
                    ..finding
                },
            );
        }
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
        self.undecided.get_or_insert(verdict);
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
        // An inconsistent store also causes wrong watch events, lease keys and lock holders. Only the root cause is
        // reported, and what went wrong before it showed.
        let mut root_causes = [causes::MEMBERS_DISAGREE, causes::NO_ORDER].into_iter();
        let is_found = |root: &ViolationCause| {
            let mut signatures = self.by_signature.keys();
            signatures.any(|signature| covers(root.signature, signature))
        };
        if let Some(root) = root_causes.find(is_found) {
            let roots = self
                .by_signature
                .values()
                .filter(|it| covers(root.signature, &it.signature));
            let first = roots
                .map(|it| it.verdict.calls.iter().max())
                .min()
                .flatten();
            // Without the committed log, the calls of a finding do not tell when the store went wrong.
            let first = first.filter(|_| history.header.etcd.is_some());
            let earlier = first
                .map(|call| returned_before(history, *call))
                .unwrap_or_default();
            self.by_signature.retain(|signature, finding| {
                let calls = &finding.verdict.calls;
                covers(root.signature, signature)
                    || finding.impact != ViolationImpact::StaleRead
                    || !calls.is_empty() && calls.iter().all(|call| earlier.contains(call))
            });
        }
        let mut findings: Vec<Finding> = self.by_signature.into_values().collect();
        for ignored in history.header.etcd.iter().flat_map(|etcd| etcd.ignored()) {
            findings.retain(|finding| !covers(ignored, &finding.signature));
        }
        findings.sort_by_key(|finding| finding.impact);
        let worst = findings.first().map(|finding| finding.verdict.clone());
        let of_calls = worst.or(self.undecided.clone()).map(RunFinding::from);
        Report {
            verdict: of_calls.unwrap_or_default().or(ending).verdict,
            findings,
            tolerated: self.tolerated,
            undecided: self.undecided,
            coverage: self.coverage,
        }
    }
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
