//! Loads a store at startup: checks its owner and format, and reads and validates its contents.

use super::blobs::{BlobRef, split};
use super::entry::decode_entry_row;
use super::row_checksum::{ChecksummedTable, RowKey, verify_checksum};
use super::tables::{
    BLOBS_KEY, CLUSTER_KEY, COMMIT_KEY, FIRST_INDEX_KEY, FORMAT, FORMAT_KEY, GENERATION_KEY,
    HARD_STATE_KEY, JOURNALED_KEY, KV, KV_STAGED, LEASES, LOG, MEMBER_KEY, MEMBERS, META,
    OLDEST_FORMAT, PREVIOUS_TERM_KEY, ROLES, STATE_KEY, STORE_ID_KEY, TOKENS, USERS, V2,
    VERSION_KEY,
};
use super::version::{decode_version, size_of_version};
use super::{LogSize, StorageError, record};
use crate::state::{
    KvRecord, KvRevision, MemberRecord, RoleName, StateImage, StateMeta, UserName, Version, v2,
};
use crate::wire::row_from_bytes;
use bytes::Bytes;
use raft::eraftpb::{ConfState, HardState};
use redb::{
    Database, ReadOnlyTable, ReadTransaction, ReadableDatabase as _, ReadableTable,
    TableDefinition, TableError, WriteTransaction,
};
use std::collections::BTreeMap;

/// The cluster and member that a store is expected to belong to, and the initial contents to write if the store is new.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreIdentity<'a> {
    /// Cluster id, or 0 for a member that joined an existing cluster and so reads the id from its store.
    pub(crate) cluster_id: u64,
    /// Member id.
    pub(crate) member_id: u64,
    /// The cluster's initial members, by id. They are written to a new store. An existing store uses its stored
    /// membership instead.
    pub(crate) members: &'a [(u64, MemberRecord)],
    /// The initial cluster version, written to a new store.
    pub(crate) version: Version,
    /// Whether a new store may be created. This is false until the peers have confirmed that this member has never run
    /// before, and so has not lost an earlier store.
    pub(crate) may_create: bool,
    /// Store id to use if the store is created. It must be unique among all stores.
    pub(crate) new_store_id: u64,
}

/// The state that is read from a store when it is opened.
#[derive(Debug)]
pub(crate) struct LoadedStore {
    /// Id of the cluster that owns the store.
    pub(crate) cluster_id: u64,
    /// Id of the member that owns the store.
    pub(crate) member_id: u64,
    /// The replicated state, without values.
    pub(crate) image: StateImage,
    /// Term, vote and commit index.
    pub(crate) hard_state: HardState,
    /// The voters and learners.
    pub(crate) conf_state: ConfState,
    /// First index of the log.
    pub(crate) first_index: u64,
    /// Last index of the log, or `first_index - 1` if the log is empty.
    pub(crate) last_index: u64,
    /// Pairs of `(first log index, term)`, one for each term in the log, in order. If the log has been truncated, the
    /// first pair describes the entry just before `first_index`, as if its term began there.
    pub(crate) terms: Vec<(u64, u64)>,
    /// Approximate total size in bytes of the raft log's entries.
    pub(crate) log_size: LogSize,
    /// Unique id of the store.
    pub(crate) store_id: u64,
    /// Sequence number of the store's latest database transaction. This is not raft's commit index.
    pub(crate) commit: u64,
    /// Sequence number of the latest database transaction found in the store or its write-ahead log (journal) at
    /// startup. It excludes the transaction that opening the store itself commits.
    pub(crate) recovered_commit: u64,
    /// Whether the store had to be created although a write-ahead log (journal) with earlier writes exists. This means
    /// that the previous store file was lost.
    pub(crate) has_orphaned_journal: bool,
    /// Whether the store did not exist and was created while opening.
    pub(crate) created: bool,
    /// Total size in bytes of all stored versions of all keys.
    pub(super) kv_bytes: u64,
}

/// The transaction numbers and related facts that a store records about its own progress. They determine whether a
/// write-ahead log (journal) belongs to the store, and which of its records must be replayed.
#[derive(Clone, Copy)]
pub(super) struct StorePosition {
    pub(super) store_id: u64,
    /// Sequence number of the store's latest database transaction, or 0 for a new store.
    pub(super) commit: u64,
    /// Sequence number of the transaction at which the store was last synced. Each such sync starts a new generation of
    /// the write-ahead log, which is identified by this number.
    pub(super) generation: u64,
    /// Sequence number of the transaction that the write-ahead log (journal) must at least have reached, or 0 if the
    /// store does not record it.
    pub(super) journaled: u64,
    /// The last large value written before the store was synced. If the blob file lacks this value, that file is an
    /// outdated copy.
    pub(super) last_synced_blob: Option<BlobRef>,
}

impl StorePosition {
    /// Returns whether the store has up-to-date records of what its write-ahead log and its blob file must contain. It
    /// has not if it was last synced by an older server version, which does not update `journaled`.
    fn tracks_side_files(self) -> bool {
        self.journaled >= self.generation.max(1)
    }

    /// Returns whether a write-ahead log (journal) can belong to this store. `newest` is the latest transaction in that
    /// journal. `has_generation` is whether the journal contains a record or marker of the generation that the store's
    /// last sync started.
    pub(super) fn accepts_journal(self, has_generation: bool, newest: u64) -> bool {
        !self.tracks_side_files() || has_generation && newest >= self.journaled
    }
}

/// Checks that the store has a supported format and belongs to this member, and reads its transaction numbers.
pub(super) fn read_position(
    database: &Database,
    identity: &StoreIdentity<'_>,
) -> Result<StorePosition, StorageError> {
    let store = database.begin_read()?;
    let meta = match store.open_table(META) {
        Ok(meta) if meta.get(FORMAT_KEY)?.is_some() => MetaTable(meta),
        Ok(_) | Err(TableError::TableDoesNotExist(_)) => {
            return Ok(StorePosition {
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
    let position = StorePosition {
        store_id: meta.number(STORE_ID_KEY)?,
        commit: meta.number(COMMIT_KEY)?,
        generation: meta.number(GENERATION_KEY)?,
        journaled: meta.number_or_zero(JOURNALED_KEY)?,
        last_synced_blob: meta.last_synced_blob()?,
    };
    let witness = position
        .last_synced_blob
        .filter(|_| position.tracks_side_files());
    Ok(StorePosition {
        last_synced_blob: witness,
        ..position
    })
}

/// Returns the index of the last log entry.
pub(super) fn last_index(database: &Database) -> Result<u64, StorageError> {
    let store = database.begin_read()?;
    match store.open_table(LOG)?.last()? {
        Some((index, _)) => Ok(index.value()),
        None => Ok(MetaTable::open(&store)?
            .number(FIRST_INDEX_KEY)?
            .saturating_sub(1)),
    }
}

/// Reads the whole store and checks its consistency. Values and log entries are not kept in memory. Also returns the
/// locations of all large values (blobs) that the store refers to; their contents are not read.
pub(super) fn load(
    database: &Database,
    recovered_commit: u64,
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
        recovered_commit,
        has_orphaned_journal: false,
        created,
        kv_bytes,
    };
    check_indices(&loaded)?;
    check_history(&loaded.image)?;
    Ok((loaded, used))
}

/// Checks that the applied index and term are consistent with the commit index and the log.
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

/// Checks that the key history has no gaps. Every revision after the compacted one, up to the current one, must have
/// changes with consecutive sub-revisions from 0. No change may be newer than the current revision.
fn check_history(image: &StateImage) -> Result<(), StorageError> {
    let mut revisions = RevisionSequence::after(image.meta.compact_revision);
    let revision_keys = image.history.keys();
    for at in revision_keys.filter(|at| at.main > image.meta.compact_revision.max(1)) {
        revisions.advance(*at)?;
    }
    let (newest, last) = (image.meta.kv_revision, revisions.newest());
    if last != newest {
        return Err(StorageError::corrupt(format!(
            "the current revision is {newest}, but the stored changes end at revision {last}"
        )));
    }
    Ok(())
}

/// Validator that is fed the revisions of stored key changes in order, and checks that none is missing.
pub(super) struct RevisionSequence {
    expected: KvRevision,
}

impl RevisionSequence {
    /// Creates a validator that expects the first revision above `compacted` next.
    pub(super) fn after(compacted: i64) -> RevisionSequence {
        // Revision 1 is the empty store and has no changes.
        let main = compacted.max(1) + 1;
        RevisionSequence {
            expected: KvRevision { main, sub: 0 },
        }
    }

    /// Records that the next stored change has the revision `at`.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if a change is missing between the previous one and `at`.
    pub(super) fn advance(&mut self, at: KvRevision) -> Result<(), StorageError> {
        let expected = self.expected;
        let next = KvRevision {
            main: expected.main + 1,
            sub: 0,
        };
        if at != expected && (at != next || expected.sub == 0) {
            return Err(StorageError::corrupt(format!(
                "the key history has a gap: found revision {}.{} where {}.{} was expected",
                at.main, at.sub, expected.main, expected.sub
            )));
        }
        self.expected = KvRevision {
            sub: at.sub + 1,
            ..at
        };
        Ok(())
    }

    /// Returns the latest revision seen so far.
    pub(super) fn newest(&self) -> i64 {
        self.expected.main - i64::from(self.expected.sub == 0)
    }
}

/// Rejects a store that has an unsupported format or belongs to another cluster or member.
///
/// The expected ids are computed from the command-line flags, as for a new cluster. They stop matching the stored ids
/// when the flags are updated for added or moved members. In that case, the store is still accepted if its member has
/// the configured name or one of the configured peer URLs.
fn check_identity(
    store: &ReadTransaction,
    meta: &MetaTable,
    identity: &StoreIdentity<'_>,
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
    let stored = self::members(store)?.remove(&member.0);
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
type TermStarts = Vec<(u64, u64)>;

/// Scans the log for its last index, its size and the start of each term, so that raft's term lookups never need the
/// disk.
fn scan_log(
    store: &ReadTransaction,
    first_index: u64,
    before: Option<(u64, u64)>,
    used: &mut Vec<BlobRef>,
) -> Result<(u64, TermStarts, LogSize), StorageError> {
    let mut last_index = first_index - 1;
    let mut size = LogSize::default();
    let mut terms: TermStarts = before.into_iter().collect();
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

/// Returns the locations of the large values (blobs) that belong to a snapshot which is being received but is not
/// installed yet.
fn staged_blobs(store: &ReadTransaction) -> Result<Vec<BlobRef>, StorageError> {
    match store.open_table(KV_STAGED) {
        Err(TableError::TableDoesNotExist(_)) => Ok(Vec::new()),
        staged => blobs_in(&staged?, KV),
    }
}

/// Returns the locations of the large values (blobs) that the rows of `table` refer to. Damaged rows are skipped.
pub(super) fn blobs_in<K: RowKey>(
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

/// Reads the replicated state, and the total size in bytes of all stored key versions. The locations of their large
/// values (blobs) are appended to `used`.
pub(super) fn stored_image(
    store: &ReadTransaction,
    used: &mut Vec<BlobRef>,
) -> Result<(StateImage, u64), StorageError> {
    let state = MetaTable::open(store)?.row(STATE_KEY)?;
    load_image(store, record::decode_meta(&state)?, used)
}

/// A read or write transaction from which tables can be opened for reading.
pub(super) trait TableSource {
    fn open<K: redb::Key + 'static>(
        &self,
        table: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<impl ReadableTable<K, &'static [u8]>, TableError>;
}

impl TableSource for ReadTransaction {
    fn open<K: redb::Key + 'static>(
        &self,
        table: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<impl ReadableTable<K, &'static [u8]>, TableError> {
        self.open_table(table)
    }
}

impl TableSource for WriteTransaction {
    fn open<K: redb::Key + 'static>(
        &self,
        table: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<impl ReadableTable<K, &'static [u8]>, TableError> {
        self.open_table(table)
    }
}

/// Reads the replicated state except for the history of keys. The result takes its metadata from `meta` and not from
/// the store.
pub(super) fn load_without_versions(
    store: &impl TableSource,
    meta: StateMeta,
) -> Result<StateImage, StorageError> {
    let mut image = StateImage {
        meta,
        ..StateImage::default()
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

/// Reads the replicated state like [`stored_image`], but the result takes its metadata from `meta` and not from the
/// store.
pub(super) fn load_image(
    store: &impl TableSource,
    meta: StateMeta,
    used: &mut Vec<BlobRef>,
) -> Result<(StateImage, u64), StorageError> {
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
    store: &impl TableSource,
) -> Result<BTreeMap<u64, MemberRecord>, StorageError> {
    let mut members = BTreeMap::new();
    each_row(store, MEMBERS, |id, row| {
        members.insert(*id, record::decode_member(row)?);
        Ok(())
    })?;
    Ok(members)
}

/// Reads the data of the v2 API, which is empty if the table does not exist.
fn v2_image(store: &impl TableSource) -> Result<v2::V2StateImage, StorageError> {
    let mut image = v2::V2StateImage::default();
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

fn each_row<K: RowKey>(
    store: &impl TableSource,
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

    /// Reads the location of the last large value written before the store was synced. A blob file that lacks this
    /// value is an outdated copy.
    fn last_synced_blob(&self) -> Result<Option<BlobRef>, StorageError> {
        match self.0.get(BLOBS_KEY)? {
            Some(_) => Ok(split(&self.row(BLOBS_KEY)?)?.0),
            None => Ok(None),
        }
    }

    /// Reads the number stored under `key`, or returns 0 if the row does not exist.
    fn number_or_zero(&self, key: &str) -> Result<u64, StorageError> {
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
