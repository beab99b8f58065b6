//! Adds races between a call and a revocation. An admin waits until a call by alice has been sent, immediately revokes
//! her role or changes her password, and then writes a value that she must not see. Random calls rarely produce this
//! overlap.

use crate::fuzz::cast::{ALICES_ROLE, login_as, password};
use crate::fuzz::data_calls::{plain_put, serializable_get};
use crate::plan::{Client, DelayWindow, MemberRole, MemberSelector, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Fraction of the seeds that have these races.
const SEED_SHARE: f64 = 0.2;

/// Keys that alice may read and write from the start.
const KEYS: [&str; 3] = ["a", "a1", "b"];

/// The delay windows in which a revocation can overtake a call.
const WINDOWS: [&str; 2] = ["password-checked-to-proposed", "check-to-read"];
/// Choices for the longest delay in these windows, in milliseconds.
const DELAY_MS_MAX: [u64; 3] = [30, 150, 400];

/// The call that alice has in flight when her access is revoked.
#[derive(Clone, Copy)]
enum RacingCall {
    Login,
    SerializableGet,
    SerializableTxn,
}

/// For some seeds, adds alice's client and the admin's. They are appended, so that the other clients keep their
/// numbers.
pub(in crate::fuzz) fn add(
    clients: &mut Vec<Client>,
    windows: &mut Vec<DelayWindow>,
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let kinds = [
        RacingCall::Login,
        RacingCall::SerializableGet,
        RacingCall::SerializableTxn,
    ];
    let kind = *rng.pick(&kinds).expect("not empty");
    let mut racer = vec![login("alice", None)];
    let mut rival = vec![login("root", None)];
    for round in 1..=rng.between(1, 4) {
        race(kind, round, (&mut racer, &mut rival), rng);
    }
    clients.push(client("racer", racer, false));
    clients.push(client("rival", rival, true));
    let ms = Span {
        low: 0,
        high: *rng.pick(&DELAY_MS_MAX).expect("not empty"),
    };
    for name in WINDOWS {
        if !windows.iter().any(|window| window.name == name) {
            windows.push(DelayWindow {
                name: name.to_owned(),
                member: None,
                ms,
                chance: 1.0,
            });
        }
    }
}

/// Adds the steps of one race. Alice's role and password are restored at its end.
fn race(
    kind: RacingCall,
    round: u64,
    (racer, rival): (&mut Vec<Step>, &mut Vec<Step>),
    rng: &mut Rng,
) {
    let key = *rng.pick(&KEYS).expect("not empty");
    let (begun, revoked) = (format!("begun-{round}"), format!("taken-{round}"));
    let (call, revoke, restore) = match kind {
        RacingCall::Login => (
            login("alice", None).op,
            change_password(2),
            change_password(1),
        ),
        RacingCall::SerializableGet => (
            serializable_get(key),
            grant_or_revoke_role(false),
            grant_or_revoke_role(true),
        ),
        RacingCall::SerializableTxn => {
            let txn = Op::Txn {
                compare: Vec::new(),
                success: vec![serializable_get(key)],
                failure: Vec::new(),
            };
            (txn, grant_or_revoke_role(false), grant_or_revoke_role(true))
        }
    };
    let mut call = after(call, Span { low: 0, high: 800 });
    call.when.label = Some(begun.clone());
    racer.push(call);
    let mut revoke = after(revoke, Span { low: 0, high: 60 });
    revoke.when.wait_for_start = Some(begun);
    rival.extend([revoke, put(key, &format!("secret-{round}"))]);
    let end = rival.last_mut().expect("pushed above");
    end.when.label = Some(revoked.clone());
    // Test what alice's token still allows after the revocation has been acknowledged.
    let mut last = put(key, &format!("stolen-{round}"));
    last.when.wait_for = Some(revoked);
    racer.push(last);
    rival.push(after(restore, Span { low: 50, high: 300 }));
    racer.push(login(
        "alice",
        Some(Span {
            low: 400,
            high: 700,
        }),
    ));
}

fn client(name: &str, steps: Vec<Step>, retry: bool) -> Client {
    Client {
        name: name.to_owned(),
        certificate: None,
        member: MemberSelector::Named(MemberRole::Any),
        retry,
        copies: None,
        steps,
    }
}

fn after(op: Op, pause: Span) -> Step {
    let when = StepOptions {
        after_ms: Some(pause),
        ..StepOptions::default()
    };
    Step { op, when }
}

fn login(user: &str, pause: Option<Span>) -> Step {
    let login = login_as(user);
    after(login, pause.unwrap_or_default())
}

fn change_password(number: u64) -> Op {
    Op::ChangePassword {
        user: "alice".into(),
        password: password("alice", number).into(),
    }
}

fn grant_or_revoke_role(given: bool) -> Op {
    let (user, role) = ("alice".into(), ALICES_ROLE.into());
    if given {
        Op::GrantRole { user, role }
    } else {
        Op::RevokeRole { user, role }
    }
}

fn put(key: &str, value: &str) -> Step {
    Step::plain(plain_put(key, value))
}
