//! Prints results as text or JSON.

use gatehouse_judge::abbreviate::abbreviated;
use gatehouse_judge::verdict::Verdict;
use serde::Serialize;
use std::io::{self, Write};

/// Prints `object` as one line of JSON.
pub fn json_line(out: &mut impl Write, object: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *out, object)?;
    out.write_all(b"\n")
}

/// Prints the explanation of a verdict as indented lines.
pub fn print_explanation(out: &mut impl Write, verdict: &Verdict) -> io::Result<()> {
    for line in &verdict.explanation {
        writeln!(out, "    {}", abbreviated(line))?;
    }
    Ok(())
}
