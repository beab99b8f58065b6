//! Prints results as text or JSON.

use gatehouse_judge::abbreviate::abbreviated;
use gatehouse_judge::record::Header;
use gatehouse_judge::verdict::Verdict;
use serde::Serialize;
use std::fmt::Display;
use std::io::{self, Write};
use std::path::Path;

/// Prints `object` as one line of JSON.
pub fn json_line(out: &mut impl Write, object: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *out, object)?;
    out.write_all(b"\n")
}

/// Returns the name of a run. For a simulated run, it is an argument of `gatehouse-sim`, such as `failure.jsonl:1`.
/// `file` is the run's history.
pub(crate) fn run_name(file: &Path, header: &Header) -> String {
    let (plan, run) = (&header.scenario, header.run_name());
    if header.rules.is_some() && header.etcd.is_none() {
        return format!("{plan} seed {run}");
    }
    // Earlier releases kept a plan beside the history, unless the plan's name selects it.
    let kept = header
        .plan
        .as_ref()
        .map_or_else(|| file.with_extension("toml"), |_| file.to_owned());
    match kept.is_file() {
        true => format!("{}:{run}", kept.display()),
        false => format!("{}:{run}", plan.strip_prefix("fuzz-").unwrap_or(plan)),
    }
}

/// Prints the explanation of a verdict as indented lines.
pub fn print_explanation(out: &mut impl Write, verdict: &Verdict) -> io::Result<()> {
    for line in &verdict.explanation {
        print_wrapped(out, format_args!("    {}", abbreviated(line)))?;
    }
    Ok(())
}

/// Prints `text` and a newline. If stdout is a terminal, long lines are wrapped at its width.
pub fn print_wrapped(out: &mut impl Write, text: impl Display) -> io::Result<()> {
    let Some((width, _)) = terminal_size::terminal_size_of(io::stdout()) else {
        return writeln!(out, "{text}");
    };
    text.to_string()
        .lines()
        .try_for_each(|line| writeln!(out, "{}", wrapped(line, width.0.into())))
}

/// Breaks `line` between words. Further lines begin in the column of the text after a label such as `observed:`.
fn wrapped(line: &str, width: usize) -> String {
    const INDENT: usize = 14;
    let (mut text, mut column) = (String::new(), 0);
    for word in line.split_inclusive(' ') {
        if column > INDENT && column + word.trim_end().chars().count() > width {
            text.truncate(text.trim_end().len());
            text += &format!("\n{:INDENT$}", "");
            column = INDENT;
        }
        text += word;
        column += word.chars().count();
    }
    text
}

#[cfg(test)]
mod tests {
    #[test]
    fn long_line_is_wrapped_between_words_below_its_text() {
        let line = "    observed: call 28 was allowed";
        assert_eq!(super::wrapped(line, 33), line);
        assert_eq!(
            super::wrapped(line, 32),
            "    observed: call 28 was\n              allowed"
        );
    }
}
