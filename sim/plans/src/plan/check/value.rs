//! Validation of single values, and the error type of plan validation.

use crate::plan::RandomRange;
use gatehouse_judge::abbreviate::one_line;

/// Maximum value of every duration and every point in time in a plan, in milliseconds of virtual time. The limit also
/// applies to the length of the whole run.
pub(crate) const TIME_MS_MAX: u64 = 3_600_000;
/// Maximum length of a name or label, in bytes.
pub const NAME_BYTES_MAX: usize = 100;

/// A validation error: the invalid field of a plan, and the problem with it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {}", one_line(field), one_line(problem))]
pub struct PlanError {
    /// Path of the invalid field, such as `client "alice", step 3, wait_for`.
    pub field: String,
    /// Description of the problem and of the allowed values.
    pub problem: String,
}

pub(super) type CheckResult = Result<(), PlanError>;

pub(super) fn invalid(field: impl Into<String>, problem: impl Into<String>) -> CheckResult {
    Err(PlanError {
        field: field.into(),
        problem: problem.into(),
    })
}

pub(super) fn name(field: &str, text: &str) -> CheckResult {
    if text.is_empty() || text.len() > NAME_BYTES_MAX {
        return invalid(
            field,
            format!(
                "must be 1 to {NAME_BYTES_MAX} bytes long, not {}",
                text.len()
            ),
        );
    }
    if text.contains(char::is_control) {
        return invalid(field, "must not contain a control character");
    }
    Ok(())
}

pub(super) fn time(field: &str, ms: u64) -> CheckResult {
    if ms == 0 || ms > TIME_MS_MAX {
        return invalid(field, format!("must be 1 to {TIME_MS_MAX} ms, not {ms}"));
    }
    Ok(())
}

pub(super) fn span(field: &str, span: RandomRange) -> CheckResult {
    if span.low > span.high {
        return invalid(
            field,
            format!(
                "the lower bound must come first in [{}, {}]",
                span.low, span.high
            ),
        );
    }
    if span.high > TIME_MS_MAX {
        return invalid(
            field,
            format!("must be at most {TIME_MS_MAX} ms, not {}", span.high),
        );
    }
    Ok(())
}

pub(super) fn latency(field: &str, ms: RandomRange) -> CheckResult {
    span(field, ms)?;
    if ms.high == 0 || ms.high > 60_000 {
        return invalid(field, format!("must be 1 to 60000 ms, not {}", ms.high));
    }
    Ok(())
}

pub(super) fn rate(field: &str, share: f64, max: f64) -> CheckResult {
    if (0.0..=max).contains(&share) {
        Ok(())
    } else {
        invalid(field, format!("must be 0 to {max}, not {share}"))
    }
}
