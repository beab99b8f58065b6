//! Tests of leases: permissions, attached keys and the expiry entries that the cluster proposes.

use super::script::*;
use super::{breaks, is_undecided, passes};
use crate::model::Refusal;
use crate::record::{History, Op, Outcome, Reply, What};

const LEASE: i64 = 7;

/// TTL of the test lease, in milliseconds.
const TTL_MS: u64 = 5000;

/// Number of the call that enables auth.
const ENABLED: u64 = 7;

fn leased(key: &str) -> Op {
    Op::Put {
        key: key.into(),
        value: "1".into(),
        prev_kv: false,
        lease: LEASE,
    }
}

fn keys() -> Op {
    Op::LeaseTimeToLive {
        lease: LEASE,
        keys: true,
    }
}

/// Sets up root's lease with the key `/root`, logs alice in and waits until the lease is due to expire. Returns the
/// script, root's and alice's logins, and the index of the grant.
fn script() -> (Script, u64, u64, u64) {
    let (mut script, root) = Script::with_auth();
    let grant = Op::LeaseGrant {
        lease: LEASE,
        ttl: 5,
    };
    script.done("root", 1, Some(root), grant);
    let granted = script.index();
    script.done("root", 1, Some(root), leased("/root"));
    let alice = script.log_in("alice", 1, "alice", "old");
    script.wait_ms(TTL_MS);
    (script, root, alice, granted)
}

#[test]
fn an_expiry_takes_the_keys_unless_a_renewal_came_first() {
    let (mut script, root, _, granted) = script();
    let renew = Op::LeaseKeepAlive { lease: LEASE };
    script.done("root", 1, Some(root), renew);
    let renewed = script.index();
    script.expire_lease(LEASE, granted);
    let index = script.index();
    script.read_at("root", 2, Some(root), keys(), index);
    script.wait_ms(TTL_MS);
    script.expire_lease(LEASE, renewed);
    let index = script.index();
    script.read_at("root", 2, Some(root), keys(), index);
    script.read_at("root", 2, Some(root), get("/root"), index);
    script.done("root", 1, Some(root), Op::LeaseRevoke { lease: LEASE });
    passes(&script.history());
}

#[test]
fn keys_that_outlive_their_lease_are_noticed() {
    let (mut script, root, _, granted) = script();
    let index = script.index();
    script.expire_lease(LEASE, granted);
    // The member responds as if the lease still existed.
    let read = script.invoke("root", 2, Some(root), keys());
    let told = script.serve(read, index);
    script.events.pop();
    let newest = script.index();
    let _ = script.serve(read, newest);
    script.end(read, told);
    breaks(&script.history(), "LIN", &[read], &["lease-time-to-live 7"]);
}

#[test]
fn keys_of_a_lease_are_not_for_everybody() {
    let (mut script, _, alice, _) = script();
    let index = script.index();
    let read = script.invoke("alice", 2, Some(alice), keys());
    let told = script.serve(read, index);
    assert_eq!(told, Err(Refusal::PermissionDenied));
    let names = vec!["/root".into()];
    let leaked = Reply {
        ttl: Some(5),
        names,
        ..Reply::default()
    };
    script.end(read, Ok(leaked));
    breaks(
        &script.history(),
        "P12",
        &[read, ENABLED],
        &["lease-time-to-live 7 with keys"],
    );
}

#[test]
fn whoever_may_not_write_its_keys_attaches_nothing_to_a_lease() {
    let (mut right, _, alice, _) = script();
    right.done("alice", 1, Some(alice), leased("/app/x"));
    passes(&right.history());
    let (mut wrong, _, alice, _) = script();
    let call = wrong.forced("alice", 1, Some(alice), leased("/app/x"));
    breaks(
        &wrong.history(),
        "P1",
        &[call, ENABLED],
        &["put /app/x with lease 7"],
    );
}

/// Returns a history in which the lease is renewed once and `ms` milliseconds pass, and the call number of the grant.
/// The lease then expires if `ends` is set. A fault is active during the wait if `disturbed` is set.
fn ended_after(ms: u64, ends: bool, disturbed: bool) -> (History, u64) {
    let (mut script, root, ..) = script();
    script.push(What::Role {
        member: 1,
        term: 1,
        leader: true,
    });
    let renew = Op::LeaseKeepAlive { lease: LEASE };
    script.done("root", 1, Some(root), renew);
    let renewed = script.index();
    if disturbed {
        let what = "kill n1".into();
        script.push(What::Fault { what });
    }
    script.wait_ms(ms);
    if ends {
        script.expire_lease(LEASE, renewed);
    }
    (script.history(), ENABLED + 2)
}

#[test]
fn a_lease_lives_for_its_time_and_not_much_longer() {
    for ms in [TTL_MS, TTL_MS + 1500] {
        passes(&ended_after(ms, true, false).0);
    }
    let (early, grant) = ended_after(TTL_MS - 100, true, false);
    let words = ["lease-grant 7", "was ended for its age", "granted for 5 s"];
    breaks(&early, "P17", &[grant], &words);
    for ends in [true, false] {
        let (late, grant) = ended_after(TTL_MS + 2500, ends, false);
        breaks(&late, "P17", &[grant], &["lease-grant 7", "still there"]);
        // The next leader restarts the lease's timer.
        passes(&ended_after(TTL_MS + 2500, ends, true).0);
    }
}

#[test]
fn an_expiry_that_members_decide_differently_is_noticed() {
    let (mut script, _, _, granted) = script();
    let index = script.expire_lease(LEASE, granted);
    let mut history = script.history();
    for event in &mut history.events {
        if let What::Applied(applied) = &mut event.what
            && (applied.member, applied.index) == (2, index)
        {
            applied.decision = "permission denied".into();
        }
    }
    breaks(&history, "P9", &[], &["n1 and n2 differ", "decision"]);
}

#[test]
fn an_expiry_that_names_no_lease_leaves_the_rest_undecided() {
    let (mut script, _, _, granted) = script();
    let index = script.expire_lease(LEASE, granted);
    let mut history = script.history();
    for event in &mut history.events {
        if let What::Applied(applied) = &mut event.what
            && applied.index == index
        {
            applied.lease = None;
        }
    }
    is_undecided(&history, "names no lease");
}

/// The clients' calls do not reveal when a lease expired, so leases cannot be checked without the members' records.
#[test]
fn without_the_members_records_leases_are_not_judged() {
    let (script, ..) = script();
    let mut history = script.history();
    let is_seen = |what: &What| matches!(what, What::Invoke { .. } | What::Return { .. });
    history.events.retain(|event| is_seen(&event.what));
    is_undecided(&history, "is about leases");
    for event in &mut history.events {
        if let What::Return { outcome, .. } = &mut event.what {
            *outcome = Outcome::Unknown {
                code: "Unavailable".into(),
                message: "lost".into(),
            };
        }
    }
    is_undecided(&history, "is about leases");
}
