//! Runs Debian's `etcd` (package `etcd-server`) as a child process, as the reference for compatibility tests.
//!
//! If etcd is not installed, tests print a notice and skip their assertions about etcd.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::harness::{eventually, free_port};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;
use tempfile::TempDir;

/// Version of an etcd release: major, minor and patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EtcdVersion(pub(crate) [u32; 3]);

impl EtcdVersion {
    /// Parses a version such as `3.4.23`.
    pub(crate) fn parse(text: &str) -> Option<EtcdVersion> {
        let mut numbers = text.trim().split('.').map(str::parse);
        let mut next = || numbers.next()?.ok();
        let version = EtcdVersion([next()?, next()?, next()?]);
        numbers.next().is_none().then_some(version)
    }

    /// Returns the version of the `etcd` on `PATH`. Prints a notice and returns `None` if etcd is not installed.
    pub(crate) fn installed() -> Option<EtcdVersion> {
        let Ok(output) = Command::new("etcd").arg("--version").output() else {
            eprintln!(
                "etcd is not installed (Debian: etcd-server); skipping the comparison with etcd"
            );
            return None;
        };
        let text = String::from_utf8(output.stdout).unwrap();
        let version = text.lines().next().and_then(|line| line.split(": ").nth(1));
        let version = version.and_then(EtcdVersion::parse);
        assert!(
            version.is_some(),
            "cannot parse the output of `etcd --version`: {text}"
        );
        version
    }

    /// Whether this etcd version is too old to have a certain change in behaviour. `releases` lists the first release
    /// with that change in each minor series, for example `3.4.42`, `3.5.28` and `3.6.9`.
    ///
    /// If this version's minor series is not listed, the result is true only if the version is older than all listed
    /// releases.
    pub(crate) fn is_before(self, releases: &[EtcdVersion]) -> bool {
        let series = |version: EtcdVersion| (version.0[0], version.0[1]);
        let own = releases
            .iter()
            .find(|release| series(**release) == series(self));
        match own {
            Some(release) => self < *release,
            None => releases.iter().all(|release| self < *release),
        }
    }
}

/// Running etcd cluster with a temporary data directory. Dropping it kills the processes.
pub(crate) struct EtcdCluster {
    members: Vec<EtcdMember>,
    directory: TempDir,
}

struct EtcdMember {
    client_port: u16,
    command: Command,
    child: Child,
}

impl EtcdCluster {
    /// Starts a single-member etcd cluster, and waits until it serves requests. Its data is in a temporary directory
    /// from [`crate::harness::scratch_dir`].
    pub(crate) fn start() -> EtcdCluster {
        EtcdCluster::start_in(crate::harness::scratch_dir(), 1, &[])
    }

    /// Starts `size` members with their data in `directory` and the extra `flags`, and waits until all serve requests.
    pub(crate) fn start_in(directory: TempDir, size: usize, flags: &[String]) -> EtcdCluster {
        let ports: Vec<(u16, u16)> = (0..size).map(|_| (free_port(), free_port())).collect();
        let listed: Vec<String> = ports
            .iter()
            .enumerate()
            .map(|(at, (_, peer))| format!("etcd{at}=http://127.0.0.1:{peer}"))
            .collect();
        let member = |(at, (client_port, peer_port))| {
            let mut command = command(directory.path(), at, client_port, peer_port);
            command.arg(format!("--initial-cluster={}", listed.join(",")));
            let child = command.args(flags).spawn().unwrap();
            EtcdMember {
                client_port,
                command,
                child,
            }
        };
        let members = ports.into_iter().enumerate().map(member).collect();
        let mut etcd = EtcdCluster { members, directory };
        for at in 0..size {
            eventually("etcd to serve requests", || {
                let ended = etcd.members[at].child.try_wait().unwrap();
                if let Some(status) = ended {
                    panic!("etcd exited with {status}:\n{}", etcd.log(at));
                }
                let client = GrpcTestClient::anonymous(&etcd.addresses()[at]);
                // With auth enabled, an anonymous read fails with `InvalidArgument` (3), which also shows that the
                // member is up.
                let refused = grpc_error(block_on(client.get("any")));
                refused.is_none_or(|(code, _)| code == 3).then_some(())
            });
        }
        etcd
    }

    /// Returns the client address (`host:port`) of the first member.
    pub(crate) fn address(&self) -> String {
        self.addresses().swap_remove(0)
    }

    /// Returns the client address (`host:port`) of every member.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let address = |member: &EtcdMember| format!("127.0.0.1:{}", member.client_port);
        self.members.iter().map(address).collect()
    }

    /// Returns the process ids of the members.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.members.iter().map(|m| m.child.id()).collect()
    }

    /// Returns the data directory of the first member.
    pub(crate) fn data_dir(&self) -> PathBuf {
        self.directory.path().join("etcd0.data")
    }

    /// Stops the first member with SIGTERM and starts it again. Returns the time at which the new process was spawned.
    pub(crate) fn restart(&mut self) -> Instant {
        let member = &mut self.members[0];
        let mut kill = Command::new("kill");
        kill.arg("-TERM").arg(member.child.id().to_string());
        assert!(kill.status().unwrap().success());
        member.child.wait().unwrap();
        let start = Instant::now();
        member.child = member.command.spawn().unwrap();
        start
    }

    fn log(&self, at: usize) -> String {
        fs::read_to_string(self.directory.path().join(format!("etcd{at}.log"))).unwrap_or_default()
    }
}

/// Returns the command that starts one etcd member. `at` is the member's position in the cluster. The command does not
/// include the `--initial-cluster` flag.
fn command(directory: &Path, at: usize, client_port: u16, peer_port: u16) -> Command {
    let client = format!("http://127.0.0.1:{client_port}");
    let peer = format!("http://127.0.0.1:{peer_port}");
    let log = File::create(directory.join(format!("etcd{at}.log"))).unwrap();
    let mut command = Command::new("etcd");
    for (name, _) in std::env::vars() {
        if name.starts_with("ETCD") {
            command.env_remove(name);
        }
    }
    command
        .arg(format!("--name=etcd{at}"))
        .arg("--data-dir")
        .arg(directory.join(format!("etcd{at}.data")))
        .arg(format!("--listen-client-urls={client}"))
        .arg(format!("--advertise-client-urls={client}"))
        .arg(format!("--listen-peer-urls={peer}"))
        .arg(format!("--initial-advertise-peer-urls={peer}"))
        .arg("--bcrypt-cost=4")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log);
    command
}

impl Drop for EtcdCluster {
    fn drop(&mut self) {
        // Errors are ignored because a process may have exited already.
        for member in &mut self.members {
            let _ = member.child.kill();
            let _ = member.child.wait();
        }
    }
}

#[test]
fn etcd_version_comparison_handles_fixes_backported_to_several_minor_series() {
    let version = |text: &str| EtcdVersion::parse(text).unwrap();
    let fixed = ["3.4.42", "3.5.28", "3.6.9"].map(version);
    for (release, before) in [
        ("3.3.99", true),
        ("3.4.41", true),
        ("3.4.42", false),
        ("3.5.27", true),
        ("3.5.30", false),
        ("3.6.0", true),
        ("3.7.0", false),
    ] {
        assert_eq!(version(release).is_before(&fixed), before, "{release}");
    }
    assert!(version("3.4.99").is_before(&["3.6.0"].map(version)));
    assert_eq!(EtcdVersion::parse("3.4"), None);
    assert_eq!(EtcdVersion::parse("3.4.1.2"), None);
}
