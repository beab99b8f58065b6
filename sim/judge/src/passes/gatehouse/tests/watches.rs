//! Tests of the events that a watch receives and of the point at which it must end.

use super::script::*;
use super::{assert_passes, assert_violates};
use crate::model::Refusal;
use crate::record::{
    HistoryEventKind, Op, ReceivedWatchEvent, Reply, WatchCallResult, WatchRequest,
};

fn watch(key: &str, range_end: &str) -> Op {
    Op::Watch(WatchRequest {
        key: key.into(),
        range_end: range_end.into(),
        start_revision: 0,
        for_ms: 1000,
        options: Default::default(),
    })
}

fn change(revision: i64, key: &str, value: &str) -> ReceivedWatchEvent {
    ReceivedWatchEvent {
        revision,
        key: key.into(),
        value: Some(value.into()),
    }
}

/// An open watch in a hand-written test history.
struct WatchInTestHistory {
    call: u64,
    revision: i64,
}

impl WatchInTestHistory {
    /// Opens a watch on member 2, at that member's latest state.
    fn open(script: &mut TestHistoryBuilder, token: Option<u64>, op: Op) -> WatchInTestHistory {
        let call = script.invoke("watcher", 2, token, op);
        let index = script.applied(2);
        let revision = script
            .serve(call, index)
            .expect("the watch is permitted")
            .revision;
        WatchInTestHistory { call, revision }
    }

    /// Records that the watch received `changes` and then ended. If `ended` holds an error, the member cancelled the
    /// watch with this error. If `ended` is `None`, the watch's stream broke.
    fn end(
        &self,
        script: &mut TestHistoryBuilder,
        changes: Vec<ReceivedWatchEvent>,
        ended: Option<Refusal>,
    ) {
        let ended = ended.map(|refusal| format!("etcdserver: {}", refusal.text()).into());
        let left = false;
        self.finish(
            script,
            WatchCallResult {
                progress: Vec::new(),
                changes,
                ended,
                left,
            },
        );
    }

    /// Records that the watch ends normally. The client receives `changes`, and closes the watch itself when the
    /// planned watch duration is over.
    fn leave(&self, script: &mut TestHistoryBuilder, changes: Vec<ReceivedWatchEvent>) {
        let left = true;
        let watched = WatchCallResult {
            progress: Vec::new(),
            changes,
            left,
            ..WatchCallResult::default()
        };
        self.finish(script, watched);
    }

    fn finish(&self, script: &mut TestHistoryBuilder, watched: WatchCallResult) {
        let reply = Reply {
            revision: self.revision,
            watched: Some(Box::new(watched)),
            ..Reply::default()
        };
        script.respond(self.call, Ok(reply));
    }
}

/// Builds a history in which alice opens a watch. A key in the watched range is written, her role is revoked, and the
/// key is written again. Returns the history builder, the watch, and the number of the call that revoked the role.
fn watch_with_revocation() -> (TestHistoryBuilder, WatchInTestHistory, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 1, "alice", "old");
    let watching = WatchInTestHistory::open(&mut script, Some(alice), watch("/app/", "/app0"));
    script.execute("root", 1, Some(root), put("/app/x", "1"));
    script.execute("root", 1, Some(root), put("/other", "1"));
    let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    script.execute("root", 1, Some(root), put("/app/x", "2"));
    (script, watching, revocation)
}

#[test]
fn watch_must_end_when_its_permission_is_revoked() {
    let denied = Some(Refusal::PermissionDenied);
    let (mut script, watching, _) = watch_with_revocation();
    watching.end(&mut script, vec![change(2, "/app/x", "1")], denied);
    assert_passes(&script.history());
    // The client may receive fewer events if the stream breaks.
    let (mut script, watching, _) = watch_with_revocation();
    watching.end(&mut script, vec![], None);
    assert_passes(&script.history());
    let (mut script, watching, revocation) = watch_with_revocation();
    let received = vec![change(2, "/app/x", "1"), change(4, "/app/x", "2")];
    watching.end(&mut script, received, None);
    assert_violates(
        &script.history(),
        "P13",
        &[watching.call, revocation],
        &["received /app/x=2 of revision 4, but the revoke-role"],
    );
    let (mut script, watching, revocation) = watch_with_revocation();
    watching.end(&mut script, vec![], Some(Refusal::InvalidToken));
    assert_violates(
        &script.history(),
        "P13",
        &[watching.call, revocation],
        &["invalid auth token", "permission denied"],
    );
}

#[test]
fn watch_ends_after_a_password_change_or_after_auth_is_reenabled() {
    for changes_password in [true, false] {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let alice = script.log_in("alice", 1, "alice", "old");
        let watching = WatchInTestHistory::open(&mut script, Some(alice), watch("/app/x", ""));
        if changes_password {
            script.execute("root", 1, Some(root), change_password("alice", "new"));
        } else {
            script.execute("root", 1, Some(root), Op::AuthDisable {});
            // The watch continues while auth is disabled.
            script.execute("root", 1, None, put("/app/x", "1"));
            script.execute("root", 1, None, Op::AuthEnable {});
        }
        let received = if changes_password {
            vec![]
        } else {
            vec![change(2, "/app/x", "1")]
        };
        watching.end(&mut script, received, Some(Refusal::InvalidToken));
        assert_passes(&script.history());
    }
}

#[test]
fn member_must_not_cancel_an_authorised_watch() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 1, "alice", "old");
    let watching = WatchInTestHistory::open(&mut script, Some(alice), watch("/app/x", ""));
    script.execute("root", 1, Some(root), user_add("bob", "1"));
    watching.end(&mut script, vec![], Some(Refusal::PermissionDenied));
    assert_violates(
        &script.history(),
        "P13",
        &[watching.call],
        &["its permission had not been revoked"],
    );
}

#[test]
fn anonymous_watch_ends_when_auth_is_enabled() {
    let mut script = TestHistoryBuilder::new();
    let watching = WatchInTestHistory::open(&mut script, None, watch("a", "\0"));
    script.execute("root", 1, None, put("b", "1"));
    for op in setup() {
        script.execute("root", 1, None, op);
    }
    let received = vec![change(2, "b", "1")];
    watching.end(&mut script, received, Some(Refusal::UserEmpty));
    assert_passes(&script.history());
}

#[test]
fn watch_must_receive_every_change_once_and_in_order() {
    let written = [
        change(2, "/app/x", "1"),
        change(3, "/app/y", "1"),
        change(4, "/app/x", "2"),
    ];
    let rows: [(&[usize], Option<&str>); 5] = [
        (&[0, 1, 2], None),
        (&[0, 1], None),
        (
            &[0, 2],
            Some("received /app/x=2 of revision 4, expected /app/y=1 of revision 3"),
        ),
        (
            &[0, 0],
            Some("received /app/x=1 of revision 2, expected /app/y=1 of revision 3"),
        ),
        (
            &[1, 0],
            Some("received /app/x=1 of revision 2 after /app/y=1 of revision 3"),
        ),
    ];
    for (received, defect) in rows {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let watching = WatchInTestHistory::open(&mut script, Some(root), watch("/app/", "/app0"));
        for ReceivedWatchEvent { key, value, .. } in &written {
            let value = value.as_deref().unwrap_or_default();
            script.execute("root", 1, Some(root), put(key, value));
        }
        let received = received.iter().map(|at| written[*at].clone()).collect();
        watching.end(&mut script, received, None);
        match defect {
            None => assert_passes(&script.history()),
            Some(words) => assert_violates(&script.history(), "P11", &[watching.call], &[words]),
        }
    }
}

/// Builds a history without faults. Alice opens a watch, a key is written, and her role is revoked. Then `after_ms`
/// milliseconds pass. Returns the history builder, the watch, and the number of the call that revoked the role.
fn watch_on_stable_cluster(after_ms: u64) -> (TestHistoryBuilder, WatchInTestHistory, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    script.push(HistoryEventKind::Role {
        member: 1,
        term: 1,
        leader: true,
    });
    script.wait_ms(3000);
    let alice = script.log_in("alice", 1, "alice", "old");
    let watching = WatchInTestHistory::open(&mut script, Some(alice), watch("/app/", "/app0"));
    script.execute("root", 1, Some(root), put("/app/x", "1"));
    let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    script.wait_ms(after_ms);
    (script, watching, revocation)
}

#[test]
fn watch_responses_must_arrive_in_time_on_a_stable_cluster() {
    let received = || vec![change(2, "/app/x", "1")];
    for after_ms in [1900, 2100] {
        let is_late = after_ms > 2000;
        let (mut script, watching, _) = watch_on_stable_cluster(after_ms);
        watching.leave(&mut script, vec![]);
        if is_late {
            let words = [
                "never received /app/x=1 of revision 2",
                "n2 had applied that",
            ];
            assert_violates(&script.history(), "P11", &[watching.call], &words);
        } else {
            assert_passes(&script.history());
        }
        let (mut script, watching, revocation) = watch_on_stable_cluster(after_ms);
        watching.leave(&mut script, received());
        if is_late {
            let words = ["was not cancelled", "had ended alice's read access"];
            assert_violates(
                &script.history(),
                "P13",
                &[watching.call, revocation],
                &words,
            );
        } else {
            assert_passes(&script.history());
        }
        // A stream that a fault has broken may have missed any later event.
        let (mut script, watching, _) = watch_on_stable_cluster(0);
        script.restart(2, script.index());
        script.wait_ms(3 * after_ms);
        watching.end(&mut script, vec![], None);
        assert_passes(&script.history());
    }
}

#[test]
fn watch_must_not_be_created_without_permission() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 1, "alice", "old");
    let index = script.index();
    script.read_at("alice", 2, Some(alice), watch("/b", ""), index);
    assert_passes(&script.history());
    let (mut script, root) = TestHistoryBuilder::with_auth();
    // This write advances the revision. Otherwise, the watch could have been created before auth was enabled.
    script.execute("root", 1, Some(root), put("/app/x", "1"));
    let alice = script.log_in("alice", 1, "alice", "old");
    let open = script.invoke("alice", 2, Some(alice), watch("/app/x", "\0"));
    let index = script.index();
    assert_eq!(script.serve(open, index), Err(Refusal::PermissionDenied));
    let revision = script.model().kv_revision();
    let reply = Reply {
        revision,
        watched: Some(Box::default()),
        ..Reply::default()
    };
    script.respond(open, Ok(reply));
    assert_violates(&script.history(), "P14", &[open], &["watch /app/x and up"]);
}

#[test]
fn watch_must_end_when_a_permission_revocation_arrives_in_a_snapshot() {
    for granted_again in [true, false] {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let alice = script.log_in("alice", 1, "alice", "old");
        let watching = WatchInTestHistory::open(&mut script, Some(alice), watch("/app/x", ""));
        script.lagging.insert(2);
        let revoked = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
        script.execute("root", 1, Some(root), put("/app/x", "1"));
        if granted_again {
            script.execute("root", 1, Some(root), grant_role("alice", "app"));
        }
        script.install(2);
        script.lagging.remove(&2);
        let received = vec![change(2, "/app/x", "1")];
        watching.end(&mut script, received, None);
        assert_violates(
            &script.history(),
            "P13",
            &[watching.call, revoked],
            &["received /app/x=1 of revision 2"],
        );
    }
}

#[test]
fn watch_with_unknown_outcome_is_not_a_violation() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let call = script.invoke("root", 2, Some(root), watch("/app/", "/app0"));
    script.time_out(call);
    assert_passes(&script.history());
}

#[test]
fn watch_may_get_a_compacted_error_only_for_a_compacted_revision() {
    for start_revision in [3, 4] {
        let mut script = TestHistoryBuilder::new();
        for value in ["1", "2", "3"] {
            script.execute("a", 1, None, put("x", value));
        }
        script.execute("a", 1, None, Op::Compact { revision: 4 });
        let op = Op::Watch(WatchRequest {
            key: "x".into(),
            range_end: "".into(),
            start_revision,
            for_ms: 1000,
            options: Default::default(),
        });
        let watching = WatchInTestHistory::open(&mut script, None, op);
        watching.end(&mut script, vec![], Some(Refusal::Compacted));
        if start_revision < 4 {
            assert_passes(&script.history());
        } else {
            assert_violates(
                &script.history(),
                "P13",
                &[watching.call],
                &["was cancelled"],
            );
        }
    }
}

#[test]
fn open_watch_must_end_if_a_compaction_before_cluster_version_0_3_removes_its_next_deletion() {
    let history = |versions: &[&str], changes, ended| {
        let mut script = TestHistoryBuilder::new();
        script.execute("a", 1, None, put("x", "1"));
        let watching = WatchInTestHistory::open(&mut script, None, watch("x", ""));
        let delete = Op::delete("x", "");
        script.execute("a", 1, None, delete);
        script.execute("a", 1, None, Op::Compact { revision: 3 });
        script.execute("a", 1, None, put("x", "2"));
        watching.end(&mut script, changes, ended);
        let mut history = script.history();
        history.header.versions = versions.iter().map(ToString::to_string).collect();
        (history, [watching.call])
    };
    assert_passes(&history(&["0.2"], vec![], Some(Refusal::Compacted)).0);
    let (skipped, calls) = history(&["0.2"], vec![change(4, "x", "2")], None);
    assert_violates(&skipped, "P11", &calls, &["expected the deletion of x"]);
    let (cancelled, calls) = history(&[], vec![], Some(Refusal::Compacted));
    assert_violates(&cancelled, "P13", &calls, &["was cancelled"]);
}

#[test]
fn watch_may_miss_a_deletion_only_after_a_compaction_before_cluster_version_0_3() {
    for (versions, installed, compacted, is_allowed) in [
        (&["0.2.1"][..], None, 3, true),
        (&["0.2.0"], None, 2, false),
        (&["0.1", "0.2"], Some("0.5.0"), 3, true),
        (&["0.1"], Some("0.2.0"), 3, true),
        (&["0.2.0"], Some("0.3.0"), 3, false),
        (&["0.3.0"], None, 3, false),
        (&[], None, 3, false),
    ] {
        let mut script = TestHistoryBuilder::new();
        script.execute("a", 1, None, put("x", "1"));
        let delete = Op::delete("x", "");
        script.execute("a", 1, None, delete);
        script.execute("a", 1, None, put("x", "2"));
        if let Some(version) = installed {
            let what = format!("install version {version} at n1").as_str().into();
            script.push(HistoryEventKind::Fault { what });
        }
        script.commit_internal("cluster-version", Vec::new());
        script.execute(
            "a",
            1,
            None,
            Op::Compact {
                revision: compacted,
            },
        );
        let op = Op::Watch(WatchRequest {
            key: "x".into(),
            range_end: "".into(),
            start_revision: 3,
            for_ms: 1000,
            options: Default::default(),
        });
        let watching = WatchInTestHistory::open(&mut script, None, op);
        watching.end(&mut script, vec![change(4, "x", "2")], None);
        let mut history = script.history();
        history.header.versions = versions.iter().map(ToString::to_string).collect();
        if is_allowed {
            assert_passes(&history);
        } else {
            assert_violates(
                &history,
                "P11",
                &[watching.call],
                &["expected the deletion of x"],
            );
        }
    }
}
