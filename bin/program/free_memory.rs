//! Returns free heap memory to the operating system in the background.
//!
//! mimalloc otherwise does this four seconds after the memory became free, all at once, on the next thread that frees
//! something. That is usually the event loop, which would then stop for tens of milliseconds during a compaction.

use std::time::Duration;

/// Must be shorter than mimalloc's own delay.
const INTERVAL: Duration = Duration::from_secs(2);

pub(super) async fn release_periodically() {
    loop {
        tokio::time::sleep(INTERVAL).await;
        // The task fails only if the runtime shuts down.
        let _ = tokio::task::spawn_blocking(|| mimalloc::collect(true)).await;
    }
}
