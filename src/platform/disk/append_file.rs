//! A file of text lines that is only appended to, such as the audit log. It is real or on a simulated disk.
//!
//! Operations on a real file run on a thread that nothing waits for at exit, so a device that hangs blocks neither the
//! runtime nor the shutdown.

#[cfg(simulated)]
use super::SimDisk;
use super::file::with_path_context;
#[cfg(simulated)]
use super::sim_disk::APPENDED;
use super::{Disk, RealOrSimulatedDisk};
use crate::platform::BackgroundPool;
use rustix::fs::{OFlags, fcntl_setfl};
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A write to a full pipe fails after this many polls without progress, which take about a second.
const FULL_PIPE_POLLS_MAX: u32 = 1_000;
const FULL_PIPE_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// An open file to which one task appends lines.
pub(crate) struct AppendFile(RealOrSimulatedAppendFile);

enum RealOrSimulatedAppendFile {
    Real(RealAppendFile),
    #[cfg(simulated)]
    Simulated {
        disk: SimDisk,
        /// Number of simulated power cuts that had happened when the file was opened. After another power cut, all
        /// operations on this handle fail.
        epoch: u64,
    },
}

struct RealAppendFile {
    path: PathBuf,
    file: Arc<File>,
    threads: BackgroundPool,
}

impl Disk {
    /// Opens or creates the file at `path` for appending. A simulated disk has only one append-only file, so it ignores
    /// `path`.
    ///
    /// # Errors
    /// Returns an I/O error that names the file. Its kind is `ResourceBusy` if the file is already in use.
    pub(crate) fn append_file(&self, path: &Path) -> io::Result<AppendFile> {
        Ok(AppendFile(match &self.0 {
            RealOrSimulatedDisk::File(_) => RealOrSimulatedAppendFile::Real(RealAppendFile {
                file: Arc::new(open(path)?),
                path: path.to_owned(),
                threads: BackgroundPool::default(),
            }),
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => RealOrSimulatedAppendFile::Simulated {
                epoch: disk.state().current_epoch(),
                disk: disk.clone(),
            },
        }))
    }
}

impl AppendFile {
    /// Appends `bytes` to the file. Returns the number of bytes that were written, together with the result. The result
    /// is an error if not all bytes were written. Its kind is `WouldBlock` if the file is a full pipe. With
    /// `is_retry`, a pipe that takes no byte at all is not waited for.
    pub(crate) async fn append(&self, bytes: &[u8], is_retry: bool) -> (usize, io::Result<()>) {
        match &self.0 {
            RealOrSimulatedAppendFile::Real(real) => {
                let bytes = bytes.to_vec();
                let written = real.run(move |file| Ok(write_counting(file, &bytes, is_retry)));
                written.await.unwrap_or_else(|error| (0, Err(error)))
            }
            #[cfg(simulated)]
            RealOrSimulatedAppendFile::Simulated { disk, epoch } => {
                let end = disk.len(APPENDED, *epoch);
                match end.and_then(|end| disk.write(APPENDED, *epoch, end, bytes)) {
                    Ok(()) => (bytes.len(), Ok(())),
                    Err(error) => (0, Err(error)),
                }
            }
        }
    }

    /// Whether the file ends in the middle of a line, as it can after a power cut or a failed write.
    pub(crate) async fn has_partial_line(&self) -> io::Result<bool> {
        match &self.0 {
            RealOrSimulatedAppendFile::Real(real) => real.run(ends_inside_line).await,
            #[cfg(simulated)]
            RealOrSimulatedAppendFile::Simulated { disk, epoch } => {
                let mut last = *b"\n";
                if let Some(offset) = disk.len(APPENDED, *epoch)?.checked_sub(1) {
                    disk.read(APPENDED, *epoch, offset, &mut last)?;
                }
                Ok(last != *b"\n")
            }
        }
    }

    /// Makes all appended bytes durable. If this fails, the bytes that were appended since the previous sync may be
    /// lost, unless the error's kind is `WouldBlock`: the file is then a pipe that has not been read to its end yet.
    pub(crate) async fn sync(&self) -> io::Result<()> {
        match &self.0 {
            RealOrSimulatedAppendFile::Real(real) => real.run(sync).await,
            #[cfg(simulated)]
            RealOrSimulatedAppendFile::Simulated { disk, epoch } => {
                disk.sync(APPENDED, *epoch)?;
                disk.barrier().await
            }
        }
    }

    /// Opens the file's path again and appends there from now on, because log rotation may have renamed the open file.
    /// If this fails, the old file stays in use. Returns whether the path names another file now.
    pub(crate) async fn reopen(&mut self) -> io::Result<bool> {
        match &mut self.0 {
            RealOrSimulatedAppendFile::Real(real) => {
                let path = real.path.clone();
                let (file, is_other) = real.run(move |old| reopen(old, &path)).await?;
                real.file = Arc::new(file);
                Ok(is_other)
            }
            #[cfg(simulated)]
            RealOrSimulatedAppendFile::Simulated { .. } => Ok(false),
        }
    }
}

impl RealAppendFile {
    async fn run<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&File) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let file = Arc::clone(&self.file);
        let done = self.threads.run(move || operation(&file)).await;
        done.map_err(io::Error::other)?
    }
}

/// Opens `path`, which may also be a pipe, a device, or `-` for standard output. Only the owner may read a new file.
fn open(path: &Path) -> io::Result<File> {
    with_path_context(path, || {
        if let Some(stream) = standard_stream(path)? {
            return Ok(stream);
        }
        let mut options = OpenOptions::new();
        // Read access is needed to detect a partial last line. It also lets a named pipe open before its reader has
        // started.
        options.read(true).append(true).create(true).mode(0o600);
        let file = options.open(path)?;
        let kind = file.metadata()?.file_type();
        if kind.is_fifo() {
            // The member is a reader too, so a write to a full pipe would block for ever once the other reader has gone.
            fcntl_setfl(&file, OFlags::APPEND | OFlags::NONBLOCK)?;
        }
        if !kind.is_file() {
            return Ok(file);
        }
        // The lock keeps out a second member. A file system without locks is still usable.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            let text = "in use by another process";
            return Err(io::Error::new(ErrorKind::ResourceBusy, text));
        }
        // Sync the directory, so that the name of a new file is durable too. This is skipped if the directory cannot be
        // opened, because a log directory may forbid read access.
        if let Ok(directory) = File::open(super::file::directory(path)) {
            sync(&directory)?;
        }
        Ok(file)
    })
}

/// Returns a copy of the descriptor of standard output or standard error, if `path` refers to it. Opening such a path
/// fails if the stream is a socket, as under systemd, or belongs to another user, as in some containers.
fn standard_stream(path: &Path) -> io::Result<Option<File>> {
    let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    if path == Path::new("-") {
        return Ok(Some(output));
    }
    let Ok(target) = path.metadata() else {
        return Ok(None);
    };
    let errors = File::from(io::stderr().as_fd().try_clone_to_owned()?);
    let is_target = |stream: &File| {
        let metadata = stream.metadata();
        metadata.is_ok_and(|it| (it.dev(), it.ino()) == (target.dev(), target.ino()))
    };
    Ok([output, errors].into_iter().find(is_target))
}

fn reopen(old: &File, path: &Path) -> io::Result<(File, bool)> {
    // Unlock the old file first, because the path may still refer to it. Errors are ignored, because not every file
    // supports locks.
    let _ = old.unlock();
    let new = open(path).inspect_err(|_| drop(old.try_lock()))?;
    let id = |file: &File| file.metadata().map(|it| (it.dev(), it.ino()));
    let is_other = id(old).ok() != Some(id(&new)?);
    Ok((new, is_other))
}

fn write_counting(mut file: &File, bytes: &[u8], is_retry: bool) -> (usize, io::Result<()>) {
    let (mut written, mut polls) = (0, 0);
    while written < bytes.len() {
        match file.write(&bytes[written..]) {
            Ok(0) => return (written, Err(ErrorKind::WriteZero.into())),
            Ok(count) => (written, polls) = (written + count, 0),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                if polls == FULL_PIPE_POLLS_MAX || (is_retry && written == 0) {
                    return (written, Err(unread_pipe()));
                }
                polls += 1;
                std::thread::sleep(FULL_PIPE_POLL_INTERVAL);
            }
            Err(error) => return (written, Err(error)),
        }
    }
    (written, Ok(()))
}

fn unread_pipe() -> io::Error {
    io::Error::new(ErrorKind::WouldBlock, "the pipe is not being read")
}

fn ends_inside_line(file: &File) -> io::Result<bool> {
    let metadata = file.metadata()?;
    let mut last = *b"\n";
    if metadata.is_file() && metadata.len() > 0 {
        match file.read_at(&mut last, metadata.len() - 1) {
            // Standard output is not open for reading.
            Err(error) if error.raw_os_error() == Some(libc::EBADF) => {}
            read => drop(read?),
        }
    }
    Ok(last != *b"\n")
}

fn sync(file: &File) -> io::Result<()> {
    // The kernel discards the contents of a pipe that no process has open, so unread bytes would not survive the member.
    if file.metadata()?.file_type().is_fifo() && rustix::io::ioctl_fionread(file)? > 0 {
        return Err(unread_pipe());
    }
    match file.sync_data() {
        // Sockets, terminals and some file systems cannot be synced.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::InvalidInput | ErrorKind::Unsupported
            ) =>
        {
            Ok(())
        }
        synced => synced,
    }
}
