//! Loads a store at startup: checks its owner and format, and reads and validates its contents.

use super::blobs::{BlobRef, split};
use super::commit_counter::DatabaseCommitCounterReadResult;
use super::entry::decode_entry_row;
use super::revision_gaps::check_history;
use super::row_checksum::{ChecksummedTable, PrintableRedbKey, verify_checksum};
use super::tables::{
    BLOBS_KEY, CLUSTER_KEY, COMMIT_KEY, FIRST_INDEX_KEY, FORMAT, FORMAT_KEY, GENERATION_KEY,
    HARD_STATE_KEY, JOURNALED_KEY, KV, KV_STAGED, LEASES, LOG, MEMBER_KEY, MEMBERS, META,
    OLDEST_FORMAT, PREVIOUS_TERM_KEY, ROLES, STATE_KEY, STORE_ID_KEY, TOKENS, USERS, V2,
    VERSION_KEY,
};
use super::version::{decode_version, size_of_version};
use super::{RaftLogSizeTracker, StorageError, record};
use crate::state::{
    KvRecord, KvRevision, MemberRecord, PersistedStateRecords, RoleName, StateMeta, UserName,
    Version, v2,
};
use crate::wire::row_from_bytes;
use bytes::Bytes;
use raft::eraftpb::{ConfState, HardState};
use redb::{
    Database, ReadOnlyTable, ReadTransaction, ReadableDatabase as _, ReadableTable,
    TableDefinition, TableError, WriteTransaction,
};
use std::collections::BTreeMap;

/// The cluster and the member that a store is expected to belong to. It also holds the initial contents to write if the
/// store is new.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreOpenOrCreateOptions<'a> {
    /// Id of the cluster that the store is expected to belong to. It is 0 if the member joined an existing cluster.
    /// Such a member reads the cluster id from its store.
    pub(crate) cluster_id: u64,
    pub(crate) member_id: u64,
    /// The cluster's initial members, by id. They are written to a new store. An existing store uses its stored
    /// membership instead.
    pub(crate) members: &'a [(u64, MemberRecord)],
    /// The initial cluster version, written to a new store.
    pub(crate) version: Version,
    /// Whether a new store may be created. This is false until the peers have confirmed that this member has never run
    /// before. That confirmation rules out that the member had a store earlier and lost it.
    pub(crate) may_create: bool,
    /// Store id to use if the store is created. It must be unique among all stores.
    pub(crate) new_store_id: u64,
    /// The commit counter that the store must match. Only tests of the store alone have none.
    pub(crate) counter: Option<DatabaseCommitCounterReadResult>,
}

/// The state that is read from a store when it is opened.
#[derive(Debug)]
pub(crate) struct LoadedStore {
    /// Id of the cluster that owns the store.
    pub(crate) cluster_id: u64,
    /// Id of the member that owns the store.
    pub(crate) member_id: u64,
    /// The replicated state. The values of the keys are not included.
    pub(crate) image: PersistedStateRecords,
    /// Term, vote and commit index.
    pub(crate) hard_state: HardState,
    /// The voters and learners.
    pub(crate) conf_state: ConfState,
    /// First index of the log.
    pub(crate) first_index: u64,
    /// Last index of the log, or `first_index - 1` if the log is empty.
    pub(crate) last_index: u64,
    /// The index at which each term of the raft log starts, as `(first log index, term)` pairs in log order.
    ///
    /// If the start of the log has been truncated, the first pair holds the index and term of the last removed entry.
    /// The index in this pair is `first_index - 1`, even if the term really started earlier.
    pub(crate) terms: Vec<(u64, u64)>,
    /// Approximate total size in bytes of the raft log's entries.
    pub(crate) log_size: RaftLogSizeTracker,
    /// Unique id of the store.
    pub(crate) store_id: u64,
    /// Sequence number of the store's latest database transaction. This is not raft's commit index.
    pub(crate) commit: u64,
    /// Whether the store did not exist and was created while opening.
    pub(crate) created: bool,
    /// Total size in bytes of all stored versions of all keys.
    pub(super) kv_bytes: u64,
}

/// The sequence numbers of two database transactions of a store: the latest that committed, and the latest that synced
/// the store. Startup uses them to check that the write-ahead log (journal) belongs to the store, and to select the
/// records to replay.
#[derive(Clone, Copy)]
pub(super) struct DatabaseCommitAndSyncPosition {
    pub(super) store_id: u64,
    /// Sequence number of the store's latest database transaction, or 0 for a new store.
    pub(super) commit: u64,
    /// Sequence number of the database transaction that last synced the store to disk. The write-ahead log restarts at
    /// each such sync, so this number also identifies the log's current records (its generation).
    pub(super) generation: u64,
    /// Lower bound on the sequence number of the last transaction in the write-ahead log (journal). A journal that ends
    /// before this transaction is an outdated copy. The value is 0 if the store does not record this number.
    pub(super) journaled: u64,
    /// Location of the last large value (blob) that was written before the store was last synced. Large values are kept
    /// in a separate file. If that file lacks this value, the file is an outdated copy.
    pub(super) last_synced_blob: Option<BlobRef>,
}

impl DatabaseCommitAndSyncPosition {
    /// Returns whether the store records what its write-ahead log (journal) and its file of large values must contain.
    /// Startup needs this to detect an outdated copy of either file.
    ///
    /// Returns `false` if an older server version last synced the store, because older versions do not record this.
    fn tracks_side_files(self) -> bool {
        self.journaled >= self.generation.max(1)
    }

    /// Returns whether the store tracks its side files, but has no witness yet. Its rows can still refer to large values,
    /// such as those that were written after the last sync of a closed store.
    pub(super) fn lacks_witness(self) -> bool {
        self.tracks_side_files() && self.last_synced_blob.is_none()
    }

    /// Returns whether a write-ahead log (journal) can belong to this store. Two conditions must hold:
    ///
    /// - `has_generation` is true: the journal has a record or marker that belongs to the store's latest sync.
    /// - `newest`, the number of the journal's latest transaction, is at least the number that the store expects.
    ///
    /// A store that an older server version last synced records no such number, and accepts any journal.
    pub(super) fn accepts_journal(self, has_generation: bool, newest: u64) -> bool {
        !self.tracks_side_files() || has_generation && newest >= self.journaled
    }
}

/// Reads the sequence numbers of the store's latest committed and latest synced database transactions. First checks
/// that the store has a supported format and belongs to this member.
pub(super) fn read_position(
    database: &Database,
    identity: &StoreOpenOrCreateOptions<'_>,
) -> Result<DatabaseCommitAndSyncPosition, StorageError> {
    let store = database.begin_read()?;
    let meta = match store.open_table(META) {
        Ok(meta) if meta.get(FORMAT_KEY)?.is_some() => MetaTable(meta),
        Ok(_) | Err(TableError::TableDoesNotExist(_)) => {
            return Ok(DatabaseCommitAndSyncPosition {
                store_id: identity.new_store_id,
                commit: 0,
                generation: 0,
                journaled: 0,
                last_synced_blob: None,
            });
        }
        Err(other) => return Err(other.into()),
    };
    // Check the owner first, so that nothing is written to another member's store.
    check_identity(&store, &meta, identity)?;
    let position = DatabaseCommitAndSyncPosition {
        store_id: meta.number(STORE_ID_KEY)?,
        commit: meta.number(COMMIT_KEY)?,
        generation: meta.number(GENERATION_KEY)?,
        journaled: meta.number_or_zero(JOURNALED_KEY)?,
        last_synced_blob: meta.last_synced_blob()?,
    };
    let witness = position
        .last_synced_blob
        .filter(|_| position.tracks_side_files());
    Ok(DatabaseCommitAndSyncPosition {
        last_synced_blob: witness,
        ..position
    })
}

pub(super) fn last_index(database: &Database) -> Result<u64, StorageError> {
    let store = database.begin_read()?;
    match store.open_table(LOG)?.last()? {
        Some((index, _)) => Ok(index.value()),
        None => Ok(MetaTable::open(&store)?
            .number(FIRST_INDEX_KEY)?
            .saturating_sub(1)),
    }
}

/// Reads the whole store and checks its consistency. The values of keys and the raft log entries are not kept in
/// memory.
///
/// Returns the loaded state, and the locations of all large values (blobs) that the store refers to. The large values
/// themselves are not read.
pub(super) fn load(
    database: &Database,
    created: bool,
) -> Result<(LoadedStore, Vec<BlobRef>), StorageError> {
    let store = database.begin_read()?;
    let meta = MetaTable::open(&store)?;
    let first_index = meta.number(FIRST_INDEX_KEY)?;
    if first_index == 0 {
        return Err(StorageError::corrupt("the first log index is 0"));
    }
    let before = (first_index > 1)
        .then(|| Ok::<_, StorageError>((first_index - 1, meta.number(PREVIOUS_TERM_KEY)?)))
        .transpose()?;
    let mut used = staged_blobs(&store)?;
    used.extend(meta.last_synced_blob()?);
    let (last_index, terms, log_size) = scan_log(&store, first_index, before, &mut used)?;
    let (image, kv_bytes) = stored_image(&store, &mut used)?;
    let loaded = LoadedStore {
        cluster_id: meta.number(CLUSTER_KEY)?,
        member_id: meta.number(MEMBER_KEY)?,
        conf_state: record::conf_state(&image.members),
        image,
        hard_state: meta.raft(HARD_STATE_KEY)?,
        first_index,
        last_index,
        terms,
        log_size,
        store_id: meta.number(STORE_ID_KEY)?,
        commit: meta.number(COMMIT_KEY)?,
        created,
        kv_bytes,
    };
    check_indices(&loaded)?;
    check_history(&loaded.image)?;
    Ok((loaded, used))
}

/// Checks that the stored applied index and applied term are consistent with raft's commit index and with the raft log.
fn check_indices(loaded: &LoadedStore) -> Result<(), StorageError> {
    let (first, last) = (loaded.first_index, loaded.last_index);
    let commit = loaded.hard_state.commit;
    let StateMeta {
        applied_index: applied,
        applied_term,
        ..
    } = loaded.image.meta;
    if applied > commit {
        return Err(StorageError::corrupt(format!(
            "applied index {applied} is above commit index {commit}"
        )));
    }
    if commit > last {
        return Err(StorageError::corrupt(format!(
            "commit index {commit} is above the last log index {last}"
        )));
    }
    if applied + 1 < first {
        return Err(StorageError::corrupt(format!(
            "the applied index is {applied}, but the log begins at {first}, so entries that must still be applied \
             are missing"
        )));
    }
    let term_starts = loaded.terms.iter().rev();
    let in_log = term_starts.clone().find(|(start, _)| *start <= applied);
    match in_log {
        Some((_, term)) if *term != applied_term => Err(StorageError::corrupt(format!(
            "log entry {applied} was applied with term {applied_term}, but has term {term} in the log"
        ))),
        Some(_) | None => Ok(()),
    }
}

/// Rejects a store that has an unsupported format or belongs to another cluster or member.
///
/// The expected ids of the cluster and the member are computed from the command-line flags. They stop matching the
/// stored ids if an operator updates the flags after a membership change. A store with other ids is therefore still
/// accepted in these cases:
///
/// - The store's member has the configured name, or one of the configured peer URLs.
/// - The store was restored from a backup, and the restore did not name a member.
fn check_identity(
    store: &ReadTransaction,
    meta: &MetaTable,
    identity: &StoreOpenOrCreateOptions<'_>,
) -> Result<(), StorageError> {
    // Check the format first, because no other row of a newer format can be relied on.
    let (found, known) = (meta.format()?, FORMAT);
    if found > known {
        return Err(match meta.fixed(VERSION_KEY) {
            Ok(writer) => StorageError::NewerVersion {
                found,
                known,
                writer: Version::from_number(u32::from_be_bytes(writer)),
            },
            Err(_) => StorageError::NewerFormat { found, known },
        });
    }
    if found < OLDEST_FORMAT {
        return Err(StorageError::OlderFormat { found, known });
    }
    if identity.cluster_id == 0 {
        return Ok(());
    }
    let cluster = (meta.number(CLUSTER_KEY)?, identity.cluster_id);
    let member = (meta.number(MEMBER_KEY)?, identity.member_id);
    if cluster.0 == cluster.1 && member.0 == member.1 {
        return Ok(());
    }
    let mut members = identity.members.iter();
    let configured = members.find(|(id, _)| *id == identity.member_id);
    let mut stored_members = self::members(store)?;
    let stored = stored_members.remove(&member.0);
    if stored_members.is_empty() && stored.as_ref().is_some_and(MemberRecord::is_unnamed) {
        return Ok(());
    }
    if let (Some((_, configured)), Some(stored)) = (configured, &stored)
        && configured.shares_name_or_url(stored)
    {
        return Ok(());
    }
    let (found, expected) = cluster;
    if found != expected {
        return Err(StorageError::ForeignCluster { found, expected });
    }
    let (found, expected) = member;
    Err(StorageError::ForeignMember { found, expected })
}

/// The first log index of each term, as `(index, term)` pairs.
type RaftTermStartIndices = Vec<(u64, u64)>;

/// Scans the raft log. Returns the last index, the index at which each term starts, and the size of the log. The term
/// starts are kept in memory, so that raft can look up the term of an entry without reading the disk.
fn scan_log(
    store: &ReadTransaction,
    first_index: u64,
    before: Option<(u64, u64)>,
    used: &mut Vec<BlobRef>,
) -> Result<(u64, RaftTermStartIndices, RaftLogSizeTracker), StorageError> {
    let mut last_index = first_index - 1;
    let mut size = RaftLogSizeTracker::default();
    let mut terms: RaftTermStartIndices = before.into_iter().collect();
    for row in store.open_table(LOG)?.iter()? {
        let (index, value) = row?;
        let index = index.value();
        let (entry, blob) = decode_entry_row(index, verify_checksum(LOG, &index, value.value())?)?;
        if entry.index != last_index + 1 {
            return Err(StorageError::corrupt(format!(
                "the log has a gap: entry {} follows entry {last_index}",
                entry.index
            )));
        }
        match terms.last() {
            Some((_, term)) if *term == entry.term => {}
            Some((_, term)) if *term > entry.term => {
                return Err(StorageError::corrupt(format!(
                    "the term decreases at log entry {}",
                    entry.index
                )));
            }
            _ => terms.push((entry.index, entry.term)),
        }
        last_index = entry.index;
        size.add(
            index,
            blob.map_or(entry.data.len(), |blob| blob.len as usize),
        );
        used.extend(blob);
    }
    Ok((last_index, terms, size))
}

/// Returns the locations of the large values (blobs) of a staged snapshot. A staged snapshot is one that the member is
/// receiving and has not installed yet.
fn staged_blobs(store: &ReadTransaction) -> Result<Vec<BlobRef>, StorageError> {
    match store.open_table(KV_STAGED) {
        Err(TableError::TableDoesNotExist(_)) => Ok(Vec::new()),
        staged => blobs_in(&staged?, KV),
    }
}

/// Returns the locations of the large values (blobs) that the rows of `table` refer to. Damaged rows are skipped.
pub(super) fn blobs_in<K: PrintableRedbKey>(
    table: &impl ReadableTable<K, &'static [u8]>,
    checksum_table: ChecksummedTable<K>,
) -> Result<Vec<BlobRef>, StorageError> {
    let mut blobs = Vec::new();
    for row in table.iter()? {
        let (key, row) = row?;
        let row = verify_checksum(checksum_table, &key.value(), row.value()).and_then(split);
        blobs.extend(row.ok().and_then(|(blob, _)| blob));
    }
    Ok(blobs)
}

/// Reads the replicated state from `store`. Returns the state, and the total size in bytes of all stored key versions.
/// Large values (blobs) are kept in a separate file; the location of each one is appended to `used`.
pub(super) fn stored_image(
    store: &ReadTransaction,
    used: &mut Vec<BlobRef>,
) -> Result<(PersistedStateRecords, u64), StorageError> {
    let state = MetaTable::open(store)?.row(STATE_KEY)?;
    load_image(store, record::decode_meta(&state)?, used)
}

/// A read or write transaction from which tables can be opened for reading.
pub(super) trait ReadableTransaction {
    fn open<K: redb::Key + 'static>(
        &self,
        table: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<impl ReadableTable<K, &'static [u8]>, TableError>;
}

impl ReadableTransaction for ReadTransaction {
    fn open<K: redb::Key + 'static>(
        &self,
        table: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<impl ReadableTable<K, &'static [u8]>, TableError> {
        self.open_table(table)
    }
}

impl ReadableTransaction for WriteTransaction {
    fn open<K: redb::Key + 'static>(
        &self,
        table: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<impl ReadableTable<K, &'static [u8]>, TableError> {
        self.open_table(table)
    }
}

/// Reads the replicated state from `store`, without the key versions. The state's metadata is taken from `meta`, not
/// from the store.
pub(super) fn load_without_versions(
    store: &impl ReadableTransaction,
    meta: StateMeta,
) -> Result<PersistedStateRecords, StorageError> {
    let mut image = PersistedStateRecords {
        meta,
        ..PersistedStateRecords::default()
    };
    each_row(store, USERS, |name, row| {
        let user = record::decode_user(row)?;
        image.users.insert(UserName::from(*name), user);
        Ok(())
    })?;
    each_row(store, ROLES, |name, row| {
        let role = record::decode_role(row)?;
        image.roles.insert(RoleName::from(*name), role);
        Ok(())
    })?;
    each_row(store, TOKENS, |key, row| {
        let (key, token) = (record::decode_token_key(key)?, record::decode_token(row)?);
        image.tokens.insert(key, token);
        Ok(())
    })?;
    each_row(store, LEASES, |id, row| {
        image.leases.insert(*id, record::decode_lease(row)?);
        Ok(())
    })?;
    image.members = members(store)?;
    image.v2 = v2_image(store)?;
    Ok(image)
}

/// Reads the replicated state like [`stored_image`], but takes the state's metadata from `meta` instead of from the
/// store.
pub(super) fn load_image(
    store: &impl ReadableTransaction,
    meta: StateMeta,
    used: &mut Vec<BlobRef>,
) -> Result<(PersistedStateRecords, u64), StorageError> {
    let (mut kv_bytes, mut versions) = (0, Vec::new());
    let mut image = load_without_versions(store, meta)?;
    each_row(store, KV, |(main, sub), row| {
        let (main, sub) = (*main, *sub);
        // Decoding from a borrowed row copies key and value separately, so the value's memory can be freed immediately.
        let (version, blob) = decode_version(row)?;
        let version = KvRecord {
            value: Bytes::new(),
            ..version
        };
        kv_bytes += size_of_version(row, blob);
        used.extend(blob);
        versions.push((KvRevision { main, sub }, version));
        Ok(())
    })?;
    // The versions are sorted, so the map is built without a search per version.
    image.history = versions.into_iter().collect();
    Ok((image, kv_bytes))
}

/// Reads the current and removed members, by id.
pub(super) fn members(
    store: &impl ReadableTransaction,
) -> Result<BTreeMap<u64, MemberRecord>, StorageError> {
    let mut members = BTreeMap::new();
    each_row(store, MEMBERS, |id, row| {
        members.insert(*id, record::decode_member(row)?);
        Ok(())
    })?;
    Ok(members)
}

/// Reads the stored state of the v2 API. Returns an empty state if the store has no v2 table.
fn v2_image(store: &impl ReadableTransaction) -> Result<v2::PersistedV2StateRecords, StorageError> {
    let mut image = v2::PersistedV2StateRecords::default();
    if matches!(store.open(V2), Err(TableError::TableDoesNotExist(_))) {
        return Ok(image);
    }
    each_row(store, V2, |key, row| {
        let row = row_from_bytes(key, row);
        let row =
            row.ok_or_else(|| StorageError::corrupt("a row of table `v2` cannot be decoded"))?;
        image.put(row);
        Ok(())
    })?;
    Ok(image)
}

fn each_row<K: PrintableRedbKey>(
    store: &impl ReadableTransaction,
    table: ChecksummedTable<K>,
    mut take: impl FnMut(&K::SelfType<'_>, &[u8]) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    for row in store.open(table)?.iter()? {
        let (key, stored) = row?;
        let key = key.value();
        take(&key, verify_checksum(table, &key, stored.value())?)?;
    }
    Ok(())
}

pub(super) struct MetaTable(ReadOnlyTable<&'static str, &'static [u8]>);

impl MetaTable {
    pub(super) fn open(store: &ReadTransaction) -> Result<MetaTable, StorageError> {
        Ok(MetaTable(store.open_table(META)?))
    }

    pub(super) fn row(&self, key: &str) -> Result<Vec<u8>, StorageError> {
        Ok(verify_checksum(META, &key, &self.raw_row(key)?)?.to_vec())
    }

    fn raw_row(&self, key: &str) -> Result<Vec<u8>, StorageError> {
        let row = self.0.get(key)?;
        let row = row.ok_or_else(|| {
            StorageError::corrupt(format!("row `{key}` is missing from table `meta`"))
        })?;
        Ok(row.value().to_vec())
    }

    fn format(&self) -> Result<u32, StorageError> {
        match self.raw_row(FORMAT_KEY)?.as_slice() {
            // Format 1 has no row checksums.
            [0, 0, 0, 1] => Ok(1),
            _ => Ok(u32::from_be_bytes(self.fixed(FORMAT_KEY)?)),
        }
    }

    fn fixed<const N: usize>(&self, key: &str) -> Result<[u8; N], StorageError> {
        let row = self.row(key)?;
        let length = row.len();
        row.try_into().map_err(|_| {
            StorageError::corrupt(format!(
                "row `{key}` of table `meta` has {length} bytes instead of {N}"
            ))
        })
    }

    fn number(&self, key: &str) -> Result<u64, StorageError> {
        Ok(u64::from_be_bytes(self.fixed(key)?))
    }

    /// Reads the location of the last large value (blob) that was written before the store was last synced. Large
    /// values are kept in a separate file. If that file lacks this value, the file is an outdated copy.
    fn last_synced_blob(&self) -> Result<Option<BlobRef>, StorageError> {
        match self.0.get(BLOBS_KEY)? {
            Some(_) => Ok(split(&self.row(BLOBS_KEY)?)?.0),
            None => Ok(None),
        }
    }

    /// Reads the number stored under `key`, or returns 0 if the row does not exist.
    pub(super) fn number_or_zero(&self, key: &str) -> Result<u64, StorageError> {
        match self.0.get(key)? {
            Some(_) => self.number(key),
            None => Ok(0),
        }
    }

    pub(super) fn raft<M: protobuf::Message>(&self, key: &str) -> Result<M, StorageError> {
        M::parse_from_bytes(&self.row(key)?)
            .map_err(|e| record::decode_error(&format!("`{key}`"), &e))
    }
}
