//! Merges flag values from the command line, environment variables and the configuration file, and parses them once.

mod arguments;
mod command_line;
mod data_dir;
mod environment;
mod feature_gates;
mod merged;
mod restrictions;
#[cfg(test)]
mod tests;
mod value;

use crate::Args;
use crate::usage::usage_error;
pub use data_dir::{DataDirInput, IgnoredSetting};
pub use merged::MergedFlagValues;
use std::ffi::OsString;
use std::path::Path;
pub use value::{FlagValueSource, UserSuppliedFlagValue};

/// Name of the flag that specifies a configuration file. If such a file is given, all other flags and environment
/// variables are ignored.
const CONFIG_FILE: &str = "config-file";

/// Result of parsing the command line, the environment and the configuration file.
#[derive(Debug)]
pub struct ParsedFlags {
    pub args: Args,
    /// Warnings that the program should log, for example about flags that have no effect. Each warning is a single
    /// line.
    pub warnings: Vec<String>,
    /// The value of each flag, together with the place that the value came from. Later error messages use it to say
    /// where an invalid value was set.
    pub merged_flags: MergedFlagValues,
    pub data_dir: DataDirInput,
}

/// Parses the command-line arguments `words` and the environment `variables`. `words` must not include the program
/// name.
///
/// If an argument or a variable names a configuration file, the closure `read_file` is called to read that file. All
/// other arguments and variables are then ignored.
///
/// # Errors
/// Returns a clap error for invalid input, and also for `--help` and `--version`. The caller should print it and exit.
pub fn read(
    words: impl IntoIterator<Item = OsString>,
    variables: impl IntoIterator<Item = (OsString, OsString)>,
    read_file: impl FnOnce(&Path) -> Result<Vec<UserSuppliedFlagValue>, String>,
) -> Result<ParsedFlags, clap::Error> {
    let from_command_line = command_line::parse_flags(words)?;
    let variables = Vec::from_iter(variables);
    let (from_environment, unknown_variables) = environment::parse_variables(variables.clone());
    let mut warnings = Vec::new();
    let names_file =
        |given: &&UserSuppliedFlagValue| given.flag.name == CONFIG_FILE && !given.value.is_empty();
    let file = from_command_line.iter().rfind(names_file);
    let file = file.or(from_environment.iter().rfind(names_file));
    let has_config_file = file.is_some();
    let outside_file = Vec::from_iter(from_environment.iter().chain(&from_command_line).cloned());
    let merged = if let Some(file) = file {
        let given = read_file(Path::new(&file.value)).map_err(usage_error)?;
        let ignored = from_environment.iter().chain(&from_command_line);
        let ignored = ignored.filter(|given| given.flag.name != CONFIG_FILE);
        restrictions::check_ignored(ignored.clone(), &given)?;
        warnings.extend(format_warning(
            "ignoring flags and variables because a configuration file is given",
            ignored.map(UserSuppliedFlagValue::label),
        ));
        MergedFlagValues::new([given])?
    } else {
        warnings.extend(format_warning(
            "ignoring unknown variables",
            unknown_variables,
        ));
        MergedFlagValues::new([from_environment, from_command_line])?
    };
    if let Some(reason) = environment::find_misspelt(&variables, |it| merged.get(it).is_some()) {
        return Err(usage_error(reason));
    }
    warnings.extend(format_warning(
        "ignoring flags that have no effect",
        merged.ignored_flags()?,
    ));
    let args = arguments::parse(&merged)?;
    Ok(ParsedFlags {
        args,
        warnings,
        data_dir: DataDirInput::new(&merged, outside_file, has_config_file, &variables),
        merged_flags: merged,
    })
}

/// Formats a one-line warning that consists of `label` followed by the list of `items`. Returns `None` if there are no
/// items.
fn format_warning(label: &str, items: impl IntoIterator<Item = String>) -> Option<String> {
    let items: Vec<String> = items.into_iter().collect();
    (!items.is_empty()).then(|| format!("{label}: {}", items.join(", ")))
}
