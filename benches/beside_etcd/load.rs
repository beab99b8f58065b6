//! Closed-loop load generator: each client has its own connection and waits for a response before it sends the next
//! request.

use crate::client::{GrpcTestClient, block_on};
use crate::cpu;
use crate::floor::FloorServer;
use crate::harness::{GatehouseCluster, GatehouseMember};
use crate::json::JsonClient;
use gatehouse::pb::etcdserverpb as pb;
use std::time::{Duration, Instant};

/// Number of measured rounds per server.
const ROUNDS: usize = 40;

/// Number of rounds per server before the measurement.
const WARM_UP_ROUNDS: usize = 5;

/// Duration of one round, during which the clients of one server send calls without pause. The speed of a shared
/// machine changes within seconds, so only short rounds affect all servers equally.
const ROUND_DURATION: Duration = Duration::from_millis(100);

/// Number of distinct keys per client.
const KEYS: usize = 100;

const VALUE_BYTES: usize = 256;

/// The type of call to measure.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BenchmarkedCallKind {
    /// A put of an existing or new key.
    Put,
    /// A get that sees every write acknowledged before it.
    LinearizableGet,
    /// A get that is served from the member's local state.
    SerializableGet,
    /// A put over HTTP, as JSON.
    JsonPut,
}

impl BenchmarkedCallKind {
    pub(crate) const ALL: [BenchmarkedCallKind; 4] = [
        BenchmarkedCallKind::Put,
        BenchmarkedCallKind::LinearizableGet,
        BenchmarkedCallKind::SerializableGet,
        BenchmarkedCallKind::JsonPut,
    ];
}

/// A gRPC or JSON client, depending on the type of call being measured.
enum GrpcOrJsonClient {
    Grpc(GrpcTestClient),
    Json(JsonClient),
}

impl std::fmt::Display for BenchmarkedCallKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            BenchmarkedCallKind::Put => "put",
            BenchmarkedCallKind::LinearizableGet => "get",
            BenchmarkedCallKind::SerializableGet => "stale",
            BenchmarkedCallKind::JsonPut => "json",
        })
    }
}

/// One of the two clusters under comparison.
pub(crate) struct MeasuredCluster {
    /// `host:port` of each member.
    pub(crate) addresses: Vec<String>,
    /// Process ID of each member.
    pub(crate) processes: Vec<u32>,
}

impl MeasuredCluster {
    pub(crate) fn of(cluster: &GatehouseCluster) -> MeasuredCluster {
        MeasuredCluster {
            addresses: cluster
                .members
                .iter()
                .map(GatehouseMember::address)
                .collect(),
            processes: cluster.members.iter().map(GatehouseMember::pid).collect(),
        }
    }
}

/// A server that takes part in the rounds of one table row.
#[derive(Clone, Copy)]
enum Participant<'a> {
    Cluster(&'a MeasuredCluster),
    Floor(&'a FloorServer),
}

impl Participant<'_> {
    fn processes(self) -> Vec<u32> {
        match self {
            Participant::Cluster(cluster) => cluster.processes.clone(),
            Participant::Floor(floor) => vec![floor.process.id()],
        }
    }

    /// Connects the client with the number `at`. The clients are spread over all members.
    async fn connect(self, call: BenchmarkedCallKind, at: usize) -> GrpcOrJsonClient {
        let address = match self {
            Participant::Cluster(cluster) => &cluster.addresses[at % cluster.addresses.len()],
            Participant::Floor(floor) => {
                // The floor ignores the token, but receives the same headers as the other servers.
                let client = GrpcTestClient::anonymous(&floor.address);
                let client = client.with_token("token", "abcdefghijklmnop.1");
                client.get("connect").await.unwrap();
                return GrpcOrJsonClient::Grpc(client);
            }
        };
        match call {
            BenchmarkedCallKind::JsonPut => {
                GrpcOrJsonClient::Json(JsonClient::logged_in(address, "alice", "secret").await)
            }
            _ => {
                let client = GrpcTestClient::anonymous(address);
                GrpcOrJsonClient::Grpc(client.logged_in("alice", "secret").await)
            }
        }
    }
}

/// Results of one server in one table row.
#[derive(Clone, Copy, Debug)]
struct LoadStats {
    /// Calls per second.
    rate: f64,
    /// Median latency, in milliseconds.
    p50: f64,
    /// 99th percentile of the latency, in milliseconds.
    p99: f64,
    /// CPU time of the servers per call, in microseconds.
    server_cpu_us: f64,
    /// CPU time of the clients per call, in microseconds.
    client_cpu_us: f64,
}

impl std::fmt::Display for LoadStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{:>9.0} {:>8.2} {:>8.2} {:>6.0} + {:>4.0}",
            self.rate, self.p50, self.p99, self.server_cpu_us, self.client_cpu_us
        )
    }
}

/// Transfers leadership to the first member, which is the member that a benchmark with a single client connects to.
/// Without the transfer, that member would be a follower in some runs. It would then have to forward requests to the
/// leader, and the results would vary from run to run.
async fn make_first_member_leader(addresses: &[String]) {
    let mut ids = Vec::new();
    for address in addresses {
        let member = GrpcTestClient::anonymous(address);
        let status = member.status(pb::StatusRequest {}).await.unwrap();
        let id = status.header.unwrap().member_id;
        ids.push(id);
        if id == status.leader && id != ids[0] {
            let target = pb::MoveLeaderRequest { target_id: ids[0] };
            member.move_leader(target).await.unwrap();
            return;
        }
    }
}

/// Enables auth and creates a user who may read and write the keys of this benchmark.
fn enable_auth(addresses: &[String]) {
    block_on(async {
        make_first_member_leader(addresses).await;
        let admin = GrpcTestClient::anonymous(&addresses[0]);
        for (name, role) in [("root", "root"), ("alice", "writer")] {
            let user = pb::AuthUserAddRequest {
                name: name.to_owned(),
                password: "secret".to_owned(),
                ..Default::default()
            };
            admin.user_add(user).await.unwrap();
            let role_name = role.to_owned();
            admin
                .role_add(pb::AuthRoleAddRequest { name: role_name })
                .await
                .unwrap();
            let (user, role) = (name.to_owned(), role.to_owned());
            admin
                .user_grant_role(pb::AuthUserGrantRoleRequest { user, role })
                .await
                .unwrap();
        }
        let perm = gatehouse::pb::authpb::Permission {
            perm_type: 2,
            key: "bench/".into(),
            range_end: "bench0".into(),
        };
        let grant = pb::AuthRoleGrantPermissionRequest {
            name: "writer".to_owned(),
            perm: Some(perm),
        };
        admin.role_grant_permission(grant).await.unwrap();
        admin.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    });
}

/// Measures `calls` with each number of `clients` on both clusters in `servers`, and prints a table of the results.
/// `other` is the name that the table shows for the second cluster.
pub(crate) fn print_comparison(
    calls: &[BenchmarkedCallKind],
    clients: &[usize],
    servers: &[MeasuredCluster; 2],
    other: &str,
) {
    servers
        .iter()
        .for_each(|server| enable_auth(&server.addresses));
    println!(
        "{} member(s): call, clients; ops/s, p50 ms, p99 ms, CPU µs + the clients'; the same for {other}; CPU µs of \
         the floor; ratios of throughput and CPU to {other}, and of CPU to the floor",
        servers[0].addresses.len()
    );
    let floor = FloorServer::start();
    let [ours, theirs] = servers.each_ref().map(Participant::Cluster);
    for call in calls {
        print_rows(*call, clients, [ours, theirs, Participant::Floor(&floor)]);
    }
}

/// Measures `call` on Gatehouse, the other server and the floor, and prints one table row for each number of concurrent
/// clients.
fn print_rows(call: BenchmarkedCallKind, client_counts: &[usize], servers: [Participant<'_>; 3]) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    for &clients in client_counts {
        let mut loads =
            servers.map(|server| runtime.block_on(ServerLoad::connect(call, clients, server)));
        for rounds in [WARM_UP_ROUNDS, ROUNDS] {
            loads.iter_mut().for_each(ServerLoad::reset);
            for _ in 0..rounds {
                loads
                    .iter_mut()
                    .for_each(|load| runtime.block_on(load.run_round()));
            }
        }
        let [ours, theirs, floor] = loads.map(ServerLoad::into_stats);
        let rate = ours.rate / theirs.rate;
        let [cpu, to_floor] = [theirs, floor].map(|other| ours.server_cpu_us / other.server_cpu_us);
        let (call, floor) = (format!("{call:?}"), floor.server_cpu_us);
        println!(
            "{call:<15} {clients:>3} {ours} {theirs} {floor:>6.0} {rate:>6.2} {cpu:>5.2} {to_floor:>5.2}"
        );
    }
}

/// The clients of one server, and what has been measured since the last reset.
struct ServerLoad {
    call: BenchmarkedCallKind,
    /// Each client with the number of calls that it has made.
    clients: Vec<(GrpcOrJsonClient, usize)>,
    processes: Vec<u32>,
    /// CPU seconds of the server at the last reset. Work that it postpones until after a round is thus counted too.
    server_cpu_before: f64,
    client_cpu: f64,
    elapsed: Duration,
    latencies: Vec<Duration>,
}

impl ServerLoad {
    async fn connect(
        call: BenchmarkedCallKind,
        count: usize,
        server: Participant<'_>,
    ) -> ServerLoad {
        let mut clients = Vec::new();
        for at in 0..count {
            clients.push((server.connect(call, at).await, 0));
        }
        ServerLoad {
            call,
            clients,
            processes: server.processes(),
            server_cpu_before: 0.0,
            client_cpu: 0.0,
            elapsed: Duration::ZERO,
            latencies: Vec::new(),
        }
    }

    fn reset(&mut self) {
        self.server_cpu_before = cpu::seconds(&self.processes);
        (self.client_cpu, self.elapsed) = (0.0, Duration::ZERO);
        self.latencies.clear();
    }

    async fn run_round(&mut self) {
        let own_cpu = || cpu::seconds(&[std::process::id()]);
        let (call, cpu_before, start) = (self.call, own_cpu(), Instant::now());
        let run = |(at, (mut client, mut calls)): (usize, (GrpcOrJsonClient, usize))| {
            tokio::spawn(async move {
                let mut latencies = Vec::new();
                while start.elapsed() < ROUND_DURATION {
                    let (key, sent) = (format!("bench/{at}/{}", calls % KEYS), Instant::now());
                    match &mut client {
                        GrpcOrJsonClient::Grpc(client) => send_call(call, client, key).await,
                        GrpcOrJsonClient::Json(client) => {
                            client.put(&key, &[b'v'; VALUE_BYTES]).await
                        }
                    }
                    latencies.push(sent.elapsed());
                    calls += 1;
                }
                ((client, calls), latencies)
            })
        };
        let tasks: Vec<_> = self.clients.drain(..).enumerate().map(run).collect();
        for task in tasks {
            let (client, latencies) = task.await.unwrap();
            self.clients.push(client);
            self.latencies.extend(latencies);
        }
        self.elapsed += start.elapsed();
        self.client_cpu += own_cpu() - cpu_before;
    }

    fn into_stats(mut self) -> LoadStats {
        let server_cpu = cpu::seconds(&self.processes) - self.server_cpu_before;
        self.latencies.sort();
        let count = self.latencies.len();
        let percentile_ms =
            |percent: usize| self.latencies[count * percent / 100].as_secs_f64() * 1e3;
        let calls = f64::from(u32::try_from(count).unwrap());
        LoadStats {
            rate: calls / self.elapsed.as_secs_f64(),
            p50: percentile_ms(50),
            p99: percentile_ms(99),
            server_cpu_us: server_cpu * 1e6 / calls,
            client_cpu_us: self.client_cpu * 1e6 / calls,
        }
    }
}

async fn send_call(call: BenchmarkedCallKind, client: &GrpcTestClient, key: String) {
    let key = key.into();
    match call {
        BenchmarkedCallKind::Put | BenchmarkedCallKind::JsonPut => {
            let value = vec![b'v'; VALUE_BYTES].into();
            let put = pb::PutRequest {
                key,
                value,
                ..Default::default()
            };
            client.put(put).await.map(drop).unwrap();
        }
        BenchmarkedCallKind::LinearizableGet | BenchmarkedCallKind::SerializableGet => {
            let serializable = matches!(call, BenchmarkedCallKind::SerializableGet);
            let range = pb::RangeRequest {
                key,
                serializable,
                ..Default::default()
            };
            client.range(range).await.map(drop).unwrap();
        }
    }
}
