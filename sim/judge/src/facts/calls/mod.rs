//! The facts that follow from the clients' calls. [`call_facts`] holds them all.
//!
//! [`auth_states`] and [`writes`] derive which states were possible. [etcd's log](super::etcd) narrows them to one.

mod auth_states;
pub(crate) mod call_facts;
pub(crate) mod tokens;
pub(crate) mod writes;
