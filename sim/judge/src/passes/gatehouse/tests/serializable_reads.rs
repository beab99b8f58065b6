//! Tests of serializable reads: the search for a permitted log index whose state matches the response, and the
//! measurement of how long revoked access remains usable.

use super::script::*;
use super::{assert_passes, assert_undecided, assert_violates};
use crate::RevokedAccessStats;
use crate::record::HistoryEventKind;
use crate::{Effort, judge};

#[test]
fn misreported_log_index_of_a_read_gives_an_undecided_verdict() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let old = script.index();
    script.execute("alice", 2, Some(alice), put("/app/x", "1"));
    let new = script.index();
    let call = script.invoke("alice", 3, Some(alice), local_get("/app/x"));
    let answer = script.serve(call, new);
    script.serve(call, old).unwrap(); // The checker uses the last reported log index.
    script.respond(call, answer);
    let words = format!("matches the state at index {new}, from which the member was allowed");
    assert_undecided(&script.history(), &words);
}

#[test]
fn serializable_reads_on_one_member_must_not_go_back_in_time() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let old = script.index();
    script.execute("alice", 2, Some(alice), put("/app/x", "1"));
    let new = script.index();
    script.read_at("alice", 3, Some(alice), local_get("/app/x"), new);
    let call = script.invoke("alice", 3, Some(alice), local_get("/app/x"));
    let answer = script.serve(call, old);
    script.respond(call, answer);
    let words = ["had already served index"];
    assert_violates(&script.history(), "P4", &[call], &words);
}

#[test]
fn serving_a_read_from_an_unapplied_log_index_is_a_violation() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let old = script.index();
    script.lagging.insert(3);
    script.execute("alice", 2, Some(alice), put("/app/x", "1"));
    let new = script.index();
    let call = script.invoke("alice", 3, Some(alice), local_get("/app/x"));
    let answer = script.serve(call, new);
    script.serve(call, old).unwrap();
    script.respond(call, answer);
    script.catch_up(3);
    // The member reported two log indices for this read. The first is already a violation, because the member had not
    // applied it.
    assert_violates(
        &script.history(),
        "P4",
        &[call],
        &["had applied only up to"],
    );
}

#[test]
fn verdict_points_out_the_disclosure_of_data_written_after_a_revocation() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    let lost = script.index();
    script.execute("root", 1, Some(root), put("/app/x", "secret"));
    let revision = script.model().kv_revision();
    let call = script.invoke("alice", 3, Some(alice), local_get("/app/x"));
    let index = script.index();
    let _ = script.serve(call, index);
    let reply = script.model().clone().perform(0, &local_get("/app/x"));
    script.respond(call, Ok(reply));
    let words = format!(
        "it returned a value written at revision {revision}, after alice had lost access at index {lost}"
    );
    assert_violates(&script.history(), "P4", &[call, revocation], &[&words]);
}

/// Builds a history in which `revoking_op` revokes alice's access. After `wait_ms` milliseconds, alice reads from a
/// lagging member that has not applied the revocation. If `healed` is true, all faults are healed at the start of this
/// wait.
///
/// Returns the history and the call number of the read.
fn stale_read_history(
    wait_ms: u64,
    healed: bool,
    revoking_op: crate::record::Op,
) -> (crate::record::History, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.lagging.insert(3);
    let old = script.index();
    script.execute("root", 1, Some(root), revoking_op);
    script.wait_ms(99);
    if healed {
        script.push(HistoryEventKind::Healed);
    }
    script.wait_ms(wait_ms);
    script.execute("root", 1, Some(root), put("/b", "1"));
    let call = script.read_at("alice", 3, Some(alice), local_get("/app/x"), old);
    script.catch_up(3);
    (script.history(), call)
}

#[test]
fn delay_of_a_revocation_is_measured_from_the_acknowledgement_to_the_client() {
    for revoking_op in [
        revoke_role("alice", "app"),
        change_password("alice", "new"),
        user_delete("alice"),
    ] {
        let (history, _) = stale_read_history(400, false, revoking_op);
        assert_passes(&history);
        let expected = RevokedAccessStats {
            max_ms: 505, // 499 ms of waiting, plus 1 ms per event up to the read.
            max_entries: 1,
            calls: 1,
        };
        assert_eq!(judge(&history, Effort::Full).staleness, expected);
    }
    let (history, _) = stale_read_history(400, false, put("/app/x", "1"));
    assert_eq!(
        judge(&history, Effort::Full).staleness,
        RevokedAccessStats::default()
    );
}

#[test]
fn member_must_catch_up_after_the_faults_are_healed() {
    let revoking_op = || revoke_role("alice", "app");
    assert_passes(&stale_read_history(9000, true, revoking_op()).0);
    assert_passes(&stale_read_history(11_000, false, revoking_op()).0);
    let (history, call) = stale_read_history(11_000, true, revoking_op());
    let words = ["there had been no faults for"];
    assert_violates(&history, "P17", &[call], &words);
}
