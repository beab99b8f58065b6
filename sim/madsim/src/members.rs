//! A running simulated cluster, and the faults that a test can inject into it.

use crate::admin::{Admin, hash};
use crate::cluster::Cluster;
use crate::failover::Failover;
use crate::machine::{Machine, MachineRunState};
use crate::progress::{ProgressObserver, SharedProgress};
use crate::settings::{channel_options, client_address, client_url, connect};
use crate::{call_log, flags, syscall_shim, timeline};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, Clock, Disk, SimClock, SimDisk, with_deadline};
use gatehouse::server::{MemberDependencies, MemberTlsConfig, run_with_wait_callback};
use gatehouse::state::Op;
use gatehouse_args::MemberFlags;
use madsim::net::NetSim;
use madsim::runtime::Handle;
use pb::cluster_client::ClusterClient;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tonic::body::Body;
use tower::ServiceExt as _;
use tower::util::BoxCloneSyncService;

/// A type-erased gRPC channel to the members, for client libraries that do not depend on this crate. The `etcd-client`
/// crate accepts it as `Channel::Custom`.
pub type AnyChannel =
    BoxCloneSyncService<http::Request<Body>, http::Response<Body>, tower::BoxError>;

/// Last octet of the IP address of the node that waits for the members to start.
const ADMIN_LAST_OCTET: u8 = 254;

/// Timeout of a call that checks whether a member has started.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between two such calls.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// A running simulated cluster. Members are numbered from 1, and every method that takes a member's number panics if
/// there is no such member.
///
/// The methods that change access wait for a quorum, and return once the working members have applied the change. They
/// panic if the cluster rejects it, for example because the user does not exist.
pub struct Members {
    machines: Vec<Machine>,
    addresses: Vec<IpAddr>,
    net: Arc<NetSim>,
    pub(crate) admin: Admin,
    /// Source of the fault schedules. madsim's own generator would change them with every edit of the service.
    fault_rng: Mutex<fastrand::Rng>,
}

impl Cluster {
    /// Boots all members, each on its own madsim node, and returns once the cluster serves clients.
    ///
    /// # Panics
    /// Panics if a user or role cannot be created, or if there is one without [`Cluster::auth`].
    pub async fn start(self, handle: &Handle) -> Members {
        syscall_shim::install();
        let (progress, flags, jwt_secret) = (
            SharedProgress::default(),
            self.member_flags(),
            madsim::rand::random(),
        );
        let machines = (1..).zip(self.addresses()).map(|member| {
            let config = self.settings(member, flags.config.clone());
            let flags = MemberFlags {
                config,
                ..flags.clone()
            };
            boot(handle, member, flags, jwt_secret, progress.clone())
        });
        let machines = machines.collect();
        let node = handle.create_node().name("etcd-administrator");
        let node = node.ip(self.address(ADMIN_LAST_OCTET)).build();
        // The task cannot be cancelled, because its node is killed only afterwards.
        let _ = node.spawn(wait_for_client_urls(self.addresses())).await;
        handle.kill(node.id());
        let admin = Admin {
            progress,
            max_request_bytes: flags.config.max_request_bytes,
        };
        admin.wait_for_quorum().await;
        for op in self.auth_setup() {
            admin.apply(op).await;
        }
        Members {
            machines,
            addresses: self.addresses(),
            net: NetSim::current(),
            admin,
            fault_rng: Mutex::new(fastrand::Rng::with_seed(handle.seed())),
        }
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
        let failover = Failover::new(channel_options(), true);
        for address in &self.addresses {
            failover.insert(client_address(*address));
        }
        let service = tower::service_fn(move |request| failover.clone().send(request));
        AnyChannel::new(service.map_err(Into::into))
    }

    /// Returns a channel that connects only to `member`.
    pub fn channel_to(&self, member: u64) -> AnyChannel {
        let (address, channel) = (
            client_address(self.address(member)),
            self.tonic_channel_to(member),
        );
        let service = tower::service_fn(move |request| {
            call_log::send(address.clone(), channel.clone(), request)
        });
        AnyChannel::new(service.map_err(Into::into))
    }

    /// Returns a channel to `member` for clients generated by tonic, such as those in [`crate::pb`]. A failing test
    /// does not list the calls of this channel, and [`Members::inject_faults`] reaches them only through the members.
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
        self.admin.progress.lock().leader.map(|(_, member)| member)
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
        self.admin.progress.lock().end_leadership(member);
        self.record("kill", member);
    }

    /// Restarts a member from the data on its disk. Cuts its power first if it is still running.
    pub fn restart(&self, member: u64) {
        self.kill(member);
        self.machine_of(member).start();
        self.record("restart", member);
    }

    /// Pauses a member. Does nothing unless the member is up.
    pub fn pause(&self, member: u64) {
        if self.machine_of(member).pause() {
            self.record("pause", member);
        }
    }

    /// Resumes a paused member.
    pub fn resume(&self, member: u64) {
        if self.machine_of(member).resume() {
            self.record("resume", member);
        }
    }

    /// Cuts a member off from both its peers and all clients.
    pub fn isolate(&self, member: u64) {
        self.net.clog_node(self.machine_of(member).node());
        self.record("isolate", member);
    }

    /// Reconnects a member to its peers and clients after [`Members::isolate`].
    pub fn rejoin(&self, member: u64) {
        self.net.unclog_node(self.machine_of(member).node());
        self.record("rejoin", member);
    }

    /// Blocks all traffic between two members, in both directions.
    pub fn cut(&self, one: u64, other: u64) {
        timeline::record_change(format!("cut the link between members {one} and {other}"));
        self.clog_link(one, other);
    }

    /// Unblocks the traffic between two members, which undoes [`Members::cut`]. Despite its name, this method does not
    /// change the cluster's membership.
    pub fn join(&self, one: u64, other: u64) {
        timeline::record_change(format!(
            "restore the link between members {one} and {other}"
        ));
        let (one, other) = (self.machine_of(one).node(), self.machine_of(other).node());
        self.net.unclog_link(one, other);
        self.net.unclog_link(other, one);
    }

    /// Gives `user` the `role`.
    pub async fn grant_role(&self, user: &str, role: &str) {
        self.admin
            .apply(Op::UserGrantRole(user.into(), role.into()))
            .await;
    }

    /// Takes `role` from `user`.
    pub async fn revoke_role(&self, user: &str, role: &str) {
        self.admin
            .apply(Op::UserRevokeRole(user.into(), role.into()))
            .await;
    }

    /// Sets the password of `user`, which invalidates the user's tokens.
    pub async fn change_password(&self, user: &str, password: &str) {
        self.admin
            .apply(Op::UserChangePassword(user.into(), hash(password)))
            .await;
    }

    /// Expires all simple tokens, as a restart of etcd does. Open watches continue, and JWTs stay valid.
    pub async fn expire_tokens(&self) {
        self.admin.expire_tokens().await;
    }

    pub(crate) fn numbers(&self) -> RangeInclusive<u64> {
        1..=self.machines.len() as u64
    }

    /// Returns the generator for the next schedule of faults.
    pub(crate) fn fault_rng(&self) -> fastrand::Rng {
        self.fault_rng
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .fork()
    }

    pub(crate) fn cut_from_peers(&self, member: u64) {
        let peers = self.numbers().filter(|peer| *peer != member);
        peers.for_each(|peer| self.clog_link(member, peer));
        self.record("cut the peer links of", member);
    }

    /// Ends all crashes, pauses and partitions.
    pub(crate) fn heal(&self) {
        for (member, machine) in (1..).zip(&self.machines) {
            machine.resume();
            if self.admin.progress.lock().has_stopped(member) {
                self.kill(member);
            }
            if machine.condition() == MachineRunState::Down {
                machine.start();
            }
            self.net.unclog_node(machine.node());
            for peer in &self.machines {
                self.net.unclog_link(machine.node(), peer.node());
            }
        }
    }

    fn clog_link(&self, one: u64, other: u64) {
        let (one, other) = (self.machine_of(one).node(), self.machine_of(other).node());
        self.net.clog_link(one, other);
        self.net.clog_link(other, one);
    }

    fn record(&self, fault: &str, member: u64) {
        timeline::record_change(format!(
            "{fault} member {member} ({})",
            self.address(member)
        ));
    }
}

fn boot(
    handle: &Handle,
    (member, address): (u64, IpAddr),
    flags: MemberFlags,
    jwt_secret: [u8; 32],
    progress: SharedProgress,
) -> Machine {
    let (disk, clock) = (SimDisk::new(madsim::rand::random()), SimClock::new());
    let (own_disk, own_clock) = (disk.clone(), clock.clone());
    let serve = move || {
        let node = Arc::new(OnceLock::new());
        progress.lock().nodes.insert(member, Arc::downgrade(&node));
        let parts = MemberDependencies {
            disk: Disk::simulated(own_disk.clone()),
            clock: Clock::simulated(own_clock.clone()),
            observer: Arc::new(ProgressObserver {
                member,
                progress: progress.clone(),
            }),
            jwt: flags::jwt(&flags, &jwt_secret),
            tls: MemberTlsConfig::default(),
        };
        let (config, extras, disk) = (flags.config.clone(), flags.extras.clone(), own_disk.clone());
        async move {
            let _node = node;
            // Members are never shut down gracefully. Keep the sender alive for as long as the member runs.
            let (_stop, stopped) = watch::channel(false);
            let result =
                run_with_wait_callback(config, extras, parts, stopped, None, &|_| ()).await;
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
async fn wait_for_client_urls(addresses: Vec<IpAddr>) {
    for address in addresses {
        let client = ClusterClient::new(connect(&[address], None));
        loop {
            let list = with_deadline(
                CALL_TIMEOUT,
                pb::MemberListRequest::default(),
                |request| async { client.clone().member_list(request).await },
            );
            let has_urls = |member: &pb::Member| !member.client_ur_ls.is_empty();
            match list.await {
                Ok(list) if list.get_ref().members.iter().all(has_urls) => break,
                _ => sleep(RETRY_BACKOFF).await,
            }
        }
    }
}
