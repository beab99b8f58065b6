//! Indexes of a history, which are built once and which the [rules](crate::rules) query.
//!
//! [`clocks`] and [`disturbances`] read the members' clocks and the periods in which deadlines apply. The other facts
//! depend on what the history records. [`evidence`] has those of Gatehouse's log. [`live`] has those of etcd's log, or of
//! the clients' calls if there is no log.

pub(crate) mod calls;
pub(crate) mod clocks;
pub(crate) mod disturbances;
pub(crate) mod etcd;
pub(crate) mod gatehouse;
pub(crate) mod requirements;
