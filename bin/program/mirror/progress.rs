//! Progress output of the mirror: a continuously updated line on a terminal, and periodic lines otherwise.

use gatehouse::internal::mirror::{
    AccessVerdict, AuthRevision, MEASUREMENT_AGE_MAX, MirrorPhase, MirrorProgress, MirrorReport,
};
use std::io::{IsTerminal as _, Write as _, stderr};
use std::time::Duration;
use tokio::time::Instant;

/// Interval between progress lines when standard error is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// Maximum number of conflicts whose keys are printed in one `LOG_INTERVAL`. All conflicts are counted.
const CONFLICT_LINES_MAX: u32 = 100;

/// Prints the progress of a `gatehouse mirror` run to standard error.
pub(super) struct ProgressReporter {
    is_terminal: bool,
    progress: MirrorProgress,
    /// Whether the lag in `progress` is outdated.
    is_outdated: bool,
    logged: Instant,
    /// Start of the current period for `CONFLICT_LINES_MAX`, and the number of conflicts in it.
    conflict_lines: (Instant, u32),
    /// The error that was last printed. It is kept so that the same error is not printed twice in a row.
    last_error: Option<String>,
    compares_access: bool,
    /// The latest check of the auth revision and the time at which it began, unless it is outdated.
    access: Option<(AccessVerdict, Instant)>,
}

impl ProgressReporter {
    pub(super) fn new(compares_access: bool) -> ProgressReporter {
        ProgressReporter {
            is_terminal: stderr().is_terminal(),
            progress: MirrorProgress::default(),
            is_outdated: false,
            logged: Instant::now(),
            conflict_lines: (Instant::now(), 0),
            last_error: None,
            compares_access,
            access: None,
        }
    }

    pub(super) fn report(&mut self, report: MirrorReport) {
        match report {
            MirrorReport::Progress(progress) => {
                let is_outdated = matches!(progress.phase, MirrorPhase::Following { behind: 0, measured }
                    if measured.elapsed() >= MEASUREMENT_AGE_MAX);
                let is_new =
                    self.is_outdated != is_outdated || summary(progress) != summary(self.progress);
                (self.progress, self.is_outdated) = (progress, is_outdated);
                if progress.phase != MirrorPhase::Connecting {
                    self.last_error = None;
                }
                self.print_progress(is_new);
            }
            MirrorReport::Retry(error) if self.last_error.as_ref() != Some(&error) => {
                self.print_message(&format!("{error}; trying again"));
                self.last_error = Some(error);
            }
            MirrorReport::TooSlow(reason) => self.print_message(&format!(
                "cannot catch up: {reason}; run the mirror nearer to the clusters, or run several mirrors with \
                 different prefixes"
            )),
            MirrorReport::Conflict(key) => {
                if self.conflict_lines.0.elapsed() >= LOG_INTERVAL {
                    self.conflict_lines = (Instant::now(), 0);
                }
                if self.conflict_lines.1 < CONFLICT_LINES_MAX {
                    self.conflict_lines.1 += 1;
                    self.print_message(&format!(
                        "conflict: a change of \"{}\" was not copied, because it could undo what a client has done in \
                         the destination",
                        key.escape_ascii()
                    ));
                }
            }
            _ => {}
        }
    }

    pub(super) fn report_access(&mut self, verdict: AccessVerdict, began: Instant) {
        let is_new = self.access.as_ref().map(|(last, _)| last) != Some(&verdict);
        if let Some(advice) = advice(verdict).filter(|_| is_new) {
            self.print_message(&advice);
        }
        let before = self.line();
        self.access = (began.elapsed() < MEASUREMENT_AGE_MAX).then_some((verdict, began));
        // A log ends with the current state, also if only the advice has changed.
        self.print_progress(is_new || self.line() != before);
    }

    /// Stops showing a lag that is outdated. Returns the time at which the lag that is still shown was measured.
    pub(super) fn withdraw_if_outdated(&mut self) -> Option<Instant> {
        let MirrorPhase::Following { measured, .. } = self.progress.phase else {
            return None;
        };
        if !self.is_outdated && measured.elapsed() >= MEASUREMENT_AGE_MAX {
            self.is_outdated = true;
            self.print_progress(true);
        }
        let compared = self.access.as_ref().map(|(_, began)| *began);
        if compared.is_some_and(|began| began.elapsed() >= MEASUREMENT_AGE_MAX) {
            self.access = None;
            self.print_progress(true);
        }
        (!self.is_outdated).then(|| compared.map_or(measured, |began| began.min(measured)))
    }

    /// Ends the progress line on a terminal, and returns its text.
    pub(super) fn finish(&self) -> String {
        if self.is_terminal {
            write("\n");
        }
        self.line()
    }

    fn line(&self) -> String {
        let (progress, verdict) = (
            self.progress,
            self.access.as_ref().map(|(verdict, _)| verdict),
        );
        let is_zero = matches!(progress.phase, MirrorPhase::Following { behind: 0, .. });
        match verdict {
            _ if self.is_outdated => "waiting for the clusters: the lag is unknown".to_owned(),
            _ if !is_zero || !self.compares_access => progress.to_string(),
            Some(AccessVerdict::Current) => progress.to_string(),
            Some(_) => {
                "following: the keys are copied, but the destination may allow more than the source"
                    .to_owned()
            }
            None => "following: the keys are copied; checking the auth revision".to_owned(),
        }
    }

    fn print_progress(&mut self, is_new: bool) {
        if self.is_terminal {
            write(&format!("\r{}\x1b[K", self.line()));
        } else if is_new || self.logged.elapsed() >= LOG_INTERVAL {
            self.logged = Instant::now();
            write(&format!("{}\n", self.line()));
        }
    }

    fn print_message(&self, text: &str) {
        let begin = if self.is_terminal { "\r\x1b[K" } else { "" };
        write(&format!("{begin}{text}\n"));
    }
}

/// Tells the operator how to get `0 revisions behind` after `verdict`.
fn advice(verdict: AccessVerdict) -> Option<String> {
    let (cause, revision) = match verdict {
        AccessVerdict::Current => return None,
        AccessVerdict::DestinationIsOpen => {
            return Some(
                "only the source has authentication; enable it in the destination".to_owned(),
            );
        }
        AccessVerdict::Unconfirmed(revision @ AuthRevision::Known(_)) => (
            "the source's users or roles have changed since the backup, or the destination was not restored from one",
            revision,
        ),
        AccessVerdict::Unconfirmed(revision @ AuthRevision::Unknown) => (
            "the source does not tell the mirror's user whether its users and roles have changed",
            revision,
        ),
    };
    Some(format!(
        "{cause}; repeat every change since the backup in the destination, also of passwords, and restart the mirror with \
         --confirm-auth-revision={revision}"
    ))
}

/// Returns the parts of `progress` whose change is logged at once: the phase, whether the lag is zero, whether
/// leases are left to expire, and the number of conflicts.
fn summary(progress: MirrorProgress) -> impl PartialEq {
    let is_zero = matches!(progress.phase, MirrorPhase::Following { behind: 0, .. });
    (
        std::mem::discriminant(&progress.phase),
        is_zero,
        progress.expiring_leases == 0,
        progress.conflicts,
    )
}

fn write(text: &str) {
    // A closed standard error must not stop the mirror.
    let _ = stderr().write_all(text.as_bytes());
}
