//! One etcd process, and the protocol by which it runs in steps. `go/main.go` is the other end.
//!
//! A frame is a kind (one letter), a number (8 bytes), a length (4 bytes) and that many bytes, in little-endian order.
//! For a step, the simulator sends its [`Input`] frames and then `T` with the time. The process runs until all its
//! goroutines are blocked. It then sends its [`Output`] frames, and `I` with the time of its next timer.
//!
//! While stalls are enabled, the process can interrupt a step with `Q` and the name of a site. It waits for 8 bytes that
//! encode a [`StallDecision`].

use super::log;
use super::program::Etcd;
use gatehouse::platform::Clock;
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read as _, Write as _};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;
use xxhash_rust::xxh3::Xxh3Default;

/// Memory that a process may allocate. It has no garbage collection.
const MEMORY_MIB_MAX: u64 = 1_024;

/// CPU time that one step may take, and real time for which it may be blocked. The start of etcd, which is the longest
/// step, takes about 50 ms.
const STEP_LIMIT: Duration = Duration::from_secs(10);

/// Real time between two looks at a process that has not finished its step.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Go's texts for the errors that the limits of the host cause.
const HOST_ERRORS: [&str; 5] = [
    "no space left on device",
    "disk quota exceeded",
    "cannot allocate memory",
    "file too large",
    "too many open files",
];

const HEADER_BYTES: usize = 13;

/// An event for a process. The number identifies a connection.
pub(crate) enum Input {
    /// `A`: a connection has arrived, with its local and its remote address.
    Accepted(u64, SocketAddr, SocketAddr),
    /// `O`: a dial has succeeded, with this local address.
    Opened(u64, SocketAddr),
    /// `W`
    Received(u64, Vec<u8>),
    /// `C`: the other end has closed the connection, or a dial has failed.
    Closed(u64),
    /// `E`: whether the process must ask for a [`StallDecision`] at each site from now on.
    EnableStalls(bool),
}

/// The simulator's answer to a goroutine that is about to take a lock or to sync a file.
#[derive(Debug, PartialEq)]
pub(crate) enum StallDecision {
    /// Go on after this time, which may be zero.
    Sleep(Duration),
    /// Go on, and do not ask about this site again.
    Never,
}

/// An action of a process. The number identifies a connection.
pub(crate) enum Output {
    /// `L`
    Listen(String),
    /// `D`
    Dial(u64, String),
    /// `W`
    Write(u64, Vec<u8>),
    /// `C`
    Close(u64),
    /// `S`
    Status(RaftStatus),
    /// `P` after a change, or `p` in every step during a stall.
    Progress(LogProgress),
}

#[derive(Clone, Copy)]
pub(crate) struct LogProgress {
    pub(crate) committed: u64,
    pub(crate) applied: u64,
    /// During a stall, `applied` is only a lower bound, and the write-ahead log can lag behind both indices.
    pub(crate) is_stalled: bool,
}

/// A member's role and its view of the membership, in raft IDs.
#[derive(Deserialize)]
pub(crate) struct RaftStatus {
    pub(crate) id: u64,
    pub(crate) term: u64,
    pub(crate) is_leader: bool,
    pub(crate) applied: u64,
    pub(crate) voters: Vec<u64>,
    pub(crate) learners: Vec<u64>,
}

/// The result of a step.
pub(crate) struct Step {
    pub(crate) outputs: Vec<Output>,
    /// Monotonic time of the member's clock at which its next timer is due.
    pub(crate) next_timer: Duration,
    /// Hash of all bytes that the process has sent in this step.
    pub(crate) hash: u64,
}

/// The end of a process that the simulator has not killed as a fault.
#[derive(Clone)]
pub(crate) struct Exit {
    /// Predicate of a sentence about the member, such as `exceeded the memory limit`.
    pub(crate) event: String,
    /// Its stack trace, or else the end of its log.
    pub(crate) log: Vec<String>,
    pub(crate) kind: ExitKind,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ExitKind {
    /// etcd itself decided to exit.
    Orderly,
    /// etcd panicked or exceeded a limit.
    Crash,
    /// The process was killed from outside, or the host lacked a resource.
    Host,
}

/// A running etcd. It is killed on drop.
pub(crate) struct EtcdProcess {
    child: Child,
    socket: BufReader<UnixStream>,
    log_path: PathBuf,
    /// The log, positioned after the lines that have been passed on.
    log: File,
    /// The limit that the current step has exceeded.
    overrun: Option<&'static str>,
}

impl EtcdProcess {
    /// Starts `etcd` in `directory`, with `seed` for its random numbers. `configure` adds its arguments.
    pub(crate) fn start(
        etcd: &Etcd,
        (directory, name): (&Path, &str),
        seed: u64,
        configure: impl FnOnce(&mut Command),
    ) -> io::Result<EtcdProcess> {
        let log_path = directory.join(format!("{name}.log"));
        let log = File::create(&log_path)?;
        let (socket, other_end) = UnixStream::pair()?;
        socket.set_read_timeout(Some(POLL_INTERVAL))?;
        // The process reads whenever it is not in a step, unless it has been stopped from outside.
        socket.set_write_timeout(Some(STEP_LIMIT))?;
        let mut command = etcd.command();
        command.arg0("etcd").current_dir(directory);
        // Go takes this as the name of the directory. The length of the real name would shift later allocations, and
        // addresses decide the order of some maps.
        command.env("PWD", "/proc/self/cwd");
        command.env("GATEHOUSE_SEED", format!("{seed:016x}"));
        command.env("GATEHOUSE_MEMORY", (MEMORY_MIB_MAX << 20).to_string());
        command.stdin(OwnedFd::from(other_end));
        command.stdout(log.try_clone()?).stderr(log);
        configure(&mut command);
        Ok(EtcdProcess {
            log: File::open(&log_path)?,
            child: command.args(&etcd.settings.flags).spawn()?,
            socket: BufReader::new(socket),
            log_path,
            overrun: None,
        })
    }

    /// Delivers `inputs` at the time of `clock`, and blocks the thread until the process is idle. `decide` gets the
    /// name of each site that the process asks about.
    pub(crate) fn step(
        &mut self,
        inputs: Vec<Input>,
        clock: &Clock,
        decide: &mut dyn FnMut(&str) -> StallDecision,
    ) -> Result<Step, Exit> {
        let mut frames = Vec::new();
        for input in inputs {
            let (kind, number, data) = match input {
                Input::Accepted(number, local, remote) => {
                    (b'A', number, format!("{local} {remote}").into_bytes())
                }
                Input::Opened(number, local) => (b'O', number, local.to_string().into_bytes()),
                Input::Received(number, data) => (b'W', number, data),
                Input::Closed(number) => (b'C', number, Vec::new()),
                Input::EnableStalls(is_enabled) => (b'E', is_enabled.into(), Vec::new()),
            };
            add_frame(&mut frames, kind, number, &data);
        }
        let elapsed = u64::try_from(clock.mono().as_nanos()).unwrap_or(u64::MAX);
        add_frame(
            &mut frames,
            b'T',
            elapsed,
            &clock.unix_nanos().to_le_bytes(),
        );
        let step = (self.socket.get_mut().write_all(&frames)).and_then(|()| self.read_step(decide));
        self.pass_on_log();
        step.map_err(|_| self.exit())
    }

    fn read_step(&mut self, decide: &mut dyn FnMut(&str) -> StallDecision) -> io::Result<Step> {
        let (mut outputs, mut hash) = (Vec::new(), Xxh3Default::new());
        loop {
            let mut header = [0; HEADER_BYTES];
            self.read_exact(&mut header)?;
            let [kind, number @ .., a, b, c, d] = header;
            let number = u64::from_le_bytes(number);
            let mut data = vec![0; u32::from_le_bytes([a, b, c, d]) as usize];
            self.read_exact(&mut data)?;
            if kind == b'Q' {
                let answer = match decide(&String::from_utf8_lossy(&data)) {
                    StallDecision::Sleep(length) => {
                        u64::try_from(length.as_nanos()).expect("a validated stall is short")
                    }
                    StallDecision::Never => u64::MAX,
                };
                self.socket.get_mut().write_all(&answer.to_le_bytes())?;
                continue;
            }
            hash.update(&header);
            hash.update(&data);
            let text = || String::from_utf8_lossy(&data).into_owned();
            outputs.push(match kind {
                b'L' => Output::Listen(text()),
                b'D' => Output::Dial(number, text()),
                b'W' => Output::Write(number, data),
                b'C' => Output::Close(number),
                b'S' => Output::Status(serde_json::from_slice(&data)?),
                b'P' | b'p' if let Some(applied) = data.first_chunk() => {
                    Output::Progress(LogProgress {
                        committed: number,
                        applied: u64::from_le_bytes(*applied),
                        is_stalled: kind == b'p',
                    })
                }
                b'I' => {
                    return Ok(Step {
                        outputs,
                        next_timer: Duration::from_nanos(number),
                        hash: hash.digest(),
                    });
                }
                _ => return Err(ErrorKind::InvalidData.into()),
            });
        }
    }

    /// Fills `buffer`, unless the process exceeds [`STEP_LIMIT`]. Time in which it waits for a processor, or is
    /// stopped, does not count.
    fn read_exact(&mut self, mut buffer: &mut [u8]) -> io::Result<()> {
        let (mut first_ticks, mut blocked) = (None, Duration::ZERO);
        while !buffer.is_empty() {
            match self.socket.read(buffer) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) => buffer = &mut buffer[count..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let pid = Pid::from_child(&self.child);
                    let process = procfs::process::Process::new(pid.as_raw_pid());
                    let stat = process.and_then(|process| process.stat());
                    let stat = stat.map_err(io::Error::other)?;
                    let ticks = stat.utime + stat.stime;
                    let used =
                        (ticks - *first_ticks.get_or_insert(ticks)) / procfs::ticks_per_second();
                    blocked += POLL_INTERVAL * u32::from(stat.state == 'S');
                    let overrun = match used >= STEP_LIMIT.as_secs() {
                        true => "was in an endless loop",
                        false if blocked >= STEP_LIMIT => "was blocked in a system call",
                        false => continue,
                    };
                    // Go answers this signal with a stack trace, and exits.
                    if self.overrun.replace(overrun).is_some() {
                        return Err(error);
                    }
                    kill_process(pid, Signal::QUIT)?;
                    (first_ticks, blocked) = (None, Duration::ZERO);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Logs the new lines of etcd's log. etcd writes them at any log level of the simulator, so that the level does not
    /// affect the run.
    fn pass_on_log(&mut self) {
        let mut bytes = Vec::new();
        if tracing::enabled!(target: "gatehouse_sim::etcd", tracing::Level::INFO)
            && self.log.read_to_end(&mut bytes).is_ok()
        {
            for line in String::from_utf8_lossy(&bytes).lines() {
                tracing::info!(target: "gatehouse_sim::etcd", "{}", log::readable(line));
            }
        }
    }

    fn exit(&mut self) -> Exit {
        // This does not change the status of a process that is exiting already.
        let _ = self.child.kill();
        let status = self.child.wait();
        let log = std::fs::read(&self.log_path).unwrap_or_default();
        let log = log::exit_reason(&String::from_utf8_lossy(&log));
        let trace = log.iter().find(|line| log::starts_stack_trace(line));
        let is_out_of_memory = |line: &str| {
            line.starts_with("fatal")
                && (line.contains("out of memory") || line.contains("cannot allocate"))
        };
        let event = match (self.overrun, trace, &status) {
            (Some(overrun), ..) => format!("{overrun} for {} s", STEP_LIMIT.as_secs()),
            (_, Some(line), _) if is_out_of_memory(line) => {
                format!("exceeded the memory limit of {MEMORY_MIB_MAX} MiB")
            }
            (_, Some(line), _) => format!("crashed with `{line}`"),
            (.., Ok(status)) => format!("ended by itself, with {status}"),
            (.., Err(error)) => format!("ended by itself: {error}"),
        };
        let has_code = status.is_ok_and(|status| status.code().is_some());
        let is_host_error = |line: &String| HOST_ERRORS.iter().any(|error| line.contains(error));
        let kind = match trace {
            _ if self.overrun.is_some() => ExitKind::Crash,
            Some(line) if is_out_of_memory(line) => ExitKind::Crash,
            _ if !has_code || log.iter().any(is_host_error) => ExitKind::Host,
            Some(_) => ExitKind::Crash,
            None => ExitKind::Orderly,
        };
        Exit { event, log, kind }
    }
}

impl Drop for EtcdProcess {
    fn drop(&mut self) {
        // Both fail only if the process has been waited for.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn add_frame(frames: &mut Vec<u8>, kind: u8, number: u64, data: &[u8]) {
    let length = u32::try_from(data.len()).expect("a frame holds one read of a connection");
    frames.push(kind);
    frames.extend(number.to_le_bytes());
    frames.extend(length.to_le_bytes());
    frames.extend(data);
}
