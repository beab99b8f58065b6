//! Lists all mutants of the server, and gives each a name that does not depend on line numbers.

use crate::error::MutantsError;
use crate::sites::{self, Mutation, MutationSite};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use xxhash_rust::xxh3::xxh3_64;

/// Path prefixes of the code that authenticates and authorises.
const AUTH_PATHS: [&str; 13] = [
    "src/api/service/auth.rs",
    "src/api/service/identity.rs",
    "src/api/service/v2/authorise.rs",
    "src/api/service/v2/identify.rs",
    "src/credential/",
    "src/node/root_password.rs",
    "src/node/token/",
    "src/state/auth/",
    "src/state/auth_requirement.rs",
    "src/state/key_permissions.rs",
    "src/state/maintenance_role.rs",
    "src/state/v2/access.rs",
    "src/state/v2/auth.rs",
];

/// Path prefix of the code that reads etcd's data directories, which no simulation runs.
const UNSIMULATED_PATH: &str = "src/storage/snapshot/backup/etcd_dir/";

/// Path prefixes of the other code that is mutated.
const OTHER_PATHS: [&str; 4] = [
    "src/api/service/",
    "src/node/",
    "src/state/",
    "src/storage/",
];

/// Parts of the paths of files that the real server or the simulated one does not contain.
const EXCLUDED_PATHS: [&str; 5] = [
    "/tests/",
    "/tests.rs",
    "/bcrypt_cache.rs",
    "/metrics/process.rs",
    "/snapshot/stored_state.rs",
];

/// Longest piece of code in the name of a mutant, in characters.
const NAME_CODE_MAX: usize = 80;

/// Part of the server for which a score is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CodeArea {
    Auth,
    Other,
    Unsimulated,
}

/// One mechanical change to the server.
#[derive(Clone, Debug)]
pub(crate) struct Mutant {
    /// Number of the mutant's switch, which is its position in the catalogue.
    pub(crate) number: usize,
    /// File, function and change, such as `src/a.rs: login: skip check(user)?;`.
    pub(crate) name: String,
    /// Path of the file, relative to the root of the repository.
    pub(crate) file: String,
    pub(crate) area: CodeArea,
    pub(crate) site: MutationSite,
}

/// Returns the short form of a mutant's name, for command lines.
pub(crate) fn id_of(name: &str) -> String {
    format!("{:08x}", xxh3_64(name.as_bytes()) >> 32)
}

/// Returns the root of the repository that this program was built in.
pub(crate) fn repository_root() -> PathBuf {
    // `cargo run` and `cargo test` set the variable, which stays right if the repository is moved after the build.
    let package = std::env::var_os("CARGO_MANIFEST_DIR");
    let mut root = PathBuf::from(package.unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into()));
    root.pop();
    root.pop();
    root
}

/// Returns the files in the repository at `root` that git does not ignore, in sorted order.
pub(crate) fn repository_files(root: &Path) -> Result<Vec<String>, MutantsError> {
    let arguments = [
        "ls-files",
        "-z",
        "--cached",
        "--others",
        "--exclude-standard",
    ];
    let output = Command::new("git")
        .args(arguments)
        .current_dir(root)
        .output();
    let output = output.map_err(|error| MutantsError::program("git", error))?;
    if !output.status.success() {
        return Err(MutantsError::program(
            "git",
            String::from_utf8_lossy(&output.stderr).trim(),
        ));
    }
    let listing = String::from_utf8_lossy(&output.stdout);
    let existing = listing
        .split('\0')
        .filter(|file| !file.is_empty() && root.join(file).symlink_metadata().is_ok());
    let mut files: Vec<_> = existing.map(str::to_owned).collect();
    files.sort();
    files.dedup();
    Ok(files)
}

/// Returns all mutants of the server at `root`.
pub(crate) fn load(root: &Path) -> Result<Vec<Mutant>, MutantsError> {
    let mut mutants = Vec::new();
    for file in repository_files(root)? {
        let Some(area) = area_of(&file) else { continue };
        let path = root.join(&file);
        let source = fs::read_to_string(&path).map_err(|error| MutantsError::file(&path, error))?;
        add_file(&mut mutants, &file, area, &source).map_err(|error| {
            MutantsError::file(
                &path,
                format!("line {}: {error}", error.span().start().line),
            )
        })?;
    }
    Ok(mutants)
}

fn area_of(file: &str) -> Option<CodeArea> {
    let is_under = |prefixes: &[&str]| prefixes.iter().any(|prefix| file.starts_with(prefix));
    if !file.ends_with(".rs") || EXCLUDED_PATHS.iter().any(|part| file.contains(part)) {
        None
    } else if is_under(&AUTH_PATHS) {
        Some(CodeArea::Auth)
    } else if file.starts_with(UNSIMULATED_PATH) {
        Some(CodeArea::Unsimulated)
    } else {
        is_under(&OTHER_PATHS).then_some(CodeArea::Other)
    }
}

/// Appends the mutants of one file to `mutants`.
pub(crate) fn add_file(
    mutants: &mut Vec<Mutant>,
    file: &str,
    area: CodeArea,
    source: &str,
) -> syn::Result<()> {
    let mut occurrences: BTreeMap<String, usize> = BTreeMap::new();
    for site in sites::find(source)? {
        let verb = match site.mutation {
            Mutation::NeverTrue => "never",
            Mutation::Skip => "skip",
            Mutation::Boundary(_) => "move the boundary of",
            Mutation::DropAnd | Mutation::DropOr => "drop the operand",
            Mutation::DropIncrement(_) => "drop + 1 from",
        };
        let code = on_one_line(&source[site.bytes.clone()]);
        let mut name = format!("{file}: {}: {verb} {code}", site.function);
        let count = occurrences.entry(name.clone()).or_default();
        *count += 1;
        if *count > 1 {
            name = format!("{name} ({count})");
        }
        mutants.push(Mutant {
            number: mutants.len(),
            name,
            file: file.to_owned(),
            area,
            site,
        });
    }
    Ok(())
}

fn on_one_line(code: &str) -> String {
    let code = code
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .replace(" .", ".");
    let start: String = code.chars().take(NAME_CODE_MAX).collect();
    start.trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(source: &str) -> Vec<String> {
        let mut mutants = Vec::new();
        add_file(&mut mutants, "a.rs", CodeArea::Auth, source).unwrap();
        mutants.into_iter().map(|mutant| mutant.name).collect()
    }

    #[test]
    fn names_are_unique_and_do_not_depend_on_layout() {
        let expected = [
            "a.rs: f: skip x.y();",
            "a.rs: f: never z",
            "a.rs: f: skip x.y(); (2)",
        ];
        assert_eq!(names("fn f() { x.y(); if z { x.y(); } }"), expected);
        assert_eq!(
            names("\n\nfn f() {\n x\n  .y();\n if z {\n x.y(); } }"),
            expected
        );
    }

    #[test]
    fn every_listed_path_exists() {
        let files = repository_files(&repository_root()).unwrap();
        let mutated = AUTH_PATHS.iter().chain(&OTHER_PATHS);
        for path in mutated.chain(&EXCLUDED_PATHS).chain(&[UNSIMULATED_PATH]) {
            assert!(files.iter().any(|file| file.contains(path)), "{path}");
        }
    }
}
