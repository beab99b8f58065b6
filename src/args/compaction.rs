//! Flags for automatic compaction, with the same meaning as in etcd.

use super::duration::duration;
use super::error::ArgsError;
use clap::ValueEnum;
use gatehouse::config::AutoCompactionRetention;
use std::time::Duration;

/// Shortest period of time that `--auto-compaction-retention` accepts. Automatic compaction samples the current
/// revision ten times per retention period, so a shorter period would make it sample too often.
const RETENTION_MIN: Duration = Duration::from_millis(1);

/// Flags that set how much key history automatic compaction retains.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct CompactionArgs {
    /// Amount of key history to keep. In periodic mode: hours, or a duration such as 5m or 1h30m. In revision mode: a
    /// number of revisions. 0 keeps everything.
    #[arg(
        long,
        env = "ETCD_AUTO_COMPACTION_RETENTION",
        value_name = "TIME|COUNT",
        default_value = "0",
        allow_hyphen_values = true
    )]
    auto_compaction_retention: String,

    /// Whether --auto-compaction-retention is a time or a number of revisions.
    #[arg(long, env = "ETCD_AUTO_COMPACTION_MODE", default_value = "periodic")]
    auto_compaction_mode: CompactionMode,
}

/// Value of `--auto-compaction-mode`: whether history is retained by time or by number of revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum CompactionMode {
    /// Keep the key history of a period of time.
    Periodic,
    /// Keep a number of revisions.
    Revision,
}

impl CompactionArgs {
    /// Builds the retention policy for automatic compaction from the flags.
    ///
    /// # Errors
    /// Returns an [`ArgsError`] if the retention value is invalid for the mode.
    pub(super) fn retention(&self) -> Result<AutoCompactionRetention, ArgsError> {
        let text = self.auto_compaction_retention.as_str();
        let retention = match self.auto_compaction_mode {
            CompactionMode::Periodic => parse_time_retention(text),
            CompactionMode::Revision => parse_revision_retention(text),
        };
        retention.map_err(|reason| ArgsError::new("auto-compaction-retention", text, reason))
    }
}

fn parse_time_retention(text: &str) -> Result<AutoCompactionRetention, String> {
    // A number without a unit means hours.
    let is_number = text.parse::<i64>().is_ok_and(|hours| hours >= 0);
    let time = if is_number {
        duration(&format!("{text}h"))
    } else {
        duration(text)
    }?;
    if time.is_zero() {
        return Ok(AutoCompactionRetention::Everything);
    }
    if time < RETENTION_MIN {
        return Err("must be at least 1ms".to_owned());
    }
    Ok(AutoCompactionRetention::Time(time))
}

fn parse_revision_retention(text: &str) -> Result<AutoCompactionRetention, String> {
    match text.parse() {
        Ok(0) => Ok(AutoCompactionRetention::Everything),
        Ok(count) if count > 0 => Ok(AutoCompactionRetention::Revisions(count)),
        _ => Err("must be a number of revisions with --auto-compaction-mode=revision".to_owned()),
    }
}
