//! Watches that are behind the current revision, and read past events from the store.

use super::responses::{self, event_responses};
use super::{Api, ApiError, CallContext, LaggingWatch, WatchStreamHandler};
use crate::api::service::stream_access::wait_for_next_chunk;
use crate::pb::etcdserverpb as pb;
use crate::platform::{blocking, charge_reads};
use crate::tuning;
use futures_util::stream::Stream;
use std::time::Duration;
use tokio::time::sleep;

/// Maximum number of attempts to catch up before a lagging watch is queued again. Each write moves the target.
const CATCH_UP_ATTEMPTS: usize = 4;

const SCAN_RETRY_DELAY: Duration = Duration::from_millis(10);

impl<M, B> WatchStreamHandler<M, B>
where
    M: Stream<Item = Option<pb::WatchRequest>> + Unpin,
    B: Fn(&Api) -> CallContext,
{
    /// Advances a lagging watch until it has caught up or read a full batch. If it is still behind, it is queued again.
    pub(super) async fn take_turn(&mut self, mut lagging: LaggingWatch) -> Result<(), ApiError> {
        let from = lagging.from;
        let id = self.ids.get(&lagging.number);
        let watch = id.and_then(|id| self.watches.get(id));
        // Events from before the watch are a read of old data, like the chunks of a RangeStream.
        if watch.is_some_and(|it| from <= it.created_at) && self.api.node.config().watch.rechecks {
            wait_for_next_chunk(&self.api.node, self.api.max_staleness).await?;
        }
        for _ in 0..CATCH_UP_ATTEMPTS {
            match self.catch_up_from_store(&mut lagging)? {
                None => return Ok(()),
                Some(newest) if lagging.from <= newest => break,
                Some(_) => {}
            }
        }
        let has_to_wait = lagging.from == from;
        self.lagging.push_back(lagging);
        // Queueing for the limit would reserve a share for a stream that its client may never read again.
        if has_to_wait {
            tokio::select! {
                biased;
                () = self.stream.wait() => {}
                () = sleep(SCAN_RETRY_DELAY) => {}
            }
        }
        Ok(())
    }

    /// Advances a watch that is behind the current revision. If events remained to be read, returns the store's revision.
    ///
    /// - If stored events remain, the next batch of them is read from the store and queued for sending, unless too
    ///   many scans are running.
    /// - If the watch has caught up, it is switched to receiving new events as they happen.
    /// - If its next revision has been compacted, the watch is cancelled.
    fn catch_up_from_store(&mut self, lagging: &mut LaggingWatch) -> Result<Option<i64>, ApiError> {
        let id = self.ids.get(&lagging.number).copied();
        let Some((id, watch)) = id.and_then(|id| Some((id, self.watches.get_mut(&id)?))) else {
            return Ok(None);
        };
        let from = lagging.from;
        let view = match self.stream.caught_up(watch.number, from) {
            Ok(()) => {
                watch.is_lagging = false;
                let view = self.stream.view();
                self.cancel_if_pending(id, &view);
                return Ok(None);
            }
            Err(view) => view,
        };
        let oldest = self.stream.oldest_revision(watch.number, &view);
        // A client that has seen a skipped revision may have got events that a recovery has lost.
        let oldest = oldest.max(view.state.end_of_skip(from.saturating_sub(1)).unwrap_or(0));
        let header = self.api.view_header(&view);
        if from < oldest {
            self.end(id);
            self.ready
                .push_back(responses::compacted(header, id, oldest));
            return Ok(None);
        }
        let newest = view.state.meta().kv_revision;
        // The view may include a revocation that is newer than the watch's last update, and writes that follow it.
        watch.pending_cancellation = self.stream.cancellation(watch.number);
        let last = watch
            .pending_cancellation
            .as_ref()
            .map_or(newest, |(last, _)| *last);
        if from > last {
            self.cancel_if_pending(id, &view);
            return Ok(None);
        }
        let indexed = match lagging.scans_rows {
            true => None,
            false => view
                .state
                .changes_since(&watch.range, from, tuning::watch_indexed_changes()),
        };
        lagging.scans_rows = indexed.is_none();
        let member_id = self.api.node.member_id();
        let read = || {
            let (changes, next) = match indexed {
                Some(revisions) => {
                    charge_reads(member_id, 1 + revisions.len());
                    view.values.changes_at(&revisions, last.min(newest))?
                }
                None => view.values.changes(from, last.min(newest), |key| {
                    charge_reads(member_id, 1);
                    watch.range.contains(key)
                })?,
            };
            let (responses, left_out) =
                event_responses(&header, id, changes, &watch.options, &view)?;
            Ok::<_, ApiError>((responses, left_out.unwrap_or(next)))
        };
        // A batch never splits a revision, so a scan has no limit. It must not occupy a worker of the runtime.
        let (responses, next) = if lagging.scans_rows {
            let scans = &self.api.limits.watch_scans;
            let Some(_share) = scans.try_acquire(watch.memory.owner().clone(), 1) else {
                return Ok(Some(newest));
            };
            blocking(read)?
        } else {
            read()?
        };
        watch.note_sent(&responses);
        self.deliver(responses);
        lagging.from = next;
        Ok(Some(newest))
    }
}
