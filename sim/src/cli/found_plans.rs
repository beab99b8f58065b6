//! Saves minimised plans, each in its own file. A plan never overwrites a different plan of the same name.

use gatehouse_check::file_error::with_path;
use gatehouse_sim::plan::{NAME_BYTES_MAX, Plan, read, text};
use gatehouse_sim::run::COMMIT;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// Maximum length of a comment line in a saved plan, in characters.
const COMMENT_WIDTH: usize = 118;

/// Room in a name for the number that makes it unique.
const NUMBER_BYTES: usize = 6;

/// A directory and a file name under which a test plan can be saved.
pub(crate) struct PlanFileDestination {
    /// Directory in which to save the plan. It is created if necessary, but only if its parent exists. A missing parent
    /// means that the program is not running in a checkout of the repository.
    pub(crate) directory: PathBuf,
    /// Preferred name of the plan. A number is appended if another plan already has this name.
    pub(crate) name: String,
}

/// Saves `plan` to a file and returns the file's path. The `destinations` are tried in order until one works. The
/// plan's name is changed to match the file name.
///
/// `origin` describes where the plan came from. It is written into the comment at the top of the file.
///
/// # Errors
/// Returns an error if no destination works. The error lists the failure of each destination.
pub(crate) fn save(
    plan: &mut Plan,
    origin: &str,
    destinations: &[PlanFileDestination],
) -> io::Result<PathBuf> {
    let mut errors = Vec::new();
    for destination in destinations {
        match save_to(plan, origin, destination) {
            Ok(file) => return Ok(file),
            Err(error) => errors.push(error.to_string()),
        }
    }
    Err(io::Error::other(errors.join("; ")))
}

fn save_to(
    plan: &mut Plan,
    origin: &str,
    destination: &PlanFileDestination,
) -> io::Result<PathBuf> {
    let PlanFileDestination { directory, name } = destination;
    if let Err(error) = fs::create_dir(directory)
        && !directory.is_dir()
    {
        return Err(with_path(directory)(error));
    }
    let plain = |c: char| match c.is_ascii_alphanumeric() {
        true => c.to_ascii_lowercase(),
        false => '-',
    };
    let name = String::from_iter(name.chars().map(plain).take(NAME_BYTES_MAX - NUMBER_BYTES));
    plan.name.clone_from(&name);
    let mut number = 1;
    loop {
        let file = directory.join(format!("{}.toml", plan.name));
        match File::create_new(&file) {
            Ok(new) => {
                write_or_remove(new, &file, &text_with_header(plan, origin))?;
                return Ok(file);
            }
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(with_path(&file)(error));
            }
            Err(_) if read(&file).is_ok_and(|existing| existing == *plan) => return Ok(file),
            Err(_) => {}
        }
        number += 1;
        plan.name = format!("{name}-{number}");
    }
}

/// Writes `text` to `new`, the newly created file at the path `file`. Removes the file if the write fails, because a
/// truncated plan would later be loaded as a scenario.
fn write_or_remove(mut new: File, file: &Path, text: &str) -> io::Result<()> {
    new.write_all(text.as_bytes()).map_err(|error| {
        // The write error is the one to report, so a failed removal is ignored.
        let _ = fs::remove_file(file);
        with_path(file)(error)
    })
}

/// Returns the plan as TOML, preceded by a comment that says where the plan came from and how it fails.
fn text_with_header(plan: &Plan, origin: &str) -> String {
    let commit = COMMIT.map(|commit| format!(", commit {commit}"));
    let header = format!(
        "{origin}{}, then minimised. {}",
        commit.unwrap_or_default(),
        plan.why
    );
    let mut lines = String::new();
    let mut line = String::from("#");
    for word in header.split_whitespace() {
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
    use gatehouse_sim::fuzz::{self, FuzzProfile};

    fn destination_in(directory: &Path) -> PlanFileDestination {
        PlanFileDestination {
            directory: directory.to_owned(),
            name: "find".to_owned(),
        }
    }

    #[test]
    fn saved_plan_never_overwrites_a_different_plan() {
        let directory = tempfile::tempdir().unwrap();
        let found = directory.path().join("found");
        let generate = |seed| fuzz::plan(FuzzProfile::ALL[0], seed);
        for (seed, name) in [(1, "find"), (2, "find-2"), (1, "find"), (2, "find-2")] {
            let mut plan = generate(seed);
            let file = save(&mut plan, "Drawn", &[destination_in(&found)]).unwrap();
            assert_eq!(file, found.join(format!("{name}.toml")));
            assert_eq!(plan.name, name);
            assert_eq!(read(&file).unwrap(), plan);
        }
        assert_eq!(fs::read_dir(&found).unwrap().count(), 2);
    }

    #[test]
    fn plan_is_saved_under_a_name_that_can_be_read() {
        let directory = tempfile::tempdir().unwrap();
        let mut destination = [destination_in(directory.path())];
        destination[0].name = "member-crash-etcdserver.NewServer".repeat(4);
        for seed in [1, 2] {
            let mut plan = fuzz::plan(FuzzProfile::ALL[0], seed);
            let file = save(&mut plan, "Found", &destination).unwrap();
            assert_eq!(read(&file).unwrap(), plan);
        }
    }

    #[test]
    fn saving_a_plan_falls_back_to_the_next_writable_directory() {
        let directory = tempfile::tempdir().unwrap();
        let missing = directory.path().join("no-source-tree/found");
        let no_directory = directory.path().join("file");
        fs::write(&no_directory, "").unwrap();
        let mut plan = fuzz::plan(FuzzProfile::ALL[0], 1);
        let destinations = [
            destination_in(&missing),
            destination_in(&no_directory),
            destination_in(directory.path()),
        ];
        let file = save(&mut plan, "Drawn", &destinations).unwrap();
        assert_eq!(file, directory.path().join("find.toml"));
        let error = save(&mut plan, "Drawn", &destinations[..2]).unwrap_err();
        for path in [&missing, &no_directory] {
            let start = format!("{}: ", path.display());
            assert!(error.to_string().contains(&start), "{error}");
        }
    }
}
