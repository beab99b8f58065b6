//! Merges flag values from the command line, environment variables and the configuration file, and parses them once.

mod arguments;
mod command_line;
mod environment;
mod gates;
mod merged;
#[cfg(test)]
mod tests;
mod value;

use crate::args::Args;
use crate::args::usage::wrong;
pub(crate) use merged::Merged;
use std::ffi::OsString;
use std::path::Path;
pub(crate) use value::{Given, Source};

/// Name of the flag for the configuration file, which overrides all other flags and variables.
const CONFIG_FILE: &str = "config-file";

/// Result of parsing the command line, the environment and the configuration file.
#[derive(Debug)]
pub(crate) struct Read {
    pub(crate) args: Args,
    /// Warnings to log, such as flags that have no effect. Each is one line.
    pub(crate) notes: Vec<String>,
    /// The flag values with their sources, for use in later error messages.
    pub(crate) given: Merged,
}

/// Parses the command line `words` (without the program name) and the environment `variables`. If either names a
/// configuration file, `read_file` reads it and all other flags and variables are ignored.
///
/// # Errors
/// Returns a clap error for invalid input, and also for `--help` and `--version`. The caller should print it and exit.
pub(crate) fn read(
    words: impl IntoIterator<Item = OsString>,
    variables: impl IntoIterator<Item = (OsString, OsString)>,
    read_file: impl FnOnce(&Path) -> Result<Vec<Given>, String>,
) -> Result<Read, clap::Error> {
    let typed = command_line::given(words)?;
    let (set, strangers) = environment::given(variables);
    let mut notes = Vec::new();
    let names_file = |given: &&Given| given.flag.name == CONFIG_FILE && !given.value.is_empty();
    let file = typed.iter().rfind(names_file);
    let merged = if let Some(file) = file.or(set.iter().rfind(names_file)) {
        let given = read_file(Path::new(&file.value)).map_err(wrong)?;
        let beside = set.iter().chain(&typed);
        let beside = beside.filter(|given| given.flag.name != CONFIG_FILE);
        notes.extend(listed(
            "a configuration file stands for all flags and variables; without effect",
            beside.map(Given::label),
        ));
        Merged::new([given])?
    } else {
        notes.extend(listed("variables that are for no flag", strangers));
        Merged::new([set, typed])?
    };
    notes.extend(listed("taken without effect", merged.without_effect()?));
    let args = arguments::parse(&merged)?;
    Ok(Read {
        args,
        notes,
        given: merged,
    })
}

/// Formats `items` as one warning line, or returns `None` if there are no items.
fn listed(what: &str, items: impl IntoIterator<Item = String>) -> Option<String> {
    let items: Vec<String> = items.into_iter().collect();
    (!items.is_empty()).then(|| format!("{what}: {}", items.join(", ")))
}
