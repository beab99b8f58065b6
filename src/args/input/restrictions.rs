//! Rejects input in which a flag that restricts access or selects the data would be ignored. etcd starts with it, and
//! leaves the port open or serves an empty store.

use super::value::{FlagValueSource, UserSuppliedFlagValue};
use crate::table::FlagValueType;
use crate::usage::usage_error;

/// The flags that restrict or record access.
const REQUIREMENTS: [&str; 15] = [
    "audit-log",
    "host-whitelist",
    "max-staleness",
    "tls-min-version",
    "cipher-suites",
    "client-crl-file",
    "peer-crl-file",
    "client-cert-auth",
    "trusted-ca-file",
    "client-cert-allowed-cn",
    "client-cert-allowed-hostname",
    "peer-client-cert-auth",
    "peer-trusted-ca-file",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
];

/// Checks that the configuration `file` also sets each such flag among the values that it makes the server ignore.
pub(super) fn check_ignored<'a>(
    mut ignored: impl Iterator<Item = &'a UserSuppliedFlagValue>,
    file: &[UserSuppliedFlagValue],
) -> Result<(), clap::Error> {
    let lost = ignored.find(|given| {
        let name = given.flag.name;
        // The image and the package always set the variable for the data directory.
        let selects_data = name == "force-new-cluster"
            || name == "data-dir" && matches!(given.source, FlagValueSource::CommandLine);
        (selects_data || REQUIREMENTS.contains(&name)) && is_on(given) && !sets(file, name)
    });
    lost.map_or(Ok(()), |given| {
        let advice = if given.flag.name == "data-dir" {
            "remove it if the member has run with this file, or else set it in the file"
        } else {
            "set it in that file, or remove it"
        };
        Err(usage_error(format!(
            "{} would be ignored, because a configuration file is given: {advice}",
            given.label()
        )))
    })
}

fn sets(values: &[UserSuppliedFlagValue], name: &str) -> bool {
    values.iter().any(|it| it.flag.name == name && is_on(it))
}

fn is_on(given: &UserSuppliedFlagValue) -> bool {
    let off: &[&str] = match given.flag.value == FlagValueType::Bool {
        true => &["", "0", "f", "false"],
        false => &[""],
    };
    !off.iter().any(|it| given.value.eq_ignore_ascii_case(it))
}
