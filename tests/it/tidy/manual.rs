//! Checks the pages of the manual: their length, their links, and the table of properties.

use super::{assert_none, sources};
use std::fs;
use std::path::Path;

/// Maximum number of words of the README.
const README_MAX: usize = 900;

/// The folders that have pages.
const FOLDERS: [&str; 5] = [
    "",
    "docs/",
    "scenarios/",
    "tests/",
    "tests/auth-histories/recordings/",
];

/// Returns the text of a file, whose path starts at the project's root.
pub(super) fn read(path: &str) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    fs::read_to_string(file).unwrap_or_else(|error| panic!("cannot read {path}: {error}"))
}

/// Returns the path and the text of every page.
pub(super) fn pages() -> Vec<(String, String)> {
    let mut pages = Vec::new();
    for folder in FOLDERS {
        let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder));
        for entry in entries.expect("the folder can be listed") {
            let file = entry.expect("the directory entry can be read").path();
            if let Some(name) = file.file_name()
                && file.extension().is_some_and(|it| it == "md")
            {
                let path = format!("{folder}{}", name.display());
                let text = read(&path);
                pages.push((path, text));
            }
        }
    }
    pages.sort();
    pages
}

#[test]
fn readme_stays_within_its_ceiling() {
    let readme = read("README.md").split_whitespace().count();
    assert!(readme <= README_MAX, "the README has {readme} words");
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let mut found = Vec::new();
    for (path, text) in pages() {
        let page = Path::new(env!("CARGO_MANIFEST_DIR")).join(&path);
        let links = prose(&text).flat_map(|line| line.split("](").skip(1));
        let links = links.filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                page.clone()
            } else {
                page.with_file_name(file)
            };
            let has_heading =
                |text: String| prose(&text).filter_map(anchor).any(|it| it == heading);
            if !target.exists()
                || !(heading.is_empty() || fs::read_to_string(target).is_ok_and(has_heading))
            {
                found.push(format!("{path}: {link}"));
            }
        }
    }
    assert_none("these links lead nowhere", found);
}

#[test]
fn table_of_properties_has_the_rules_that_verdicts_print() {
    let source = &sources(&["sim/judge/src/property.rs"])[0].text;
    let (_, table) = source
        .split_once("\nproperties! {")
        .expect("the file has the table");
    let code = table
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with("///"));
    let code = String::from_iter(code.map(|line| line.trim_end_matches('\\')));
    let rows = code.split("\";").filter_map(|entry| {
        let strings = Vec::from_iter(entry.split('"').skip(1).step_by(2));
        let [id, _name, _headline, rule] = strings[..] else {
            return None;
        };
        id.starts_with(char::is_uppercase)
            .then(|| format!("| {id} | {rule} |"))
    });
    let page = read("docs/properties.md");
    let listed = page
        .lines()
        .filter(|line| line.starts_with("| P") || line.starts_with("| LIN"));
    assert_eq!(Vec::from_iter(listed), Vec::from_iter(rows));
}

/// Returns the lines outside code blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").step_by(2).flat_map(str::lines)
}

/// Returns the anchor that GitHub gives to `line`, if that is a heading.
fn anchor(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim();
    let kept = title
        .chars()
        .filter(|it| it.is_alphanumeric() || " -_".contains(*it));
    Some(String::from_iter(kept).to_lowercase().replace(' ', "-"))
}
