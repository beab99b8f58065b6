//! Tests of etcd's v2 API. They cover the cases of etcd's own v2 tests under descriptive names, and run against both
//! Gatehouse and Debian's `etcd`.

mod auth;
pub(crate) mod both;
mod callers;
mod keys;
mod members;
mod odd;
mod stores;
mod watches;
