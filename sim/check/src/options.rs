//! Command-line options that `gatehouse-check` and `gatehouse-sim` share.

use clap::ValueEnum;
use gatehouse_judge::jepsen::{CheckOptions, DataModel};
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
}

impl JepsenOptions {
    /// Returns the words that follow the name of the model if the check is weaker than the default.
    pub(crate) fn level(&self) -> String {
        match self.allow_stale {
            None => String::new(),
            Some(Duration::MAX) => " with stale decisions".to_owned(),
            Some(bound) => format!(
                " with decisions up to {} stale",
                humantime::format_duration(bound)
            ),
        }
    }

    pub(crate) fn check_options(&self) -> CheckOptions {
        let mut options = CheckOptions::default();
        options.model = self.model;
        options.initial_value.clone_from(&self.initial_value);
        options.staleness = self.allow_stale;
        options
    }
}

const UNBOUNDED: &str = "unbounded";

fn parse_bound(text: &str) -> Result<Duration, humantime::DurationError> {
    match text {
        UNBOUNDED => Ok(Duration::MAX),
        _ => humantime::parse_duration(text),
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
