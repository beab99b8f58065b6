//! Test harness: a simulated cluster with fault injection, and an observer that checks that all members apply the same
//! entries.

use crate::config::{
    AutoCompactionRetention, COMPARISONS, Config, Member as ConfigMember, RollingUpgradeConfig,
    TOKEN_TTL,
};
use crate::node::{
    AutoCompactor, MemberError, Node, NodeError, ProposalOutcome, ReadView, RunningMember,
    StartOptions, fetch_ids,
};
use crate::observer::{ObservedEvent, Observer};
use crate::platform::{
    Clock, Disk, ServeOptions, SimDisk, WatchChannelReceiver, bind, serve, watched,
};
use crate::state::{Caller, Command, KeyAndRangeEnd, Op, Put, Range, Version};
use bytes::Bytes;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

pub(super) const HEARTBEAT: Duration = Duration::from_millis(100);
/// Number of applied entries after which a test member truncates its log. The number is so low that a member needs a
/// snapshot after even a short absence.
pub(super) const SNAPSHOT_COUNT: u64 = 40;
pub(super) const ELECTION: Duration = Duration::from_secs(1);

/// Maximum time that a healthy or healed cluster may take for any operation.
pub(super) const TIMEOUT: Duration = Duration::from_secs(15);

/// Runs `test` in a simulation whose network drops the fraction `loss` of all packets.
pub(super) fn simulate<T, F, Fut>(seed: u64, loss: f64, test: F) -> T
where
    T: Send + 'static,
    F: FnOnce() -> Fut + Send + 'static,
    Fut: Future<Output = T> + Send + 'static,
{
    let mut config = madsim::Config::default();
    config.net.packet_loss_rate = loss;
    config.net.send_latency = Duration::from_millis(1)..Duration::from_millis(10);
    crate::platform::simulate(seed, config, None, test)
}

/// An observer that receives the events of all members of a test cluster. It asserts that all members have the same
/// state at each log index, and that each request is applied only once.
#[derive(Default)]
pub(super) struct MemberConsistencyObserver(Mutex<AppliedEntryHistory>);

#[derive(Default)]
struct AppliedEntryHistory {
    digests: BTreeMap<u64, u64>,
    indexes: BTreeMap<u64, u64>,
    installed: u64,
    may_differ: bool,
}

impl MemberConsistencyObserver {
    /// Returns the number of raft snapshots that the members have installed so far.
    pub(super) fn installed(&self) -> u64 {
        self.0.lock().unwrap().installed
    }

    /// Disables the assertion that all members have the same state digest, for tests that corrupt a member on purpose.
    pub(super) fn let_members_differ(&self) {
        self.0.lock().unwrap().may_differ = true;
    }

    /// Returns the log index at which the request was applied.
    pub(super) fn applied_at(&self, request_id: u64) -> Option<u64> {
        self.0.lock().unwrap().indexes.get(&request_id).copied()
    }
}

impl Observer for MemberConsistencyObserver {
    fn observe(&self, event: ObservedEvent<'_>) {
        if let ObservedEvent::Compared { index, equal } = event {
            assert!(equal, "derived state at index {index} is stale");
        }
        if let ObservedEvent::Installed { meta } = event {
            let mut history = self.0.lock().unwrap();
            history.installed += 1;
            let index = meta.applied_index;
            let digest = history.digests.get(&index);
            assert_eq!(
                digest,
                Some(&meta.digest),
                "digest of the snapshot at index {index}"
            );
        }
        if let ObservedEvent::Applied {
            command,
            applied,
            meta,
            ..
        } = event
        {
            let mut history = self.0.lock().unwrap();
            let index = applied.index;
            let digest = *history.digests.entry(index).or_insert(meta.digest);
            let agree = digest == meta.digest || history.may_differ;
            assert!(agree, "members disagree about entry {index}");
            if let Some(command) = command {
                let at = *history.indexes.entry(command.request_id).or_insert(index);
                assert_eq!(
                    at, index,
                    "request {} was applied twice",
                    command.request_id
                );
            }
        }
    }
}

/// State of one run of a test member: the handles to the running member, and the error with which it stopped, if any.
/// All fields are reset when the member crashes.
#[derive(Default)]
pub(super) struct TestMemberRunState {
    pub(super) node: Option<Node>,
    pub(super) compaction: Option<AutoCompactor>,
    /// Whether the member has passed the corruption check that runs at startup. A real server starts to serve clients
    /// only after that check.
    pub(super) verified: Option<WatchChannelReceiver<bool>>,
    pub(super) failure: Option<MemberError>,
}

pub(super) struct TestMember {
    pub(super) disk: SimDisk,
    pub(super) machine: NodeHandle,
    run_state: Arc<Mutex<TestMemberRunState>>,
    pub(super) start_options: Arc<Mutex<StartOptions>>,
    /// The configuration of the member's next start.
    pub(super) config: Arc<Mutex<Config>>,
}

pub(super) struct NodeTestCluster {
    pub(super) members: Vec<TestMember>,
    pub(super) observer: Arc<MemberConsistencyObserver>,
}

pub(super) fn config(id: u64, size: u64) -> Config {
    let members = (1..=size).map(|id| ConfigMember {
        id,
        name: format!("m{id}"),
        peer_address: format!("10.0.0.{id}:2380"),
    });
    Config {
        cluster_id: 77,
        listen_peer: vec![format!("10.0.0.{id}:2380").parse().unwrap()],
        heartbeat: HEARTBEAT,
        election: ELECTION,
        snapshot_count: SNAPSHOT_COUNT,
        snapshot_part_bytes: 256,
        ..Config::for_test(id, members.collect())
    }
}

impl NodeTestCluster {
    pub(super) fn start(size: u64, seed: u64) -> NodeTestCluster {
        NodeTestCluster::start_with(size, seed, TOKEN_TTL, SNAPSHOT_COUNT)
    }

    /// Starts a cluster in which auth tokens have the lifetime `token_ttl`, and in which each member truncates its log
    /// after `snapshot_count` entries.
    pub(super) fn start_with(
        size: u64,
        seed: u64,
        token_ttl: Duration,
        snapshot_count: u64,
    ) -> NodeTestCluster {
        NodeTestCluster::start_with_config(size, seed, |config| Config {
            token_ttl,
            snapshot_count,
            ..config
        })
    }

    /// Starts a cluster, passing each member's default configuration through `configure`.
    pub(super) fn start_with_config(
        size: u64,
        seed: u64,
        configure: impl Fn(Config) -> Config,
    ) -> NodeTestCluster {
        let observer = Arc::new(MemberConsistencyObserver::default());
        let members = (1..=size).map(|id| boot(id, configure(config(id, size)), seed, &observer));
        NodeTestCluster {
            members: members.collect(),
            observer,
        }
    }

    /// Starts a cluster in which every member advertises `version` as its Gatehouse version. The members are configured
    /// to allow peers that run a different version.
    pub(super) fn start_at_version(version: Version, size: u64, seed: u64) -> NodeTestCluster {
        let cluster = NodeTestCluster::start(size, seed);
        cluster
            .ids()
            .for_each(|id| cluster.set_version(id, version));
        cluster
    }

    /// Starts a cluster whose members use lease checkpoints.
    pub(super) fn start_with_checkpoints(size: u64, seed: u64) -> NodeTestCluster {
        let cluster = NodeTestCluster::start(size, seed);
        for member in &cluster.members {
            member.start_options.lock().unwrap().lease_checkpoints = true;
        }
        cluster
    }

    /// Makes member `id` report `version` as its Gatehouse version, starting with its next restart.
    pub(super) fn set_version(&self, id: u64, version: Version) {
        self.member(id).start_options.lock().unwrap().version_config = RollingUpgradeConfig {
            version,
            beside_others: true,
        };
    }

    /// Runs `task` on the machine of member `id`. Only from there can a call of its [`Node`] reach the peers.
    pub(super) async fn run_on<T: Send + 'static>(
        &self,
        id: u64,
        task: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let machine = Handle::current().get_node(self.member(id).machine.id());
        machine.unwrap().spawn(task).await.unwrap()
    }

    /// Starts automatic compaction with `retention` on the running member `id`.
    pub(super) fn start_auto_compaction(&self, id: u64, retention: AutoCompactionRetention) {
        let compaction = self.member(id).run_state.lock().unwrap().compaction.clone();
        tokio::spawn(compaction.unwrap().run(retention));
    }

    /// Starts a new member that joins the running cluster. The new member gets the next unused member id, which is
    /// returned. The caller must already have added a member with that id to the cluster. At startup, the new member
    /// fetches the cluster id and its own id from its peers.
    pub(super) fn join(&mut self, seed: u64) -> u64 {
        let id = self.members.len() as u64 + 1;
        let config = Config {
            joins: true,
            cluster_id: 0,
            member_id: 0,
            ..config(id, id)
        };
        self.members.push(boot(id, config, seed, &self.observer));
        id
    }

    /// Crashes member `id` and starts the only member of a new cluster at its address.
    pub(super) fn replace_with_other_cluster(&self, id: u64) {
        self.crash(id);
        self.observer.let_members_differ();
        let member = self.member(id);
        member.disk.wipe();
        *member.start_options.lock().unwrap() = StartOptions::default();
        let mut config = member.config.lock().unwrap();
        config.cluster_id += 1;
        config.members.retain(|member| member.id == id);
        drop(config);
        self.restart(id);
    }

    pub(super) fn member(&self, id: u64) -> &TestMember {
        &self.members[usize::try_from(id).unwrap() - 1]
    }

    pub(super) fn ids(&self) -> std::ops::RangeInclusive<u64> {
        1..=self.members.len() as u64
    }

    /// Waits until member `id` is running and returns its handle.
    pub(super) async fn node(&self, id: u64) -> Node {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            assert!(
                Instant::now() < deadline,
                "member {id} is down: {:?}",
                self.failure(id)
            );
            if let Some(node) = self.member(id).run_state.lock().unwrap().node.clone() {
                return node;
            }
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Waits until member `id` has reached the point at which a real server would start to serve clients.
    pub(super) async fn wait_until_serving(&self, id: u64) {
        self.node(id).await;
        let verified = self.member(id).run_state.lock().unwrap().verified.clone();
        let verified = verified.unwrap();
        let verified = verified.wait_for(|verified| *verified);
        let verified = tokio::time::timeout(TIMEOUT, verified).await;
        assert!(verified.unwrap().is_some(), "{:?}", self.failure(id));
    }

    /// Returns the error with which member `id` stopped, if any.
    pub(super) fn failure(&self, id: u64) -> Option<String> {
        self.member(id)
            .run_state
            .lock()
            .unwrap()
            .failure
            .as_ref()
            .map(ToString::to_string)
    }

    /// Waits until member `id` stops, and returns its error.
    pub(super) async fn wait_for_failure(&self, id: u64) -> String {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(failure) = self.failure(id) {
                return failure;
            }
            assert!(Instant::now() < deadline, "member {id} did not stop");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until all members in `ids` agree on a leader among them, and returns its id.
    pub(super) async fn leader_among(&self, ids: &[u64]) -> u64 {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let mut leaders = Vec::new();
            for id in ids {
                leaders.push(self.node(*id).await.status().leader);
            }
            if leaders[0] != 0
                && ids.contains(&leaders[0])
                && leaders.iter().all(|l| *l == leaders[0])
            {
                return leaders[0];
            }
            assert!(Instant::now() < deadline, "no leader among {ids:?}");
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub(super) async fn leader(&self) -> u64 {
        self.leader_among(&self.ids().collect::<Vec<_>>()).await
    }

    /// Cuts the power of member `id`. The member may lose the writes that it has not synced yet.
    pub(super) fn crash(&self, id: u64) {
        let member = self.member(id);
        member.disk.crash();
        *member.run_state.lock().unwrap() = TestMemberRunState::default();
        Handle::current().kill(member.machine.id());
    }

    pub(super) fn restart(&self, id: u64) {
        Handle::current().restart(self.member(id).machine.id());
    }

    pub(super) fn isolate(&self, id: u64) {
        NetSim::current().clog_node(self.member(id).machine.id());
    }

    pub(super) fn heal(&self, id: u64) {
        NetSim::current().unclog_node(self.member(id).machine.id());
    }

    /// Blocks all traffic to member `id`. Its outgoing traffic still arrives.
    pub(super) fn block_incoming(&self, id: u64) {
        for other in self.ids().filter(|other| *other != id) {
            NetSim::current().clog_link(
                self.member(other).machine.id(),
                self.member(id).machine.id(),
            );
        }
    }

    pub(super) fn unblock_incoming(&self, id: u64) {
        for other in self.ids().filter(|other| *other != id) {
            NetSim::current().unclog_link(
                self.member(other).machine.id(),
                self.member(id).machine.id(),
            );
        }
    }

    pub(super) fn pause(&self, id: u64) {
        Handle::current().pause(self.member(id).machine.id());
    }

    pub(super) fn resume(&self, id: u64) {
        Handle::current().resume(self.member(id).machine.id());
    }

    /// Waits until all members have applied their whole logs and have equal states. Returns their common applied index.
    pub(super) async fn converge(&self) -> u64 {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let mut metas = Vec::new();
            let mut caught_up = true;
            for id in self.ids() {
                let node = self.node(id).await;
                metas.push(node.view().state.meta());
                caught_up &= node.status().last_index == node.status().applied_index;
            }
            if caught_up && metas.iter().all(|meta| *meta == metas[0]) {
                return metas[0].applied_index;
            }
            assert!(
                Instant::now() < deadline,
                "the members do not converge: {metas:?}"
            );
            sleep(Duration::from_millis(20)).await;
        }
    }
}

fn boot(
    id: u64,
    config: Config,
    seed: u64,
    observer: &Arc<MemberConsistencyObserver>,
) -> TestMember {
    let disk = SimDisk::new(seed * 100 + id);
    let run_state = Arc::new(Mutex::new(TestMemberRunState::default()));
    let start_options = Arc::new(Mutex::new(StartOptions::default()));
    let config = Arc::new(Mutex::new(config));
    let machine = {
        let config = Arc::clone(&config);
        let (disk, run_state, observer) =
            (disk.clone(), Arc::clone(&run_state), Arc::clone(observer));
        let start_options = Arc::clone(&start_options);
        let init = move || {
            run_member(
                Arc::clone(&start_options),
                config.lock().unwrap().clone(),
                disk.clone(),
                Arc::clone(&run_state),
                Arc::clone(&observer),
            )
        };
        Handle::current()
            .create_node()
            .name(format!("m{id}"))
            .ip(format!("10.0.0.{id}").parse().unwrap())
            .init(init)
            .build()
    };
    TestMember {
        disk,
        machine,
        run_state,
        start_options,
        config,
    }
}

async fn run_member(
    start_options: Arc<Mutex<StartOptions>>,
    config: Config,
    disk: SimDisk,
    run_state: Arc<Mutex<TestMemberRunState>>,
    observer: Arc<MemberConsistencyObserver>,
) {
    let listener = bind(config.listen_peer[0]).await.unwrap();
    let (_stop, stopped) = watch::channel(false);
    let disk = Disk::simulated(disk);
    let comparisons = config.comparisons;
    let start_options = *start_options.lock().unwrap();
    let start = |config| {
        let (disk, observer, stopped) = (disk.clone(), Arc::clone(&observer), stopped.clone());
        RunningMember::start_as(
            start_options,
            config,
            disk,
            Clock::system(),
            observer,
            None,
            stopped,
        )
    };
    let started = async {
        match start(config.clone()).await {
            Err(MemberError::Blank) if config.joins => {
                let mut config = config.clone();
                fetch_ids(&mut config, start_options.version_config.version, None).await?;
                start(config).await
            }
            started => started,
        }
    };
    let failure = match started.await {
        Ok(member) => {
            let router = tonic::service::Routes::new(member.peers.into_server()).into_axum_router();
            let options = ServeOptions {
                keepalive: Some(crate::node::PEER_KEEPALIVE),
                ..ServeOptions::default()
            };
            tokio::spawn(serve(listener, router, options, stopped));
            let (verified, verified_receiver) = watched(!comparisons.at_start);
            if comparisons != COMPARISONS {
                tokio::spawn(member.comparison.run(verified));
            }
            run_state.lock().unwrap().verified = Some(verified_receiver);
            run_state.lock().unwrap().compaction = Some(member.compaction);
            run_state.lock().unwrap().node = Some(member.node);
            member.task.await.unwrap().err()
        }
        Err(failure) => Some(failure),
    };
    run_state.lock().unwrap().failure = failure;
    // Keep the machine running without its member until the test restarts it.
    std::future::pending::<()>().await;
}

pub(super) fn put(node: &Node, key: &str, value: &str) -> Command {
    Command {
        request_id: node.next_request_id(),
        caller: Caller::ANONYMOUS,
        op: Op::Put(Put {
            key: Bytes::copy_from_slice(key.as_bytes()),
            value: Bytes::copy_from_slice(value.as_bytes()),
            ..Put::default()
        }),
    }
}

pub(super) async fn write(
    node: &Node,
    key: &str,
    value: &str,
) -> Result<ProposalOutcome, NodeError> {
    node.propose(
        put(node, key, value),
        Instant::now() + Duration::from_secs(7),
    )
    .await
}

/// Returns the value of `key` in the node's latest applied state, without a ReadIndex request.
pub(super) fn read(node: &Node, key: &str) -> Option<Bytes> {
    read_in(&node.view(), key)
}

/// Returns the value of `key` in the state snapshot `view`.
pub(super) fn read_in(view: &ReadView, key: &str) -> Option<Bytes> {
    let range = Range {
        range: KeyAndRangeEnd {
            key: Bytes::copy_from_slice(key.as_bytes()),
            range_end: Bytes::new(),
        },
        ..Range::default()
    };
    let found = view
        .state
        .range(&Caller::ANONYMOUS, &range, &view.values)
        .unwrap();
    found.kvs.into_iter().next().map(|kv| kv.value)
}
