//! Follows a watch on the source and applies each change to the destination, in order.

use super::change::{KeyChange, KeyChangeBatch};
use super::error::MirrorError;
use super::position::{MirrorPosition, is_position_key, revision_fingerprint};
use super::progress::MirrorPhase;
use super::session::MirrorSession;
use gatehouse::pb::{etcdserverpb as pb, mvccpb};
use pb::watch_request::RequestUnion;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// Maximum number of watch responses that are buffered while the mirror writes to the destination. Further responses
/// wait in the source cluster.
const BUFFERED_RESPONSES_MAX: usize = 16;

/// Interval between two polls by the mirror. In each poll, the mirror queries the current revision of the source
/// cluster, and renews the leases that are due for renewal.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// One item from the watch stream on the source cluster: a watch response or an error.
type WatchResult = Result<pb::WatchResponse, Status>;

impl MirrorSession<'_> {
    /// Watches the source cluster and copies each change to the destination cluster, until an error occurs. Copying
    /// starts after `position.revision`, the last source revision that has already been copied.
    pub(super) async fn follow(&mut self, mut position: MirrorPosition) -> Result<(), MirrorError> {
        let (requests, watch) = mpsc::channel(1);
        let mut reader = JoinSet::new();
        let create = pb::WatchCreateRequest {
            key: self.range.0.clone(),
            range_end: self.range.1.clone(),
            start_revision: position.revision + 1,
            ..Default::default()
        };
        // This cannot fail, because the channel is empty and has a receiver.
        let _ = requests.try_send(watch_request(RequestUnion::CreateRequest(create)));
        let stream = self.from.watch(ReceiverStream::new(watch)).await?;
        let (sender, mut responses) = mpsc::channel(BUFFERED_RESPONSES_MAX);
        reader.spawn(forward_responses(stream, sender));
        let mut batch = KeyChangeBatch::new(self.settings.max_txn_ops);
        // Latest revision from a watch response without events. It can be ahead of the last replicated change.
        let mut notified_revision = position.revision;
        let mut ticker = interval(POLL_INTERVAL);
        ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let response = tokio::select! {
                biased;
                _ = ticker.tick() => {
                    if !batch.is_empty() {
                        self.apply_changes(batch.take(), position).await?;
                    }
                    let (_, newest) = self.source_id_and_revision().await?;
                    let seen = notified_revision.max(position.revision);
                    self.progress.report(MirrorPhase::Following((newest - seen).max(0)));
                    let progress = pb::WatchProgressRequest {};
                    // If the channel is full, the previous request is still pending and is sufficient.
                    let _ = requests.try_send(watch_request(RequestUnion::ProgressRequest(progress)));
                    self.renew_due_leases(position).await?;
                    continue;
                }
                response = responses.recv() => response,
            };
            let Some(response) = response else {
                return Err(MirrorError::Transient(
                    self.from.with_endpoint("the watch stream was closed"),
                ));
            };
            let response = response.map_err(|status| self.from.classify_error(&status))?;
            self.check_not_cancelled(&response)?;
            if response.events.is_empty() {
                notified_revision = response
                    .header
                    .map_or(notified_revision, |header| header.revision);
            }
            for (revision, changes) in by_revision(response.events, &self.settings.position_key) {
                if !batch.has_room(&changes) && !batch.is_empty() {
                    self.apply_changes(batch.take(), position).await?;
                }
                let written = changes.iter().filter_map(KeyChange::written);
                let after = MirrorPosition {
                    revision,
                    fingerprint: revision_fingerprint(written),
                    ..position
                };
                if batch.has_room(&changes) {
                    batch.add(changes);
                } else {
                    self.apply_in_parts(changes, position, after).await?;
                }
                position = after;
            }
            if responses.is_empty() && !batch.is_empty() {
                self.apply_changes(batch.take(), position).await?;
            }
        }
    }

    /// Copies an oversized transaction of the source cluster by splitting it into several smaller transactions for the
    /// destination cluster.
    ///
    /// Every part except the last sets an "unfinished" flag in the mirror's stored progress. If the mirror is
    /// interrupted between two parts, its next run sees that flag.
    async fn apply_in_parts(
        &mut self,
        changes: Vec<KeyChange>,
        before: MirrorPosition,
        after: MirrorPosition,
    ) -> Result<(), MirrorError> {
        let mut batch = KeyChangeBatch::new(self.settings.max_txn_ops);
        let between = MirrorPosition {
            unfinished: true,
            ..before
        };
        for change in changes {
            let change = vec![change];
            if !batch.has_room(&change) {
                self.apply_changes(batch.take(), between).await?;
            }
            batch.add(change);
        }
        self.apply_changes(batch.take(), after).await
    }

    /// Returns an error if the response says that the watch was cancelled.
    fn check_not_cancelled(&self, response: &pb::WatchResponse) -> Result<(), MirrorError> {
        if !response.canceled {
            return Ok(());
        }
        if response.compact_revision > 0 {
            return Err(MirrorError::Compacted);
        }
        let reason = match response.cancel_reason.as_str() {
            // etcd 3.4 sends no reason.
            "" => "the server cancelled the watch without giving a reason",
            reason => reason,
        };
        let text = self.from.with_endpoint(reason);
        Err(match reason.contains("permission denied") {
            true => MirrorError::Permanent(text),
            false => MirrorError::Transient(text),
        })
    }
}

/// Reads watch responses from the source cluster's `stream` and passes them to `sender`. This keeps the stream flowing
/// while the mirror is busy writing to the destination cluster.
async fn forward_responses(
    mut stream: Streaming<pb::WatchResponse>,
    sender: mpsc::Sender<WatchResult>,
) {
    loop {
        let response = stream.message().await.transpose();
        let ended = || Err(Status::unavailable("the watch stream was closed"));
        let response = response.unwrap_or_else(ended);
        let is_last = response.is_err();
        if sender.send(response).await.is_err() || is_last {
            return;
        }
    }
}

fn watch_request(union: RequestUnion) -> pb::WatchRequest {
    pb::WatchRequest {
        request_union: Some(union),
    }
}

/// Groups watch events by revision. Events for the bookkeeping keys in which mirrors store their progress are left out.
/// This applies to this mirror's own key, `position_key`, and to the keys of other mirrors.
fn by_revision(events: Vec<mvccpb::Event>, position_key: &str) -> BTreeMap<i64, Vec<KeyChange>> {
    let mut changes = BTreeMap::new();
    for event in events {
        let deleted = event.r#type() == mvccpb::event::EventType::Delete;
        let Some(kv) = event
            .kv
            .filter(|kv| !is_position_key(&kv.key, position_key))
        else {
            continue;
        };
        let of_revision: &mut Vec<KeyChange> = changes.entry(kv.mod_revision).or_default();
        of_revision.push(match deleted {
            true => KeyChange::Delete(kv.key),
            false => KeyChange::Put(kv),
        });
    }
    changes
}
