//! Generates the workload for etcd's v2 API: one or two admins who revoke and grant permissions, and users who read,
//! write and watch a few keys on various members.

use crate::chance::Rng;
use crate::plan::{Client, MemberName, Members, Span, Step, When};
use gatehouse_judge::record::{Op, V2Ask};
use gatehouse_judge::text::Text;

const KEYS: [&str; 3] = ["/a", "/ab", "/b"];
const PATTERNS: [&str; 4] = ["/a", "/a*", "/b", "/*"];
const ROLES: [&str; 2] = ["reader", "writer"];
const USERS: [&str; 2] = ["alice", "bob"];

/// Label of the step that enables auth, in plans that start with auth disabled.
pub(super) const SWITCHING: &str = "switching";
/// Label of the step after auth is enabled, which deletes the `guest` role.
pub(super) const GUARDED: &str = "guarded";

/// Choices for the longest pause between two steps, in milliseconds.
const PAUSES_MS: [u64; 3] = [20, 150, 800];

/// Generates the set-up and the clients, and returns them with whether auth is enabled from the start. The counter
/// makes each written value unique.
pub(super) fn story(values: &mut u64, rng: &mut Rng) -> (Vec<Step>, Vec<Client>, bool) {
    let mut setup: Vec<Step> = KEYS.iter().map(|key| plain(put(key, values))).collect();
    for role in ROLES {
        let pattern = *rng.pick(&PATTERNS).expect("not empty");
        let patterns: Vec<Text> = vec![pattern.into()];
        setup.push(plain(V2Ask::Role {
            role: role.into(),
            read: patterns.clone(),
            write: patterns,
        }));
    }
    setup.push(plain(password("root", 1)));
    for (user, role) in USERS.into_iter().zip(ROLES) {
        setup.push(plain(V2Ask::User {
            name: user.into(),
            password: id(user, 1),
            roles: vec![role.into()],
        }));
    }
    let on_from_start = rng.chance(0.8);
    if on_from_start {
        setup.push(plain(V2Ask::Enable {}));
        setup.push(step("root", 1, no_guests()));
    }
    let mut clients = Vec::new();
    for number in 1..=rng.between(1, 2) {
        let mut steps = Vec::new();
        if !on_from_start && number == 1 {
            let mut switch = [plain(V2Ask::Enable {}), step("root", 1, no_guests())];
            for (step, label) in switch.iter_mut().zip([SWITCHING, GUARDED]) {
                step.when.label = Some(label.to_owned());
            }
            steps.extend(switch);
        }
        for _ in 0..rng.between(3, 9) {
            steps.push(step("root", 1, change(rng, values)));
        }
        clients.push(client(&format!("admin-{number}"), steps, rng));
    }
    for number in 1..=rng.between(1, 3) {
        let mut steps = Vec::new();
        for _ in 0..rng.between(4, 14) {
            let ask = wish(rng, values);
            steps.push(match rng.between(1, 8) {
                1 => plain(ask),
                other => {
                    let user = *rng.pick(&USERS).expect("not empty");
                    step(user, if other == 2 { 2 } else { 1 }, ask)
                }
            });
        }
        clients.push(client(&format!("client-{number}"), steps, rng));
    }
    (setup, clients, on_from_start)
}

fn client(name: &str, mut steps: Vec<Step>, rng: &mut Rng) -> Client {
    let high = *rng.pick(&PAUSES_MS).expect("not empty");
    for step in &mut steps {
        step.when.after_ms = Some(Span { low: 0, high });
        // Long enough to outlast some faults.
        step.when.timeout_ms = Some(*rng.pick(&[500, 3_000]).expect("not empty"));
    }
    let members = [
        MemberName::Leader,
        MemberName::Follower,
        MemberName::LastFollower,
        MemberName::Any,
    ];
    Client {
        name: name.to_owned(),
        certificate: None,
        member: Members::Named(*rng.pick(&members).expect("not empty")),
        retry: false,
        copies: None,
        steps,
    }
}

/// Generates a random request of an admin.
fn change(rng: &mut Rng, values: &mut u64) -> V2Ask {
    let user = *rng.pick(&USERS).expect("not empty");
    let role: Text = (*rng.pick(&ROLES).expect("not empty")).into();
    let pattern: Text = (*rng.pick(&PATTERNS).expect("not empty")).into();
    let name: Text = user.into();
    match rng.between(1, 12) {
        1 | 2 => V2Ask::Grant { name, role },
        3..=5 => V2Ask::Revoke { name, role },
        6 | 7 => V2Ask::Allow { role, pattern },
        8 | 9 => V2Ask::Forbid { role, pattern },
        10 => password(user, rng.between(1, 2)),
        11 => V2Ask::RoleDelete { role },
        _ => put(rng.pick(&KEYS).expect("not empty"), values),
    }
}

/// Generates a random read, write or watch.
fn wish(rng: &mut Rng, values: &mut u64) -> V2Ask {
    let key = *rng.pick(&KEYS).expect("not empty");
    match rng.between(1, 8) {
        1..=3 => put(key, values),
        4 => V2Ask::Watch { key: key.into() },
        other => V2Ask::Get {
            key: key.into(),
            quorum: other == 5,
        },
    }
}

/// Returns a put whose value is unique within the plan.
pub(super) fn put(key: &str, values: &mut u64) -> V2Ask {
    *values += 1;
    V2Ask::Put {
        key: key.into(),
        value: format!("v{values}").as_str().into(),
    }
}

pub(super) fn password(user: &str, number: u64) -> V2Ask {
    V2Ask::User {
        name: user.into(),
        password: id(user, number),
        roles: Vec::new(),
    }
}

fn no_guests() -> V2Ask {
    V2Ask::RoleDelete {
        role: "guest".into(),
    }
}

pub(super) fn id(user: &str, number: u64) -> Text {
    format!("{user}-{number}").as_str().into()
}

pub(super) fn plain(ask: V2Ask) -> Step {
    Step::plain(Op::V2 {
        user: "".into(),
        password: "".into(),
        ask,
    })
}

pub(super) fn step(user: &str, number: u64, ask: V2Ask) -> Step {
    Step {
        op: Op::V2 {
            user: user.into(),
            password: id(user, number),
            ask,
        },
        when: When::default(),
    }
}
