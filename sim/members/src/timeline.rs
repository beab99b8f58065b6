//! The recent faults, changes of access and failed calls of the simulation on this thread, which a failing test prints.
//! Each is also logged at the level `info`.

use madsim::time::TimeHandle;
use std::cell::RefCell;
use std::time::Duration;

/// Number of lines kept of each kind. Changes and calls are counted apart, so that many failed calls cannot evict
/// their cause.
const LINES_MAX: usize = 25;

struct Line {
    is_call: bool,
    text: String,
    first: Duration,
    last: Duration,
    count: u64,
}

thread_local! {
    static LINES: RefCell<Vec<Line>> = const { RefCell::new(Vec::new()) };
}

/// Records a fault or a change of access.
pub(crate) fn record_change(text: String) {
    record(false, text);
}

/// Records what happened to a call. Repetitions between two changes share a line.
pub(crate) fn record_call(text: String) {
    record(true, text);
}

fn record(is_call: bool, text: String) {
    // Calls are also dropped after the simulation has ended.
    let Some(now) = TimeHandle::try_current().map(|time| time.elapsed()) else {
        return;
    };
    tracing::info!("{text}");
    LINES.with_borrow_mut(|lines| {
        let mut recent_calls = lines.iter_mut().rev().take_while(|line| line.is_call);
        if let Some(line) = recent_calls.find(|line| line.text == text) {
            (line.last, line.count) = (now, line.count + 1);
            return;
        }
        let same_kind = || (0..lines.len()).filter(|at| lines[*at].is_call == is_call);
        if let Some(oldest) = same_kind().nth_back(LINES_MAX - 1) {
            lines.remove(oldest);
        }
        lines.push(Line {
            is_call,
            text,
            first: now,
            last: now,
            count: 1,
        });
    });
}

/// Returns the recorded lines, with those of calls indented, and clears them.
pub(crate) fn take_report() -> String {
    let lines = LINES.take().into_iter().map(|line| {
        let (first, last) = (line.first.as_secs_f64(), line.last.as_secs_f64());
        let (indent, text) = (if line.is_call { "    " } else { "" }, line.text);
        match line.count {
            1 => format!("{first:9.3} s  {indent}{text}\n"),
            count => format!("{first:9.3} s  {indent}{text} ({count} times, until {last:.3} s)\n"),
        }
    });
    lines.collect()
}
