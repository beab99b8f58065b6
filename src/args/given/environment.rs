//! Reads flag values from environment variables, such as `ETCD_DATA_DIR` for `--data-dir`.

use super::value::{Given, Source};
use crate::args::table;
use std::ffi::OsString;

/// Variable that lets etcd run on an unsupported architecture. It is ignored without a warning.
const UNSUPPORTED: &str = "ETCD_UNSUPPORTED_ARCH";

/// Returns the flag values from `ETCD_*` variables, and the names of those variables that match no flag. As in etcd, an
/// empty variable counts as unset.
pub(super) fn given(
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> (Vec<Given>, Vec<String>) {
    let mut variables: Vec<_> = variables.into_iter().collect();
    variables.sort_unstable();
    let (mut given, mut strangers) = (Vec::new(), Vec::new());
    for (variable, value) in variables {
        let variable = variable.to_string_lossy();
        let Some(rest) = variable.strip_prefix("ETCD_") else {
            continue;
        };
        if value.is_empty() || variable == UNSUPPORTED {
            continue;
        }
        let name = rest.to_lowercase().replace('_', "-");
        let is_one = rest == rest.to_uppercase() && name != "version";
        match table::find(&name).filter(|_| is_one) {
            Some(flag) => {
                let source = Source::Variable(variable.into_owned());
                given.push(Given {
                    flag,
                    name,
                    value,
                    source,
                });
            }
            None => strangers.push(variable.escape_debug().to_string()),
        }
    }
    (given, strangers)
}
