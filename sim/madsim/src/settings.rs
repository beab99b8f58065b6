//! The default configuration of simulated members, and client connections to them.

use gatehouse::config::{
    COMPARISONS, Config, Member, SNAPSHOT_COUNT, SNAPSHOT_PART_BYTES, TOKEN_LIMITS, TOKEN_TTL,
    WATCH_RULES,
};
use gatehouse::platform::{Channel, ChannelOptions, ClientTls, Keepalive};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// Port on which members listen for clients.
pub const CLIENT_PORT: u16 = 2379;

/// Port on which members listen for peers.
pub const PEER_PORT: u16 = 2380;

/// Keepalive interval of this crate's channels, which is also their keepalive timeout. A client therefore detects a
/// network partition within twice this time. The server's side of the broken connection is cleaned up too.
pub const KEEPALIVE: Duration = Duration::from_secs(1);

/// The bcrypt cost that simulated members use. It is the lowest cost that bcrypt allows.
///
/// The low cost hides no race conditions. Races depend on the virtual time that a password check takes, and not on its
/// real CPU time.
pub(crate) const BCRYPT_COST: u32 = 4;

/// Number of concurrent password checks on one member, as on a machine with two free cores.
pub(crate) const PASSWORD_WORKERS: usize = 2;

/// etcd's default for `--max-txn-ops`.
const TXN_OPS_MAX: usize = 128;

/// etcd's default for `--max-request-bytes`.
const REQUEST_BYTES_MAX: usize = 1_572_864;

/// Returns the server configuration of the simulated member with the number `member` and the IP address `address`. The
/// number is also used as the member ID.
///
/// `created` lists the addresses of the cluster's initial members, which are numbered from 1. A member with any other
/// number is configured to join the existing cluster.
pub fn settings((member, address): (u64, IpAddr), created: &[IpAddr]) -> Config {
    let created = (1..).zip(created.iter().copied());
    let joins = created.clone().all(|(id, _)| id != member);
    let own = joins.then_some((member, address));
    let members = created.chain(own).map(|(id, address)| Member {
        id,
        name: format!("n{id}"),
        peer_address: SocketAddr::new(address, PEER_PORT).to_string(),
    });
    Config {
        joins,
        cluster_id: if joins { 0 } else { 1 },
        name: format!("n{member}"),
        // Gatehouse's own simulator needs no client URLs. `Cluster` adds them.
        advertise_client: Vec::new(),
        member_id: if joins { 0 } else { member },
        members: members.collect(),
        listen_client: vec![SocketAddr::new(address, CLIENT_PORT)],
        listen_peer: vec![SocketAddr::new(address, PEER_PORT)],
        heartbeat: Duration::from_millis(100),
        election: Duration::from_secs(1),
        bcrypt_cost: BCRYPT_COST,
        password_workers: PASSWORD_WORKERS,
        token_ttl: TOKEN_TTL,
        token_limits: TOKEN_LIMITS,
        max_txn_ops: TXN_OPS_MAX,
        max_request_bytes: REQUEST_BYTES_MAX,
        certificate_names: false,
        watch: WATCH_RULES,
        snapshot_count: SNAPSHOT_COUNT,
        quota_bytes: u64::MAX,
        snapshot_part_bytes: SNAPSHOT_PART_BYTES,
        comparisons: COMPARISONS,
    }
}

/// Returns a client channel to the first of `addresses` that accepts a connection, which a paused member does too. For
/// failover, use [`Members::channel`](crate::Members::channel).
///
/// # Panics
/// Panics if `addresses` is empty.
pub fn connect(addresses: &[IpAddr], tls: Option<ClientTls>) -> Channel {
    let addresses = addresses.iter().copied().map(client_address);
    Channel::to_any(addresses.collect(), channel_options(), tls)
}

pub(crate) fn channel_options() -> ChannelOptions {
    let keepalive = Keepalive {
        interval: KEEPALIVE,
        timeout: KEEPALIVE,
    };
    ChannelOptions {
        connect_timeout: KEEPALIVE,
        keepalive: Some(keepalive),
    }
}

pub(crate) fn client_address(address: IpAddr) -> String {
    SocketAddr::new(address, CLIENT_PORT).to_string()
}

pub(crate) fn client_url(address: IpAddr) -> String {
    format!("http://{}", client_address(address))
}
