//! The result of checking a Jepsen history, in the parts that the terminal and the page show.

use crate::delay_text;
use crate::duration::format_duration;
use crate::jepsen::{AuthReport, AuthViolation, JepsenHistory};
use crate::output::{print_explanation, print_wrapped};
use gatehouse_judge::abbreviate::abbreviated;
use gatehouse_judge::record::{Header, History};
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::Verdict;
use std::io::{self, Write};

pub(crate) struct JepsenResult {
    pub(crate) verdict: Verdict,
    pub(crate) auth: Option<AuthReport>,
}

impl JepsenResult {
    pub(crate) fn of(history: &JepsenHistory) -> JepsenResult {
        let auth = history.auth_report();
        let verdict = auth
            .as_ref()
            .map_or_else(|| history.judge(), |it| it.verdict.clone());
        JepsenResult { verdict, auth }
    }

    pub(crate) fn violations(&self) -> &[AuthViolation] {
        self.auth.as_ref().map_or(&[], |auth| &auth.violations)
    }

    /// Returns each violation, or else the one verdict, with its summary. The first line of a summary is its headline.
    pub(crate) fn summaries(&self) -> Vec<(String, &Verdict)> {
        if self.violations().is_empty() {
            return vec![(summary(&self.verdict), &self.verdict)];
        }
        let summaries = self.violations().iter().map(|violation| {
            let AuthViolation {
                verdict,
                headline,
                expected,
                bound,
                delay,
                ..
            } = violation;
            let property = verdict.property.as_deref().unwrap_or_default();
            let call = &verdict.observation;
            let mut text = format!(
                "violation {property}: {headline}\n    expected: {expected}\n    observed: {call}"
            );
            text.extend(
                delay.map(|it| format!("\n    delay:    at least {}", delay_text::duration(it))),
            );
            text.extend(bound.map(|it| format!("\n    bound:    {}", format_duration(it))));
            (abbreviated(&text), verdict)
        });
        summaries.collect()
    }

    /// Returns the counts of the calls, and the warnings.
    pub(crate) fn notes(&self) -> Vec<String> {
        let Some(AuthReport {
            counts,
            warnings,
            times,
            resolution,
            ..
        }) = &self.auth
        else {
            return Vec::new();
        };
        let mut times = times.as_ref().map_or_else(
            || "no times".to_owned(),
            |unit| format!("times read as {unit}"),
        );
        times.extend(resolution.map(|it| format!(", in steps of {}", format_duration(it))));
        let counts = format!(
            "calls: {} allowed, {} denied, {} unknown, {} ignored, {} changes; {times}",
            counts.allowed, counts.denied, counts.unknown, counts.ignored, counts.changes
        );
        let warnings = warnings
            .iter()
            .map(|it| abbreviated(&format!("warning: {it}")));
        [counts].into_iter().chain(warnings).collect()
    }

    pub(crate) fn print(&self, out: &mut impl Write) -> io::Result<()> {
        for (summary, verdict) in self.summaries() {
            writeln!(out, "{summary}")?;
            print_explanation(out, verdict)?;
        }
        for note in self.notes() {
            print_wrapped(out, note)?;
        }
        let mut delays = self.auth.iter().flat_map(|auth| &auth.delays);
        delays.try_for_each(|delays| delay_text::print(out, delays))
    }
}

/// The explanation of the verdict lists the calls, so the summary needs no history to describe them.
fn summary(verdict: &Verdict) -> String {
    let no_calls = History {
        header: Header::new("", 0),
        events: Vec::new(),
    };
    abbreviated(&VerdictSummary::new(verdict, &no_calls).to_string())
}
