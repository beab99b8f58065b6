//! A workload in which an admin creates and changes users with every form of password, and switches auth off and on.
//! The admin tries logins after each change. Meanwhile, other clients log in and keep watches open.

use crate::fuzz::focused_builder::{ANONYMOUS, SingleFeaturePlanBuilder};
use crate::fuzz::initial_state::ALICES_ROLE;
use crate::fuzz::ops::{grant_role, login_as, password, plain_get, plain_put, revoke_role};
use crate::fuzz::steps::{after, login_step, set_delay};
use crate::plan::{PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse::window::ServerDelayPoint;
use gatehouse_judge::record::{Op, WatchRequest};

/// The users whose passwords take every form. No other workload uses them.
const USERS: [&str; 2] = ["erin", "frank"];

/// Number of changes that the admin makes. A change consists of up to seven calls.
const CHANGES: u64 = 10;

/// Adds the admin, two clients that log in, and the watchers.
pub(super) fn add(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    for user in USERS {
        let without_password = format!("@no-password:{}", password(user, 1));
        let id = rng.one_of(&[&password(user, 1), &without_password]).clone();
        builder.add_setup_step(add_user(user, &id));
        builder.add_setup_step(grant_role(user, ALICES_ROLE));
    }
    if rng.chance(0.5) {
        let name = ServerDelayPoint::PasswordCheckedToProposed.name();
        let ms = RandomRange { low: 0, high: 120 };
        set_delay(&mut builder.plan.windows, name, None, ms);
    }
    let mut steps = Vec::new();
    for number in 0..CHANGES {
        let mut change = change(number, rng);
        change[0].when.after_ms = Some(RandomRange {
            low: 0,
            high: builder.duration_ms / CHANGES,
        });
        steps.extend(change);
    }
    add_watchers(builder, &steps, rng);
    let admin = builder.add_client("root", builder.up_to_date_members(), Vec::new());
    admin.steps.extend(steps);
    for user in USERS {
        let ops = (0..10).map(|_| match rng.between(1, 5) {
            1 => plain_get("a"),
            2 => login(user, &password_text(user, rng)),
            _ => login_as(user),
        });
        let (ops, member) = (ops.collect(), builder.random_member(rng));
        builder.add_client(ANONYMOUS, member, ops).retry = false;
    }
}

/// Adds a client that watches as `alice`, and one that opens an anonymous watch whenever one of `admin_steps` has
/// disabled auth.
fn add_watchers(builder: &mut SingleFeaturePlanBuilder, admin_steps: &[PlanStep], rng: &mut Rng) {
    let watch = Op::Watch(WatchRequest {
        key: "a".into(),
        range_end: "c".into(),
        start_revision: 0,
        for_ms: builder.duration_ms / 2,
        options: Default::default(),
    });
    let rounds = (0..3).flat_map(|_| [login_step("alice"), after(0, 20, watch.clone())]);
    let watcher = builder.add_client(ANONYMOUS, builder.random_member(rng), Vec::new());
    watcher.steps.extend(rounds);
    for label in admin_steps.iter().filter_map(|it| it.when.label.clone()) {
        let mut step = PlanStep::plain(watch.clone());
        step.when.wait_for = Some(label);
        let watcher = builder.add_client(ANONYMOUS, builder.random_member(rng), Vec::new());
        watcher.steps.push(step);
    }
}

/// Returns the steps of the admin's change with this `number`, and of the calls that test its effect.
fn change(number: u64, rng: &mut Rng) -> Vec<PlanStep> {
    let user = rng.one_of(&USERS);
    let write = plain_put("a", &format!("c{number}"));
    let plain = |ops: Vec<Op>| ops.into_iter().map(PlanStep::plain).collect();
    match rng.between(1, 12) {
        1..=6 => user_change(user, rng),
        7 => {
            // The caller is not an admin.
            let change = change_password(user, &new_password(user, rng));
            [login_as("alice"), change].map(in_other_session).into()
        }
        8 => plain(vec![change_password("alice", &password("alice", 1)), write]),
        9 => plain(vec![
            revoke_role("alice", ALICES_ROLE),
            write,
            grant_role("alice", ALICES_ROLE),
        ]),
        10 => plain((0..2).map(|_| call_with_empty_name(rng)).collect()),
        _ => {
            let mut disable = PlanStep::plain(Op::AuthDisable {});
            disable.when.label = Some(format!("auth-off-{number}"));
            let mut steps = vec![disable];
            steps.extend(user_change(user, rng));
            steps.extend([Op::AuthEnable {}, login_as("root"), write].map(PlanStep::plain));
            steps
        }
    }
}

/// Returns steps that change the password of `user` or create the user again, and then try to log in.
fn user_change(user: &str, rng: &mut Rng) -> Vec<PlanStep> {
    let (id, ops);
    if rng.chance(0.6) {
        id = new_password(user, rng);
        ops = vec![change_password(user, &id)];
    } else {
        let prefix = rng.one_of(&["", "@no-password:"]);
        id = format!("{prefix}{}", password_text(user, rng));
        ops = vec![Op::UserDelete { user: user.into() }, add_user(user, &id)];
    }
    let prefixes = ["@hash:", "@no-password:"];
    let text = prefixes.iter().find_map(|prefix| id.strip_prefix(prefix));
    let text = match text.unwrap_or(&id) {
        "@malformed-hash" | "@binary-hash" => "@empty",
        text => text,
    };
    // bcrypt cannot tell the longest password from one that continues after it.
    let other = match text.strip_prefix("@longest:") {
        Some(id) => format!("@too-long:{id}"),
        None => password_text(user, rng),
    };
    let logins = [login(user, text), login(user, &other)].map(in_other_session);
    ops.into_iter().map(PlanStep::plain).chain(logins).collect()
}

/// Returns a random password id for UserChangePassword.
fn new_password(user: &str, rng: &mut Rng) -> String {
    match rng.between(1, 3) {
        1 => rng
            .one_of(&["@malformed-hash", "@malformed-hash", "@binary-hash"])
            .to_owned(),
        2 => format!("@hash:{}", password(user, rng.between(1, 2))),
        _ => password_text(user, rng),
    }
}

/// Returns the id of a random password that is sent as text.
fn password_text(user: &str, rng: &mut Rng) -> String {
    let id = password(user, rng.one_of(&[1, 1, 2]));
    match rng.between(1, 6) {
        1 => "@empty".to_owned(),
        2 => format!("@longest:{id}"),
        3 => format!("@too-long:{id}"),
        _ => id,
    }
}

fn call_with_empty_name(rng: &mut Rng) -> Op {
    let name = || "".into();
    match rng.between(1, 8) {
        1 | 2 => add_user("", &password("nobody", 1)),
        3 | 4 => Op::RoleAdd { role: name() },
        5 => Op::UserDelete { user: name() },
        6 => Op::RoleGet { role: name() },
        7 => grant_role("alice", ""),
        _ => grant_role("", ALICES_ROLE),
    }
}

/// Returns a step that neither sends nor replaces the admin's token.
fn in_other_session(op: Op) -> PlanStep {
    let mut step = PlanStep::plain(op);
    step.when.session = Some("other".to_owned());
    step
}

fn login(user: &str, id: &str) -> Op {
    Op::Login {
        user: user.into(),
        password: id.into(),
    }
}

fn add_user(user: &str, id: &str) -> Op {
    Op::UserAdd {
        user: user.into(),
        password: id.into(),
    }
}

fn change_password(user: &str, id: &str) -> Op {
    Op::ChangePassword {
        user: user.into(),
        password: id.into(),
    }
}
