//! Pairs each Jepsen `:invoke` event with the event that completes it. A Jepsen process (client) has at most one call
//! in progress.

use super::event::{JepsenEvent, JepsenEventType};
use super::keys::check_same_key;
use super::parse_error::JepsenParseError;
use gatehouse_judge::linearizability::{History, Model, PendingCallHandle};
use std::collections::BTreeMap;

/// Result of a call, according to the Jepsen `:ok` or `:fail` event that completed it.
pub(super) enum JepsenCallResult<A> {
    Answer(A),
    /// The call definitely had no effect.
    Withdrawn,
}

/// Converts the events of a Jepsen history to the call and response types of the linearizability model `M`.
pub(super) trait JepsenEventDecoder<M: Model> {
    /// Converts an `:invoke` event to a call.
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<M::Call, JepsenParseError>;

    /// Decodes the result of a call. `begun` is the call's `:invoke` event, and `ended` is the `:ok` or `:fail` event
    /// that completed the call.
    fn decode_completion(
        &self,
        begun: &JepsenEvent<'_>,
        ended: &JepsenEvent<'_>,
    ) -> Result<JepsenCallResult<M::Answer>, JepsenParseError>;
}

/// Builds the linearizability checker's history from Jepsen events, by pairing each `:invoke` with its completion.
/// `text` is the file that the events were parsed from, and is used to find their line numbers.
pub(super) fn build_history<M: Model>(
    text: &str,
    events: &[JepsenEvent<'_>],
    decoder: &impl JepsenEventDecoder<M>,
) -> Result<History<M>, JepsenParseError> {
    let mut lines = OffsetToLineNumberConverter::of(text, events);
    let mut history = History::counted_in(if lines.is_some() { "line" } else { "event" });
    let mut in_progress: BTreeMap<&str, (&JepsenEvent<'_>, PendingCallHandle)> = BTreeMap::new();
    let mut last_index = None;
    for event in events {
        if let Some(lines) = &mut lines {
            history.at(lines.line_of(event.at));
        }
        if event.index.is_some() && event.index <= last_index {
            let what = "`:index` does not increase: the events are out of order";
            return Err(JepsenParseError::new(event.at, what));
        }
        last_index = event.index.or(last_index);
        let process = event.process.as_ref();
        let process_name = process.escape_debug();
        if event.stage == JepsenEventType::Invoke {
            let call = history.invoke(format!("process {process}"), decoder.decode_call(event)?);
            if in_progress.insert(process, (event, call)).is_some() {
                let what = format!(
                    "process {process_name} invokes a call while its previous call is still in progress"
                );
                return Err(JepsenParseError::new(event.at, what));
            }
            continue;
        }
        let Some((call, pending)) = in_progress.remove(process) else {
            let what = format!("process {process_name} completes a call that it never invoked");
            return Err(JepsenParseError::new(event.at, what));
        };
        if call.f != event.f {
            let what = format!(
                "process {process_name} completes `:{}`, but it invoked `:{}`",
                event.f.escape_debug(),
                call.f.escape_debug()
            );
            return Err(JepsenParseError::new(event.f_at, what));
        }
        if event.stage == JepsenEventType::Ok {
            check_same_key(call, event)?;
        }
        if event.stage != JepsenEventType::Info {
            match decoder.decode_completion(call, event)? {
                JepsenCallResult::Answer(answer) => history.answer(pending, answer),
                JepsenCallResult::Withdrawn => history.withdraw(pending),
            }
        }
    }
    Ok(history)
}

/// Converts byte offsets in a file to line numbers. Verdicts show line numbers, because they are easier to look up than
/// event numbers.
struct OffsetToLineNumberConverter<'t> {
    text: &'t str,
    /// Byte offset that was most recently converted to a line number. The field `line` holds that line number.
    at: usize,
    line: u64,
}

impl<'t> OffsetToLineNumberConverter<'t> {
    /// Creates a line counter for `text`. Returns `None` if two events start on the same line or are not in the order of
    /// their lines, because line numbers would then not order the events. The two events of one row have the same offset,
    /// and count as one.
    fn of(text: &'t str, events: &[JepsenEvent<'_>]) -> Option<OffsetToLineNumberConverter<'t>> {
        let share_a_line = |pair: &[JepsenEvent<'_>]| {
            pair[0].at > pair[1].at
                || pair[0].at < pair[1].at && !text[pair[0].at..pair[1].at].contains('\n')
        };
        let (at, line) = (0, 1);
        let lines = OffsetToLineNumberConverter { text, at, line };
        (!events.windows(2).any(share_a_line)).then_some(lines)
    }

    /// Returns the number of the line that contains the byte offset `at`. The offset must not be lower than the one
    /// passed to the previous call of this method.
    fn line_of(&mut self, at: usize) -> u64 {
        let passed = self.text[self.at..at].bytes();
        let ends = passed.filter(|byte| *byte == b'\n').count();
        self.line += u64::try_from(ends).unwrap_or_default();
        self.at = at;
        self.line
    }
}
