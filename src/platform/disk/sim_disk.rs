//! A disk with crash semantics. It outlives the members that use it.
//!
//! Writes go to the *view* of their file, which reads see, and to its open *batch*. A sync seals the file's batch. A
//! barrier, some virtual time later, makes the sealed batches *durable*, oldest first. A crash keeps a prefix of the sealed
//! batches, tears the next one, or what is open of each file, and loses the rest, which is what a disk may do that honours
//! syncs but has not answered them yet.
//!
//! What else can be wrong with it: `sim_faults.rs`. Not modelled: syncs that lie, lost directory entries.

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

/// How long a barrier takes unless told otherwise: an SSD that is not quite idle.
const LATENCY: Range<Duration> = Duration::from_micros(500)..Duration::from_micros(4_500);

/// Emptied batches kept for use again. One is enough for a member that awaits each barrier.
const SPARE_BATCHES_MAX: usize = 2;

/// A simulated disk; clones share it.
#[derive(Clone, Debug)]
pub struct SimDisk(Arc<Mutex<State>>);

/// What a disk was asked to do since it was made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounters {
    /// Writes.
    pub writes: u64,
    /// Syncs.
    pub syncs: u64,
    /// Bytes in those writes.
    pub bytes: u64,
}

/// Number of a file. A name may pass to another; handles keep the file.
pub(super) type FileNumber = usize;

/// What is the database at first.
const FIRST_STORE: FileNumber = 0;

/// What is appended and synced between two syncs of the database.
pub(super) const JOURNAL: FileNumber = 1;

/// What is too large for the database.
pub(super) const BLOBS: FileNumber = 2;

/// What a sync, or a change of names, leaves to be made durable.
#[derive(Debug)]
enum Sealed {
    /// Writes to a file.
    Writes(FileNumber, Batch),
    /// The file is the database from then on.
    Store(FileNumber),
}

#[derive(Debug)]
pub(super) struct State {
    /// By number.
    files: Vec<Content>,
    /// Which of them is the database.
    store: FileNumber,
    /// Which of them a power cut leaves as the database.
    durable_store: FileNumber,
    /// Synced and not durable yet, oldest first.
    sealed: VecDeque<Sealed>,
    /// Number of the first batch in `sealed`, counted from the disk's beginning.
    first_sealed: u64,
    spare: Vec<Batch>,
    /// Handles of an earlier epoch are dead.
    epoch: u64,
    /// Epoch of the newest handle.
    opened: Option<u64>,
    /// Operations left until the power fails.
    fuse: Option<u64>,
    latency: Range<Duration>,
    /// Value of `latency` without a fault.
    base_latency: Range<Duration>,
    latency_chance: Seeded,
    crash_chance: Seeded,
    counters: DiskCounters,
    register: SimRegister,
    /// Most blocks that all files together may use.
    blocks_max: Option<usize>,
    /// Whether the last write has been followed by a sync.
    synced: bool,
    pub(super) failing: Failing,
    pub(super) stalled: bool,
    pub(super) rotten: bool,
    /// Whether its bytes rot, or are about to.
    pub(super) rots: bool,
    /// Whether a fault failed an operation since the disk was last opened.
    pub(super) failed: bool,
    pub(super) fault_chance: Seeded,
    /// Told when the power is cut or a stall begins or ends.
    pub(super) changed: Arc<Notify>,
}

impl SimDisk {
    /// An empty disk. `seed` decides its latencies and what its crashes leave, and nothing else does.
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

    /// How long barriers take from now on, virtual time. An empty range takes its start.
    pub fn set_latency(&self, latency: Range<Duration>) {
        self.state().latency = latency;
    }

    /// Barriers take as long again as they did at first.
    pub fn reset_latency(&self) {
        let mut state = self.state();
        state.latency = state.base_latency.clone();
    }

    /// Sets how long a sync takes from now on, and again after [`SimDisk::reset_latency`].
    pub fn set_base_latency(&self, latency: Range<Duration>) {
        self.state().base_latency = latency;
        self.reset_latency();
    }

    /// Cuts the power after so many more operations (reads, writes, syncs and the like): a crash inside a commit.
    pub fn set_fuse(&self, operations: Option<u64>) {
        self.state().fuse = operations;
    }

    /// Kills every open handle: whoever still holds one, such as a database about to be dropped, can no longer write.
    /// Nothing is lost unless [`SimDisk::crash`] follows; without it, this is a killed process on a machine that lives.
    pub fn cut_power(&self) {
        self.state().cut();
    }

    /// The power fails: kills every open handle and loses what a disk may lose. See the module's description.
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
                // A name changes at once or not at all.
                Sealed::Store(_) if index == kept => {}
                Sealed::Store(file) => state.durable_store = *file,
            }
            if index == kept {
                break;
            }
        }
        state.store = state.durable_store;
        for file in &mut state.files {
            // What was never synced may have been written all the same, but not before what was.
            if kept == sealed.len() as u64 {
                let torn = file.open.torn(&mut state.crash_chance);
                torn.apply(&mut file.durable);
            }
            file.open.clear();
            file.view.clone_from(&file.durable);
        }
        state.synced = true;
    }

    /// Gives the memory back: the disk is empty from now on and every open handle fails.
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
            // One device: what was written beside the store before the flush began is durable after it, too.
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

    /// Waits until something holds; it is looked at whenever `changed` is told.
    pub(super) async fn until(&self, holds: impl Fn(&State) -> bool) {
        loop {
            let changed = {
                let state = self.state();
                if holds(&state) {
                    return;
                }
                Arc::clone(&state.changed)
            };
            // Nothing runs between the look and this wait: a simulation has one thread.
            changed.notified().await;
        }
    }

    /// What it was asked to do so far.
    pub fn counters(&self) -> DiskCounters {
        self.state().counters
    }

    /// Hash of the durable bytes.
    pub fn fingerprint(&self) -> u64 {
        let state = self.state();
        let hash = |seed, file: FileNumber| xxh3_64_with_seed(&state.files[file].durable, seed);
        [state.durable_store, JOURNAL, BLOBS]
            .into_iter()
            .fold(0, hash)
    }

    /// Begins a boot; gives its epoch and the file that is the database.
    pub(super) fn boot(&self) -> (u64, FileNumber) {
        let mut state = self.state();
        state.opened = Some(state.epoch);
        state.failed = false;
        state.forget_nameless(None);
        (state.epoch, state.store)
    }

    /// An empty file without a name, for the newest boot.
    pub(super) fn create(&self) -> FileNumber {
        let mut state = self.state();
        state.files.push(Content::default());
        state.files.len() - 1
    }

    /// Makes the newest file the database, once everything that has been synced is durable.
    pub(super) fn name_newest(&self) -> io::Result<()> {
        let mut state = self.operate(self.opened())?;
        state.store = state.files.len() - 1;
        let named = Sealed::Store(state.store);
        state.sealed.push_back(named);
        Ok(())
    }

    /// Nobody has the file open any more.
    pub(super) fn close(&self, file: FileNumber, epoch: u64) {
        let mut state = self.state();
        if state.epoch == epoch {
            state.forget_nameless(Some(file));
        }
    }

    /// A number for a new store.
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

    /// The epoch of the newest handle.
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

    /// One operation of a handle: counts the fuse down, and fails once the handle is dead.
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

    /// Gives back what files take that have no name, or one of them.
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

    /// Whether the newest handle is dead, or there is none.
    pub(super) fn is_cut(&self) -> bool {
        self.opened != Some(self.epoch)
    }

    /// Whether something has been written that no sync has followed.
    pub(super) fn is_in_commit(&self) -> bool {
        !self.synced
    }

    /// Leaves room for so many more blocks.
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

    /// Changes `count` bytes of what has been written, in whatever file; gives how many it found.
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

    /// An error if a fault strikes this operation.
    fn may(&mut self, operation: DiskOperation) -> io::Result<()> {
        let struck = self.failing.strikes(operation);
        self.noted(if struck { Err(io_error()) } else { Ok(()) })
    }

    /// Takes note of a fault's error.
    fn noted<T>(&mut self, result: io::Result<T>) -> io::Result<T> {
        self.failed |= result.is_err();
        result
    }

    /// A sync failed: some sectors of the open batch will be durable as if synced, the others never.
    fn tear(&mut self, file: FileNumber) {
        let open = &mut self.files[file].open;
        let torn = open.torn(&mut self.fault_chance);
        open.clear();
        if !torn.is_empty() {
            self.sealed.push_back(Sealed::Writes(file, torn));
        }
    }

    /// Makes the sealed batches before number `until` durable; another barrier may have done so already.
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

    /// What is left of the register. A note of what is durable is lost only if its own sync is under way, and not together
    /// with bytes that rot: that would be one fault more than a counter of commits can notice.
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
