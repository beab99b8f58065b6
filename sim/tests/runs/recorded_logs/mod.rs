//! Replays the raft logs that were recorded at each cluster version. During a rolling upgrade, members of two releases apply
//! the same entries, so this build must decide each recorded entry exactly as the build that recorded it.
//!
//! The files `0.5.log` and so on hold several logs. The line `log NAME MEMBERS VERSION` starts a new cluster. Each further
//! line is an entry: its term, its data in base64, the two hashes of [`Replica::apply`], and its result in words.

mod kinds;
mod record;
mod replica;
mod written;

use crate::bugs::built;
use base64::prelude::{BASE64_STANDARD_NO_PAD as BASE64, Engine as _};
use gatehouse::planted::plant;
use gatehouse::state::{Command, Version};
use replica::Replica;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/runs/recorded_logs");

#[test]
fn recorded_entries_are_decided_as_by_the_release_that_recorded_them() {
    let files = fs::read_dir(FOLDER).unwrap().map(|it| it.unwrap().path());
    let files = BTreeSet::from_iter(files.filter(|it| it.extension().unwrap() == "log"));
    assert!(files.contains(&file_of(Version::V0_5)), "0.5.log is gone");
    assert!(files.contains(&file_of(Version::V0_6)), "0.6.log is gone");
    for file in files {
        replay(&file).unwrap_or_else(|difference| panic!("{difference}"));
    }
}

#[test]
fn current_cluster_version_has_a_log_with_every_kind_of_entry() {
    let file = file_of(Version::CURRENT);
    // An existing log is never replaced, because that would hide the very change that it is meant to reveal.
    if !file.exists() && std::env::var_os("GATEHOUSE_RECORD_LOG").is_some() {
        fs::write(&file, record::current_version()).unwrap();
    }
    assert!(
        file.exists(),
        "cluster version {} has no recorded log; record it with `GATEHOUSE_RECORD_LOG=yes cargo test --test runs recorded_logs`",
        Version::CURRENT
    );
    let found = replay(&file).unwrap_or_else(|difference| panic!("{difference}"));
    let missing = Vec::from_iter(kinds::all().filter(|kind| !found.contains(kind)));
    assert!(
        missing.is_empty(),
        "{} has no entry of the kinds {missing:?}; add them to a scenario or to written.rs, delete the file and record it again",
        file.display()
    );
}

#[test]
fn changed_permission_rule_is_reported_as_needing_a_new_cluster_version() {
    for bug in [
        "check-at-api-layer/a",
        "root-unprotected",
        "range-merge-edges/d",
        "auth-revision-ignored/a",
        "maintenance-unguarded/b",
        "nested-txn-unchecked/a",
        "prev-kv-unguarded/a",
        "role-delete-keeps-cache",
    ] {
        let Some(bug) = built(bug) else { continue };
        plant(Some(bug));
        let difference = replay(&file_of(Version::V0_5)).err();
        plant(None);
        let is_explained = difference.is_some_and(|it| it.contains("needs a new cluster version"));
        assert!(is_explained, "{} is not reported", bug.slug());
    }
}

fn file_of(version: Version) -> PathBuf {
    let name = Path::new(&version.to_string()).with_extension("log");
    Path::new(FOLDER).join(name)
}

/// Applies all entries of `file`, and returns their kinds, or a description of the first entry that is decided differently.
fn replay(file: &Path) -> Result<BTreeSet<&'static str>, String> {
    let (mut replica, mut found) = (None, BTreeSet::new());
    for (number, line) in (1..).zip(fs::read_to_string(file).unwrap().lines()) {
        let fields = Vec::from_iter(line.splitn(4, ' '));
        if let ["log", name, members, version] = fields[..] {
            replica = Some(Replica::new(
                name,
                members.parse().unwrap(),
                version.parse().unwrap(),
            ));
            continue;
        }
        let [term, data, hashes, result] = fields[..] else {
            panic!("{}:{number}: expected four fields", file.display());
        };
        let changed = |what: String| {
            format!(
                "{}:{number}: {what}\nOld and new members would disagree about this entry, so the change needs a new cluster \
                 version. See \"Change a rule\" in CONTRIBUTING.md.",
                file.display()
            )
        };
        let command = decode(data).map_err(changed)?;
        found.extend(command.iter().flat_map(kinds::of));
        let replica = replica.as_mut().expect("the file begins with `log`");
        let now = replica.apply(term.parse().unwrap(), command.as_ref());
        found.extend(now.rejection);
        if now.hashes() != hashes {
            let what = match hashes.starts_with(&now.hashes()[..16]) {
                true => "its effects, or its result for another caller, have changed".to_owned(),
                false if now.result == result => "its response or writes have changed".to_owned(),
                false => format!("its result was `{result}`, and is now `{}`", now.result),
            };
            let entry = command.map(|it| (it.op, it.caller.identity));
            return Err(changed(format!("{what}: {entry:?}")));
        }
    }
    Ok(found)
}

fn encode(command: Option<&Command>) -> String {
    command.map_or("-".to_owned(), |it| {
        BASE64.encode(gatehouse::encode_entry(it))
    })
}

fn decode(data: &str) -> Result<Option<Command>, String> {
    let bytes = (data != "-").then(|| BASE64.decode(data).unwrap().into());
    let command = bytes.map(|bytes| gatehouse::decode_entry(&bytes));
    command.transpose().map_err(|error| error.to_string())
}
