//! Reads the lists of equivalent mutants: those with which the server still keeps every promise of its manual.

use crate::catalogue::{Mutant, repository_files};
use crate::error::MutantsError;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Folder of the lists, relative to the repository. It has one TOML file for each part of the server.
const FOLDER: &str = "sim/mutants/equivalent/";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EquivalentsFile {
    #[serde(default)]
    equivalent: Vec<EquivalentMutants>,
}

/// Mutants that are equivalent for the same reason.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EquivalentMutants {
    reason: String,
    mutants: Vec<String>,
}

/// Returns the names of the equivalent mutants.
///
/// # Errors
/// Returns an error if an entry has no reason, or names a mutant that is not in `mutants`.
pub(crate) fn load(root: &Path, mutants: &[Mutant]) -> Result<BTreeSet<String>, MutantsError> {
    let mut names = BTreeSet::new();
    for file in repository_files(root)? {
        if file.starts_with(FOLDER) && file.ends_with(".toml") {
            let path = root.join(file);
            let text =
                fs::read_to_string(&path).map_err(|error| MutantsError::file(&path, error))?;
            names.extend(
                parse(&text, mutants).map_err(|problem| MutantsError::file(&path, problem))?,
            );
        }
    }
    Ok(names)
}

fn parse(text: &str, mutants: &[Mutant]) -> Result<BTreeSet<String>, String> {
    let file: EquivalentsFile = toml::from_str(text).map_err(|error| error.to_string())?;
    let mut names = BTreeSet::new();
    for entry in file.equivalent {
        for name in entry.mutants {
            if entry.reason.trim().is_empty() {
                return Err(format!("the entry for `{name}` has no reason"));
            }
            if !mutants.iter().any(|mutant| mutant.name == name) {
                return Err(format!(
                    "the mutant `{name}` does not exist; `cargo mutate list` prints the current names"
                ));
            }
            names.insert(name);
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::{self, CodeArea, add_file};

    #[test]
    fn list_in_the_repository_names_only_existing_mutants() {
        let root = catalogue::repository_root();
        let names =
            load(&root, &catalogue::load(&root).unwrap()).map_err(|error| error.to_string());
        assert!(!names.unwrap().is_empty());
    }

    #[test]
    fn entry_needs_a_reason_and_an_existing_mutant() {
        let mut mutants = Vec::new();
        add_file(&mut mutants, "a.rs", CodeArea::Auth, "fn f() { g(); }").unwrap();
        let entry = |reason, name| {
            parse(
                &format!("[[equivalent]]\nreason = '{reason}'\nmutants = ['{name}']"),
                &mutants,
            )
        };
        assert_eq!(entry("g is empty", "a.rs: f: skip g();").unwrap().len(), 1);
        assert!(
            entry(" ", "a.rs: f: skip g();")
                .unwrap_err()
                .contains("has no reason")
        );
        assert!(
            entry("h is empty", "a.rs: f: skip h();")
                .unwrap_err()
                .contains("does not exist")
        );
    }
}
