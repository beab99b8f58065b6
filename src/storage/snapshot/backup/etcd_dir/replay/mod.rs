//! Applies requests from etcd's write-ahead log to the buckets of its database, with the outcome that they had in etcd.
//!
//! etcd logs a request before it checks it, so the log also holds rejected requests. Gatehouse's state machine cannot
//! be used to find out which those are, because its rules differ on purpose. For example, Gatehouse accepts a write
//! even if an unrelated auth change was applied after the caller was authenticated. etcd rejects such a write.

mod admission;
mod alarms;
mod auth;
mod keys;
mod range;
mod store;

pub(super) use store::replay;
