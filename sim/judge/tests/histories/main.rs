//! Checks stored histories against their expected verdicts.

use gatehouse_judge::history_file::load_history;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::verdict_of;
use std::path::{Path, PathBuf};

fn histories_in(name: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let files = std::fs::read_dir(folder.join(name)).expect("the folder exists");
    let paths: Vec<PathBuf> = files
        .map(|file| file.expect("the folder is readable").path())
        .collect();
    assert!(!paths.is_empty());
    paths
}

/// Each file is the history of a correct run, edited to violate the property with which its name begins.
#[test]
fn each_edited_history_violates_its_property() {
    for path in histories_in("violations") {
        let name = path.file_name().unwrap().to_string_lossy();
        let verdict = verdict_of(&load_history(&path).unwrap());
        let found = (verdict.kind, verdict.property.as_deref());
        let expected = (VerdictKind::Violation, name.split('-').next());
        assert_eq!(found, expected, "{name}: {}", verdict.sentence);
    }
}

/// Each file has only the clients' calls, and its name begins with its verdict.
#[test]
fn each_client_only_history_has_its_verdict() {
    for path in histories_in("client-only") {
        let name = path.file_name().unwrap().to_string_lossy();
        let verdict = verdict_of(&load_history(&path).unwrap());
        assert!(
            name.starts_with(&format!("{:?}-", verdict.kind)),
            "{name}: {verdict:?}"
        );
    }
}
