//! Test cluster whose members reach each other through relays, while clients connect directly. It can run Gatehouse or
//! etcd, because both accept the same flags.

use super::relay::{NetworkLinkConfig, TcpRelay};
use crate::client::GrpcTestClient;
use crate::harness::{WAIT_TIMEOUT, free_port};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions};
use std::fs::{self, File};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const CERTIFICATES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/testdata/tls");

/// Startup options of a `SlowNetworkCluster`.
#[derive(Clone, Copy)]
pub(crate) struct SlowNetworkClusterConfig {
    pub(crate) members: usize,
    pub(crate) link: NetworkLinkConfig,
    /// Election timeout in milliseconds. The heartbeat interval is a tenth of it.
    pub(crate) election_ms: u64,
    pub(crate) peer_tls: bool,
}

impl SlowNetworkClusterConfig {
    /// Returns the configuration of a three-member cluster whose network links have the latency and bandwidth in
    /// `link`. The members use the default timeouts and no TLS.
    pub(crate) fn with_link(link: NetworkLinkConfig) -> SlowNetworkClusterConfig {
        SlowNetworkClusterConfig {
            members: 3,
            link,
            election_ms: 1_000,
            peer_tls: false,
        }
    }
}

/// Running test cluster whose members reach each other through TCP relays that emulate slow network links. Dropping it
/// kills the members.
pub(crate) struct SlowNetworkCluster {
    /// Client address (`host:port`) of each member.
    addresses: Vec<String>,
    pub(crate) children: Vec<Child>,
    _relays: Vec<TcpRelay>,
    directory: TempDir,
}

impl SlowNetworkCluster {
    /// Starts the members without waiting for them to become ready. `program` returns the command that runs the server
    /// binary.
    pub(crate) fn start(
        program: fn() -> Command,
        setup: SlowNetworkClusterConfig,
    ) -> SlowNetworkCluster {
        let directory = TempDir::new().unwrap();
        let scheme = if setup.peer_tls { "https" } else { "http" };
        let url = |port: u16| format!("{scheme}://127.0.0.1:{port}");
        let ports: Vec<u16> = (0..setup.members).map(|_| free_port()).collect();
        let relays = ports.iter().map(|port| TcpRelay::start(*port, setup.link));
        let relays: Vec<TcpRelay> = relays.collect();
        let all = relays.iter().enumerate();
        let all: Vec<String> = all
            .map(|(at, relay)| format!("m{at}={}", url(relay.port)))
            .collect();
        let addresses = ports.iter().map(|_| format!("127.0.0.1:{}", free_port()));
        let addresses: Vec<String> = addresses.collect();
        let start_member = |at: usize| {
            let mut command = program();
            command.current_dir(directory.path()).args([
                format!("--name=m{at}"),
                format!("--data-dir=m{at}.data"),
                format!("--listen-client-urls=http://{}", addresses[at]),
                format!("--advertise-client-urls=http://{}", addresses[at]),
                format!("--listen-peer-urls={}", url(ports[at])),
                format!("--initial-advertise-peer-urls={}", url(relays[at].port)),
                format!("--initial-cluster={}", all.join(",")),
                format!("--election-timeout={}", setup.election_ms),
                format!("--heartbeat-interval={}", setup.election_ms / 10),
                "--quota-backend-bytes=8000000000".to_owned(),
            ]);
            if setup.peer_tls {
                command.args([
                    format!("--peer-cert-file={CERTIFICATES}/member.crt"),
                    format!("--peer-key-file={CERTIFICATES}/member.key"),
                    format!("--peer-trusted-ca-file={CERTIFICATES}/ca.crt"),
                ]);
            }
            let log = File::create(directory.path().join(format!("m{at}.log"))).unwrap();
            command.stdout(Stdio::null()).stderr(log).spawn().unwrap()
        };
        SlowNetworkCluster {
            children: (0..setup.members).map(start_member).collect(),
            addresses,
            _relays: relays,
            directory,
        }
    }

    pub(crate) fn client(&self, member: usize) -> GrpcTestClient {
        GrpcTestClient::from_channel(self.channel(member))
    }

    /// Opens a gRPC channel to the member with index `member`. The channel sends no keepalive pings, because etcd
    /// disconnects a client that keeps pinging during a long call.
    pub(crate) fn channel(&self, member: usize) -> Channel {
        let options = ChannelOptions {
            keepalive: None,
            ..ChannelOptions::default()
        };
        Channel::new(&self.addresses[member], options)
    }

    /// Waits until every member can serve a linearizable read, and returns the leader's position in the list of
    /// members. Returns `None` if that does not happen within [`WAIT_TIMEOUT`].
    pub(crate) async fn wait_for_leader(&self) -> Option<usize> {
        let start = Instant::now();
        while start.elapsed() < WAIT_TIMEOUT {
            if let Some(leader) = self.leader_if_all_serve().await {
                return Some(leader);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        None
    }

    async fn leader_if_all_serve(&self) -> Option<usize> {
        let mut leader = None;
        for member in 0..self.addresses.len() {
            let client = self.client(member);
            client.get("any").await.ok()?;
            let status = client.status(pb::StatusRequest {}).await.ok()?;
            if status.leader == status.header?.member_id {
                leader = Some(member);
            }
        }
        leader
    }
}

impl Drop for SlowNetworkCluster {
    fn drop(&mut self) {
        for (at, child) in self.children.iter_mut().enumerate() {
            // Errors are ignored because the process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
            if std::thread::panicking() {
                let log = fs::read_to_string(self.directory.path().join(format!("m{at}.log")));
                eprintln!("---- log of m{at}\n{}", log.unwrap_or_default());
            }
        }
    }
}
