//! Workloads for etcd's v2 API. Only the `v2` fuzzing profile uses them.

pub(in crate::fuzz) mod races;
pub(in crate::fuzz) mod whole_api;
pub(in crate::fuzz) mod workload;
