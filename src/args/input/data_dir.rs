//! Collects what the input says about the data directory, including the parts that have no effect. The program decides by that
//! whether a new store would be an accident.

use super::environment::parse_variables;
use super::merged::MergedFlagValues;
use super::value::UserSuppliedFlagValue;
use std::ffi::OsString;

const VARIABLE: &str = "ETCD_DATA_DIR";

#[derive(Debug)]
pub struct DataDirInput {
    /// Whether a setting names the directory, so that the default does not apply.
    pub is_set: bool,
    /// The setting that would name the directory if it were not empty.
    pub empty_setting: Option<String>,
    pub has_config_file: bool,
    /// The flags and variables without effect that may name a directory.
    pub ignored: Vec<IgnoredSetting>,
}

/// A flag, variable or key that has no effect.
#[derive(Debug)]
pub struct IgnoredSetting {
    /// The setting's name, for messages.
    pub label: String,
    /// The path that the setting's value would select.
    pub path: OsString,
}

impl DataDirInput {
    /// `outside_file` has all flags and variables. A configuration file replaces them all, and otherwise the last one counts.
    pub(super) fn new(
        merged: &MergedFlagValues,
        outside_file: Vec<UserSuppliedFlagValue>,
        has_config_file: bool,
        variables: &[(OsString, OsString)],
    ) -> DataDirInput {
        let given = merged.get("data-dir");
        let has_empty_variable =
            (variables.iter()).any(|(name, value)| name == VARIABLE && value.is_empty());
        let empty_setting = match given {
            Some(given) => given
                .value
                .is_empty()
                .then(|| given.with_source("--data-dir")),
            None => (has_empty_variable && !has_config_file).then(|| VARIABLE.to_owned()),
        };
        let is_replaced = |it: &UserSuppliedFlagValue| {
            has_config_file
                || it.flag.name == "data-dir" && given.is_some_and(|given| given.value != it.value)
        };
        let replaced = outside_file
            .into_iter()
            .filter(is_replaced)
            .filter_map(selected_path);
        DataDirInput {
            is_set: given.is_some_and(|given| !given.value.is_empty()),
            empty_setting,
            has_config_file,
            ignored: replaced
                .chain(variables.iter().filter_map(unknown_variable))
                .collect(),
        }
    }
}

fn selected_path(given: UserSuppliedFlagValue) -> Option<IgnoredSetting> {
    let label = given.label();
    let mut path = given.value;
    match given.flag.name {
        "data-dir" => {}
        "name" => path.push(".etcd"),
        _ => return None,
    }
    Some(IgnoredSetting { label, path })
}

fn unknown_variable(variable: &(OsString, OsString)) -> Option<IgnoredSetting> {
    let (_, mut unknown) = parse_variables([variable.clone()]);
    let path = variable.1.clone();
    unknown.pop().map(|label| IgnoredSetting { label, path })
}
