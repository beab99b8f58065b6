//! The server process of one member of a local cluster: starts it, signals it and reads its log.

use super::cleaner::CleanerProcess;
use rustix::process::{Pid, Signal, kill_process_group, set_parent_process_death_signal};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{env, fs};

/// Number of lines from the end of a member's log that an error or a finding shows.
const LOG_LINES: usize = 12;

/// Maximum number of characters shown of one log line.
const LOG_LINE_CHARS_MAX: usize = 400;

/// Number of bytes at the end of a member's log that are searched for the cause of an exit.
const LOG_SEARCH_BYTES: u64 = 1 << 20;

/// Substrings that identify the log line in which a Go or Rust server says why it exits. That line is often followed by
/// a long stack trace or usage text.
const CAUSE_MARKERS: [&str; 5] = [
    "panic: ",
    "fatal error: ",
    " panicked at ",
    "flag provided but not defined",
    " for flag -",
];

enum ProcessState {
    /// The process has not been started yet, or this program has killed it.
    Stopped,
    Running(Child),
    /// The process exited by itself. It is never restarted.
    Exited(ExitStatus),
}

/// The server process of one member. It leads its own process group, so that signals also reach a server that a
/// wrapper script has started. Dropping this value kills the process.
pub(super) struct MemberProcess {
    program: PathBuf,
    flags: Vec<OsString>,
    log: PathBuf,
    cleaner: Arc<CleanerProcess>,
    state: Mutex<ProcessState>,
}

impl MemberProcess {
    /// Creates the handle of a process that is not started yet. Its output will be appended to the file `log`.
    pub(super) fn new(
        program: &Path,
        flags: Vec<OsString>,
        log: PathBuf,
        cleaner: Arc<CleanerProcess>,
    ) -> MemberProcess {
        MemberProcess {
            program: program.to_owned(),
            flags,
            log,
            cleaner,
            state: Mutex::new(ProcessState::Stopped),
        }
    }

    /// Starts the process, unless it is running or has exited by itself.
    ///
    /// The kernel kills the process when the calling thread ends. So do not call this from `spawn_blocking`, whose
    /// threads end when they are idle.
    pub(super) fn start(&self) -> io::Result<()> {
        let mut state = self.current_state();
        if !matches!(*state, ProcessState::Stopped) {
            return Ok(());
        }
        let log = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.log)?;
        let mut command = Command::new(&self.program);
        command.args(&self.flags).process_group(0);
        command.stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        for (name, _) in env::vars_os() {
            if is_withheld_variable(&name.to_string_lossy()) {
                command.env_remove(name);
            }
        }
        kill_when_parent_dies(&mut command);
        let child = command.spawn()?;
        self.cleaner.add_group(Pid::from_child(&child));
        *state = ProcessState::Running(child);
        Ok(())
    }

    /// Kills the process with SIGKILL, and blocks until it has exited.
    pub(super) fn kill(&self) {
        let mut state = self.current_state();
        if let ProcessState::Running(child) = &mut *state {
            self.kill_group(child);
            let _ = child.wait();
            *state = ProcessState::Stopped;
        }
    }

    /// Sends `signal` to the process, if it is running.
    pub(super) fn signal(&self, signal: Signal) {
        if let ProcessState::Running(child) = &*self.current_state() {
            let _ = kill_process_group(Pid::from_child(child), signal);
        }
    }

    /// Returns the id of the process and of its process group, if it is running.
    pub(super) fn id(&self) -> Option<Pid> {
        match &*self.current_state() {
            ProcessState::Running(child) => Some(Pid::from_child(child)),
            _ => None,
        }
    }

    /// Returns the exit status if the process has exited by itself.
    pub(super) fn exit_status(&self) -> Option<ExitStatus> {
        match *self.current_state() {
            ProcessState::Exited(status) => Some(status),
            _ => None,
        }
    }

    /// Returns the last lines of the member's log, or one line that says why the log cannot be read.
    pub(super) fn log_tail(&self) -> Vec<String> {
        let read = || -> io::Result<Vec<u8>> {
            let mut file = File::open(&self.log)?;
            let start = file.metadata()?.len().saturating_sub(LOG_SEARCH_BYTES);
            file.seek(SeekFrom::Start(start))?;
            let mut bytes = Vec::new();
            file.take(LOG_SEARCH_BYTES).read_to_end(&mut bytes)?;
            Ok(bytes)
        };
        match read() {
            Ok(bytes) => last_lines(&String::from_utf8_lossy(&bytes)),
            Err(error) => vec![format!("cannot read the log: {error}")],
        }
    }

    /// Locks and returns the process's state. First sets the state to `Exited` if the process has exited by itself.
    fn current_state(&self) -> MutexGuard<'_, ProcessState> {
        // Every update is a single assignment, so a poisoned lock still holds consistent data.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if let ProcessState::Running(child) = &mut *state
            && let Ok(Some(status)) = child.try_wait()
        {
            // A wrapper script may have left children behind.
            self.kill_group(child);
            *state = ProcessState::Exited(status);
        }
        state
    }

    fn kill_group(&self, leader: &Child) {
        let group = Pid::from_child(leader);
        let _ = kill_process_group(group, Signal::KILL);
        self.cleaner.remove_group(group);
    }
}

impl Drop for MemberProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns whether the environment variable `name` must not be passed on to a server process.
///
/// - `ETCD_*` variables could point the server to a real cluster or data directory. Only `ETCD_UNSUPPORTED_ARCH` is
///   passed on.
/// - `GATEHOUSE_USER` holds a password.
fn is_withheld_variable(name: &str) -> bool {
    name == "GATEHOUSE_USER" || name.starts_with("ETCD_") && name != "ETCD_UNSUPPORTED_ARCH"
}

#[expect(
    unsafe_code,
    reason = "the parent-death signal can be set only between fork and exec"
)]
fn kill_when_parent_dies(command: &mut Command) {
    let set_signal = || Ok(set_parent_process_death_signal(Some(Signal::KILL))?);
    // SAFETY: the closure makes one system call, and neither allocates nor locks.
    unsafe { command.pre_exec(set_signal) };
}

/// Returns the last lines of `log`, shortened and without control characters. If an earlier line says why the server
/// exited, such as a panic message, that line is put first.
fn last_lines(log: &str) -> Vec<String> {
    let lines: Vec<&str> = log.lines().filter(|line| !line.is_empty()).collect();
    let (earlier, last) = lines.split_at(lines.len().saturating_sub(LOG_LINES));
    let is_cause = |line: &&&str| CAUSE_MARKERS.iter().any(|marker| line.contains(marker));
    let cause = earlier.iter().rfind(is_cause);
    let cause = cause.into_iter().flat_map(|line| [*line, "…"]);
    let printable = |line: &str| {
        let chars = line.chars().take(LOG_LINE_CHARS_MAX);
        chars
            .map(|c| if c.is_control() { ' ' } else { c })
            .collect()
    };
    cause.chain(last.iter().copied()).map(printable).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_tail_keeps_the_panic_message_above_a_long_stack_trace() {
        let log = format!("ready\npanic: no \x1b[1mpage\n{}", "\tframe\n".repeat(40));
        let lines = last_lines(&log);
        assert_eq!(lines[..3], ["panic: no  [1mpage", "…", " frame"]);
        assert_eq!(lines.len(), LOG_LINES + 2);
    }

    #[test]
    fn variables_that_configure_etcd_are_hidden_from_the_server() {
        let names = ["ETCD_DATA_DIR", "ETCD_UNSUPPORTED_ARCH", "PATH"];
        assert_eq!(names.map(is_withheld_variable), [true, false, false]);
    }
}
