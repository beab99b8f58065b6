//! Test harness: a simulated cluster of three complete members, and a client on a separate machine.

use gatehouse::config::{
    COMPARISONS, Config, Member, OptionalMemberConfig, SNAPSHOT_COUNT, SNAPSHOT_PART_BYTES,
    TOKEN_LIMITS, TOKEN_TTL, WATCH_RULES, cluster_id,
};
use gatehouse::observer::{ObservedEvent, Observer};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::planted::{Bug, plant};
use gatehouse::platform::{Channel, ChannelOptions, Clock, Disk, SimDisk, with_deadline};
use gatehouse::server::{self, MemberDependencies};
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use pb::auth_client::AuthClient;
use pb::kv_client::KvClient;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tonic::{Request, Status};

const CLUSTER_TOKEN: &str = "cluster";

/// Time after which a test client gives up on a call. It is longer than the server's request timeout, so that the
/// client receives the server's timeout error instead of timing out itself.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);

/// Runs `test` against a simulated cluster of three members. If `bug` is set, that deliberately planted bug is switched
/// on in the members.
pub(super) fn simulate<T, F, Fut>(seed: u64, bug: Option<Bug>, test: F) -> T
where
    T: Send + 'static,
    F: FnOnce(TestCluster) -> Fut + Send + 'static,
    Fut: Future<Output = T> + Send + 'static,
{
    simulate_with(TOKEN_TTL, seed, bug, test)
}

/// Runs `test` against a simulated cluster of three members, in which simple tokens expire after being unused for
/// `token_ttl`.
pub(super) fn simulate_with<T, F, Fut>(
    token_ttl: Duration,
    seed: u64,
    bug: Option<Bug>,
    test: F,
) -> T
where
    T: Send + 'static,
    F: FnOnce(TestCluster) -> Fut + Send + 'static,
    Fut: Future<Output = T> + Send + 'static,
{
    let configure = move |config: &mut Config| config.token_ttl = token_ttl;
    simulate_configured(seed, configure, move |cluster| {
        plant(bug);
        test(cluster)
    })
}

/// Runs `test` against a simulated cluster of three members, whose configuration `configure` changes.
pub(super) fn simulate_configured<T, F, Fut>(
    seed: u64,
    configure: impl Fn(&mut Config) + Send + 'static,
    test: F,
) -> T
where
    T: Send + 'static,
    F: FnOnce(TestCluster) -> Fut + Send + 'static,
    Fut: Future<Output = T> + Send + 'static,
{
    let mut config = madsim::Config::default();
    config.net.send_latency = Duration::from_millis(1)..Duration::from_millis(5);
    super::simulate::simulate(seed, config, Some(("client", "10.0.0.100")), move || {
        test(TestCluster::start(seed, configure))
    })
}

/// A simulated cluster of three members, numbered from 0.
pub(super) struct TestCluster {
    machines: Vec<NodeHandle>,
    /// Log of the client calls that the members have handled. For each call, it records whether the member proposed the
    /// call to raft or answered it from local state.
    pub(super) observed: Arc<RequestIdRecorder>,
}

/// An `Observer` for tests that keeps a list of the calls that members have handled. Each item holds a label and the
/// request id that the client sent. The label is `"proposed"` if the call was proposed to raft, and `"served"` if it
/// was answered from the member's state.
#[derive(Default)]
pub(super) struct RequestIdRecorder(Mutex<Vec<(&'static str, String)>>);

impl RequestIdRecorder {
    pub(super) fn take(&self) -> Vec<(&'static str, String)> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

impl Observer for RequestIdRecorder {
    fn observe(&self, event: ObservedEvent<'_>) {
        let observed = match event {
            ObservedEvent::Proposed { call, .. } => ("proposed", call.to_owned()),
            ObservedEvent::Served { call, .. } => ("served", call.to_owned()),
            _ => return,
        };
        self.0.lock().unwrap().push(observed);
    }
}

pub(super) fn config(at: usize, members: &[Member], token_ttl: Duration) -> Config {
    Config {
        name: members[at].name.clone(),
        advertise_client: Vec::new(),
        joins: false,
        cluster_id: cluster_id(members, CLUSTER_TOKEN),
        member_id: members[at].id,
        members: members.to_vec(),
        listen_client: vec![format!("10.0.0.{}:2379", at + 1).parse().unwrap()],
        listen_peer: vec![members[at].peer_address.parse().unwrap()],
        heartbeat: Duration::from_millis(100),
        election: Duration::from_secs(1),
        bcrypt_cost: 4,
        password_workers: 2,
        token_ttl,
        token_limits: TOKEN_LIMITS,
        certificate_names: false,
        watch: WATCH_RULES,
        max_txn_ops: 128,
        max_request_bytes: 1 << 20,
        snapshot_count: SNAPSHOT_COUNT,
        quota_bytes: u64::MAX,
        snapshot_part_bytes: SNAPSHOT_PART_BYTES,
        comparisons: COMPARISONS,
    }
}

impl TestCluster {
    fn start(seed: u64, configure: impl Fn(&mut Config)) -> TestCluster {
        let observed = Arc::new(RequestIdRecorder::default());
        let member = |at: usize| {
            Member::new(
                &format!("m{at}"),
                &format!("10.0.0.{}:2380", at + 1),
                CLUSTER_TOKEN,
            )
        };
        let members: Vec<Member> = (0..3).map(member).collect();
        let machine = |at: usize| {
            let mut config = config(at, &members, TOKEN_TTL);
            configure(&mut config);
            let (disk, observed) = (SimDisk::new(seed * 10 + at as u64), Arc::clone(&observed));
            Handle::current()
                .create_node()
                .name(format!("m{at}"))
                .ip(format!("10.0.0.{}", at + 1).parse().unwrap())
                .init(move || {
                    let (config, disk, observed) =
                        (config.clone(), disk.clone(), Arc::clone(&observed));
                    async move {
                        let (_stop, stopped) = watch::channel(false);
                        let parts = MemberDependencies {
                            disk: Disk::simulated(disk),
                            clock: Clock::system(),
                            observer: observed,
                            jwt: None,
                            tls: server::MemberTlsConfig::default(),
                        };
                        let mut extras = OptionalMemberConfig::default();
                        extras.yields_to_defragment = true;
                        let run = server::run_with_wait_callback(
                            config,
                            extras,
                            parts,
                            stopped,
                            None,
                            &|_| (),
                        );
                        run.await.unwrap();
                    }
                })
                .build()
        };
        TestCluster {
            machines: (0..3).map(machine).collect(),
            observed,
        }
    }

    /// Returns a client with a new connection to the member with index `at`. The client sends no credentials.
    pub(super) fn client(&self, at: usize) -> TestClient {
        let channel = Channel::new(format!("10.0.0.{}:2379", at + 1), ChannelOptions::default());
        TestClient {
            channel,
            metadata: Vec::new(),
        }
    }

    /// Cuts the network links between the member with index `at` and its peers. Clients can still reach the member.
    pub(super) fn isolate(&self, at: usize) {
        self.for_each_peer_link(at, |one, other| NetSim::current().clog_link(one, other));
    }

    /// Reconnects the member with index `at` to its peers, after [`TestCluster::isolate`] has cut it off from them.
    pub(super) fn heal(&self, at: usize) {
        self.for_each_peer_link(at, |one, other| NetSim::current().unclog_link(one, other));
    }

    fn for_each_peer_link(
        &self,
        at: usize,
        act: impl Fn(madsim::task::NodeId, madsim::task::NodeId),
    ) {
        let own = self.machines[at].id();
        for other in self
            .machines
            .iter()
            .map(NodeHandle::id)
            .filter(|id| *id != own)
        {
            act(own, other);
            act(other, own);
        }
    }

    /// Prepares the cluster for a test and enables auth. The method first writes the key `foo`, and creates the users
    /// `root` and `alice`, both with the root role. Returns a client that is logged in as `root` on member 0.
    pub(super) async fn enable_auth(&self) -> TestClient {
        let client = self.client(0);
        let start = Instant::now();
        while let Err(status) = client.set("foo", "bar").await {
            assert!(
                start.elapsed() < Duration::from_secs(60),
                "no leader: {status}"
            );
            sleep(Duration::from_millis(100)).await;
        }
        for name in ["root", "alice"] {
            let add = pb::AuthUserAddRequest {
                name: name.to_owned(),
                password: format!("{name}pw"),
                ..Default::default()
            };
            client
                .auth()
                .user_add(client.build_request(add))
                .await
                .unwrap();
            // The root role grants every permission and does not have to be created first.
            let grant = pb::AuthUserGrantRoleRequest {
                user: name.to_owned(),
                role: "root".to_owned(),
            };
            client
                .auth()
                .user_grant_role(client.build_request(grant))
                .await
                .unwrap();
        }
        client
            .auth()
            .auth_enable(client.build_request(pb::AuthEnableRequest {}))
            .await
            .unwrap();
        let token = client.login("root", "rootpw").await.unwrap();
        client.with("token", &token)
    }
}

/// A gRPC client for tests. It holds one connection, and the metadata that it sends with each call.
#[derive(Clone)]
pub(super) struct TestClient {
    pub(super) channel: Channel,
    metadata: Vec<(&'static str, String)>,
}

impl TestClient {
    /// Returns a new client that shares this client's connection. The new client sends `key` with `value` as its only
    /// gRPC metadata.
    pub(super) fn with(&self, key: &'static str, value: &str) -> TestClient {
        TestClient {
            channel: self.channel.clone(),
            metadata: vec![(key, value.to_owned())],
        }
    }

    /// Adds a key and value to the gRPC metadata that this client sends.
    pub(super) fn and(mut self, key: &'static str, value: &str) -> TestClient {
        self.metadata.push((key, value.to_owned()));
        self
    }

    pub(super) fn auth(&self) -> AuthClient<Channel> {
        AuthClient::new(self.channel.clone())
    }

    pub(super) fn build_request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        for (key, value) in &self.metadata {
            request.metadata_mut().insert(*key, value.parse().unwrap());
        }
        request.set_timeout(CALL_TIMEOUT);
        request
    }

    pub(super) async fn login(&self, name: &str, password: &str) -> Result<String, Status> {
        let request = pb::AuthenticateRequest {
            name: name.to_owned(),
            password: password.to_owned(),
        };
        let result = self
            .auth()
            .authenticate(self.build_request(request))
            .await?;
        Ok(result.into_inner().token)
    }

    pub(super) async fn change_password(&self, name: &str, password: &str) -> Result<(), Status> {
        let request = pb::AuthUserChangePasswordRequest {
            name: name.to_owned(),
            password: password.to_owned(),
            ..Default::default()
        };
        self.auth()
            .user_change_password(self.build_request(request))
            .await
            .map(|_| ())
    }

    /// Changes the password of the user `name` by sending a precomputed password hash. The change is fast, because the
    /// member does not have to hash a password.
    pub(super) async fn change_hash(&self, name: &str, hash: &str) -> Result<(), Status> {
        use base64::Engine as _;
        let request = pb::AuthUserChangePasswordRequest {
            name: name.to_owned(),
            hashed_password: base64::engine::general_purpose::STANDARD.encode(hash),
            ..Default::default()
        };
        self.auth()
            .user_change_password(self.build_request(request))
            .await
            .map(|_| ())
    }

    pub(super) async fn set(&self, key: &str, value: &str) -> Result<(), Status> {
        let (key, value) = (key.to_owned().into(), value.to_owned().into());
        let request = pb::PutRequest {
            key,
            value,
            ..Default::default()
        };
        let call = async |_: Request<()>| {
            KvClient::new(self.channel.clone())
                .put(self.build_request(request))
                .await
        };
        with_deadline(CALL_TIMEOUT, (), call).await.map(|_| ())
    }

    pub(super) async fn get(&self, key: &str, serializable: bool) -> Result<(), Status> {
        let request = pb::RangeRequest {
            key: key.to_owned().into(),
            serializable,
            ..Default::default()
        };
        let call = async |_: Request<()>| {
            KvClient::new(self.channel.clone())
                .range(self.build_request(request))
                .await
        };
        with_deadline(CALL_TIMEOUT, (), call).await.map(|_| ())
    }
}

/// Returns the numeric gRPC status code and the error message of a failed call. Returns `None` if the call succeeded.
pub(super) fn error_code_and_text<T>(result: &Result<T, Status>) -> Option<(i32, &str)> {
    result
        .as_ref()
        .err()
        .map(|status| (i32::from(status.code()), status.message()))
}
