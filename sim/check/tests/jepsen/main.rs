//! Checks stored histories, in every supported format, against their expected verdicts.
//!
//! `examples/` holds small histories. The environment variable `GATEHOUSE_HISTORIES` may name a folder with further
//! histories, which are then checked too. That folder needs a `verdicts.tsv`, in which each line has a file name, a
//! tab, and whether the history is linearizable.

use gatehouse_check::jepsen::{DataModel, HistoryFormat, JepsenHistory};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// The example histories and their expected verdicts. Each tuple has four elements:
/// - the file name;
/// - the file format that must be detected;
/// - the kind of object, such as a register, that must be detected;
/// - text that the verdict must contain, which is empty if the history is linearizable.
const EXAMPLES: [(&str, HistoryFormat, DataModel, &str); 13] = [
    (
        "stale-read.edn",
        HistoryFormat::Edn,
        DataModel::Register,
        "process 2: read 1 (lines 9 to 10) has no place in the order: the state was 2 at that time",
    ),
    (
        "late-write.edn",
        HistoryFormat::Edn,
        DataModel::Register,
        "",
    ),
    (
        "flickering-write.edn",
        HistoryFormat::Edn,
        DataModel::Register,
        "process 2: read 7 (lines 10 to 11) has no place in the order: the state was 3 at that time",
    ),
    (
        "many-registers.edn",
        HistoryFormat::Edn,
        DataModel::CasRegister,
        "",
    ),
    (
        "mixed-up-registers.edn",
        HistoryFormat::Edn,
        DataModel::Register,
        "calls to key 2 explains the responses: process 1: read \"a\"",
    ),
    (
        "one-winner.log",
        HistoryFormat::Log,
        DataModel::CasRegister,
        "",
    ),
    (
        "two-winners.log",
        HistoryFormat::Log,
        DataModel::CasRegister,
        "process 2: cas from 1 to 3 (lines 4 to 6) has no place in the order: the state was 2 at that time",
    ),
    (
        "refused-for-nothing.log",
        HistoryFormat::Log,
        DataModel::CasRegister,
        "process 1: cas from 1 to 2, refused (lines 3 to 4)",
    ),
    (
        "never-sent.log",
        HistoryFormat::Log,
        DataModel::CasRegister,
        "",
    ),
    (
        "versions.edn",
        HistoryFormat::Edn,
        DataModel::CasRegister,
        "",
    ),
    (
        "lost-version.edn",
        HistoryFormat::Edn,
        DataModel::Register,
        "process 1: write 3 at version 1 (lines 3 to 4) has no place in the order: the state was 3 at version 1 at that time",
    ),
    ("appended.txt", HistoryFormat::Edn, DataModel::KeyValue, ""),
    (
        "appended-twice.txt",
        HistoryFormat::Edn,
        DataModel::KeyValue,
        "process 0: get \"abb\" (lines 5 to 6) has no place in the order: the state was \"ab\" at that time",
    ),
];

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/jepsen/examples")
}

fn check_history(name: &str, text: &[u8]) -> (JepsenHistory, Verdict) {
    let recording = JepsenHistory::read(Path::new(name), text, None);
    let recording = recording.unwrap_or_else(|error| panic!("{error}"));
    let verdict = recording.judge();
    (recording, verdict)
}

#[test]
fn each_example_history_gets_its_expected_verdict() {
    for (name, format, object, fragment) in EXAMPLES {
        let text = std::fs::read(folder().join(name)).unwrap();
        let (recording, verdict) = check_history(name, &text);
        assert_eq!(
            (recording.format, recording.model),
            (format, object),
            "{name}"
        );
        let is_ok = verdict.kind == VerdictKind::Ok;
        assert_eq!(is_ok, fragment.is_empty(), "{name}: {}", verdict.sentence);
        assert!(
            verdict.sentence.contains(fragment),
            "{name}: {}",
            verdict.sentence
        );
    }
    let files = std::fs::read_dir(folder()).unwrap().count();
    assert_eq!(
        files,
        EXAMPLES.len(),
        "examples/ has a file that EXAMPLES does not list"
    );
}

/// A change that an editor or a shell may make when it saves a text file, such as converting the line endings.
type TextRewriteFn = fn(&str) -> String;

#[test]
fn verdict_does_not_depend_on_whitespace_or_byte_order_mark() {
    let transforms: [(&str, TextRewriteFn); 7] = [
        ("CRLF", |text| text.replace('\n', "\r\n")),
        ("a byte order mark", |text| format!("\u{feff}{text}")),
        ("no newline at the end", |text| text.trim_end().to_owned()),
        ("spaces at the ends of lines", |text| {
            text.replace('\n', "  \t\n")
        }),
        ("empty lines", |text| text.replace('\n', "\n\n")),
        ("spaces for tabs", |text| text.replace('\t', "   ")),
        ("empty lines before and after", |text| {
            format!("\n \n{text}\n\n  ")
        }),
    ];
    for (name, ..) in EXAMPLES {
        let text = std::fs::read_to_string(folder().join(name)).unwrap();
        let (_, original) = check_history(name, text.as_bytes());
        for (description, transform) in transforms {
            let (_, verdict) = check_history(name, transform(&text).as_bytes());
            assert_eq!(verdict.kind, original.kind, "{name} with {description}");
            assert_eq!(
                verdict.calls.len(),
                original.calls.len(),
                "{name} with {description}"
            );
        }
    }
}

#[test]
fn verdicts_match_those_of_other_linearizability_checkers() {
    let Some(folder) = std::env::var_os("GATEHOUSE_HISTORIES").map(PathBuf::from) else {
        // Write directly to stderr, bypassing the test harness's capture, so that the skip is visible.
        let notice = "skipped: GATEHOUSE_HISTORIES is not set to a folder with histories of other checkers\n";
        std::io::stderr().write_all(notice.as_bytes()).unwrap();
        return;
    };
    let verdicts = std::fs::read_to_string(folder.join("verdicts.tsv")).unwrap();
    let (mut wrong, mut checked) = (Vec::new(), 0);
    for line in verdicts.lines() {
        let Some((name, is_linearizable)) = line.split_once('\t') else {
            panic!("verdicts.tsv: {line}: no tab");
        };
        let Ok(is_linearizable) = is_linearizable.trim().parse::<bool>() else {
            continue; // Skip the heading row.
        };
        let (_, verdict) = check_history(name, &std::fs::read(folder.join(name)).unwrap());
        let expected = if is_linearizable {
            VerdictKind::Ok
        } else {
            VerdictKind::Violation
        };
        checked += 1;
        if verdict.kind != expected {
            wrong.push(format!("{name}: {}", verdict.sentence));
        }
    }
    assert!(checked > 0, "verdicts.tsv lists no history");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
