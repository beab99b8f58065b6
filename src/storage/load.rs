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
    Image, KvRecord, KvRevision, MemberRecord, Meta, RoleName, UserName, Version, v2,
};
use crate::wire::row_from_bytes;
use bytes::Bytes;
use raft::eraftpb::{ConfState, HardState};
use redb::{
    Database, ReadOnlyTable, ReadTransaction, ReadableDatabase as _, ReadableTable,
    TableDefinition, TableError, WriteTransaction,
};
use std::collections::BTreeMap;

/// The expected owner of a store, and the initial contents for a new one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreIdentity<'a> {
    /// Cluster id, or 0 for a member that joined an existing cluster and takes the id from its store.
    pub(crate) cluster_id: u64,
    /// Member id.
    pub(crate) member_id: u64,
    /// The founding members by id. They are written to a new store; afterwards the stored membership applies.
    pub(crate) members: &'a [(u64, MemberRecord)],
    /// The initial cluster version, written to a new store.
    pub(crate) version: Version,
    /// Whether a new store may be created. This is false until the peers have been asked whether this member has run
    /// before.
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
    pub(crate) image: Image,
    /// Term, vote and commit index.
    pub(crate) hard_state: HardState,
    /// The voters and learners.
    pub(crate) conf_state: ConfState,
    /// First index of the log.
    pub(crate) first_index: u64,
    /// Last index of the log, or `first_index - 1` if the log is empty.
    pub(crate) last_index: u64,
    /// The first index and the term of each term in the log, in order. For a truncated log, the list starts with the
    /// entry before `first_index`, as if its term began there.
    pub(crate) terms: Vec<(u64, u64)>,
    /// Size of the log's entries.
    pub(crate) log_size: LogSize,
    /// Unique id of the store.
    pub(crate) store_id: u64,
    /// Number of the latest transaction.
    pub(crate) commit: u64,
    /// Number of the latest transaction that the store or its write-ahead log (journal) held before opening, which adds
    /// one more.
    pub(crate) recovered_commit: u64,
    /// Whether the store is new although a used journal already existed.
    pub(crate) has_orphaned_journal: bool,
    /// Whether this open created the store.
    pub(crate) created: bool,
    /// Total size in bytes of all key versions.
    pub(super) kv_bytes: u64,
}

/// The store's commit position. It determines which journal matches the store and which of its records need replaying.
#[derive(Clone, Copy)]
pub(super) struct StorePosition {
    pub(super) store_id: u64,
    /// Number of the latest transaction, or 0 for a new store.
    pub(super) commit: u64,
    /// Number of the latest transaction after which the store was synced.
    pub(super) generation: u64,
    /// Number of the latest transaction that the journal must have reached, or 0 if the store does not record it.
    pub(super) journaled: u64,
    /// The last blob written before the store was synced. The blob file must contain it, or it is an older copy.
    pub(super) witness: Option<BlobRef>,
}

impl StorePosition {
    /// Returns whether the store records what its journal and blob file must contain. Older server versions leave
    /// `journaled` stale.
    fn tracks_side_files(self) -> bool {
        self.journaled >= self.generation.max(1)
    }

    /// Returns whether a journal that has reached transaction `newest` can belong to this store. `has_generation` is whether
    /// the journal has a record or mark of the store's generation.
    pub(super) fn accepts_journal(self, has_generation: bool, newest: u64) -> bool {
        !self.tracks_side_files() || has_generation && newest >= self.journaled
    }
}

/// Checks the store's format and owner, and reads its commit position.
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
                witness: None,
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
        witness: meta.witness()?,
    };
    let witness = position.witness.filter(|_| position.tracks_side_files());
    Ok(StorePosition {
        witness,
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
/// blobs that rows refer to, without reading them.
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
    used.extend(meta.witness()?);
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
    let Meta {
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
            "the applied index is {applied}, but the log begins at {first}"
        )));
    }
    let term_starts = loaded.terms.iter().rev();
    let in_log = term_starts.clone().find(|(start, _)| *start <= applied);
    match in_log {
        Some((_, term)) if *term != applied_term => Err(StorageError::corrupt(format!(
            "entry {applied} was applied with term {applied_term} and has term {term} in the log"
        ))),
        Some(_) | None => Ok(()),
    }
}

/// Checks that every uncompacted revision has its changes, numbered from 0, and that none is above the current
/// revision.
fn check_history(image: &Image) -> Result<(), StorageError> {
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

/// Checks that a sequence of revisions has no gaps.
pub(super) struct RevisionSequence {
    expected: KvRevision,
}

impl RevisionSequence {
    /// Starts a sequence at the first revision above `compacted`.
    pub(super) fn after(compacted: i64) -> RevisionSequence {
        // Revision 1 is the empty store and has no changes.
        let main = compacted.max(1) + 1;
        RevisionSequence {
            expected: KvRevision { main, sub: 0 },
        }
    }

    /// Advances the sequence to the change `at`.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if `at` leaves a gap.
    pub(super) fn advance(&mut self, at: KvRevision) -> Result<(), StorageError> {
        let expected = self.expected;
        let next = KvRevision {
            main: expected.main + 1,
            sub: 0,
        };
        if at != expected && (at != next || expected.sub == 0) {
            return Err(StorageError::corrupt(format!(
                "found revision {}.{} where {}.{} was expected",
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

/// Rejects a store that has an unsupported format or another owner.
///
/// The ids derived from the flags are those of a new cluster, and change when the cluster grows or its members move.
/// The same member is then recognised by its name or peer URL.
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

/// Returns the blobs that staged snapshot rows refer to.
fn staged_blobs(store: &ReadTransaction) -> Result<Vec<BlobRef>, StorageError> {
    match store.open_table(KV_STAGED) {
        Err(TableError::TableDoesNotExist(_)) => Ok(Vec::new()),
        staged => blobs_in(&staged?, KV),
    }
}

/// Returns the blobs that the rows of `table` refer to. Damaged rows are skipped.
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

/// Reads the replicated state and the total size in bytes of its key versions. Adds the blobs that they refer to to
/// `used`.
pub(super) fn stored_image(
    store: &ReadTransaction,
    used: &mut Vec<BlobRef>,
) -> Result<(Image, u64), StorageError> {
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

/// Reads the replicated state without its key versions, using `meta` as its metadata.
pub(super) fn load_without_versions(
    store: &impl TableSource,
    meta: Meta,
) -> Result<Image, StorageError> {
    let mut image = Image {
        meta,
        ..Image::default()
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

/// Reads the replicated state like [`stored_image`], but uses `meta` as its metadata.
pub(super) fn load_image(
    store: &impl TableSource,
    meta: Meta,
    used: &mut Vec<BlobRef>,
) -> Result<(Image, u64), StorageError> {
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
fn v2_image(store: &impl TableSource) -> Result<v2::Image, StorageError> {
    let mut image = v2::Image::default();
    if matches!(store.open(V2), Err(TableError::TableDoesNotExist(_))) {
        return Ok(image);
    }
    each_row(store, V2, |key, row| {
        let row = row_from_bytes(key, row);
        let row = row.ok_or_else(|| StorageError::corrupt("a row of `v2` cannot be decoded"))?;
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
            StorageError::corrupt(format!("`{key}` has {length} bytes instead of {N}"))
        })
    }

    fn number(&self, key: &str) -> Result<u64, StorageError> {
        Ok(u64::from_be_bytes(self.fixed(key)?))
    }

    /// Reads the reference to the witness blob, which the blob file must contain.
    fn witness(&self) -> Result<Option<BlobRef>, StorageError> {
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
