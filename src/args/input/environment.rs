//! Reads flag values from environment variables, such as `ETCD_DATA_DIR` for `--data-dir`.

use super::value::{FlagValueSource, UserSuppliedFlagValue};
use crate::similar_names::closest;
use crate::table::{self, FlagSupportLevel, FlagValueType};
use std::ffi::{OsStr, OsString};

/// Environment variable that lets etcd run on an unsupported architecture. Gatehouse ignores it without a warning.
const UNSUPPORTED_ARCH_VARIABLE: &str = "ETCD_UNSUPPORTED_ARCH";

/// Names that an operator may give to the variable for the data directory.
const DATA_DIR_NAMES: [&str; 4] = ["data-dir", "data-directory", "data-path", "etcd-data-dir"];

/// Characters per tolerated typo in the name of a variable. Other programs have many variables that begin with `ETCD_`.
const CHARACTERS_PER_ERROR: usize = 6;

/// Returns an error message if a variable nearly names the data directory or a security setting for which `is_set` is false.
pub(super) fn find_misspelt(
    variables: &[(OsString, OsString)],
    is_set: impl Fn(&str) -> bool,
) -> Option<String> {
    variables.iter().find_map(|(variable, value)| {
        let name = resembled_flag(variable, &value.to_string_lossy())?;
        let is_known = parse_variables([(variable.clone(), value.clone())]).0.len() == 1;
        (!is_known && !is_set(name)).then(|| {
            format!(
                "the variable {} does not set --{name}: rename it to ETCD_{}, or unset it if the member has run without \
                 that setting and should continue so",
                variable.to_string_lossy().escape_debug(),
                name.to_uppercase().replace('-', "_")
            )
        })
    })
}

/// Returns the flag for the data directory or for security that `variable` may be meant to set to `value`.
fn resembled_flag(variable: &OsStr, value: &str) -> Option<&'static str> {
    let variable = variable.to_str()?.to_lowercase();
    let prefixes = ["etcd_", "ectd_", "gatehouse_"];
    let rest = prefixes.iter().find_map(|it| variable.strip_prefix(it))?;
    let is_one_of = |words: &[&str]| words.iter().any(|it| value.eq_ignore_ascii_case(it));
    if is_one_of(&["", "false", "0"]) {
        return None;
    }
    // Clients have variables such as `ETCD_CLIENT_CERT_PATH` and `ETCD_CLIENT_CRT_FILE`.
    let flags = table::security_flag_names()
        .filter_map(table::find)
        .filter(|flag| {
            matches!(flag.support, FlagSupportLevel::Supported)
                && (flag.value != FlagValueType::Bool
                    || is_one_of(&["true", "t", "1", "yes", "on"]))
                && (!flag.name.contains("crl") || rest.contains("crl"))
        });
    let names = flags.map(|flag| flag.name).chain(DATA_DIR_NAMES);
    let name = closest(rest, names, CHARACTERS_PER_ERROR)?;
    Some(if DATA_DIR_NAMES.contains(&name) {
        "data-dir"
    } else {
        name
    })
}

/// Reads flag values from the `ETCD_*` environment variables. Returns those values, and also the names of the `ETCD_*`
/// variables that correspond to no flag. As in etcd, a variable with an empty value is treated as unset.
pub(super) fn parse_variables(
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> (Vec<UserSuppliedFlagValue>, Vec<String>) {
    let mut variables: Vec<_> = variables.into_iter().collect();
    variables.sort_unstable();
    let (mut given, mut unknown) = (Vec::new(), Vec::new());
    for (variable, value) in variables {
        let variable = variable.to_string_lossy();
        let Some(rest) = variable.strip_prefix("ETCD_") else {
            continue;
        };
        if value.is_empty() || variable == UNSUPPORTED_ARCH_VARIABLE {
            continue;
        }
        let name = rest.to_lowercase().replace('_', "-");
        let may_be_flag = rest == rest.to_uppercase() && name != "version";
        match table::find(&name).filter(|_| may_be_flag) {
            Some(flag) => {
                let source = FlagValueSource::Variable(variable.into_owned());
                given.push(UserSuppliedFlagValue {
                    flag,
                    name,
                    value,
                    source,
                });
            }
            None => unknown.push(variable.escape_debug().to_string()),
        }
    }
    (given, unknown)
}
