//! Adds races between a call and the revocation of the caller's access. An admin waits until the user `alice` has sent
//! a call, and immediately revokes her role or changes her password. The admin then writes a value that she must not
//! see. Random calls rarely produce this overlap.

use crate::fuzz::initial_state::ALICES_ROLE;
use crate::fuzz::ops::{
    grant_role, login_as, password, plain_put, plain_txn, revoke_role, serializable_get,
};
use crate::fuzz::steps::{ANY_MEMBER, after, new_client, set_delay_if_absent};
use crate::plan::{ClientSpec, DelayWindow, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Probability that a generated plan includes a race in which an admin revokes a user's access during that user's call.
const SEED_SHARE: f64 = 0.2;

/// Keys that alice may read and write from the start.
const KEYS: [&str; 3] = ["a", "a1", "b"];

/// Names of the points in the server's code at which the simulator delays a call. During the delay, an admin can revoke
/// the caller's access before the call completes.
const DELAY_WINDOWS: [&str; 2] = ["password-checked-to-proposed", "check-to-read"];
/// Upper bounds on the delay that is injected at the points in `DELAY_WINDOWS`, in milliseconds. Each plan picks one of
/// these bounds at random.
const DELAY_MS_MAX: [u64; 3] = [30, 150, 400];

/// The kind of call that the user `alice` has in flight when an admin revokes that user's access.
#[derive(Clone, Copy)]
enum CallRacingWithRevocation {
    Login,
    SerializableGet,
    SerializableTxn,
}

/// In a random share of the generated plans, adds a race between a login or serializable read and a revocation of
/// access. One new client makes the call as the user `alice`, and another revokes that user's access as `root`.
///
/// The clients are appended to `clients`, so that the existing clients keep their positions, which seed their random
/// choices.
pub(in crate::fuzz) fn add_broad(
    clients: &mut Vec<ClientSpec>,
    windows: &mut Vec<DelayWindow>,
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let kinds = [
        CallRacingWithRevocation::Login,
        CallRacingWithRevocation::SerializableGet,
        CallRacingWithRevocation::SerializableTxn,
    ];
    let kind = rng.one_of(&kinds);
    let mut racer = vec![after(0, 0, login_as("alice"))];
    let mut rival = vec![after(0, 0, login_as("root"))];
    for round in 1..=rng.between(1, 4) {
        race(kind, round, (&mut racer, &mut rival), rng);
    }
    clients.push(new_client("racer", ANY_MEMBER, racer));
    clients.push(ClientSpec {
        retry: true,
        ..new_client("rival", ANY_MEMBER, rival)
    });
    let ms = RandomRange {
        low: 0,
        high: rng.one_of(&DELAY_MS_MAX),
    };
    for name in DELAY_WINDOWS {
        set_delay_if_absent(windows, name, None, ms);
    }
}

/// Adds the steps for one race between a call of the user `alice` and a revocation of that user's access.
///
/// - `racer` is the step list of `alice`, and gets the call.
/// - `rival` is the step list of the admin. It gets the revocation, and a later step that restores the access.
fn race(
    kind: CallRacingWithRevocation,
    round: u64,
    (racer, rival): (&mut Vec<PlanStep>, &mut Vec<PlanStep>),
    rng: &mut Rng,
) {
    let key = rng.one_of(&KEYS);
    let (begun, revoked) = (format!("begun-{round}"), format!("taken-{round}"));
    let (call, revoke, restore) = match kind {
        CallRacingWithRevocation::Login => {
            (login_as("alice"), change_password(2), change_password(1))
        }
        CallRacingWithRevocation::SerializableGet => (
            serializable_get(key),
            revoke_role("alice", ALICES_ROLE),
            grant_role("alice", ALICES_ROLE),
        ),
        CallRacingWithRevocation::SerializableTxn => {
            let txn = plain_txn(vec![serializable_get(key)]);
            (
                txn,
                revoke_role("alice", ALICES_ROLE),
                grant_role("alice", ALICES_ROLE),
            )
        }
    };
    let mut call = after(0, 800, call);
    call.when.label = Some(begun.clone());
    racer.push(call);
    let mut revoke = after(0, 60, revoke);
    revoke.when.wait_for_start = Some(begun);
    rival.extend([revoke, put(key, &format!("secret-{round}"))]);
    let end = rival.last_mut().expect("pushed above");
    end.when.label = Some(revoked.clone());
    // Test what alice's token still allows after the revocation has been acknowledged.
    let mut last = put(key, &format!("stolen-{round}"));
    last.when.wait_for = Some(revoked);
    racer.push(last);
    rival.push(after(50, 300, restore));
    racer.push(after(400, 700, login_as("alice")));
}

fn change_password(number: u64) -> Op {
    Op::ChangePassword {
        user: "alice".into(),
        password: password("alice", number).into(),
    }
}

fn put(key: &str, value: &str) -> PlanStep {
    PlanStep::plain(plain_put(key, value))
}
