//! The rules that a history must satisfy, in one folder for each topic. The [passes](crate::passes) run them.
//!
//! A rule can have variants, because histories differ in what they record. A file's prefix says where it applies, and
//! each topic's header gives the details.
//!
//! | prefix | history | what it records besides the calls |
//! |---|---|---|
//! | none | simulated Gatehouse | each member's log entries, and the state that served each read |
//! | `etcd_` | simulated etcd | the committed log, and each member's applied index |
//! | `calls_` | real cluster; for permissions, also simulated etcd | no log is needed |

pub(crate) mod access;
pub(crate) mod audit;
pub(crate) mod errors;
pub(crate) mod keys;
pub(crate) mod leases;
pub(crate) mod locks;
pub(crate) mod members;
pub(crate) mod replay_rule;
mod stream_violation;
pub(crate) mod tokens;
pub(crate) mod v2;
pub(crate) mod watches;
#[doc(hidden)]
pub mod workloads;
