//! Adds findings with their causes to the list, and builds the report on etcd or a real cluster from it.

use super::causes::{self, DetailedCause, ViolationCause, covers};
use super::crash::crash_finding;
use super::diagnosis::Diagnosis;
use super::findings::CheckFindings;
use super::tolerances::ToleratedServerBehaviour;
use crate::property::Property;
use crate::record::calls::{self, Call};
use crate::record::{AnnotationKind, History, HistoryEventKind, RuleSet};
use crate::subjects::Subjects;
use crate::verdict::{Verdict, VerdictKind, ViolationImpact};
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
        self.add_with_headline(cause, cause.headline.to_owned(), verdict);
    }

    /// Records a violation like [`CheckFindings::add`]. `headline` describes this occurrence of the cause.
    pub(crate) fn add_with_headline(
        &mut self,
        cause: impl Into<DetailedCause>,
        headline: String,
        verdict: Verdict,
    ) {
        let DetailedCause {
            cause,
            signature,
            expected,
        } = cause.into();
        let finding = Verdict {
            signature,
            cause_headline: cause.headline.to_owned(),
            impact: Some(cause.impact),
            expected: expected.unwrap_or(verdict.expected),
            ..verdict.with_headline(headline)
        };
        self.list.push((None, finding));
    }

    /// Records a violation that concerns no call.
    pub(crate) fn add_sentence(
        &mut self,
        cause: ViolationCause,
        sentence: String,
        subjects: Subjects,
    ) {
        let verdict = Verdict::violation(cause.property, sentence);
        self.add(cause, verdict.citing_property().about(subjects));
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
        let sentence = format!("{}, but {objection}", call.with_response());
        let verdict = Verdict::violation(cause.property, sentence)
            .citing_property()
            .about(Vec::from_iter(numbers))
            .revealed_by(Some(call.number))
            .with_explanation(Vec::from_iter(token));
        let headline = format!("{} ({})", cause.headline, call.kind_and_member());
        self.add_with_headline(detailed, headline, verdict);
    }

    /// Appends `detail` to the signature of each finding of `causes` that involves one of `calls`.
    pub(crate) fn add_detail(&mut self, causes: &[ViolationCause], calls: &[u64], detail: &str) {
        for (_, it) in &mut self.list {
            if causes.iter().any(|cause| cause.signature == it.signature)
                && it.calls.iter().any(|call| calls.contains(call))
            {
                it.signature.extend(["/", detail]);
            }
        }
    }

    pub(crate) fn add_undecided(&mut self, verdict: Verdict) {
        self.list.push((None, verdict));
    }

    /// Records that `call` cannot be checked. The verdict's message is a description of the call followed by `reason`.
    pub(crate) fn add_uncheckable(&mut self, call: &Call<'_>, reason: &str) {
        let verdict = Verdict::undecided(Property::History, format!("{call} {reason}"));
        self.add_undecided(verdict.about(vec![call.number]));
    }

    /// Returns the result. It includes any failure that the run itself recorded at the end of `history`.
    pub(crate) fn into_diagnosis(mut self, history: &History) -> Diagnosis {
        let ending = history.recorded_finding();
        // A wrong response is one finding, even if its step expects another.
        let is_explained = ending.property() == Some(Property::Scenario)
            && self.list.iter().any(|(_, it)| {
                let revealing = it.subjects.calls.first();
                it.impact.is_some() && revealing.is_some_and(|call| ending.calls.contains(call))
            });
        for cause in [causes::MEMBERS_DISAGREE, causes::UNMET_EXPECTATION] {
            if ending.property() == Some(cause.property)
                && ending.kind == VerdictKind::Violation
                && !is_explained
            {
                self.add(cause, ending.clone());
            }
        }
        let list = self.list.into_iter().map(|(_, finding)| finding);
        let (violations, undecided): (Vec<_>, Vec<_>) = list.partition(|it| it.impact.is_some());
        let undecided = undecided.into_iter().next();
        let mut by_signature = worst_by_signature(violations);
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
                let calls = &finding.calls;
                covers(root.signature, signature)
                    || !matches!(
                        finding.impact,
                        Some(ViolationImpact::StaleRead | ViolationImpact::WrongStatus)
                    )
                    || !calls.is_empty() && calls.iter().all(|call| earlier.contains(call))
            });
        }
        let mut findings: Vec<Verdict> = by_signature.into_values().collect();
        for ignored in history.header.etcd.iter().flat_map(|etcd| etcd.ignored()) {
            findings.retain(|finding| !covers(ignored, &finding.signature));
        }
        findings.sort_by_key(|finding| finding.impact);
        // A cause of its own has taken the place of the ending, unless it is ignored.
        let is_listed = ending.kind == VerdictKind::Violation
            && matches!(ending.property(), Some(Property::P9 | Property::Scenario));
        let is_other = !ending.is_ok()
            && ending.kind != VerdictKind::Stuck
            && ending.property() != Some(Property::Scenario);
        let other_failure = is_other.then(|| ending.clone()).or(undecided.clone());
        let stuck = lack_of_progress(history, &ending);
        let ending = stuck.clone().or((!is_listed).then_some(ending));
        let of_calls = findings.first().cloned().or(undecided);
        findings.extend(stuck);
        let verdict = of_calls.unwrap_or_default().or(ending.unwrap_or_default());
        Diagnosis {
            other_failure: other_failure.filter(|_| !verdict.is_ok()),
            verdict,
            findings,
            tolerated: self.tolerated,
            coverage: self.coverage,
            ..Diagnosis::default()
        }
    }
}

/// Returns the finding for a crash or another lack of progress, if the run has ended with one.
fn lack_of_progress(history: &History, ending: &Verdict) -> Option<Verdict> {
    let mut annotations = history.annotations();
    match annotations.find(|it| it.kind == AnnotationKind::Crash) {
        _ if ending.is_ok() => None,
        Some(crash) => {
            let trace = crash.description.lines().map(str::to_owned).collect();
            Some(crash_finding(ending.clone().with_explanation(trace)))
        }
        None => (ending.kind == VerdictKind::Stuck).then(|| Verdict {
            signature: causes::STUCK.to_owned(),
            cause_headline: causes::STUCK_HEADLINE.to_owned(),
            impact: Some(ViolationImpact::NoProgress),
            ..ending.clone()
        }),
    }
}

/// Keeps the violation with the most severe impact for each signature, or the first of several such.
fn worst_by_signature(list: Vec<Verdict>) -> BTreeMap<String, Verdict> {
    let mut worst: BTreeMap<String, Verdict> = BTreeMap::new();
    for finding in list {
        if worst
            .get(&finding.signature)
            .is_none_or(|known| finding.impact < known.impact)
        {
            worst.insert(finding.signature.clone(), finding);
        }
    }
    worst
}

/// Returns the call from which the store of `finding` was wrong: the write that was wrongly applied, or else its last call.
fn first_affected(history: &History, finding: &Verdict) -> Option<u64> {
    let mut numbers = finding.calls.iter().copied();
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
