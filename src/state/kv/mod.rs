//! The multi-version key-value state: the index, range reads, puts, deletions and transactions. Permissions are checked
//! before any code here runs. This module checks only the existence of keys, leases and revisions.

mod bulk_deleted;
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
pub(super) use index::{KvIndex, ReadRevision};
pub(super) use range_read::{read_bytes, read_range};
pub(crate) use sweep::CompactionSweep;
pub(super) use txn::{delete_range, put, read_txn, revoke_lease, write_txn};
