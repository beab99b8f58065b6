//! Checks the histories of any system: the linearizability checker, its models, and the formats of other tools. These
//! modules know nothing of Gatehouse's histories.

pub(crate) mod auth;
pub mod jepsen;
pub mod linearizability;
pub mod objects;
