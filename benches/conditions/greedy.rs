//! Measures what a greedy client costs the server and an ordinary user, at a base size and at ten times that size.

use crate::bulk_load::{fill, start};
use crate::client::GrpcTestClient;
use crate::relayed_cluster::SlowNetworkCluster;
use crate::{cpu, harness};
use futures_util::future::join_all;
use futures_util::stream;
use gatehouse::pb::etcdserverpb as pb;
use pb::watch_client::WatchClient;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tonic::{Status, Streaming};

pub(crate) const ROWS: [&str; 6] = [
    "anonymous-renewals",
    "resumed-watches",
    "idle-watches",
    "unread-watches",
    "busy-logins",
    "anonymous-puts",
];

/// Time after which the greedy client gives up.
const TIME_LIMIT: Duration = Duration::from_secs(60);

pub(crate) async fn measure(program: fn() -> Command, row: &str) -> Option<String> {
    let mut lines = String::new();
    // Ten times the puts would need more memory in the client than the servers are allowed.
    for scale in [1, 10]
        .into_iter()
        .filter(|scale| *scale == 1 || row != "anonymous-puts")
    {
        let (cluster, leader) =
            start(program, if row == "resumed-watches" { 3 } else { 1 }).await?;
        let server = Server { cluster, leader };
        let line = match row {
            "anonymous-renewals" => server.anonymous_renewals(300 * scale).await,
            "resumed-watches" => server.resumed_watches(1_000 * scale).await,
            "idle-watches" => server.idle_watches(50_000 * scale).await,
            "unread-watches" => server.unread_watches(10_000 * scale).await,
            "busy-logins" => server.busy_logins(20 * scale).await,
            _ => server.anonymous_puts(1_000).await,
        };
        lines.push_str(&format!("\n  x{scale:<3}{line}"));
    }
    Some(lines)
}

struct Server {
    cluster: SlowNetworkCluster,
    leader: usize,
}

impl Server {
    fn connect(&self) -> GrpcTestClient {
        GrpcTestClient::from_channel(self.cluster.channel(self.leader))
    }

    fn pid(&self) -> u32 {
        self.cluster.members()[self.leader].pid()
    }

    async fn anonymous_renewals(&self, streams: usize) -> String {
        let root = self.enable_auth().await;
        let flood = async |_| {
            let mut responses = self.connect().keep_alive_stream(vec![1; 1_024]).await?;
            while responses.message().await?.is_some() {}
            Ok::<_, Status>(())
        };
        self.observe(&root, async {
            failures(join_all((0..streams).map(flood)).await)
        })
        .await
    }

    async fn anonymous_puts(&self, puts: usize) -> String {
        let root = self.enable_auth().await;
        let value = "v".repeat(1_400_000);
        let put = async |_| self.connect().set("key", &value).await;
        self.observe(&root, async {
            failures(join_all((0..puts).map(put)).await)
        })
        .await
    }

    async fn resumed_watches(&self, watches: usize) -> String {
        let client = self.connect();
        fill(&client, 50_000, 5_000, 0).await;
        let keys = (0..watches).map(|watch| format!("{watch}/key"));
        for keys in Vec::from_iter(keys).chunks(100) {
            join_all(keys.iter().map(|key| client.set(key, "v"))).await;
        }
        let resume = async {
            let mut responses = self.watch(watches, |watch| format!("{watch}"), 1).await;
            let mut events = 0;
            while events < watches {
                events += responses.message().await.unwrap().unwrap().events.len();
            }
            0
        };
        self.observe(&client, resume).await
    }

    async fn idle_watches(&self, watches: usize) -> String {
        const PUTS: u32 = 5_000;
        let client = self.connect();
        let put_ms = async || {
            let before = cpu::seconds(&[self.pid()]);
            for _ in 0..PUTS {
                client.set("25000-key", "v").await.unwrap();
            }
            (cpu::seconds(&[self.pid()]) - before) * 1e3 / f64::from(PUTS)
        };
        let alone = put_ms().await;
        let (_open, created) = self.open_watches(watches, |watch| format!("{watch}")).await;
        let (beside, mib) = (put_ms().await, self.peak_mib());
        format!("{created} watches: {beside:.3} ms of CPU for a put, {alone:.3} without; {mib} MiB")
    }

    async fn unread_watches(&self, watches: usize) -> String {
        let client = self.connect();
        let _unread = self.open_watches(watches, |_| "watched".to_owned()).await;
        let write = async {
            let (value, mut results) = ("v".repeat(100), Vec::new());
            for _ in 0..1_200 {
                results.push(client.set("watched/key", &value).await);
            }
            failures(results)
        };
        self.observe(&client, write).await
    }

    async fn busy_logins(&self, logins: usize) -> String {
        static IS_BUSY: AtomicBool = AtomicBool::new(false);
        let root = self.enable_auth().await;
        IS_BUSY.store(true, Ordering::Relaxed);
        for _ in 0..std::thread::available_parallelism().unwrap().get() {
            std::thread::spawn(|| {
                while IS_BUSY.load(Ordering::Relaxed) {
                    std::hint::spin_loop()
                }
            });
        }
        let login = async |_| self.connect().login("root", "rootpw").await;
        let line = self
            .observe(&root, async {
                failures(join_all((0..logins).map(login)).await)
            })
            .await;
        IS_BUSY.store(false, Ordering::Relaxed);
        line
    }

    /// Runs `load`, which returns its number of failed calls, while `user` makes a put every 50 ms.
    async fn observe(&self, user: &GrpcTestClient, load: impl Future<Output = usize>) -> String {
        let status = async || user.status(pb::StatusRequest {}).await.unwrap();
        let (before, cpu_before, start) =
            (status().await, cpu::seconds(&[self.pid()]), Instant::now());
        let is_done = AtomicBool::new(false);
        let load = async {
            let failed = timeout(TIME_LIMIT, load).await;
            is_done.store(true, Ordering::Relaxed);
            failed.map_or("unfinished".to_owned(), |failed| {
                format!("{failed} calls failed")
            })
        };
        let ordinary = async {
            let mut results = Vec::new();
            while !is_done.load(Ordering::Relaxed) {
                results.push(user.set("other", "v").await);
                sleep(Duration::from_millis(50)).await;
            }
            (results.len() as u64, failures(results))
        };
        let (outcome, (puts, failed)) = tokio::join!(load, ordinary);
        let (seconds, cpu) = (
            start.elapsed().as_secs_f64(),
            cpu::seconds(&[self.pid()]) - cpu_before,
        );
        let (after, mib) = (status().await, self.peak_mib());
        let elections = after.raft_term - before.raft_term;
        let entries = (after.raft_index - before.raft_index).saturating_sub(puts);
        format!(
            "{seconds:.1} s, {cpu:.2} CPU-s, {mib} MiB, {entries} log entries, {outcome}; \
             {failed} of {puts} other puts failed, {elections} elections"
        )
    }

    fn peak_mib(&self) -> u64 {
        harness::memory_bytes(self.pid(), "VmHWM") >> 20
    }

    /// Opens `count` prefix watches on one stream.
    async fn watch(
        &self,
        count: usize,
        prefix: fn(usize) -> String,
        start_revision: i64,
    ) -> Streaming<pb::WatchResponse> {
        let request = move |watch| pb::WatchRequest {
            request_union: Some(pb::watch_request::RequestUnion::CreateRequest(
                pb::WatchCreateRequest {
                    key: format!("{}/", prefix(watch)).into(),
                    range_end: format!("{}0", prefix(watch)).into(),
                    start_revision,
                    ..Default::default()
                },
            )),
        };
        let mut client = WatchClient::new(self.cluster.channel(self.leader));
        client
            .watch(stream::iter((0..count).map(request)))
            .await
            .unwrap()
            .into_inner()
    }

    /// Like [`Server::watch`], and waits for the responses. Also returns the number of watches that were accepted.
    async fn open_watches(
        &self,
        count: usize,
        prefix: fn(usize) -> String,
    ) -> (Streaming<pb::WatchResponse>, usize) {
        let (mut responses, mut created) = (self.watch(count, prefix, 0).await, 0);
        for _ in 0..count {
            created += usize::from(!responses.message().await.unwrap().unwrap().canceled);
        }
        (responses, created)
    }

    async fn enable_auth(&self) -> GrpcTestClient {
        let (client, root) = (self.connect(), || "root".to_owned());
        let user = pb::AuthUserAddRequest {
            name: root(),
            password: "rootpw".to_owned(),
            ..Default::default()
        };
        client.user_add(user).await.unwrap();
        let grant = pb::AuthUserGrantRoleRequest {
            user: root(),
            role: root(),
        };
        client.user_grant_role(grant).await.unwrap();
        client.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
        client.logged_in("root", "rootpw").await
    }
}

fn failures<T>(results: Vec<Result<T, Status>>) -> usize {
    results.iter().filter(|result| result.is_err()).count()
}
