//! Syncs large files in the background while they are being written. Otherwise the kernel would leave most of the data
//! for the final sync, and the disk would be idle until then.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

const SYNC_INTERVAL: Duration = Duration::from_millis(50);

/// Runs `work`, which writes files into `directory`, while a background thread syncs those files periodically.
///
/// Errors of the background syncs are ignored. The caller must sync the files once more at the end, and gets any such
/// error then.
pub(super) fn with_background_sync<T>(directory: &Path, work: impl FnOnce() -> T) -> T {
    thread::scope(|threads| {
        let (stop_sender, stop_receiver) = channel::<()>();
        threads.spawn(move || {
            while stop_receiver.recv_timeout(SYNC_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let _ = sync_files(directory);
            }
        });
        let done = work();
        drop(stop_sender);
        done
    })
}

fn sync_files(directory: &Path) -> io::Result<()> {
    for file in directory.read_dir()? {
        File::open(file?.path())?.sync_data()?;
    }
    Ok(())
}
