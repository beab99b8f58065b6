//! Sends generated heavy loads of one user to Gatehouse and to etcd. Gatehouse must serve each load that etcd serves.
//!
//! The loads stay within the limits that `docs/differences.md` lists.
//!
//! `GATEHOUSE_HEAVY_SEEDS=0..200` selects the loads; by default there are 8.

use super::seeds;
use crate::client::{GrpcTestClient, block_on};
use crate::etcd::EtcdVersion;
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, etcd, eventually, gatehouse, scratch_dir};
use crate::rng::Rng;
use crate::tls::certificates::{TLS_DIR, etcdctl_with_cert, tls_flags};
use futures_util::future::{try_join, try_join_all};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{
    Channel, ChannelOptions, ClientTls, TlsFiles, TlsVersionsAndCipherSuites,
};
use std::ops::Range;
use std::process::Command;
use std::time::{Duration, Instant};
use tonic::Status;

/// The default seeds have one load of each kind.
const SEEDS: Range<u64> = 0..KINDS.len() as u64;
const SEEDS_VARIABLE: &str = "GATEHOUSE_HEAVY_SEEDS";

/// The long election timeout raises the request timeout to 15 s, so that an unoptimised server on a busy machine has
/// the time for each load.
const FLAGS: [&str; 3] = [
    "--bcrypt-cost=4",
    "--election-timeout=5000",
    "--heartbeat-interval=100",
];
const WATCHED_PUTS: usize = 3;
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Logins,
    Puts,
    Reads,
    LargePuts,
    LargeTxns,
    /// Watches on one stream for each connection, which get [`WATCHED_PUTS`] large events before a compaction.
    SharedWatches,
    /// Watch streams that stay open during a put on each connection.
    Streams,
    /// Grants, and then renewals on one stream for each connection.
    Leases,
}

/// Each kind, with its highest number of requests.
const KINDS: [(Kind, usize); 8] = [
    (Kind::Logins, 800),
    (Kind::Puts, 12_000),
    (Kind::Reads, 12_000),
    (Kind::LargePuts, 300),
    (Kind::LargeTxns, 300),
    (Kind::SharedWatches, 120),
    (Kind::Streams, 4_000),
    (Kind::Leases, 4_000),
];

#[derive(Debug)]
struct Load {
    kind: Kind,
    connections: usize,
    /// Number of requests on each connection.
    count: usize,
    /// Whether auth is enabled, and all connections share a user.
    has_user: bool,
    /// Whether all connections share a client certificate, which then identifies the user.
    has_certificate: bool,
    /// Number of renewals that another connection sends meanwhile.
    renewals: usize,
}

#[test]
fn heavy_load_that_etcd_serves_is_served() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    for seed in seeds(SEEDS_VARIABLE, SEEDS) {
        let load = Load::generate(seed);
        let (ours, etcd) = (load.send(gatehouse), load.send(etcd));
        let report = format!("seed {seed}, {load:?}: Gatehouse {ours:.1?}, etcd {etcd:.1?}");
        eprintln!("{report}");
        // Whether etcd cancels the watches depends on the speed of their reader.
        let may_fail = etcd.is_err() && load.kind != Kind::SharedWatches;
        assert!(ours.is_ok() || may_fail, "{report}");
    }
}

impl Load {
    fn generate(seed: u64) -> Load {
        let mut rng = Rng::new(seed);
        let (kind, requests_max) = KINDS[usize::try_from(seed).unwrap() % KINDS.len()];
        let requests = requests_max - rng.below(requests_max / 2);
        let connections = match kind {
            Kind::SharedWatches | Kind::Streams => rng.pick(&[1, 1, 2]),
            _ => rng.pick(&[1, 1, 4, 16, 200]).min(requests),
        };
        Load {
            kind,
            connections,
            count: requests / connections,
            has_user: kind == Kind::Logins || rng.chance(60),
            renewals: rng.pick(&[1, 1_000]),
            has_certificate: seed % 3 == 1,
        }
    }

    /// Starts one member of `program`, with the authentication that the load needs.
    fn start(&self, program: fn() -> Command) -> GatehouseCluster {
        let mut cluster = GatehouseCluster::prepare_in(scratch_dir(), 1, &FLAGS);
        let member = &mut cluster.members[0];
        member.program = program;
        if self.has_certificate {
            let flags = tls_flags(format!("{TLS_DIR}/member.crt").as_ref()).into_iter();
            member
                .flags
                .extend(flags.filter(|it| !it.starts_with("--peer") && !FLAGS.contains(&&**it)));
            member.client_scheme = "https";
        }
        member.start();
        eventually("the member to listen", || {
            std::net::TcpStream::connect(member.address()).ok()
        });
        let etcdctl = match self.has_certificate {
            true => etcdctl_with_cert(&cluster, "alice"),
            false => EtcdctlRunner::anonymous(&cluster.addresses()),
        };
        eventually("the member to serve", || {
            (etcdctl.run("get key").code == 0).then_some(())
        });
        if self.has_user {
            for line in [
                "user add root:pw",
                "user grant-role root root",
                "user add alice:pw",
                "user grant-role alice root",
                "auth enable",
            ] {
                assert_eq!(etcdctl.run(line).code, 0);
            }
        }
        cluster
    }

    /// Returns the time in which a member of `program` has served the load, or its first error.
    fn send(&self, program: fn() -> Command) -> Result<Duration, String> {
        let cluster = self.start(program);
        let tls = self.has_certificate.then(|| {
            let files = TlsFiles {
                certificate: format!("{TLS_DIR}/alice.crt").into(),
                key: format!("{TLS_DIR}/alice.key").into(),
                authority: Some(format!("{TLS_DIR}/ca.crt").into()),
                rules: TlsVersionsAndCipherSuites::default(),
            };
            ClientTls::load(files).unwrap()
        });
        // The answer to a ping can wait behind the load for longer than the client's default timeout.
        let options = ChannelOptions {
            connect_timeout: LOAD_TIMEOUT,
            keepalive: None,
        };
        let connect = || {
            let channel = Channel::secured(cluster.addresses(), options, tls.clone());
            GrpcTestClient::from_channel(channel).with_timeout(LOAD_TIMEOUT)
        };
        block_on(async {
            let token = match self.has_user && !self.has_certificate {
                true => Some(connect().login("root", "pw").await.unwrap()),
                false => None,
            };
            let connect = |_| match &token {
                Some(token) => connect().with_token("token", token),
                None => connect(),
            };
            let (clients, other) = (
                Vec::from_iter((0..self.connections).map(connect)),
                connect(0),
            );
            // The one thread of this test could not finish hundreds of TLS handshakes at once in time.
            for client in &clients {
                client.set("key", "v").await.map_err(|it| it.to_string())?;
            }
            let start = Instant::now();
            let served = try_join(
                self.run(&clients, &other),
                keep_leases(&other, 1, self.renewals),
            );
            match tokio::time::timeout(LOAD_TIMEOUT, served).await {
                Ok(Ok(_)) => Ok(start.elapsed()),
                Ok(Err(status)) => Err(status.message().to_owned()),
                Err(_) => Err("the load hangs".to_owned()),
            }
        })
    }

    async fn run(&self, clients: &[GrpcTestClient], other: &GrpcTestClient) -> Result<(), Status> {
        if self.kind == Kind::SharedWatches {
            return self.share_watches(clients, other).await;
        }
        let value = bytes::Bytes::from(vec![b'v'; 1_000_000]);
        let call = async |client: &GrpcTestClient| {
            let large = pb::PutRequest {
                key: "large".into(),
                value: value.clone(),
                ..Default::default()
            };
            match self.kind {
                Kind::Logins => client.login("root", "pw").await.map(drop),
                Kind::Reads => client.get("key").await.map(drop),
                Kind::LargePuts => client.put(large).await.map(drop),
                Kind::LargeTxns => {
                    let request = Some(pb::request_op::Request::RequestPut(large));
                    let txn = pb::TxnRequest {
                        success: vec![pb::RequestOp { request }],
                        ..Default::default()
                    };
                    client.txn(txn).await.map(drop)
                }
                _ => client.set("key", "v").await.map(drop),
            }
        };
        let use_connection = async |client: &GrpcTestClient| match self.kind {
            Kind::Leases => keep_leases(client, self.count, 1).await,
            Kind::Streams => {
                let open = |_| client.open_watches(vec![watch("quiet")]);
                let _open = try_join_all((0..self.count).map(open)).await?;
                call(client).await
            }
            _ => try_join_all((0..self.count).map(|_| call(client)))
                .await
                .map(drop),
        };
        try_join_all(clients.iter().map(use_connection))
            .await
            .map(drop)
    }

    async fn share_watches(
        &self,
        clients: &[GrpcTestClient],
        writer: &GrpcTestClient,
    ) -> Result<(), Status> {
        let streams = clients
            .iter()
            .map(|it| it.open_watches(vec![watch("watched"); self.count]));
        let read = async |mut stream: tonic::Streaming<pb::WatchResponse>| {
            let mut events = 0;
            while events < self.count * WATCHED_PUTS {
                let response = stream.message().await?.filter(|it| !it.events.is_empty());
                let ended = || Status::aborted("a watch has ended");
                events += response.ok_or_else(ended)?.events.len();
            }
            Ok(())
        };
        let readers = try_join_all(try_join_all(streams).await?.into_iter().map(read));
        let write = async {
            for _ in 0..WATCHED_PUTS {
                writer.set("watched", &"v".repeat(500_000)).await?;
            }
            writer.set_and_compact("other").await;
            Ok(())
        };
        try_join(readers, write).await.map(drop)
    }
}

/// Grants `count` leases at once, and renews each of them `renewals` times on one stream.
async fn keep_leases(client: &GrpcTestClient, count: usize, renewals: usize) -> Result<(), Status> {
    let grant = |_| client.lease_grant(pb::LeaseGrantRequest { id: 0, ttl: 600 });
    let leases = try_join_all((0..count).map(grant)).await?;
    let ids = Vec::from_iter(leases.iter().map(|lease| lease.id)).repeat(renewals);
    let mut responses = client.keep_alive_stream(ids).await?;
    for _ in 0..count * renewals {
        let renewed = responses.message().await?.filter(|it| it.ttl > 0);
        renewed.ok_or_else(|| Status::aborted("a lease was not renewed"))?;
    }
    Ok(())
}

fn watch(key: &'static str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest {
        key: key.into(),
        ..Default::default()
    }
}
