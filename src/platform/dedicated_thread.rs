//! Spawns a latency-critical task that often blocks on the disk.

use tokio::task::JoinHandle;

/// Spawns `task` so that it may block its thread for any length of time.
///
/// In the real build it gets a dedicated thread, which avoids moving other tasks off a shared thread at every sync. A
/// simulation has one thread, and its syncs do not block.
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
