//! Rules for the audit log (P24), which only histories of simulated Gatehouse contain.
//!
//! [`log`] checks its records against the raft log. [`calls`] checks them against the v3 calls, with the fields that
//! [`targets`] and [`denials`] expect. [`records`] pairs calls with records, also for the [v2 API](super::v2).

pub(crate) mod calls;
pub(crate) mod denials;
pub(crate) mod log;
pub(crate) mod records;
mod targets;
