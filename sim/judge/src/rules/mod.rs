//! The rules that a history must satisfy, in one folder for each topic.
//!
//! A rule can have variants, because histories differ in what they record. A file's prefix says where it applies, and
//! each topic's header gives the details.
//!
//! | prefix | history | what it records besides the calls | run by |
//! |---|---|---|---|
//! | none | simulated Gatehouse | each member's log entries, and the state that served each read | [`gatehouse_log`] |
//! | `etcd_` | simulated etcd | the committed log, and each member's applied index | [`live`] |
//! | `live_` | real cluster; for permissions, also simulated etcd | no log is needed | [`live`] |
//!
//! Two folders serve all topics on Gatehouse. [`replay`] compares every log entry with the [model](crate::model), which
//! defines what each request does. [`attribution`] names the property that a wrong decision violates.
//! [`crate::judgement`] runs [`v2`], [`workloads`], [`errors::answers`] and [`members::recovery`] itself.

pub(crate) mod access;
pub(crate) mod audit;
pub(crate) mod errors;
pub(crate) mod keys;
pub(crate) mod leases;
pub(crate) mod locks;
pub(crate) mod members;
pub(crate) mod tokens;
pub(crate) mod v2;
pub(crate) mod watches;
#[doc(hidden)]
pub mod workloads;
