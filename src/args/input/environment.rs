//! Reads flag values from environment variables, such as `ETCD_DATA_DIR` for `--data-dir`.

use super::value::{FlagValueSource, UserSuppliedFlagValue};
use crate::args::similar_names::{DATA_DIR_NAMES, closest};
use crate::args::table::{self, FlagSupportLevel};
use std::ffi::OsString;

/// Environment variable that lets etcd run on an unsupported architecture. Gatehouse ignores it without a warning.
const UNSUPPORTED_ARCH_VARIABLE: &str = "ETCD_UNSUPPORTED_ARCH";

/// Characters per tolerated typo in the name of a variable. Other programs have many variables that begin with `ETCD_`.
const CHARACTERS_PER_ERROR: usize = 6;

/// Returns an error message if a variable nearly names the data directory or a security setting for which `is_set` is false.
pub(super) fn find_misspelt(
    variables: &[(OsString, OsString)],
    is_set: impl Fn(&str) -> bool,
) -> Option<String> {
    let is_supported = |name: &&str| {
        table::find(name).is_some_and(|flag| matches!(flag.support, FlagSupportLevel::Supported))
    };
    variables.iter().find_map(|(variable, value)| {
        let is_off = ["", "false", "0"].iter().any(|off| value.eq_ignore_ascii_case(off));
        let (variable, lower) = (variable.to_str()?, variable.to_str()?.to_lowercase());
        let rest = ["etcd_", "ectd_", "gatehouse_"].iter().find_map(|it| lower.strip_prefix(it))?;
        let is_known = parse_variables([(variable.into(), value.clone())]).0.len() == 1;
        let names = table::security_flag_names().filter(is_supported).chain(DATA_DIR_NAMES);
        let name = closest(rest, names, CHARACTERS_PER_ERROR)?;
        let name = if DATA_DIR_NAMES.contains(&name) { "data-dir" } else { table::find(name)?.name };
        (!is_off && !is_known && !is_set(name)).then(|| {
            format!(
                "the variable {} does not set --{name}: rename it to ETCD_{}, or unset it if the member has run without \
                 that setting and should continue so",
                variable.escape_debug(),
                name.to_uppercase().replace('-', "_")
            )
        })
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
