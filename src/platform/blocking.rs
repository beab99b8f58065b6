//! Runs blocking work, mostly disk commits. Password hashing has its own worker pool.

/// Runs `work`, which may block the current thread, and tells the tokio runtime about the blocking.
///
/// In the real build, the other tasks of this worker thread first move to another thread. A simulation has only one
/// thread, so the work runs inline and takes no virtual time.
pub fn blocking<T>(work: impl FnOnce() -> T) -> T {
    #[cfg(not(simulated))]
    {
        use tokio::runtime::{Handle, RuntimeFlavor};
        // Only a multi-thread runtime can hand its tasks to another thread; `block_in_place` panics on any other.
        let is_multi_thread = Handle::try_current()
            .is_ok_and(|handle| handle.runtime_flavor() == RuntimeFlavor::MultiThread);
        if is_multi_thread {
            return tokio::task::block_in_place(work);
        }
    }
    work()
}
