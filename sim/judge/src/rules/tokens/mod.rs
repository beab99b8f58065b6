//! Rules for the validity of tokens over time. They apply to simulated Gatehouse, whose log records the refreshes and the
//! expiry of each simple token. [`replay`](crate::passes::replay) checks the logins.
//!
//! [`lifetimes`], [`idle_limit`] and [`traffic`] check simple tokens.
//! [`jwt_expiry`], [`key_rotation`] and [`provider_expiry`] check JWTs.
//! [`ignored_tokens`] says when a call with a token may count as anonymous.
//!
//! Histories of real clusters and of etcd record no expiries. For them, [`crate::facts::calls::tokens`] bounds the time in
//! which a token is valid, and [`calls_decisions`](super::access::calls_decisions) checks each call against these bounds.

mod idle_limit;
pub(crate) mod ignored_tokens;
pub(crate) mod jwt_expiry;
pub(crate) mod key_rotation;
pub(crate) mod lifetimes;
pub(crate) mod provider_expiry;
mod traffic;
