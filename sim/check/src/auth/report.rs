//! Checks a recording, and collects its violations, counts, warnings and delays.

use super::bounds::UnknownChanges;
use super::coverage::{self, CallCounts, Doubt};
use super::delays::{Delays, seconds};
use super::evidence::{gap_warning, require_ended_access};
use super::measure::measure;
use super::model::{Auth, Level};
use super::race::{Race, RaceKind};
use super::recording::Recording;
use super::strict::{StrictOutcome, check_strictly, is_unknown_change};
use super::violations;
use gatehouse_judge::linearizability::{
    CallSpan, NO_RESPONSES, OVER_BUDGET, describe_call, undecided, violation_of_calls,
};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use serde::Serialize;
use std::time::Duration;

/// Maximum number of calls that are listed if the times are too coarse.
const LISTED_MAX: usize = 8;

/// Complete result of checking a history of the model `auth`.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct AuthReport {
    /// Overall verdict. If there are violations, it is that of the first.
    #[serde(skip)]
    pub verdict: Verdict,
    /// One violation of each kind, the worst first.
    pub violations: Vec<AuthViolation>,
    /// Numbers of calls by outcome.
    pub counts: CallCounts,
    /// Parts of the history that were left out or tested nothing, and flaws that the verdict does not name.
    pub warnings: Vec<String>,
    /// Description of how the times were read, such as `milliseconds`.
    pub times: Option<String>,
    /// Resolution that was inferred from the times, unless they have nanoseconds.
    #[serde(rename = "resolution_s", serialize_with = "seconds")]
    pub resolution: Option<Duration>,
    /// Delays of the changes, if the history has times. They do not depend on the level.
    pub delays: Option<Delays>,
}

/// A violation of the model `auth`.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct AuthViolation {
    /// Property, description and conflicting calls.
    #[serde(flatten)]
    pub verdict: Verdict,
    /// Kind of the violation, such as `access after a revocation`.
    pub headline: &'static str,
    /// Rule that was broken.
    pub expected: &'static str,
    /// Bound on staleness with which the history was checked.
    #[serde(rename = "bound_s", serialize_with = "seconds")]
    pub bound: Option<Duration>,
    /// Time for which the old decision was still made, if a late change is the cause.
    #[serde(rename = "delay_s", serialize_with = "seconds")]
    pub delay: Option<Duration>,
    /// The conflicting calls.
    #[serde(skip)]
    pub spans: Vec<CallSpan>,
}

/// Observations of the reader about its input.
#[derive(Default)]
pub(crate) struct InputNotes {
    pub(crate) warnings: Vec<String>,
    pub(crate) times: Option<String>,
    pub(crate) doubts: Vec<Doubt>,
}

pub(crate) struct AuthCheck {
    recording: Recording,
    /// The strict reading, if the times are rounded.
    strict: Option<Recording>,
    model: Auth,
    notes: InputNotes,
}

impl AuthCheck {
    pub(crate) fn new(
        recording: Recording,
        strict: Option<Recording>,
        level: Level,
        notes: InputNotes,
    ) -> AuthCheck {
        AuthCheck {
            model: recording.model(level),
            recording,
            strict,
            notes,
        }
    }

    pub(crate) fn report(&self) -> AuthReport {
        let history = &self.recording.history;
        let mut warnings = self.notes.warnings.clone();
        warnings.extend(coverage::unknown_changes_warning(&self.model, history));
        let doubts = coverage::doubts(&self.model, &self.recording);
        let races = violations::find(&self.recording, &self.model);
        let found = races.iter().flat_map(|races| races.by_kind.values());
        let delays = measure(&self.recording);
        let violations = Vec::from_iter(found.map(|race| self.violation(race, delays.as_ref())));
        let verdict = match (violations.first(), races.map(|it| it.is_incomplete)) {
            (_, None) => over_budget(
                "there are too many chains of roles",
                "run the test again with fewer roles of roles",
            ),
            (Some(worst), Some(is_incomplete)) => {
                let warning = "the search for further kinds of violation ran out of budget";
                warnings.extend(is_incomplete.then(|| warning.to_owned()));
                worst.verdict.clone()
            }
            (None, Some(true)) => too_many_orders(),
            (None, Some(false)) => self.verdict_without_violation(&doubts, &mut warnings),
        };
        let causes = self.notes.doubts.iter().chain(&doubts).map(|it| &it.cause);
        warnings.extend(causes.filter(|it| **it != verdict.sentence).cloned());
        if let (VerdictKind::Ok, Some(delays), Some(bound)) = (&verdict.kind, &delays, self.bound())
        {
            warnings.extend(gap_warning(delays, bound, self.recording.tolerance));
        }
        AuthReport {
            verdict,
            violations,
            counts: coverage::count(history),
            warnings,
            times: self.notes.times.clone(),
            resolution: self.strict.as_ref().map(|it| it.reading.errors()[0]),
            delays,
        }
    }

    /// The only source of the verdict `ok`. It requires evidence, and the absence of every doubt.
    fn verdict_without_violation(&self, doubts: &[Doubt], warnings: &mut Vec<String>) -> Verdict {
        let lack = coverage::require_evidence(&self.recording.history);
        let first = lack.as_ref().or(self.notes.doubts.first());
        first
            .map(Doubt::verdict)
            .or_else(|| self.require_strict_order())
            .or_else(|| doubts.first().map(Doubt::verdict))
            .or_else(|| require_ended_access(&self.recording, self.bound(), warnings))
            .unwrap_or_else(Verdict::ok)
    }

    /// Returns `undecided` if some true times may make a violation, or only a late effect of a change avoids one.
    fn require_strict_order(&self) -> Option<Verdict> {
        let (history, level) = (&self.recording.history, self.model.level);
        let has_unknown_changes = history.calls.iter().any(is_unknown_change);
        let strict = self
            .strict
            .as_ref()
            .or(has_unknown_changes.then_some(&self.recording))?;
        let ids = match check_strictly(strict, level, UnknownChanges::InOrder) {
            StrictOutcome::Valid => return None,
            StrictOutcome::OverBudget => return Some(too_many_orders()),
            StrictOutcome::Doubtful(ids) => ids,
        };
        let describe = |id: &usize| {
            format!(
                "  {}",
                describe_call(&self.model, &strict.history, &strict.history.calls[*id])
            )
        };
        let mut explanation = Vec::from_iter(ids.iter().take(LISTED_MAX).map(describe));
        if self.strict.is_none()
            || has_unknown_changes
                && matches!(
                    check_strictly(strict, level, UnknownChanges::AtAnyTime),
                    StrictOutcome::Valid
                )
        {
            let sentence = "a change that timed out may hide a violation";
            explanation.insert(0, "these calls are correct only if it took effect after a change that was sent later:".to_owned());
            explanation.push(
                "record its true outcome, or run the test again with a longer timeout for changes"
                    .to_owned(),
            );
            return Some(undecided(NO_RESPONSES, sentence.to_owned(), explanation));
        }
        let step = strict.reading.errors()[0].as_secs_f64();
        let sentence = format!(
            "the times are too coarse: at a resolution of {step} s, they may hide a violation"
        );
        explanation.insert(
            0,
            "the verdict depends on the true times of these calls:".to_owned(),
        );
        explanation.push(format!(
            "record more digits, or accept such races with --clock-tolerance {step}s"
        ));
        explanation.extend(self.bound().map(|_| {
            format!("with that tolerance, the bound needs a denial that begins at least {} s after a revocation", 2.0 * step)
        }));
        Some(undecided(NO_RESPONSES, sentence, explanation))
    }

    fn bound(&self) -> Option<Duration> {
        self.model.level.bound().filter(|it| *it < Duration::MAX)
    }

    /// Returns the measured delay of the change that the culprit missed. Without one, as for a login, it returns the time
    /// since the last change in the race.
    fn delay(&self, race: &Race, delays: &Delays) -> Option<Duration> {
        let calls = &self.recording.history.calls;
        let culprit = calls[race.culprit].interval();
        let mut measured = delays.changes.iter();
        let delay = match measured.find(|it| it.late_responses.contains(&culprit.returned)) {
            Some(change) => change.delay.at_least?,
            None => {
                let listed = race.calls.iter().map(|id| &calls[*id]);
                let changes = listed.filter(|it| !it.call.operation.is_access());
                // A change that timed out may have taken effect just before the call.
                if changes
                    .clone()
                    .any(|it| it.answer().is_none() && !it.call.operation.is_login())
                {
                    return None;
                }
                let responses = changes.map(|it| it.interval().returned);
                let last = responses.filter(|it| *it < culprit.sent).max()?;
                self.recording.least_time(last, culprit.sent)
            }
        };
        let is_about_values = matches!(race.kind, RaceKind::WrongValue | RaceKind::DeniedWrite);
        (!is_about_values && self.bound() <= Some(delay)).then_some(delay)
    }

    pub(crate) fn span_at(&self, position: u64) -> Option<CallSpan> {
        let mut calls = self.recording.history.calls.iter();
        Some(self.span_of(calls.position(|it| it.sent_position == position)?, false))
    }

    fn span_of(&self, id: usize, is_wrong: bool) -> CallSpan {
        let Recording { history, times, .. } = &self.recording;
        let call = &history.calls[id];
        CallSpan {
            start: times.get(call.sent).copied(),
            end: times.get(call.interval().returned).copied(),
            is_wrong,
            ..CallSpan::of(&self.model, history, call)
        }
    }

    fn violation(&self, race: &Race, delays: Option<&Delays>) -> AuthViolation {
        let (model, history) = (&self.model, &self.recording.history);
        let (property, headline) = race.kind.words();
        let culprit = describe_call(model, history, &history.calls[race.culprit]);
        let mut verdict = violation_of_calls(model, history, property, culprit, &race.calls)
            .with_headline(headline.to_owned());
        if race.calls.len() == 1 {
            let advice = "the history must include the calls that set up permissions, passwords, tokens and values (--merge joins several files); names and values must match exactly, so 3 is not \"3\", and a prefix has no `*`";
            verdict.explanation.push(advice.to_owned());
        }
        let span = |id: &usize| self.span_of(*id, *id == race.culprit);
        AuthViolation {
            verdict,
            headline,
            expected: race.kind.rule(),
            bound: self.bound(),
            delay: delays.and_then(|delays| self.delay(race, delays)),
            spans: race.calls.iter().map(span).collect(),
        }
    }
}

fn over_budget(cause: &str, advice: &str) -> Verdict {
    let sentence = format!("the search ran out of budget: {cause}");
    undecided(OVER_BUDGET, sentence, vec![advice.to_owned()])
}

fn too_many_orders() -> Verdict {
    over_budget(
        "the calls have too many possible orders",
        "write each value only once, and run the test again with fewer concurrent changes or a longer client timeout",
    )
}
