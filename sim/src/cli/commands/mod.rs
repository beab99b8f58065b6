//! The commands of the simulator, one module each, and their shared exit status and error types.

pub(crate) mod bugs;
pub(crate) mod check;
mod finds;
pub(crate) mod fuzz;
pub(crate) mod replay;
pub(crate) mod report;
pub(crate) mod run;
pub(crate) mod scenarios;
mod selected;
pub(crate) mod shrink;
pub(crate) mod twice;

use gatehouse_judge::history_file::HistoryError;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::scenarios::ScenarioError;
use std::io;

/// Exit status of a command. The discriminant is the process exit code, which scripts depend on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Exit {
    /// Success. With a planted bug: the bug was found.
    #[default]
    Expected = 0,
    /// A safety violation was found. With a planted bug: the bug was not found.
    Violation = 1,
    /// The input was invalid, or the output could not be written.
    Usage = 2,
    /// A run made no progress.
    Stuck = 3,
    /// The same plan and seed produced different runs.
    Nondeterminism = 4,
    /// The checker could not reach a verdict.
    Undecided = 5,
}

impl Exit {
    /// Returns the exit status for a verdict.
    pub(crate) fn of(kind: VerdictKind) -> Exit {
        match kind {
            VerdictKind::Ok => Exit::Expected,
            VerdictKind::Violation => Exit::Violation,
            VerdictKind::Stuck => Exit::Stuck,
            VerdictKind::Nondeterminism => Exit::Nondeterminism,
            VerdictKind::Undecided => Exit::Undecided,
        }
    }

    /// Returns the more severe of two statuses. Those that cast doubt on all other results rank highest, and
    /// `Undecided` is the mildest failure.
    pub(crate) fn worse(self, other: Exit) -> Exit {
        let grave = |exit: Exit| match exit {
            Exit::Expected => 0,
            Exit::Undecided => 1,
            Exit::Stuck => 2,
            Exit::Violation => 3,
            Exit::Nondeterminism => 4,
            Exit::Usage => 5,
        };
        if grave(other) > grave(self) {
            other
        } else {
            self
        }
    }
}

/// Error that prevents a command from producing a result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The arguments are invalid.
    #[error("{0}")]
    Usage(String),
    /// A scenario cannot be found or loaded.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A history cannot be read or written.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// An I/O operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_graver_verdict_decides() {
        let worst = |exits: &[Exit]| exits.iter().copied().fold(Exit::Expected, Exit::worse);
        assert_eq!(
            worst(&[Exit::Undecided, Exit::Violation, Exit::Stuck]),
            Exit::Violation
        );
        assert_eq!(
            worst(&[Exit::Violation, Exit::Nondeterminism]),
            Exit::Nondeterminism
        );
        assert_eq!(worst(&[Exit::Expected, Exit::Undecided]), Exit::Undecided);
        assert_eq!(worst(&[]), Exit::Expected);
    }
}
