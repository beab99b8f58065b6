//! Indexes of a history, which are built once and which the [rules](crate::rules) query.
//!
//! Every history has a [`timeline`] and [`disturbances`], and [`requirements`] lists the permissions that a call needs.
//! The other facts depend on the kind of history: [`gatehouse`] has those of Gatehouse's log, [`etcd`] those of etcd's
//! log, and [`calls`] those that follow from the clients' calls.

pub(crate) mod calls;
pub(crate) mod clocks;
pub(crate) mod disturbances;
pub(crate) mod etcd;
pub(crate) mod gatehouse;
pub(crate) mod requirements;
pub(crate) mod timeline;
