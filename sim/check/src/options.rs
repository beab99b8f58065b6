//! Command-line options that `gatehouse-check` and `gatehouse-sim` share.

use crate::duration::{format_duration, parse_duration};
use crate::jepsen::{CheckOptions, DataModel, TimeUnit};
use clap::ValueEnum;
use std::time::Duration;

/// Option for the output format.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct OutputOptions {
    /// Format of the results on stdout: a table, or one JSON object per line
    #[arg(long, value_enum, default_value_t)]
    pub format: OutputFormat,
}

/// Format of the results on stdout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Command-line options for Jepsen's histories.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct JepsenOptions {
    #[arg(long, value_name = "M", help = model_help(), value_parser = parse_model)]
    pub(crate) model: Option<DataModel>,
    /// Initial value of the registers or resources in a Jepsen history, in EDN [default: nil]
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    pub(crate) initial_value: Option<String>,
    /// Lets decisions of the model auth be stale, by at most BOUND if given, such as 500ms. A read must still not return
    /// what was written after its reader's access had ended
    #[arg(long, value_name = "BOUND", num_args = 0..=1, require_equals = true, default_missing_value = UNBOUNDED, value_parser = parse_bound)]
    pub(crate) allow_stale: Option<Duration>,
    /// Checks only that each decision of the model auth is at most BOUND out of date, such as a cache's lifetime of 10s
    #[arg(long, value_name = "BOUND", value_parser = parse_duration, conflicts_with = "allow_stale")]
    max_staleness: Option<Duration>,
    /// Reads all files as one history of the model auth, in the order of their times
    #[arg(long)]
    pub(crate) merge: bool,
    /// Largest difference between the clocks that recorded the history, such as 5ms [default: 0s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    clock_tolerance: Option<Duration>,
    /// Unit of numeric times, by default detected: s, ms, us, ns
    #[arg(long, value_name = "UNIT", value_parser = parse_time_unit)]
    time_unit: Option<TimeUnit>,
    /// Unknown fields of the model auth that have no bearing on access, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    ignore_fields: Vec<String>,
}

impl JepsenOptions {
    /// Returns the words that follow the name of the model if the check is weaker than the default.
    pub(crate) fn level(&self) -> String {
        let level = match (self.allow_stale, self.max_staleness) {
            (None, None) => String::new(),
            (Some(Duration::MAX), _) => " with stale decisions".to_owned(),
            (Some(bound), _) => format!(" with decisions up to {} stale", format_duration(bound)),
            (_, Some(bound)) => format!(
                " with decisions cached for up to {}",
                format_duration(bound)
            ),
        };
        match self
            .clock_tolerance
            .or(self.merge.then_some(Duration::ZERO))
        {
            Some(tolerance) => format!("{level}, clocks within {}", format_duration(tolerance)),
            None => level,
        }
    }

    /// Returns the first flag other than `--model` that was given.
    pub(crate) fn first_flag(&self) -> Option<&'static str> {
        let flags = [
            (self.initial_value.is_some(), "--initial-value"),
            (self.allow_stale.is_some(), "--allow-stale"),
            (self.max_staleness.is_some(), "--max-staleness"),
            (self.merge, "--merge"),
            (self.clock_tolerance.is_some(), "--clock-tolerance"),
            (self.time_unit.is_some(), "--time-unit"),
            (!self.ignore_fields.is_empty(), "--ignore-fields"),
        ];
        flags
            .into_iter()
            .find_map(|(is_given, flag)| is_given.then_some(flag))
    }

    pub(crate) fn check_options(&self) -> CheckOptions {
        CheckOptions {
            model: self.model,
            initial_value: self.initial_value.clone(),
            staleness: self.allow_stale,
            max_staleness: self.max_staleness,
            clock_tolerance: self.clock_tolerance,
            time_unit: self.time_unit,
            ignored_fields: self.ignore_fields.clone(),
        }
    }
}

const UNBOUNDED: &str = "unbounded";

fn parse_bound(text: &str) -> Result<Duration, &'static str> {
    match text {
        UNBOUNDED => Ok(Duration::MAX),
        _ => parse_duration(text),
    }
}

fn parse_time_unit(name: &str) -> Result<TimeUnit, &'static str> {
    match name {
        "s" => Ok(TimeUnit::Seconds),
        "ms" => Ok(TimeUnit::Milliseconds),
        "us" => Ok(TimeUnit::Microseconds),
        "ns" => Ok(TimeUnit::Nanoseconds),
        _ => Err("unknown unit; expected one of s, ms, us, ns"),
    }
}

fn model_help() -> String {
    let names = model_names();
    format!("Model for checking Jepsen histories, by default inferred from their calls: {names}")
}

fn parse_model(name: &str) -> Result<DataModel, String> {
    let named = DataModel::ALL
        .iter()
        .copied()
        .find(|object| object.name() == name);
    named.ok_or_else(|| format!("unknown model; expected one of {}", model_names()))
}

fn model_names() -> String {
    Vec::from_iter(DataModel::ALL.iter().map(|model| model.name())).join(", ")
}
