//! Starts the members of a local cluster, and offers the operations from which faults are built.

use super::cleaner::CleanerProcess;
use super::process::MemberProcess;
use super::relay::{ActiveLinkFaults, FaultInjectingPeerProxy, LinkFault};
use super::socket_owner::{SOCKET_TABLE, find_owner};
use crate::error::LiveError;
use crate::members::MemberEndpoint;
use gatehouse::platform::random_u64;
use rustix::process::Signal;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::{Arc, Weak};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};

/// Server flags that `--server-flag` must not set, because they decide where a member listens and stores its data.
pub(crate) const RESERVED_FLAGS: [&str; 9] = [
    "name",
    "data-dir",
    "wal-dir",
    "config-file",
    "listen-client-urls",
    "advertise-client-urls",
    "listen-peer-urls",
    "initial-advertise-peer-urls",
    "initial-cluster",
];

/// Server flags that make logins and leader elections fast, and keep the log short. `--server-flag` can override them.
const DEFAULT_FLAGS: [&str; 4] = [
    "--bcrypt-cost=4",
    "--heartbeat-interval=20",
    "--election-timeout=100",
    "--log-level=error",
];

/// Ports on which members may listen. They are below Linux's ephemeral ports, so that no outgoing connection can take
/// the port of a member that is down.
const MEMBER_PORTS: Range<u16> = 10_000..32_768;

/// Number of random ports that are tried before the search for a free one fails.
const PORT_ATTEMPTS: u32 = 1_000;

/// The server program and its settings, from `--server`, `--members` and `--server-flag`.
#[derive(Clone, Debug)]
pub(crate) struct ServerConfig {
    pub(crate) program: PathBuf,
    pub(crate) members: u64,
    pub(crate) extra_flags: Vec<String>,
}

/// Report on a member whose process exited although no fault killed it.
pub(crate) struct MemberExit {
    pub(crate) member: u64,
    pub(crate) status: ExitStatus,
    /// The last lines of the member's log.
    pub(crate) log: Vec<String>,
}

struct MemberAddresses {
    client: SocketAddr,
    peer: SocketAddr,
    /// Address of the TCP proxy (relay) that forwards to `peer` and injects network faults. The member advertises this
    /// address to its peers.
    relay: SocketAddr,
}

/// A cluster of server processes on loopback. Dropping it kills the processes and deletes their data.
pub(crate) struct LocalCluster {
    program: PathBuf,
    addresses: Vec<MemberAddresses>,
    processes: Arc<[MemberProcess]>,
    link_faults: watch::Sender<ActiveLinkFaults>,
    relays: JoinSet<()>,
}

impl LocalCluster {
    /// Starts the relay and all members. Does not wait until the members serve requests.
    pub(crate) async fn start(config: &ServerConfig) -> Result<LocalCluster, LiveError> {
        let failed = |what: &str, error| LiveError::Server(format!("cannot {what}: {error}"));
        File::open(SOCKET_TABLE).map_err(|error| failed(&format!("read {SOCKET_TABLE}"), error))?;
        let cleaner = CleanerProcess::start()
            .map_err(|error| failed("create a temporary directory", error))?;
        let cleaner = Arc::new(cleaner);
        let (addresses, listeners) = choose_addresses(config.members)
            .await
            .map_err(|error| failed("listen on 127.0.0.1", error))?;
        let processes = (0..addresses.len()).map(|index| {
            let mut flags = member_flags(index, &addresses, cleaner.directory());
            flags.extend(config.extra_flags.iter().map(OsString::from));
            let log = cleaner.directory().join(format!("n{}.log", index + 1));
            MemberProcess::new(&config.program, flags, log, Arc::clone(&cleaner))
        });
        let mut cluster = LocalCluster {
            program: config.program.clone(),
            processes: processes.collect(),
            addresses,
            link_faults: watch::Sender::default(),
            relays: JoinSet::new(),
        };
        for ((member, addresses), listener) in (1..).zip(&cluster.addresses).zip(listeners) {
            let (processes, port) = (Arc::downgrade(&cluster.processes), addresses.relay.port());
            let relay = FaultInjectingPeerProxy {
                member,
                address: addresses.peer,
                find_caller: Arc::new(move |source| find_caller(&processes, source, port)),
                faults: cluster.link_faults.subscribe(),
            };
            cluster.relays.spawn(relay.serve(listener));
            cluster.start_member(member)?;
        }
        Ok(cluster)
    }

    /// Returns the number of members. Members are numbered from 1.
    pub(crate) fn count(&self) -> u64 {
        self.addresses.len() as u64
    }

    pub(crate) fn endpoints(&self) -> Vec<MemberEndpoint> {
        let endpoint = |addresses: &MemberAddresses| MemberEndpoint {
            url: format!("http://{}", addresses.client),
            address: addresses.client.to_string(),
        };
        self.addresses.iter().map(endpoint).collect()
    }

    /// Starts a member with its existing data, unless it is running or has exited by itself.
    pub(crate) fn start_member(&self, member: u64) -> Result<(), LiveError> {
        self.processes[self.index_of(member)]
            .start()
            .map_err(|error| {
                LiveError::Server(format!("cannot run {}: {error}", self.program.display()))
            })
    }

    /// Kills a member with SIGKILL, and waits until it has exited.
    pub(crate) async fn kill(&self, member: u64) {
        let (processes, index) = (Arc::clone(&self.processes), self.index_of(member));
        let _ = spawn_blocking(move || processes[index].kill()).await;
    }

    /// Pauses a member with SIGSTOP.
    pub(crate) fn pause(&self, member: u64) {
        self.processes[self.index_of(member)].signal(Signal::STOP);
    }

    pub(crate) fn resume(&self, member: u64) {
        self.processes[self.index_of(member)].signal(Signal::CONT);
    }

    /// Starts a network fault. `number` identifies it for [`LocalCluster::remove_link_fault`].
    pub(crate) fn add_link_fault(&self, number: u64, fault: LinkFault) {
        self.link_faults
            .send_modify(|faults| drop(faults.insert(number, fault)));
    }

    /// Ends the network fault that was added with this `number`.
    pub(crate) fn remove_link_fault(&self, number: u64) {
        self.link_faults
            .send_modify(|faults| drop(faults.remove(&number)));
    }

    /// Ends all network faults, resumes all paused members and restarts all killed ones.
    pub(crate) fn heal(&self) -> Result<(), LiveError> {
        self.link_faults.send_modify(ActiveLinkFaults::clear);
        (1..=self.count()).try_for_each(|member| {
            self.resume(member);
            self.start_member(member)
        })
    }

    /// Returns the members that have exited by themselves.
    pub(crate) fn exited_members(&self) -> Vec<MemberExit> {
        let exit = |(member, process): (u64, &MemberProcess)| {
            Some(MemberExit {
                member,
                status: process.exit_status()?,
                log: process.log_tail(),
            })
        };
        (1..).zip(self.processes.iter()).filter_map(exit).collect()
    }

    /// Returns the last lines of a member's log.
    pub(crate) fn log_tail(&self, member: u64) -> Vec<String> {
        self.processes[self.index_of(member)].log_tail()
    }

    fn index_of(&self, member: u64) -> usize {
        usize::try_from(member.saturating_sub(1) % self.count()).unwrap_or_default()
    }
}

/// Returns the number of the member that has a connection from `source_port` to `relay_port`.
fn find_caller(
    processes: &Weak<[MemberProcess]>,
    source_port: u16,
    relay_port: u16,
) -> Option<u64> {
    let groups: Vec<_> = processes.upgrade()?.iter().map(MemberProcess::id).collect();
    find_owner(&groups, source_port, relay_port).map(|index| index as u64 + 1)
}

/// Chooses free ports for `count` members. Returns the addresses, and the relay's listener for each member.
async fn choose_addresses(count: u64) -> io::Result<(Vec<MemberAddresses>, Vec<TcpListener>)> {
    // The members' ports stay bound until all are chosen, so that none is chosen twice.
    let (mut addresses, mut relays, mut reserved) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..count {
        let (client, peer) = (bind_member_port().await?, bind_member_port().await?);
        let relay = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        addresses.push(MemberAddresses {
            client: client.local_addr()?,
            peer: peer.local_addr()?,
            relay: relay.local_addr()?,
        });
        relays.push(relay);
        reserved.extend([client, peer]);
    }
    Ok((addresses, relays))
}

async fn bind_member_port() -> io::Result<TcpListener> {
    let mut attempts = 1;
    loop {
        let offset = random_u64() % u64::from(MEMBER_PORTS.end - MEMBER_PORTS.start);
        let port = MEMBER_PORTS.start + u16::try_from(offset).unwrap_or_default();
        match TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await {
            Err(_) if attempts < PORT_ATTEMPTS => attempts += 1,
            bound => return bound,
        }
    }
}

/// Returns the command line of the member at `index` in `all`.
fn member_flags(index: usize, all: &[MemberAddresses], directory: &Path) -> Vec<OsString> {
    let (name, own) = (format!("n{}", index + 1), &all[index]);
    let peers = (1..).zip(all);
    let peers: Vec<String> = peers
        .map(|(member, addresses)| format!("n{member}=http://{}", addresses.relay))
        .collect();
    let mut data_dir = OsString::from("--data-dir=");
    data_dir.push(directory.join(&name));
    let mut flags = vec![data_dir];
    flags.extend(
        [
            format!("--name={name}"),
            format!("--listen-client-urls=http://{}", own.client),
            format!("--advertise-client-urls=http://{}", own.client),
            format!("--listen-peer-urls=http://{}", own.peer),
            format!("--initial-advertise-peer-urls=http://{}", own.relay),
            format!("--initial-cluster={}", peers.join(",")),
        ]
        .map(OsString::from),
    );
    flags.extend(DEFAULT_FLAGS.map(OsString::from));
    flags
}
