//! Checks a recording, and collects its violations, counts, warnings and delays.

use super::coverage::{self, CallCounts};
use super::delays::Delays;
use super::measure::measure;
use super::model::{Auth, Level};
use super::race::Race;
use super::recording::Recording;
use super::violations;
use crate::generic::linearizability::{
    CallSpan, OVER_BUDGET, describe_call, undecided, violation_of_calls,
};
use crate::verdict::Verdict;
use serde::Serialize;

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
    /// Signs that the history does not test what its author intended.
    pub warnings: Vec<String>,
    /// Description of how the times were read, such as `milliseconds`.
    pub times: Option<String>,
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
    /// The conflicting calls.
    #[serde(skip)]
    pub spans: Vec<CallSpan>,
}

/// Observations of the reader about its input.
#[derive(Default)]
pub(crate) struct InputNotes {
    pub(crate) warnings: Vec<String>,
    pub(crate) times: Option<String>,
    /// Number of ignored decisions whose error looks like a denial.
    pub(crate) ignored_denials: usize,
}

pub(crate) struct AuthCheck {
    recording: Recording,
    model: Auth,
    notes: InputNotes,
}

impl AuthCheck {
    pub(crate) fn new(recording: Recording, level: Level, notes: InputNotes) -> AuthCheck {
        AuthCheck {
            model: recording.model(level),
            recording,
            notes,
        }
    }

    pub(crate) fn report(&self) -> AuthReport {
        let history = &self.recording.history;
        let mut warnings = self.notes.warnings.clone();
        warnings.extend(coverage::warnings(&self.model, history));
        let races = violations::find(&self.recording, &self.model);
        let found = races.iter().flat_map(|races| races.by_kind.values());
        let violations = Vec::from_iter(found.map(|race| self.violation(race)));
        let over_budget = |cause: &str, advice: &str| {
            let sentence = format!("the search ran out of budget: {cause}");
            undecided(OVER_BUDGET, sentence, vec![advice.to_owned()])
        };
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
            (None, Some(true)) => over_budget(
                "the calls have too many possible orders",
                "write each value only once, and run the test again with fewer concurrent changes or a longer client timeout",
            ),
            (None, Some(false)) => coverage::require_evidence(history, self.notes.ignored_denials),
        };
        AuthReport {
            verdict,
            violations,
            counts: coverage::count(history),
            warnings,
            times: self.notes.times.clone(),
            delays: measure(&self.recording),
        }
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

    fn violation(&self, race: &Race) -> AuthViolation {
        let (model, history) = (&self.model, &self.recording.history);
        let (property, headline) = race.kind.words();
        let culprit = describe_call(model, history, &history.calls[race.culprit]);
        let sentence = format!("{headline}: {culprit}");
        let mut verdict = violation_of_calls(model, history, property, sentence, &race.calls);
        if race.calls.len() == 1 {
            let advice = "the history must include the calls that set up permissions, passwords, tokens and values (--merge joins several files); names and values must match exactly, so 3 is not \"3\", and a prefix has no `*`";
            verdict.explanation.push(advice.to_owned());
        }
        let span = |id: &usize| self.span_of(*id, *id == race.culprit);
        AuthViolation {
            verdict,
            headline,
            expected: race.kind.rule(),
            spans: race.calls.iter().map(span).collect(),
        }
    }
}
