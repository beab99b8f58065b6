//! Progress output of the mirror: a continuously updated line on a terminal, and periodic lines otherwise.

use std::io::{IsTerminal as _, Write as _, stderr};
use std::time::Duration;
use tokio::time::Instant;

/// Interval between progress lines when standard error is not a terminal.
const LOGGED_EVERY: Duration = Duration::from_mins(1);

/// Current phase of a mirror, with its progress in that phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The mirror is still connecting to the clusters.
    Connecting,
    /// The initial copy is running and has compared this many keys.
    Copying(u64),
    /// The mirror follows the source and lags behind it by this many revisions.
    Behind(i64),
}

/// Reports a mirror's progress on standard error.
pub(super) struct Progress {
    is_terminal: bool,
    stage: Stage,
    /// Number of changes applied to the destination.
    changes: u64,
    logged: Option<Instant>,
    /// Whether the mirror has made progress since the retry loop last checked.
    moved: bool,
    /// The error that was last reported, so that it is not repeated.
    trouble: Option<String>,
}

impl Progress {
    pub(super) fn new() -> Progress {
        Progress {
            is_terminal: stderr().is_terminal(),
            stage: Stage::Connecting,
            changes: 0,
            logged: None,
            moved: false,
            trouble: None,
        }
    }

    /// Adds to the number of changes applied to the destination.
    pub(super) fn brought(&mut self, changes: usize) {
        self.changes += changes as u64;
    }

    /// Records the mirror's current phase and prints the progress line if one is due.
    pub(super) fn reached(&mut self, stage: Stage) {
        let is_new = std::mem::discriminant(&stage) != std::mem::discriminant(&self.stage);
        self.stage = stage;
        self.moved = true;
        self.trouble = None;
        if self.is_terminal {
            self.write(&format!("\r{}\x1b[K", self.line()));
        } else if is_new
            || self
                .logged
                .is_none_or(|last| last.elapsed() >= LOGGED_EVERY)
        {
            self.logged = Some(Instant::now());
            self.write(&format!("{}\n", self.line()));
        }
    }

    /// Returns whether the mirror has made progress since the last call.
    pub(super) fn has_moved(&mut self) -> bool {
        std::mem::take(&mut self.moved)
    }

    /// Prints the error that causes a retry, unless it is the same as the previous one.
    pub(super) fn waits(&mut self, trouble: String) {
        if self.trouble.as_ref() != Some(&trouble) {
            let begin = if self.is_terminal { "\r\x1b[K" } else { "" };
            self.write(&format!("{begin}{trouble}; trying again\n"));
            self.trouble = Some(trouble);
        }
    }

    /// Formats the current progress as one line.
    pub(super) fn line(&self) -> String {
        let changes = self.changes;
        match self.stage {
            Stage::Connecting => "connecting".to_owned(),
            Stage::Copying(keys) => format!("copying: {keys} keys compared, {changes} changed"),
            Stage::Behind(revisions) => {
                format!("following: {revisions} revisions behind, {changes} changes copied")
            }
        }
    }

    /// Ends the progress line on a terminal with a newline.
    pub(super) fn end(&self) {
        if self.is_terminal {
            self.write("\n");
        }
    }

    #[expect(clippy::unused_self, reason = "who writes has to know how")]
    fn write(&self, text: &str) {
        // A closed standard error must not stop the mirror.
        let _ = stderr().write_all(text.as_bytes());
    }
}
