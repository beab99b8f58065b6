//! Workloads for etcd's v2 API. Only the `v2` profile has them, and it has no focused plans.

pub(in crate::fuzz) mod races;
pub(in crate::fuzz) mod workload;
