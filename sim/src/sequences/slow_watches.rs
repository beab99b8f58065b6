//! The last part of the sequence of the v3 keys: a client stops reading its watches. Meanwhile keys change, the history
//! is compacted, and the client loses permissions or its password.

use super::checked::{Checked, dump, expect};
use super::client::{call, next_message, read_due};
use super::cluster::SequenceCluster;
use super::key_model::KeyModel;
use super::random::{KEYS, between, random_range, random_text};
use super::watches::{NO_WATCH, event, revision_of};
use crate::support::session::{Session, put};
use gatehouse::pb::authpb::permission::Type::Read;
use gatehouse::pb::{etcdserverpb as pb, mvccpb};
use gatehouse::tuning;
use gatehouse_plans::rng::Rng;
use pb::request_op::Request as TxnOp;
use pb::watch_request::RequestUnion;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tonic::Streaming;

const USER: &str = "watcher";

/// The error that ends the stream after a password change.
const NEEDS_LOGIN: &str = "the watch's token is no longer valid; open it again with a new token";

/// The user's roles, each with the range that it may read. Only the wide one is ever revoked.
const WIDE_ROLE: (&str, &str, &str) = ("wide", LARGE_KEY, "h");
const NARROW_ROLE: (&str, &str, &str) = ("narrow", "a", "d");

/// Several watches replay the history of this key with previous values. That makes 3 MB of responses, so the member
/// stops serving the stream when the client's HTTP/2 window of 2 MiB is full.
const LARGE_KEY: &str = "A";
const LARGE_VALUE_BYTES: usize = 16 << 10;
const LARGE_VERSIONS: i64 = 10;
const REPLAYING_WATCHES: usize = 10;

/// Upper bound for the bytes that a queued change occupies in addition to its key and value.
const CHANGE_OVERHEAD_BYTES_MAX: usize = 128;

#[derive(Debug, PartialEq)]
enum SentItem {
    Event(mvccpb::Event),
    /// A cancellation or a rejection, with its compacted revision and its reason.
    End(i64, String),
}

struct SlowWatch {
    create: pb::WatchCreateRequest,
    /// The next revision that the watch must report.
    next: i64,
    /// The revision at which the user lost access, and the reason that the watch must give.
    loss: Option<(i64, &'static str)>,
}

struct SlowStream {
    root: Session,
    model: KeyModel,
    requests: mpsc::UnboundedSender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
    open: BTreeMap<i64, SlowWatch>,
    /// The revision at which the member stopped serving the stream.
    stalled_at: i64,
    has_wide_role: bool,
    has_valid_token: bool,
    /// Whether a watch has reached the revision at which the token became invalid.
    needs_login: bool,
}

pub(super) async fn run(
    cluster: &mut SequenceCluster,
    session: &Session,
    model: KeyModel,
    rng: &mut Rng,
) -> Checked {
    cluster.step("enable auth, and open watches whose responses are not read");
    let root = enable_auth(session).await?;
    let user = cluster.members[0].connect().as_user(USER, USER).await?;
    let (requests, mut receiver) = mpsc::unbounded_channel();
    let sent = futures_util::stream::poll_fn(move |context| receiver.poll_recv(context));
    let mut it = SlowStream {
        root,
        stalled_at: model.revision + LARGE_VERSIONS,
        model,
        requests,
        responses: call!(user, watch_client::WatchClient, watch, sent).await?,
        open: BTreeMap::new(),
        has_wide_role: true,
        has_valid_token: true,
        needs_login: false,
    };
    it.stall(rng).await?;
    let ids = Vec::from_iter(it.open.keys().copied());
    it.send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}))?;
    for _ in 0..rng.between(2, 12) {
        it.random_step(cluster, rng).await?;
    }
    cluster.step("read the slow stream");
    let (responses, has_failed) = it.read_until_progress().await?;
    it.check_turns(&responses)?;
    it.check_responses(responses)?;
    expect("whether the stream has failed", has_failed, it.needs_login)?;
    if has_failed {
        return Ok(());
    }
    cluster.step("write every key after the watches have caught up");
    it.write(KEYS.map(|key| TxnOp::RequestPut(put(key, 1))))
        .await?;
    let (responses, _) = read_due(&mut it.responses).await;
    it.check_responses(responses)?;
    cluster.step("reuse and cancel the id of every watch, and close the requests");
    it.finish(&ids).await
}

/// Adds the user and its roles, and returns a session of root.
async fn enable_auth(session: &Session) -> Checked<Session> {
    session.add_user(USER, false).await?;
    for (role, key, range_end) in [WIDE_ROLE, NARROW_ROLE] {
        session.add_role_for(role, Read, (key, range_end)).await?;
        session.grant_role(USER, role).await?;
    }
    session.enable_auth(&["root"]).await?;
    session.as_user("root", "root").await
}

impl SlowStream {
    fn send(&self, request: RequestUnion) -> Checked {
        let request_union = Some(request);
        let sent = self.requests.send(pb::WatchRequest { request_union });
        sent.map_err(|_| "the watch stream has ended".to_owned())
    }

    async fn write(&mut self, ops: impl IntoIterator<Item = TxnOp>) -> Checked {
        let ops = ops
            .into_iter()
            .map(|op| pb::RequestOp { request: Some(op) });
        let txn = pb::TxnRequest {
            success: ops.collect(),
            ..Default::default()
        };
        self.model.execute(&txn);
        let written = call!(self.root, kv_client::KvClient, txn, txn).await?;
        let revision = written.header.unwrap_or_default().revision;
        expect("the revision", revision, self.model.revision)
    }

    /// Opens some watches for new changes, and the watches that fill the client's window.
    async fn stall(&mut self, rng: &mut Rng) -> Checked {
        let replaying = pb::WatchCreateRequest {
            key: LARGE_KEY.into(),
            start_revision: self.model.revision + 1,
            prev_kv: true,
            ..Default::default()
        };
        for _ in 0..LARGE_VERSIONS {
            self.write([TxnOp::RequestPut(put(LARGE_KEY, LARGE_VALUE_BYTES))])
                .await?;
        }
        let mut creates = vec![replaying; REPLAYING_WATCHES];
        for _ in 0..rng.between(2, 8) {
            let (key, range_end) = random_range(rng);
            if range_end.is_empty() || key < range_end {
                creates.push(pb::WatchCreateRequest {
                    key,
                    range_end,
                    prev_kv: rng.chance(0.5),
                    ..Default::default()
                });
            }
        }
        // The requests travel in one frame, so the member handles all of them before it sends any event.
        for (watch_id, create) in (1..).zip(creates) {
            let create = pb::WatchCreateRequest { watch_id, ..create };
            self.send(RequestUnion::CreateRequest(create.clone()))?;
            let next = match create.start_revision {
                0 => self.model.revision + 1,
                start => start,
            };
            let loss = None;
            self.open.insert(watch_id, SlowWatch { create, next, loss });
        }
        sleep(Duration::from_millis(500)).await;
        Ok(())
    }

    async fn random_step(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        let (role, newest) = (WIDE_ROLE.0, self.model.revision);
        match rng.between(1, 20) {
            1..=3 if self.model.compacted < newest => {
                let oldest = (self.model.compacted + 1).max(newest - 4);
                let request = pb::CompactionRequest {
                    revision: between(rng, oldest, newest),
                    physical: rng.chance(0.5),
                };
                cluster.step(dump(request));
                self.model.compacted = request.revision;
                call!(self.root, kv_client::KvClient, compact, request).await?;
            }
            4..=6 if self.has_wide_role => {
                cluster.step("revoke the wide role");
                self.root.revoke_role(USER, role).await?;
                self.has_wide_role = false;
                for watch in self.open.values_mut().filter(|it| !it.is_narrow()) {
                    watch.loss.get_or_insert((newest, "permission denied"));
                }
            }
            4..=6 => {
                cluster.step("grant the wide role again");
                self.root.grant_role(USER, role).await?;
                self.has_wide_role = true;
            }
            7 => {
                cluster.step("change the password");
                let change = pb::AuthUserChangePasswordRequest {
                    name: USER.to_owned(),
                    password: random_text(rng, 9),
                    ..Default::default()
                };
                call!(
                    self.root,
                    auth_client::AuthClient,
                    user_change_password,
                    change
                )
                .await?;
                self.has_valid_token = false;
                for watch in self.open.values_mut() {
                    watch.loss.get_or_insert((newest, NEEDS_LOGIN));
                }
            }
            8 | 9 => {
                let (key, range_end) = random_range(rng);
                let delete = pb::DeleteRangeRequest {
                    key,
                    range_end,
                    ..Default::default()
                };
                cluster.step(dump(&delete));
                self.write([TxnOp::RequestDeleteRange(delete)]).await?;
            }
            _ => {
                let keys = KEYS.into_iter().chain([LARGE_KEY]);
                let keys = Vec::from_iter(keys.filter(|_| rng.chance(0.3)));
                let bytes = rng.one_of(&[1, 1, 300]);
                cluster.step(format!("put {bytes} bytes in each of {}", dump(&keys)));
                let puts = keys
                    .into_iter()
                    .map(|key| TxnOp::RequestPut(put(key, bytes)));
                self.write(Vec::from_iter(puts)).await?;
            }
        }
        Ok(())
    }

    /// Reads up to the response to the progress request, which must follow everything else that is due. Also returns
    /// whether the stream has failed with [`NEEDS_LOGIN`] instead.
    async fn read_until_progress(&mut self) -> Checked<(Vec<pb::WatchResponse>, bool)> {
        let mut responses = Vec::new();
        while responses.len() < 10_000 {
            let next = match next_message(&mut self.responses).await {
                Err(error) if error == NEEDS_LOGIN => return Ok((responses, true)),
                next => next?.ok_or("the watch stream has ended")?,
            };
            if next.watch_id == NO_WATCH && !next.created {
                let revision = next.header.unwrap_or_default().revision;
                expect(
                    "the revision of the progress",
                    revision,
                    self.model.revision,
                )?;
                return Ok((responses, false));
            }
            responses.push(next);
        }
        Err("the progress request has no response".into())
    }

    /// Checks that no replay ends before all have begun, if each large previous value fills a batch.
    fn check_turns(&self, responses: &[pb::WatchResponse]) -> Checked {
        if tuning::get("watch_stream_bytes") > LARGE_VALUE_BYTES {
            return Ok(());
        }
        let batches = responses.iter();
        let batches = batches.filter_map(|it| Some((it.watch_id, revision_of(it.events.last()?))));
        let early = batches.take_while(|(_, revision)| *revision < self.stalled_at);
        expect(
            "the number of watches that got a turn before the first one caught up",
            BTreeSet::from_iter(early.map(|(id, _)| id)).len(),
            REPLAYING_WATCHES,
        )
    }

    /// Compares `responses` with the model. `docs/running.md`: a watch whose queue is full "reads its events from the
    /// store instead of from the queue. It is cancelled if a compaction discards them before it has read them".
    fn check_responses(&mut self, responses: Vec<pb::WatchResponse>) -> Checked {
        let (model, compacted) = (&self.model, self.model.compacted);
        let mut sent = items_by_watch(responses, compacted);
        let all_due = self.open.values().flat_map(|watch| watch.due(model));
        let queued = all_due.filter_map(|event| event.kv);
        let queued = queued.filter(|kv| kv.mod_revision > self.stalled_at);
        let sizes = queued.map(|kv| kv.key.len() + kv.value.len() + CHANGE_OVERHEAD_BYTES_MAX);
        let room = tuning::get("watch_stream_bytes").min(tuning::get("watch_member_bytes"));
        let has_room = sizes.sum::<usize>() < room;
        for (id, mut watch) in std::mem::take(&mut self.open) {
            let (items, mut events) = (sent.remove(&id).unwrap_or_default(), watch.due(model));
            let replays = watch.create.start_revision > 0;
            let overflow = events.get(tuning::get("watch_queue_changes"));
            // Only the responses tell how far a replay had come, or which watch found the stream full.
            let first_unsent = match items.split_last() {
                Some((SentItem::End(1.., _), earlier)) if replays || !has_room => {
                    events.get(earlier.len())
                }
                _ => None,
            };
            let missed = overflow
                .filter(|_| !replays)
                .into_iter()
                .chain(first_unsent);
            let end = match missed.map(revision_of).min() {
                Some(missed) if missed < compacted => {
                    events.retain(|event| revision_of(event) < missed);
                    Some(SentItem::End(compacted, String::new()))
                }
                _ if watch.loss.is_some_and(|(_, why)| why == NEEDS_LOGIN) => {
                    self.needs_login = true;
                    None
                }
                _ => watch.loss.map(|(_, why)| SentItem::End(0, why.to_owned())),
            };
            if end.is_none() {
                watch.next = model.revision + 1;
                self.open.insert(id, watch);
            }
            let due = events.into_iter().map(SentItem::Event).chain(end);
            expect(&format!("what watch {id} sent"), items, due.collect())?;
        }
        expect("what other watches sent", sent, BTreeMap::new())
    }

    /// Checks that each of `ids` is in use until the client cancels it, even if the member has ended the watch.
    async fn finish(mut self, ids: &[i64]) -> Checked {
        let mut due: BTreeMap<i64, Vec<SentItem>> = BTreeMap::new();
        for &watch_id in ids {
            if self.has_valid_token {
                self.send(RequestUnion::CreateRequest(pb::WatchCreateRequest {
                    key: NARROW_ROLE.1.into(),
                    watch_id,
                    ..Default::default()
                }))?;
                let reason = "mvcc: duplicate watch ID provided on the WatchStream".to_owned();
                due.entry(NO_WATCH)
                    .or_default()
                    .push(SentItem::End(0, reason));
            }
            self.send(RequestUnion::CancelRequest(pb::WatchCancelRequest {
                watch_id,
            }))?;
            due.insert(watch_id, vec![SentItem::End(0, String::new())]);
        }
        drop(self.requests);
        let (responses, end) = read_due(&mut self.responses).await;
        let sent = items_by_watch(responses, self.model.compacted);
        expect("what each watch sent (-1 is the whole stream)", sent, due)?;
        expect("the end of the watch stream", end, Some(Ok(())))
    }
}

impl SlowWatch {
    /// Whether the narrow role permits the watch.
    fn is_narrow(&self) -> bool {
        let (_, start, end) = NARROW_ROLE;
        (start.as_bytes()..end.as_bytes()).contains(&&self.create.key[..])
            && self.create.range_end[..] <= *end.as_bytes()
    }

    /// Returns the events that the watch must send, unless they are compacted first.
    fn due(&self, model: &KeyModel) -> Vec<mvccpb::Event> {
        let revisions = self.next..=self.loss.map_or(model.revision, |(last, _)| last);
        let versions = model.versions.iter();
        let new = versions.filter(|(at, _)| revisions.contains(&at.main));
        new.filter_map(|version| event(version, &self.create, model))
            .collect()
    }
}

/// Returns the events, cancellations and rejections in `responses`, by the id of their watch.
fn items_by_watch(
    responses: Vec<pb::WatchResponse>,
    compacted: i64,
) -> BTreeMap<i64, Vec<SentItem>> {
    let mut all: BTreeMap<i64, Vec<SentItem>> = BTreeMap::new();
    for response in responses {
        let items = all.entry(response.watch_id).or_default();
        for mut event in response.events {
            // A replay may have read a previous value before it was compacted.
            let is_replayed = event.kv.as_ref().is_some_and(|kv| kv.key == LARGE_KEY);
            if is_replayed && revision_of(&event) <= compacted {
                event.prev_kv = None;
            }
            items.push(SentItem::Event(event));
        }
        if response.canceled {
            let reason = response.cancel_reason.rsplit("etcdserver: ").next();
            let reason = reason.unwrap_or_default().to_owned();
            items.push(SentItem::End(response.compact_revision, reason));
        }
    }
    all
}
