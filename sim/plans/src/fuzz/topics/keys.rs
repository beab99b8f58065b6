//! A workload of key-value requests with all their options.

use crate::fuzz::calls::mix::WorkloadCallKind::{
    Compact, Delete, Get, PermissionChange, Put, ShortWatch, Txn,
};
use crate::fuzz::calls::mix::{WorkloadGenerator, grant_leases};
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::rng::Rng;

/// Adds reads, writes and transactions, interleaved with compactions.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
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
