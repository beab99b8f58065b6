//! Runs Debian's `etcd` (package `etcd-server`) as a child process, as the reference for compatibility tests.
//!
//! If etcd is not installed, tests print a notice and skip their assertions about etcd.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::harness::{GatehouseCluster, GatehouseMember, etcd, eventually, scratch_dir};
use std::path::PathBuf;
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
        let Ok(output) = etcd().arg("--version").output() else {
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
pub(crate) struct EtcdCluster(GatehouseCluster);

impl EtcdCluster {
    /// Starts a single member with its data in [`scratch_dir`], and waits until it serves requests.
    pub(crate) fn start() -> EtcdCluster {
        EtcdCluster::start_in(scratch_dir(), 1, &[])
    }

    /// Starts `size` members with their data in `directory` and the extra `flags`, and waits until all serve requests.
    pub(crate) fn start_in(directory: TempDir, size: usize, flags: &[String]) -> EtcdCluster {
        let mut cluster = GatehouseCluster::prepare_in(directory, size, &["--bcrypt-cost=4"]);
        for member in &mut cluster.members {
            member.program = etcd;
            member.flags.extend_from_slice(flags);
            member.start();
        }
        cluster.members.iter_mut().for_each(wait_until_serving);
        EtcdCluster(cluster)
    }

    /// Returns the client address (`host:port`) of the first member.
    pub(crate) fn address(&self) -> String {
        self.0.members[0].address()
    }

    /// Returns the client address (`host:port`) of every member.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.0
            .members
            .iter()
            .map(GatehouseMember::address)
            .collect()
    }

    /// Returns the process ids of the members.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.0.members.iter().map(GatehouseMember::pid).collect()
    }

    /// Returns the data directory of the first member.
    pub(crate) fn data_dir(&self) -> PathBuf {
        self.0.members[0].data_dir.clone()
    }

    /// Stops the first member with SIGTERM and starts it again. Returns the time at which the new process was spawned.
    pub(crate) fn restart(&mut self) -> Instant {
        let member = &mut self.0.members[0];
        member.terminate();
        let start = Instant::now();
        member.start();
        start
    }
}

/// Waits until the server, which may be etcd or Gatehouse, responds to a linearizable read.
pub(crate) fn wait_until_serving(member: &mut GatehouseMember) {
    eventually("the member to serve requests", || {
        member.assert_running();
        let answer = block_on(GrpcTestClient::anonymous(&member.address()).get("any"));
        // gRPC code 3 (`InvalidArgument`) means that the server is up, but requires a login.
        grpc_error(answer)
            .is_none_or(|(code, _)| code == 3)
            .then_some(())
    });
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
