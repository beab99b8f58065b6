//! Adds clients to a focused plan that make a weighted mix of calls, as root or as users with different permissions.

use super::admin::AdminCallGenerator;
use super::auth::{auth_edge_case, auth_query, permission_change};
use super::requests::{RequestGenerator, lease_call};
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::focused_builder::{ANONYMOUS, SingleFeaturePlanBuilder};
use crate::fuzz::initial_state::LEASES;
use crate::fuzz::ops::{grant_permission, grant_role, login_as};
use crate::rng::Rng;
use gatehouse_judge::record::{GrantKind, Op};

use WorkloadCallKind::{
    Admin, AuthEdgeCase, AuthQuery, Compact, Delete, Get, Lease, Login, PermissionChange, Put,
    ShortWatch, Txn,
};

/// Time that the checker allows for an expected effect, such as the delivery of a watch event, in milliseconds. The
/// checker reports the effect as overdue if it is still missing after this long without any fault.
pub(in crate::fuzz) const OVERDUE_MS: u64 = 2_300;

#[derive(Clone, Copy)]
pub(in crate::fuzz) enum WorkloadCallKind {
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

/// Generator of the client calls in one focused plan (a short generated test plan with one workload).
pub(in crate::fuzz) struct WorkloadGenerator {
    pub(in crate::fuzz) requests: RequestGenerator,
    admin: AdminCallGenerator,
}

impl WorkloadGenerator {
    /// Creates a generator of calls. `lease_share` is the fraction of the generated puts that attach their key to a
    /// lease.
    pub(in crate::fuzz) fn new(lease_share: f64, rng: &mut Rng) -> WorkloadGenerator {
        WorkloadGenerator {
            requests: RequestGenerator::new(lease_share, rng),
            admin: AdminCallGenerator::new(rng),
        }
    }

    /// Adds a client that logs in as `user` and makes `count` random calls. `mix` gives the weight of each kind of
    /// call.
    ///
    /// The plan's faults may make one member lag. A `root` client never calls that member, so that the member learns of
    /// root's changes late.
    pub(in crate::fuzz) fn add(
        &mut self,
        builder: &mut SingleFeaturePlanBuilder,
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

    /// Adds two clients that log in as users who are not admins. Sometimes also adds an anonymous client.
    pub(in crate::fuzz) fn add_users(
        &mut self,
        builder: &mut SingleFeaturePlanBuilder,
        count: u64,
        mix: &[(u64, WorkloadCallKind)],
        rng: &mut Rng,
    ) {
        // Dave has no other role, so he can either only read or only write.
        let (role, kind) = ("half", rng.one_of(&[GrantKind::Read, GrantKind::Write]));
        builder.add_setup_step(Op::RoleAdd { role: role.into() });
        builder.add_setup_step(grant_permission(role, kind, "a", "d"));
        builder.add_setup_step(grant_role("dave", role));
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
            Delete => requests.delete(rng),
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

/// Adds set-up steps that grant each lease in [`LEASES`], except the first lease in that list. The leases get the TTL
/// `ttl`.
pub(in crate::fuzz) fn grant_leases(builder: &mut SingleFeaturePlanBuilder, ttl: i64) {
    for lease in LEASES.into_iter().skip(1) {
        builder.add_setup_step(Op::LeaseGrant { lease, ttl });
    }
}
