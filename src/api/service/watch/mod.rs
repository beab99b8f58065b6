//! The Watch service. Each client stream has one session, which handles the client's requests and produces responses
//! only as the client reads them. A slow client therefore never blocks other clients.

mod active;
mod batch_memory;
mod client_needs;
mod events;
mod lagging;
mod rejection;
mod responses;
mod resumption;

pub(in crate::api) use responses::{WatchCancelReason, WatchResponseWithCancelReason};
pub(super) use resumption::FailedResumptions;

use super::Api;
use super::call::{CallContext, CallFailure};
use super::error::ApiError;
use super::limits;
use super::response_budget::ResponseMemory;
use super::token_validity::TokenValidity;
use crate::audit::{AuditedRequestResources, CallOutcome};
use crate::node::{ReadView, WatchStream, WatchUpdate};
use crate::pb::etcdserverpb as pb;
use crate::platform::wait_for_reads;
use crate::state::KeyAndRangeEnd;
use active::ActiveWatch;
use bytes::Bytes;
use client_needs::{AfterRejection, may_be_proxy};
use futures_util::future::FutureExt as _;
use futures_util::stream::{Stream, StreamExt as _};
use pb::watch_request::RequestUnion;
use responses::{WatchOptions, cancelled, created};
use resumption::stream_error;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use tokio::time::{Instant, sleep, sleep_until};

/// Watch id that is used in responses that do not belong to one particular watch. There are two such responses: the
/// rejection of a request to create a watch, and a progress notification for the whole stream.
const NO_WATCH: i64 = -1;

/// Maximum number of ids that a stream keeps of watches that the server has ended. Many clients never cancel these.
const ENDED_IDS_MAX: usize = 10_000;

/// Estimated memory of an open watch, without its key range.
const WATCH_BYTES: usize = 1 << 10;

/// Serves one client's watch stream. It holds the server-side state of the stream, including all watches that are open
/// on the stream.
pub(in crate::api) struct WatchStreamHandler<M, B> {
    api: Arc<Api>,
    /// The client's requests, each wrapped in `Some`.
    ///
    /// A `None` item means that the client has half-closed the gRPC stream: it sends nothing more, but still receives.
    /// A half-close does not end this stream. Only a disconnect does.
    requests: M,
    /// Whether the client has half-closed the stream and will send no more requests.
    is_half_closed: bool,
    /// Closure that creates a `CallContext` for each request on this watch stream. Every context carries the
    /// credentials with which the client opened the stream.
    begin_call: B,
    stream: WatchStream,
    /// Open watches, keyed by the watch id that the client sees. Boxed, because the nodes of a map with ascending keys
    /// stay half empty.
    watches: BTreeMap<i64, Box<ActiveWatch>>,
    /// Maps the number by which the server identifies a watch internally to the watch id that the client sees.
    ids: BTreeMap<u64, i64>,
    /// Ids of the watches that the server has ended. As in etcd, such an id is in use until the client cancels it.
    ended_ids: BTreeSet<i64>,
    next_id: i64,
    /// Watches that are behind the current revision and must read past events from the store. They take turns.
    lagging: VecDeque<LaggingWatch>,
    is_turn_of_lagging: bool,
    ready: VecDeque<WatchResponseWithCancelReason>,
    /// The reservation for `ready`, and for the response that is being sent. It exists from the first watch on.
    memory: Option<ResponseMemory>,
    /// Whether the client is still waiting for a progress notification that it requested. Such a notification covers
    /// all watches on the stream.
    progress_wanted: bool,
    next_progress: Instant,
    /// The stream ends when the client's JWT no longer meets these conditions.
    token_validity: TokenValidity,
    /// The error that ends the stream, if a watch has ended for a reason that a new login can cure. The other watches
    /// first deliver their earlier events.
    needs_login: Option<ApiError>,
    after_rejection: Option<AfterRejection>,
    /// The failure of a watch that the member could not decide on. It ends the stream, so that the client tries again.
    unavailable: Option<CallFailure>,
}

struct LaggingWatch {
    /// The server's number of the watch, which may have been closed since.
    number: u64,
    /// The next revision to read.
    from: i64,
    /// Whether the watch has missed more than [`crate::tuning::watch_indexed_changes`] changes.
    scans_rows: bool,
    /// If there was no memory for the next batch, how much it needs at least, and the revision that follows it.
    unmet_need: Option<(usize, i64)>,
    /// The revision that follows a batch which can never fit. The watch reads up to it in halves.
    too_large_before: i64,
}

impl<M, B> WatchStreamHandler<M, B>
where
    M: Stream<Item = Option<pb::WatchRequest>> + Unpin,
    B: Fn(&Api) -> CallContext,
{
    pub(in crate::api) fn new(
        api: Arc<Api>,
        requests: M,
        begin_call: B,
    ) -> WatchStreamHandler<M, B> {
        let next_progress = Instant::now() + api.node.config().watch.progress;
        WatchStreamHandler {
            stream: api.node.watches().stream(),
            api,
            requests,
            is_half_closed: false,
            begin_call,
            watches: BTreeMap::new(),
            ids: BTreeMap::new(),
            ended_ids: BTreeSet::new(),
            next_id: 0,
            lagging: VecDeque::new(),
            is_turn_of_lagging: false,
            ready: VecDeque::new(),
            memory: None,
            progress_wanted: false,
            next_progress,
            token_validity: TokenValidity::default(),
            needs_login: None,
            after_rejection: None,
            unavailable: None,
        }
    }

    /// Returns the next response to send on the watch stream.
    ///
    /// Returns `None` once the client has disconnected. Also returns `None` once the client has half-closed the stream
    /// and no watch is open, except as [`AfterRejection`] describes.
    ///
    /// # Errors
    /// Returns an error in these cases:
    ///
    /// - Reading from the store fails.
    /// - The member has installed a raft snapshot and has thereby skipped changes to the auth state.
    /// - The member no longer trusts the key that signed the stream's JWT.
    /// - The stream's JWT is from an identity provider and has expired.
    /// - The stream is anonymous, and auth has been enabled.
    /// - The stream's token has been invalidated, for example by a password change.
    /// - The member needs a quorum to create a watch, and has none.
    pub(in crate::api) async fn next(
        &mut self,
    ) -> Result<Option<WatchResponseWithCancelReason>, CallFailure> {
        let response = self.next_response().await;
        response.or_else(|error| {
            if let Some(failure) = self.unavailable.take().filter(|_| self.watches.is_empty()) {
                return Err(failure);
            }
            let call = (self.begin_call)(&self.api);
            if self.watches.is_empty() && self.needs_login.is_none() {
                return self.api.finish(&call, Err(error));
            }
            // Only the records of the watches name the user and the keys.
            call.audit().discard();
            let view = self.stream.view();
            for watch in self.watches.values() {
                watch.audit.decided_in(&view.state);
                self.api.audit_end(&watch.audit, Some(&error));
            }
            Err(call.fail(error, || self.api.node.next_request_id()))
        })
    }

    async fn next_response(&mut self) -> Result<Option<WatchResponseWithCancelReason>, ApiError> {
        loop {
            if cfg!(simulated) {
                self.assert_consistent();
            }
            if self.stream.has_missed_auth_changes() {
                return Err(ApiError::WatchInterrupted);
            }
            // A watch that was accepted is confirmed to the client, even if its token has ended since.
            if !self.ready.front().is_some_and(|next| next.message.created) {
                self.token_validity.check()?;
            }
            if let Some(response) = self.take_ready()? {
                return Ok(Some(response));
            }
            if let Some(failure) = &self.unavailable {
                return Err(failure.error.clone());
            }
            let fails_at = self.failure_time();
            if fails_at.is_some_and(|at| at <= Instant::now()) {
                self.needs_login = Some(ApiError::WatchTokenInvalidated);
            }
            if let Some(error) = &self.needs_login
                && self.lagging.is_empty()
                && self.stream.progress().is_some()
            {
                return Err(error.clone());
            }
            if self.is_half_closed && self.watches.is_empty() && !self.outlives_half_close() {
                return Ok(None);
            }
            // Poll for requests before events, so that a cancel request is handled even under a constant flow of
            // events.
            if let Some(message) = self.requests.next().now_or_never() {
                match message {
                    Some(message) => self.handle_request(message).await,
                    None => return Ok(None),
                }
            } else if let Some((number, update)) = self.next_update() {
                self.handle_update(number, update)?;
            } else if let Some(lagging) = self.lagging.pop_front() {
                self.take_turn(lagging).await?;
                wait_for_reads(self.api.node.member_id()).await;
                // A batch without events never waits for the client, and must not keep other tasks from running.
                if self.ready.is_empty() && !self.lagging.is_empty() {
                    tokio::task::yield_now().await;
                }
            } else if self.progress_wanted && self.send_progress(NO_WATCH) {
                self.progress_wanted = false;
            } else {
                let wakes_at = fails_at.unwrap_or(self.next_progress);
                tokio::select! {
                    biased;
                    message = self.requests.next() => match message {
                        Some(message) => self.handle_request(message).await,
                        None => return Ok(None),
                    },
                    () = self.stream.wait() => {}
                    () = self.token_validity.ended() => {}
                    () = sleep(self.next_progress.saturating_duration_since(Instant::now())) => {
                        self.notify_idle_watches();
                    }
                    // A write to other keys can reach a watch's start revision, and does not wake the stream.
                    () = sleep(self.api.node.config().heartbeat), if self.progress_wanted => {}
                    () = sleep_until(wakes_at), if fails_at.is_some() && self.needs_login.is_none() => {}
                }
            }
        }
    }

    /// Asserts what holds between two steps of the stream.
    fn assert_consistent(&self) {
        let lagging = BTreeSet::from_iter(self.lagging.iter().map(|watch| watch.number));
        assert_eq!(
            lagging.len(),
            self.lagging.len(),
            "a watch must not be queued twice"
        );
        assert_eq!(
            self.ids.len(),
            self.watches.len(),
            "only open watches have ids"
        );
        for (id, watch) in &self.watches {
            assert!(
                self.ids.get(&watch.number) == Some(id) && !self.ended_ids.contains(id),
                "an open watch must have an id of its own"
            );
            assert_eq!(
                watch.is_lagging,
                lagging.contains(&watch.number),
                "exactly the lagging watches take turns"
            );
            assert!(
                watch.is_lagging || watch.pending_cancellation.is_none(),
                "only the events of a lagging watch may delay its cancellation"
            );
        }
    }

    /// Returns the next update of a watch, unless it is the turn of a lagging watch. The two kinds alternate.
    fn next_update(&mut self) -> Option<(u64, WatchUpdate)> {
        let has_to_wait = self.is_turn_of_lagging && !self.lagging.is_empty();
        self.is_turn_of_lagging = !has_to_wait;
        if has_to_wait {
            None
        } else {
            self.stream.news()
        }
    }

    async fn handle_request(&mut self, message: Option<pb::WatchRequest>) {
        let Some(message) = message else {
            self.is_half_closed = true;
            return;
        };
        match message.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.handle_create(create).await,
            Some(RequestUnion::CancelRequest(cancel)) => self.cancel(cancel.watch_id),
            // A progress request on a stream without watches is ignored.
            Some(RequestUnion::ProgressRequest(_)) => self.progress_wanted = !self.ids.is_empty(),
            None => {}
        }
    }

    async fn handle_create(&mut self, create: pb::WatchCreateRequest) {
        let call = (self.begin_call)(&self.api);
        let opened = self.create(&call, &create).await;
        match self.api.finish(&call, opened) {
            Ok(response) => self.ready.push_back(response),
            Err(failure) if failure.error.is_unavailable() => self.unavailable = Some(failure),
            Err(failure) => self.reject(&call, &create, failure),
        }
    }

    /// Cancels watch `id` at the client's request, even if the server has already ended it. If the id is not in use,
    /// the request is ignored and no response is sent.
    fn cancel(&mut self, id: i64) {
        if self.close(id) || self.ended_ids.remove(&id) {
            let header = self.api.view_header(&self.stream.view());
            self.ready.push_back(cancelled(header, id, None));
        }
    }

    async fn create(
        &mut self,
        call: &CallContext,
        message: &pb::WatchCreateRequest,
    ) -> Result<WatchResponseWithCancelReason, ApiError> {
        let key = if message.key.is_empty() {
            Bytes::from_static(b"\0")
        } else {
            // A copy, because a slice would keep the stream's receive buffer.
            Bytes::copy_from_slice(&message.key)
        };
        let range = KeyAndRangeEnd {
            key,
            range_end: Bytes::copy_from_slice(&message.range_end),
        };
        call.audit()
            .describe(|| AuditedRequestResources::range(&range));
        if message.start_revision < 0 {
            let text = "etcdserver: mvcc: required revision has been compacted";
            return Ok(self.reject_invalid_create(call, text));
        }
        // Resolve the caller first. The permission is then checked on a view that is at least as recent.
        let mut resolved = self.api.resolve_for_keys(call).await?;
        let bytes = WATCH_BYTES + range.key.len() + range.range_end.len();
        let memory = limits::acquire(&self.api.limits.watch_bytes, call.owner(), bytes)?;
        let start = message.start_revision;
        let (view, opened) = loop {
            let (view, opened) = self.stream.open(resolved.caller, range.clone(), start);
            let mode = |view: &ReadView| (view.state.auth_enabled(), view.state.has_users());
            if mode(&view) == mode(&resolved.view) {
                break (view, opened);
            }
            // The call's token now means something else, or the bound on staleness has begun to apply.
            if let Ok(number) = opened {
                self.stream.close(number);
            }
            resolved = self.api.resolve_for_keys(call).await?;
        };
        self.api.report_served(call, &view);
        let number = opened?;
        let id = match self.assign_id(message, &range) {
            Ok(id) => id,
            Err(text) => {
                self.stream.close(number);
                return Ok(self.reject_invalid_create(call, text));
            }
        };
        let watch = ActiveWatch {
            number,
            is_lagging: false,
            range,
            options: WatchOptions::of(message),
            may_be_proxy: may_be_proxy(call, message),
            start_revision: start,
            created_at: view.state.meta().kv_revision,
            sent_revision: if start == 0 {
                view.state.meta().kv_revision
            } else {
                start
            },
            is_at_creation: start == 0,
            progress_notify: message.progress_notify,
            has_sent_events: false,
            pending_cancellation: None,
            audit: call.audit().clone(),
            memory,
        };
        if let Some(validity) = call.token_validity()
            && self.api.node.config().watch.rechecks
        {
            self.token_validity = validity;
        }
        self.watches.insert(id, Box::new(watch));
        self.ids.insert(number, id);
        self.memory = Some(self.api.new_response_memory(call));
        self.after_rejection = None;
        Ok(created(self.api.view_header(&view), id, None))
    }

    /// Chooses the id for a new watch, or accepts the id that the client requested. Fails with etcd's error text if the
    /// watch's key range is empty, or if the requested id is already in use.
    fn assign_id(
        &mut self,
        message: &pb::WatchCreateRequest,
        range: &KeyAndRangeEnd,
    ) -> Result<i64, &'static str> {
        if range.is_empty() {
            return Err("mvcc: watcher range is empty");
        }
        if message.watch_id != 0 {
            return if self.is_in_use(message.watch_id) {
                Err("mvcc: duplicate watch ID provided on the WatchStream")
            } else {
                Ok(message.watch_id)
            };
        }
        Ok(self.unused_id())
    }

    fn unused_id(&mut self) -> i64 {
        while self.is_in_use(self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    fn reject_invalid_create(
        &self,
        call: &CallContext,
        text: &'static str,
    ) -> WatchResponseWithCancelReason {
        self.api
            .audit_outcome(call.audit(), || CallOutcome::Failed(text.to_owned()));
        self.reject_create(WatchCancelReason::Text(text))
    }

    fn is_in_use(&self, id: i64) -> bool {
        self.watches.contains_key(&id) || self.ended_ids.contains(&id)
    }

    fn reject_create(&self, reason: WatchCancelReason) -> WatchResponseWithCancelReason {
        let header = self.api.view_header(&self.stream.view());
        created(header, NO_WATCH, Some(reason))
    }

    /// Closes watch `id` although the client has not cancelled it.
    fn end(&mut self, id: i64) {
        self.close(id);
        if self.ended_ids.len() == ENDED_IDS_MAX {
            self.ended_ids.pop_first();
        }
        self.ended_ids.insert(id);
    }

    fn close(&mut self, id: i64) -> bool {
        let Some(watch) = self.watches.remove(&id) else {
            return false;
        };
        self.ids.remove(&watch.number);
        self.stream.close(watch.number);
        true
    }

    /// Cancels watch `id` if the server has marked it for cancellation (`pending_cancellation`), for example because
    /// the client has lost its permission.
    ///
    /// The client may still be entitled to the events from before that loss. Queue those events before calling this
    /// method.
    fn cancel_if_pending(&mut self, id: i64, view: &ReadView) {
        let ended = self.watches.get_mut(&id).and_then(|watch| {
            let (last, reason) = watch.pending_cancellation.take()?;
            let needs_progress =
                stream_error(&reason).is_some() && watch.needs_progress(last, view);
            let next = (watch.may_be_proxy).then(|| watch.start_revision.max(last + 1));
            Some((last, reason, watch.audit.clone(), needs_progress, next))
        });
        if let Some((last, reason, audit, needs_progress, proxy_revision)) = ended {
            self.end(id);
            let needs_login = stream_error(&reason);
            let failure = CallFailure {
                error: reason.into(),
                request_id: String::new(),
            };
            audit.decided_in(&view.state);
            self.api.audit_end(&audit, Some(&failure.error));
            if needs_login.is_some() {
                self.needs_login = needs_login;
                if needs_progress {
                    let header = self.api.header(last, view.term);
                    self.ready.push_back(responses::progress(header, id));
                }
                return;
            }
            let reason = WatchCancelReason::Error(Box::new(failure));
            let header = self.api.view_header(view);
            let mut response = cancelled(header, id, Some(reason));
            response.message.compact_revision = proxy_revision.unwrap_or(0);
            self.ready.push_back(response);
        }
    }

    /// Queues a progress notification for watch `id`, or for the whole stream if `id` is [`NO_WATCH`]. Returns whether
    /// a notification was queued.
    ///
    /// Nothing is queued in two cases:
    ///
    /// - Events are still waiting to be sent.
    /// - The notification would cover a watch whose start revision is still in the future. A client that reconnects
    ///   resumes from the revision of the last notification. It would then get events from before its start revision.
    fn send_progress(&mut self, id: i64) -> bool {
        let Some(revision) = self.stream.progress().filter(|_| self.lagging.is_empty()) else {
            return false;
        };
        let starts_later = |watch: &ActiveWatch| watch.start_revision > revision;
        let is_early = match id {
            NO_WATCH => self.watches.values().any(|watch| starts_later(watch)),
            id => self
                .watches
                .get(&id)
                .is_some_and(|watch| starts_later(watch)),
        };
        if is_early {
            return false;
        }
        let mut header = self.api.view_header(&self.stream.view());
        header.revision = revision;
        self.ready.push_back(responses::progress(header, id));
        true
    }

    fn notify_idle_watches(&mut self) {
        self.next_progress = Instant::now() + self.api.node.config().watch.progress;
        let idle = |(id, watch): (&i64, &mut Box<ActiveWatch>)| {
            let has_sent_events = std::mem::take(&mut watch.has_sent_events);
            (watch.progress_notify && !has_sent_events).then_some(*id)
        };
        let idle: Vec<i64> = self.watches.iter_mut().filter_map(idle).collect();
        for id in idle {
            self.send_progress(id);
        }
    }
}
