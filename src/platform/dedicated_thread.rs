//! Spawns a task on its own thread, for latency-critical work that often blocks on the disk.

use tokio::task::JoinHandle;

/// Spawns `task` in such a way that it may block its thread for any length of time.
///
/// In the real build, the task gets a thread of its own. If it shared a runtime thread, the other tasks would have to
/// move to another thread each time that `task` blocks on a disk sync. In a simulation, the task runs on the only
/// thread. That is harmless, because simulated disk syncs do not block.
pub fn spawn_on_own_thread<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    #[cfg(not(simulated))]
    {
        let runtime = tokio::runtime::Handle::current();
        tokio::task::spawn_blocking(move || runtime.block_on(task))
    }
    #[cfg(simulated)]
    tokio::spawn(task)
}
