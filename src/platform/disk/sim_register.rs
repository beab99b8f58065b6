//! The commit register (the small file that holds the commit counter) of a simulated disk, with crash semantics.

use super::slot::CommitRegisterSlot;
use crate::platform::seeded_rng::SeededRng;
use tokio::time::Instant;

/// The simulated version of the file that counts the store's database commits. Like the real file, it holds two copies
/// of the counter, which are written alternately. It keeps the durable contents separate from the writes that are not
/// durable yet.
#[derive(Debug)]
pub(super) struct SimDatabaseCommitCounterFile {
    durable: Option<[CommitRegisterSlot; 2]>,
    next: usize,
    /// The write whose sync is in progress, with the time at which that sync completes.
    pending: Option<(CommitRegisterSlot, Instant)>,
    queued: Option<CommitRegisterSlot>,
    rng: SeededRng,
}

impl SimDatabaseCommitCounterFile {
    pub(super) fn new(seed: u64) -> SimDatabaseCommitCounterFile {
        SimDatabaseCommitCounterFile {
            durable: None,
            next: 0,
            pending: None,
            queued: None,
            rng: SeededRng::new(seed),
        }
    }

    /// Generates an id for a new store. The id differs from those of all other stores that were created on this
    /// simulated disk.
    pub(super) fn generate_store_id(&mut self) -> u64 {
        self.rng.next()
    }

    /// Returns the two copies of the commit counter, as a member would read them after a restart of its process. As
    /// with a real file, the result includes a write that has not been synced yet.
    pub(super) fn read(&mut self) -> Option<[CommitRegisterSlot; 2]> {
        self.queued = None;
        self.finish_sync();
        self.durable
    }

    pub(super) fn copy_from(&mut self, other: &SimDatabaseCommitCounterFile) {
        (self.durable, self.next) = (other.durable, other.next);
    }

    pub(super) fn replace(&mut self, content: CommitRegisterSlot) {
        self.durable = Some([content; 2]);
        (self.next, self.pending, self.queued) = (0, None, None);
    }

    /// Writes `content` and starts a sync that completes at the time `sync_completes_at`. If a sync is already in
    /// progress, queues `content` instead.
    pub(super) fn set(&mut self, content: CommitRegisterSlot, sync_completes_at: Instant) {
        if self.pending.is_some() {
            self.queued = Some(content);
        } else {
            self.pending = Some((content, sync_completes_at));
        }
    }

    /// Completes the syncs that are due by `now`.
    pub(super) fn finish_syncs_until(&mut self, now: Instant) {
        while self.pending.is_some_and(|(_, synced)| synced <= now) {
            self.finish_sync();
        }
    }

    /// Completes the sync that is in progress. If another write is queued behind that sync, performs that write and
    /// completes its sync too.
    pub(super) fn finish_all_syncs(&mut self) {
        while self.is_pending() {
            self.finish_sync();
        }
    }

    pub(super) fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Completes the sync that is in progress. If another write is queued behind that sync, starts that write.
    pub(super) fn finish_sync(&mut self) {
        let Some((content, synced)) = self.pending.take() else {
            return;
        };
        if let Some(slots) = &mut self.durable {
            slots[self.next] = content;
            self.next ^= 1;
        }
        // The queued write inherits the completion time of the sync that it waited for.
        self.pending = self.queued.take().map(|content| (content, synced));
    }

    /// Simulates a power failure. If a write is still being synced, one of three outcomes is picked at random: the
    /// write is lost, it is kept, or only half of it is kept.
    pub(super) fn crash(&mut self) {
        self.queued = None;
        let (Some((content, _)), Some(slots)) = (self.pending.take(), &mut self.durable) else {
            return;
        };
        let slot = &mut slots[self.next];
        match self.rng.below(3) {
            0 => {}
            1 => *slot = content,
            _ => {
                let half = content.len() / 2;
                slot[half..].copy_from_slice(&content[half..]);
            }
        }
    }

    pub(super) fn wipe(&mut self) {
        (self.durable, self.next, self.pending, self.queued) = (None, 0, None, None);
    }
}

#[cfg(test)]
mod tests {
    use super::super::slot::REGISTER_BYTES;
    use super::*;
    use std::collections::BTreeSet;
    use std::time::Duration;

    /// Returns the time one second from now, which the tests use as the time at which a sync completes. Outside a
    /// simulation, the current time comes from the system clock.
    fn later() -> Instant {
        Instant::now() + Duration::from_secs(1)
    }

    #[test]
    fn crash_during_a_write_damages_at_most_one_slot_of_the_counter_file() {
        let mut outcomes = BTreeSet::new();
        for seed in 0..100 {
            let mut register = SimDatabaseCommitCounterFile::new(seed);
            register.replace([1; REGISTER_BYTES]);
            register.set([2; REGISTER_BYTES], later());
            register.finish_sync();
            register.set([3; REGISTER_BYTES], later());
            register.set([4; REGISTER_BYTES], later());
            register.crash();
            let [first, second] = register.read().unwrap();
            assert_eq!(first, [2; REGISTER_BYTES], "synced");
            outcomes.insert((second[0], second[REGISTER_BYTES - 1]));
        }
        assert_eq!(outcomes, [(1, 1), (3, 3), (1, 3)].into());
    }

    #[test]
    fn unsynced_count_of_database_commits_survives_a_process_kill() {
        let mut register = SimDatabaseCommitCounterFile::new(1);
        assert_eq!(register.read(), None);
        register.replace([1; REGISTER_BYTES]);
        register.set([2; REGISTER_BYTES], later());
        assert!(register.is_pending());
        assert_eq!(register.read().unwrap()[0], [2; REGISTER_BYTES]);
    }

    #[test]
    fn synced_count_of_database_commits_survives_a_power_cut() {
        let mut register = SimDatabaseCommitCounterFile::new(1);
        register.replace([1; REGISTER_BYTES]);
        let synced = later();
        register.set([2; REGISTER_BYTES], synced);
        register.finish_syncs_until(synced - Duration::from_nanos(1));
        assert!(register.is_pending());
        register.finish_syncs_until(synced);
        register.crash();
        assert_eq!(register.read().unwrap()[0], [2; REGISTER_BYTES]);
    }
}
