//! A running simulated cluster, and the faults that a test can inject into it.

use crate::cluster::Cluster;
use crate::failover::Failover;
use crate::machine::{Machine, MachineRunState};
use crate::settings::{client_address, client_url, connect};
use crate::syscall_shim;
use gatehouse::observer::{ObservedEvent, Observer};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, Clock, Disk, SimClock, SimDisk, with_deadline};
use gatehouse::server::{MemberDependencies, MemberTlsConfig, run};
use madsim::net::NetSim;
use madsim::runtime::Handle;
use pb::auth_client::AuthClient;
use pb::cluster_client::ClusterClient;
use pb::kv_client::KvClient;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tonic::Status;
use tonic::body::Body;
use tower::ServiceExt as _;
use tower::util::BoxCloneSyncService;

/// A type-erased gRPC channel to the members, for client libraries that do not depend on this crate. The `etcd-client`
/// crate accepts it as `Channel::Custom`.
pub type AnyChannel =
    BoxCloneSyncService<http::Request<Body>, http::Response<Body>, tower::BoxError>;

/// Last octet of the IP address of the node that sets up the cluster and enables auth.
const ADMIN_LAST_OCTET: u8 = 254;

/// Timeout of each call that sets up the cluster, such as the call that enables auth. These calls may have to wait
/// while the cluster elects its first leader.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to wait before retrying a failed call during the setup of the cluster.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Shared record of the current raft leader, as `(term, member number)`. The record names the member that most recently
/// became the leader. It is `None` if that member has since stepped down.
#[derive(Clone, Default)]
struct RaftLeaderTracker(Arc<Mutex<Option<(u64, u64)>>>);

impl RaftLeaderTracker {
    fn known(&self) -> MutexGuard<'_, Option<(u64, u64)>> {
        // Every update is a single assignment, so the value behind a poisoned lock is still valid.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Observer that is notified when one member gains or loses the raft leadership. It updates the record of the current
/// leader, which all members share.
struct RaftLeaderObserver {
    member: u64,
    leader: RaftLeaderTracker,
}

impl Observer for RaftLeaderObserver {
    fn observe(&self, event: ObservedEvent<'_>) {
        let ObservedEvent::Role { term, leader } = event else {
            return;
        };
        let mut known = self.leader.known();
        if leader && known.is_none_or(|(newest, _)| term >= newest) {
            *known = Some((term, self.member));
        } else if !leader && known.is_some_and(|(_, leader_id)| leader_id == self.member) {
            *known = None;
        }
    }
}

/// A running simulated cluster. Members are numbered from 1, and every method that takes a member's number panics if
/// there is no such member.
pub struct Members {
    machines: Vec<Machine>,
    addresses: Vec<IpAddr>,
    net: Arc<NetSim>,
    leader: RaftLeaderTracker,
}

impl Cluster {
    /// Boots all members, each on its own madsim node, and returns once the cluster serves clients.
    pub async fn start(self, handle: &Handle) -> Members {
        syscall_shim::install();
        let leader = RaftLeaderTracker::default();
        let numbered_addresses = (1..).zip(self.addresses());
        let machines = numbered_addresses
            .map(|numbered_address| boot(&self, handle, numbered_address, &leader));
        let members = Members {
            machines: machines.collect(),
            addresses: self.addresses(),
            net: NetSim::current(),
            leader,
        };
        let administrator = handle
            .create_node()
            .name("etcd-administrator")
            .ip(self.address(ADMIN_LAST_OCTET))
            .build();
        let channels = members.addresses.iter();
        let channels: Vec<Channel> = channels.map(|address| connect(&[*address], None)).collect();
        let prepared = administrator.spawn(async move {
            wait_for_client_urls(&channels).await;
            prepare(channels, self.root).await;
        });
        // The task cannot be cancelled, because its node is killed only afterwards.
        let _ = prepared.await;
        handle.kill(administrator.id());
        members
    }
}

impl Members {
    /// Returns the members' client URLs, as MemberList reports them.
    pub fn endpoints(&self) -> Vec<String> {
        self.addresses.iter().copied().map(client_url).collect()
    }

    /// Returns a gRPC channel that uses one member at a time, starting with one that depends on the seed.
    ///
    /// The channel moves to the next member that responds and has a leader when the connection breaks, when a call
    /// fails with `Unavailable`, `DeadlineExceeded` or `Unknown`, or when the caller drops an unfinished call. It never
    /// resends a call, so a write that fails in one of these ways may or may not have been applied.
    ///
    /// Create a separate channel for each madsim node that acts as a client. The reason is that a channel's connections
    /// belong to the node on which the channel is first used. That node must have an IP address.
    pub fn channel(&self) -> AnyChannel {
        let failover = Failover::default();
        for address in &self.addresses {
            failover.insert(client_address(*address));
        }
        let service = tower::service_fn(move |request| failover.clone().send(request));
        AnyChannel::new(service.map_err(Into::into))
    }

    /// Returns a channel that connects only to `member`.
    pub fn channel_to(&self, member: u64) -> AnyChannel {
        boxed(self.tonic_channel_to(member))
    }

    /// Returns a channel to `member` for clients generated by tonic, such as those in [`crate::pb`].
    pub fn tonic_channel_to(&self, member: u64) -> Channel {
        connect(&[self.address(member)], None)
    }

    /// Returns the IP address of `member`.
    pub fn address(&self, member: u64) -> IpAddr {
        let _ = self.machine_of(member);
        let mut addresses = (1..).zip(&self.addresses);
        let own = addresses.find(|(id, _)| *id == member);
        *own.expect("every member that has a machine also has an address")
            .1
    }

    /// Returns the member number of the current raft leader, or `None` if no member reports that it is the leader.
    pub fn leader(&self) -> Option<u64> {
        self.leader.known().map(|(_, member)| member)
    }

    /// Returns the machine of `member`, which gives access to its disk and clock.
    pub fn machine_of(&self, member: u64) -> &Machine {
        let index = member
            .checked_sub(1)
            .and_then(|at| usize::try_from(at).ok());
        let machine = index.and_then(|index| self.machines.get(index));
        let size = self.machines.len();
        machine.unwrap_or_else(|| {
            panic!("there is no member {member}: members are numbered 1 to {size}")
        })
    }

    /// Cuts a member's power. Data that was not synced may be lost or torn. Does nothing if the member is already down.
    pub fn kill(&self, member: u64) {
        let machine = self.machine_of(member);
        if machine.condition() == MachineRunState::Down {
            return;
        }
        machine.cut_power();
        let mut known = self.leader.known();
        if known.is_some_and(|(_, leader_id)| leader_id == member) {
            *known = None;
        }
    }

    /// Restarts a member from the data on its disk. Cuts its power first if it is still running.
    pub fn restart(&self, member: u64) {
        self.kill(member);
        self.machine_of(member).start();
    }

    /// Pauses a member. Does nothing unless the member is up.
    pub fn pause(&self, member: u64) {
        self.machine_of(member).pause();
    }

    /// Resumes a paused member.
    pub fn resume(&self, member: u64) {
        self.machine_of(member).resume();
    }

    /// Cuts a member off from both its peers and all clients.
    pub fn isolate(&self, member: u64) {
        self.net.clog_node(self.machine_of(member).node());
    }

    /// Reconnects a member to its peers and clients after [`Members::isolate`].
    pub fn rejoin(&self, member: u64) {
        self.net.unclog_node(self.machine_of(member).node());
    }

    /// Blocks all traffic between two members, in both directions.
    pub fn cut(&self, one: u64, other: u64) {
        let (one, other) = (self.machine_of(one).node(), self.machine_of(other).node());
        self.net.clog_link(one, other);
        self.net.clog_link(other, one);
    }

    /// Unblocks the traffic between two members, which undoes [`Members::cut`]. Despite its name, this method does not
    /// change the cluster's membership.
    pub fn join(&self, one: u64, other: u64) {
        let (one, other) = (self.machine_of(one).node(), self.machine_of(other).node());
        self.net.unclog_link(one, other);
        self.net.unclog_link(other, one);
    }
}

fn boxed(channel: Channel) -> AnyChannel {
    let channel = channel.map_response(|response| response.map(Body::new));
    BoxCloneSyncService::new(channel.map_err(Into::into))
}

fn boot(
    cluster: &Cluster,
    handle: &Handle,
    (member, address): (u64, IpAddr),
    leader: &RaftLeaderTracker,
) -> Machine {
    let (disk, clock) = (SimDisk::new(madsim::rand::random()), SimClock::new());
    let config = cluster.settings((member, address));
    let leader = leader.clone();
    let (own_disk, own_clock) = (disk.clone(), clock.clone());
    let serve = move || {
        let parts = MemberDependencies {
            disk: Disk::simulated(own_disk.clone()),
            clock: Clock::simulated(own_clock.clone()),
            observer: Arc::new(RaftLeaderObserver {
                member,
                leader: leader.clone(),
            }),
            jwt: None,
            tls: MemberTlsConfig::default(),
        };
        let (config, disk) = (config.clone(), own_disk.clone());
        async move {
            // Members are never shut down gracefully. Keep the sender alive for as long as the member runs.
            let (_stop, stopped) = watch::channel(false);
            let result = run(config, parts, stopped).await;
            // A member is expected to stop when its disk fails. Any other error is a bug in the server, not in the
            // test.
            if let Err(error) = result
                && !disk.has_failed()
                && !disk.has_no_power()
                && !disk.is_rotten()
            {
                panic!(
                    "member n{member} of the simulated etcd cluster stopped unexpectedly: {error}"
                );
            }
        }
    };
    let name = format!("etcd-{member}");
    Machine::boot(handle, (name, address), (disk, clock), serve)
}

/// Waits until every member knows the client URLs of all members.
async fn wait_for_client_urls(channels: &[Channel]) {
    for channel in channels {
        retry_until_done(|| {
            with_deadline(
                CALL_TIMEOUT,
                pb::MemberListRequest::default(),
                |request| async {
                    let list = ClusterClient::new(channel.clone())
                        .member_list(request)
                        .await?;
                    let mut members = list.get_ref().members.iter();
                    if members.any(|member| member.client_ur_ls.is_empty()) {
                        return Err(Status::unavailable("a member is still starting"));
                    }
                    Ok(())
                },
            )
        })
        .await;
    }
}

/// Waits until the cluster has a leader. If `root` holds a password, this function then creates the user `root` with
/// that password and enables auth.
async fn prepare(channels: Vec<Channel>, root: Option<String>) {
    let mut channels = channels.iter().cycle().cloned();
    let mut next_channel = || channels.next().expect("a cluster has at least one member");
    let read = pb::RangeRequest {
        key: "\0".into(),
        ..pb::RangeRequest::default()
    };
    retry_until_done(|| {
        let channel = next_channel();
        with_deadline(CALL_TIMEOUT, read.clone(), |request| async {
            KvClient::new(channel).range(request).await
        })
    })
    .await;
    let Some(password) = root else { return };
    let root = || "root".to_owned();
    let user = pb::AuthUserAddRequest {
        name: root(),
        password,
        ..pb::AuthUserAddRequest::default()
    };
    retry_until_done(|| {
        let channel = next_channel();
        with_deadline(CALL_TIMEOUT, user.clone(), |request| async {
            AuthClient::new(channel).user_add(request).await
        })
    })
    .await;
    let grant = pb::AuthUserGrantRoleRequest {
        user: root(),
        role: root(),
    };
    retry_until_done(|| {
        let channel = next_channel();
        with_deadline(CALL_TIMEOUT, grant.clone(), |request| async {
            AuthClient::new(channel).user_grant_role(request).await
        })
    })
    .await;
    retry_until_done(|| {
        let channel = next_channel();
        with_deadline(CALL_TIMEOUT, pb::AuthEnableRequest {}, |request| async {
            AuthClient::new(channel).auth_enable(request).await
        })
    })
    .await;
}

/// Retries `call` until it succeeds. An error such as "already exists" also counts as success. Such an error shows that
/// an earlier attempt took effect, although the response to that attempt was lost.
async fn retry_until_done<T, F>(mut call: impl FnMut() -> F)
where
    F: Future<Output = Result<T, Status>>,
{
    while let Err(status) = call().await {
        let text = status.message();
        if text.contains("already exists") || text.contains("user name is empty") {
            return;
        }
        sleep(RETRY_BACKOFF).await;
    }
}
