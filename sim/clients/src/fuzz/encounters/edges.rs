//! Adds a client that repeats a call whose outcome depends on exactly one auth check: a comparison in a nested
//! transaction, a single key at the end of a range, or the protection of `root`. If a call could be denied for several
//! reasons, a missing check would go unnoticed.

use super::insert_before_auth_enable;
use crate::fuzz::cast::{ALICES_ROLE, login_as};
use crate::fuzz::data_calls::serializable_get;
use crate::plan::{Client, MemberRole, MemberSelector, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::{Compare, Grant, GrantKind, Op, Operand};

/// Fraction of the seeds that have this client.
const SEED_SHARE: f64 = 0.25;

/// Pause between the client's calls, in milliseconds.
const PAUSE: Span = Span { low: 0, high: 600 };

/// The single auth check on which the client's calls depend.
#[derive(Clone, Copy)]
enum DecidingCheck {
    /// The permission check of a comparison in a nested transaction.
    InnerComparison,
    /// The permission on a single key that is also the exclusive end of a granted range.
    LastKey,
    /// The rule that `root` cannot be deleted or lose its role while auth is enabled.
    Root,
}

/// For some seeds, adds the client and the set-up steps that it needs.
pub(in crate::fuzz) fn add(setup: &mut Vec<Step>, clients: &mut Vec<Client>, rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let edges = [
        DecidingCheck::InnerComparison,
        DecidingCheck::LastKey,
        DecidingCheck::Root,
    ];
    let (user, ops) = match *rng.pick(&edges).expect("not empty") {
        DecidingCheck::InnerComparison => ("alice", vec![inner_comparison(rng)]),
        DecidingCheck::LastKey => {
            insert_before_auth_enable(setup, grant_last_key());
            ("alice", vec![serializable_get("c")])
        }
        // While auth is disabled, deleting `root` would succeed and break the later steps that need it.
        DecidingCheck::Root if !auth_stays_enabled(setup, clients) => return,
        DecidingCheck::Root => ("boss", attempts_to_remove_root()),
    };
    let login = login_as(user);
    let mut steps = vec![step(login, None)];
    steps.extend(ops.into_iter().map(|op| step(op, Some(rng.between(2, 5)))));
    clients.push(Client {
        name: "insister".to_owned(),
        member: MemberSelector::Named(MemberRole::Any),
        retry: false,
        copies: None,
        certificate: None,
        steps,
    });
}

fn step(op: Op, repeat: Option<u64>) -> Step {
    let when = StepOptions {
        after_ms: Some(PAUSE),
        repeat,
        ..StepOptions::default()
    };
    Step { op, when }
}

/// Returns a nested transaction that reads `a`, which alice may read, and compares a key that she usually may not read.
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
    txn(
        Vec::new(),
        vec![txn(vec![compare], vec![serializable_get("a")])],
    )
}

/// Grants alice's role read access to the key `c`. The role already has the range from `a` up to, but excluding, `c`.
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

fn attempts_to_remove_root() -> Vec<Op> {
    let revoke = Op::RevokeRole {
        user: "root".into(),
        role: "root".into(),
    };
    let delete = Op::UserDelete {
        user: "root".into(),
    };
    vec![revoke, delete]
}

fn auth_stays_enabled(setup: &[Step], clients: &[Client]) -> bool {
    let is = |wanted: Op| move |step: &Step| step.op == wanted;
    let mut steps = clients.iter().flat_map(|client| &client.steps);
    setup.iter().any(is(Op::AuthEnable {})) && !steps.any(is(Op::AuthDisable {}))
}
