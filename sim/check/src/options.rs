//! Command-line options that `gatehouse-check` and `gatehouse-sim` share.

use clap::ValueEnum;
use gatehouse_judge::jepsen::DataModel;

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
    /// Initial value of the registers in a Jepsen history, in EDN [default: nil]
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    pub(crate) initial_value: Option<String>,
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
