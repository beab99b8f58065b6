//! Reads flag values from environment variables, such as `ETCD_DATA_DIR` for `--data-dir`.

use super::value::{FlagValueSource, UserSuppliedFlagValue};
use crate::args::table;
use std::ffi::OsString;

/// Environment variable that lets etcd run on an unsupported architecture. Gatehouse ignores it without a warning.
const UNSUPPORTED_ARCH_VARIABLE: &str = "ETCD_UNSUPPORTED_ARCH";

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
