//! One stream of watches in the sequence of the v3 keys, with a model of what it must send: ids, cancellations,
//! filters, previous values, fragments and progress notifications.

use super::checked::{Checked, dump, expect};
use super::client::{call, read_due};
use super::cluster::SequenceCluster;
use super::key_model::{KeyModel, KeyVersion, is_in_range, key_value};
use super::random::{between, random_range};
use crate::support::session::Session;
use gatehouse::pb::{etcdserverpb as pb, mvccpb};
use gatehouse_plans::rng::Rng;
use mvccpb::event::EventType;
use pb::watch_create_request::FilterType;
use pb::watch_request::RequestUnion;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tonic::Streaming;

pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The member's heartbeat interval, within which it answers a progress request that had to wait.
pub(super) const HEARTBEAT_MS: u64 = 500;

/// The id in a response that belongs to no watch.
pub(super) const NO_WATCH: i64 = -1;

#[derive(Debug, PartialEq)]
enum WatchItem {
    Created,
    Rejected(String),
    Event(mvccpb::Event),
    Cancelled { compacted: i64 },
    Progress(i64),
}

pub(super) struct WatchStream {
    requests: Option<mpsc::UnboundedSender<pb::WatchRequest>>,
    responses: Streaming<pb::WatchResponse>,
    /// The open watches by id, each with the next revision that it must report.
    open: BTreeMap<i64, (pb::WatchCreateRequest, i64)>,
    /// Ids of the watches that the member has ended and the client has not cancelled.
    ended: BTreeSet<i64>,
    next_id: i64,
    wants_progress: bool,
    /// The model's revision when the responses were last checked.
    checked_revision: i64,
    /// The items that the stream must send next, for each id.
    due: BTreeMap<i64, Vec<WatchItem>>,
    /// Number of periodic progress notifications of each watch.
    notifications: BTreeMap<i64, u64>,
    events: u64,
}

impl WatchStream {
    pub(super) async fn open(session: &Session) -> Checked<WatchStream> {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let requests = futures_util::stream::poll_fn(move |context| receiver.poll_recv(context));
        Ok(WatchStream {
            requests: Some(sender),
            responses: call!(session, watch_client::WatchClient, watch, requests).await?,
            open: BTreeMap::new(),
            ended: BTreeSet::new(),
            next_id: 0,
            wants_progress: false,
            checked_revision: 1,
            due: BTreeMap::new(),
            notifications: BTreeMap::new(),
            events: 0,
        })
    }

    pub(super) async fn random_step(
        &mut self,
        cluster: &mut SequenceCluster,
        model: &KeyModel,
        rng: &mut Rng,
    ) -> Checked {
        let request = match rng.between(1, 12) {
            1 => return self.stay_idle(cluster, model).await,
            2 | 3 => {
                self.wants_progress = !self.open.is_empty();
                RequestUnion::ProgressRequest(pb::WatchProgressRequest {})
            }
            4..=6 => {
                let watch_id = between(rng, 0, self.next_id + 1);
                if self.open.remove(&watch_id).is_some() || self.ended.remove(&watch_id) {
                    self.add_due(watch_id, WatchItem::Cancelled { compacted: 0 });
                }
                RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id })
            }
            _ => {
                let create = random_create(model, self.next_id, rng);
                self.create(&create, model);
                RequestUnion::CreateRequest(create)
            }
        };
        cluster.step(dump(&request));
        let request_union = Some(request);
        let sent = self
            .requests
            .as_ref()
            .map(|it| it.send(pb::WatchRequest { request_union }));
        sent.and_then(Result::ok)
            .ok_or("the watch stream has ended".into())
    }

    fn add_due(&mut self, id: i64, item: WatchItem) {
        self.due.entry(id).or_default().push(item);
    }

    fn create(&mut self, create: &pb::WatchCreateRequest, model: &KeyModel) {
        let is_used = |id: &i64| self.open.contains_key(id) || self.ended.contains(id);
        let rejection = if create.start_revision < 0 {
            "etcdserver: mvcc: required revision has been compacted"
        } else if !create.range_end.is_empty() && create.range_end <= create.key {
            "mvcc: watcher range is empty"
        } else if create.watch_id != 0 && is_used(&create.watch_id) {
            "mvcc: duplicate watch ID provided on the WatchStream"
        } else {
            ""
        };
        if !rejection.is_empty() {
            return self.add_due(NO_WATCH, WatchItem::Rejected(rejection.to_owned()));
        }
        let mut id = create.watch_id;
        if id == 0 {
            id = (self.next_id..i64::MAX)
                .find(|id| !is_used(id))
                .unwrap_or_default();
            self.next_id = id + 1;
        }
        self.add_due(id, WatchItem::Created);
        match create.start_revision {
            0 => drop(self.open.insert(id, (create.clone(), model.revision + 1))),
            start if start >= model.compacted => {
                drop(self.open.insert(id, (create.clone(), start)))
            }
            _ => {
                let compacted = model.compacted;
                self.add_due(id, WatchItem::Cancelled { compacted });
                self.ended.insert(id);
            }
        }
    }

    /// Checks that exactly the watches that asked for it get a progress notification in each interval.
    async fn stay_idle(&mut self, cluster: &mut SequenceCluster, model: &KeyModel) -> Checked {
        cluster.step("wait for progress notifications");
        self.notifications.clear();
        sleep(2 * PROGRESS_INTERVAL).await;
        self.check_responses(model).await?;
        for (id, (create, _)) in &self.open {
            let count = self.notifications.get(id).copied().unwrap_or_default();
            if create.progress_notify
                && create.start_revision <= model.revision
                && !(1..=3).contains(&count)
            {
                return Err(format!(
                    "watch {id} got {count} notifications in two intervals"
                ));
            }
        }
        Ok(())
    }

    /// Whether a watch that reports the puts of `key` has got a periodic notification since the last call.
    pub(super) fn take_notified_of(&mut self, key: &str) -> bool {
        let notified = std::mem::take(&mut self.notifications).into_keys();
        notified
            .filter_map(|id| self.open.get(&id))
            .any(|(create, _)| {
                is_in_range(key.as_bytes(), (&create.key, &create.range_end))
                    && !create.filters.contains(&FilterType::Noput.into())
            })
    }

    /// Reads the responses that are due, and compares them with the model.
    pub(super) async fn check_responses(&mut self, model: &KeyModel) -> Checked {
        for (id, (create, next)) in &mut self.open {
            let new = model.versions.iter().filter(|(at, _)| at.main >= *next);
            for event in new.filter_map(|version| event(version, create, model)) {
                self.due
                    .entry(*id)
                    .or_default()
                    .push(WatchItem::Event(event));
                self.events += 1;
            }
            *next = (model.revision + 1).max(*next);
        }
        // The response to a progress request may follow any write of this step, once all watches have started.
        let starts = self.open.values().map(|(create, _)| create.start_revision);
        let progress = starts.fold(self.checked_revision, i64::max)..=model.revision;
        self.checked_revision = model.revision;
        if !progress.is_empty() && std::mem::take(&mut self.wants_progress) {
            sleep(Duration::from_millis(HEARTBEAT_MS)).await;
            self.add_due(NO_WATCH, WatchItem::Progress(model.revision));
        }
        let (responses, end) = read_due(&mut self.responses).await;
        expect("the end of the watch stream", end, None)?;
        self.check_fragments(&responses)?;
        check_progress_follows_events(&responses)?;
        let mut items: BTreeMap<i64, Vec<WatchItem>> = BTreeMap::new();
        for response in responses {
            let (id, revision) = (
                response.watch_id,
                response.header.unwrap_or_default().revision,
            );
            let is_notified = |(create, _): &(pb::WatchCreateRequest, _)| {
                create.progress_notify
                    && (create.start_revision..=model.revision).contains(&revision)
            };
            let new = match (response.created, response.canceled) {
                (true, true) => vec![WatchItem::Rejected(response.cancel_reason)],
                (true, false) => vec![WatchItem::Created],
                (false, true) => vec![WatchItem::Cancelled {
                    compacted: response.compact_revision,
                }],
                _ if !response.events.is_empty() => {
                    response.events.into_iter().map(WatchItem::Event).collect()
                }
                // A watch that this step cancels may get a last notification.
                _ if self
                    .open
                    .get(&id)
                    .map_or(id != NO_WATCH && self.due.contains_key(&id), is_notified) =>
                {
                    *self.notifications.entry(id).or_default() += 1;
                    continue;
                }
                _ if progress.contains(&revision) => vec![WatchItem::Progress(model.revision)],
                _ => vec![WatchItem::Progress(revision)],
            };
            items.entry(id).or_default().extend(new);
        }
        expect(
            "what each watch sent (-1 is the whole stream)",
            items,
            std::mem::take(&mut self.due),
        )
    }

    /// Checks that a revision is split only if the watch allows it, and that exactly its earlier parts are fragments.
    fn check_fragments(&self, responses: &[pb::WatchResponse]) -> Checked {
        let revision = |event: Option<&mvccpb::Event>| event.map(revision_of);
        for (at, response) in responses.iter().enumerate() {
            let next = responses[at + 1..]
                .iter()
                .find(|next| next.watch_id == response.watch_id);
            let last = revision(response.events.last());
            let is_split =
                last.is_some() && next.is_some_and(|next| revision(next.events.first()) == last);
            expect("the flag `fragment`", response.fragment, is_split)?;
            if is_split
                && self
                    .open
                    .get(&response.watch_id)
                    .is_some_and(|(create, _)| !create.fragment)
            {
                return Err(
                    "a revision is split for a watch that does not allow fragments".to_owned(),
                );
            }
        }
        Ok(())
    }

    /// Checks the metrics of the watches, and that the stream ends with its requests only if it has no watch.
    pub(super) async fn finish(
        mut self,
        cluster: &mut SequenceCluster,
        session: &Session,
    ) -> Checked {
        let names = [
            "etcd_debugging_mvcc_watcher_total",
            "etcd_debugging_mvcc_events_total",
        ];
        let expected = [self.open.len() as u64, self.events];
        expect(
            "the number of watches and events",
            session.metrics(names).await?,
            expected,
        )?;
        cluster.step("close the requests of the watch stream");
        self.requests = None;
        let (_, end) = read_due(&mut self.responses).await;
        expect(
            "the end of the watch stream",
            end,
            self.open.is_empty().then_some(Ok(())),
        )
    }
}

/// Checks that a progress notification follows the events up to its revision, and precedes the later ones.
fn check_progress_follows_events(responses: &[pb::WatchResponse]) -> Checked {
    let is_progress = |it: &pb::WatchResponse| !it.created && !it.canceled && it.events.is_empty();
    let numbered = || responses.iter().enumerate();
    for (position, progress) in numbered().filter(|(_, it)| is_progress(it)) {
        let reported = progress.header.unwrap_or_default().revision;
        let covered =
            numbered().filter(|(_, it)| [NO_WATCH, it.watch_id].contains(&progress.watch_id));
        for (at, response) in covered {
            let mut revisions = response.events.iter().map(revision_of);
            if let Some(revision) = revisions.find(|it| (*it <= reported) != (at < position)) {
                return Err(format!(
                    "an event of revision {revision} is on the wrong side of the progress notification for {reported}"
                ));
            }
        }
    }
    Ok(())
}

pub(super) fn revision_of(event: &mvccpb::Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

fn random_create(model: &KeyModel, next_id: i64, rng: &mut Rng) -> pb::WatchCreateRequest {
    let (key, range_end) = random_range(rng);
    let filters = [FilterType::Noput, FilterType::Nodelete].map(i32::from);
    let past = between(rng, (model.compacted - 2).max(-1), model.revision + 2);
    pb::WatchCreateRequest {
        key: if rng.chance(0.1) { "".into() } else { key },
        range_end,
        start_revision: rng.one_of(&[0, past, past, model.compacted.max(0)]),
        progress_notify: rng.chance(0.5),
        filters: filters.into_iter().filter(|_| rng.chance(0.2)).collect(),
        prev_kv: rng.chance(0.5),
        watch_id: i64::from(rng.chance(0.4)) * between(rng, 1, next_id + 2),
        fragment: rng.chance(0.5),
    }
}

/// Returns the event with which a watch reports `version`, if it does.
pub(super) fn event(
    version: &KeyVersion,
    watch: &pb::WatchCreateRequest,
    model: &KeyModel,
) -> Option<mvccpb::Event> {
    let (at, record) = version;
    let (kind, filter) = match record.tombstone {
        true => (EventType::Delete, FilterType::Nodelete),
        false => (EventType::Put, FilterType::Noput),
    };
    if !is_in_range(&record.key, (&watch.key, &watch.range_end))
        || watch.filters.contains(&filter.into())
    {
        return None;
    }
    let has_previous = watch.prev_kv && record.version != 1 && at.main > model.compacted;
    let previous = model.keys_at(at.main - 1).remove(&record.key);
    Some(mvccpb::Event {
        r#type: kind.into(),
        kv: Some(key_value(version)),
        prev_kv: previous.filter(|_| has_previous).map(key_value),
    })
}
