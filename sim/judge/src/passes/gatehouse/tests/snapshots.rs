//! Tests of snapshot installation: a snapshot may skip entries, its state must match the log, and serializable reads
//! continue from its index.

use super::script::*;
use super::{assert_passes, assert_undecided, assert_violates};
use crate::record::{History, HistoryEventKind, SnapshotInstalledEvent};

/// Builds a history in which member 3 misses two writes and then installs a snapshot. Returns the history builder and
/// the call number of the second write.
fn script_with_snapshot() -> (TestHistoryBuilder, u64) {
    let mut script = TestHistoryBuilder::new();
    script.lagging.insert(3);
    script.execute("a", 1, None, put("x", "1"));
    let call = script.execute("a", 1, None, put("x", "2"));
    script.install(3);
    script.lagging.clear();
    (script, call)
}

fn change(script: TestHistoryBuilder, change: fn(&mut SnapshotInstalledEvent)) -> History {
    let mut history = script.history();
    for event in &mut history.events {
        if let HistoryEventKind::Installed(installed) = &mut event.what {
            change(installed);
        }
    }
    history
}

#[test]
fn member_may_skip_entries_only_by_installing_a_snapshot() {
    let (mut script, _) = script_with_snapshot();
    script.execute("a", 3, None, put("x", "3"));
    let history = script.history();
    assert_passes(&history);
    let mut without = history;
    without
        .events
        .retain(|event| !matches!(event.what, HistoryEventKind::Installed(_)));
    assert_violates(
        &without,
        "P11",
        &[],
        &["n3 skipped entries between index 1 and index 4"],
    );
}

#[test]
fn installed_snapshot_must_match_the_state_at_its_log_index() {
    type SnapshotCorruption = fn(&mut SnapshotInstalledEvent);
    let changes: [(&str, SnapshotCorruption); 5] = [
        ("digest", |installed| installed.digest += 1),
        ("term", |installed| installed.term += 1),
        ("auth revision", |installed| installed.auth_revision += 1),
        ("auth flag", |installed| installed.auth_enabled = true),
        ("key-value revision", |installed| installed.kv_revision += 1),
    ];
    for (field, corrupt) in changes {
        let history = change(script_with_snapshot().0, corrupt);
        assert_violates(
            &history,
            "P9",
            &[],
            &["n3 installed a snapshot of index 3", field],
        );
    }
}

#[test]
fn snapshot_must_advance_the_applied_index() {
    let (mut script, _) = script_with_snapshot();
    script.install(3);
    assert_violates(
        &script.history(),
        "P11",
        &[],
        &["it had already applied index 3"],
    );
}

#[test]
fn snapshot_at_a_never_applied_log_index_gives_an_undecided_verdict() {
    let history = change(script_with_snapshot().0, |installed| installed.index += 7);
    assert_undecided(&history, "no member recorded that index");
}

#[test]
fn serializable_read_must_not_return_data_older_than_an_installed_snapshot() {
    for (index, is_correct) in [(3, true), (1, false)] {
        let (mut script, _) = script_with_snapshot();
        let first = script.invoke("b", 3, None, local_get("x"));
        let answer = script.serve(first, 3);
        script.respond(first, answer);
        let call = script.invoke("b", 3, None, local_get("x"));
        let answer = script.serve(call, index);
        script.respond(call, answer);
        let history = script.history();
        if is_correct {
            assert_passes(&history);
        } else {
            assert_violates(&history, "P4", &[call], &[]);
        }
    }
}

#[test]
fn in_memory_state_must_equal_the_state_rebuilt_from_disk() {
    let (mut script, _) = script_with_snapshot();
    let compared = |equal| HistoryEventKind::Compared {
        member: 3,
        index: 3,
        equal,
    };
    script.push(compared(true));
    assert_passes(&script.history());
    let (mut script, _) = script_with_snapshot();
    script.push(compared(false));
    assert_violates(
        &script.history(),
        "P10",
        &[],
        &["n3's derived data", "index 3"],
    );
}
