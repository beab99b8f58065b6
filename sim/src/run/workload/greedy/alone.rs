//! The greedy clients without a competitor. Each of their calls must succeed (P35).

use super::timer::Abandoned;
use super::{ADMIN_TIMEOUT, GreedyRun, setup};
use crate::support::session::{Session, put, watch};
use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::stream::{self, StreamExt as _};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::speed_up_passwords;
use gatehouse_judge::record::FaultEvent;
use gatehouse_plans::plan::{GreedyClient, GreedyKind};
use http_body_util::StreamBody;
use hyper::body::Frame;
use pb::lease_client::LeaseClient;
use pb::watch_client::WatchClient;
use prost::Message as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tonic::body::Body;
use tonic::{Code, Status, Streaming};
use tower::util::MapRequest;

/// Ratio of the times of a password check at bcrypt's default cost and at cost 6.
const PASSWORD_SPEEDUP: u32 = 16;

const LARGE_VALUE_BYTES: usize = 200_000;
const TXN_VALUE_BYTES: usize = 1_000_000;

/// Limits on queued events that have room for [`WATCHED_PUTS_MAX`] large values on each of two streams.
const WATCH_LIMITS: [(&str, usize); 2] = [
    ("watch_member_bytes", 8 << 20),
    ("watch_queue_changes", 1_024),
];
const WATCHED_PUTS_MAX: usize = 8;

/// Number of events up to which the shared watches get more than one put.
const WATCHED_EVENTS: usize = 240;

type WatchStream = Streaming<pb::WatchResponse>;

impl GreedyRun {
    pub(super) async fn check_alone(self: Arc<Self>) -> Result<(), Abandoned> {
        speed_up_passwords(PASSWORD_SPEEDUP);
        for (name, value) in WATCH_LIMITS {
            gatehouse::tuning::set(name, value);
        }
        let session = self.connect(1, None);
        let timer = self.timer(ADMIN_TIMEOUT);
        let user = timer.call("set-up call", async {
            session.put("first", 1).await?;
            self.enable_auth_under_watch(&session).await?;
            // Only root may compact.
            session.log_in("root", "root").await
        });
        let token = user.await?.token;
        let loads = self.spec.clients.iter();
        let served = try_join_all(loads.map(|client| self.run_load(client, token.as_deref())));
        served.await.map(drop)
    }

    /// `docs/auth.md`: the stream of "a watch without a user" fails with `Unavailable` "when authentication is enabled",
    /// and its client "resumes the watch without a gap".
    async fn enable_auth_under_watch(&self, session: &Session) -> Result<(), Status> {
        let mut anonymous = open_watches(session, "quiet", 1).await?;
        let mut resume_at = session.put("other", 1).await?;
        let compacted = put_and_compact(session).await?;
        setup::prepare(session, &self.spec).await?;
        loop {
            match anonymous.message().await {
                Ok(Some(progress)) if !progress.canceled => {
                    resume_at = progress.header.unwrap_or_default().revision
                }
                Err(status) if status.code() == Code::Unavailable && resume_at >= compacted => {
                    return Ok(());
                }
                _ => {
                    return Err(Status::aborted(
                        "no client could resume its watch after auth is enabled",
                    ));
                }
            }
        }
    }

    async fn run_load(&self, client: &GreedyClient, token: Option<&str>) -> Result<(), Abandoned> {
        sleep(Duration::from_millis(client.at_ms)).await;
        let GreedyClient {
            kind,
            member,
            connections,
            count,
            ..
        } = *client;
        let requests = serde_json::json!(kind);
        let load = format!("{count} {requests} on each of {connections} connections to n{member}");
        let bytes = match kind {
            GreedyKind::LargeTxns => TXN_VALUE_BYTES,
            GreedyKind::LargePuts | GreedyKind::SharedWatches => LARGE_VALUE_BYTES,
            _ => 0,
        };
        let size = (bytes > 0).then(|| format!(", with values of {bytes} bytes"));
        let size = size.unwrap_or_default();
        self.recorder.fault(FaultEvent::HeavyUser {
            load: &format!("{load}{size}"),
        });
        let count = usize::try_from(count).expect("a validated plan has a small count");
        let sessions = Vec::from_iter((0..connections).map(|_| self.connect(member, token)));
        let mut timer = self.timer(ADMIN_TIMEOUT);
        timer.caller.load = Some(load);
        let served = timer.call("call", async {
            if kind == GreedyKind::SharedWatches {
                return share_watches(&sessions, &self.connect(member, token), count).await;
            }
            let calls = sessions
                .iter()
                .map(|session| run_connection(session, kind, count));
            try_join_all(calls).await.map(drop)
        });
        served.await
    }
}

async fn run_connection(session: &Session, kind: GreedyKind, count: usize) -> Result<(), Status> {
    match kind {
        GreedyKind::Renewals => {
            let mut leases = LeaseClient::new(session.channel.clone());
            let grant = session.request(pb::LeaseGrantRequest { ttl: 60, id: 0 });
            let id = leases.lease_grant(grant).await?.into_inner().id;
            let mut responses = renew_in_separate_frames(session, id, count).await?;
            for _ in 0..count {
                let renewed = responses.message().await?.filter(|it| it.ttl > 0);
                renewed.ok_or_else(|| Status::aborted("the lease was not renewed"))?;
            }
            Ok(())
        }
        GreedyKind::Streams => {
            let _open = try_join_all((0..count).map(|_| open_watches(session, "quiet", 1))).await?;
            call(session, GreedyKind::Puts).await
        }
        _ => try_join_all((0..count).map(|_| call(session, kind)))
            .await
            .map(drop),
    }
}

/// Sends each of `count` renewals in an HTTP/2 frame of its own, as etcd's Go client does. tonic would join them.
async fn renew_in_separate_frames(
    session: &Session,
    id: i64,
    count: usize,
) -> Result<Streaming<pb::LeaseKeepAliveResponse>, Status> {
    // For a short message, the delimiter is the last byte of gRPC's prefix.
    let renewal = pb::LeaseKeepAliveRequest { id }.encode_length_delimited_to_vec();
    let renewal = Bytes::from([vec![0; 4], renewal].concat());
    let with_frames = move |request: http::Request<Body>| {
        let renewals = std::iter::repeat_n(renewal.clone(), count);
        let frames = Vec::from_iter(renewals.map(|it| Ok::<_, Status>(Frame::data(it))));
        request.map(|_| Body::new(StreamBody::new(stream::iter(frames))))
    };
    let mut leases = LeaseClient::new(MapRequest::new(session.channel.clone(), with_frames));
    let responses = leases.lease_keep_alive(session.request(stream::empty()));
    Ok(responses.await?.into_inner())
}

async fn call(session: &Session, kind: GreedyKind) -> Result<(), Status> {
    match kind {
        GreedyKind::Logins => session.log_in("greedy", "greedy").await.map(drop),
        GreedyKind::LargePuts => session.put("greedy", LARGE_VALUE_BYTES).await.map(drop),
        GreedyKind::LargeTxns => {
            let put = pb::request_op::Request::RequestPut(put("greedy", TXN_VALUE_BYTES));
            let txn = pb::TxnRequest {
                success: vec![pb::RequestOp { request: Some(put) }],
                ..Default::default()
            };
            session.kv().txn(session.request(txn)).await.map(drop)
        }
        _ => session.put("greedy", 1).await.map(drop),
    }
}

/// Opens `count` watches on each of `sessions`. Each must deliver some large puts, although a compaction follows at once.
async fn share_watches(sessions: &[Session], writer: &Session, count: usize) -> Result<(), Status> {
    let puts = match sessions.len() {
        ..=2 => (WATCHED_EVENTS / count).clamp(1, WATCHED_PUTS_MAX),
        _ => 1,
    };
    let streams = sessions
        .iter()
        .map(|session| open_watches(session, "watched", count));
    let read = |mut stream: WatchStream| async move {
        let mut events = 0;
        while events < count * puts {
            let response = stream.message().await?.filter(|it| !it.events.is_empty());
            let ended = || Status::aborted("a watch that was read promptly has ended");
            events += response.ok_or_else(ended)?.events.len();
        }
        Ok(())
    };
    let readers = try_join_all(try_join_all(streams).await?.into_iter().map(read));
    let write = async {
        try_join_all((0..puts).map(|_| writer.put("watched/key", LARGE_VALUE_BYTES))).await?;
        put_and_compact(writer).await
    };
    futures_util::future::try_join(readers, write)
        .await
        .map(drop)
}

/// Returns the compacted revision.
async fn put_and_compact(session: &Session) -> Result<i64, Status> {
    let (revision, physical) = (session.put("other", 1).await?, false);
    let compaction = session.request(pb::CompactionRequest { revision, physical });
    session.kv().compact(compaction).await.map(|_| revision)
}

/// Opens a stream with `count` watches of `directory`, and waits until all are created.
async fn open_watches(
    session: &Session,
    directory: &str,
    count: usize,
) -> Result<WatchStream, Status> {
    let requests = session.request(stream::repeat(watch(directory, 0)).take(count));
    let mut watches = WatchClient::new(session.channel.clone());
    let mut responses = watches.watch(requests).await?.into_inner();
    for _ in 0..count {
        let created = responses.message().await?.filter(|it| !it.canceled);
        created.ok_or_else(|| Status::aborted("a watch was rejected"))?;
    }
    Ok(responses)
}
