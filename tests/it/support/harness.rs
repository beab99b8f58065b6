//! Harness that runs members as child processes, each with its own data directory, ports and log. The processes are
//! killed when the test ends, even if it panics.

use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Maximum time that a test waits for an expected event. The value is generous to tolerate a loaded machine.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Log message that a member writes when it starts serving clients.
const READY_LOG_LINE: &str = "ready to serve client requests";

/// Polls a closure until it returns `Some`, and returns the value.
///
/// # Panics
/// Panics after [`WAIT_TIMEOUT`] with a message that includes `what`.
pub(crate) fn eventually<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(
            start.elapsed() < WAIT_TIMEOUT,
            "timed out waiting for {what}"
        );
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Returns an unused loopback port. The port is below the ephemeral range, so an outgoing connection cannot take it
/// before the test binds it. Nor can another test process: a UDP socket on the first port of a block reserves the block.
pub(crate) fn free_port() -> u16 {
    const PORTS: Range<u16> = 12_000..30_000;
    const BLOCK_PORTS: u16 = 100;
    const RESERVED_BLOCKS_MAX: usize = 20;
    static STATE: Mutex<(u16, Vec<UdpSocket>)> = Mutex::new((PORTS.start, Vec::new()));
    let (next, reserved) = &mut *STATE.lock().unwrap();
    loop {
        let port = if PORTS.contains(next) {
            *next
        } else {
            PORTS.start
        };
        *next = port + 1;
        if port % BLOCK_PORTS == 0 {
            let Ok(reservation) = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)) else {
                *next = port + BLOCK_PORTS;
                continue;
            };
            reserved.insert(0, reservation);
            reserved.truncate(RESERVED_BLOCKS_MAX);
        }
        if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return port;
        }
    }
}

/// Creates a temporary directory. If possible, the directory is on the RAM-backed file system `/dev/shm`. Use it for
/// tests that check only the server's responses, so that they do not spend their time waiting for the disk.
pub(crate) fn scratch_dir() -> TempDir {
    // A container usually has only 64 MB there, and one member of etcd allocates twice that.
    const FREE_BYTES_MIN: u64 = 4 << 30;
    let memory = Path::new("/dev/shm");
    let free_bytes = rustix::fs::statvfs(memory).map_or(0, |it| it.f_bavail * it.f_frsize);
    let directory = if free_bytes >= FREE_BYTES_MIN {
        TempDir::new_in(memory)
    } else {
        TempDir::new()
    };
    directory.unwrap()
}

/// Returns a command for the server binary, with all `ETCD*` variables removed from its environment.
pub(crate) fn gatehouse() -> Command {
    server_command(env!("CARGO_BIN_EXE_gatehouse"))
}

/// Like [`gatehouse`], for the `etcd` on `PATH`.
pub(crate) fn etcd() -> Command {
    server_command("etcd")
}

fn server_command(program: &str) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars() {
        if name.starts_with("ETCD") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// Runs `command` until it exits and returns its output. Panics if it is still running after `WAIT_TIMEOUT`.
pub(crate) fn run_to_exit(mut command: Command) -> Output {
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let status = ChildProcessWaiter(&mut child).wait();
    assert!(
        status.is_some(),
        "the process did not exit in time: {command:?}"
    );
    child.wait_with_output().unwrap()
}

/// Returns a memory figure of a process in bytes. The second argument names a field of `/proc/PID/status`, such as
/// `VmRSS`.
pub(crate) fn memory_bytes(pid: u32, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let kilobytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kilobytes.expect("the process status has the requested memory field") * 1024
}

struct ChildProcessWaiter<'a>(&'a mut Child);

impl ChildProcessWaiter<'_> {
    /// Waits for the child process to exit, and returns its exit status. If the process is still running after
    /// `WAIT_TIMEOUT`, kills it and returns `None`.
    fn wait(&mut self) -> Option<ExitStatus> {
        let start = Instant::now();
        while start.elapsed() < WAIT_TIMEOUT {
            if let Some(status) = self.0.try_wait().unwrap() {
                return Some(status);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        self.0.kill().unwrap();
        None
    }
}

/// Member that runs as a child process and can be stopped and restarted.
pub(crate) struct GatehouseMember {
    name: String,
    /// Server that the next start runs: [`gatehouse`] by default, or [`etcd`], which takes the same flags.
    pub(crate) program: fn() -> Command,
    pub(crate) client_scheme: &'static str,
    pub(crate) peer_scheme: &'static str,
    client_port: u16,
    pub(crate) peer_port: u16,
    /// Port to which the other members connect. It differs from `peer_port` if there is a relay in between.
    pub(crate) advertised_peer_port: u16,
    pub(crate) flags: Vec<String>,
    /// Environment variables that the member gets in addition to those of the test process.
    pub(crate) environment: Vec<(&'static str, String)>,
    directory: PathBuf,
    /// Data directory of the member.
    pub(crate) data_dir: PathBuf,
    child: Option<Child>,
}

impl GatehouseMember {
    /// Returns the client address as `host:port`.
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.client_port)
    }

    /// Returns the URL on which the member serves clients.
    pub(crate) fn client_url(&self) -> String {
        format!("{}://{}", self.client_scheme, self.address())
    }

    /// Returns the member's name.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the URL that the member advertises to its peers.
    pub(crate) fn peer_url(&self) -> String {
        format!(
            "{}://127.0.0.1:{}",
            self.peer_scheme, self.advertised_peer_port
        )
    }

    /// Returns the process id of the running member.
    pub(crate) fn pid(&self) -> u32 {
        self.child.as_ref().expect("the member is running").id()
    }

    /// Returns the member's memory use in bytes. Pass `VmRSS` as `field` to get the current use, or `VmHWM` to get the
    /// peak use since the member started.
    pub(crate) fn memory_bytes(&self, field: &str) -> u64 {
        memory_bytes(self.pid(), field)
    }

    /// Returns everything that the member has logged, including the output from before any restarts.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    fn log_path(&self) -> PathBuf {
        self.directory.join(format!("{}.log", self.name))
    }

    /// Returns the command that starts this member, with all its flags.
    pub(crate) fn command(&self) -> Command {
        let mut command = (self.program)();
        let (client, peer) = (self.client_url(), self.peer_url());
        let listen_peer = format!("{}://127.0.0.1:{}", self.peer_scheme, self.peer_port);
        command
            .arg(format!("--name={}", self.name))
            .arg("--data-dir")
            .arg(&self.data_dir);
        command.arg(format!("--listen-client-urls={client}"));
        command.arg(format!("--advertise-client-urls={client}"));
        command.arg(format!("--listen-peer-urls={listen_peer}"));
        command.arg(format!("--initial-advertise-peer-urls={peer}"));
        command.args(&self.flags);
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        command
    }

    /// Starts the member without waiting for it to become ready.
    pub(crate) fn start(&mut self) {
        self.start_with(self.command());
    }

    /// Starts the member by running `command` instead of the member's usual command. `command` must listen on the ports
    /// that are assigned to this member.
    pub(crate) fn start_with(&mut self, command: Command) {
        self.start_with_output(command, Stdio::null());
    }

    /// Like [`GatehouseMember::start_with`], with `output` as the member's standard output.
    pub(crate) fn start_with_output(&mut self, mut command: Command, output: Stdio) {
        assert!(self.child.is_none(), "{} is already running", self.name);
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_path())
            .unwrap();
        let child = command.stdout(output).stderr(log).spawn().unwrap();
        self.child = Some(child);
    }

    /// Sets `--initial-cluster-state` to `state` and `--initial-cluster` to `list` for the next start.
    pub(crate) fn set_initial_cluster(&mut self, state: &str, list: &str) {
        self.flags
            .retain(|flag| !flag.starts_with("--initial-cluster"));
        self.flags.push(format!("--initial-cluster={list}"));
        self.flags.push(format!("--initial-cluster-state={state}"));
    }

    /// Waits for the member to exit on its own, and returns its exit status.
    pub(crate) fn wait_for_exit(&mut self) -> ExitStatus {
        let mut child = self.child.take().expect("the member is running");
        ChildProcessWaiter(&mut child)
            .wait()
            .expect("the member exits on its own")
    }

    /// Waits until the member is ready to serve clients. `starts` is the number of times that the member has been
    /// started so far: 1 after the first start, 2 after the first restart, and so on. The function waits for that many
    /// ready messages, because the member's log file is kept across restarts.
    pub(crate) fn wait_until_ready(&mut self, starts: usize) {
        eventually("the member to become ready", || {
            self.assert_running();
            (self.log().matches(READY_LOG_LINE).count() >= starts).then_some(())
        });
    }

    pub(crate) fn assert_running(&mut self) {
        let child = self.child.as_mut().expect("the member is running");
        if let Some(status) = child.try_wait().unwrap() {
            panic!("{} exited with {status}", self.name);
        }
    }

    /// Kills the member with SIGKILL to simulate a crash.
    pub(crate) fn kill(&mut self) {
        let mut child = self.child.take().expect("the member is running");
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Stops the member with SIGTERM and returns its exit status.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        let mut child = self.child.take().expect("the member is running");
        let sent = Command::new("kill")
            .arg("-TERM")
            .arg(child.id().to_string())
            .status()
            .unwrap();
        assert!(sent.success());
        ChildProcessWaiter(&mut child)
            .wait()
            .expect("the member exits after SIGTERM")
    }
}

impl Drop for GatehouseMember {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Errors are ignored because the process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            eprintln!("---- log of {}\n{}", self.name, self.log());
        }
    }
}

/// Gatehouse cluster whose members keep their data and logs in one temporary directory.
pub(crate) struct GatehouseCluster {
    /// Members in the order of their names `m0`, `m1`, …
    pub(crate) members: Vec<GatehouseMember>,
    directory: TempDir,
}

impl GatehouseCluster {
    /// Starts `size` members, each with `flags`, and waits until all are ready.
    pub(crate) fn start(size: usize, flags: &[&str]) -> GatehouseCluster {
        GatehouseCluster::prepare(size, flags).started()
    }

    fn started(mut self) -> GatehouseCluster {
        self.members.iter_mut().for_each(GatehouseMember::start);
        for member in &mut self.members {
            member.wait_until_ready(1);
        }
        self
    }

    /// Starts one member with its data in [`scratch_dir`], and waits until it is ready.
    pub(crate) fn start_in_memory(flags: &[&str]) -> GatehouseCluster {
        GatehouseCluster::prepare_in(scratch_dir(), 1, flags).started()
    }

    /// Configures `size` members, each with `flags`, without starting them.
    pub(crate) fn prepare(size: usize, flags: &[&str]) -> GatehouseCluster {
        GatehouseCluster::prepare_in(TempDir::new().unwrap(), size, flags)
    }

    /// Configures `size` members with `https` client and peer URLs, without starting them.
    pub(crate) fn prepare_tls(size: usize, flags: &[&str]) -> GatehouseCluster {
        let mut cluster = GatehouseCluster::prepare(size, flags);
        for member in &mut cluster.members {
            (member.client_scheme, member.peer_scheme) = ("https", "https");
            for flag in &mut member.flags {
                *flag = flag.replace("=http://", "=https://");
            }
        }
        cluster
    }

    /// Starts `size` members with `https` client and peer URLs, and waits until all are ready.
    pub(crate) fn start_tls(size: usize, flags: &[String]) -> GatehouseCluster {
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        GatehouseCluster::prepare_tls(size, &flags).started()
    }

    /// Returns the client URLs of all members, separated by commas.
    pub(crate) fn client_urls(&self) -> String {
        let urls: Vec<String> = self
            .members
            .iter()
            .map(GatehouseMember::client_url)
            .collect();
        urls.join(",")
    }

    /// Like [`GatehouseCluster::prepare`], with the data and logs in `directory`.
    pub(crate) fn prepare_in(directory: TempDir, size: usize, flags: &[&str]) -> GatehouseCluster {
        let ports: Vec<(u16, u16)> = (0..size).map(|_| (free_port(), free_port())).collect();
        let listed: Vec<String> = ports
            .iter()
            .enumerate()
            .map(|(at, (_, peer))| format!("m{at}=http://127.0.0.1:{peer}"))
            .collect();
        let mut all: Vec<String> = flags.iter().map(ToString::to_string).collect();
        all.push(format!("--initial-cluster={}", listed.join(",")));
        let member = |(at, (client_port, peer_port)): (usize, (u16, u16))| GatehouseMember {
            name: format!("m{at}"),
            program: gatehouse,
            client_scheme: "http",
            peer_scheme: "http",
            client_port,
            peer_port,
            advertised_peer_port: peer_port,
            flags: all.clone(),
            environment: Vec::new(),
            directory: directory.path().to_owned(),
            data_dir: directory.path().join(format!("m{at}.data")),
            child: None,
        };
        GatehouseCluster {
            members: ports.into_iter().enumerate().map(member).collect(),
            directory,
        }
    }

    /// Returns the directory that holds the data and logs of all members.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the client addresses of all members, separated by commas.
    pub(crate) fn addresses(&self) -> String {
        self.members
            .iter()
            .map(GatehouseMember::address)
            .collect::<Vec<_>>()
            .join(",")
    }
}
