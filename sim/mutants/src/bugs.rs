//! Planted bugs that are stored as edits of the server's source, so that the source need not show them.
//!
//! Each file in `sim/mutants/bugs/` lists bugs in this form:
//!
//! ```toml
//! [[bug]]
//! name = "watch-skips-check"          # for `--bug`; variants of one bug end in /a, /b, …
//! description = "A watch is created without a permission check."
//! properties = ["P13"]                # the checker must report one of these
//! scenarios = [{ name = "watch-auth", by = ["reader"] }]  # like `shows` in these scenarios; `by` is optional.
//!                                     # Empty if the slice of the matrix finds it: see ../auth-bugs.txt
//! profile = "auth"                    # for `bugs --random`
//! [[bug.edit]]
//! file = "src/state/mod.rs"
//! find = 'access.read(range)'         # must occur exactly once
//! replace = 'if BUG { Ok(()) } else { access.read(range) }'
//! ```
//!
//! `BUG` is true while the bug is switched on. An edit with `append` adds that text to the end of its file instead.
//! All edits are made in one copy of the source, in order, so none may have an effect while its bug is off.

use crate::error::MutantsError;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;

const DIRECTORY: &str = "sim/mutants/bugs/";

/// The file with the table of the server's own planted bugs, and the first line of that table.
const TABLE: (&str, &str) = ("src/hooks/planted.rs", "\nbugs! {\n");

/// The word with which an edit asks whether its bug is on.
const SWITCH: &str = "BUG";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BugFile {
    bug: Vec<BugEntry>,
}

/// The simulator reads the other fields.
#[derive(Deserialize)]
struct BugEntry {
    name: String,
    description: String,
    properties: Vec<String>,
    edit: Vec<Edit>,
}

#[derive(Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "an edit needs `file`, and either `find` and `replace` or `append`"
)]
enum Edit {
    Replace {
        file: String,
        find: String,
        replace: String,
    },
    Append {
        file: String,
        append: String,
    },
}

/// Whether [`plant_all`] may need the file `name` of the repository.
pub(crate) fn is_input(name: &str) -> bool {
    name.starts_with(DIRECTORY) || name.starts_with("src/") && name.ends_with(".rs")
}

/// Makes the edits of all bugs in `files`, which maps paths in the repository to their texts.
pub(crate) fn plant_all(files: &mut BTreeMap<String, String>) -> Result<(), MutantsError> {
    let lists = Vec::from_iter(files.keys().filter(|it| it.starts_with(DIRECTORY)).cloned());
    let mut problems = Vec::new();
    for list in lists {
        let parsed = toml::from_str::<BugFile>(&files[&list]);
        for bug in parsed
            .map_err(|error| MutantsError::Usage(format!("{list}: {error}")))?
            .bug
        {
            if let Err(problem) = bug.plant(files) {
                problems.push(format!("{list}: {}: {problem}", bug.name));
            }
        }
    }
    match problems.is_empty() {
        true => Ok(()),
        false => Err(MutantsError::Usage(problems.join("\n"))),
    }
}

impl BugEntry {
    fn plant(&self, files: &mut BTreeMap<String, String>) -> Result<(), String> {
        let capitalise = |word: &str| {
            word.split_at_checked(1)
                .map(|(first, rest)| first.to_uppercase() + rest)
        };
        let variant = String::from_iter(self.name.split(['-', '/']).filter_map(capitalise));
        let switch = format!("crate::planted::planted(crate::planted::Bug::{variant})");
        let mut has_switch = false;
        for edit in &self.edit {
            let (Edit::Replace {
                file, replace: new, ..
            }
            | Edit::Append { file, append: new }) = edit;
            let text = files
                .get_mut(file)
                .ok_or(format!("there is no file {file}"))?;
            has_switch |= new.contains(SWITCH);
            let new = new.replace(SWITCH, &switch);
            match edit {
                Edit::Append { .. } => _ = writeln!(text, "\n{new}"),
                Edit::Replace { find, .. } => match text.matches(find).count() {
                    1 => *text = text.replacen(find, &new, 1),
                    count => {
                        return Err(format!(
                            "{file}, with the earlier edits, has this text {count} times instead of once: {find}"
                        ));
                    }
                },
            }
        }
        if !has_switch {
            return Err(format!("no edit uses {SWITCH}"));
        }
        let (description, name, properties) = (
            self.description.escape_debug(),
            &self.name,
            self.properties.join(" "),
        );
        let (file, start) = TABLE;
        let table = files.entry(file.to_owned()).or_default();
        let begin = table.find(start).ok_or(format!("{file} has no table"))?;
        let end = begin + table[begin..].find("\n}").unwrap_or(0);
        table.insert_str(
            end,
            &format!(
                "\n    #[doc = \"{description}\"]\n    {variant} = \"{name}\" [{properties}],"
            ),
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::{repository_files, repository_root};

    #[test]
    fn each_text_of_a_bug_matches_the_source_once() {
        let root = repository_root();
        let names = repository_files(&root)
            .unwrap()
            .into_iter()
            .filter(|name| is_input(name));
        let read = |name: String| {
            (
                name.clone(),
                std::fs::read_to_string(root.join(name)).unwrap(),
            )
        };
        let mut files = BTreeMap::from_iter(names.map(read));
        if let Err(error) = plant_all(&mut files) {
            panic!("update these entries after the change of the server:\n{error}");
        }
        assert!(files[TABLE.0].contains("\"stale-member-check/b\" [P1 P2],"));
    }

    fn planted(edit: &str) -> Result<String, String> {
        let entry = format!(
            "[[bug]]\nname = 'a/b'\ndescription = 'C.'\nproperties = ['P1']\n[[bug.edit]]\n{edit}"
        );
        let files = [
            (TABLE.0, "\nbugs! {\n}"),
            ("src/a.rs", "x y y"),
            (DIRECTORY, &entry),
        ];
        let mut files =
            BTreeMap::from(files.map(|(name, text)| (name.to_owned(), text.to_owned())));
        plant_all(&mut files).map_err(|error| error.to_string())?;
        Ok(files["src/a.rs"].replace("crate::planted::", ""))
    }

    #[test]
    fn edit_replaces_its_text_or_appends_one() {
        assert_eq!(
            planted("file = 'src/a.rs'\nfind = 'x'\nreplace = '!BUG'").unwrap(),
            "!planted(Bug::AB) y y"
        );
        assert_eq!(
            planted("file = 'src/a.rs'\nappend = 'BUG'").unwrap(),
            "x y y\nplanted(Bug::AB)\n"
        );
    }

    #[test]
    fn wrong_edit_is_reported() {
        for (edit, expected) in [
            (
                "file = 'src/a.rs'\nfind = 'y'\nreplace = 'BUG'",
                "2 times instead of once: y",
            ),
            (
                "file = 'src/a.rs'\nfind = 'z'\nreplace = 'BUG'",
                "0 times instead of once: z",
            ),
            (
                "file = 'src/a.rs'\nfind = 'x'\nreplace = 'z'",
                "a/b: no edit uses BUG",
            ),
            (
                "file = 'src/b.rs'\nappend = 'BUG'",
                "there is no file src/b.rs",
            ),
            (
                "file = 'src/a.rs'\nfind = 'x'",
                "either `find` and `replace` or `append`",
            ),
        ] {
            let error = planted(edit).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
