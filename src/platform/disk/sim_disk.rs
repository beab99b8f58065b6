//! A simulated disk with crash semantics. It outlives the members that use it.
//!
//! A write changes the bytes that reads see, and is added to the file's *open* batch. A sync *seals* that batch, but
//! returns before the batch is durable. `Disk::barrier` waits for the simulated sync latency and then makes the sealed
//! batches *durable*, oldest first.
//!
//! A crash keeps a random prefix of the sealed batches, applies only part of the next one (a torn write), and loses the
//! rest. If it keeps all sealed batches, it tears each open batch instead. A correct real disk may behave in the same
//! way while its syncs are still in progress.
//!
//! Other faults are in `sim_faults.rs`. Syncs that falsely report success and lost directory entries are not modelled.
//!
//! The file is long because writes, syncs, renames and crashes all change one state under one lock.

use super::activity::DiskActivity;
use super::batch::SimWriteBatch;
use super::content::SimFileContent;
use super::data_file::DataFile;
use super::injected_errors::{DiskOperation, InjectedDiskErrors, io_error};
use super::interrupted_creation::HEADER_PAGE_BYTES;
use super::sim_register::SimDatabaseCommitCounterFile;
use super::slot::CommitRegisterSlot;
use crate::platform::seeded_rng::SeededRng;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Default range of the time that a sync takes to become durable, modelled on a lightly loaded SSD.
const DEFAULT_SYNC_LATENCY: Range<Duration> =
    Duration::from_micros(500)..Duration::from_micros(4_500);

/// Maximum number of empty write batches that are kept for reuse. The limit can be low, because a member that waits for
/// each sync before it starts the next one needs only one batch.
const SPARE_BATCHES_MAX: usize = 2;

/// A simulated disk that can lose unsynced writes in a crash, as a real disk does. Clones refer to the same disk.
#[derive(Clone, Debug)]
pub struct SimDisk(Arc<Mutex<SimDiskState>>);

/// Counts of the operations on a simulated disk since its creation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounters {
    /// Number of writes.
    pub writes: u64,
    /// Number of syncs.
    pub syncs: u64,
    /// Total number of bytes written.
    pub bytes: u64,
}

/// Identifier of a simulated file, like an inode number. An open handle keeps referring to the same file, even if a
/// rename gives its name to another file.
pub(super) type SimFileId = usize;

/// File number of the initial database file, before any defragmentation replaces it.
const FIRST_STORE: SimFileId = 0;

/// File number of the write-ahead log (journal).
pub(super) const JOURNAL: SimFileId = 1;

/// File number of the blob file, which holds large values.
pub(super) const BLOBS: SimFileId = 2;

/// File number of the audit log, the only append-only file on the simulated disk.
pub(super) const APPENDED: SimFileId = 3;

/// A file sync or rename that has been issued but is not durable yet.
#[derive(Debug)]
enum PendingDiskChange {
    /// A sync of one file, together with the writes that the sync makes durable.
    Writes(SimFileId, SimWriteBatch),
    /// A rename that turns the file with this number into the database file.
    RenameToStore(SimFileId),
}

#[derive(Debug)]
pub(super) struct SimDiskState {
    /// All files, indexed by `SimFileId`.
    pub(super) files: Vec<SimFileContent>,
    /// The current database file.
    pub(super) store: SimFileId,
    /// The file that would be the database after a power cut. It is normally `store`, the current database file. After
    /// a new file has been renamed to the database, it stays the old file until the rename is durable.
    durable_store: SimFileId,
    /// Whether a member has begun to create the database and has not finished. A real file then has a temporary name.
    pub(super) is_store_unfinished: bool,
    /// File syncs and renames that have been issued but are not durable yet, oldest first.
    pending_changes: VecDeque<PendingDiskChange>,
    /// Sequence number of the oldest change in `pending_changes`, the queue of syncs and renames that are not durable
    /// yet. Changes are numbered consecutively from the creation of the disk.
    first_pending_sequence: u64,
    spare: Vec<SimWriteBatch>,
    /// Number of power cuts so far. A file handle stores the value that this field had when the handle was opened.
    /// After the next power cut the two values differ, and all operations on the handle fail.
    epoch: u64,
    /// Number of power cuts that had happened when the database was last opened, or `None` if the database has never
    /// been opened.
    opened_epoch: Option<u64>,
    /// Number of operations left until the power is cut.
    pub(super) cut_countdown: Option<u64>,
    latency: Range<Duration>,
    /// Range of the sync latency while the disk is healthy. When an injected slow-disk fault ends, `latency` is reset
    /// to this range.
    base_latency: Range<Duration>,
    latency_rng: SeededRng,
    /// Time at which the latency of every sync so far has passed.
    pub(super) syncing_until: Option<Instant>,
    crash_rng: SeededRng,
    counters: DiskCounters,
    pub(super) activity: DiskActivity,
    pub(super) register: SimDatabaseCommitCounterFile,
    /// Maximum number of blocks that all files together may use.
    blocks_max: Option<usize>,
    /// Whether a sync has been issued since the last write. This is true as soon as the sync is issued, even if the
    /// sync has not completed and the data is not durable yet.
    sync_issued_after_last_write: bool,
    pub(super) injected_errors: InjectedDiskErrors,
    pub(super) stalled: bool,
    pub(super) is_corrupted: bool,
    /// Whether bit rot has been injected, or announced in advance with `expect_rot`.
    pub(super) expects_corruption: bool,
    /// Whether an injected fault has caused a disk operation to fail since the disk was last opened.
    pub(super) failed: bool,
    pub(super) fault_rng: SeededRng,
    /// Wakes waiting tasks when the power is cut, and when the disk stalls or resumes.
    pub(super) changed: Arc<Notify>,
}

impl SimDisk {
    /// Creates an empty simulated disk. `seed` determines all of its random behaviour: the latency of each sync, and
    /// which writes a crash loses.
    pub fn new(seed: u64) -> SimDisk {
        let mut seeds = SeededRng::new(seed);
        SimDisk(Arc::new(Mutex::new(SimDiskState {
            files: empty_files(),
            store: FIRST_STORE,
            durable_store: FIRST_STORE,
            is_store_unfinished: false,
            pending_changes: VecDeque::new(),
            first_pending_sequence: 0,
            spare: Vec::new(),
            epoch: 0,
            opened_epoch: None,
            cut_countdown: None,
            latency: DEFAULT_SYNC_LATENCY,
            base_latency: DEFAULT_SYNC_LATENCY,
            latency_rng: SeededRng::new(seeds.next()),
            syncing_until: None,
            crash_rng: SeededRng::new(seeds.next()),
            counters: DiskCounters::default(),
            activity: DiskActivity::default(),
            register: SimDatabaseCommitCounterFile::new(seeds.next()),
            blocks_max: None,
            sync_issued_after_last_write: true,
            injected_errors: InjectedDiskErrors::default(),
            stalled: false,
            is_corrupted: false,
            expects_corruption: false,
            failed: false,
            fault_rng: SeededRng::new(seeds.next()),
            changed: Arc::default(),
        })))
    }

    /// Sets how long each future sync takes to become durable, in virtual time. The duration of each sync is picked at
    /// random from the range `latency`. If the range is empty, every sync takes `latency.start`.
    pub fn set_latency(&self, latency: Range<Duration>) {
        self.state().latency = latency;
    }

    /// Restores the disk's normal sync latency, undoing [`SimDisk::set_latency`].
    pub fn reset_latency(&self) {
        let mut state = self.state();
        state.latency = state.base_latency.clone();
    }

    /// Sets how long syncs take to become durable, and makes this the normal latency that [`SimDisk::reset_latency`]
    /// restores.
    pub fn set_base_latency(&self, latency: Range<Duration>) {
        self.state().base_latency = latency;
        self.reset_latency();
    }

    /// Schedules a power cut that happens after `operations` more disk operations, such as reads, writes and syncs.
    /// This lets a test crash a member in the middle of a commit. `None` cancels the scheduled power cut.
    pub fn set_fuse(&self, operations: Option<u64>) {
        self.state().cut_countdown = operations;
    }

    /// Cuts the member off from the disk by invalidating all open file handles. Even a database that is just being
    /// dropped can then no longer write.
    ///
    /// This call alone loses no data, so it models a process that is killed while its machine keeps running. To model a
    /// real power failure, which also loses unsynced writes, call [`SimDisk::crash`] afterwards.
    pub fn cut_power(&self) {
        self.state().cut();
    }

    /// Simulates a power failure. All open file handles become invalid. Each write that is not durable yet may be lost,
    /// or may be kept only in part; the outcome is random.
    pub fn crash(&self) {
        let mut state = self.state();
        let state = &mut *state;
        state.cut();
        state.crash_register();
        let sealed = std::mem::take(&mut state.pending_changes);
        let kept = state.crash_rng.below(sealed.len() as u64 + 1);
        state.first_pending_sequence += sealed.len() as u64;
        for (index, sealed) in (0_u64..).zip(&sealed) {
            match sealed {
                PendingDiskChange::Writes(file, batch) if index == kept => {
                    let durable = &mut state.files[*file].durable;
                    batch.torn(&mut state.crash_rng).apply(durable);
                }
                PendingDiskChange::Writes(file, batch) => {
                    batch.apply(&mut state.files[*file].durable)
                }
                // A rename is atomic, so it cannot be torn.
                PendingDiskChange::RenameToStore(_) if index == kept => {}
                PendingDiskChange::RenameToStore(file) => state.durable_store = *file,
            }
            if index == kept {
                break;
            }
        }
        state.store = state.durable_store;
        for file in &mut state.files {
            // Unsynced writes may have reached the disk too, but only after all synced ones.
            if kept == sealed.len() as u64 {
                let torn = file.unsynced.torn(&mut state.crash_rng);
                torn.apply(&mut file.durable);
            }
            file.unsynced.clear();
            file.visible.clone_from(&file.durable);
        }
        state.sync_issued_after_last_write = true;
    }

    /// Empties the disk to free its memory, and invalidates all open handles.
    pub fn wipe(&self) {
        let mut state = self.state();
        state.cut();
        state.pending_changes.clear();
        state.files = empty_files();
        (state.store, state.durable_store) = (FIRST_STORE, FIRST_STORE);
        state.is_store_unfinished = false;
        state.register.wipe();
        state.blocks_max = None;
    }

    /// Waits until all syncs issued so far are durable. See [`super::Disk::barrier`].
    pub(super) async fn barrier(&self) -> io::Result<()> {
        let (epoch, sealed_until, latency, register) = {
            let mut state = self.state();
            if state.is_powered_off() {
                return Err(power_cut());
            }
            if state.pending_changes.is_empty() {
                return Ok(());
            }
            state.activity.barriers += 1;
            let sealed_until = state.first_pending_sequence + state.pending_changes.len() as u64;
            // The register is on the same device, so this flush also makes its earlier write durable.
            let register = state.register.is_pending();
            let latency = state.random_latency();
            state.syncing_until = state.syncing_until.max(Some(Instant::now() + latency));
            (state.epoch, sealed_until, latency, register)
        };
        tokio::time::sleep(latency).await;
        if self.state().stalled {
            self.state().activity.stalls_begun += 1;
        }
        self.wait_until(|state| !state.stalled || state.epoch != epoch)
            .await;
        let mut state = self.state();
        if state.epoch != epoch {
            return Err(power_cut());
        }
        state.activity.stalls_ended = state.activity.stalls_begun;
        state.make_durable(sealed_until);
        if register {
            state.register.finish_sync();
        }
        Ok(())
    }

    /// Waits until `condition` returns true. The condition is checked again whenever `changed` is notified.
    pub(super) async fn wait_until(&self, condition: impl Fn(&SimDiskState) -> bool) {
        loop {
            let changed = {
                let state = self.state();
                if condition(&state) {
                    return;
                }
                Arc::clone(&state.changed)
            };
            // No notification can be missed between the check and this wait, because a simulation has one thread.
            changed.notified().await;
        }
    }

    /// Returns the counts of operations so far.
    pub fn counters(&self) -> DiskCounters {
        self.state().counters
    }

    /// Returns the contents of the member's audit log, including writes that are not durable yet. The call does not
    /// count as a simulated disk operation, so injected faults do not affect it.
    pub fn audit_log(&self) -> Vec<u8> {
        self.state().files[APPENDED].visible.clone()
    }

    /// Returns a hash of the durable contents of three files: the database, the write-ahead log (journal), and the blob
    /// file that holds large values.
    pub fn fingerprint(&self) -> u64 {
        let state = self.state();
        let hash = |seed, file: SimFileId| xxh3_64_with_seed(&state.files[file].durable, seed);
        [state.durable_store, JOURNAL, BLOBS]
            .into_iter()
            .fold(0, hash)
    }

    /// Records that the member starts and opens its database. Returns the number of power cuts so far and the id of the
    /// database file. A file handle keeps that number to detect a later power cut.
    pub(super) fn boot(&self) -> (u64, SimFileId) {
        let mut state = self.state();
        state.opened_epoch = Some(state.epoch);
        state.failed = false;
        state.free_unnamed_files(None);
        (state.epoch, state.store)
    }

    /// Creates an empty file that has no name, and returns its file number. The file is lost at the next restart,
    /// unless a rename has made it the database file before then.
    pub(super) fn create(&self) -> SimFileId {
        let mut state = self.state();
        state.files.push(SimFileContent::default());
        state.files.len() - 1
    }

    /// Renames the most recently created file so that it becomes the database file. The rename becomes durable only
    /// after all earlier syncs have become durable.
    pub(super) fn rename_newest_to_store(&self) -> io::Result<()> {
        let mut state = self.begin_operation(self.opened_epoch())?;
        state.store = state.files.len() - 1;
        let named = PendingDiskChange::RenameToStore(state.store);
        state.pending_changes.push_back(named);
        Ok(())
    }

    /// Handles the closing of the last handle to `file`. Frees the file's contents unless it is the database, the
    /// journal, the blob file or the audit log.
    pub(super) fn close(&self, file: SimFileId, epoch: u64) {
        let mut state = self.state();
        if state.epoch == epoch {
            state.free_unnamed_files(Some(file));
        }
    }

    pub(super) fn generate_store_id(&self) -> u64 {
        self.state().register.generate_store_id()
    }

    pub(super) fn read_register(&self, epoch: u64) -> io::Result<Option<[CommitRegisterSlot; 2]>> {
        Ok(self.lock_for_epoch(epoch)?.register.read())
    }

    pub(super) fn replace_register(
        &self,
        epoch: u64,
        content: CommitRegisterSlot,
    ) -> io::Result<()> {
        self.lock_for_epoch(epoch)?.register.replace(content);
        Ok(())
    }

    pub(super) fn set_register(&self, epoch: u64, content: CommitRegisterSlot) -> io::Result<()> {
        let mut state = self.lock_for_epoch(epoch)?;
        let now = Instant::now();
        if !state.stalled {
            state.register.finish_syncs_until(now);
        }
        let synced = now + state.random_latency();
        state.register.set(content, synced);
        Ok(())
    }

    /// Returns the disk's count of power cuts (its epoch) from when the database was last opened.
    pub(super) fn opened_epoch(&self) -> u64 {
        let state = self.state();
        state.opened_epoch.unwrap_or(state.epoch)
    }

    fn lock_for_epoch(&self, epoch: u64) -> io::Result<MutexGuard<'_, SimDiskState>> {
        let state = self.state();
        if state.epoch != epoch {
            return Err(power_cut());
        }
        Ok(state)
    }

    pub(super) fn len(&self, file: SimFileId, epoch: u64) -> io::Result<u64> {
        Ok(self.begin_operation(epoch)?.files[file].visible.len() as u64)
    }

    pub(super) fn read(
        &self,
        file: SimFileId,
        epoch: u64,
        offset: u64,
        out: &mut [u8],
    ) -> io::Result<()> {
        let state = self.begin_operation(epoch)?;
        let view = &state.files[file].visible;
        let bytes = usize::try_from(offset)
            .ok()
            .and_then(|start| view.get(start..start.checked_add(out.len())?))
            .ok_or_else(|| io::Error::new(io::ErrorKind::UnexpectedEof, "read past the end"))?;
        out.copy_from_slice(bytes);
        Ok(())
    }

    pub(super) fn write(
        &self,
        file: SimFileId,
        epoch: u64,
        offset: u64,
        data: &[u8],
    ) -> io::Result<()> {
        let mut state = self.begin_operation(epoch)?;
        let offset = position(offset)?;
        state.check_fault(DiskOperation::Write)?;
        let end = offset
            .checked_add(data.len())
            .ok_or_else(offset_too_large)?;
        let free = state.free_blocks();
        let allocation = state.files[file].space.allocate(offset..end, free);
        state.activity.writes_without_space += u64::from(allocation.is_err());
        state.record_failure(allocation)?;
        state.files[file].write(offset, data);
        state.sync_issued_after_last_write = false;
        state.counters.writes += 1;
        state.counters.bytes += data.len() as u64;
        Ok(())
    }

    pub(super) fn set_len(&self, file: SimFileId, epoch: u64, len: u64) -> io::Result<()> {
        let mut state = self.begin_operation(epoch)?;
        let len = position(len)?;
        state.check_fault(DiskOperation::Write)?;
        state.files[file].set_len(len);
        Ok(())
    }

    pub(super) fn sync(&self, file: SimFileId, epoch: u64) -> io::Result<()> {
        let mut state = self.begin_operation(epoch)?;
        state.counters.syncs += 1;
        if let Err(error) = state.check_fault(DiskOperation::Sync) {
            state.apply_failed_sync(file);
            return Err(error);
        }
        state.sync_issued_after_last_write = true;
        if !state.files[file].unsynced.is_empty() {
            let empty = state.spare.pop().unwrap_or_default();
            let full = std::mem::replace(&mut state.files[file].unsynced, empty);
            state
                .pending_changes
                .push_back(PendingDiskChange::Writes(file, full));
        }
        Ok(())
    }

    /// Starts a disk operation. If a power cut is scheduled after a number of operations, this one counts too.
    ///
    /// `epoch` is the disk's count of power cuts from when the file was opened. Fails if that count has changed.
    fn begin_operation(&self, epoch: u64) -> io::Result<MutexGuard<'_, SimDiskState>> {
        let mut state = self.lock_for_epoch(epoch)?;
        state.activity.operations += 1;
        match &mut state.cut_countdown {
            None => {}
            Some(0) => {
                state.cut();
                return Err(power_cut());
            }
            Some(left) => *left -= 1,
        }
        Ok(state)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, SimDiskState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SimDiskState {
    fn cut(&mut self) {
        self.epoch += 1;
        self.activity.stalls_ended = self.activity.stalls_begun;
        self.cut_countdown = None;
        self.syncing_until = None;
        self.changed.notify_waiters();
    }

    /// Frees the contents of temporary files. If `which` is set, only that file is freed, and otherwise all temporary
    /// files are freed. The database, the journal, the blob file and the audit log are never freed.
    fn free_unnamed_files(&mut self, which: Option<SimFileId>) {
        let named = [self.store, self.durable_store, JOURNAL, BLOBS, APPENDED];
        for (number, file) in self.files.iter_mut().enumerate() {
            if !named.contains(&number) && which.is_none_or(|which| which == number) {
                *file = SimFileContent::default();
            }
        }
    }

    pub(super) fn current_epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns whether the simulated disk counts as powered off. That is the case if the power has been cut since the
    /// database was last opened, or if the database has never been opened.
    pub(super) fn is_powered_off(&self) -> bool {
        self.opened_epoch != Some(self.epoch)
    }

    /// Returns whether there has been a write since the last sync, which means that a commit is in progress.
    pub(super) fn is_in_commit(&self) -> bool {
        !self.sync_issued_after_last_write
    }

    /// See [`super::Disk::unsynced_write`].
    pub(super) fn unsynced_write(&self, file: DataFile, bytes: &Range<u64>) -> Option<u64> {
        // After the sync of a commit, redb updates its lists of free pages, and a full cache writes those out. They
        // belong to the next commit. No page is part of a commit until the header is written.
        let since_sync = match file {
            DataFile::Store => &(0..HEADER_PAGE_BYTES),
            DataFile::Journal | DataFile::Blobs => bytes,
        };
        let file = match file {
            // A power cut could lose the whole file, together with its name.
            DataFile::Store if self.store != self.durable_store => return Some(0),
            DataFile::Store => self.store,
            DataFile::Journal => JOURNAL,
            DataFile::Blobs => BLOBS,
        };
        let mut sealed = self
            .pending_changes
            .iter()
            .filter_map(|change| match change {
                PendingDiskChange::Writes(to, batch) if *to == file => Some(batch),
                _ => None,
            });
        let in_sync = sealed.find_map(|batch| batch.first_write_to(bytes));
        in_sync.or_else(|| self.files[file].unsynced.first_write_to(since_sync))
    }

    /// Sets the free space of the disk to `blocks` blocks, in addition to the blocks that are already in use. `None`
    /// makes the free space unlimited.
    pub(super) fn set_free_blocks(&mut self, blocks: Option<usize>) {
        self.blocks_max = blocks.map(|blocks| self.used_blocks().saturating_add(blocks));
    }

    pub(super) fn free_blocks(&self) -> usize {
        self.blocks_max
            .map_or(usize::MAX, |max| max.saturating_sub(self.used_blocks()))
    }

    pub(super) fn used_blocks(&self) -> usize {
        self.files.iter().map(|file| file.space.count()).sum()
    }

    /// Corrupts up to `count` random bytes in the allocated blocks of all files. Returns the number of bytes that were
    /// changed.
    pub(super) fn corrupt_bytes(&mut self, count: u64) -> usize {
        let mut changed = 0;
        for _ in 0..count {
            let at = self.fault_rng.below(self.used_blocks().max(1) as u64);
            let mut at = usize::try_from(at).expect("the block count fits in usize");
            for file in &mut self.files {
                if at < file.space.count() {
                    changed += usize::from(file.corrupt_block(at, &mut self.fault_rng));
                    break;
                }
                at -= file.space.count();
            }
        }
        changed
    }

    /// Returns an error if an injected fault makes this operation fail.
    fn check_fault(&mut self, operation: DiskOperation) -> io::Result<()> {
        let fails = self.injected_errors.should_fail(operation);
        self.activity.errors[operation as usize] += u64::from(fails);
        self.record_failure(if fails { Err(io_error()) } else { Ok(()) })
    }

    /// Sets the disk's `failed` flag if `result` is an error. Returns `result` unchanged.
    fn record_failure<T>(&mut self, result: io::Result<T>) -> io::Result<T> {
        self.failed |= result.is_err();
        result
    }

    /// Simulates the effect that a failed sync has on `file`. Of the sectors that were written since the previous sync,
    /// a random subset still becomes durable. The other sectors never become durable.
    fn apply_failed_sync(&mut self, file: SimFileId) {
        let open = &mut self.files[file].unsynced;
        let torn = open.torn(&mut self.fault_rng);
        open.clear();
        if !torn.is_empty() {
            self.pending_changes
                .push_back(PendingDiskChange::Writes(file, torn));
        }
    }

    /// Makes all pending syncs and renames with a sequence number below `until` durable. Skips those that are durable
    /// already, which happens if several tasks wait for the same syncs.
    fn make_durable(&mut self, until: u64) {
        while self.first_pending_sequence < until {
            let sealed = self.pending_changes.pop_front().expect(
                "an unsynced disk write stays queued until it is synced or the machine crashes",
            );
            self.first_pending_sequence += 1;
            let (file, mut batch) = match sealed {
                PendingDiskChange::Writes(file, batch) => (file, batch),
                PendingDiskChange::RenameToStore(file) => {
                    self.durable_store = file;
                    continue;
                }
            };
            batch.apply(&mut self.files[file].durable);
            if self.spare.len() < SPARE_BATCHES_MAX {
                batch.clear();
                self.spare.push(batch);
            }
        }
    }

    /// Simulates a crash for the file that counts the store's database commits. Normally, a write whose sync is in
    /// progress can be lost. In a run with bit rot, no write is lost: the member needs the latest count to notice that
    /// the bit rot has destroyed commits.
    fn crash_register(&mut self) {
        if self.expects_corruption {
            self.register.finish_all_syncs();
        } else if self.register.is_pending() && !self.stalled {
            self.register.finish_syncs_until(Instant::now());
        }
        self.register.crash();
    }

    fn random_latency(&mut self) -> Duration {
        self.latency_rng.duration(&self.latency)
    }
}

fn empty_files() -> Vec<SimFileContent> {
    (0..=APPENDED).map(|_| SimFileContent::default()).collect()
}

fn position(offset: u64) -> io::Result<usize> {
    usize::try_from(offset).map_err(|_| offset_too_large())
}

fn offset_too_large() -> io::Error {
    io::Error::new(
        io::ErrorKind::FileTooLarge,
        "the file offset exceeds the address space",
    )
}

fn power_cut() -> io::Error {
    io::Error::other("simulated power cut")
}
