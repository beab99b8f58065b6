//! The facts of a history of a real cluster or of a simulated etcd. [`call_facts`] holds them all.
//!
//! If the history has etcd's [`log`], the state of the cluster is known at every moment. Otherwise [`auth_states`] and
//! [`writes`] derive from the calls which states were possible.

mod auth_states;
pub(crate) mod call_facts;
pub(crate) mod tokens;
pub(crate) mod writes;
