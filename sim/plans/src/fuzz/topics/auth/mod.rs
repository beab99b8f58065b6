//! Workloads with many different calls on users, roles and permissions in a short time.

mod accounts;
pub(in crate::fuzz) mod administration;
mod permission_ranges;
mod recreated_admin;

use crate::fuzz::calls::mix::WorkloadCallKind::{
    Admin, AuthEdgeCase, AuthQuery, Delete, Get, Login, PermissionChange, Put,
};
use crate::fuzz::calls::mix::WorkloadGenerator;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Adds clients that change users and roles. Some of the clients are admins. The others lack the permission, and
/// attempt such changes anyway.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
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
    if builder.plan.cluster.members > 1 && rng.chance(0.5) {
        recreated_admin::add(builder, rng);
    }
}
