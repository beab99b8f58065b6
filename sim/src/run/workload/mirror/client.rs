//! A client that writes its own keys, first in the source and then in the destination.

use super::context::{CALL_TIMEOUT, MirrorContext, now};
use crate::support::session::Session;
use futures_util::future::join_all;
use gatehouse::mirror::POSITION_KEY_PREFIX;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, with_deadline};
use gatehouse_judge::record::workload::{ClientCall, ClientRequest, KeyState};
use gatehouse_judge::workloads::mirror_evidence::{ClusterHistory, POSITION_KEY, PREFIX};
use gatehouse_plans::plan::{MirrorSide, MovingClient};
use gatehouse_plans::rng::{Rng, RngPurpose};
use pb::lease_client::LeaseClient;
use pb::request_op::Request;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::codegen::tokio_stream;

pub(super) struct Client {
    context: Arc<MirrorContext>,
    number: u64,
    pub(super) side: MirrorSide,
    /// A connection that replaces the shared ones.
    own_channel: Option<Channel>,
    rng: Rng,
    ttl: Duration,
    /// Id of the current lease, and the time of its next renewal.
    lease: Option<(i64, Duration)>,
    /// Number of values and leases that the client has created.
    created: u64,
    /// The latest put of each key.
    written: BTreeMap<String, KeyState>,
}

impl Client {
    pub(super) fn new(context: &Arc<MirrorContext>, number: u64, seed: u64) -> Client {
        Client {
            context: Arc::clone(context),
            number,
            side: MirrorSide::Source,
            rng: Rng::new(seed, RngPurpose::Client(number)),
            own_channel: None,
            ttl: Duration::ZERO,
            lease: None,
            created: 0,
            written: BTreeMap::new(),
        }
    }

    /// Makes random calls. The times in `spec` count from `start`.
    pub(super) async fn run(mut self, spec: MovingClient, start: Duration) {
        let at = |ms| start + Duration::from_millis(ms);
        let end = at(self.context.spec.duration_ms);
        self.ttl = Duration::from_secs(spec.lease_s.unwrap_or(0));
        self.work(&spec, spec.move_ms.map_or(end, at).min(end))
            .await;
        if spec.move_ms.is_none() {
            return;
        }
        // Until its first comparison has begun, the mirror rejects or replaces the keys of the destination.
        let has_begun = |history: &mut ClusterHistory| {
            history.events.iter().any(|event| event.key == POSITION_KEY)
        };
        if !spec.hasty
            || !self
                .context
                .with_history(MirrorSide::Destination, has_begun)
        {
            let wait = timeout(
                end.saturating_sub(now()),
                self.context.wait_for_zero_lag(usize::MAX),
            );
            if wait.await.is_err() {
                return;
            }
        }
        self.side = MirrorSide::Destination;
        self.work(&spec, end.max(now() + self.ttl * 3 / 2)).await;
    }

    /// Puts one key with a lease of `ttl_s`, and renews that lease until the clients stop.
    pub(super) async fn hold_lease(mut self, ttl_s: u64, channel: Channel) {
        self.own_channel = Some(channel);
        let end = now() + Duration::from_millis(self.context.spec.duration_ms);
        self.ttl = Duration::from_secs(ttl_s);
        sleep(Duration::from_millis(self.rng.between(0, ttl_s * 300))).await;
        let id = self.put_with_new_lease(false).await;
        while now() < end {
            sleep(self.ttl / 3).await;
            self.call(ClientRequest::Renew(id)).await;
        }
    }

    async fn work(&mut self, spec: &MovingClient, until: Duration) {
        let writes = !spec.only_renews || self.side == MirrorSide::Source;
        let (mut next_call, mut next_refresh) = (now(), now());
        while now() < until {
            if let Some((id, _)) = self.lease.filter(|(_, due)| *due <= now()) {
                self.lease = Some((id, now() + self.ttl / 3));
                let side = self.side;
                if spec.renews_in_source {
                    self.side = MirrorSide::Source;
                }
                self.call(ClientRequest::Renew(id)).await;
                self.side = side;
            } else if next_call <= now() {
                if writes && spec.lease_per_put {
                    let refreshes = next_refresh <= now();
                    if refreshes {
                        next_refresh = now() + self.ttl / 3;
                    }
                    self.put_with_new_lease(refreshes).await;
                } else if let Some(count) = spec.burst {
                    self.put_at_once(count).await;
                } else if writes {
                    self.random_call().await;
                }
                let pause = self.rng.between(spec.pause_ms.low, spec.pause_ms.high);
                next_call = now() + Duration::from_millis(pause);
            }
            let due = self.lease.map_or(until, |(_, due)| due);
            sleep(next_call.min(due).min(until).saturating_sub(now())).await;
        }
    }

    /// Puts a new key, which later expires, or `refreshes` the one key that the client keeps alive by such puts. Returns
    /// the id of the lease.
    async fn put_with_new_lease(&mut self, refreshes: bool) -> i64 {
        self.created += 1;
        let id = (self.number * 1_000_000 + self.created).cast_signed();
        if self.call(ClientRequest::Grant(id)).await {
            let name = if refreshes { 0 } else { self.created };
            let key = format!("{PREFIX}{}/session{name}", self.number);
            let value = format!("{}-{}", self.side.name(), self.created);
            self.call(ClientRequest::Write(vec![(key, Some((value, id)))]))
                .await;
        }
        id
    }

    async fn put_at_once(&mut self, count: u64) {
        let key = format!("{PREFIX}{}/burst", self.number);
        let calls = Vec::from_iter((0..count).map(|_| {
            self.created += 1;
            let state = Some((format!("{}-{}", self.side.name(), self.created), 0));
            (
                self.session(),
                ClientRequest::Write(vec![(key.clone(), state)]),
            )
        }));
        join_all(
            calls
                .into_iter()
                .map(|(session, put)| self.send(session, put)),
        )
        .await;
    }

    async fn random_call(&mut self) {
        match self.lease {
            None if !self.ttl.is_zero() => {
                self.created += 1;
                let id = (self.number * 1_000_000 + self.created).cast_signed();
                let due = now() + self.ttl / 3;
                self.lease = self
                    .call(ClientRequest::Grant(id))
                    .await
                    .then_some((id, due));
            }
            // The client revokes its lease, or lets it expire.
            Some((id, _)) if self.rng.chance(0.08) => {
                self.lease = None;
                if self.rng.chance(0.6) {
                    self.call(ClientRequest::Revoke(id)).await;
                }
            }
            _ => {
                let count = self.rng.one_of(&[1, 1, 1, 4]);
                let changes: BTreeMap<_, _> = (0..count).map(|_| self.random_change()).collect();
                let mut changes: Vec<_> = changes.into_iter().collect();
                if self.side == MirrorSide::Source {
                    self.add_unusual_change(&mut changes);
                }
                self.call(ClientRequest::Write(changes)).await;
            }
        }
    }

    /// Sometimes writes the key that the first change deletes, or writes only the position of another mirror.
    fn add_unusual_change(&mut self, changes: &mut Vec<(String, KeyState)>) {
        let state = Some(("unusual".to_owned(), 0));
        if self.rng.chance(0.1) {
            *changes = vec![(format!("{POSITION_KEY_PREFIX}other"), state)];
        } else if changes[0].1.is_none() && self.rng.chance(0.3) {
            changes.insert(0, (changes[0].0.clone(), state));
        }
    }

    fn random_change(&mut self) -> (String, KeyState) {
        let lease = self
            .lease
            .filter(|_| self.rng.chance(0.5))
            .map_or(0, |(id, _)| id);
        let is_outside = self.context.spec.prefix && self.rng.chance(0.2);
        let prefix = if is_outside { "other/" } else { PREFIX };
        let kind = if lease == 0 { "plain" } else { "leased" };
        let key = format!(
            "{prefix}{}/{kind}{}",
            self.number,
            self.rng.between(1, MovingClient::KEYS)
        );
        if self.rng.chance(0.3) {
            return (key, None);
        }
        self.created += 1;
        let mut value = format!("{}-{}", self.side.name(), self.created);
        // A repeated value leaves no trace in the key but its revision.
        if let Some(Some((latest, _))) = self.written.get(&key)
            && self.side == MirrorSide::Destination
            && self.rng.chance(0.3)
        {
            value.clone_from(latest);
        }
        self.written
            .insert(key.clone(), Some((value.clone(), lease)));
        (key, Some((value, lease)))
    }

    /// Sends `request` once to a random member, and records the call. Returns whether it was acknowledged.
    pub(super) async fn call(&mut self, request: ClientRequest) -> bool {
        let session = self.session();
        let result = self.send(session, request).await;
        if (result.as_ref()).is_err_and(|status| status.message().contains("lease not found")) {
            self.lease = None;
        }
        result.is_ok()
    }

    fn session(&mut self) -> Session {
        let cluster = self.context.cluster(self.side);
        let channel = self
            .rng
            .pick(&cluster.channels)
            .expect("a cluster has a member");
        cluster.session(self.own_channel.as_ref().unwrap_or(channel))
    }

    async fn send(&self, session: Session, request: ClientRequest) -> Result<(), Status> {
        let sent = now();
        let ttl = self.ttl.as_secs().cast_signed();
        let sending = send(session, &request, ttl);
        let result = with_deadline(CALL_TIMEOUT, (), |_| sending).await;
        let outcome = result.as_ref().map_or_else(Status::message, |_| "ok");
        tracing::debug!(
            "client {} in the {}: {request}: {outcome}",
            self.number,
            self.side.name()
        );
        let acknowledged =
            (result.as_ref().ok()).map(|header| (now(), header.unwrap_or_default().revision));
        let revision = acknowledged.map_or(0, |(_, revision)| revision.cast_unsigned());
        self.context.recorder.count_call();
        self.context.recorder.add_to_trace(&[self.number, revision]);
        let in_destination = self.side == MirrorSide::Destination;
        let mut call = ClientCall::new(in_destination, request, sent, self.ttl);
        call.acknowledged = acknowledged;
        self.context.evidence().calls.push(call);
        result.map(drop)
    }
}

async fn send(
    session: Session,
    request: &ClientRequest,
    ttl: i64,
) -> Result<Option<pb::ResponseHeader>, Status> {
    let mut leases = LeaseClient::new(session.channel.clone());
    Ok(match *request {
        ClientRequest::Write(ref changes) => {
            // Only in nested transactions can a key be written and then deleted.
            let keys: BTreeSet<&String> = changes.iter().map(|(key, _)| key).collect();
            let nest = |operation| pb::RequestOp {
                request: Some(Request::RequestTxn(transaction(vec![operation]))),
            };
            let operations = changes.iter().cloned().map(operation);
            let txn = transaction(match keys.len() < changes.len() {
                true => operations.map(nest).collect(),
                false => operations.collect(),
            });
            session
                .kv()
                .txn(session.request(txn))
                .await?
                .into_inner()
                .header
        }
        ClientRequest::Grant(id) => {
            let response = leases
                .lease_grant(session.request(pb::LeaseGrantRequest { id, ttl }))
                .await?;
            response.into_inner().header
        }
        ClientRequest::Revoke(id) => {
            let response = leases
                .lease_revoke(session.request(pb::LeaseRevokeRequest { id }))
                .await?;
            response.into_inner().header
        }
        ClientRequest::Renew(id) => {
            let renewal = session.request(tokio_stream::once(pb::LeaseKeepAliveRequest { id }));
            let mut responses = leases.lease_keep_alive(renewal).await?.into_inner();
            match responses.message().await? {
                Some(response) if response.ttl > 0 => response.header,
                Some(_) => return Err(Status::not_found("lease not found")),
                None => return Err(Status::unavailable("the stream was closed")),
            }
        }
        _ => unreachable!("the client makes no other request"),
    })
}

fn transaction(success: Vec<pb::RequestOp>) -> pb::TxnRequest {
    pb::TxnRequest {
        success,
        ..Default::default()
    }
}

fn operation((key, state): (String, KeyState)) -> pb::RequestOp {
    let key = key.into();
    let request = match state {
        Some((value, lease)) => Request::RequestPut(pb::PutRequest {
            key,
            value: value.into(),
            lease,
            ..Default::default()
        }),
        None => Request::RequestDeleteRange(pb::DeleteRangeRequest {
            key,
            ..Default::default()
        }),
    };
    pb::RequestOp {
        request: Some(request),
    }
}
