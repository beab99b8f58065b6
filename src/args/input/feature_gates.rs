//! Expands `--feature-gates`, whose items (such as `InitialCorruptCheck=true`) are aliases of boolean flags.

use super::value::UserSuppliedFlagValue;
use crate::table::find_feature_gate;
use std::ffi::OsString;

/// Replaces each `--feature-gates` value in `given` with ordinary boolean flags. Each feature that the value lists
/// becomes the one flag that has the same effect.
///
/// # Errors
/// Returns a usage error for an unknown feature.
pub(super) fn expand(
    given: Vec<UserSuppliedFlagValue>,
) -> Result<Vec<UserSuppliedFlagValue>, clap::Error> {
    let mut all = Vec::with_capacity(given.len());
    for given in given {
        if given.flag.name != "feature-gates" {
            all.push(given);
            continue;
        }
        let text = given.value.to_string_lossy();
        for part in text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty())
        {
            let (feature, value) = part.split_once('=').unwrap_or((part, ""));
            let Some(flag) = find_feature_gate(feature.trim()) else {
                let part = part.escape_debug();
                return Err(given.to_error(&format!(
                    "invalid value '{part}' for '--feature-gates': there is no such feature"
                )));
            };
            all.push(UserSuppliedFlagValue {
                flag,
                name: format!("feature-gates={}", feature.trim()),
                value: OsString::from(value.trim()),
                source: given.source.clone(),
            });
        }
    }
    Ok(all)
}
