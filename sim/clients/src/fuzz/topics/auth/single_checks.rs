//! Adds a client that repeats a call whose outcome depends on exactly one auth check. If a call could be denied for
//! several reasons, a missing check would go unnoticed. The check is one of:
//!
//! - the permission for a comparison in a nested transaction;
//! - the permission for a single key at the end of a granted key range;
//! - the rule that `root` cannot be deleted or lose its role.

use crate::fuzz::initial_state::ALICES_ROLE;
use crate::fuzz::ops::{grant_permission, login_as, plain_txn, revoke_role, serializable_get};
use crate::fuzz::steps::{ANY_MEMBER, after, insert_before_auth_enable, new_client, repeated};
use crate::plan::{ClientSpec, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{Compare, CompareTargetValue, GrantKind, Op};

/// Probability that a generated plan gets a client whose calls are allowed or denied by exactly one auth check.
const SEED_SHARE: f64 = 0.25;

/// Longest pause between the client's calls, in milliseconds.
const PAUSE_MS_MAX: u64 = 600;

/// The auth check that a generated client tests. The outcome of the client's calls depends on this one check only, so
/// that no other check can hide a bug in it.
#[derive(Clone, Copy)]
enum AuthCheckUnderTest {
    /// The permission check for a comparison inside a nested transaction.
    InnerComparison,
    /// The permission check for the key at which a permitted range ends. For example, a permission for the range from
    /// `a` to `c` excludes `c`. The user may read `c` only with a second permission for that single key.
    LastKey,
    /// The check that prevents the user `root` from being deleted, or from losing the role `root`, while auth is
    /// enabled.
    Root,
}

/// In a random share of the plans, adds a client whose calls are allowed or denied by exactly one auth check. Also adds
/// the set-up steps that the client needs.
pub(in crate::fuzz) fn add_broad(
    setup: &mut Vec<PlanStep>,
    clients: &mut Vec<ClientSpec>,
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let checks = [
        AuthCheckUnderTest::InnerComparison,
        AuthCheckUnderTest::LastKey,
        AuthCheckUnderTest::Root,
    ];
    let (user, ops) = match rng.one_of(&checks) {
        AuthCheckUnderTest::InnerComparison => ("alice", vec![inner_comparison(rng)]),
        AuthCheckUnderTest::LastKey => {
            insert_before_auth_enable(setup, grant_last_key());
            ("alice", vec![serializable_get("c")])
        }
        // While auth is disabled, deleting `root` would succeed and break the later steps that need it.
        AuthCheckUnderTest::Root if !auth_stays_enabled(setup, clients) => return,
        AuthCheckUnderTest::Root => ("boss", attempts_to_remove_root()),
    };
    let mut steps = vec![after(0, PAUSE_MS_MAX, login_as(user))];
    steps.extend(
        ops.into_iter()
            .map(|op| repeated(op, rng.between(2, 5), PAUSE_MS_MAX)),
    );
    clients.push(new_client("insister", ANY_MEMBER, steps));
}

/// Returns a nested transaction that tests the permission check for its inner comparison. The user `alice` may read the
/// key `a`, which the transaction reads, but usually not the key that it compares.
fn inner_comparison(rng: &mut Rng) -> Op {
    let compare = Compare {
        key: rng.one_of(&["c", "d"]).into(),
        equals: CompareTargetValue::Value("first".into()),
    };
    plain_txn(vec![Op::Txn {
        compare: vec![compare],
        success: vec![serializable_get("a")],
        failure: Vec::new(),
    }])
}

/// Returns the operation that grants the role of the user `alice` read access to the single key `c`. That key is the
/// exclusive end of the range from `a` to `c`, which the role can already access.
fn grant_last_key() -> Op {
    grant_permission(ALICES_ROLE, GrantKind::Read, "c", "")
}

fn attempts_to_remove_root() -> Vec<Op> {
    let delete = Op::UserDelete {
        user: "root".into(),
    };
    vec![revoke_role("root", "root"), delete]
}

fn auth_stays_enabled(setup: &[PlanStep], clients: &[ClientSpec]) -> bool {
    let is = |wanted: Op| move |step: &PlanStep| step.op == wanted;
    let mut steps = clients.iter().flat_map(|client| &client.steps);
    setup.iter().any(is(Op::AuthEnable {})) && !steps.any(is(Op::AuthDisable {}))
}
