//! Workload topics that are a weighted mix of calls, made by root and by users with different permissions.

use super::accounts::{auth_edge_case, auth_query, permission_change};
use super::requests::{LEASES, RequestGenerator, lease_call};
use super::stage::{ANONYMOUS, FocusedPlanBuilder, after};
use crate::fuzz::admin_calls::AdminCallGenerator;
use crate::fuzz::cast::{ORDINARY_USERS, login_as};
use crate::fuzz::menu::WeightedChoices;
use crate::fuzz::pollers::watch_with_progress;
use crate::plan::MemberSelector;
use crate::rng::Rng;
use gatehouse_judge::record::{Grant, GrantKind, Op};

use WorkloadCallKind::{
    Admin, AuthEdgeCase, AuthQuery, Compact, Delete, Get, Lease, Login, PermissionChange, Put,
    ShortWatch, Txn,
};

/// Time without faults after which the checker requires that pending effects, such as watch events, have happened, in
/// milliseconds.
const OVERDUE_MS: u64 = 2_300;

/// The kind of a call in a workload's mix.
#[derive(Clone, Copy)]
enum WorkloadCallKind {
    Put,
    Get,
    Delete,
    Txn,
    Compact,
    ShortWatch,
    Lease,
    Login,
    Admin,
    PermissionChange,
    AuthQuery,
    AuthEdgeCase,
}

/// Generates the calls of one focused plan.
struct WorkloadGenerator {
    requests: RequestGenerator,
    admin: AdminCallGenerator,
}

impl WorkloadGenerator {
    /// Creates a generator in which the given fraction of the puts has a lease.
    fn new(lease_share: f64, rng: &mut Rng) -> WorkloadGenerator {
        WorkloadGenerator {
            requests: RequestGenerator::new(lease_share, rng),
            admin: AdminCallGenerator::new(rng),
        }
    }

    /// Adds a client that makes `count` calls from `mix`. Root uses only up-to-date members, so that the lagging member
    /// has changes to miss.
    fn add(
        &mut self,
        builder: &mut FocusedPlanBuilder,
        user: &str,
        count: u64,
        mix: &[(u64, WorkloadCallKind)],
        rng: &mut Rng,
    ) {
        // A single member can serve twice as many calls for the same simulation cost.
        let count = if builder.plan.cluster.members == 1 {
            2 * count
        } else {
            count
        };
        let choices = WeightedChoices::all_of(mix);
        let ops = (0..count)
            .flat_map(|_| self.generate(choices.choose(rng), user, rng))
            .collect();
        let member = if user == "root" {
            builder.up_to_date_members()
        } else {
            builder.random_member(rng)
        };
        builder.add_client(user, member, ops).retry = user == "root" || rng.chance(0.6);
    }

    /// Adds clients for two users who are not admins, and sometimes an anonymous client.
    fn add_users(
        &mut self,
        builder: &mut FocusedPlanBuilder,
        count: u64,
        mix: &[(u64, WorkloadCallKind)],
        rng: &mut Rng,
    ) {
        // Dave has no other role, so he can either only read or only write.
        let (role, kind) = (
            || "half".into(),
            rng.one_of(&[GrantKind::Read, GrantKind::Write]),
        );
        let grant = Grant {
            kind,
            key: "a".into(),
            range_end: "d".into(),
        };
        builder.add_setup_step(Op::RoleAdd { role: role() });
        builder.add_setup_step(Op::GrantPermission {
            role: role(),
            grant,
        });
        builder.add_setup_step(Op::GrantRole {
            user: "dave".into(),
            role: role(),
        });
        for user in ["alice", rng.one_of(&["bob", "dave", "dave"])] {
            self.add(builder, user, count, mix, rng);
        }
        if rng.chance(0.3) {
            self.add(builder, ANONYMOUS, count / 2, mix, rng);
        }
    }

    fn generate(&mut self, kind: WorkloadCallKind, user: &str, rng: &mut Rng) -> Vec<Op> {
        let requests = &mut self.requests;
        vec![match kind {
            Put => requests.put(rng),
            Get => requests.get(true, rng),
            Delete => RequestGenerator::delete(rng),
            Txn => requests.txn(2, rng),
            Compact => requests.compact(rng),
            ShortWatch => requests.watch(30, rng),
            Lease => lease_call(rng),
            Login => login_as(user),
            AuthQuery => auth_query(rng),
            Admin => return self.admin.generate(rng),
            PermissionChange => return permission_change(rng),
            AuthEdgeCase => return auth_edge_case(rng),
        }]
    }
}

fn grant_leases(builder: &mut FocusedPlanBuilder, ttl: i64) {
    for lease in LEASES.into_iter().skip(1) {
        builder.add_setup_step(Op::LeaseGrant { lease, ttl });
    }
}

/// Adds reads, writes and transactions, interleaved with compactions.
pub(super) fn keys(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    grant_leases(builder, 60);
    let mut workload = WorkloadGenerator::new(0.2, rng);
    let mix = [
        (8, Put),
        (8, Get),
        (2, Delete),
        (8, Txn),
        (2, Compact),
        (1, ShortWatch),
    ];
    workload.add(builder, "root", 30, &mix, rng);
    workload.add(builder, "boss", 10, &[(3, Get), (1, PermissionChange)], rng);
    workload.add_users(builder, 12, &mix, rng);
}

/// Adds changes to users and roles, made by admins and attempted by users without permission.
pub(super) fn accounts(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    if rng.chance(0.5) {
        builder.add_setup_step(Op::RoleAdd {
            role: "root".into(),
        });
    }
    let mut workload = WorkloadGenerator::new(0.0, rng);
    let mix = [
        (4, Admin),
        (3, PermissionChange),
        (3, AuthQuery),
        (3, AuthEdgeCase),
    ];
    workload.add(builder, "root", 16, &mix, rng);
    workload.add(builder, "boss", 6, &mix, rng);
    let mix = [
        (3, Put),
        (4, Get),
        (1, Delete),
        (3, AuthQuery),
        (2, Admin),
        (1, AuthEdgeCase),
        (1, Login),
    ];
    workload.add_users(builder, 14, &mix, rng);
}

/// Adds leases that are shared by users with different permissions and expire during the run.
pub(super) fn leases(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    grant_leases(builder, rng.between_i64(1, 2));
    let mut workload = WorkloadGenerator::new(0.7, rng);
    let mix = [
        (7, Put),
        (2, Get),
        (1, Delete),
        (2, Txn),
        (10, Lease),
        (1, PermissionChange),
    ];
    workload.add(builder, "root", 22, &mix, rng);
    workload.add_users(builder, 13, &mix, rng);
    // No other client uses this lease, and its renewals race with its expiry.
    let lease = 9;
    let renewer = builder.add_client("root", builder.up_to_date_members(), Vec::new());
    renewer
        .steps
        .push(after(0, 1_000, Op::LeaseGrant { lease, ttl: 1 }));
    for _ in 0..rng.between(0, 2) {
        renewer
            .steps
            .push(after(950, 1_060, Op::LeaseKeepAlive { lease }));
    }
    if rng.chance(0.6) {
        // These leases are never renewed, and the run continues until they must have expired.
        let grants = (10..15).map(|lease| Op::LeaseGrant { lease, ttl: 2 });
        let granter = builder.add_client("root", builder.up_to_date_members(), grants.collect());
        let end = 3_000 + OVERDUE_MS;
        granter.steps.push(after(end, end, Op::Leases {}));
    }
}

/// Adds watches that stay open during writes, permission changes and compactions.
pub(super) fn watches(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    grant_leases(builder, rng.between_i64(1, 3));
    let mut workload = WorkloadGenerator::new(0.15, rng);
    let mix = [
        (10, Put),
        (3, Delete),
        (3, Txn),
        (rng.between(0, 2), Compact),
    ];
    let first = builder.plan.clients.len();
    workload.add(builder, "root", 24, &mix, rng);
    workload.add(
        builder,
        "root",
        rng.between(1, 4),
        &[(2, Admin), (1, PermissionChange)],
        rng,
    );
    workload.add(builder, "boss", 6, &[(1, ShortWatch)], rng);
    let is_fault_free = builder.plan.faults.is_empty();
    let for_ms = builder.duration_ms
        + if is_fault_free || rng.chance(0.6) {
            2 * OVERDUE_MS + 500
        } else {
            800
        };
    for user in [
        "root",
        "boss",
        "alice",
        "alice",
        rng.one_of(&ORDINARY_USERS),
    ] {
        let watch = after(0, 400, workload.requests.watch(for_ms, rng));
        let watcher = builder.add_client(user, builder.random_member(rng), Vec::new());
        watcher.steps.push(watch);
    }
    // This client moves from member to member, and resumes its watch each time.
    let everywhere = MemberSelector::Rotate((1..=builder.plan.cluster.members).collect());
    let mut resumed = after(0, 20, watch_with_progress(builder.duration_ms / 5));
    (resumed.when.resume, resumed.when.repeat) = (true, Some(6));
    builder
        .add_client("root", everywhere, Vec::new())
        .steps
        .push(resumed);
    // The checker requires an event only if there was also no fault for a while before it, so start these clients late.
    for client in builder.plan.clients[first..]
        .iter_mut()
        .filter(|_| is_fault_free)
    {
        client.steps[0] = after(OVERDUE_MS, OVERDUE_MS, client.steps[0].op.clone());
    }
}

/// Adds reads of every kind that closely follow writes on other members, to detect stale reads.
pub(super) fn freshness(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    let mut workload = WorkloadGenerator::new(0.0, rng);
    for _ in 0..2 {
        workload.add(
            builder,
            "root",
            14,
            &[(10, Put), (1, PermissionChange)],
            rng,
        );
    }
    for _ in 0..3 {
        let mix = [(5, Get), (2, Txn), (3, AuthQuery), (2, Lease), (1, Put)];
        workload.add(builder, "boss", 14, &mix, rng);
    }
}
