//! Definitions of the store's tables, and the keys of the `meta` table.
//!
//! | table | key | value |
//! |---|---|---|
//! | `meta` | one of the names below | numbers big-endian, messages as protobuf |
//! | `log` | log index | raft's `eraftpb.Entry` |
//! | `users` | name | `gatehousepb.UserRecord` |
//! | `roles` | name | `gatehousepb.RoleRecord` |
//! | `tokens` | log index of the login (big-endian), then the hash of the token's prefix | `gatehousepb.TokenRecord` |
//! | `leases` | id | `gatehousepb.LeaseRecord` |
//! | `members` | id | `gatehousepb.MemberRecord` |
//! | `v2` | record type and name, see `wire/v2/row.rs` | one of `gatehousepb.V2…` |
//! | `kv` | revision, number of the change within it | `gatehousepb.KvRecord` |
//!
//! Every value is followed by its checksum, see `rows/row_checksum.rs`. A row of `log` or `kv` may refer to data in the
//! blob file, see `blobs/reference.rs`.
//!
//! Invariants:
//! - `log` has no gap from `first_index` on.
//! - `applied_index` of `state` ≤ `commit` of `hard_state` ≤ last index of `log`.
//! - The other tables hold exactly the result of applying the entries up to `applied_index`.

use super::row_checksum::ChecksummedTable;
use redb::TableDefinition;

/// Format version of the store that this server writes. Newer formats are rejected.
pub(super) const FORMAT: u32 = 7;

/// Oldest store format that this server reads. Format 6 has no blob file and keeps all values in their rows.
///
/// Formats 1 to 5 were never released. Format 1 lacks checksums, format 2 lacks leases, format 3 lacks the write-ahead
/// log (journal), format 4 lacks the members table, and format 5 lacks alarms.
pub(super) const OLDEST_FORMAT: u32 = 6;

/// Format version of the rows in a backup, which hold their values inline.
pub(super) const BACKUP_FORMAT: u32 = 6;

pub(super) const META: ChecksummedTable<&'static str> = TableDefinition::new("meta");
pub(super) const LOG: ChecksummedTable<u64> = TableDefinition::new("log");
pub(super) const USERS: ChecksummedTable<&'static str> = TableDefinition::new("users");
pub(super) const ROLES: ChecksummedTable<&'static str> = TableDefinition::new("roles");
pub(super) const TOKENS: ChecksummedTable<&'static [u8]> = TableDefinition::new("tokens");
pub(super) const LEASES: ChecksummedTable<i64> = TableDefinition::new("leases");
pub(super) const MEMBERS: ChecksummedTable<u64> = TableDefinition::new("members");
/// Table for the data of etcd's v2 API. The table is created when its first row is written. It is therefore absent from
/// a store that has no v2 data or was written by a server version without the v2 API.
pub(super) const V2: ChecksummedTable<&'static [u8]> = TableDefinition::new("v2");
pub(super) const KV: ChecksummedTable<(i64, i64)> = TableDefinition::new("kv");

/// Temporary table that collects the key versions of an incoming snapshot, and replaces [`KV`] when the snapshot is
/// installed. The checksums of its rows are computed as if the rows were already in [`KV`].
pub(super) const KV_STAGED: ChecksummedTable<(i64, i64)> = TableDefinition::new("staged_kv");

/// Key of the `meta` row that holds the store's format version (4 bytes). The row's presence means that the store was
/// created completely. Its encoding must never change, so that every server version can report the format that it
/// found.
pub(super) const FORMAT_KEY: &str = "format";
/// Key of the `meta` row that holds the version of the server that last opened the store (4 bytes). The row's encoding
/// must never change.
pub(super) const VERSION_KEY: &str = "version";
/// Key of the `meta` row that holds the cluster id (8 bytes).
pub(super) const CLUSTER_KEY: &str = "cluster_id";
/// Key of the `meta` row that holds the member id (8 bytes).
pub(super) const MEMBER_KEY: &str = "member_id";
/// Key of the `meta` row that holds the store id (8 bytes). The id is a random number chosen when the store is created.
/// It distinguishes this store from any other store that the same member has had.
pub(super) const STORE_ID_KEY: &str = "store_id";
/// Key of the `meta` row that holds the number of the latest store transaction (8 bytes), which is not raft's commit
/// index. Transaction 1 creates the store, and each later one adds 1.
pub(super) const COMMIT_KEY: &str = "commit";
/// Key of the `meta` row that holds the number of the latest transaction that synced the store to disk (8 bytes). The
/// write-ahead log (journal) starts over at each such sync, and this number identifies its current contents, called a
/// generation.
pub(super) const GENERATION_KEY: &str = "generation";
/// Key of the `meta` row that holds a transaction number (8 bytes). A write-ahead log (journal) that ends before this
/// transaction is an outdated copy.
///
/// Older server versions do not maintain the row. If such a version last synced the store, the row is absent or its
/// number is below the one under `GENERATION_KEY`.
pub(super) const JOURNALED_KEY: &str = "journaled";
/// Key of the `meta` row that refers to the last blob written before the store was synced, called the witness blob. A
/// blob file that lacks this blob is an outdated copy.
///
/// The row is absent or empty until a blob has been written. It is ignored if an older server version last synced the
/// store.
pub(super) const BLOBS_KEY: &str = "blobs";

/// Key of the `meta` row that holds raft's `eraftpb.HardState`: term, vote and commit index.
pub(super) const HARD_STATE_KEY: &str = "hard_state";
/// Key of the `meta` row that holds the first index of the raft log (8 bytes). The index is 1 until the log is
/// truncated.
pub(super) const FIRST_INDEX_KEY: &str = "first_index";
/// Key of the `meta` row that holds the term of the last entry truncated from the start of the raft log (8 bytes). The
/// row is absent until the log is truncated.
pub(super) const PREVIOUS_TERM_KEY: &str = "previous_term";
/// Key of the `meta` row that holds the state machine's metadata, a `gatehousepb.Meta`.
pub(super) const STATE_KEY: &str = "state";
