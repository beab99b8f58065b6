//! Parser for the tables in `docs/differences.md`.
//!
//! Each table row begins with its name in backticks. In each server's cell, the first text in backticks is that
//! server's result. In etcd's cell, the words `since` and `before` introduce the releases that give this result.

use crate::etcd::EtcdVersion;

/// Parsed row of `docs/differences.md`.
pub(super) struct DocumentedDifference {
    pub(super) id: String,
    /// The result that etcd returns, according to this row of `docs/differences.md`.
    pub(super) etcd: String,
    /// The result that Gatehouse returns, according to this row of `docs/differences.md`.
    pub(super) ours: String,
    since: Vec<EtcdVersion>,
    before: Vec<EtcdVersion>,
}

impl DocumentedDifference {
    /// Whether the etcd release `version` is expected to behave as this row of `docs/differences.md` says.
    pub(super) fn applies_to(&self, version: EtcdVersion) -> bool {
        let before = |releases: &[EtcdVersion]| version.is_before(releases);
        (self.since.is_empty() || !before(&self.since))
            && (self.before.is_empty() || before(&self.before))
    }
}

/// Parses `docs/differences.md`, and returns the rows of all its tables.
pub(super) fn rows() -> Vec<DocumentedDifference> {
    include_str!("../../../docs/differences.md")
        .lines()
        .filter(|line| line.starts_with("| `"))
        .map(parse_row)
        .collect()
}

fn parse_row(line: &str) -> DocumentedDifference {
    let cells: Vec<&str> = line.split('|').map(str::trim).collect();
    let [_, id, _, etcd, ours, _, _] = cells[..] else {
        panic!("expected five cells in the row: {line}");
    };
    DocumentedDifference {
        id: first_code_span(id),
        etcd: first_code_span(etcd),
        ours: first_code_span(ours),
        since: releases(etcd, " since "),
        before: releases(etcd, " before "),
    }
}

fn first_code_span(cell: &str) -> String {
    let span = cell.split('`').nth(1);
    span.unwrap_or_else(|| panic!("the cell has no code span: {cell}"))
        .to_owned()
}

/// Parses the etcd versions that follow `word` in a table cell of `docs/differences.md`. For example, in `before
/// 3.6.9/3.7.1`, two versions follow the word `before`. Returns an empty list if `cell` does not contain `word`.
fn releases(cell: &str, word: &str) -> Vec<EtcdVersion> {
    let Some((_, rest)) = cell.split_once(word) else {
        return Vec::new();
    };
    let listed = rest.split([' ', ',', ';']).next().unwrap_or_default();
    let version = |text: &str| {
        EtcdVersion::parse(text)
            .unwrap_or_else(|| panic!("invalid version {text} in the cell {cell}"))
    };
    listed.split('/').map(version).collect()
}

#[test]
fn parser_of_differences_document_reads_the_etcd_versions_of_a_row() {
    let line =
        "| `x` | a call | `ok` since 3.5.0, before 3.6.9/3.7.1 | `no: a, b` here | because |";
    let parsed = parse_row(line);
    assert_eq!(
        (
            parsed.id.as_str(),
            parsed.etcd.as_str(),
            parsed.ours.as_str()
        ),
        ("x", "ok", "no: a, b")
    );
    for (release, applies) in [
        ("3.4.23", false),
        ("3.5.0", true),
        ("3.6.9", false),
        ("3.7.0", true),
    ] {
        assert_eq!(
            parsed.applies_to(EtcdVersion::parse(release).unwrap()),
            applies,
            "{release}"
        );
    }
}
