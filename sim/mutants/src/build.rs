//! Copies the repository, inserts all mutants or all planted bugs into the copy, and builds a program there.

use crate::bugs;
use crate::catalogue::{Mutant, repository_files};
use crate::error::MutantsError;
use crate::sites::insert_switches;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// How to build a program with mutants.
pub(crate) struct BuildRecipe {
    /// Directory of the copy and its build, relative to the repository. It is inside the repository so that the
    /// repository's Cargo configuration applies to it.
    directory: &'static str,
    /// Arguments of `cargo build`, separated by spaces.
    arguments: &'static str,
    /// Name of the Cargo target to run.
    target: &'static str,
}

pub(crate) const SIMULATOR: BuildRecipe = BuildRecipe {
    directory: "target/mutants",
    arguments: "--profile mutants --bin gatehouse-sim",
    target: "gatehouse-sim",
};

/// The simulator with all planted bugs, and without mechanical mutants.
const ALL_BUGS: BuildRecipe = BuildRecipe {
    directory: "target/mutants/bugs",
    arguments: "-p gatehouse-sim -p gatehouse-madsim --features=all-bugs --bin gatehouse-sim",
    target: "gatehouse-sim",
};

/// The tests that start the real server. They mostly wait, so the server is not optimised.
pub(crate) const REAL_TESTS: BuildRecipe = BuildRecipe {
    directory: "target/mutants/real",
    arguments: "-p gatehouse --features real --test it --config profile.dev.package.gatehouse-server.opt-level=0",
    target: "it",
};

/// A program that contains mutants, or that starts a server which contains them.
pub(crate) struct MutatedProgram {
    pub(crate) program: PathBuf,
    /// Names of the mutants that do not compile, and that the program therefore lacks.
    pub(crate) invalid: BTreeSet<String>,
}

/// Builds a program with each of `mutants` that compiles. Only what changed since the last build is compiled again.
pub(crate) fn build(
    root: &Path,
    recipe: &BuildRecipe,
    mutants: &[Mutant],
) -> Result<MutatedProgram, MutantsError> {
    let directory = root.join(recipe.directory);
    let (copy, invalid_file) = (directory.join("source"), directory.join("invalid.txt"));
    let known_invalid = fs::read_to_string(&invalid_file).unwrap_or_default();
    let mut invalid: BTreeSet<String> = known_invalid.lines().map(str::to_owned).collect();
    // The positions of the mutants refer to these contents, which the user may edit during the build.
    let files = read_repository(root)?;
    loop {
        let valid: Vec<_> = mutants
            .iter()
            .filter(|each| !invalid.contains(&each.name))
            .collect();
        write_copy(&files, &copy, &valid)?;
        let errors = match compile(recipe, &copy, &directory)? {
            Ok(program) => return Ok(MutatedProgram { program, invalid }),
            Err(errors) => errors,
        };
        let culprits: Vec<_> = errors
            .iter()
            .flat_map(|error| mutants_in_error(error, &valid))
            .collect();
        if culprits.is_empty() {
            return Err(build_failure(&copy, &errors));
        }
        invalid.extend(culprits.iter().map(|mutant| mutant.name.clone()));
        eprintln!(
            "building again without {} mutants that do not compile",
            invalid.len()
        );
        let lines: String = invalid.iter().flat_map(|name| [name, "\n"]).collect();
        write_if_changed(&invalid_file, lines.as_bytes())?;
    }
}

/// Builds the simulator with all planted bugs, and returns its path.
pub(crate) fn build_with_bugs(root: &Path) -> Result<PathBuf, MutantsError> {
    let (copy, directory) = copy_with_bugs(root)?;
    compile(&ALL_BUGS, &copy, &directory)?.map_err(|errors| build_failure(&copy, &errors))
}

/// Returns the command that runs the simulator's tests with all planted bugs.
pub(crate) fn tests_with_bugs(root: &Path) -> Result<Command, MutantsError> {
    let (copy, directory) = copy_with_bugs(root)?;
    let mut command = cargo(&copy);
    command
        .args([
            "test",
            "-p",
            "gatehouse-sim",
            "-p",
            "gatehouse-madsim",
            "--features=all-bugs",
            "--target-dir",
        ])
        .arg(directory);
    Ok(command)
}

/// Writes a copy of the repository with all planted bugs. Returns its directory, and the one for its build.
fn copy_with_bugs(root: &Path) -> Result<(PathBuf, PathBuf), MutantsError> {
    let mut files = read_repository(root)?;
    let mut texts = BTreeMap::from_iter(files.iter().filter_map(|(name, file)| match file {
        RepositoryFile::Regular(contents) if bugs::is_input(name) => {
            Some((name.clone(), String::from_utf8_lossy(contents).into_owned()))
        }
        _ => None,
    }));
    bugs::plant_all(&mut texts)?;
    files.extend(
        texts
            .into_iter()
            .map(|(name, text)| (name, RepositoryFile::Regular(text.into()))),
    );
    let directory = root.join(ALL_BUGS.directory);
    let copy = directory.join("source");
    write_copy(&files, &copy, &[])?;
    Ok((copy, directory))
}

fn build_failure(copy: &Path, errors: &[Value]) -> MutantsError {
    let messages = String::from_iter(errors.iter().filter_map(|error| error["rendered"].as_str()));
    MutantsError::program(
        "cargo",
        format!("the build in {} failed\n{messages}", copy.display()),
    )
}

fn cargo(directory: &Path) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(directory);
    command
}

enum RepositoryFile {
    Regular(Vec<u8>),
    Link(PathBuf),
}

fn read_repository(root: &Path) -> Result<BTreeMap<String, RepositoryFile>, MutantsError> {
    let read = |name: String| {
        let path = root.join(&name);
        let file = match fs::read_link(&path) {
            Ok(destination) => RepositoryFile::Link(destination),
            Err(_) => RepositoryFile::Regular(
                fs::read(&path).map_err(|error| MutantsError::file(&path, error))?,
            ),
        };
        Ok((name, file))
    };
    let names = repository_files(root)?.into_iter();
    names
        .filter(|name| !name.starts_with(".cargo/"))
        .map(read)
        .collect()
}

/// Makes `copy` a copy of `files`, with the switches of `mutants`.
fn write_copy(
    files: &BTreeMap<String, RepositoryFile>,
    copy: &Path,
    mutants: &[&Mutant],
) -> Result<(), MutantsError> {
    let list = copy.join(".copied");
    for earlier in fs::read_to_string(&list).unwrap_or_default().lines() {
        if !files.contains_key(earlier) {
            // The file may have been removed by an interrupted earlier call.
            let _ = fs::remove_file(copy.join(earlier));
        }
    }
    let names: Vec<&str> = files.keys().map(String::as_str).collect();
    write_if_changed(&list, names.join("\n").as_bytes())?;
    for (name, file) in files {
        let in_file = mutants.iter().filter(|mutant| mutant.file == *name);
        let sites: Vec<_> = in_file
            .map(|mutant| (mutant.number, &mutant.site))
            .collect();
        let path = copy.join(name);
        match file {
            RepositoryFile::Link(destination) => write_link(&path, destination)?,
            RepositoryFile::Regular(contents) if sites.is_empty() => {
                write_if_changed(&path, contents)?
            }
            RepositoryFile::Regular(contents) => {
                let mutated = insert_switches(&String::from_utf8_lossy(contents), &sites);
                write_if_changed(&path, mutated.as_bytes())?;
            }
        }
    }
    Ok(())
}

/// Writes a file unless it has these contents already, so that Cargo sees no change.
fn write_if_changed(path: &Path, contents: &[u8]) -> Result<(), MutantsError> {
    if fs::read(path).is_ok_and(|present| present == contents) {
        return Ok(());
    }
    create_with_folder(path, || fs::write(path, contents))
}

fn write_link(path: &Path, destination: &Path) -> Result<(), MutantsError> {
    if fs::read_link(path).is_ok_and(|present| present == destination) {
        return Ok(());
    }
    // Usually there is nothing to remove.
    let _ = fs::remove_file(path);
    create_with_folder(path, || std::os::unix::fs::symlink(destination, path))
}

/// Creates the folder of `path`, and then calls `create`, which creates `path` itself.
fn create_with_folder(
    path: &Path,
    create: impl FnOnce() -> std::io::Result<()>,
) -> Result<(), MutantsError> {
    let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
    folder
        .and_then(|()| create())
        .map_err(|error| MutantsError::file(path, error))
}

/// Runs Cargo in `copy`. Returns the path of the program, or the compiler's errors.
fn compile(
    recipe: &BuildRecipe,
    copy: &Path,
    target: &Path,
) -> Result<Result<PathBuf, Vec<Value>>, MutantsError> {
    let output = cargo(copy)
        .args(["build", "--message-format", "json"])
        .args(recipe.arguments.split(' '))
        .arg("--target-dir")
        .arg(target)
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| MutantsError::program("cargo", error))?;
    let lines = String::from_utf8_lossy(&output.stdout);
    let records: Vec<Value> = lines
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect();
    let program = records
        .iter()
        .filter(|record| output.status.success() && record["target"]["name"] == recipe.target)
        .find_map(|record| record["executable"].as_str().map(PathBuf::from));
    let errors = records
        .into_iter()
        .map(|mut record| record["message"].take())
        .filter(|message| message["level"] == "error");
    Ok(program.ok_or_else(|| errors.collect()))
}

/// Returns the mutants that cause a compiler error. Usually these are on the lines that the error or its notes point to.
fn mutants_in_error<'a>(error: &Value, mutants: &[&'a Mutant]) -> Vec<&'a Mutant> {
    let elements = |value: &'_ Value| value.as_array().cloned().unwrap_or_default();
    let mut spans = elements(&error["spans"]);
    for note in elements(&error["children"]) {
        spans.extend(elements(&note["spans"]));
    }
    // If a skipped statement consumes a variable, that variable lives to the end of its scope, and so do its borrows.
    // The error then names the variable, but points to other lines.
    let mut labels = spans
        .iter()
        .filter_map(|span| Some((span, span["label"].as_str()?)));
    let dropped = labels.find_map(|(span, label)| {
        Some((
            span,
            label.split_once("` is dropped")?.0.rsplit_once('`')?.1,
        ))
    });
    if let Some((span, variable)) = dropped {
        let statement = format!(": skip {variable}.");
        let consumes = |mutant: &&Mutant| {
            span["file_name"] == mutant.file.as_str() && mutant.name.contains(&statement)
        };
        return mutants.iter().copied().filter(consumes).collect();
    }
    spans.retain(|span| {
        !span["label"]
            .as_str()
            .is_some_and(|it| it.ends_with("` declared here"))
    });
    // The primary span is where the error shows, and the others are its cause.
    if spans.iter().any(|span| span["is_primary"] == false) {
        spans.retain(|span| span["is_primary"] == false);
    }
    let lines_in_file_of = |mutant: &Mutant| {
        let spans = spans
            .iter()
            .filter(|span| span["file_name"] == mutant.file.as_str());
        BTreeSet::from_iter(
            spans.filter_map(|span| usize::try_from(span["line_start"].as_u64()?).ok()),
        )
    };
    let is_named = |mutant: &&Mutant| lines_in_file_of(mutant).contains(&mutant.site.line);
    // If a skipped statement assigns to a variable, the borrows of its earlier value last until its next use.
    let is_skipped_between = |mutant: &&Mutant| {
        let (lines, line) = (lines_in_file_of(mutant), Some(&mutant.site.line));
        mutant.name.contains(": skip ") && (lines.first()..lines.last()).contains(&line)
    };
    let named = Vec::from_iter(mutants.iter().copied().filter(is_named));
    match named.is_empty() {
        true => mutants.iter().copied().filter(is_skipped_between).collect(),
        false => named,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::{CodeArea, add_file};

    /// Creates a repository whose program prints the result of `sum`, with the mutant in its argument switched on.
    fn repository(library: &str) -> (tempfile::TempDir, Vec<Mutant>) {
        let root = tempfile::tempdir().unwrap();
        let manifest = "[package]\nname = 'gatehouse-sim'\nedition = '2024'\n[workspace]\n[profile.mutants]\ninherits = 'dev'";
        let main = "mod sum; mod mutant { pub fn is_active(n: usize) -> bool { std::env::args().any(|a| a == n.to_string()) } }
                    fn main() { print!(\"{}\", sum::sum()); }";
        for (file, text) in [
            ("Cargo.toml", manifest),
            (".gitignore", "target"),
            ("src/main.rs", main),
            ("src/sum.rs", library),
        ] {
            write_if_changed(&root.path().join(file), text.as_bytes()).unwrap();
        }
        assert!(
            Command::new("git")
                .args(["init", "-q"])
                .current_dir(&root)
                .status()
                .unwrap()
                .success()
        );
        let mut mutants = Vec::new();
        add_file(&mut mutants, "src/sum.rs", CodeArea::Auth, library).unwrap();
        (root, mutants)
    }

    #[test]
    fn one_build_contains_every_mutant_that_compiles() {
        let (root, mutants) = repository(
            "pub fn sum() -> u8 {\nlet zero;\nzero = 0;\nlet mut n = zero;\nn += 1;\nif n == 1 { n + 2 } else { 9 } }",
        );
        let built = build(root.path(), &SIMULATOR, &mutants).unwrap();
        assert_eq!(
            Vec::from_iter(&built.invalid),
            ["src/sum.rs: sum: skip zero = 0;"]
        );
        let output = |mutant| {
            Command::new(&built.program)
                .arg(mutant)
                .output()
                .unwrap()
                .stdout
        };
        assert_eq!(["none", "1", "2"].map(output), [b"3", b"9", b"9"]);
    }

    #[test]
    fn mutant_that_extends_a_borrow_is_left_out_alone() {
        let (root, mutants) = repository(
            "pub fn sum() -> u8 {\nlet mut list = vec![1, 2];\nlet all = list.drain(..);\nall.count();\nlist.push(3);\nlist[0] }",
        );
        let built = build(root.path(), &SIMULATOR, &mutants).unwrap();
        assert_eq!(
            Vec::from_iter(&built.invalid),
            ["src/sum.rs: sum: skip all.count();"]
        );
    }

    #[test]
    fn mutant_that_keeps_an_old_borrow_is_left_out_alone() {
        let (root, mutants) = repository(
            "pub fn sum() -> u8 {\nlet mut list = if true { vec![1] } else { vec![] };\nlet mut first = list.first();\n\
             let _ = std::mem::take(&mut list);\nfirst = list.first();\nfirst.map_or(0, |it| *it) }",
        );
        let built = build(root.path(), &SIMULATOR, &mutants).unwrap();
        assert_eq!(
            Vec::from_iter(&built.invalid),
            ["src/sum.rs: sum: skip first = list.first();"]
        );
    }

    #[test]
    fn compiler_error_that_no_mutant_causes_is_reported() {
        let (root, mutants) = repository("pub fn sum() -> u8 { missing() }");
        let error = build(root.path(), &SIMULATOR, &mutants)
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("cannot find function `missing`"), "{error}");
    }
}
