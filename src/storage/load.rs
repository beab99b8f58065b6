//! Opening a store: whose it is, and what it says.

use super::blobs::{BlobRef, split};
use super::entry::decode_entry_row;
use super::sealed::{RowKey, SealedTable, unseal};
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

/// Whose store it is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Identity<'a> {
    /// The cluster; 0 for a member that joined it, whose store alone knows.
    pub(crate) cluster_id: u64,
    /// The member.
    pub(crate) member_id: u64,
    /// Every member that the cluster is created with, by id; used when the store is created, and stored from then on.
    pub(crate) members: &'a [(u64, MemberRecord)],
    /// What the cluster's version is at first, likewise.
    pub(crate) version: Version,
    /// Whether a new store may be created: not before others were asked whether this member has run before.
    pub(crate) may_begin: bool,
    /// What the store is called if it is created now. No two stores may share it.
    pub(crate) new_store_id: u64,
}

/// What a store says when it is opened.
#[derive(Debug)]
pub(crate) struct Loaded {
    /// Whose it is.
    pub(crate) cluster_id: u64,
    /// Which member's.
    pub(crate) member_id: u64,
    /// The replicated state, without values.
    pub(crate) image: Image,
    /// Term, vote and commit index.
    pub(crate) hard_state: HardState,
    /// Who votes and who learns.
    pub(crate) conf_state: ConfState,
    /// First index of the log.
    pub(crate) first_index: u64,
    /// Last index of the log; `first_index - 1` if it is empty.
    pub(crate) last_index: u64,
    /// Where each term begins in the log, in order. If the log has been truncated, the entry before its first comes
    /// first, as if its term began there.
    pub(crate) terms: Vec<(u64, u64)>,
    /// Bytes of its entries.
    pub(crate) log_size: LogSize,
    /// Which store it is.
    pub(crate) store_id: u64,
    /// Number of its newest transaction.
    pub(crate) commit: u64,
    /// Number of the newest transaction that store and journal still had when they were opened; opening makes one more.
    pub(crate) found: u64,
    /// Whether a journal was there before the store was.
    pub(crate) orphaned: bool,
    /// Whether it has been created just now.
    pub(crate) created: bool,
    /// Bytes of all versions of keys.
    pub(super) kept: u64,
}

/// What tells which journal belongs to a store, and what of it.
#[derive(Clone, Copy)]
pub(super) struct Newest {
    pub(super) store_id: u64,
    /// Number of the newest transaction; 0 if nothing has been stored yet.
    pub(super) commit: u64,
    /// Number of the newest one after which the store was synced.
    pub(super) generation: u64,
    /// Number of the newest one that the journal must know of; 0 if the store does not say.
    pub(super) journaled: u64,
    /// What the file of large values must have.
    pub(super) witness: Option<BlobRef>,
}

impl Newest {
    /// Whether the store says what the files beside it must have. Versions that do not know of it leave older numbers there.
    fn knows_others(self) -> bool {
        self.journaled >= self.generation.max(1)
    }

    /// Whether the journal that knows of transaction `newest` can be the store's. `is_known` says whether it has anything of the
    /// store's generation.
    pub(super) fn allows(self, is_known: bool, newest: u64) -> bool {
        !self.knows_others() || is_known && newest >= self.journaled
    }
}

/// How far the store has come.
pub(super) fn newest(database: &Database, identity: &Identity<'_>) -> Result<Newest, StorageError> {
    let store = database.begin_read()?;
    let meta = match store.open_table(META) {
        Ok(meta) if meta.get(FORMAT_KEY)?.is_some() => MetaTable(meta),
        Ok(_) | Err(TableError::TableDoesNotExist(_)) => {
            return Ok(Newest {
                store_id: identity.new_store_id,
                commit: 0,
                generation: 0,
                journaled: 0,
                witness: None,
            });
        }
        Err(other) => return Err(other.into()),
    };
    // Nothing may be put into somebody else's store.
    check_identity(&store, &meta, identity)?;
    let newest = Newest {
        store_id: meta.number(STORE_ID_KEY)?,
        commit: meta.number(COMMIT_KEY)?,
        generation: meta.number(GENERATION_KEY)?,
        journaled: meta.number_if_any(JOURNALED_KEY)?,
        witness: meta.witness()?,
    };
    let witness = newest.witness.filter(|_| newest.knows_others());
    Ok(Newest { witness, ..newest })
}

/// Index of the last entry of the log.
pub(super) fn last_index(database: &Database) -> Result<u64, StorageError> {
    let store = database.begin_read()?;
    match store.open_table(LOG)?.last()? {
        Some((index, _)) => Ok(index.value()),
        None => Ok(MetaTable::open(&store)?
            .number(FIRST_INDEX_KEY)?
            .saturating_sub(1)),
    }
}

/// Reads everything, and checks that it fits together. Values and log entries are not kept. Gives the blobs that rows refer to as
/// well, none of which is read.
pub(super) fn load(
    database: &Database,
    found: u64,
    created: bool,
) -> Result<(Loaded, Vec<BlobRef>), StorageError> {
    let store = database.begin_read()?;
    let meta = MetaTable::open(&store)?;
    let first_index = meta.number(FIRST_INDEX_KEY)?;
    if first_index == 0 {
        return Err(StorageError::corrupt("the log begins at 0"));
    }
    let before = (first_index > 1)
        .then(|| Ok::<_, StorageError>((first_index - 1, meta.number(PREVIOUS_TERM_KEY)?)))
        .transpose()?;
    let mut used = staged_blobs(&store)?;
    used.extend(meta.witness()?);
    let (last_index, terms, log_size) = scan_log(&store, first_index, before, &mut used)?;
    let (image, kept) = stored_image(&store, &mut used)?;
    let loaded = Loaded {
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
        found,
        orphaned: false,
        created,
        kept,
    };
    check_indices(&loaded)?;
    check_history(&loaded.image)?;
    Ok((loaded, used))
}

/// What the state says it has applied must be in the log, or before it.
fn check_indices(loaded: &Loaded) -> Result<(), StorageError> {
    let (first, last) = (loaded.first_index, loaded.last_index);
    let commit = loaded.hard_state.commit;
    let Meta {
        applied_index: applied,
        applied_term,
        ..
    } = loaded.image.meta;
    if applied > commit {
        return Err(StorageError::corrupt(format!(
            "applied up to {applied}, committed up to {commit}"
        )));
    }
    if commit > last {
        return Err(StorageError::corrupt(format!(
            "committed up to {commit}, the log ends at {last}"
        )));
    }
    if applied + 1 < first {
        return Err(StorageError::corrupt(format!(
            "applied up to {applied}, the log begins at {first}"
        )));
    }
    let begun = loaded.terms.iter().rev();
    let in_log = begun.clone().find(|(start, _)| *start <= applied);
    match in_log {
        Some((_, term)) if *term != applied_term => Err(StorageError::corrupt(format!(
            "entry {applied} was applied with term {applied_term} and has term {term} in the log"
        ))),
        Some(_) | None => Ok(()),
    }
}

/// Every revision that has not been compacted has its changes, counted from 0, and there is none beyond the newest.
fn check_history(image: &Image) -> Result<(), StorageError> {
    let mut revisions = Revisions::after(image.meta.compact_revision);
    let kept = image.history.keys();
    for at in kept.filter(|at| at.main > image.meta.compact_revision.max(1)) {
        revisions.follow(*at)?;
    }
    let (newest, last) = (image.meta.kv_revision, revisions.newest());
    if last != newest {
        return Err(StorageError::corrupt(format!(
            "the newest revision is {newest}, changes go up to {last}"
        )));
    }
    Ok(())
}

/// Revisions that follow one another without a gap.
pub(super) struct Revisions {
    expected: KvRevision,
}

impl Revisions {
    /// Those above the compacted one.
    pub(super) fn after(compacted: i64) -> Revisions {
        // Revision 1 is that of the empty store.
        let main = compacted.max(1) + 1;
        Revisions {
            expected: KvRevision { main, sub: 0 },
        }
    }

    /// Takes note of the next change.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if it leaves one out.
    pub(super) fn follow(&mut self, at: KvRevision) -> Result<(), StorageError> {
        let expected = self.expected;
        let next = KvRevision {
            main: expected.main + 1,
            sub: 0,
        };
        if at != expected && (at != next || expected.sub == 0) {
            return Err(StorageError::corrupt(format!(
                "revision {}.{} follows where {}.{} belongs",
                at.main, at.sub, expected.main, expected.sub
            )));
        }
        self.expected = KvRevision {
            sub: at.sub + 1,
            ..at
        };
        Ok(())
    }

    /// The newest so far.
    pub(super) fn newest(&self) -> i64 {
        self.expected.main - i64::from(self.expected.sub == 0)
    }
}

/// Refuses a store of another format, or of somebody else. The ids that flags give are those of a cluster that begins: once it has
/// grown, or its members have moved, the same member is known by its name or its peer URL.
fn check_identity(
    store: &ReadTransaction,
    meta: &MetaTable,
    identity: &Identity<'_>,
) -> Result<(), StorageError> {
    // The format first: of a newer one, nothing else can be relied upon.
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
    let asked = members.find(|(id, _)| *id == identity.member_id);
    let stored = self::members(store)?.remove(&member.0);
    if let (Some((_, asked)), Some(stored)) = (asked, &stored)
        && asked.shares_name_or_url(stored)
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

/// Where each term begins.
type Terms = Vec<(u64, u64)>;

/// Finds the log's end and size and where each term begins, so that raft's questions about terms never need the disk.
fn scan_log(
    store: &ReadTransaction,
    first_index: u64,
    before: Option<(u64, u64)>,
    used: &mut Vec<BlobRef>,
) -> Result<(u64, Terms, LogSize), StorageError> {
    let mut last_index = first_index - 1;
    let mut size = LogSize::default();
    let mut terms: Terms = before.into_iter().collect();
    for row in store.open_table(LOG)?.iter()? {
        let (index, value) = row?;
        let index = index.value();
        let (entry, blob) = decode_entry_row(index, unseal(LOG, &index, value.value())?)?;
        if entry.index != last_index + 1 {
            return Err(StorageError::corrupt(format!(
                "log entry {} follows {last_index}",
                entry.index
            )));
        }
        match terms.last() {
            Some((_, term)) if *term == entry.term => {}
            Some((_, term)) if *term > entry.term => {
                return Err(StorageError::corrupt(format!(
                    "the term falls at log entry {}",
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

/// What staged rows refer to.
fn staged_blobs(store: &ReadTransaction) -> Result<Vec<BlobRef>, StorageError> {
    match store.open_table(KV_STAGED) {
        Err(TableError::TableDoesNotExist(_)) => Ok(Vec::new()),
        staged => blobs_in(&staged?, KV),
    }
}

/// What the rows of a table refer to. Those that are damaged refer to nothing.
pub(super) fn blobs_in<K: RowKey>(
    table: &impl ReadableTable<K, &'static [u8]>,
    sealed_as: SealedTable<K>,
) -> Result<Vec<BlobRef>, StorageError> {
    let mut blobs = Vec::new();
    for row in table.iter()? {
        let (key, row) = row?;
        let row = unseal(sealed_as, &key.value(), row.value()).and_then(split);
        blobs.extend(row.ok().and_then(|(blob, _)| blob));
    }
    Ok(blobs)
}

/// The replicated state of a store, and how many bytes its versions of keys take. The blobs among those go into `used`.
pub(super) fn stored_image(
    store: &ReadTransaction,
    used: &mut Vec<BlobRef>,
) -> Result<(Image, u64), StorageError> {
    let state = MetaTable::open(store)?.row(STATE_KEY)?;
    load_image(store, record::decode_meta(&state)?, used)
}

/// A transaction in which tables can be read.
pub(super) trait Opens {
    fn open<K: redb::Key + 'static>(
        &self,
        table: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<impl ReadableTable<K, &'static [u8]>, TableError>;
}

impl Opens for ReadTransaction {
    fn open<K: redb::Key + 'static>(
        &self,
        table: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<impl ReadableTable<K, &'static [u8]>, TableError> {
        self.open_table(table)
    }
}

impl Opens for WriteTransaction {
    fn open<K: redb::Key + 'static>(
        &self,
        table: TableDefinition<'_, K, &'static [u8]>,
    ) -> Result<impl ReadableTable<K, &'static [u8]>, TableError> {
        self.open_table(table)
    }
}

/// The replicated state whose small things are `meta`, without its versions of keys.
pub(super) fn load_without_versions(store: &impl Opens, meta: Meta) -> Result<Image, StorageError> {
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

/// The replicated state whose small things are `meta`, and the rest as [`stored_image`].
pub(super) fn load_image(
    store: &impl Opens,
    meta: Meta,
    used: &mut Vec<BlobRef>,
) -> Result<(Image, u64), StorageError> {
    let (mut kept, mut versions) = (0, Vec::new());
    let mut image = load_without_versions(store, meta)?;
    each_row(store, KV, |(main, sub), row| {
        let (main, sub) = (*main, *sub);
        // Decoded from a borrowed row, key and value are copies of their own: the value's can be given back at once.
        let (version, blob) = decode_version(row)?;
        let version = KvRecord {
            value: Bytes::new(),
            ..version
        };
        kept += size_of_version(row, blob);
        used.extend(blob);
        versions.push((KvRevision { main, sub }, version));
        Ok(())
    })?;
    // They are in order, so the map is built without a search for each.
    image.history = versions.into_iter().collect();
    Ok((image, kept))
}

/// Members by id, and who has been one.
pub(super) fn members(store: &impl Opens) -> Result<BTreeMap<u64, MemberRecord>, StorageError> {
    let mut members = BTreeMap::new();
    each_row(store, MEMBERS, |id, row| {
        members.insert(*id, record::decode_member(row)?);
        Ok(())
    })?;
    Ok(members)
}

/// What the v2 API keeps; nothing where there is no such table.
fn v2_image(store: &impl Opens) -> Result<v2::Image, StorageError> {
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
    store: &impl Opens,
    table: SealedTable<K>,
    mut take: impl FnMut(&K::SelfType<'_>, &[u8]) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    for row in store.open(table)?.iter()? {
        let (key, stored) = row?;
        let key = key.value();
        take(&key, unseal(table, &key, stored.value())?)?;
    }
    Ok(())
}

pub(super) struct MetaTable(ReadOnlyTable<&'static str, &'static [u8]>);

impl MetaTable {
    pub(super) fn open(store: &ReadTransaction) -> Result<MetaTable, StorageError> {
        Ok(MetaTable(store.open_table(META)?))
    }

    pub(super) fn row(&self, key: &str) -> Result<Vec<u8>, StorageError> {
        Ok(unseal(META, &key, &self.stored(key)?)?.to_vec())
    }

    fn stored(&self, key: &str) -> Result<Vec<u8>, StorageError> {
        let row = self.0.get(key)?;
        let row = row.ok_or_else(|| StorageError::corrupt(format!("the store has no `{key}`")))?;
        Ok(row.value().to_vec())
    }

    fn format(&self) -> Result<u32, StorageError> {
        match self.stored(FORMAT_KEY)?.as_slice() {
            // Before there were checksums.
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

    /// What the file of large values must have.
    fn witness(&self) -> Result<Option<BlobRef>, StorageError> {
        match self.0.get(BLOBS_KEY)? {
            Some(_) => Ok(split(&self.row(BLOBS_KEY)?)?.0),
            None => Ok(None),
        }
    }

    /// 0 if nobody has written it.
    fn number_if_any(&self, key: &str) -> Result<u64, StorageError> {
        match self.0.get(key)? {
            Some(_) => self.number(key),
            None => Ok(0),
        }
    }

    pub(super) fn raft<M: protobuf::Message>(&self, key: &str) -> Result<M, StorageError> {
        M::parse_from_bytes(&self.row(key)?)
            .map_err(|e| record::unreadable(&format!("`{key}`"), &e))
    }
}
