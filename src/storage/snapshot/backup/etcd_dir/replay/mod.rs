//! Applies requests from etcd's write-ahead log to the buckets of its database, with the outcome that they had in etcd.
//!
//! etcd logs a request before it checks it, so the log also holds rejected requests. Gatehouse's state machine cannot
//! decide them, because its rules differ on purpose: for example, it accepts a write whose caller was looked up before
//! an unrelated auth change, which etcd rejects.

mod admission;
mod auth;
mod keys;
mod range;
mod store;

pub(super) use store::replay;
