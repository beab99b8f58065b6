//! Finds planted bugs by name. Most are entries in `sim/mutants/bugs`, which only the simulator that `cargo mutate sim`
//! builds can switch on. Every build knows their names, so that it can read the plans and histories that use them.

use super::suggestions::nearest;
use super::{ExpectedBug, Plan};
use gatehouse::planted::{Bug, selects};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::sync::LazyLock;

// Defines `BUG_FILES`, the names and texts of the files. See the build script.
include!(concat!(env!("OUT_DIR"), "/bug_files.rs"));

/// All entries of `sim/mutants/bugs`, whether or not this build contains their bugs.
pub static BUG_ENTRIES: LazyLock<Vec<BugEntry>> = LazyLock::new(|| {
    let parse = |(name, text): &(&str, &str)| match toml::from_str::<BugFile>(text) {
        Ok(file) => file.bug,
        Err(error) => panic!("sim/mutants/bugs/{name}.toml: {error}"),
    };
    BUG_FILES.iter().flat_map(parse).collect()
});

#[derive(Deserialize)]
struct BugFile {
    bug: Vec<BugEntry>,
}

/// The part of an entry that says how the simulator finds its bug.
#[derive(Debug, Deserialize)]
pub struct BugEntry {
    /// Name of the bug, with its variant.
    pub name: String,
    /// The scenarios that show the bug with their first seed.
    pub scenarios: Vec<ShowingScenario>,
    /// Name of the profile whose generated plans show the bug.
    pub profile: String,
}

/// A scenario that shows the bug of an entry.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShowingScenario {
    /// Name of the scenario.
    pub name: String,
    /// As [`ExpectedBug::by`].
    #[serde(default)]
    pub by: Vec<String>,
}

/// Returns the planted bugs that `name` selects: one variant, or all variants of a bug.
///
/// # Errors
/// Fails if no bug has this name, or if this build lacks a selected bug.
pub fn select_bugs(name: &str) -> Result<Vec<Bug>, String> {
    let bugs = Bug::named(name);
    if bugs.iter().any(|bug| bug.slug() == name) {
        return Ok(bugs);
    }
    check_bug_name(name)?;
    match absent_bugs().find(|absent| selects(name, absent)) {
        Some(absent) => Err(format!(
            "this build does not contain the planted bug \"{absent}\"; in a checkout, `cargo mutate sim` builds a \
             simulator with all of them, as in `cargo mutate sim bugs {name}`"
        )),
        None => Ok(bugs),
    }
}

/// Checks that `name` selects a planted bug in some build.
///
/// # Errors
/// The message suggests the most similar name.
pub fn check_bug_name(name: &str) -> Result<(), String> {
    if !Bug::named(name).is_empty() || BUG_ENTRIES.iter().any(|it| selects(name, &it.name)) {
        return Ok(());
    }
    let slugs = Bug::ALL.map(Bug::slug).into_iter().chain(absent_bugs());
    let names =
        BTreeSet::from_iter(slugs.flat_map(|slug| [slug.split('/').next().unwrap_or(slug), slug]));
    Err(format!(
        "there is no planted bug \"{}\"; did you mean \"{}\"? `gatehouse-sim bugs --list` lists them",
        name.escape_debug(),
        nearest(name, names).unwrap_or_default()
    ))
}

/// Returns the names of the planted bugs that this build does not contain.
pub fn absent_bugs() -> impl Iterator<Item = &'static str> {
    let names = BUG_ENTRIES.iter().map(|entry| &*entry.name);
    names.filter(|name| Bug::named(name).is_empty())
}

impl Plan {
    /// Returns the bugs that this plan must show: those in `shows`, and those whose entries name it.
    pub fn expected_bugs(&self) -> Vec<ExpectedBug> {
        let of_entries = BUG_ENTRIES.iter().flat_map(|entry| {
            let own = entry.scenarios.iter().filter(|it| it.name == self.name);
            own.map(|it| ExpectedBug {
                bug: entry.name.clone(),
                by: it.by.clone(),
            })
        });
        self.shows.iter().cloned().chain(of_entries).collect()
    }

    /// Whether this plan must show `bug`.
    pub fn is_expected_to_show(&self, bug: Bug) -> bool {
        (self.expected_bugs().iter()).any(|it| selects(&it.bug, bug.slug()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_name_gets_a_suggestion() {
        for (typed, expected) in [
            ("authn-changepw-toctuo", "authn-changepw-toctou"),
            ("toctou", "authn-changepw-toctou"),
            ("activation", "token-activation-lag"),
            ("API_layer", "check-at-api-layer"),
            ("lag-tokn-activaton", "token-activation-lag"),
            ("nested-txn-unchecked/d", "nested-txn-unchecked/a"),
        ] {
            assert_eq!(
                select_bugs(typed).unwrap_err(),
                format!(
                    "there is no planted bug \"{typed}\"; did you mean \"{expected}\"? `gatehouse-sim bugs --list` lists them"
                )
            );
        }
    }

    #[test]
    fn bug_of_another_build_is_known_but_not_selected() {
        assert_eq!(
            select_bugs("stale-member-check/a"),
            Ok(vec![Bug::StaleMemberCheckA])
        );
        for name in ["stale-member-check", "stale-member-check/b"] {
            assert_eq!(check_bug_name(name), Ok(()));
            let error = select_bugs(name).unwrap_err();
            assert!(
                error.contains(&format!("`cargo mutate sim bugs {name}`")),
                "{error}"
            );
        }
    }

    #[test]
    fn names_are_unique() {
        let entries = BUG_ENTRIES.iter().map(|entry| &*entry.name);
        let names = BTreeSet::from_iter(entries.chain(Bug::ALL.map(Bug::slug)));
        assert_eq!(names.len(), BUG_ENTRIES.len() + Bug::ALL.len());
    }
}
