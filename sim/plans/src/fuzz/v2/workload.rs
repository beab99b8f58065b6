//! Generates the workload for etcd's v2 API: one or two admins who revoke and grant permissions, and users who read,
//! write and watch a few keys on various members.

use crate::fuzz::ops::password;
use crate::fuzz::steps::new_client;
use crate::plan::{ClientSpec, MemberRole, MemberSelector, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, V2Ask};
use gatehouse_judge::text::Text;

const KEYS: [&str; 3] = ["/a", "/ab", "/b"];
const PATTERNS: [&str; 4] = ["/a", "/a*", "/b", "/*"];
const ROLES: [&str; 2] = ["reader", "writer"];
const USERS: [&str; 2] = ["alice", "bob"];

/// Label of the client step that enables auth. Only plans that start with auth disabled have such a step.
pub(super) const ENABLE_AUTH_LABEL: &str = "switching";
/// Label of the client step that deletes the `guest` role, which the v2 API applies to requests without credentials.
/// The client runs this step directly after the step that enables auth.
pub(super) const GUEST_DELETED_LABEL: &str = "guarded";

/// Upper bounds on the pause between two steps of a client, in milliseconds. Each client picks one of these bounds at
/// random.
const PAUSES_MS: [u64; 3] = [20, 150, 800];

/// Generates the workload for etcd's v2 API. Returns the set-up steps, the clients, and a flag that is `true` if the
/// set-up enables auth. `value_counter` is incremented for each put, so that every written value is unique.
pub(in crate::fuzz) fn workload(
    value_counter: &mut u64,
    rng: &mut Rng,
) -> (Vec<PlanStep>, Vec<ClientSpec>, bool) {
    let mut setup: Vec<PlanStep> = KEYS
        .iter()
        .map(|key| anonymous_step(put(key, value_counter)))
        .collect();
    for role in ROLES {
        let pattern = rng.one_of(&PATTERNS);
        let patterns: Vec<Text> = vec![pattern.into()];
        setup.push(anonymous_step(V2Ask::Role {
            role: role.into(),
            read: patterns.clone(),
            write: patterns,
        }));
    }
    setup.push(anonymous_step(set_password("root", 1)));
    for (user, role) in USERS.into_iter().zip(ROLES) {
        setup.push(anonymous_step(V2Ask::User {
            name: user.into(),
            password: password_id(user, 1),
            roles: vec![role.into()],
        }));
    }
    let on_from_start = rng.chance(0.8);
    if on_from_start {
        setup.push(anonymous_step(V2Ask::Enable {}));
        setup.push(step_as("root", 1, delete_guest_role()));
    }
    let mut clients = Vec::new();
    for number in 1..=rng.between(1, 2) {
        let mut steps = Vec::new();
        if !on_from_start && number == 1 {
            let mut switch = [
                anonymous_step(V2Ask::Enable {}),
                step_as("root", 1, delete_guest_role()),
            ];
            for (step, label) in switch
                .iter_mut()
                .zip([ENABLE_AUTH_LABEL, GUEST_DELETED_LABEL])
            {
                step.when.label = Some(label.to_owned());
            }
            steps.extend(switch);
        }
        for _ in 0..rng.between(3, 9) {
            steps.push(step_as("root", 1, admin_request(rng, value_counter)));
        }
        clients.push(client(&format!("admin-{number}"), steps, rng));
    }
    for number in 1..=rng.between(1, 3) {
        let mut steps = Vec::new();
        for _ in 0..rng.between(4, 14) {
            let request = user_request(rng, value_counter);
            steps.push(match rng.between(1, 8) {
                1 => anonymous_step(request),
                other => {
                    let user = rng.one_of(&USERS);
                    step_as(user, if other == 2 { 2 } else { 1 }, request)
                }
            });
        }
        clients.push(client(&format!("client-{number}"), steps, rng));
    }
    (setup, clients, on_from_start)
}

fn client(name: &str, mut steps: Vec<PlanStep>, rng: &mut Rng) -> ClientSpec {
    let high = rng.one_of(&PAUSES_MS);
    for step in &mut steps {
        if let Op::V2 { ask, .. } = &mut step.op
            && let V2Ask::Watch { key } = ask.clone()
            && rng.chance(0.4)
        {
            *ask = V2Ask::WatchHistory { key };
        }
        step.when.after_ms = Some(RandomRange { low: 0, high });
        // Long enough to outlast some faults.
        step.when.timeout_ms = Some(rng.one_of(&[500, 3_000]));
    }
    let members = [
        MemberRole::Leader,
        MemberRole::Follower,
        MemberRole::LastFollower,
        MemberRole::Any,
    ];
    new_client(name, MemberSelector::Named(rng.one_of(&members)), steps)
}

fn admin_request(rng: &mut Rng, value_counter: &mut u64) -> V2Ask {
    let user = rng.one_of(&USERS);
    let role: Text = rng.one_of(&ROLES).into();
    let pattern: Text = rng.one_of(&PATTERNS).into();
    let name: Text = user.into();
    match rng.between(1, 12) {
        1 | 2 => V2Ask::Grant { name, role },
        3..=5 => V2Ask::Revoke { name, role },
        6 | 7 => V2Ask::Allow { role, pattern },
        8 | 9 => V2Ask::Forbid { role, pattern },
        10 => set_password(user, rng.between(1, 2)),
        11 => V2Ask::RoleDelete { role },
        _ => put(rng.one_of(&KEYS), value_counter),
    }
}

/// Generates a random read, write or watch.
fn user_request(rng: &mut Rng, value_counter: &mut u64) -> V2Ask {
    let key = rng.one_of(&KEYS);
    match rng.between(1, 8) {
        1..=3 => put(key, value_counter),
        4 => V2Ask::Watch { key: key.into() },
        other => V2Ask::Get {
            key: key.into(),
            quorum: other == 5,
        },
    }
}

/// Returns a put whose value is unique within the plan.
pub(super) fn put(key: &str, value_counter: &mut u64) -> V2Ask {
    *value_counter += 1;
    V2Ask::Put {
        key: key.into(),
        value: format!("v{value_counter}").as_str().into(),
    }
}

pub(super) fn set_password(user: &str, number: u64) -> V2Ask {
    V2Ask::User {
        name: user.into(),
        password: password_id(user, number),
        roles: Vec::new(),
    }
}

fn delete_guest_role() -> V2Ask {
    V2Ask::RoleDelete {
        role: "guest".into(),
    }
}

pub(super) fn password_id(user: &str, number: u64) -> Text {
    password(user, number).into()
}

pub(super) fn anonymous_step(request: V2Ask) -> PlanStep {
    PlanStep::plain(Op::V2 {
        user: "".into(),
        password: "".into(),
        ask: request,
    })
}

pub(super) fn step_as(user: &str, number: u64, request: V2Ask) -> PlanStep {
    PlanStep::plain(Op::V2 {
        user: user.into(),
        password: password_id(user, number),
        ask: request,
    })
}
