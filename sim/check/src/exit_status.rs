//! The exit codes of `gatehouse-check` and `gatehouse-sim`.

use gatehouse_judge::verdict::VerdictKind;

/// Exit status of a command. The discriminant is the process exit code, which scripts depend on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExitStatus {
    /// The command succeeded. Without `--bug`, this means that every run passed. With `--bug`, it means that the
    /// planted bug was detected.
    #[default]
    Success = 0,
    /// The command failed. Without `--bug`, this means that a safety violation was found. With `--bug`, it means that
    /// the planted bug was not detected.
    Violation = 1,
    /// The input was invalid, or the output could not be written.
    Usage = 2,
    /// The simulated cluster stopped making progress in a run.
    Stuck = 3,
    /// The same plan and seed produced different runs.
    Nondeterminism = 4,
    /// The checker could not reach a verdict.
    Undecided = 5,
    /// A checkout of etcd cannot be tested. `git bisect run` skips a commit with this code.
    Untestable = 125,
}

impl ExitStatus {
    /// Returns the exit status for a verdict.
    pub fn of(kind: VerdictKind) -> ExitStatus {
        match kind {
            VerdictKind::Ok => ExitStatus::Success,
            VerdictKind::Violation => ExitStatus::Violation,
            VerdictKind::Stuck => ExitStatus::Stuck,
            VerdictKind::Nondeterminism => ExitStatus::Nondeterminism,
            VerdictKind::Undecided => ExitStatus::Undecided,
        }
    }

    /// Returns the more severe of two exit statuses.
    ///
    /// From least to most severe, the order is `Success`, `Undecided`, `Stuck`, `Violation`, `Nondeterminism`,
    /// `Usage`. The last two rank highest because they make all other results unreliable.
    pub fn worse(self, other: ExitStatus) -> ExitStatus {
        let severity = |exit: ExitStatus| match exit {
            ExitStatus::Success => 0,
            ExitStatus::Undecided | ExitStatus::Untestable => 1,
            ExitStatus::Stuck => 2,
            ExitStatus::Violation => 3,
            ExitStatus::Nondeterminism => 4,
            ExitStatus::Usage => 5,
        };
        if severity(other) > severity(self) {
            other
        } else {
            self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_severe_exit_status_wins() {
        let worst = |exits: &[ExitStatus]| {
            exits
                .iter()
                .copied()
                .fold(ExitStatus::Success, ExitStatus::worse)
        };
        assert_eq!(
            worst(&[
                ExitStatus::Undecided,
                ExitStatus::Violation,
                ExitStatus::Stuck
            ]),
            ExitStatus::Violation
        );
        assert_eq!(
            worst(&[ExitStatus::Violation, ExitStatus::Nondeterminism]),
            ExitStatus::Nondeterminism
        );
        assert_eq!(
            worst(&[ExitStatus::Success, ExitStatus::Undecided]),
            ExitStatus::Undecided
        );
        assert_eq!(worst(&[]), ExitStatus::Success);
    }
}
