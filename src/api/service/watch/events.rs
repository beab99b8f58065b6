//! Turns the queued changes of a stream's watches into responses, within the memory for responses.

use super::batch_memory::BatchMemory;
use super::responses::{WatchResponseWithCancelReason, event_responses};
use super::{Api, ApiError, CallContext, LaggingWatch, WatchStreamHandler};
use crate::api::service::response_budget::ResponseMemory;
use crate::node::WatchUpdate;
use crate::pb::etcdserverpb as pb;
use futures_util::stream::Stream;

impl<M, B> WatchStreamHandler<M, B>
where
    M: Stream<Item = Option<pb::WatchRequest>> + Unpin,
    B: Fn(&Api) -> CallContext,
{
    /// Takes the next response that is ready. If there is none, the client has got all, and their memory is released.
    pub(super) fn take_ready(&mut self) -> Result<Option<WatchResponseWithCancelReason>, ApiError> {
        let Some(mut response) = self.ready.pop_front() else {
            self.release_memory();
            return Ok(None);
        };
        let pb::WatchResponse {
            header,
            watch_id,
            events,
            ..
        } = &response.message;
        self.api.node.metrics().events.add(events.len() as u64);
        if let Some((changes, options)) = response.rest.take() {
            let view = self.stream.view();
            let header = header.unwrap_or_default();
            let memory = BatchMemory::new(None, &view);
            let (next, _) = event_responses(&header, *watch_id, changes, &options, &memory)?;
            for response in next.into_iter().rev() {
                self.ready.push_front(response);
            }
        }
        Ok(Some(response))
    }

    pub(super) fn release_memory(&self) {
        self.memory.iter().for_each(ResponseMemory::release);
    }

    pub(super) fn handle_update(
        &mut self,
        number: u64,
        update: WatchUpdate,
    ) -> Result<(), ApiError> {
        let Some((id, watch)) = self
            .ids
            .get(&number)
            .and_then(|id| Some((*id, self.watches.get_mut(id)?)))
        else {
            return Ok(());
        };
        let WatchUpdate {
            changes,
            behind,
            ended,
            view,
        } = update;
        let header = self.api.view_header(&view);
        let memory = BatchMemory::new(self.memory.as_ref(), &view);
        let first = changes.first().map(|(at, _)| at.main);
        for (_, record) in &changes {
            memory.add_change(record);
        }
        let (mut responses, mut left_out) =
            event_responses(&header, id, changes.into(), &watch.options, &memory)?;
        if memory.unmet_need().is_some() {
            responses.clear();
            left_out = first;
        }
        if left_out.is_some() {
            self.stream.read_from_store(number);
        }
        let behind = left_out.or(behind);
        watch.note_sent(&responses);
        watch.pending_cancellation = ended;
        watch.is_lagging |= behind.is_some();
        let is_lagging = watch.is_lagging;
        self.ready.extend(responses);
        if let Some(from) = behind {
            self.lagging.push_back(LaggingWatch {
                number,
                from,
                scans_rows: false,
                unmet_need: None,
                too_large_before: 0,
            });
        } else if !is_lagging {
            self.cancel_if_pending(id, &view);
        }
        Ok(())
    }
}
