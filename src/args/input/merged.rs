//! Merges flag values from several sources into one effective value per flag.

use super::feature_gates;
use super::value::FlagInput;
use crate::args::error::ArgsError;
use crate::args::table::{FlagDefinition, FlagSupport, FlagType};
use crate::args::usage::usage_error;
use std::collections::BTreeMap;

/// The effective value of each flag, keyed by flag name.
#[derive(Debug)]
pub(crate) struct MergedFlags(BTreeMap<&'static str, FlagInput>);

impl MergedFlags {
    /// Merges the flag values from `sources`, such as the environment and the command line. A later source overrides an
    /// earlier one, and within a source the last value wins.
    ///
    /// # Errors
    /// Returns a usage error if one source sets a flag under two different names, or names an unknown feature.
    pub(super) fn new(
        sources: impl IntoIterator<Item = Vec<FlagInput>>,
    ) -> Result<MergedFlags, clap::Error> {
        let mut merged = BTreeMap::new();
        for source in sources {
            let mut from_source: BTreeMap<&'static str, FlagInput> = BTreeMap::new();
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
        Ok(MergedFlags(merged))
    }

    /// Returns the effective value of the flag `name`.
    pub(super) fn get(&self, name: &str) -> Option<&FlagInput> {
        self.0.get(name)
    }

    /// Converts a validation error to a usage error that also names the source of the flag's value.
    pub(crate) fn to_usage_error(&self, error: &ArgsError) -> clap::Error {
        let text = error.to_string();
        match self.get(error.flag()) {
            Some(given) => given.to_error(&text),
            None => usage_error(text),
        }
    }

    /// Returns the values of the supported flags. As in etcd, an empty string counts as unset, except for `--name` and
    /// `--initial-cluster-token`.
    pub(super) fn supported_values(&self) -> impl Iterator<Item = &FlagInput> {
        let is_text = |value| matches!(value, FlagType::Text | FlagType::Urls | FlagType::List);
        let may_be_empty = |name: &str| ["name", "initial-cluster-token"].contains(&name);
        let is_set = move |given: &&FlagInput| {
            !given.value.is_empty() || !is_text(given.flag.value) || may_be_empty(given.flag.name)
        };
        self.0
            .values()
            .filter(|given| matches!(given.flag.support, FlagSupport::Supported))
            .filter(is_set)
    }

    /// Returns a description of each flag that was given but has no effect, with the reason.
    ///
    /// # Errors
    /// Returns a usage error if a value is invalid, or if a flag is unsupported and would be unsafe to ignore.
    pub(super) fn ignored_flags(&self) -> Result<Vec<String>, clap::Error> {
        let mut found = Vec::new();
        for given in self.0.values() {
            let FlagDefinition { value, support, .. } = given.flag;
            let (FlagSupport::Ignored {
                neutral_values: same,
                ..
            }
            | FlagSupport::Rejected {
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
                FlagSupport::Rejected { instead, .. } => {
                    return Err(
                        given.to_error(&format!("'--{}' is not supported: {instead}", given.name))
                    );
                }
                FlagSupport::Ignored { reason: why, .. } => {
                    found.push(format!("{} ({why})", given.label()))
                }
                FlagSupport::Supported | FlagSupport::AliasOf(_) => {}
            }
        }
        Ok(found)
    }
}
