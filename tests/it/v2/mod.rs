//! Tests of etcd's v2 API. They cover the cases of etcd's own v2 tests under descriptive names, and run against both
//! Gatehouse and Debian's `etcd`.

mod auth;
mod bad_input;
mod keys;
mod permissions;
pub(crate) mod server_pair;
mod stats;
mod stores;
mod watches;
