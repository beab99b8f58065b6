//! Keys and their versions: the index, reads, and what puts, deletions and transactions do to it. Permissions are
//! decided before anything here runs; only existence, leases and revisions are checked here.

mod compact;
mod compare;
mod index;
mod range_read;
mod sweep;
mod tree;
mod txn;
mod version;
mod writer;

#[cfg(test)]
mod tests;

pub(super) use compact::compact;
pub(super) use index::KvIndex;
pub(super) use range_read::read_range;
pub(crate) use sweep::Sweep;
pub(super) use txn::{delete_range, put, read_txn, revoke_lease, write_txn};
