//! The trace hash, a single number that covers everything that happened in a run. The same build, plan and seed must
//! produce the same hash in any process, at any log level, and alongside any number of other runs. Otherwise the run is
//! not deterministic.
//!
//! The hash covers the history's events, each with its virtual time in nanoseconds. It also covers some data that is
//! not in the history: the points at which members make new state visible to readers, the number of network messages
//! sent before each event, disk counters and the final state of the RNG. Any difference in a random value, message or
//! disk operation soon shifts a timestamp. Log output is not hashed.

use xxhash_rust::xxh3::Xxh3Default;

/// Running hash over the events of a run, used to detect nondeterminism.
#[derive(Clone, Default)]
pub(crate) struct TraceHasher {
    hash: Xxh3Default,
    /// Readable form of the trace, with one line of text for each input to the hash. Comparing the lines of two runs
    /// shows where the runs diverge. `None` unless `keep_lines` was called.
    lines: Option<Vec<String>>,
}

impl TraceHasher {
    /// Starts keeping a text line for every hashed input.
    pub(crate) fn keep_lines(&mut self) {
        self.lines = Some(Vec::new());
    }

    /// Removes and returns the lines collected since [`TraceHasher::keep_lines`] was called.
    pub(crate) fn take_lines(&mut self) -> Vec<String> {
        self.lines.take().unwrap_or_default()
    }

    /// Hashes the text `what` of an event together with its virtual time `nanos` and the number of `messages` sent before it.
    pub(crate) fn add_event(&mut self, nanos: u64, messages: u64, what: &str) {
        self.hash.update(&nanos.to_le_bytes());
        self.hash.update(&messages.to_le_bytes());
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{nanos} ns, {messages} messages: {what}"));
        }
        self.hash.update(what.as_bytes());
    }

    pub(crate) fn add_number(&mut self, number: u64) {
        self.hash.update(&number.to_le_bytes());
        if let Some(lines) = &mut self.lines {
            lines.push(number.to_string());
        }
    }

    /// Returns the hash of all inputs so far.
    pub(crate) fn digest(&self) -> u64 {
        self.hash.digest()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::record::HistoryEventKind;

    fn hash_of(nanos: u64, messages: u64, what: &HistoryEventKind) -> u64 {
        let mut trace = TraceHasher::default();
        trace.add_event(
            nanos,
            messages,
            &gatehouse_judge::history_file::event_json(what),
        );
        trace.digest()
    }

    #[test]
    fn trace_hash_changes_if_any_hashed_input_changes() {
        let base = hash_of(5, 7, &HistoryEventKind::Healed);
        assert_eq!(hash_of(5, 7, &HistoryEventKind::Healed), base);
        assert_ne!(hash_of(6, 7, &HistoryEventKind::Healed), base);
        assert_ne!(hash_of(5, 8, &HistoryEventKind::Healed), base);
        assert_ne!(
            hash_of(
                5,
                7,
                &HistoryEventKind::Fault {
                    what: "kill n1".into()
                }
            ),
            base
        );
    }
}
