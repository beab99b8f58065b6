//! Adds auth changes that race with calls in flight. A member delays calls after it has looked up their token and
//! before it proposes them. During the delay, `root` either revokes the role of `alice`, who has many writes in flight,
//! or deletes the admin `boss`, who has one admin call in flight. Random calls rarely produce this overlap.

use crate::fuzz::initial_state::ALICES_ROLE;
use crate::fuzz::ops::{add_user, grant_role, plain_put, revoke_role};
use crate::fuzz::steps::{after, login_step, new_client, repeated, set_delay};
use crate::plan::{ClientSpec, ClusterSpec, DelayWindow, MemberSelector, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Probability that a generated plan includes a race in which an admin revokes a user's access while that user's calls
/// are in flight.
const SEED_SHARE: f64 = 0.05;

/// Name of the point in the server at which the calls are delayed: after the member has looked up their token, and
/// before it proposes them.
const DELAY_WINDOW: &str = "token-resolved-to-proposed";

/// Label of a step whose call the member delays. The `root` client waits until this step has been sent, and then
/// revokes the caller's access.
const SENT_LABEL: &str = "in-flight";

/// In a random share of the generated plans, adds a race between calls that wait to be proposed and a revocation of
/// access. One member delays the calls before it proposes them. Meanwhile, `root` revokes the callers' access.
pub(in crate::fuzz) fn add_broad(
    clients: &mut Vec<ClientSpec>,
    windows: &mut Vec<DelayWindow>,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let member = rng.between(1, cluster.members);
    // `root` uses a member without the delay, if the cluster has more than one.
    let other = member % cluster.members + 1;
    let (delayed_clients, changes, ms) = if rng.chance(0.5) {
        (
            writers(rng),
            revocation(),
            RandomRange { low: 60, high: 150 },
        )
    } else {
        let ms = RandomRange {
            low: 400,
            high: 500,
        };
        (vec![admin()], recreate_admin(), ms)
    };
    set_delay(windows, DELAY_WINDOW, Some(member), ms);
    for (name, copies, steps) in delayed_clients {
        clients.push(ClientSpec {
            copies,
            ..new_client(name, MemberSelector::One(member), steps)
        });
    }
    clients.push(new_client("reviser", MemberSelector::One(other), changes));
}

/// A client whose calls the member will delay. The fields are the client's name, the number of copies of the client to
/// run, and the client's steps.
type DelayedClient = (&'static str, Option<u64>, Vec<PlanStep>);

/// Returns the clients that write as the user `alice` while that user's access is revoked:
///
/// - many clients that write almost without pause;
/// - one client that makes a single write, labelled `SENT_LABEL`. The admin client waits for this label to learn that
///   the writes have begun.
fn writers(rng: &mut Rng) -> Vec<DelayedClient> {
    let put = plain_put("a", "in-flight");
    let writes = repeated(put.clone(), rng.between(4, 8), 5);
    let mut first = after(0, 5, put);
    first.when.label = Some(SENT_LABEL.to_owned());
    vec![
        (
            "throng",
            Some(rng.between(10, 16)),
            vec![login_step("alice"), writes],
        ),
        ("herald", None, vec![login_step("alice"), first]),
    ]
}

fn revocation() -> Vec<PlanStep> {
    let (user, role) = ("alice", ALICES_ROLE);
    vec![
        login_step("root"),
        step_after_send(revoke_role(user, role)),
        after(0, 300, grant_role(user, role)),
    ]
}

/// Returns a client that logs in as the admin user `boss` and creates a role.
fn admin() -> DelayedClient {
    let role = "of-nobody".into();
    let mut add = after(0, 300, Op::RoleAdd { role });
    add.when.label = Some(SENT_LABEL.to_owned());
    ("deputy", None, vec![login_step("boss"), add])
}

/// Returns steps that delete the admin user `boss` and then create a new user with the same name.
fn recreate_admin() -> Vec<PlanStep> {
    let user = "boss";
    vec![
        login_step("root"),
        step_after_send(Op::UserDelete { user: user.into() }),
        PlanStep::plain(add_user(user)),
        after(0, 300, grant_role(user, "root")),
    ]
}

/// Returns a step that waits until the step labelled `SENT_LABEL` has been sent, pauses briefly, and then sends `op`.
fn step_after_send(op: Op) -> PlanStep {
    let mut step = after(0, 40, op);
    step.when.wait_for_start = Some(SENT_LABEL.to_owned());
    step
}
