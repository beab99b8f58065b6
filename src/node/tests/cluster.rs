//! Test harness: a simulated cluster with fault injection, and an observer that checks that all members apply the same
//! entries.

use crate::config::{Age, COMPARISONS, Config, Member as ConfigMember, Retention, TOKEN_TTL};
use crate::node::{Compaction, Member, MemberError, Node, NodeError, Outcome, View};
use crate::observer::{Observed, Observer};
use crate::platform::{Clock, Disk, ServeOptions, SimDisk, Watched, bind, serve, watched};
use crate::state::{Caller, Command, Op, Put, Range, RawRange, Version};
use bytes::Bytes;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

pub(super) const HEARTBEAT: Duration = Duration::from_millis(100);
/// Truncation threshold, low enough that a briefly absent member needs a snapshot.
pub(super) const SNAPSHOT_COUNT: u64 = 40;
pub(super) const ELECTION: Duration = Duration::from_secs(1);

/// Maximum time that a healthy or healed cluster may take for any operation.
pub(super) const PATIENCE: Duration = Duration::from_secs(15);

/// Runs `story` in a simulation whose network drops the fraction `loss` of all packets.
pub(super) fn simulate<T, F, Fut>(seed: u64, loss: f64, story: F) -> T
where
    T: Send + 'static,
    F: FnOnce() -> Fut + Send + 'static,
    Fut: Future<Output = T> + Send + 'static,
{
    let mut config = madsim::Config::default();
    config.net.packet_loss_rate = loss;
    config.net.send_latency = Duration::from_millis(1)..Duration::from_millis(10);
    crate::platform::simulate(seed, config, None, story)
}

/// Observer shared by all members. It asserts that they reach the same state at each index and apply each request only
/// once.
#[derive(Default)]
pub(super) struct Witness(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    digests: BTreeMap<u64, u64>,
    indexes: BTreeMap<u64, u64>,
    installed: u64,
    may_differ: bool,
}

impl Witness {
    /// Returns the number of snapshots installed so far.
    pub(super) fn installed(&self) -> u64 {
        self.0.lock().unwrap().installed
    }

    /// Disables the digest assertion, for tests that corrupt a member on purpose.
    pub(super) fn let_members_differ(&self) {
        self.0.lock().unwrap().may_differ = true;
    }

    /// Returns the log index at which the request was applied.
    pub(super) fn applied_at(&self, request_id: u64) -> Option<u64> {
        self.0.lock().unwrap().indexes.get(&request_id).copied()
    }
}

impl Observer for Witness {
    fn observe(&self, event: Observed<'_>) {
        if let Observed::Compared { index, equal } = event {
            assert!(equal, "what is derived at index {index} is stale");
        }
        if let Observed::Installed { meta } = event {
            let mut seen = self.0.lock().unwrap();
            seen.installed += 1;
            let index = meta.applied_index;
            let digest = seen.digests.get(&index);
            assert_eq!(digest, Some(&meta.digest), "the snapshot of index {index}");
        }
        if let Observed::Applied {
            command,
            applied,
            meta,
            ..
        } = event
        {
            let mut seen = self.0.lock().unwrap();
            let index = applied.index;
            let digest = *seen.digests.entry(index).or_insert(meta.digest);
            let agree = digest == meta.digest || seen.may_differ;
            assert!(agree, "members disagree about entry {index}");
            if let Some(command) = command {
                let at = *seen.indexes.entry(command.request_id).or_insert(index);
                assert_eq!(
                    at, index,
                    "request {} was applied twice",
                    command.request_id
                );
            }
        }
    }
}

/// Handles and exit error of a member's current run. Reset on every crash.
#[derive(Default)]
pub(super) struct Life {
    pub(super) node: Option<Node>,
    pub(super) compaction: Option<Compaction>,
    /// Whether the member has passed its startup corruption check and would serve clients.
    pub(super) sound: Option<Watched<bool>>,
    pub(super) failure: Option<MemberError>,
}

pub(super) struct TestMember {
    pub(super) disk: SimDisk,
    pub(super) machine: NodeHandle,
    life: Arc<Mutex<Life>>,
    age: Arc<Mutex<Age>>,
}

pub(super) struct Cluster {
    pub(super) members: Vec<TestMember>,
    pub(super) witness: Arc<Witness>,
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
        ..Config::of_test(id, members.collect())
    }
}

impl Cluster {
    pub(super) fn start(size: u64, seed: u64) -> Cluster {
        Cluster::start_with(size, seed, TOKEN_TTL, SNAPSHOT_COUNT)
    }

    /// Starts a cluster whose tokens live for `token_ttl` and whose logs are truncated after `snapshot_count` entries.
    pub(super) fn start_with(
        size: u64,
        seed: u64,
        token_ttl: Duration,
        snapshot_count: u64,
    ) -> Cluster {
        Cluster::start_as(size, seed, |config| Config {
            token_ttl,
            snapshot_count,
            ..config
        })
    }

    /// Starts a cluster, passing each member's default configuration through `how`.
    pub(super) fn start_as(size: u64, seed: u64, how: impl Fn(Config) -> Config) -> Cluster {
        let witness = Arc::new(Witness::default());
        let members = (1..=size).map(|id| boot(id, how(config(id, size)), seed, &witness));
        Cluster {
            members: members.collect(),
            witness,
        }
    }

    /// Starts a cluster whose members advertise `version` and expect peers of other versions.
    pub(super) fn start_at(version: Version, size: u64, seed: u64) -> Cluster {
        let cluster = Cluster::start(size, seed);
        cluster.ids().for_each(|id| cluster.install(id, version));
        cluster
    }

    /// Makes member `id` advertise `version` from its next boot on.
    pub(super) fn install(&self, id: u64, version: Version) {
        *self.member(id).age.lock().unwrap() = Age {
            version,
            beside_others: true,
        };
    }

    /// Starts automatic compaction with `retention` on the running member `id`.
    pub(super) fn compact(&self, id: u64, retention: Retention) {
        let compaction = self.member(id).life.lock().unwrap().compaction.clone();
        tokio::spawn(compaction.unwrap().run(retention));
    }

    /// Boots a joining member with the next free id, and returns that id. The member must already have been added to
    /// the cluster, and it fetches its ids from its peers.
    pub(super) fn join(&mut self, seed: u64) -> u64 {
        let id = self.members.len() as u64 + 1;
        let config = Config {
            joins: true,
            cluster_id: 0,
            member_id: 0,
            ..config(id, id)
        };
        self.members.push(boot(id, config, seed, &self.witness));
        id
    }

    fn member(&self, id: u64) -> &TestMember {
        &self.members[usize::try_from(id).unwrap() - 1]
    }

    pub(super) fn ids(&self) -> std::ops::RangeInclusive<u64> {
        1..=self.members.len() as u64
    }

    /// Waits until member `id` is running and returns its handle.
    pub(super) async fn node(&self, id: u64) -> Node {
        let patience = Instant::now() + PATIENCE;
        loop {
            assert!(
                Instant::now() < patience,
                "member {id} is down: {:?}",
                self.failure(id)
            );
            if let Some(node) = self.member(id).life.lock().unwrap().node.clone() {
                return node;
            }
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Waits until member `id` would serve clients.
    pub(super) async fn serves(&self, id: u64) {
        self.node(id).await;
        let sound = self.member(id).life.lock().unwrap().sound.clone();
        let sound = sound.unwrap();
        let sound = sound.wait_for(|sound| *sound);
        let sound = tokio::time::timeout(PATIENCE, sound).await;
        assert!(sound.unwrap().is_some(), "{:?}", self.failure(id));
    }

    /// Returns the error with which member `id` stopped, if any.
    pub(super) fn failure(&self, id: u64) -> Option<String> {
        self.member(id)
            .life
            .lock()
            .unwrap()
            .failure
            .as_ref()
            .map(ToString::to_string)
    }

    /// Waits until all members in `of` agree on a leader among them, and returns its id.
    pub(super) async fn leader_among(&self, of: &[u64]) -> u64 {
        let patience = Instant::now() + PATIENCE;
        loop {
            let mut leaders = Vec::new();
            for id in of {
                leaders.push(self.node(*id).await.status().leader);
            }
            if leaders[0] != 0
                && of.contains(&leaders[0])
                && leaders.iter().all(|l| *l == leaders[0])
            {
                return leaders[0];
            }
            assert!(Instant::now() < patience, "no leader among {of:?}");
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub(super) async fn leader(&self) -> u64 {
        self.leader_among(&self.ids().collect::<Vec<_>>()).await
    }

    /// Cuts the power of member `id`, which may lose its unsynced writes.
    pub(super) fn crash(&self, id: u64) {
        let member = self.member(id);
        member.disk.crash();
        *member.life.lock().unwrap() = Life::default();
        Handle::current().kill(member.machine.id());
    }

    pub(super) fn restart(&self, id: u64) {
        Handle::current().restart(self.member(id).machine.id());
    }

    pub(super) fn cut_off(&self, id: u64) {
        NetSim::current().clog_node(self.member(id).machine.id());
    }

    pub(super) fn heal(&self, id: u64) {
        NetSim::current().unclog_node(self.member(id).machine.id());
    }

    /// Blocks all traffic to member `id`. Its outgoing traffic still arrives.
    pub(super) fn deafen(&self, id: u64) {
        for other in self.ids().filter(|other| *other != id) {
            NetSim::current().clog_link(
                self.member(other).machine.id(),
                self.member(id).machine.id(),
            );
        }
    }

    pub(super) fn hear(&self, id: u64) {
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

    /// Waits until all members have applied their whole logs and have equal states. Returns the applied index.
    pub(super) async fn converge(&self) -> u64 {
        let patience = Instant::now() + PATIENCE;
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
                Instant::now() < patience,
                "the members do not converge: {metas:?}"
            );
            sleep(Duration::from_millis(20)).await;
        }
    }
}

fn boot(id: u64, config: Config, seed: u64, witness: &Arc<Witness>) -> TestMember {
    let disk = SimDisk::new(seed * 100 + id);
    let life = Arc::new(Mutex::new(Life::default()));
    let age = Arc::new(Mutex::new(Age::default()));
    let machine = {
        let (disk, life, witness) = (disk.clone(), Arc::clone(&life), Arc::clone(witness));
        let age = Arc::clone(&age);
        let init = move || {
            live(
                Arc::clone(&age),
                config.clone(),
                disk.clone(),
                Arc::clone(&life),
                Arc::clone(&witness),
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
        life,
        age,
    }
}

async fn live(
    age: Arc<Mutex<Age>>,
    config: Config,
    disk: SimDisk,
    life: Arc<Mutex<Life>>,
    witness: Arc<Witness>,
) {
    let listener = bind(config.listen_peer[0]).await.unwrap();
    let (_stop, stopped) = watch::channel(false);
    let disk = Disk::simulated(disk);
    let comparisons = config.comparisons;
    let how = (*age.lock().unwrap(), false);
    let failure = match Member::start_as(
        how,
        config,
        disk,
        Clock::system(),
        witness,
        None,
        stopped.clone(),
    )
    .await
    {
        Ok(member) => {
            let router = tonic::service::Routes::new(member.peers.into_server()).into_axum_router();
            let options = ServeOptions {
                keepalive: Some(crate::node::PEER_KEEPALIVE),
                ..ServeOptions::default()
            };
            tokio::spawn(serve(listener, router, options, stopped));
            let (sound, known_sound) = watched(!comparisons.at_start);
            if comparisons != COMPARISONS {
                tokio::spawn(member.comparison.run(sound));
            }
            life.lock().unwrap().sound = Some(known_sound);
            life.lock().unwrap().compaction = Some(member.compaction);
            life.lock().unwrap().node = Some(member.node);
            member.task.await.unwrap().err()
        }
        Err(failure) => Some(failure),
    };
    life.lock().unwrap().failure = failure;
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

pub(super) async fn write(node: &Node, key: &str, value: &str) -> Result<Outcome, NodeError> {
    node.propose(
        put(node, key, value),
        Instant::now() + Duration::from_secs(7),
    )
    .await
}

/// Returns the value of `key` in the node's current view.
pub(super) fn read(node: &Node, key: &str) -> Option<Bytes> {
    read_in(&node.view(), key)
}

/// Returns the value of `key` in `view`.
pub(super) fn read_in(view: &View, key: &str) -> Option<Bytes> {
    let range = Range {
        range: RawRange {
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
