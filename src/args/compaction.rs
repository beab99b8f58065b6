//! Flags about compaction that nobody has to ask for, as etcd has them.

use super::duration::duration;
use super::error::ArgsError;
use clap::ValueEnum;
use gatehouse::config::Retention;
use std::time::Duration;

/// Shortest time that can be kept: the revision is looked at ten times in it.
const RETENTION_MIN: Duration = Duration::from_millis(1);

/// What is kept of the past of keys.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct CompactionArgs {
    /// How much history of keys is kept. By time: hours, or a duration such as 5m or 1h30m. By revision: a number of revisions. 0
    /// keeps everything.
    #[arg(
        long,
        env = "ETCD_AUTO_COMPACTION_RETENTION",
        value_name = "TIME|COUNT",
        default_value = "0",
        allow_hyphen_values = true
    )]
    auto_compaction_retention: String,

    /// What --auto-compaction-retention counts.
    #[arg(long, env = "ETCD_AUTO_COMPACTION_MODE", default_value = "periodic")]
    auto_compaction_mode: Mode,
}

/// What a retention counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// Keep the history of a period of time.
    Periodic,
    /// Keep a number of revisions.
    Revision,
}

impl CompactionArgs {
    /// What was asked for.
    ///
    /// # Errors
    /// [`ArgsError`] where the retention does not fit the mode.
    pub(super) fn retention(&self) -> Result<Retention, ArgsError> {
        let text = self.auto_compaction_retention.as_str();
        let retention = match self.auto_compaction_mode {
            Mode::Periodic => time(text),
            Mode::Revision => revisions(text),
        };
        retention.map_err(|reason| ArgsError::new("auto-compaction-retention", text, reason))
    }
}

fn time(text: &str) -> Result<Retention, String> {
    // A number alone means hours.
    let is_number = text.parse::<i64>().is_ok_and(|hours| hours >= 0);
    let time = if is_number {
        duration(&format!("{text}h"))
    } else {
        duration(text)
    }?;
    if time.is_zero() {
        return Ok(Retention::Everything);
    }
    if time < RETENTION_MIN {
        return Err("must be at least 1ms".to_owned());
    }
    Ok(Retention::Time(time))
}

fn revisions(text: &str) -> Result<Retention, String> {
    match text.parse() {
        Ok(0) => Ok(Retention::Everything),
        Ok(count) if count > 0 => Ok(Retention::Revisions(count)),
        _ => Err("must be a number of revisions with --auto-compaction-mode=revision".to_owned()),
    }
}
