//! The workloads of focused plans, with one module for each topic, such as leases or watches. The modules do not use
//! each other. In most of them, `add_focused` adds the workload to a plan.

pub(super) mod access_sweep;
pub(super) mod audit;
pub(super) mod auth;
pub(super) mod jwt;
pub(super) mod key_rotation;
pub(super) mod keys;
pub(super) mod leases;
pub(super) mod locks;
pub(super) mod look_alikes;
pub(super) mod maintenance;
pub(super) mod membership;
pub(super) mod pollers;
pub(super) mod provider_expiry;
pub(super) mod revisions;
pub(super) mod stale_reads;
pub(super) mod sweeps;
pub(super) mod token_lifetime;
pub(super) mod tokens;
pub(super) mod watches;
