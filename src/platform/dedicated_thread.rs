//! Spawns a task on its own thread, for latency-critical work that often blocks on the disk.

use tokio::task::JoinHandle;

/// Spawns `task` so that it may block its thread for any length of time.
///
/// In the real build, the task gets a dedicated thread. On a shared runtime thread, the other tasks would have to move
/// to another thread at every disk sync. A simulation has only one thread, and its disk syncs do not block.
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
