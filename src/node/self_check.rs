//! The checks that a member makes of itself in a simulation. They report to the observer, and never stop the member.
//!
//! | when | what must hold | property |
//! |---|---|---|
//! | after each start and each installed snapshot, and on `HashKV`, which every voter receives at the end of a plan | The state and the raft log in memory equal those that a restart would load. The key index is a valid tree. Its counts, the size of all key versions and the reference count of each block of `member.blobs` equal a recount. Every large value matches its checksum. | P10 |
//! | whenever the member has waited for a commit to become durable, after each start, and after a defragmentation | A power cut cannot lose any write to the journal, to the large values that the commit refers to, or to a store that the commit has synced. | P11 |
//!
//! The checks take no simulated time, draw no random numbers, and do not count towards a scheduled power cut. The
//! recount reads through redb's cache, so on a store that exceeds the cache (1 MiB) it can change which pages are
//! evicted.

use super::apply::LogEntryApplier;
use super::failure::MemberError;
use super::log::RaftLogStore;
use crate::observer::{ObservedEvent, Observer};
use crate::platform::Disk;
use crate::state::State;
use crate::storage::Storage;

impl LogEntryApplier {
    /// Checks that everything in memory equals what a restart would derive from the store: the state, the raft `log`,
    /// and the store's own counts.
    ///
    /// # Errors
    /// Returns an error if the store cannot be written or read.
    pub(super) fn compare_derived(&self, log: &RaftLogStore) -> Result<(), MemberError> {
        if !cfg!(simulated) {
            return Ok(());
        }
        self.storage.flush_write_buffer()?;
        let restored = State::restore(self.storage.image()?);
        let (equal, index) = (restored == self.state, self.state.meta().applied_index);
        if !equal {
            let parts = self.state.differences(&restored);
            self.observer.state_differs(index, &parts);
        }
        self.observer
            .observe(ObservedEvent::Compared { index, equal });
        let recount = || {
            log.compare_with(&self.storage.recount()?)?;
            self.state.recount_keys()
        };
        if let Some(Err(problem)) = self.disk.inspect(recount) {
            self.observer.recount_failed(index, &problem);
        }
        Ok(())
    }

    /// Tells the observer if the permission cache is wrong, so that a report can show the change that caused it. The
    /// verdict is left to the later checks.
    pub(super) fn note_outdated_permissions(&self) {
        if cfg!(simulated) && self.state.has_outdated_permissions() {
            let index = self.state.meta().applied_index;
            self.observer
                .state_differs(index, &["the permission cache"]);
        }
    }

    /// Checks that the store's write with the sequence number `number` is durable.
    pub(super) fn check_durable(&self, number: u64) {
        if cfg!(simulated)
            && let Err(problem) = self.storage.check_durable(number, &self.disk)
        {
            let commit = format!("commit {number}");
            self.observer.not_durable(&commit, &problem);
        }
    }
}

/// Checks that all files of the store are synced. `subject` names the data that the member is about to rely on.
pub(super) fn check_synced(subject: &str, disk: &Disk, observer: &dyn Observer) {
    if cfg!(simulated)
        && let Err(problem) = Storage::check_synced(disk)
    {
        observer.not_durable(subject, &problem);
    }
}
