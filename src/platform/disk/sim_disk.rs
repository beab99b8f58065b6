//! A simulated disk with crash semantics. It outlives the members that use it.
//!
//! A write changes the bytes that reads see and is added to the file's *open* batch. A sync *seals* that batch. Some
//! virtual time later, a barrier makes the sealed batches *durable*, oldest first. A crash keeps a prefix of the sealed
//! batches, tears the next one (or, if all are kept, each open batch) and loses the rest. A real disk that honours
//! syncs may do the same before it has completed them.
//!
//! Other faults are in `sim_faults.rs`. Syncs that falsely report success and lost directory entries are not modelled.

use super::batch::Batch;
use super::content::Content;
use super::failing::{DiskOperation, Failing, io_error};
use super::sim_register::SimRegister;
use super::slot::Slot;
use crate::platform::seeded::Seeded;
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
pub struct SimDisk(Arc<Mutex<State>>);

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
enum Sealed {
    /// The synced writes to a file.
    Writes(FileNumber, Batch),
    /// A rename that makes this file the database.
    Store(FileNumber),
}

#[derive(Debug)]
pub(super) struct State {
    /// All files, indexed by `FileNumber`.
    files: Vec<Content>,
    /// The current database file.
    store: FileNumber,
    /// The file that would be the database after a power cut.
    durable_store: FileNumber,
    /// Changes that are synced but not durable yet, oldest first.
    sealed: VecDeque<Sealed>,
    /// Sequence number of the first change in `sealed`, counted since the disk was created.
    first_sealed: u64,
    spare: Vec<Batch>,
    /// Incremented at every power cut. Handles from an earlier epoch fail.
    epoch: u64,
    /// Epoch in which the database was last opened.
    opened: Option<u64>,
    /// Number of operations left until the power is cut.
    fuse: Option<u64>,
    latency: Range<Duration>,
    /// Value of `latency` without a fault.
    base_latency: Range<Duration>,
    latency_chance: Seeded,
    crash_chance: Seeded,
    counters: DiskCounters,
    register: SimRegister,
    /// Maximum number of blocks that all files together may use.
    blocks_max: Option<usize>,
    /// Whether the last write has been followed by a sync.
    synced: bool,
    pub(super) failing: Failing,
    pub(super) stalled: bool,
    pub(super) rotten: bool,
    /// Whether corruption has been injected or announced with `expect_rot`.
    pub(super) rots: bool,
    /// Whether an injected fault has failed an operation since the disk was last opened.
    pub(super) failed: bool,
    pub(super) fault_chance: Seeded,
    /// Notified when the power is cut, and when a stall begins or ends.
    pub(super) changed: Arc<Notify>,
}

impl SimDisk {
    /// Creates an empty disk. Its latencies and the outcomes of its crashes depend only on `seed`.
    pub fn new(seed: u64) -> SimDisk {
        let mut seeds = Seeded::new(seed);
        SimDisk(Arc::new(Mutex::new(State {
            files: empty_files(),
            store: FIRST_STORE,
            durable_store: FIRST_STORE,
            sealed: VecDeque::new(),
            first_sealed: 0,
            spare: Vec::new(),
            epoch: 0,
            opened: None,
            fuse: None,
            latency: LATENCY,
            base_latency: LATENCY,
            latency_chance: Seeded::new(seeds.next()),
            crash_chance: Seeded::new(seeds.next()),
            counters: DiskCounters::default(),
            register: SimRegister::new(seeds.next()),
            blocks_max: None,
            synced: true,
            failing: Failing::default(),
            stalled: false,
            rotten: false,
            rots: false,
            failed: false,
            fault_chance: Seeded::new(seeds.next()),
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
        self.state().fuse = operations;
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
        let kept = state.crash_chance.below(sealed.len() as u64 + 1);
        state.first_sealed += sealed.len() as u64;
        for (index, sealed) in (0_u64..).zip(&sealed) {
            match sealed {
                Sealed::Writes(file, batch) if index == kept => {
                    let durable = &mut state.files[*file].durable;
                    batch.torn(&mut state.crash_chance).apply(durable);
                }
                Sealed::Writes(file, batch) => batch.apply(&mut state.files[*file].durable),
                // A rename is atomic, so it cannot be torn.
                Sealed::Store(_) if index == kept => {}
                Sealed::Store(file) => state.durable_store = *file,
            }
            if index == kept {
                break;
            }
        }
        state.store = state.durable_store;
        for file in &mut state.files {
            // Unsynced writes may have reached the disk too, but only after all synced ones.
            if kept == sealed.len() as u64 {
                let torn = file.open.torn(&mut state.crash_chance);
                torn.apply(&mut file.durable);
            }
            file.open.clear();
            file.view.clone_from(&file.durable);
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
            (state.epoch, sealed_until, state.draw_latency(), register)
        };
        tokio::time::sleep(latency).await;
        self.until(|state| !state.stalled || state.epoch != epoch)
            .await;
        let mut state = self.state();
        if state.epoch != epoch {
            return Err(power_cut());
        }
        state.settle(sealed_until);
        if register {
            state.register.settle();
        }
        Ok(())
    }

    /// Waits until `holds` returns true. The condition is checked again whenever `changed` is notified.
    pub(super) async fn until(&self, holds: impl Fn(&State) -> bool) {
        loop {
            let changed = {
                let state = self.state();
                if holds(&state) {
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
        state.opened = Some(state.epoch);
        state.failed = false;
        state.forget_nameless(None);
        (state.epoch, state.store)
    }

    /// Creates an empty, unnamed file for the current boot.
    pub(super) fn create(&self) -> FileNumber {
        let mut state = self.state();
        state.files.push(Content::default());
        state.files.len() - 1
    }

    /// Makes the most recently created file the database. The rename becomes durable after all earlier syncs.
    pub(super) fn name_newest(&self) -> io::Result<()> {
        let mut state = self.operate(self.opened())?;
        state.store = state.files.len() - 1;
        let named = Sealed::Store(state.store);
        state.sealed.push_back(named);
        Ok(())
    }

    /// Closes the last handle of `file`, and frees the file if it has no name.
    pub(super) fn close(&self, file: FileNumber, epoch: u64) {
        let mut state = self.state();
        if state.epoch == epoch {
            state.forget_nameless(Some(file));
        }
    }

    /// Generates an id for a new store.
    pub(super) fn draw_id(&self) -> u64 {
        self.state().register.draw()
    }

    pub(super) fn read_register(&self, epoch: u64) -> io::Result<Option<[Slot; 2]>> {
        Ok(self.live(epoch)?.register.read())
    }

    pub(super) fn replace_register(&self, epoch: u64, content: Slot) -> io::Result<()> {
        self.live(epoch)?.register.replace(content);
        Ok(())
    }

    pub(super) fn set_register(&self, epoch: u64, content: Slot) -> io::Result<()> {
        let mut state = self.live(epoch)?;
        let now = Instant::now();
        if !state.stalled {
            state.register.settle_until(now);
        }
        let synced = now + state.draw_latency();
        state.register.set(content, synced);
        Ok(())
    }

    /// Returns the epoch in which the database was last opened.
    pub(super) fn opened(&self) -> u64 {
        let state = self.state();
        state.opened.unwrap_or(state.epoch)
    }

    fn live(&self, epoch: u64) -> io::Result<MutexGuard<'_, State>> {
        let state = self.state();
        if state.epoch != epoch {
            return Err(power_cut());
        }
        Ok(state)
    }

    pub(super) fn len(&self, file: FileNumber, epoch: u64) -> io::Result<u64> {
        Ok(self.operate(epoch)?.files[file].view.len() as u64)
    }

    pub(super) fn read(
        &self,
        file: FileNumber,
        epoch: u64,
        offset: u64,
        out: &mut [u8],
    ) -> io::Result<()> {
        let state = self.operate(epoch)?;
        let view = &state.files[file].view;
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
        let mut state = self.operate(epoch)?;
        let offset = position(offset)?;
        state.may(DiskOperation::Write)?;
        let end = offset.checked_add(data.len()).ok_or_else(too_far)?;
        let free = state.free_blocks();
        let room = state.files[file].space.take(offset..end, free);
        state.noted(room)?;
        state.files[file].write(offset, data);
        state.synced = false;
        state.counters.writes += 1;
        state.counters.bytes += data.len() as u64;
        Ok(())
    }

    pub(super) fn set_len(&self, file: FileNumber, epoch: u64, len: u64) -> io::Result<()> {
        let mut state = self.operate(epoch)?;
        let len = position(len)?;
        state.may(DiskOperation::Write)?;
        state.files[file].set_len(len);
        Ok(())
    }

    pub(super) fn sync(&self, file: FileNumber, epoch: u64) -> io::Result<()> {
        let mut state = self.operate(epoch)?;
        state.counters.syncs += 1;
        if let Err(error) = state.may(DiskOperation::Sync) {
            state.tear(file);
            return Err(error);
        }
        state.synced = true;
        if !state.files[file].open.is_empty() {
            let empty = state.spare.pop().unwrap_or_default();
            let full = std::mem::replace(&mut state.files[file].open, empty);
            state.sealed.push_back(Sealed::Writes(file, full));
        }
        Ok(())
    }

    /// Starts an operation for a handle of `epoch` and advances the power cut countdown. Fails if the power has been
    /// cut.
    fn operate(&self, epoch: u64) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.live(epoch)?;
        match &mut state.fuse {
            None => {}
            Some(0) => {
                state.cut();
                return Err(power_cut());
            }
            Some(left) => *left -= 1,
        }
        Ok(state)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn cut(&mut self) {
        self.epoch += 1;
        self.fuse = None;
        self.changed.notify_waiters();
    }

    /// Frees the unnamed file `which`, or all unnamed files if it is `None`.
    fn forget_nameless(&mut self, which: Option<FileNumber>) {
        let named = [self.store, self.durable_store, JOURNAL, BLOBS];
        for (number, file) in self.files.iter_mut().enumerate() {
            if !named.contains(&number) && which.is_none_or(|which| which == number) {
                *file = Content::default();
            }
        }
    }

    pub(super) fn current_epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns whether the power has been cut since the database was last opened, or it was never opened.
    pub(super) fn is_cut(&self) -> bool {
        self.opened != Some(self.epoch)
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
    pub(super) fn rot(&mut self, count: u64) -> usize {
        let mut changed = 0;
        for _ in 0..count {
            let at = self.fault_chance.below(self.used_blocks().max(1) as u64);
            let mut at = usize::try_from(at).expect("there are as many blocks in memory");
            for file in &mut self.files {
                if at < file.space.count() {
                    changed += usize::from(file.rot(at, &mut self.fault_chance));
                    break;
                }
                at -= file.space.count();
            }
        }
        changed
    }

    /// Returns an error if an injected fault makes this operation fail.
    fn may(&mut self, operation: DiskOperation) -> io::Result<()> {
        let struck = self.failing.strikes(operation);
        self.noted(if struck { Err(io_error()) } else { Ok(()) })
    }

    /// Sets `failed` if `result` is an error, and passes `result` through.
    fn noted<T>(&mut self, result: io::Result<T>) -> io::Result<T> {
        self.failed |= result.is_err();
        result
    }

    /// Handles a failed sync. Some sectors of the open batch are treated as synced, and the others never become
    /// durable.
    fn tear(&mut self, file: FileNumber) {
        let open = &mut self.files[file].open;
        let torn = open.torn(&mut self.fault_chance);
        open.clear();
        if !torn.is_empty() {
            self.sealed.push_back(Sealed::Writes(file, torn));
        }
    }

    /// Makes the sealed changes with a sequence number below `until` durable. Another barrier may already have done so.
    fn settle(&mut self, until: u64) {
        while self.first_sealed < until {
            let sealed = self
                .sealed
                .pop_front()
                .expect("batches leave the queue here or in a crash, which changes the epoch");
            self.first_sealed += 1;
            let (file, mut batch) = match sealed {
                Sealed::Writes(file, batch) => (file, batch),
                Sealed::Store(file) => {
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
        if self.rots {
            self.register.settle_all();
        } else if self.register.is_pending() && !self.stalled {
            self.register.settle_until(Instant::now());
        }
        self.register.crash();
    }

    fn draw_latency(&mut self) -> Duration {
        let width = self.latency.end.saturating_sub(self.latency.start);
        match u64::try_from(width.as_nanos()) {
            Ok(0) | Err(_) => self.latency.start,
            Ok(width) => {
                self.latency.start + Duration::from_nanos(self.latency_chance.below(width))
            }
        }
    }
}

fn empty_files() -> Vec<Content> {
    (0..=BLOBS).map(|_| Content::default()).collect()
}

fn position(offset: u64) -> io::Result<usize> {
    usize::try_from(offset).map_err(|_| too_far())
}

fn too_far() -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, "beyond the address space")
}

fn power_cut() -> io::Error {
    io::Error::other("simulated power cut")
}
