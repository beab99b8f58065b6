//! Checks that the manual quotes its figures as the files in `reports/` have them, and that it names no commits.

use super::assert_none;
use super::manual::{pages, read};

/// Each file of figures, with the page that has the tables of all of them.
const FILES: [(&str, &str); 2] = [
    ("reports/evidence.toml", "docs/how-it-is-tested.md"),
    ("reports/performance.toml", "docs/performance.md"),
];

/// Returns the value of a field that stands on one line, without its outer quotes.
fn field<'e>(entry: &'e str, name: &str) -> Option<&'e str> {
    let value = |line: &'e str| line.strip_prefix(name)?.strip_prefix(" = ");
    Some(entry.lines().find_map(value)?.trim_matches('"'))
}

fn unwrapped(path: &str) -> String {
    Vec::from_iter(read(path).split_whitespace()).join(" ")
}

#[test]
fn tables_of_figures_equal_their_data() {
    for (file, page) in FILES {
        let data = read(file);
        let rows = data.split("[[figure]]").skip(1).map(|figure| {
            for name in ["what", "result", "measured", "commit", "command", "method"] {
                assert!(
                    field(figure, name).is_some(),
                    "no `{name}` in {file}: {figure}"
                );
            }
            let cells = ["what", "result", "etcd", "measured"].map(|name| field(figure, name));
            format!(
                "| {} |",
                Vec::from_iter(cells.into_iter().flatten()).join(" | ")
            )
        });
        let text = read(page);
        let tables = text
            .split("\n\n")
            .filter(|block| block.contains("| measured on |"));
        let listed = tables.flat_map(|table| table.lines().skip(2));
        assert_eq!(
            Vec::from_iter(listed),
            Vec::from_iter(rows),
            "{page} (left) differs from {file}"
        );
    }
}

#[test]
fn pages_quote_each_figure_with_the_release_on_which_it_was_measured() {
    let mut found = Vec::new();
    for (file, _) in FILES {
        for figure in read(file).split("[[figure]]").skip(1) {
            let field = |name| field(figure, name).unwrap_or_default();
            let (result, measured) = (field("result"), field("measured"));
            for page in field("pages").split('"').skip(1).step_by(2) {
                let text = unwrapped(page);
                if !text.contains(result) || !text.contains(measured) {
                    found.push(format!("{page}: {result}, measured on {measured}"));
                }
            }
        }
    }
    assert_none(
        "these pages do not quote a figure as reports/ has it",
        found,
    );
}

#[test]
fn pages_count_the_recorded_bugs_correctly() {
    let record = read("reports/bugs.toml");
    let entries = Vec::from_iter(record.split("\n[["));
    let of = |part: &'static str| entries.iter().filter(move |entry| entry.starts_with(part));
    let found_by = |finders: &[&str]| {
        let finds =
            |entry: &&&str| field(entry, "found_by").is_some_and(|it| finders.contains(&it));
        of("server]]").filter(finds).count()
    };
    let all = of("server]]").count();
    let (generated, stored) = (
        found_by(&["fuzz"]),
        found_by(&["scenario", "matrix", "sequence"]),
    );
    let rows = [
        ("generated plans (`fuzz`)", generated),
        ("[sequences](plans.md#sequences)", stored),
        ("code review by a model", found_by(&["review"])),
        ("tests with real members", found_by(&["real members"])),
        (
            "etcd's robustness suite",
            found_by(&["etcd's robustness suite"]),
        ),
        ("a unit test of the disk", found_by(&["unit test"])),
        ("not recorded", found_by(&["not recorded"])),
    ];
    let in_rows: usize = rows.iter().map(|(_, count)| count).sum();
    assert_eq!(in_rows, all, "a finder in reports/bugs.toml has no row");
    let page = "docs/how-it-is-tested.md";
    let mut quotes = Vec::from(rows.map(|(finder, count)| (page, format!("{finder} | {count} |"))));
    quotes.extend([
        (page, format!("records {all} bugs")),
        (
            page,
            format!("lists {} false alarms", of("simulator]]").count()),
        ),
        (
            "README.md",
            format!("found {} of the {all} recorded bugs", generated + stored),
        ),
    ]);
    quotes.retain(|(page, quote)| !unwrapped(page).contains(quote));
    let missing = quotes
        .iter()
        .map(|(page, quote)| format!("{page}: {quote}"));
    assert_none(
        "according to reports/bugs.toml, the pages must say this",
        missing.collect(),
    );
}

/// A commit on a page ties a statement to old code. The commits of measurements belong in `reports/`.
#[test]
fn only_the_changelog_and_the_compatibility_promise_name_commits() {
    let is_commit = |word: &&str| {
        matches!(word.len(), 7..=12 | 40)
            && !word.eq_ignore_ascii_case("ed25519")
            && word.chars().all(|it| matches!(it, '0'..='9' | 'a'..='f'))
            && word.contains(char::is_numeric)
            && word.contains(char::is_alphabetic)
    };
    let mut found = Vec::new();
    for (path, text) in pages().iter().filter(|(path, _)| path != "CHANGELOG.md") {
        let is_promise =
            |section: &&str| path == "CONTRIBUTING.md" && section.starts_with("The Rust API");
        let sections = text.split("\n## ").filter(|section| !is_promise(section));
        let words = sections.flat_map(|section| section.split(|it: char| !it.is_alphanumeric()));
        found.extend(
            words
                .filter(is_commit)
                .map(|word| format!("{path}: {word}")),
        );
    }
    assert_none("these pages name a commit", found);
}
