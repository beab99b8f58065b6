//! Backups in etcd's snapshot format, as written by Gatehouse and by etcd 3.4 to 3.7. Such a file is a bbolt database
//! followed by its SHA-256, which is absent if the database was copied from a member's data directory.
//!
//! | bucket | key | value | counterpart in the store |
//! |---|---|---|---|
//! | `key` | revision, `_`, number of the change within it (8 bytes each, big-endian); followed by `t` for a deletion | `mvccpb.KeyValue` | `kv` |
//! | | the current revision, if no key has changed since a recovery | empty | the current revision |
//! | `lease` | id, 8 bytes, big-endian | `leasepb.Lease` | `leases` |
//! | `authUsers`, `authRoles` | name | `authpb.User`, `authpb.Role` | `users`, `roles` |
//! | `auth` | `authEnabled` | one byte | whether authentication is on |
//! | | `authRevision` | 8 bytes, big-endian | auth revision |
//! | `meta` | `consistent_index`, `term` (since etcd 3.5) | 8 bytes, big-endian | applied index and term |
//! | | `scheduledCompactRev`, `finishedCompactRev` | encoded like a key of `key` | compacted revision; a restore takes the larger one |
//! | | `storageVersion` (since etcd 3.6) | `3.6.0` | none |
//! | | `confState` (since etcd 3.5) | JSON | voters and learners |
//! | `members`, `members_removed` | id in hexadecimal digits | JSON; `removed` | `members` |
//! | `alarm` | `etcdserverpb.AlarmMember` | empty | the alarms in `members` |
//! | `cluster` | | | none; the bucket is empty, because a new cluster determines its own version |
//! | `gatehouse` | `format` | 4 bytes, big-endian | the format of the rows, 6; etcd ignores this bucket |
//! | | `maintenance_roles`, if any is active | the auth revision (8 bytes), then one bit for each role (4 bytes), big-endian | the active maintenance roles; a restore ignores the row if the file has another auth revision |
//! | | `revision`, only from release 0.9.0 | 8 bytes, big-endian | the current revision, if no key has changed since a recovery |
//! | `gatehouse_v2` | see `v2_rows.rs` | | `v2`, without the events |
//!
//! | if the file | `gatehouse restore` |
//! |---|---|
//! | has no SHA-256 at its end, like etcd's `member/snap/db` | reads it with etcd's log, or needs `--skip-hash-check` |
//! | has a gap in its revisions from `etcdutl snapshot restore --bump-revision` | begins the history at the end of the gap, which a row without a value marks |
//! | has unknown buckets | omits them and lists them |
//! | has a `storageVersion` or `clusterVersion` above 3.7, or a `format` above 6 | rejects it |
//! | has damaged references between pages | fails with an error. It reads no page outside the file, and no more pages than the file has |

mod buckets;
mod contents;
mod file;
mod history;
mod maintenance_roles;
mod metadata;
mod rows;
mod stream;
mod v2_rows;
mod version;

pub(super) use buckets::{EtcdBuckets, EtcdRelease, KeyBucket};
pub(super) use file::EtcdSnapshotFile;
pub(super) use rows::{InMemoryBoltBucket, decode_row};
pub use stream::BackupStream;
pub(super) use version::{EtcdKeyBucketRow, encode_revision, encode_row};
