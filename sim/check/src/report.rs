//! The `report` command for a history in one of Jepsen's formats.

use crate::check::jepsen;
use crate::file_error::with_path;
use crate::options::{JepsenOptions, OutputFormat};
use crate::output::{json_line, print_explanation};
use crate::static_page::{self, tag};
use crate::{CheckError, timeline};
use gatehouse_judge::jepsen::JepsenHistory;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Writes the page of a Jepsen history, and prints and returns its verdict.
pub fn report_jepsen(
    file: &Path,
    history: &JepsenHistory,
    options: &JepsenOptions,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<Verdict, CheckError> {
    let verdict = history.judge();
    let page = write_jepsen_page(file, history, &options.level(), &verdict)?;
    match output {
        OutputFormat::Json => json_line(
            out,
            &serde_json::json!({
                "history": file.to_string_lossy(), "verdict": verdict.kind, "property": verdict.property,
                "sentence": verdict.sentence, "page": page.to_string_lossy(),
            }),
        )?,
        OutputFormat::Text => {
            writeln!(out, "{}: {}", file.display(), jepsen::summary(&verdict))?;
            print_explanation(out, &verdict)?;
            writeln!(out, "page: {}", page.display())?;
        }
    }
    Ok(verdict)
}

/// Writes the page of a Jepsen history next to `file`. The extension is appended, because Jepsen stores several files that
/// differ only in it.
fn write_jepsen_page(
    file: &Path,
    history: &JepsenHistory,
    level: &str,
    verdict: &Verdict,
) -> io::Result<PathBuf> {
    let summary = jepsen::summary(verdict);
    let (headline, details) = summary.split_once('\n').unwrap_or((&summary, ""));
    let (model, calls) = (history.model.name(), history.len());
    let subtitle = format!(
        "{}: {calls} calls, checked as {model}{level}",
        file.display()
    );
    let sections = [details.to_owned(), verdict.explanation.join("\n")];
    let body = timeline::draw(history, &verdict.calls)
        + &String::from_iter(
            sections
                .iter()
                .filter(|text| !text.is_empty())
                .map(|text| tag("pre", text)),
        );
    let text = static_page::page(verdict.kind == VerdictKind::Ok, headline, &subtitle, &body);
    let page = file.with_added_extension("html");
    std::fs::write(&page, text).map_err(with_path(&page))?;
    Ok(page)
}
