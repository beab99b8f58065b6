//! Adds auth changes that race with calls in flight. Many writes by alice, or one admin call by `boss`, are delayed
//! between token lookup and proposal while `root` revokes the role or deletes the user. Random calls rarely produce
//! this overlap.

use crate::fuzz::cast::{ALICES_ROLE, login_as, password};
use crate::fuzz::data_calls::plain_put;
use crate::plan::{Client, Cluster, DelayWindow, MemberSelector, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Fraction of the seeds that have these clients.
const SEED_SHARE: f64 = 0.05;

/// The delay window that holds the calls on the member that receives them.
const WINDOW: &str = "token-resolved-to-proposed";

/// Label of the step that `root` waits for.
const SENT_LABEL: &str = "in-flight";

/// For some seeds, adds the clients and the delay window that holds their calls.
pub(in crate::fuzz) fn add(
    clients: &mut Vec<Client>,
    windows: &mut Vec<DelayWindow>,
    cluster: &Cluster,
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let member = rng.between(1, cluster.members);
    // `root` uses a member without the delay, if the cluster has more than one.
    let other = member % cluster.members + 1;
    let (delayed_clients, changes, ms) = if rng.chance(0.5) {
        (writers(rng), revocation(), Span { low: 60, high: 150 })
    } else {
        let ms = Span {
            low: 400,
            high: 500,
        };
        (vec![admin()], recreate_admin(), ms)
    };
    windows.retain(|window| window.name != WINDOW);
    windows.push(DelayWindow {
        name: WINDOW.to_owned(),
        member: Some(member),
        ms,
        chance: 1.0,
    });
    for (name, copies, steps) in delayed_clients {
        clients.push(client(name, member, copies, steps));
    }
    clients.push(client("reviser", other, None, changes));
}

/// A client whose calls are delayed: its name, number of copies, and steps.
type DelayedClient = (&'static str, Option<u64>, Vec<Step>);

/// Returns many clients that write as alice almost without pause, and one whose labelled write signals that the writes
/// have begun.
fn writers(rng: &mut Rng) -> Vec<DelayedClient> {
    let put = plain_put("a", "in-flight");
    let mut writes = step(put.clone(), 5);
    writes.when.repeat = Some(rng.between(4, 8));
    let mut first = step(put, 5);
    first.when.label = Some(SENT_LABEL.to_owned());
    vec![
        (
            "throng",
            Some(rng.between(10, 16)),
            vec![login("alice"), writes],
        ),
        ("herald", None, vec![login("alice"), first]),
    ]
}

fn revocation() -> Vec<Step> {
    let (user, role) = ("alice", ALICES_ROLE);
    let revoke = Op::RevokeRole {
        user: user.into(),
        role: role.into(),
    };
    vec![
        login("root"),
        step_after_send(revoke),
        grant_role(user, role),
    ]
}

/// Returns an admin client that creates a role.
fn admin() -> DelayedClient {
    let role = "of-nobody".into();
    let mut add = step(Op::RoleAdd { role }, 300);
    add.when.label = Some(SENT_LABEL.to_owned());
    ("deputy", None, vec![login("boss"), add])
}

/// Returns steps that delete the admin `boss` and create a new user with the same name.
fn recreate_admin() -> Vec<Step> {
    let user = "boss";
    let add = Op::UserAdd {
        user: user.into(),
        password: password(user, 1).into(),
    };
    vec![
        login("root"),
        step_after_send(Op::UserDelete { user: user.into() }),
        Step::plain(add),
        grant_role(user, "root"),
    ]
}

fn client(name: &str, member: u64, copies: Option<u64>, steps: Vec<Step>) -> Client {
    Client {
        name: name.to_owned(),
        member: MemberSelector::One(member),
        retry: false,
        copies,
        certificate: None,
        steps,
    }
}

fn login(user: &str) -> Step {
    Step::plain(login_as(user))
}

fn grant_role(user: &str, role: &str) -> Step {
    let op = Op::GrantRole {
        user: user.into(),
        role: role.into(),
    };
    step(op, 300)
}

/// Returns a step that runs after a pause of up to `high` milliseconds.
fn step(op: Op, high: u64) -> Step {
    let when = StepOptions {
        after_ms: Some(Span { low: 0, high }),
        ..StepOptions::default()
    };
    Step { op, when }
}

/// Returns a step that waits until the delayed calls have been sent.
fn step_after_send(op: Op) -> Step {
    let mut step = step(op, 40);
    step.when.wait_for_start = Some(SENT_LABEL.to_owned());
    step
}
