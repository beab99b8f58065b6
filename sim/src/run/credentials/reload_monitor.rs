//! Checks that a member reloads its JWT key files as `docs/auth.md` promises (property P7). A history does not contain
//! the files or the metrics, so the simulator makes this check during the run.

use std::time::Duration;

/// Time within which a running member must react to changed key files. The manual says "A member uses changed key files
/// within a second". The rest allows for the interval at which the simulator looks at the member.
const RELOAD_DEADLINE: Duration = Duration::from_millis(1_200);

/// Names of the metrics for a member's JWT keys.
const METRICS: [&str; 3] = [
    "gatehouse_jwt_trusted_keys",
    "gatehouse_jwt_key_reloads_total",
    "gatehouse_jwt_key_files_invalid",
];

/// State of a member's key files, relative to the keys that it uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum KeyFileState {
    #[default]
    Loaded,
    /// The files are valid, and the member has not loaded them yet.
    Changed { trusted_keys: u64 },
    /// A file is invalid, for the given reason.
    Invalid(String),
}

/// Monitor of one member's reloads. Its methods return a violation as a sentence without the subject, the member.
#[derive(Debug, Default)]
pub(super) struct KeyReloadMonitor {
    files: KeyFileState,
    /// Time for which the member has run without interruption since the files changed.
    age: Duration,
    /// Number of times that the member has loaded the files since it booted.
    loads: u64,
    trusted_keys: u64,
    /// Number of boots, writes and loads so far.
    changes: u64,
}

/// Values that a member's JWT metrics must have, in the order of [`METRICS`]. Two of these are equal only if nothing
/// happened to the member's keys between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExpectedKeyMetrics {
    values: [u64; 3],
    changes: u64,
}

impl KeyReloadMonitor {
    /// Notes that the member boots with valid files that hold `trusted_keys` keys.
    pub(super) fn boot(&mut self, trusted_keys: u64) {
        self.loads = 0;
        self.write_valid(trusted_keys);
    }

    /// Notes that the files have changed, are valid and hold `trusted_keys` keys.
    pub(super) fn write_valid(&mut self, trusted_keys: u64) {
        self.change(KeyFileState::Changed { trusted_keys });
    }

    /// Notes that a file has become invalid. `problem` names the file and says why.
    pub(super) fn write_invalid(&mut self, problem: String) {
        self.change(KeyFileState::Invalid(problem));
    }

    fn change(&mut self, files: KeyFileState) {
        (self.files, self.age) = (files, Duration::ZERO);
        self.changes += 1;
    }

    /// Whether the member has loaded the files since it booted.
    pub(super) fn has_loaded(&self) -> bool {
        self.loads > 0
    }

    /// Notes that the member has loaded the files.
    ///
    /// # Errors
    /// Returns a violation if the files are invalid or have not changed.
    pub(super) fn load(&mut self) -> Result<(), String> {
        match &self.files {
            KeyFileState::Loaded => Err("reloaded JWT key files that had not changed".to_owned()),
            KeyFileState::Invalid(problem) => {
                Err(format!("loaded its JWT key files although {problem}"))
            }
            KeyFileState::Changed { trusted_keys } => {
                self.trusted_keys = *trusted_keys;
                self.loads += 1;
                self.change(KeyFileState::Loaded);
                Ok(())
            }
        }
    }

    /// Notes that `elapsed` has passed, and whether the member is running.
    ///
    /// # Errors
    /// Returns a violation if a reload is overdue.
    pub(super) fn advance(&mut self, elapsed: Duration, is_running: bool) -> Result<(), String> {
        self.age = if is_running {
            self.age + elapsed
        } else {
            Duration::ZERO
        };
        if matches!(self.files, KeyFileState::Changed { .. }) && self.age >= RELOAD_DEADLINE {
            let age_ms = self.age.as_millis();
            return Err(format!(
                "had not loaded its valid JWT key files {age_ms} ms after they changed"
            ));
        }
        Ok(())
    }

    /// Returns the values that the member's metrics must have, or `None` if it may not have reacted to the files yet.
    pub(super) fn expected_metrics(&self) -> Option<ExpectedKeyMetrics> {
        let is_invalid = match self.files {
            KeyFileState::Loaded => false,
            KeyFileState::Invalid(_) if self.age >= RELOAD_DEADLINE => true,
            KeyFileState::Invalid(_) | KeyFileState::Changed { .. } => return None,
        };
        Some(ExpectedKeyMetrics {
            values: [
                self.trusted_keys,
                self.loads.saturating_sub(1),
                is_invalid.into(),
            ],
            changes: self.changes,
        })
    }
}

impl ExpectedKeyMetrics {
    /// Compares these values with `page`, a response to `/metrics`. A member that still waits for its peers reports none
    /// of them.
    ///
    /// # Errors
    /// Returns a violation if a metric has another value.
    pub(super) fn compare(&self, page: &str) -> Result<(), String> {
        for (name, expected) in METRICS.into_iter().zip(self.values) {
            let reported = page
                .lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            if let Some(reported) = reported.filter(|value| *value != expected.to_string()) {
                return Err(format!(
                    "reported {name} {reported}, but the value must be {expected}"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn started() -> KeyReloadMonitor {
        let mut monitor = KeyReloadMonitor::default();
        monitor.boot(2);
        monitor.load().unwrap();
        monitor
    }

    #[test]
    fn running_member_must_load_valid_files_in_time() {
        let mut monitor = started();
        assert_eq!(monitor.advance(5 * SECOND, true), Ok(()));
        monitor.write_valid(4);
        for is_running in [true, false, true] {
            assert_eq!(monitor.advance(SECOND, is_running), Ok(()));
        }
        let late = "had not loaded its valid JWT key files 2000 ms after they changed";
        assert_eq!(monitor.advance(SECOND, true).unwrap_err(), late);
    }

    #[test]
    fn member_must_not_load_invalid_or_unchanged_files() {
        let mut monitor = started();
        assert_eq!(
            monitor.load().unwrap_err(),
            "reloaded JWT key files that had not changed"
        );
        monitor.write_invalid("jwt.pub is empty".to_owned());
        assert_eq!(
            monitor.load().unwrap_err(),
            "loaded its JWT key files although jwt.pub is empty"
        );
    }

    #[test]
    fn metrics_must_show_the_keys_the_reloads_and_an_invalid_file() {
        let page = |values: [u64; 3]| {
            let lines = METRICS.iter().zip(values);
            let lines: Vec<_> = lines
                .map(|(name, value)| format!("{name} {value}"))
                .collect();
            lines.join("\n")
        };
        let mut monitor = started();
        monitor.write_valid(4);
        monitor.load().unwrap();
        monitor.write_invalid("jwt.pub is empty".to_owned());
        assert_eq!(monitor.expected_metrics(), None);
        monitor.advance(2 * SECOND, true).unwrap();
        let expected = monitor.expected_metrics().unwrap();
        assert_eq!(expected.compare(&page([4, 1, 1])), Ok(()));
        for (wrong, name) in [[2, 1, 1], [4, 0, 1], [4, 1, 0]].into_iter().zip(METRICS) {
            assert!(expected.compare(&page(wrong)).unwrap_err().contains(name));
        }
    }
}
