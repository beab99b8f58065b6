//! Tests of reads. A linearizable read must see every call that returned before it was sent. A serializable read must
//! see its member's state at a single applied index.

use super::script::*;
use super::{assert_passes, assert_undecided, assert_violates};
use crate::model::Refusal;
use crate::record::{Op, Reply};

const ALICES_GRANT_CALL: u64 = 6;

#[test]
fn linearizable_read_must_not_be_stale() {
    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, put("x", "1"));
    let old = script.index();
    let write = script.execute("a", 1, None, put("x", "2"));
    let read = script.read_at("b", 2, None, get("x"), old);
    let words = [
        "from the state at index 2",
        "put x on n1",
        "had already completed at index 3",
    ];
    assert_violates(&script.history(), "LIN", &[read, write], &words);
}

#[test]
fn read_concurrent_with_a_write_may_see_either_value() {
    for index in [2, 3] {
        let mut script = TestHistoryBuilder::new();
        script.execute("a", 1, None, put("x", "1"));
        let read = script.invoke("b", 2, None, get("x"));
        script.execute("a", 1, None, put("x", "2"));
        let answer = script.serve(read, index);
        script.respond(read, answer);
        assert_passes(&script.history());
    }
}

#[test]
fn linearizable_reads_must_be_monotonic() {
    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, put("x", "1"));
    let slow = script.invoke("a", 1, None, put("x", "2"));
    let request = script.propose(slow);
    let answer = script.commit(request);
    let new = script.read_at("b", 1, None, get("x"), 3);
    let old = script.read_at("b", 2, None, get("x"), 2);
    script.respond(slow, answer);
    assert_violates(&script.history(), "LIN", &[old, new], &["get x"]);
}

#[test]
fn linearizable_read_must_not_succeed_with_an_already_revoked_permission() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let old = script.index();
    let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    let read = script.read_at("alice", 2, Some(alice), get("/app/x"), old);
    let words = ["root revoke-role alice app", "acknowledged at"];
    assert_violates(&script.history(), "P2", &[read, revocation], &words);
}

#[test]
fn linearizable_read_must_not_be_denied_after_permission_was_granted() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    script.execute("root", 1, Some(root), user_add("bob", "b"));
    let bob = script.log_in("bob", 2, "bob", "b");
    let old = script.index();
    let grant = script.execute("root", 1, Some(root), grant_role("bob", "app"));
    let read = script.read_at("bob", 2, Some(bob), get("/app/x"), old);
    assert_violates(
        &script.history(),
        "P3",
        &[read, grant],
        &["had given bob the access"],
    );
}

#[test]
fn linearizable_read_must_reject_a_token_after_a_password_change() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let old = script.index();
    let change = script.execute("root", 1, Some(root), change_password("alice", "new"));
    let read = script.read_at("alice", 2, Some(alice), get("/app/x"), old);
    assert_violates(
        &script.history(),
        "P6",
        &[read, alice, change],
        &["had ended its token"],
    );
}

#[test]
fn serializable_read_may_return_a_consistent_past_state() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.execute("alice", 2, Some(alice), put("/app/x", "1"));
    script.lagging.insert(3);
    let old = script.index();
    script.execute("alice", 2, Some(alice), put("/app/x", "2"));
    let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    script.read_at("alice", 3, Some(alice), local_get("/app/x"), old);
    script.catch_up(3);
    let index = script.index();
    script.read_at("alice", 3, Some(alice), local_get("/app/x"), index);
    assert!(revocation > alice);
    assert_passes(&script.history());
}

#[test]
fn serializable_read_must_not_combine_old_permissions_with_new_data() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    script.execute("root", 1, Some(root), put("/app/x", "secret"));
    let call = script.invoke("alice", 3, Some(alice), local_get("/app/x"));
    let index = script.index();
    let _ = script.serve(call, index);
    let reply = script.model().clone().perform(0, &local_get("/app/x"));
    script.respond(call, Ok(reply));
    assert_violates(
        &script.history(),
        "P4",
        &[call, revocation],
        &["had ended alice's read access"],
    );
}

#[test]
fn serializable_reads_on_a_member_must_be_monotonic_across_restarts() {
    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, put("x", "1"));
    script.execute("a", 1, None, put("x", "2"));
    script.read_at("b", 3, None, local_get("x"), 3);
    let back = script.read_at("b", 3, None, local_get("x"), 2);
    assert_violates(
        &script.history(),
        "P4",
        &[back],
        &["had already served index 3"],
    );

    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, put("x", "1"));
    script.execute("a", 1, None, put("x", "2"));
    script.read_at("b", 3, None, local_get("x"), 3);
    script.restart(3, 2);
    let back = script.read_at("b", 3, None, local_get("x"), 2);
    assert_violates(
        &script.history(),
        "P4",
        &[back],
        &["had already served index 3"],
    );
}

#[test]
fn serializable_reads_stay_monotonic_when_a_restart_overlaps_a_read() {
    let twice_written = || {
        let mut script = TestHistoryBuilder::new();
        script.execute("a", 1, None, put("x", "1"));
        script.execute("a", 1, None, put("x", "2"));
        script
    };
    // The read is sent before the member restarts, and served after the restart.
    let mut script = twice_written();
    script.read_at("b", 3, None, local_get("x"), 3);
    let call = script.invoke("b", 3, None, local_get("x"));
    script.restart(3, 2);
    let answer = script.serve(call, 2);
    script.respond(call, answer);
    assert_violates(
        &script.history(),
        "P4",
        &[call],
        &["had already served index 3"],
    );
    // The response is in flight when its member restarts.
    let mut script = twice_written();
    let call = script.invoke("b", 3, None, local_get("x"));
    let answer = script.serve(call, 3);
    script.restart(3, 2);
    script.respond(call, answer);
    let back = script.read_at("c", 3, None, local_get("x"), 2);
    assert_violates(
        &script.history(),
        "P4",
        &[back],
        &["had already served index 3"],
    );
}

#[test]
fn member_must_not_serve_a_read_from_an_unapplied_log_index() {
    let mut script = TestHistoryBuilder::new();
    script.lagging.insert(3);
    script.execute("a", 1, None, put("x", "1"));
    let call = script.read_at("b", 3, None, get("x"), 2);
    assert_violates(
        &script.history(),
        "P4",
        &[call],
        &["had applied only up to index 1"],
    );
}

#[test]
fn read_with_wrong_content_violates_linearizability() {
    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, put("x", "1"));
    let call = script.invoke("b", 2, None, get("x"));
    let _ = script.serve(call, 2);
    let reply = Reply {
        revision: 2,
        ..Reply::default()
    };
    script.respond(call, Ok(reply));
    let words = ["returned revision 2", "x=1 of revision 2, count 1"];
    assert_violates(&script.history(), "LIN", &[call], &words);
}

#[test]
fn allowing_a_read_without_permission_is_a_violation() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.invoke("alice", 2, Some(alice), get("/other"));
    let index = script.index();
    let _ = script.serve(call, index);
    let revision = script.model().kv_revision();
    let reply = Reply {
        revision,
        ..Reply::default()
    };
    script.respond(call, Ok(reply));
    assert_violates(
        &script.history(),
        "P12",
        &[call],
        &["none of alice's roles", "read access to /other"],
    );
}

#[test]
fn error_response_must_match_the_cluster_state_at_some_moment_during_the_call() {
    let check = |refusal, revokes: bool| {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let alice = script.log_in("alice", 2, "alice", "old");
        let call = script.invoke("alice", 2, Some(alice), get("/app/x"));
        if revokes {
            script.execute("root", 1, Some(root), revoke_role("alice", "app"));
        }
        script.respond(call, Err(refusal));
        (script.history(), call)
    };
    assert_passes(&check(Refusal::PermissionDenied, true).0);
    let (history, call) = check(Refusal::PermissionDenied, false);
    assert_violates(&history, "P3", &[call, ALICES_GRANT_CALL], &["was refused"]);
    // With a simple token, no auth change justifies a stale-revision error.
    for revokes in [true, false] {
        let (history, call) = check(Refusal::OldRevision, revokes);
        assert_violates(&history, "P18", &[call], &["was refused"]);
    }
}

#[test]
fn user_list_response_with_an_extra_user_violates_linearizability() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let call = script.invoke("root", 1, Some(root), Op::UserList {});
    let index = script.index();
    let answer = script.serve(call, index);
    let mut reply = answer.unwrap();
    assert_eq!(reply.names, ["alice", "root"]);
    reply.names.push("zoe".into());
    script.respond(call, Ok(reply));
    assert_violates(&script.history(), "LIN", &[call], &["alice root zoe"]);
}

#[test]
fn response_with_no_recorded_log_index_gives_an_undecided_verdict() {
    let mut script = TestHistoryBuilder::new();
    let call = script.invoke("b", 2, None, get("x"));
    let reply = Reply {
        revision: 1,
        ..Reply::default()
    };
    script.respond(call, Ok(reply));
    assert_undecided(&script.history(), "the history does not record where");
}

#[test]
fn member_must_not_attempt_one_read_more_than_eight_times() {
    for decisions in [8, 9] {
        let (mut script, _) = TestHistoryBuilder::with_auth();
        let call = script.invoke("nobody", 2, None, get("/app/x"));
        let index = script.index();
        for _ in 0..decisions {
            assert_eq!(script.serve(call, index), Err(Refusal::UserEmpty));
        }
        script.time_out(call);
        if decisions == 8 {
            assert_passes(&script.history());
        } else {
            assert_violates(&script.history(), "P17", &[call], &["9 times"]);
        }
    }
}

#[test]
fn read_at_a_compacted_revision_must_be_rejected() {
    let at = |revision| Op::Get {
        key: "x".into(),
        range_end: "".into(),
        revision,
        serializable: false,
        limit: 0,
        count_only: false,
        in_parts: false,
        options: None,
    };
    let mut script = TestHistoryBuilder::new();
    for value in ["1", "2", "3"] {
        script.execute("a", 1, None, put("x", value));
    }
    for revision in [3, 3, 9] {
        script.execute("a", 1, None, Op::Compact { revision });
    }
    let index = script.index();
    for revision in [0, 2, 3] {
        script.read_at("a", 1, None, at(revision), index);
    }
    let call = script.invoke("a", 1, None, at(2));
    let _ = script.serve(call, index);
    script.respond(call, Ok(Reply::default()));
    let words = ["refused with `required revision has been compacted`"];
    assert_violates(&script.history(), "P1", &[call], &words);
}
