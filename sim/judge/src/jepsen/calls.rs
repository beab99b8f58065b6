//! Pairs each invocation with its completion. A process has at most one call in progress.

use super::event::{Event, Stage};
use super::flaw::Flaw;
use crate::linearizability::{History, Model, Pending};
use std::collections::BTreeMap;

/// Result of a call, according to its completion event.
pub(super) enum End<A> {
    /// The call returned this response.
    Answer(A),
    /// The call definitely had no effect.
    Withdrawn,
}

/// Converts Jepsen events to the calls and responses of a model.
pub(super) trait Language<M: Model> {
    /// Converts an `:invoke` event to a call.
    fn call(&self, event: &Event<'_>) -> Result<M::Call, Flaw>;

    /// Converts the `:ok` or `:fail` event `ended`, which completes the invocation `begun`.
    fn end(&self, begun: &Event<'_>, ended: &Event<'_>) -> Result<End<M::Answer>, Flaw>;
}

/// Builds a history from the events, which were parsed from `text`.
pub(super) fn history<M: Model>(
    text: &str,
    events: &[Event<'_>],
    language: &impl Language<M>,
) -> Result<History<M>, Flaw> {
    let mut lines = Lines::of(text, events);
    let mut history = History::counted_in(if lines.is_some() { "line" } else { "event" });
    let mut begun: BTreeMap<&str, (&Event<'_>, Pending)> = BTreeMap::new();
    let mut last_index = None;
    for event in events {
        if let Some(lines) = &mut lines {
            history.at(lines.line_of(event.at));
        }
        if event.index.is_some() && event.index <= last_index {
            let what =
                "its `:index` is not above the last one's, so the events are not in their order";
            return Err(Flaw::new(event.at, what));
        }
        last_index = event.index.or(last_index);
        let process = event.process.as_ref();
        let of_process = process.escape_debug();
        if event.stage == Stage::Invoke {
            let call = history.invoke(format!("process {process}"), language.call(event)?);
            if begun.insert(process, (event, call)).is_some() {
                let what =
                    format!("process {of_process} begins a call before its last one has ended");
                return Err(Flaw::new(event.at, what));
            }
            continue;
        }
        let Some((call, pending)) = begun.remove(process) else {
            let what = format!("process {of_process} ends a call that it has not begun");
            return Err(Flaw::new(event.at, what));
        };
        if call.f != event.f {
            let what = format!(
                "process {of_process} ends `:{}`, but it has begun `:{}`",
                event.f.escape_debug(),
                call.f.escape_debug()
            );
            return Err(Flaw::new(event.f_at, what));
        }
        if event.stage != Stage::Info {
            match language.end(call, event)? {
                End::Answer(answer) => history.answer(pending, answer),
                End::Withdrawn => history.withdraw(pending),
            }
        }
    }
    Ok(history)
}

/// Maps byte offsets to line numbers, which help a reader more than event numbers do.
struct Lines<'t> {
    text: &'t str,
    /// Byte offset of the last lookup. `line` is its line number.
    at: usize,
    line: u64,
}

impl<'t> Lines<'t> {
    /// Creates a counter, or returns `None` if two events start on the same line.
    fn of(text: &'t str, events: &[Event<'_>]) -> Option<Lines<'t>> {
        let share = |pair: &[Event<'_>]| !text[pair[0].at..pair[1].at].contains('\n');
        let (at, line) = (0, 1);
        let lines = Lines { text, at, line };
        (!events.windows(2).any(share)).then_some(lines)
    }

    /// Returns the line number of a byte offset. Offsets must not decrease between calls.
    fn line_of(&mut self, at: usize) -> u64 {
        let passed = self.text[self.at..at].bytes();
        let ends = passed.filter(|byte| *byte == b'\n').count();
        self.line += u64::try_from(ends).unwrap_or_default();
        self.at = at;
        self.line
    }
}
