//! A simulated disk with crash semantics. It outlives the members that use it.
//!
//! A write changes the bytes that reads see and is added to the file's *open* batch. A sync *seals* that batch. Some
//! virtual time later, a barrier makes the sealed batches *durable*, oldest first. A crash keeps a prefix of the sealed
//! batches, tears the next one (or, if all are kept, each open batch) and loses the rest. A real disk that honours
//! syncs may do the same before it has completed them.
//!
//! Other faults are in `sim_faults.rs`. Syncs that falsely report success and lost directory entries are not modelled.

use super::batch::WriteBatch;
use super::content::SimFileContent;
use super::injected_errors::{DiskOperation, InjectedErrors, io_error};
use super::sim_register::SimRegister;
use super::slot::Slot;
use crate::platform::seeded_rng::SeededRng;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Default latency of a barrier, modelled on a lightly loaded SSD.
const LATENCY: Range<Duration> = Duration::from_micros(500)..Duration::from_micros(4_500);

/// Maximum number of empty batches kept for reuse. A member that awaits every barrier needs only one.
const SPARE_BATCHES_MAX: usize = 2;

/// A simulated disk with crash semantics. Clones refer to the same disk.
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

/// Identifier of a simulated file, like an inode number. Open handles keep their file when its name moves to another
/// one.
pub(super) type FileNumber = usize;

/// The initial database file.
const FIRST_STORE: FileNumber = 0;

/// The write-ahead log (journal) file.
pub(super) const JOURNAL: FileNumber = 1;

/// The blob file, which holds large values.
pub(super) const BLOBS: FileNumber = 2;

/// A sync or rename that is not durable yet.
#[derive(Debug)]
enum SealedChange {
    /// The synced writes to a file.
    Writes(FileNumber, WriteBatch),
    /// A rename that makes this file the database.
    RenameToStore(FileNumber),
}

#[derive(Debug)]
pub(super) struct SimDiskState {
    /// All files, indexed by `FileNumber`.
    files: Vec<SimFileContent>,
    /// The current database file.
    store: FileNumber,
    /// The file that would be the database after a power cut.
    durable_store: FileNumber,
    /// Changes that are synced but not durable yet, oldest first.
    sealed: VecDeque<SealedChange>,
    /// Sequence number of the first change in `sealed`, counted since the disk was created.
    first_sealed: u64,
    spare: Vec<WriteBatch>,
    /// Incremented at every power cut. Handles from an earlier epoch fail.
    epoch: u64,
    /// Epoch in which the database was last opened.
    opened_epoch: Option<u64>,
    /// Number of operations left until the power is cut.
    cut_countdown: Option<u64>,
    latency: Range<Duration>,
    /// Value of `latency` without a fault.
    base_latency: Range<Duration>,
    latency_rng: SeededRng,
    crash_rng: SeededRng,
    counters: DiskCounters,
    register: SimRegister,
    /// Maximum number of blocks that all files together may use.
    blocks_max: Option<usize>,
    /// Whether the last write has been followed by a sync.
    synced: bool,
    pub(super) injected_errors: InjectedErrors,
    pub(super) stalled: bool,
    pub(super) is_corrupted: bool,
    /// Whether corruption has been injected or announced with `expect_rot`.
    pub(super) expects_corruption: bool,
    /// Whether an injected fault has failed an operation since the disk was last opened.
    pub(super) failed: bool,
    pub(super) fault_rng: SeededRng,
    /// Notified when the power is cut, and when a stall begins or ends.
    pub(super) changed: Arc<Notify>,
}

impl SimDisk {
    /// Creates an empty disk. Its latencies and the outcomes of its crashes depend only on `seed`.
    pub fn new(seed: u64) -> SimDisk {
        let mut seeds = SeededRng::new(seed);
        SimDisk(Arc::new(Mutex::new(SimDiskState {
            files: empty_files(),
            store: FIRST_STORE,
            durable_store: FIRST_STORE,
            sealed: VecDeque::new(),
            first_sealed: 0,
            spare: Vec::new(),
            epoch: 0,
            opened_epoch: None,
            cut_countdown: None,
            latency: LATENCY,
            base_latency: LATENCY,
            latency_rng: SeededRng::new(seeds.next()),
            crash_rng: SeededRng::new(seeds.next()),
            counters: DiskCounters::default(),
            register: SimRegister::new(seeds.next()),
            blocks_max: None,
            synced: true,
            injected_errors: InjectedErrors::default(),
            stalled: false,
            is_corrupted: false,
            expects_corruption: false,
            failed: false,
            fault_rng: SeededRng::new(seeds.next()),
            changed: Arc::default(),
        })))
    }

    /// Sets the latency range of later barriers, in virtual time. If the range is empty, its start is used.
    pub fn set_latency(&self, latency: Range<Duration>) {
        self.state().latency = latency;
    }

    /// Restores the base latency, undoing [`SimDisk::set_latency`].
    pub fn reset_latency(&self) {
        let mut state = self.state();
        state.latency = state.base_latency.clone();
    }

    /// Sets the latency of barriers, and makes it the value that [`SimDisk::reset_latency`] restores.
    pub fn set_base_latency(&self, latency: Range<Duration>) {
        self.state().base_latency = latency;
        self.reset_latency();
    }

    /// Cuts the power after this many further operations (reads, writes, syncs and so on), to crash in the middle of a
    /// commit. `None` cancels the countdown.
    pub fn set_fuse(&self, operations: Option<u64>) {
        self.state().cut_countdown = operations;
    }

    /// Invalidates all open handles, so that even a database that is being dropped can no longer write. No data is lost
    /// unless [`SimDisk::crash`] follows. On its own, this models a killed process on a running machine.
    pub fn cut_power(&self) {
        self.state().cut();
    }

    /// Simulates a power failure. Invalidates all open handles and randomly loses or tears the writes that are not
    /// durable yet.
    pub fn crash(&self) {
        let mut state = self.state();
        let state = &mut *state;
        state.cut();
        state.crash_register();
        let sealed = std::mem::take(&mut state.sealed);
        let kept = state.crash_rng.below(sealed.len() as u64 + 1);
        state.first_sealed += sealed.len() as u64;
        for (index, sealed) in (0_u64..).zip(&sealed) {
            match sealed {
                SealedChange::Writes(file, batch) if index == kept => {
                    let durable = &mut state.files[*file].durable;
                    batch.torn(&mut state.crash_rng).apply(durable);
                }
                SealedChange::Writes(file, batch) => batch.apply(&mut state.files[*file].durable),
                // A rename is atomic, so it cannot be torn.
                SealedChange::RenameToStore(_) if index == kept => {}
                SealedChange::RenameToStore(file) => state.durable_store = *file,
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
        state.synced = true;
    }

    /// Empties the disk to free its memory, and invalidates all open handles.
    pub fn wipe(&self) {
        let mut state = self.state();
        state.cut();
        state.sealed.clear();
        state.files = empty_files();
        (state.store, state.durable_store) = (FIRST_STORE, FIRST_STORE);
        state.register.wipe();
        state.blocks_max = None;
    }

    /// See [`super::Disk::barrier`].
    pub(super) async fn barrier(&self) -> io::Result<()> {
        let (epoch, sealed_until, latency, register) = {
            let mut state = self.state();
            if state.is_cut() {
                return Err(power_cut());
            }
            if state.sealed.is_empty() {
                return Ok(());
            }
            let sealed_until = state.first_sealed + state.sealed.len() as u64;
            // The register is on the same device, so this flush also makes its earlier write durable.
            let register = state.register.is_pending();
            (state.epoch, sealed_until, state.random_latency(), register)
        };
        tokio::time::sleep(latency).await;
        self.wait_until(|state| !state.stalled || state.epoch != epoch)
            .await;
        let mut state = self.state();
        if state.epoch != epoch {
            return Err(power_cut());
        }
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

    /// Returns a hash of the durable bytes of the database, the journal and the blob file.
    pub fn fingerprint(&self) -> u64 {
        let state = self.state();
        let hash = |seed, file: FileNumber| xxh3_64_with_seed(&state.files[file].durable, seed);
        [state.durable_store, JOURNAL, BLOBS]
            .into_iter()
            .fold(0, hash)
    }

    /// Starts a boot of the member. Returns the current epoch and the database file.
    pub(super) fn boot(&self) -> (u64, FileNumber) {
        let mut state = self.state();
        state.opened_epoch = Some(state.epoch);
        state.failed = false;
        state.free_unnamed_files(None);
        (state.epoch, state.store)
    }

    /// Creates an empty, unnamed file for the current boot.
    pub(super) fn create(&self) -> FileNumber {
        let mut state = self.state();
        state.files.push(SimFileContent::default());
        state.files.len() - 1
    }

    /// Makes the most recently created file the database. The rename becomes durable after all earlier syncs.
    pub(super) fn rename_newest_to_store(&self) -> io::Result<()> {
        let mut state = self.begin_operation(self.opened_epoch())?;
        state.store = state.files.len() - 1;
        let named = SealedChange::RenameToStore(state.store);
        state.sealed.push_back(named);
        Ok(())
    }

    /// Closes the last handle of `file`, and frees the file if it has no name.
    pub(super) fn close(&self, file: FileNumber, epoch: u64) {
        let mut state = self.state();
        if state.epoch == epoch {
            state.free_unnamed_files(Some(file));
        }
    }

    /// Generates an id for a new store.
    pub(super) fn generate_store_id(&self) -> u64 {
        self.state().register.generate_store_id()
    }

    pub(super) fn read_register(&self, epoch: u64) -> io::Result<Option<[Slot; 2]>> {
        Ok(self.lock_for_epoch(epoch)?.register.read())
    }

    pub(super) fn replace_register(&self, epoch: u64, content: Slot) -> io::Result<()> {
        self.lock_for_epoch(epoch)?.register.replace(content);
        Ok(())
    }

    pub(super) fn set_register(&self, epoch: u64, content: Slot) -> io::Result<()> {
        let mut state = self.lock_for_epoch(epoch)?;
        let now = Instant::now();
        if !state.stalled {
            state.register.finish_syncs_until(now);
        }
        let synced = now + state.random_latency();
        state.register.set(content, synced);
        Ok(())
    }

    /// Returns the epoch in which the database was last opened.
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

    pub(super) fn len(&self, file: FileNumber, epoch: u64) -> io::Result<u64> {
        Ok(self.begin_operation(epoch)?.files[file].visible.len() as u64)
    }

    pub(super) fn read(
        &self,
        file: FileNumber,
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
        file: FileNumber,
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
        state.record_failure(allocation)?;
        state.files[file].write(offset, data);
        state.synced = false;
        state.counters.writes += 1;
        state.counters.bytes += data.len() as u64;
        Ok(())
    }

    pub(super) fn set_len(&self, file: FileNumber, epoch: u64, len: u64) -> io::Result<()> {
        let mut state = self.begin_operation(epoch)?;
        let len = position(len)?;
        state.check_fault(DiskOperation::Write)?;
        state.files[file].set_len(len);
        Ok(())
    }

    pub(super) fn sync(&self, file: FileNumber, epoch: u64) -> io::Result<()> {
        let mut state = self.begin_operation(epoch)?;
        state.counters.syncs += 1;
        if let Err(error) = state.check_fault(DiskOperation::Sync) {
            state.tear(file);
            return Err(error);
        }
        state.synced = true;
        if !state.files[file].unsynced.is_empty() {
            let empty = state.spare.pop().unwrap_or_default();
            let full = std::mem::replace(&mut state.files[file].unsynced, empty);
            state.sealed.push_back(SealedChange::Writes(file, full));
        }
        Ok(())
    }

    /// Starts an operation for a handle of `epoch` and advances the power cut countdown. Fails if the power has been
    /// cut.
    fn begin_operation(&self, epoch: u64) -> io::Result<MutexGuard<'_, SimDiskState>> {
        let mut state = self.lock_for_epoch(epoch)?;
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
        self.cut_countdown = None;
        self.changed.notify_waiters();
    }

    /// Frees the unnamed file `which`, or all unnamed files if it is `None`.
    fn free_unnamed_files(&mut self, which: Option<FileNumber>) {
        let named = [self.store, self.durable_store, JOURNAL, BLOBS];
        for (number, file) in self.files.iter_mut().enumerate() {
            if !named.contains(&number) && which.is_none_or(|which| which == number) {
                *file = SimFileContent::default();
            }
        }
    }

    pub(super) fn current_epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns whether the power has been cut since the database was last opened, or it was never opened.
    pub(super) fn is_cut(&self) -> bool {
        self.opened_epoch != Some(self.epoch)
    }

    /// Returns whether there is a write that no sync has followed.
    pub(super) fn is_in_commit(&self) -> bool {
        !self.synced
    }

    /// Limits the disk to `blocks` further blocks. `None` removes the limit.
    pub(super) fn set_free_blocks(&mut self, blocks: Option<usize>) {
        self.blocks_max = blocks.map(|blocks| self.used_blocks().saturating_add(blocks));
    }

    fn free_blocks(&self) -> usize {
        self.blocks_max
            .map_or(usize::MAX, |max| max.saturating_sub(self.used_blocks()))
    }

    fn used_blocks(&self) -> usize {
        self.files.iter().map(|file| file.space.count()).sum()
    }

    /// Corrupts up to `count` random bytes in the allocated blocks of all files. Returns how many were changed.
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
        self.record_failure(if fails { Err(io_error()) } else { Ok(()) })
    }

    /// Sets `failed` if `result` is an error, and passes `result` through.
    fn record_failure<T>(&mut self, result: io::Result<T>) -> io::Result<T> {
        self.failed |= result.is_err();
        result
    }

    /// Handles a failed sync. Some sectors of the open batch are treated as synced, and the others never become
    /// durable.
    fn tear(&mut self, file: FileNumber) {
        let open = &mut self.files[file].unsynced;
        let torn = open.torn(&mut self.fault_rng);
        open.clear();
        if !torn.is_empty() {
            self.sealed.push_back(SealedChange::Writes(file, torn));
        }
    }

    /// Makes the sealed changes with a sequence number below `until` durable. Another barrier may already have done so.
    fn make_durable(&mut self, until: u64) {
        while self.first_sealed < until {
            let sealed = self.sealed.pop_front().expect(
                "only this loop and a crash, which changes the epoch, remove sealed changes",
            );
            self.first_sealed += 1;
            let (file, mut batch) = match sealed {
                SealedChange::Writes(file, batch) => (file, batch),
                SealedChange::RenameToStore(file) => {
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

    /// Applies a crash to the register. A write to the register is lost only if its own sync is still in progress. It
    /// is never lost if corruption is injected too, because the commit counter cannot detect both faults together.
    fn crash_register(&mut self) {
        if self.expects_corruption {
            self.register.finish_all_syncs();
        } else if self.register.is_pending() && !self.stalled {
            self.register.finish_syncs_until(Instant::now());
        }
        self.register.crash();
    }

    fn random_latency(&mut self) -> Duration {
        let width = self.latency.end.saturating_sub(self.latency.start);
        match u64::try_from(width.as_nanos()) {
            Ok(0) | Err(_) => self.latency.start,
            Ok(width) => self.latency.start + Duration::from_nanos(self.latency_rng.below(width)),
        }
    }
}

fn empty_files() -> Vec<SimFileContent> {
    (0..=BLOBS).map(|_| SimFileContent::default()).collect()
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
