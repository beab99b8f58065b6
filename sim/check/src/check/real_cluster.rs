//! Checks a history that `gatehouse-live` recorded, by the rule set that its header names.

use crate::options::OutputFormat;
use crate::output::{json_line, print_explanation, print_wrapped, run_name};
use crate::{CheckError, ExitStatus, delay_text, delays};
use gatehouse_judge::black_box::RuleSet;
use gatehouse_judge::record::{History, HistoryEventKind};
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{Diagnosis, Effort, judge};
use serde_json::json;
use std::io::{self, Write};
use std::path::Path;

/// Checks a `history` from a real cluster against the rule set `rules`, and prints every violation found. Unless `file` is
/// the only one, the text output begins with its path.
pub(super) fn check(
    file: &Path,
    is_only_file: bool,
    history: &History,
    rules: RuleSet,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<(ExitStatus, VerdictKind), CheckError> {
    let mut report = judge(history, Effort::Full);
    // The history of a real cluster does not tell a crash from another lack of progress.
    report
        .findings
        .retain(|it| it.kind == VerdictKind::Violation);
    let (header, verdict) = (&history.header, &report.verdict);
    let events = history.events.iter();
    let ops = events
        .filter(|event| matches!(event.what, HistoryEventKind::Invoke { .. }))
        .count();
    match output {
        // This JSON line includes every field of the JSON line that `check` prints for a simulated run.
        OutputFormat::Json => json_line(
            out,
            &json!({
                "scenario": header.scenario,
                "seed": header.seed,
                "verdict": verdict.kind,
                "property": verdict.property,
                "ops": ops,
                "bug": header.bug,
                "commit": header.commit,
                "staleness_ms": 0,
                "staleness_entries": 0,
                "sentence": verdict.sentence,
                "calls": verdict.calls,
                "explanation": verdict.explanation,
                "rules": rules,
                "findings": Vec::from_iter(report.findings.iter().map(|it| json!({
                    "signature": it.signature, "impact": it.impact, "headline": it.cause_headline, "verdict": it,
                }))),
                "tolerated": report.tolerated,
                "delays": delays::measure(history),
            }),
        )?,
        OutputFormat::Text => {
            if !is_only_file {
                write!(out, "{}: ", file.display())?;
            }
            write!(out, "{}, {ops} calls: ", run_name(file, header))?;
            print_report(&report, history, rules, out)?;
            if is_only_file {
                delay_text::print(out, &delays::measure(history))?;
            }
        }
    }
    Ok((ExitStatus::of(verdict.kind), verdict.kind))
}

/// Prints the result of checking a real cluster's history. The overall verdict comes first, and describes the first
/// violation. It is followed by the other violations, and then by the behaviour that the rule set `rules` tolerates.
fn print_report(
    report: &Diagnosis,
    history: &History,
    rules: RuleSet,
    out: &mut impl Write,
) -> io::Result<()> {
    let further = report.findings.iter().skip(1);
    for verdict in std::iter::once(&report.verdict).chain(further) {
        print_wrapped(out, VerdictSummary::new(verdict, history))?;
        print_explanation(out, verdict)?;
    }
    for finding in &report.findings {
        writeln!(
            out,
            "finding {} ({}): {}",
            finding.signature,
            finding.impact.map(|it| it.to_string()).unwrap_or_default(),
            finding.cause_headline
        )?;
    }
    for ignored in history.header.etcd.iter().flat_map(|etcd| etcd.ignored()) {
        writeln!(
            out,
            "not reported, as in the run: {}",
            ignored.escape_debug()
        )?;
    }
    for (behaviour, count) in &report.tolerated {
        writeln!(
            out,
            "tolerated by the rules of {rules}: {behaviour} ({count})"
        )?;
    }
    Ok(())
}
