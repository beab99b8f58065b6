//! The facts of a history of a real cluster or of a simulated etcd. [`indexed_history`] holds them all.
//!
//! If the history has etcd's [`log`], the state of the cluster is known at every moment. Otherwise [`auth_states`] and
//! [`writes`] derive from the calls which states were possible.

mod auth_states;
pub(crate) mod indexed_history;
pub(crate) mod tokens;
pub(crate) mod writes;
