//! The recent faults, changes of access and failed calls in this process, which a failing test prints.
//! Each is also logged at the level `info`.

use madsim::time::TimeHandle;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Number of lines kept of each kind. The kinds are counted apart, so that many effects cannot evict their cause.
const LINES_MAX: usize = 25;

static LINES: Mutex<Vec<Line>> = Mutex::new(Vec::new());

#[derive(Clone, Copy, PartialEq)]
enum LineKind {
    Change,
    Expiry,
    Call,
}

struct Line {
    kind: LineKind,
    text: String,
    first: Duration,
    last: Duration,
    count: u64,
}

/// Records a fault or a change of access.
pub(crate) fn record_change(text: String) {
    record(LineKind::Change, text);
}

/// Records that the TTL of a lease or of tokens has run out.
pub(crate) fn record_expiry(text: String) {
    record(LineKind::Expiry, text);
}

/// Records what happened to a call. Repetitions between two changes share a line.
pub(crate) fn record_call(text: String) {
    record(LineKind::Call, text);
}

fn record(kind: LineKind, text: String) {
    // Calls are also dropped after the simulation has ended.
    let Some(now) = TimeHandle::try_current().map(|time| time.elapsed()) else {
        return;
    };
    tracing::info!("{text}");
    let mut lines = LINES.lock().unwrap_or_else(PoisonError::into_inner);
    let mut recent_calls = lines
        .iter_mut()
        .rev()
        .take_while(|line| line.kind == LineKind::Call);
    if let Some(line) = recent_calls.find(|line| line.text == text) {
        (line.last, line.count) = (now, line.count + 1);
        return;
    }
    let same_kind = || (0..lines.len()).filter(|at| lines[*at].kind == kind);
    if let Some(oldest) = same_kind().nth_back(LINES_MAX - 1) {
        lines.remove(oldest);
    }
    lines.push(Line {
        kind,
        text,
        first: now,
        last: now,
        count: 1,
    });
}

/// Returns the recorded lines, with those of calls indented.
pub(crate) fn report() -> String {
    let lines = LINES.lock().unwrap_or_else(PoisonError::into_inner);
    let lines = lines.iter().map(|line| {
        let (first, last) = (line.first.as_secs_f64(), line.last.as_secs_f64());
        let is_call = line.kind == LineKind::Call;
        let (indent, text) = (if is_call { "    " } else { "" }, &line.text);
        match line.count {
            1 => format!("{first:9.3} s  {indent}{text}\n"),
            count => format!("{first:9.3} s  {indent}{text} ({count} times, until {last:.3} s)\n"),
        }
    });
    lines.collect()
}
