//! Tests of keys, watches, leases, locks, compaction and the quota.

/// Tests of leases and watches through `etcdctl`.
mod leases_and_watches;

/// Tests of the Lock and Election services.
mod locks_and_elections;

/// Tests of gRPC streams that carry several watches or leases. They cover watch progress notifications and lease
/// keep-alives.
mod streams;

/// Tests of watches that read past events from the store.
mod lagging_watches;

/// Tests of requests to cancel a watch.
pub(crate) mod watch_cancellation;

/// Test of automatic compaction.
mod compaction;

/// Tests of compactions that remove many key versions.
mod large_compaction;

/// Tests of the hashes that HashKV returns.
mod hashes;

/// Tests that reading or checking many keys does not stop a member's other work.
mod long_reads;

/// Tests of the storage quota, the `NOSPACE` alarm and full disks.
mod space;
