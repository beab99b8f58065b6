//! Definitions of the store's tables, and the keys of the `meta` table.
//!
//! | table | key | value |
//! |---|---|---|
//! | `meta` | one of the names below | numbers big-endian, messages as protobuf |
//! | `log` | log index | raft's `eraftpb.Entry` |
//! | `users` | name | `gatehousepb.UserRecord` |
//! | `roles` | name | `gatehousepb.RoleRecord` |
//! | `tokens` | login index big-endian, then the prefix hash | `gatehousepb.TokenRecord` |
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

/// Oldest store format that this server reads. Format 6 keeps all values in their rows.
///
/// Formats 1 to 5 were never released. Format 1 lacks checksums, 2 leases, 3 the write-ahead log (journal), 4 members,
/// and 5 alarms.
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
/// Table of the v2 API. It is created with its first row, so stores without v2 data, or from versions without the v2
/// API, lack it.
pub(super) const V2: ChecksummedTable<&'static [u8]> = TableDefinition::new("v2");
pub(super) const KV: ChecksummedTable<(i64, i64)> = TableDefinition::new("kv");

/// Staging table for the key versions of an incoming snapshot, which later replaces [`KV`]. Its rows are checksummed as
/// rows of [`KV`].
pub(super) const KV_STAGED: ChecksummedTable<(i64, i64)> = TableDefinition::new("staged_kv");

/// Key of the store's format version (4 bytes). The row's presence means that the store was created completely. Its
/// encoding must never change, so that every server version can report the format that it found.
pub(super) const FORMAT_KEY: &str = "format";
/// Key of the server version that last opened the store (4 bytes). Its encoding must never change.
pub(super) const VERSION_KEY: &str = "version";
/// Key of the cluster id (8 bytes).
pub(super) const CLUSTER_KEY: &str = "cluster_id";
/// Key of the member id (8 bytes).
pub(super) const MEMBER_KEY: &str = "member_id";
/// Key of the store id (8 bytes), a random number chosen at creation that distinguishes this store from the member's
/// other stores.
pub(super) const STORE_ID_KEY: &str = "store_id";
/// Key of the latest transaction number (8 bytes). Transaction 1 creates the store, and each later one adds 1.
pub(super) const COMMIT_KEY: &str = "commit";
/// Key of the journal's generation (8 bytes), which is the number of the latest transaction after which the store was
/// synced.
pub(super) const GENERATION_KEY: &str = "generation";
/// Key of the latest transaction number that the journal must have reached (8 bytes). The row is absent, or below the
/// generation, if the store was last synced by an older server version whose journal has no marks.
pub(super) const JOURNALED_KEY: &str = "journaled";
/// Key of the reference to the witness blob: the last blob written before the store was synced, which the blob file
/// must contain. The row is absent or empty until there is a blob, and is ignored if an older server version last
/// synced the store.
pub(super) const BLOBS_KEY: &str = "blobs";

/// Key of raft's `eraftpb.HardState`: term, vote and commit index.
pub(super) const HARD_STATE_KEY: &str = "hard_state";
/// Key of the first log index (8 bytes), which is 1 until the log is truncated.
pub(super) const FIRST_INDEX_KEY: &str = "first_index";
/// Key of the term of the entry before the first log entry (8 bytes). The row is absent until the log is truncated.
pub(super) const PREVIOUS_TERM_KEY: &str = "previous_term";
/// Key of the state machine's metadata, a `gatehousepb.Meta`.
pub(super) const STATE_KEY: &str = "state";
