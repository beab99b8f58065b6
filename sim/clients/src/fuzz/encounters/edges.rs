//! The one thing that decides, in drawn plans: in some seeds a client asks again and again for what one inner comparison, one
//! single key at the end of a range, or the protection of `root` alone allows or forbids. Where a call is refused for three
//! reasons, nobody notices that one of them is not looked at.

use super::before_auth_is_on;
use crate::chance::Rng;
use crate::fuzz::cast::{ALICES_ROLE, login_as};
use crate::fuzz::data_calls::local_get;
use crate::plan::{Client, MemberName, Members, Span, Step, When};
use gatehouse_judge::record::{Compare, Grant, GrantKind, Op, Operand};

/// Share of the seeds that have such a client.
const SEEDS: f64 = 0.25;

/// Pause between its calls, milliseconds.
const PAUSE: Span = Span { low: 0, high: 600 };

/// What decides.
#[derive(Clone, Copy)]
enum Edge {
    /// The comparison of a transaction inside a transaction.
    InnerComparison,
    /// A single key that is granted beside a range which ends there.
    LastKey,
    /// That `root` stays, and stays an admin, while auth is on.
    Root,
}

/// Adds the client, with what it needs in the set-up, or leaves everything as it is.
pub(in crate::fuzz) fn add(setup: &mut Vec<Step>, clients: &mut Vec<Client>, rng: &mut Rng) {
    if !rng.chance(SEEDS) {
        return;
    }
    let edges = [Edge::InnerComparison, Edge::LastKey, Edge::Root];
    let (user, ops) = match *rng.pick(&edges).expect("not empty") {
        Edge::InnerComparison => ("alice", vec![inner_comparison(rng)]),
        Edge::LastKey => {
            before_auth_is_on(setup, grant_last_key());
            ("alice", vec![local_get("c")])
        }
        // While auth is off, `root` may go, and whoever needs it later is lost.
        Edge::Root if !stays_on(setup, clients) => return,
        Edge::Root => ("boss", against_root()),
    };
    let login = login_as(user);
    let mut steps = vec![step(login, None)];
    steps.extend(ops.into_iter().map(|op| step(op, Some(rng.between(2, 5)))));
    clients.push(Client {
        name: "insister".to_owned(),
        member: Members::Named(MemberName::Any),
        retry: false,
        copies: None,
        certificate: None,
        steps,
    });
}

fn step(op: Op, repeat: Option<u64>) -> Step {
    let when = When {
        after_ms: Some(PAUSE),
        repeat,
        ..When::default()
    };
    Step { op, when }
}

/// Alice may read `a`, and seldom what it is compared with.
fn inner_comparison(rng: &mut Rng) -> Op {
    let compare = Compare {
        key: (*rng.pick(&["c", "d"]).expect("not empty")).into(),
        equals: Operand::Value("first".into()),
    };
    let txn = |compare, success| Op::Txn {
        compare,
        success,
        failure: Vec::new(),
    };
    txn(Vec::new(), vec![txn(vec![compare], vec![local_get("a")])])
}

/// Alice's role has everything from `a` up to `c` already.
fn grant_last_key() -> Op {
    Op::GrantPermission {
        role: ALICES_ROLE.into(),
        grant: Grant {
            kind: GrantKind::Read,
            key: "c".into(),
            range_end: String::new().into(),
        },
    }
}

fn against_root() -> Vec<Op> {
    let revoke = Op::RevokeRole {
        user: "root".into(),
        role: "root".into(),
    };
    let delete = Op::UserDelete {
        user: "root".into(),
    };
    vec![revoke, delete]
}

fn stays_on(setup: &[Step], clients: &[Client]) -> bool {
    let is = |wanted: Op| move |step: &Step| step.op == wanted;
    let mut steps = clients.iter().flat_map(|client| &client.steps);
    setup.iter().any(is(Op::AuthEnable {})) && !steps.any(is(Op::AuthDisable {}))
}
