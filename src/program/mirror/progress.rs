//! Progress output of the mirror: a continuously updated line on a terminal, and periodic lines otherwise.

use std::io::{IsTerminal as _, Write as _, stderr};
use std::time::Duration;
use tokio::time::Instant;

/// Interval between progress lines when standard error is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// Current phase of a mirror, with its progress in that phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MirrorPhase {
    /// The mirror is still connecting to the clusters.
    Connecting,
    /// The initial full copy is running. Holds the number of keys compared so far between source and destination.
    Copying(u64),
    /// The mirror is copying new changes as they happen. The field is the number of revisions by which the mirror lags
    /// behind the source cluster.
    Following(i64),
}

/// Prints the progress of a `gatehouse mirror` run to standard error.
pub(super) struct ProgressReporter {
    is_terminal: bool,
    phase: MirrorPhase,
    /// Number of changes applied to the destination.
    changes: u64,
    logged: Option<Instant>,
    /// Whether the mirror has made progress since the retry loop last checked.
    has_progressed: bool,
    /// The error that was last printed. It is kept so that the same error is not printed twice in a row.
    last_error: Option<String>,
}

impl ProgressReporter {
    pub(super) fn new() -> ProgressReporter {
        ProgressReporter {
            is_terminal: stderr().is_terminal(),
            phase: MirrorPhase::Connecting,
            changes: 0,
            logged: None,
            has_progressed: false,
            last_error: None,
        }
    }

    /// Adds to the number of changes applied to the destination.
    pub(super) fn add_changes(&mut self, changes: usize) {
        self.changes += changes as u64;
    }

    /// Records the mirror's current phase. Also prints a progress line if it is time for the next one.
    pub(super) fn report(&mut self, phase: MirrorPhase) {
        let is_new = std::mem::discriminant(&phase) != std::mem::discriminant(&self.phase);
        self.phase = phase;
        self.has_progressed = true;
        self.last_error = None;
        if self.is_terminal {
            self.write(&format!("\r{}\x1b[K", self.line()));
        } else if is_new
            || self
                .logged
                .is_none_or(|last| last.elapsed() >= LOG_INTERVAL)
        {
            self.logged = Some(Instant::now());
            self.write(&format!("{}\n", self.line()));
        }
    }

    /// Returns whether the mirror has made progress since the last call of this method, and resets that flag.
    pub(super) fn take_progressed(&mut self) -> bool {
        std::mem::take(&mut self.has_progressed)
    }

    /// Prints the error that causes a retry, unless it is the same as the previous one.
    pub(super) fn report_retry(&mut self, error: String) {
        if self.last_error.as_ref() != Some(&error) {
            let begin = if self.is_terminal { "\r\x1b[K" } else { "" };
            self.write(&format!("{begin}{error}; trying again\n"));
            self.last_error = Some(error);
        }
    }

    /// Formats the current progress as one line.
    pub(super) fn line(&self) -> String {
        let changes = self.changes;
        match self.phase {
            MirrorPhase::Connecting => "connecting".to_owned(),
            MirrorPhase::Copying(keys) => {
                format!("copying: {keys} keys compared, {changes} keys changed in the destination")
            }
            MirrorPhase::Following(revisions) => {
                format!("following: {revisions} revisions behind, {changes} changes copied")
            }
        }
    }

    /// Prints a newline to end the progress line, if standard error is a terminal.
    pub(super) fn finish(&self) {
        if self.is_terminal {
            self.write("\n");
        }
    }

    #[expect(clippy::unused_self, reason = "all output goes through the reporter")]
    fn write(&self, text: &str) {
        // A closed standard error must not stop the mirror.
        let _ = stderr().write_all(text.as_bytes());
    }
}
