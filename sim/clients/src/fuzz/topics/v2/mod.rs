//! Workloads for etcd's v2 API. Only the `v2` fuzzing profile uses them. That profile generates no focused
//! (single-workload) plans.

pub(in crate::fuzz) mod races;
pub(in crate::fuzz) mod workload;
