//! Flags for corruption checks, which compare the data of members.

use super::duration::duration;
use gatehouse::config::{COMPARISONS, CorruptionCheckConfig};
use std::time::Duration;

/// Flags that schedule corruption checks.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct CorruptionCheckArgs {
    /// Compare this member's data with that of the other members before serving clients, and stop if it differs from a
    /// majority's.
    #[arg(long, env = "ETCD_INITIAL_CORRUPT_CHECK", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = COMPARISONS.at_start, default_missing_value = "true", action = clap::ArgAction::Set)]
    initial_corrupt_check: bool,

    /// Interval at which the leader compares the data of all members and raises the CORRUPT alarm if they differ; 0s
    /// for never [default: 1m].
    #[arg(long, env = "ETCD_CORRUPT_CHECK_TIME", value_name = "TIME", value_parser = duration)]
    corrupt_check_time: Option<Duration>,
}

impl CorruptionCheckArgs {
    /// Builds the configuration of the corruption checks from the flags. The configuration says when the checks run.
    pub(super) fn check_config(&self) -> CorruptionCheckConfig {
        CorruptionCheckConfig {
            at_start: self.initial_corrupt_check,
            every: self.corrupt_check_time.unwrap_or(COMPARISONS.every),
        }
    }
}
