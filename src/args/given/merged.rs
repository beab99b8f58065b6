//! Merges flag values from several sources into one effective value per flag.

use super::gates;
use super::value::Given;
use crate::args::error::ArgsError;
use crate::args::table::{Flag, Here, Value};
use crate::args::usage::wrong;
use std::collections::BTreeMap;

/// The effective value of each flag, keyed by flag name.
#[derive(Debug)]
pub(crate) struct Merged(BTreeMap<&'static str, Given>);

impl Merged {
    /// Merges the sources. A later source overrides an earlier one, and within a source the last value wins.
    ///
    /// # Errors
    /// Returns a usage error if one source sets a flag under two different names, or names an unknown feature.
    pub(super) fn new(
        sources: impl IntoIterator<Item = Vec<Given>>,
    ) -> Result<Merged, clap::Error> {
        let mut merged = BTreeMap::new();
        for source in sources {
            let mut here: BTreeMap<&'static str, Given> = BTreeMap::new();
            for given in gates::taken_apart(source)? {
                if let Some(other) = here.get(given.flag.name)
                    && other.name != given.name
                {
                    let (one, two) = (other.label(), given.label());
                    return Err(
                        given.refused(&format!("{one} and {two} are the same: give one of them"))
                    );
                }
                here.insert(given.flag.name, given);
            }
            merged.extend(here);
        }
        Ok(Merged(merged))
    }

    /// Returns the effective value of the flag `name`.
    pub(super) fn get(&self, name: &str) -> Option<&Given> {
        self.0.get(name)
    }

    /// Converts a validation error to a usage error that also names the source of the flag's value.
    pub(crate) fn misfit(&self, error: &ArgsError) -> clap::Error {
        let text = error.to_string();
        match self.get(error.flag()) {
            Some(given) => given.refused(&text),
            None => wrong(text),
        }
    }

    /// Returns the values of the supported flags. As in etcd, an empty string counts as unset, except for `--name` and
    /// `--initial-cluster-token`.
    pub(super) fn works(&self) -> impl Iterator<Item = &Given> {
        let is_text = |value| matches!(value, Value::Text | Value::Urls | Value::List);
        let is_meant = |name: &str| ["name", "initial-cluster-token"].contains(&name);
        let says = move |given: &&Given| {
            !given.value.is_empty() || !is_text(given.flag.value) || is_meant(given.flag.name)
        };
        self.0
            .values()
            .filter(|given| matches!(given.flag.here, Here::Works))
            .filter(says)
    }

    /// Returns a description of each flag that was given but has no effect, with the reason.
    ///
    /// # Errors
    /// Returns a usage error if an unsupported flag must not be ignored, or if a value is invalid.
    pub(super) fn without_effect(&self) -> Result<Vec<String>, clap::Error> {
        let mut found = Vec::new();
        for given in self.0.values() {
            let Flag { value, here, .. } = given.flag;
            let (Here::Idle { same, .. } | Here::Refused { same, .. }) = here else {
                continue;
            };
            let normal = value.normal(&given.value.to_string_lossy());
            let normal = normal.map_err(|reason| {
                given.refused(&format!("invalid value for '--{}': {reason}", given.name))
            })?;
            if value.is_one_of(&normal, same) {
                continue;
            }
            match here {
                Here::Refused { instead, .. } => {
                    return Err(
                        given.refused(&format!("'--{}' is not supported: {instead}", given.name))
                    );
                }
                Here::Idle { why, .. } => found.push(format!("{} ({why})", given.label())),
                Here::Works | Here::As(_) => {}
            }
        }
        Ok(found)
    }
}
