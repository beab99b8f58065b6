//! Adds a client whose request options need additional permissions. Its user may only write one key, and may read and
//! write the next key. The client attaches both keys to leases, one of which also holds a key that the user may not
//! access. The options of a put, delete or transaction (`prev_kv`, the lease) then decide whether the call is allowed.

use super::insert_before_auth_enable;
use crate::fuzz::cast::{login_as, password};
use crate::fuzz::data_calls::serializable_get;
use crate::plan::{Client, MemberRole, MemberSelector, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::{Grant, GrantKind, Op};

/// Fraction of the seeds that have this client.
const SEED_SHARE: f64 = 0.2;

/// Name of the client and of its user, who has a role that no other user has.
pub(in crate::fuzz) const USER: &str = "erin";

/// A key that the user may write but not read.
const WRITE_ONLY_KEY: &str = "e";
/// A key that the user may read and write.
const READ_WRITE_KEY: &str = "f";
/// A key that the user may neither read nor write. It is attached to [`SHARED_LEASE`].
const FORBIDDEN_KEY: &str = "g";

/// ID of a lease that holds only the user's keys. No other client uses this lease or the shared one.
const OWN_LEASE: i64 = 21;
/// ID of a lease that also holds a key that the user may not access.
const SHARED_LEASE: i64 = 22;

/// TTL of both leases, in seconds. It is longer than any run.
const TTL_S: i64 = 3_600;

/// Pause between the client's calls, in milliseconds.
const PAUSE: Span = Span { low: 0, high: 300 };

/// For some seeds, adds the client and the set-up steps that it needs.
pub(in crate::fuzz) fn add(setup: &mut Vec<Step>, clients: &mut Vec<Client>, rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    for op in setup_ops() {
        insert_before_auth_enable(setup, op);
    }
    let mut steps = vec![step(login_as(USER))];
    for number in 1..=rng.between(6, 14) {
        let op = generate_call(number, rng);
        steps.push(step(op));
    }
    clients.push(Client {
        name: USER.to_owned(),
        member: MemberSelector::Named(MemberRole::Any),
        retry: rng.chance(0.5),
        copies: None,
        certificate: None,
        steps,
    });
}

fn setup_ops() -> Vec<Op> {
    let (user, role) = (|| USER.into(), || "half".into());
    let grant = |kind, key: &str| Op::GrantPermission {
        role: role(),
        grant: Grant {
            kind,
            key: key.into(),
            range_end: "".into(),
        },
    };
    let lease = |lease| Op::LeaseGrant { lease, ttl: TTL_S };
    let password = password(USER, 1).into();
    vec![
        Op::UserAdd {
            user: user(),
            password,
        },
        Op::RoleAdd { role: role() },
        grant(GrantKind::Write, WRITE_ONLY_KEY),
        grant(GrantKind::Readwrite, READ_WRITE_KEY),
        Op::GrantRole {
            user: user(),
            role: role(),
        },
        lease(OWN_LEASE),
        lease(SHARED_LEASE),
        put(WRITE_ONLY_KEY, 0, OWN_LEASE, false),
        put(FORBIDDEN_KEY, 0, SHARED_LEASE, false),
    ]
}

/// Generates a call that is allowed or denied depending on a single option.
fn generate_call(number: u64, rng: &mut Rng) -> Op {
    let key = *rng
        .pick(&[WRITE_ONLY_KEY, READ_WRITE_KEY])
        .expect("not empty");
    let lease = *rng
        .pick(&[0, OWN_LEASE, OWN_LEASE, SHARED_LEASE])
        .expect("not empty");
    let prev_kv = rng.chance(0.5);
    match rng.between(1, 6) {
        1..=3 => put(key, number, lease, prev_kv),
        4 => Op::Delete {
            key: WRITE_ONLY_KEY.into(),
            // Delete either the write-only key alone, or both keys, on which the user has different permissions.
            range_end: rng
                .pick(&["", FORBIDDEN_KEY])
                .expect("not empty")
                .to_string()
                .into(),
            prev_kv,
        },
        _ => Op::Txn {
            compare: Vec::new(),
            success: vec![
                serializable_get(READ_WRITE_KEY),
                put(key, number, lease, prev_kv),
            ],
            failure: Vec::new(),
        },
    }
}

fn put(key: &str, number: u64, lease: i64, prev_kv: bool) -> Op {
    Op::Put {
        key: key.into(),
        value: format!("{key}{number}").into(),
        prev_kv,
        lease,
    }
}

fn step(op: Op) -> Step {
    let when = StepOptions {
        after_ms: Some(PAUSE),
        ..StepOptions::default()
    };
    Step { op, when }
}
