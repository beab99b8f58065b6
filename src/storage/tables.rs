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
//! A large role has up to 256 pages, whose keys are the name, a zero byte and the page number in two digits. A zero
//! byte in a name is doubled.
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

/// Format version of the rows in a backup. In this format, each row contains its whole value and never refers to the
/// blob file.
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

/// Temporary table that collects the key versions of an incoming snapshot. It replaces [`KV`] when the snapshot is
/// installed. A row's checksum depends on the table name, so the checksums in this table are computed with the name of
/// [`KV`].
pub(super) const KV_STAGED: ChecksummedTable<(i64, i64)> = TableDefinition::new("staged_kv");

/// Key of the `meta` row that holds the store's format version (4 bytes). If this row exists, the creation of the store
/// was completed. The row's encoding must never change, so that any Gatehouse version can read the format of any store
/// and report it.
pub(super) const FORMAT_KEY: &str = "format";
/// Key of the `meta` row that records which Gatehouse version last opened the store (4 bytes). The row's encoding must
/// never change.
pub(super) const VERSION_KEY: &str = "version";
/// Key of the `meta` row that holds the cluster id (8 bytes).
pub(super) const CLUSTER_KEY: &str = "cluster_id";
/// Key of the `meta` row that holds the member id (8 bytes).
pub(super) const MEMBER_KEY: &str = "member_id";
/// Key of the `meta` row that holds the store id (8 bytes). The id is a random number chosen when the store is created.
/// It distinguishes this store from any other store that the same member has had.
pub(super) const STORE_ID_KEY: &str = "store_id";
/// Key of the `meta` row that holds the number of the latest store transaction (8 bytes). The transaction that creates
/// the store has number 1, and each later transaction has the next number. Despite the row's name, this is not raft's
/// commit index.
pub(super) const COMMIT_KEY: &str = "commit";
/// Key of the `meta` row that holds the number of the transaction that last synced the store to disk (8 bytes). The
/// write-ahead log (journal) restarts at each such sync, so this number also identifies the journal's current records
/// (its generation).
pub(super) const GENERATION_KEY: &str = "generation";
/// Key of the `meta` row that is used to detect an outdated write-ahead log (journal). The row holds the number of a
/// transaction that is known to be in the journal (8 bytes). If the journal ends before that transaction, the journal
/// file is an outdated copy.
///
/// Older Gatehouse versions do not update this row. If such a version was the last to sync the store, the row is either
/// absent or holds a lower number than the `GENERATION_KEY` row.
pub(super) const JOURNALED_KEY: &str = "journaled";
/// Key of the `meta` row that is used to detect an outdated copy of the blob file. The row refers to the last blob that
/// was written before the store was synced (the witness blob). An outdated copy lacks that blob.
///
/// The row is absent or empty until the first blob is written. It is ignored if the store was last synced by an older
/// Gatehouse version, which does not update it.
pub(super) const BLOBS_KEY: &str = "blobs";
/// Key of the `meta` row that records whether the member was last started with `--force-new-cluster`. The row holds 1
/// if it was, and 0 if not (8 bytes). It is absent until the flag is first used.
pub(super) const FORCED_KEY: &str = "forced";
/// Key of the `meta` row with the last log index (8 bytes) at which the member, when it was about to begin a history, met
/// another recovery of its data. It is absent if that has never happened.
pub(super) const RECOVERY_MET_KEY: &str = "recovery_met";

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
