//! The `report` command: writes a page with the verdict and the delays of one history.

use crate::check::{AnyHistory, find_histories, is_stdin, names, read_history, read_merged};
use crate::file_error::with_path;
use crate::jepsen::JepsenHistory;
use crate::jepsen_result::JepsenResult;
use crate::options::{JepsenOptions, OutputFormat};
use crate::output::json_line;
use crate::static_page::{self, tag};
use crate::{CheckError, delay_plot, delay_text, delays, timeline};
use gatehouse_judge::record::History;
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::verdict_of;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Runs the `report` command of `gatehouse-check`.
pub fn execute(
    paths: &[PathBuf],
    options: &JepsenOptions,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<(), CheckError> {
    let files = find_histories(paths)?;
    let history = match &files[..] {
        [_, ..] if options.merge => read_merged(&files, options)?,
        [file] => match read_history(file, options, &|_| None)? {
            AnyHistory::Jepsen(history) => history,
            AnyHistory::Native(history) => return Ok(report_native(file, &history, output, out)?),
        },
        _ => {
            let problem = "there are several histories; name one, or use --merge";
            return Err(CheckError::Usage(format!("{}: {problem}", names(paths))));
        }
    };
    report_files(&files, &history, options, output, out).map(drop)
}

/// Writes the page of a Jepsen history, and prints and returns its verdict.
pub fn report_jepsen(
    file: &Path,
    history: &JepsenHistory,
    options: &JepsenOptions,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<Verdict, CheckError> {
    report_files(&[file.to_owned()], history, options, output, out)
}

fn report_files(
    files: &[PathBuf],
    history: &JepsenHistory,
    options: &JepsenOptions,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<Verdict, CheckError> {
    let (name, result) = (names(files), JepsenResult::of(history));
    let (model, calls, level) = (history.model.name(), history.len(), options.level());
    let subtitle = format!("{name}: {calls} calls, checked as {model}{level}");
    let page = write_page(&files[0], &jepsen_page(history, &result, &subtitle))?;
    if output == OutputFormat::Text {
        write!(out, "{name}: ")?;
        result.print(out)?;
    }
    print_page(&name, &result.verdict, &page, output, out)?;
    Ok(result.verdict)
}

fn report_native(
    file: &Path,
    history: &History,
    output: OutputFormat,
    out: &mut impl Write,
) -> io::Result<()> {
    let (verdict, delays) = (verdict_of(history), delays::measure(history));
    let (name, headline) = (
        file.to_string_lossy(),
        VerdictSummary::new(&verdict, history).headline,
    );
    let subtitle = format!("{name}: `gatehouse-sim report` draws the calls and faults of this run");
    let html = static_page::page(
        verdict.kind == VerdictKind::Ok,
        &headline,
        &subtitle,
        &delay_plot::draw(&delays),
    );
    let page = write_page(file, &html)?;
    if output == OutputFormat::Text {
        writeln!(out, "{name}: {headline}")?;
        delay_text::print(out, &delays)?;
    }
    print_page(&name, &verdict, &page, output, out)
}

fn jepsen_page(history: &JepsenHistory, result: &JepsenResult, subtitle: &str) -> String {
    let mut body = String::from_iter(result.notes().iter().map(|note| tag("p", note)));
    let summaries = result.summaries();
    for (at, (summary, verdict)) in summaries.iter().enumerate() {
        let (headline, details) = summary.split_once('\n').unwrap_or((summary, ""));
        if summaries.len() > 1 {
            body += &tag("h2", headline);
        }
        body += &match result.violations().get(at) {
            Some(violation) => timeline::draw(&violation.spans),
            None => {
                // One further call lets the diagram say that it omits some.
                let last = verdict
                    .calls
                    .iter()
                    .rev()
                    .take(timeline::DRAWN_MAX + 1)
                    .rev();
                timeline::draw(&Vec::from_iter(last.filter_map(|it| history.call(*it))))
            }
        };
        let sections = [details, &verdict.explanation.join("\n")];
        body.extend(
            sections
                .iter()
                .filter(|it| !it.is_empty())
                .map(|it| tag("pre", it)),
        );
    }
    body.extend(
        result
            .auth
            .iter()
            .flat_map(|auth| &auth.delays)
            .map(delay_plot::draw),
    );
    let headline = summaries[0].0.lines().next().unwrap_or_default();
    static_page::page(
        result.verdict.kind == VerdictKind::Ok,
        headline,
        subtitle,
        &body,
    )
}

/// Writes a page next to `file`. The extension is appended, because Jepsen stores several files that differ only in it.
fn write_page(file: &Path, html: &str) -> io::Result<PathBuf> {
    let file = if is_stdin(file) {
        Path::new("stdin")
    } else {
        file
    };
    let page = file.with_added_extension("html");
    std::fs::write(&page, html).map_err(with_path(&page))?;
    Ok(page)
}

fn print_page(
    history: &str,
    verdict: &Verdict,
    page: &Path,
    output: OutputFormat,
    out: &mut impl Write,
) -> io::Result<()> {
    match output {
        OutputFormat::Json => json_line(
            out,
            &serde_json::json!({
                "history": history, "verdict": verdict.kind, "property": verdict.property,
                "sentence": verdict.sentence, "page": page.to_string_lossy(),
            }),
        ),
        OutputFormat::Text => writeln!(out, "page: {}", page.display()),
    }
}
