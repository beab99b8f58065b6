//! Tests of leases: permissions, attached keys and the log entries with which the cluster expires leases.

use super::script::*;
use super::{assert_passes, assert_undecided, assert_violates};
use crate::model::Refusal;
use crate::record::{History, HistoryEventKind, Op, Outcome, Reply};

const LEASE: i64 = 7;

/// TTL of the test lease, in milliseconds.
const TTL_MS: u64 = 5000;

const AUTH_ENABLE_CALL: u64 = 7;

fn put_with_lease(key: &str) -> Op {
    Op::leased_put(key, "1", LEASE)
}

fn list_lease_keys() -> Op {
    Op::LeaseTimeToLive {
        lease: LEASE,
        keys: true,
    }
}

/// Builds a history with a lease that is due to expire. Root grants the lease and attaches the key `/root` to it. Alice
/// logs in, and then the lease's TTL passes.
///
/// Returns four values: the history builder, the call number of root's login, the call number of alice's login, and the
/// log index of the lease grant.
fn script_with_due_lease() -> (TestHistoryBuilder, u64, u64, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let grant = Op::LeaseGrant {
        lease: LEASE,
        ttl: 5,
    };
    script.execute("root", 1, Some(root), grant);
    let granted = script.index();
    script.execute("root", 1, Some(root), put_with_lease("/root"));
    let alice = script.log_in("alice", 1, "alice", "old");
    script.wait_ms(TTL_MS);
    (script, root, alice, granted)
}

#[test]
fn lease_expiry_deletes_attached_keys_unless_the_lease_was_renewed() {
    let (mut script, root, _, granted) = script_with_due_lease();
    let renew = Op::LeaseKeepAlive { lease: LEASE };
    script.execute("root", 1, Some(root), renew);
    let renewed = script.index();
    script.expire_lease(LEASE, granted);
    let index = script.index();
    script.read_at("root", 2, Some(root), list_lease_keys(), index);
    script.wait_ms(TTL_MS);
    script.expire_lease(LEASE, renewed);
    let index = script.index();
    script.read_at("root", 2, Some(root), list_lease_keys(), index);
    script.read_at("root", 2, Some(root), get("/root"), index);
    script.execute("root", 1, Some(root), Op::LeaseRevoke { lease: LEASE });
    assert_passes(&script.history());
}

#[test]
fn reading_keys_of_an_expired_lease_violates_linearizability() {
    let (mut script, root, _, granted) = script_with_due_lease();
    let index = script.index();
    script.expire_lease(LEASE, granted);
    // The member responds as if the lease still existed.
    let read = script.invoke("root", 2, Some(root), list_lease_keys());
    let response = script.serve(read, index);
    script.events.pop();
    let newest = script.index();
    let _ = script.serve(read, newest);
    script.respond(read, response);
    assert_violates(&script.history(), "LIN", &[read], &["lease-time-to-live 7"]);
}

#[test]
fn listing_the_keys_of_a_lease_needs_read_permission() {
    let (mut script, _, alice, _) = script_with_due_lease();
    let index = script.index();
    let read = script.invoke("alice", 2, Some(alice), list_lease_keys());
    let response = script.serve(read, index);
    assert_eq!(response, Err(Refusal::PermissionDenied));
    let names = vec!["/root".into()];
    let leaked = Reply {
        ttl: Some(5),
        names,
        ..Reply::default()
    };
    script.respond(read, Ok(leaked));
    assert_violates(
        &script.history(),
        "P12",
        &[read],
        &["lease-time-to-live 7 with keys"],
    );
}

#[test]
fn put_with_a_lease_needs_write_permission_on_all_attached_keys() {
    let (mut correct, _, alice, _) = script_with_due_lease();
    correct.execute("alice", 1, Some(alice), put_with_lease("/app/x"));
    assert_passes(&correct.history());
    let (mut wrong, _, alice, _) = script_with_due_lease();
    let call = wrong.force_allow("alice", 1, Some(alice), put_with_lease("/app/x"));
    assert_violates(
        &wrong.history(),
        "P1",
        &[call],
        &["put /app/x with lease 7"],
    );
}

/// Builds a history in which a lease is renewed once and then `ms` milliseconds pass. If `disturbed` is true, a member
/// is down during that time. If `ends` is true, the lease expires at the end. Returns the history and the call number
/// of the LeaseGrant call.
fn history_after_renewal(ms: u64, ends: bool, disturbed: bool) -> (History, u64) {
    let (mut script, root, ..) = script_with_due_lease();
    script.push(HistoryEventKind::Role {
        member: 1,
        term: 1,
        leader: true,
    });
    let renew = Op::LeaseKeepAlive { lease: LEASE };
    script.execute("root", 1, Some(root), renew);
    let renewed = script.index();
    if disturbed {
        let what = "kill n1".into();
        script.push(HistoryEventKind::Fault { what });
    }
    script.wait_ms(ms);
    if ends {
        script.expire_lease(LEASE, renewed);
    }
    (script.history(), AUTH_ENABLE_CALL + 2)
}

#[test]
fn large_deletion_extends_the_limit_for_a_lease_expiry_only_if_it_began_before_that_limit() {
    // The deletion ends 3 s after the TTL, and the lease expires `later_ms` after that.
    let history = |deletion_ms: u64, later_ms: u64| {
        let (mut script, root, ..) = script_with_due_lease();
        script.push(HistoryEventKind::Role {
            member: 1,
            term: 1,
            leader: true,
        });
        script.execute("root", 1, Some(root), Op::LeaseKeepAlive { lease: LEASE });
        let renewed = script.index();
        script.wait_ms(TTL_MS + 3000);
        let what = format!("n2 deleted 90 keys in {deletion_ms} ms")
            .as_str()
            .into();
        script.push(HistoryEventKind::Fault { what });
        script.wait_ms(later_ms);
        script.expire_lease(LEASE, renewed);
        script.history()
    };
    assert_passes(&history(4000, 1500));
    let grant = AUTH_ENABLE_CALL + 2;
    for late in [history(4000, 2500), history(500, 0)] {
        assert_violates(&late, "P17", &[grant], &["still existed"]);
    }
}

#[test]
fn lease_must_expire_neither_early_nor_long_after_its_ttl() {
    for ms in [TTL_MS, TTL_MS + 1500] {
        assert_passes(&history_after_renewal(ms, true, false).0);
    }
    let (early, grant) = history_after_renewal(TTL_MS - 100, true, false);
    let words = ["lease-grant 7", "after its last renewal", "its TTL is 5 s"];
    assert_violates(&early, "P17", &[grant], &words);
    for ends in [true, false] {
        let (late, grant) = history_after_renewal(TTL_MS + 2500, ends, false);
        assert_violates(&late, "P17", &[grant], &["lease-grant 7", "still existed"]);
        // The next leader restarts the lease's timer.
        assert_passes(&history_after_renewal(TTL_MS + 2500, ends, true).0);
    }
}

#[test]
fn leader_change_must_reset_leases_to_the_full_ttl_if_so_configured() {
    let expired_after = |ms, leader_restarts_leases| {
        let (mut script, _, _, granted) = script_with_due_lease();
        script.push(HistoryEventKind::Role {
            member: 1,
            term: 1,
            leader: true,
        });
        script.wait_ms(ms);
        script.expire_lease(LEASE, granted);
        let mut history = script.history();
        history.header.leader_restarts_leases = leader_restarts_leases;
        history
    };
    assert_passes(&expired_after(TTL_MS, true));
    assert_passes(&expired_after(TTL_MS - 100, false));
    let (grant, words) = (AUTH_ENABLE_CALL + 2, ["after the election"]);
    let mut early = expired_after(TTL_MS - 100, true);
    assert_violates(&early, "P17", &[grant], &words);
    early.header.lease_restart_max_s = Some(TTL_MS / 1_000);
    assert_violates(&early, "P17", &[grant], &words);
    early.header.lease_restart_max_s = Some(TTL_MS / 1_000 - 1);
    assert_passes(&early);
}

#[test]
fn members_must_agree_on_the_result_of_a_lease_expiry() {
    let (mut script, _, _, granted) = script_with_due_lease();
    let index = script.expire_lease(LEASE, granted);
    let mut history = script.history();
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && (applied.member, applied.index) == (2, index)
        {
            applied.decision = "permission denied".into();
        }
    }
    assert_violates(&history, "P9", &[], &["n1 and n2 differ", "decision"]);
}

#[test]
fn lease_expiry_entry_without_a_lease_id_gives_an_undecided_verdict() {
    let (mut script, _, _, granted) = script_with_due_lease();
    let index = script.expire_lease(LEASE, granted);
    let mut history = script.history();
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && applied.index == index
        {
            applied.lease = None;
        }
    }
    assert_undecided(&history, "names no lease");
}

/// The clients' calls do not reveal when a lease expired. The checker therefore cannot check leases without the events
/// that the members record.
#[test]
fn lease_history_with_only_client_events_gives_an_undecided_verdict() {
    let (script, ..) = script_with_due_lease();
    let mut history = script.history();
    let is_seen = |what: &HistoryEventKind| {
        matches!(
            what,
            HistoryEventKind::Invoke { .. } | HistoryEventKind::Return { .. }
        )
    };
    history.events.retain(|event| is_seen(&event.what));
    assert_undecided(&history, "involves a lease");
    for event in &mut history.events {
        if let HistoryEventKind::Return { outcome, .. } = &mut event.what {
            *outcome = Outcome::Unknown {
                code: "Unavailable".into(),
                message: "lost".into(),
            };
        }
    }
    assert_undecided(&history, "involves a lease");
}
