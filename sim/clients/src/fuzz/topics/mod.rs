//! The workload of generated plans, with one module for each topic.
//!
//! In each module, `add_broad` extends a broad plan for some seeds, with races and edge cases that random calls rarely
//! produce. It has its own RNG, and appends its clients so that the other clients keep their numbers. `add_focused`
//! adds the topic to a focused plan. Topics do not use each other.

pub(super) mod auth;
pub(super) mod jwt;
pub(super) mod keys;
pub(super) mod leases;
pub(super) mod locks;
pub(super) mod maintenance;
pub(super) mod membership;
pub(super) mod pollers;
pub(super) mod stale_reads;
pub(super) mod tokens;
pub(super) mod v2;
pub(super) mod watches;
