//! Watches that are behind the current revision, and read past events from the store.

use super::batch_memory::BatchMemory;
use super::responses::{self, WatchCancelReason, event_responses};
use super::{Api, ApiError, CallContext, LaggingWatch, WatchStreamHandler};
use crate::api::service::call::CallFailure;
use crate::api::service::response_budget::RETRY_DELAY;
use crate::api::service::stream_access::wait_for_next_chunk;
use crate::node::ReadView;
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
        let delay = lagging.unmet_need.map_or(SCAN_RETRY_DELAY, |_| RETRY_DELAY);
        self.lagging.push_back(lagging);
        // Queueing for the limit would reserve a share for a stream that its client may never read again.
        if has_to_wait && self.ready.is_empty() {
            self.release_memory();
            tokio::select! {
                biased;
                () = self.stream.wait() => {}
                () = sleep(delay) => {}
            }
        }
        Ok(())
    }

    /// Advances a watch that is behind the current revision. If events remained to be read, returns the store's revision.
    ///
    /// - If stored events remain, the next batch of them is read from the store and queued for sending, unless too
    ///   many scans are running or the memory for responses has no room.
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
        self.read_batch(lagging, id, &view, last.min(newest))?;
        Ok(Some(newest))
    }

    /// Queues the next events of watch `id` up to the revision `last`, unless the watch must wait.
    fn read_batch(
        &mut self,
        lagging: &mut LaggingWatch,
        id: i64,
        view: &ReadView,
        mut last: i64,
    ) -> Result<(), ApiError> {
        let (Some(watch), Some(reservation)) = (self.watches.get_mut(&id), &self.memory) else {
            return Ok(());
        };
        // The reservation has room for one batch.
        if reservation.bytes() > 0 {
            return Ok(());
        }
        let (from, header) = (lagging.from, self.api.view_header(view));
        if let Some((bytes, next)) = lagging.unmet_need {
            match reservation.grow_to(bytes) {
                Ok(()) => {}
                Err(ApiError::NoResponseMemory) => return Ok(()),
                Err(_) if next > from + 1 => lagging.too_large_before = next,
                Err(error) => {
                    self.end_before(id, next, error, header);
                    return Ok(());
                }
            }
            lagging.unmet_need = None;
        }
        if from < lagging.too_large_before {
            last = last.min(from.midpoint(lagging.too_large_before - 1));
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
            let memory = BatchMemory::new(Some(reservation), view);
            let keep = |record: &_| memory.add_change(record);
            let (changes, next) = match indexed {
                Some(revisions) => {
                    charge_reads(member_id, 1 + revisions.len());
                    view.values.changes_at(&revisions, last, &keep)?
                }
                None => {
                    let is_watched = |key: &[u8]| {
                        charge_reads(member_id, 1);
                        watch.range.contains(key)
                    };
                    view.values.changes(from, last, is_watched, &keep)?
                }
            };
            let (responses, left_out) =
                event_responses(&header, id, changes.into(), &watch.options, &memory)?;
            Ok::<_, ApiError>((responses, left_out.unwrap_or(next), memory.unmet_need()))
        };
        // A batch never splits a revision, so a scan has no limit. It must not occupy a worker of the runtime.
        let (responses, next, unmet_need) = if lagging.scans_rows {
            let scans = &self.api.limits.watch_scans;
            let Some(_share) = scans.try_acquire(watch.memory.owner().clone(), 1) else {
                return Ok(());
            };
            blocking(read)?
        } else {
            read()?
        };
        if let Some(bytes) = unmet_need {
            reservation.release();
            lagging.unmet_need = Some((bytes, next));
            return Ok(());
        }
        watch.note_sent(&responses);
        self.ready.extend(responses);
        lagging.from = next;
        Ok(())
    }

    /// Ends watch `id`, whose events before the revision `next` can never be sent. Its client sees them as compacted, and
    /// so reads the keys again instead of asking for the same events.
    fn end_before(&mut self, id: i64, next: i64, error: ApiError, header: pb::ResponseHeader) {
        tracing::warn!(%error, "cancelled a watch: the events of one revision are too large");
        self.end(id);
        let mut response = responses::compacted(header, id, next);
        let request_id = String::new();
        let failure = CallFailure { error, request_id };
        response.reason = Some(WatchCancelReason::Error(Box::new(failure)));
        self.ready.push_back(response);
    }
}
