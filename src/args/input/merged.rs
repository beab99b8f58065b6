//! Merges flag values from several sources into one effective value per flag.

use super::feature_gates;
use super::value::UserSuppliedFlagValue;
use crate::error::ArgsError;
use crate::table::{FlagDefinition, FlagSupportLevel, FlagValueType};
use crate::usage::usage_error;
use std::collections::BTreeMap;

/// The value that applies to each flag after all sources, such as the command line and the environment, have been
/// merged. The map is keyed by flag name.
#[derive(Debug)]
pub struct MergedFlagValues(BTreeMap<&'static str, UserSuppliedFlagValue>);

impl MergedFlagValues {
    /// Merges the flag values from several `sources`, such as the environment and the command line. A later source
    /// overrides an earlier one. If one source sets a flag several times, the last value wins.
    ///
    /// # Errors
    /// Returns a usage error if one source sets the same flag under two different names. Also returns one if
    /// `--feature-gates` names an unknown feature.
    pub(super) fn new(
        sources: impl IntoIterator<Item = Vec<UserSuppliedFlagValue>>,
    ) -> Result<MergedFlagValues, clap::Error> {
        let mut merged = BTreeMap::new();
        for source in sources {
            let mut from_source: BTreeMap<&'static str, UserSuppliedFlagValue> = BTreeMap::new();
            for given in feature_gates::expand(source)? {
                if let Some(other) = from_source.get(given.flag.name)
                    && other.name != given.name
                {
                    let (one, two) = (other.label(), given.label());
                    return Err(given.to_error(&format!(
                        "{one} and {two} are the same flag: give only one of them"
                    )));
                }
                from_source.insert(given.flag.name, given);
            }
            merged.extend(from_source);
        }
        Ok(MergedFlagValues(merged))
    }

    /// Returns the value that applies to the flag `name` after all sources have been merged.
    pub(super) fn get(&self, name: &str) -> Option<&UserSuppliedFlagValue> {
        self.0.get(name)
    }

    /// Converts the error about an invalid flag into a clap usage error. The message is extended with the place that
    /// the flag's value came from, such as an environment variable.
    pub fn to_usage_error(&self, error: &ArgsError) -> clap::Error {
        let text = error.to_string();
        match self.get(error.flag()) {
            Some(given) => given.to_error(&text),
            None => usage_error(text),
        }
    }

    /// Returns the values that were given for the flags that Gatehouse supports. As in etcd, a flag that is set to the
    /// empty string counts as not given, so it is left out. The two exceptions are `--name` and
    /// `--initial-cluster-token`.
    pub fn supported_values(&self) -> impl Iterator<Item = &UserSuppliedFlagValue> {
        let is_text = |value| {
            matches!(
                value,
                FlagValueType::Text | FlagValueType::Urls | FlagValueType::List
            )
        };
        let may_be_empty = |name: &str| ["name", "initial-cluster-token"].contains(&name);
        let is_set = move |given: &&UserSuppliedFlagValue| {
            !given.value.is_empty() || !is_text(given.flag.value) || may_be_empty(given.flag.name)
        };
        let selects_default = |given: &&UserSuppliedFlagValue| {
            let value = given.flag.value.normalise(&given.value.to_string_lossy());
            given.flag.zero_is_default
                && (given.value == "0" || value.is_ok_and(|value| value == "0ns"))
        };
        self.0
            .values()
            .filter(|given| matches!(given.flag.support, FlagSupportLevel::Supported))
            .filter(move |given| is_set(given) && !selects_default(given))
    }

    /// Returns a description of each flag that the user gave but that Gatehouse ignores. Each description names the
    /// flag and says why the flag has no effect.
    ///
    /// # Errors
    /// Returns a usage error if a value is invalid, or if a flag is unsupported and would be unsafe to ignore.
    pub(super) fn ignored_flags(&self) -> Result<Vec<String>, clap::Error> {
        let mut found = Vec::new();
        if let Some(given) = self
            .get("auth-token")
            .filter(|given| given.value.is_empty())
        {
            let why = "it is empty; unlike in etcd, users can still log in with a password";
            found.push(format!("{} ({why})", given.label()));
        }
        for given in self.0.values() {
            let FlagDefinition { value, support, .. } = given.flag;
            let (FlagSupportLevel::Ignored {
                neutral_values: same,
                ..
            }
            | FlagSupportLevel::Rejected {
                neutral_values: same,
                ..
            }) = support
            else {
                continue;
            };
            let normalised = value.normalise(&given.value.to_string_lossy());
            let normalised = normalised.map_err(|reason| {
                given.to_error(&format!("invalid value for '--{}': {reason}", given.name))
            })?;
            if value.is_one_of(&normalised, same) {
                continue;
            }
            match support {
                FlagSupportLevel::Rejected { instead, .. } => {
                    return Err(
                        given.to_error(&format!("'--{}' is not supported: {instead}", given.name))
                    );
                }
                FlagSupportLevel::Ignored { reason: why, .. } => {
                    found.push(format!("{} ({why})", given.label()))
                }
                FlagSupportLevel::Supported | FlagSupportLevel::AliasOf(_) => {}
            }
        }
        Ok(found)
    }
}
