//! Tests of moving data from and to etcd.

/// Tests of migrating data from and to etcd through snapshots.
pub(crate) mod etcd_migration;

/// Tests that start Gatehouse on a data directory that etcd wrote, including etcd's write-ahead log.
mod etcd_takeover;

/// Tests of `gatehouse mirror`, which copies keys from one cluster to another.
mod mirror;
