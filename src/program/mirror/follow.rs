//! Follows a watch on the source and applies each change to the destination, in order.

use super::change::{Batch, Change};
use super::position::{Position, is_position, marks};
use super::progress::Stage;
use super::session::Session;
use super::trouble::Trouble;
use gatehouse::pb::{etcdserverpb as pb, mvccpb};
use pb::watch_request::RequestUnion;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// Maximum number of watch responses that are buffered while the destination is being written. Further responses wait
/// in the source.
const WAITING_MAX: usize = 16;

/// Interval at which the mirror queries the source's revision and renews the leases that are due.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// One item of the source's watch stream.
type Answer = Result<pb::WatchResponse, Status>;

impl Session<'_> {
    /// Replicates every change after `position` until an error occurs.
    pub(super) async fn follow(&mut self, mut position: Position) -> Result<(), Trouble> {
        let (requests, watch) = mpsc::channel(1);
        let mut reading = JoinSet::new();
        let create = pb::WatchCreateRequest {
            key: self.range.0.clone(),
            range_end: self.range.1.clone(),
            start_revision: position.revision + 1,
            ..Default::default()
        };
        // This cannot fail, because the channel is empty and has a receiver.
        let _ = requests.try_send(asks(RequestUnion::CreateRequest(create)));
        let stream = self.from.watch(ReceiverStream::new(watch)).await?;
        let (answered, mut answers) = mpsc::channel(WAITING_MAX);
        reading.spawn(read(stream, answered));
        let mut batch = Batch::new(self.settings.max_txn_ops);
        // Latest revision from a watch response without events. It can be ahead of the last replicated change.
        let mut heard = position.revision;
        let mut looks = interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let answer = tokio::select! {
                biased;
                _ = looks.tick() => {
                    if !batch.is_empty() {
                        self.bring(batch.take(), position).await?;
                    }
                    let (_, newest) = self.newest().await?;
                    let seen = heard.max(position.revision);
                    self.progress.reached(Stage::Behind((newest - seen).max(0)));
                    let progress = pb::WatchProgressRequest {};
                    // If the channel is full, the previous request is still pending and is sufficient.
                    let _ = requests.try_send(asks(RequestUnion::ProgressRequest(progress)));
                    self.keep_leases(position).await?;
                    continue;
                }
                answer = answers.recv() => answer,
            };
            let Some(answer) = answer else {
                return Err(Trouble::Passing(self.from.says("the watch has ended")));
            };
            let answer = answer.map_err(|status| self.from.trouble(&status))?;
            self.expect_open(&answer)?;
            if answer.events.is_empty() {
                heard = answer.header.map_or(heard, |header| header.revision);
            }
            for (revision, changes) in by_revision(answer.events, &self.settings.position) {
                if !batch.has_room(&changes) && !batch.is_empty() {
                    self.bring(batch.take(), position).await?;
                }
                let written = changes.iter().filter_map(Change::written);
                let after = Position {
                    revision,
                    marks: marks(written),
                    ..position
                };
                if batch.has_room(&changes) {
                    batch.add(changes);
                } else {
                    self.bring_in_parts(changes, position, after).await?;
                }
                position = after;
            }
            if answers.is_empty() && !batch.is_empty() {
                self.bring(batch.take(), position).await?;
            }
        }
    }

    /// Splits one source transaction that is too large into several destination transactions. All but the last mark the
    /// position as unfinished.
    async fn bring_in_parts(
        &mut self,
        changes: Vec<Change>,
        before: Position,
        after: Position,
    ) -> Result<(), Trouble> {
        let mut batch = Batch::new(self.settings.max_txn_ops);
        let between = Position {
            unfinished: true,
            ..before
        };
        for change in changes {
            let change = vec![change];
            if !batch.has_room(&change) {
                self.bring(batch.take(), between).await?;
            }
            batch.add(change);
        }
        self.bring(batch.take(), after).await
    }

    /// Returns an error if the response says that the watch was cancelled.
    fn expect_open(&self, answer: &pb::WatchResponse) -> Result<(), Trouble> {
        if !answer.canceled {
            return Ok(());
        }
        if answer.compact_revision > 0 {
            return Err(Trouble::Compacted);
        }
        let reason = match answer.cancel_reason.as_str() {
            // etcd 3.4 sends no reason.
            "" => "the watch was refused",
            reason => reason,
        };
        let text = self.from.says(reason);
        Err(match reason.contains("permission denied") {
            true => Trouble::Lasting(text),
            false => Trouble::Passing(text),
        })
    }
}

/// Reads watch responses into a channel, so that the stream is drained while the destination is being written.
async fn read(mut stream: Streaming<pb::WatchResponse>, answered: mpsc::Sender<Answer>) {
    loop {
        let answer = stream.message().await.transpose();
        let ended = || Err(Status::unavailable("the watch has ended"));
        let answer = answer.unwrap_or_else(ended);
        let is_last = answer.is_err();
        if answered.send(answer).await.is_err() || is_last {
            return;
        }
    }
}

fn asks(union: RequestUnion) -> pb::WatchRequest {
    pb::WatchRequest {
        request_union: Some(union),
    }
}

/// Groups events by revision. It skips the position keys of all mirrors, including this mirror's key `except`.
fn by_revision(events: Vec<mvccpb::Event>, except: &str) -> BTreeMap<i64, Vec<Change>> {
    let mut changes = BTreeMap::new();
    for event in events {
        let deleted = event.r#type() == mvccpb::event::EventType::Delete;
        let Some(kv) = event.kv.filter(|kv| !is_position(&kv.key, except)) else {
            continue;
        };
        let of_revision: &mut Vec<Change> = changes.entry(kv.mod_revision).or_default();
        of_revision.push(match deleted {
            true => Change::Delete(kv.key),
            false => Change::Put(kv),
        });
    }
    changes
}
