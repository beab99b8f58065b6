//! The cleaner: a child process that removes a local cluster when `gatehouse-live` ends, even if it ends by SIGKILL.
//!
//! The cleaner is this program, started with [`DIRECTORY_VARIABLE`] set. It reads from a pipe which process groups
//! belong to the cluster. The kernel closes the pipe when `gatehouse-live` exits. The cleaner then kills those groups
//! and deletes the cluster's directory.

use rustix::fs::statvfs;
use rustix::process::{Pid, Signal, kill_process_group};
use std::collections::BTreeSet;
use std::io::{self, BufRead, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

/// Environment variable that makes this program run as the cleaner, a child process that removes a local cluster after
/// its parent ends. The value is the directory to delete.
const DIRECTORY_VARIABLE: &str = "GATEHOUSE_LIVE_CLEANER_DIRECTORY";

/// Start of the name of every cluster directory. The cleaner deletes no other directory.
const DIRECTORY_PREFIX: &str = "gatehouse-live-";

/// Mount point of a file system in memory, on which syncs are fast. A disk would add nothing to the test, because
/// killing a process does not lose its unsynced writes.
const MEMORY_FILE_SYSTEM: &str = "/dev/shm";

/// Free space that [`MEMORY_FILE_SYSTEM`] must have to be used. Each etcd member allocates 128 MiB for its log.
const MEMORY_FREE_BYTES_MIN: u64 = 4 << 30;

/// Number of attempts to delete the directory. A killed member can still create a file before it exits.
const DELETE_ATTEMPTS: u32 = 50;

/// Delay between two attempts to delete the directory.
const DELETE_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A temporary directory, and the child process that deletes it. Dropping this value waits for the deletion.
pub(super) struct CleanerProcess {
    directory: PathBuf,
    process: Child,
}

impl CleanerProcess {
    /// Creates a temporary directory and starts its cleaner process.
    pub(super) fn start() -> io::Result<CleanerProcess> {
        let directory = tempfile::Builder::new()
            .prefix(DIRECTORY_PREFIX)
            .tempdir_in(parent_directory())?;
        // This path works even if the program's file has been replaced since the start.
        let process = Command::new("/proc/self/exe")
            .arg0("gatehouse-live-cleaner")
            .env(DIRECTORY_VARIABLE, directory.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            // In its own process group, the cleaner does not receive the terminal's Ctrl-C.
            .process_group(0)
            .spawn()?;
        Ok(CleanerProcess {
            directory: directory.keep(),
            process,
        })
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Tells the cleaner to kill the process group `group` when this program ends.
    pub(super) fn add_group(&self, group: Pid) {
        self.send(&format!("add {}\n", group.as_raw_nonzero()));
    }

    /// Tells the cleaner process not to kill the process group `group`. Call this when the group has exited, because
    /// another program may then get the same id.
    pub(super) fn remove_group(&self, group: Pid) {
        self.send(&format!("remove {}\n", group.as_raw_nonzero()));
    }

    fn send(&self, line: &str) {
        if let Some(mut pipe) = self.process.stdin.as_ref() {
            // If the cleaner has been killed, the parent-death signal still ends the members.
            let _ = pipe.write_all(line.as_bytes());
        }
    }
}

impl Drop for CleanerProcess {
    fn drop(&mut self) {
        // `wait` closes the pipe first.
        if !self.process.wait().is_ok_and(|status| status.success()) {
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}

/// Returns the directory in which a cluster's directory is created. That is `TMPDIR` if it is set, and otherwise a file
/// system in memory if it has enough free space.
fn parent_directory() -> PathBuf {
    let free_bytes =
        statvfs(MEMORY_FILE_SYSTEM).map_or(0, |it| it.f_bavail.saturating_mul(it.f_frsize));
    match env::var_os("TMPDIR") {
        None if free_bytes >= MEMORY_FREE_BYTES_MIN => PathBuf::from(MEMORY_FILE_SYSTEM),
        _ => env::temp_dir(),
    }
}

/// If this process was started as a cleaner, waits for its parent to end, removes the parent's cluster and returns the
/// exit code. Otherwise returns `None` at once.
pub(crate) fn run_if_requested() -> Option<ExitCode> {
    let directory = PathBuf::from(env::var_os(DIRECTORY_VARIABLE)?);
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    if !name.starts_with(DIRECTORY_PREFIX) {
        eprintln!("gatehouse-live: {DIRECTORY_VARIABLE} is for internal use: unset it");
        return Some(ExitCode::from(2));
    }
    for group in remaining_groups(io::stdin().lock()) {
        if let Some(group) = Pid::from_raw(group) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
    let mut attempts = 1;
    while let Err(error) = fs::remove_dir_all(&directory)
        && directory.exists()
    {
        if attempts == DELETE_ATTEMPTS {
            let directory = directory.display();
            eprintln!("gatehouse-live: cannot delete {directory}: {error}");
            return Some(ExitCode::FAILURE);
        }
        attempts += 1;
        thread::sleep(DELETE_RETRY_DELAY);
    }
    Some(ExitCode::SUCCESS)
}

/// Reads the cleaner's input to its end. Returns the ids of the process groups that were added and not removed.
fn remaining_groups(input: impl BufRead) -> BTreeSet<i32> {
    let mut groups = BTreeSet::new();
    for line in input.lines().map_while(Result::ok) {
        let (action, group) = line.split_once(' ').unwrap_or_default();
        match (action, group.parse()) {
            // Signalling group 1 would signal every process.
            ("add", Ok(group @ 2..)) => groups.insert(group),
            ("remove", Ok(group)) => groups.remove(&group),
            _ => false,
        };
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cleaner_kills_only_process_groups_that_are_still_registered() {
        let input = "add 20\nadd 30\nremove 20\nadd 1\nadd -5\nnonsense\nadd 40\n";
        assert_eq!(remaining_groups(input.as_bytes()), [30, 40].into());
    }
}
