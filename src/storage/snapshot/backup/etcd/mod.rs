//! Backups in etcd's snapshot format, as written by Gatehouse and by etcd 3.4 to 3.7. Such a file is a bbolt database
//! followed by its SHA-256, which is absent if the database was copied from a member's data directory. `docs/design.md`
//! describes the buckets.

mod buckets;
mod contents;
mod file;
mod history;
mod maintenance_roles;
mod metadata;
mod rows;
mod stream;
mod version;

pub(super) use buckets::{EtcdBuckets, EtcdRelease, KeyBucket};
pub(super) use file::EtcdSnapshotFile;
pub(super) use rows::{InMemoryBoltBucket, decode_row};
pub use stream::BackupStream;
pub(super) use version::{EtcdKeyBucketRow, encode_revision, encode_row};
