//! Test cluster whose members reach each other through relays, while clients connect directly. It can run Gatehouse or
//! etcd, because both accept the same flags.

use super::relay::{NetworkLinkConfig, TcpRelay};
use crate::client::GrpcTestClient;
use crate::harness::{GatehouseCluster, GatehouseMember, WAIT_TIMEOUT};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions};
use std::process::Command;
use std::time::{Duration, Instant};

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
    cluster: GatehouseCluster,
    _relays: Vec<TcpRelay>,
}

impl SlowNetworkCluster {
    /// Starts the members without waiting for them to become ready. `program` returns the command that runs the server
    /// binary.
    pub(crate) fn start(
        program: fn() -> Command,
        setup: SlowNetworkClusterConfig,
    ) -> SlowNetworkCluster {
        let election = format!("--election-timeout={}", setup.election_ms);
        let heartbeat = format!("--heartbeat-interval={}", setup.election_ms / 10);
        let flags = [&election, &heartbeat, "--quota-backend-bytes=8000000000"];
        let mut cluster = GatehouseCluster::prepare(setup.members, &flags);
        let (mut relays, mut peers) = (Vec::new(), Vec::new());
        for member in &mut cluster.members {
            let relay = TcpRelay::start(member.peer_port, setup.link);
            (member.program, member.advertised_peer_port) = (program, relay.port);
            if setup.peer_tls {
                member.peer_scheme = "https";
                member.flags.extend([
                    format!("--peer-cert-file={CERTIFICATES}/member.crt"),
                    format!("--peer-key-file={CERTIFICATES}/member.key"),
                    format!("--peer-trusted-ca-file={CERTIFICATES}/ca.crt"),
                ]);
            }
            peers.push(format!("{}={}", member.name(), member.peer_url()));
            relays.push(relay);
        }
        for member in &mut cluster.members {
            member.set_initial_cluster("new", &peers.join(","));
            member.start();
        }
        SlowNetworkCluster {
            cluster,
            _relays: relays,
        }
    }

    pub(crate) fn members(&self) -> &[GatehouseMember] {
        &self.cluster.members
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
        Channel::new(self.members()[member].address(), options)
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
        for member in 0..self.members().len() {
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
