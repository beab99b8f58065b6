//! Saves minimised plans, each in its own file. A plan never overwrites a different plan of the same name.

use super::file_error::at;
use gatehouse_sim::plan::{Plan, read, text};
use gatehouse_sim::run::COMMIT;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// Maximum length of a comment line in a saved plan, in characters.
const COMMENT_WIDTH: usize = 118;

/// Directory and name under which a plan can be saved.
pub(crate) struct Place {
    /// Directory for the plan. It is created only if its parent exists, since a missing parent means that there is no
    /// source tree.
    pub(crate) directory: PathBuf,
    /// Preferred name of the plan. A number is appended if another plan already has this name.
    pub(crate) name: String,
}

/// Saves `plan` to the first of `places` that works, renames the plan to match its file, and returns the file's path.
/// `origin` describes where the plan came from, for the header comment.
///
/// # Errors
/// Returns an error that lists the failure of each destination if none of them works.
pub(crate) fn keep(plan: &mut Plan, origin: &str, places: &[Place]) -> io::Result<PathBuf> {
    let mut problems = Vec::new();
    for place in places {
        match keep_in(plan, origin, place) {
            Ok(file) => return Ok(file),
            Err(problem) => problems.push(problem.to_string()),
        }
    }
    Err(io::Error::other(problems.join("; ")))
}

fn keep_in(plan: &mut Plan, origin: &str, place: &Place) -> io::Result<PathBuf> {
    let Place { directory, name } = place;
    if let Err(error) = fs::create_dir(directory)
        && !directory.is_dir()
    {
        return Err(at(directory)(error));
    }
    plan.name.clone_from(name);
    let mut number = 1;
    loop {
        let file = directory.join(format!("{}.toml", plan.name));
        match File::create_new(&file) {
            Ok(new) => {
                write(new, &file, &commented(plan, origin))?;
                return Ok(file);
            }
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(at(&file)(error));
            }
            Err(_) if read(&file).is_ok_and(|older| older == *plan) => return Ok(file),
            Err(_) => {}
        }
        number += 1;
        plan.name = format!("{name}-{number}");
    }
}

/// Writes `text` to the new file, and removes the file on failure. A truncated plan would be loaded as a scenario.
fn write(mut new: File, file: &Path, text: &str) -> io::Result<()> {
    new.write_all(text.as_bytes()).map_err(|error| {
        // The write error is the one to report, so a failed removal is ignored.
        let _ = fs::remove_file(file);
        at(file)(error)
    })
}

/// Returns the plan as TOML, preceded by a comment with its origin and its failure.
fn commented(plan: &Plan, origin: &str) -> String {
    let commit = COMMIT.map(|commit| format!(", commit {commit}"));
    let story = format!(
        "{origin}{}, and made smaller. {}",
        commit.unwrap_or_default(),
        plan.why
    );
    let mut lines = String::new();
    let mut line = String::from("#");
    for word in story.split_whitespace() {
        if line.len() + word.len() >= COMMENT_WIDTH {
            let _ = writeln!(lines, "{line}");
            line = String::from("#");
        }
        let _ = write!(line, " {word}");
    }
    format!("{lines}{line}\n{}", text(plan))
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_sim::fuzz::{self, Profile};

    fn place(directory: &Path) -> Place {
        Place {
            directory: directory.to_owned(),
            name: "find".to_owned(),
        }
    }

    #[test]
    fn no_plan_takes_the_place_of_another() {
        let directory = tempfile::tempdir().unwrap();
        let found = directory.path().join("found");
        let drawn = |seed| fuzz::plan(Profile::ALL[0], seed);
        for (seed, name) in [(1, "find"), (2, "find-2"), (1, "find"), (2, "find-2")] {
            let mut plan = drawn(seed);
            let file = keep(&mut plan, "Drawn", &[place(&found)]).unwrap();
            assert_eq!(file, found.join(format!("{name}.toml")));
            assert_eq!(plan.name, name);
            assert_eq!(read(&file).unwrap(), plan);
        }
        assert_eq!(fs::read_dir(&found).unwrap().count(), 2);
    }

    #[test]
    fn a_plan_that_cannot_be_kept_goes_elsewhere() {
        let directory = tempfile::tempdir().unwrap();
        let gone = directory.path().join("no-source-tree/found");
        let no_directory = directory.path().join("file");
        fs::write(&no_directory, "").unwrap();
        let mut plan = fuzz::plan(Profile::ALL[0], 1);
        let places = [place(&gone), place(&no_directory), place(directory.path())];
        let file = keep(&mut plan, "Drawn", &places).unwrap();
        assert_eq!(file, directory.path().join("find.toml"));
        let error = keep(&mut plan, "Drawn", &places[..2]).unwrap_err();
        for path in [&gone, &no_directory] {
            let start = format!("{}: ", path.display());
            assert!(error.to_string().contains(&start), "{error}");
        }
    }
}
