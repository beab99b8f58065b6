//! Rejects input in which a flag that requires certificates would be ignored. etcd starts with it, and leaves the port open.

use super::value::UserSuppliedFlagValue;
use crate::args::usage::usage_error;

/// The flags that require certificates.
const REQUIREMENTS: [&str; 8] = [
    "client-cert-auth",
    "trusted-ca-file",
    "client-cert-allowed-cn",
    "client-cert-allowed-hostname",
    "peer-client-cert-auth",
    "peer-trusted-ca-file",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
];

/// The flags that revoke certificates. They are not matched against typos, because `ETCD_PEER_CRT_FILE` would match.
const REVOCATIONS: [&str; 2] = ["client-crl-file", "peer-crl-file"];

/// Maximum edit distance at which an unknown variable counts as a misspelt one.
const TYPOS_MAX: usize = 2;

/// Checks that the configuration `file` also sets each such flag among the values that it makes the server ignore.
pub(super) fn check_ignored<'a>(
    mut ignored: impl Iterator<Item = &'a UserSuppliedFlagValue>,
    file: &[UserSuppliedFlagValue],
) -> Result<(), clap::Error> {
    let lost = ignored.find(|given| {
        let name = given.flag.name;
        (REQUIREMENTS.contains(&name) || REVOCATIONS.contains(&name))
            && is_on(given)
            && !sets(file, name)
    });
    lost.map_or(Ok(()), |given| {
        Err(usage_error(format!(
            "{} would be ignored, because a configuration file is given: set it in that file, or remove it",
            given.label()
        )))
    })
}

/// Checks that no `unknown` variable is a misspelling of such a flag that is missing from `given`.
pub(super) fn check_unknown(
    unknown: &[String],
    given: [&[UserSuppliedFlagValue]; 2],
) -> Result<(), clap::Error> {
    for variable in unknown {
        for name in REQUIREMENTS {
            let known = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
            if strsim::osa_distance(&variable.to_uppercase(), &known) <= TYPOS_MAX
                && !given.iter().any(|values| sets(values, name))
            {
                return Err(usage_error(format!(
                    "unknown variable {variable} looks like a security setting: did you mean {known}?"
                )));
            }
        }
    }
    Ok(())
}

fn sets(values: &[UserSuppliedFlagValue], name: &str) -> bool {
    values.iter().any(|it| it.flag.name == name && is_on(it))
}

fn is_on(given: &UserSuppliedFlagValue) -> bool {
    let off = ["", "0", "f", "false"];
    !off.iter().any(|it| given.value.eq_ignore_ascii_case(it))
}
