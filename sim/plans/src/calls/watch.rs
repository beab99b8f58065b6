//! Watch calls: opens a watch, collects its events for a fixed time, then closes it.

use super::request::bytes;
use super::{CallContext, code_name, reply};
use futures_util::stream::{self, Stream, StreamExt as _};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::Refusal;
use gatehouse_judge::record::{
    HistoryEventKind, Reply, WatchOptions, WatchProgress, WatchRequest, WatchResponse,
};
use gatehouse_judge::text::Text;
use pb::watch_create_request::FilterType;
use pb::watch_request::RequestUnion;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::{Code, Response, Status, Streaming};

/// Watch IDs of two optional duplicates of the watch under test, which share its stream. The first duplicate is created
/// before that watch, and the second after it. On etcd, a third replaces the second. Their events are not part of the
/// call's reply.
const DUPLICATE_WATCH_IDS: [i64; 3] = [7, 8, 9];

/// Watch ID of responses that apply to all watches on a stream, such as the response to a progress request.
const STREAM_WIDE_WATCH_ID: i64 = -1;

/// End of the error of a stream whose token has been invalidated, has expired, or has lost its signing key.
const NEEDS_NEW_TOKEN: &str = "open it again with a new token";

/// Number of progress requests sent by a watch that has the `progress` option.
const PROGRESS_REQUESTS: u32 = 8;

impl CallContext<'_> {
    /// Opens one watch on a new stream and collects its events. Once the watch has been created, the call counts as
    /// successful, even if the stream later fails.
    pub(super) async fn watch(&self, watch: &WatchRequest) -> Result<Reply, Status> {
        let (options, is_etcd) = (watch.options, self.environment.is_simulated_etcd());
        let create = self.create_request(watch);
        let listening = Duration::from_millis(watch.for_ms);
        // The stream is cancelled only when both of its directions are dropped, so the requests end with this call.
        let (_is_open, closed) = oneshot::channel::<()>();
        let mut request =
            self.request(requests(create, options, listening, is_etcd).take_until(closed));
        request.set_timeout(self.stream_timeout(listening));
        let mut watches = self.watches.clone();
        let mut recorded = self.environment.is_simulated().then(Vec::new);
        let opened = async {
            let opened = watches.watch(request).await.map_err(as_rejection)?;
            let mut stream = opened.into_inner();
            let mut responses = ResponseReader::new(&mut stream, &mut recorded);
            if options.twin {
                next_create_response(&mut responses).await?;
            }
            let created = next_create_response(&mut responses).await?;
            Ok(Response::new((created, stream)))
        };
        let (created, mut stream) = self.await_response(opened).await?;
        let mut responses = ResponseReader::new(&mut stream, &mut recorded);
        self.before_response().await;
        self.listen(watch, &created, &mut responses).await
    }

    pub(super) fn create_request(&self, watch: &WatchRequest) -> pb::WatchCreateRequest {
        let (options, is_etcd) = (watch.options, self.environment.is_simulated_etcd());
        let filters = [
            options.no_put.then_some(FilterType::Noput),
            options.no_delete.then_some(FilterType::Nodelete),
        ];
        pb::WatchCreateRequest {
            key: bytes(&watch.key),
            range_end: bytes(&watch.range_end),
            start_revision: watch.start_revision,
            prev_kv: options.prev_kv,
            progress_notify: is_etcd && options.progress,
            fragment: is_etcd && options.prev_kv,
            filters: filters.into_iter().flatten().map(Into::into).collect(),
            ..Default::default()
        }
    }

    /// Collects the events of the watch whose creation the member has answered with `created`.
    pub(super) async fn listen(
        &self,
        watch: &WatchRequest,
        created: &pb::WatchResponse,
        responses: &mut ResponseReader<'_>,
    ) -> Result<Reply, Status> {
        let (options, listening) = (watch.options, Duration::from_millis(watch.for_ms));
        if created.canceled {
            return Err(parse_cancel_reason(&created.cancel_reason));
        }
        let mut reply = reply::header(created.header.as_ref());
        if !self.unread.is_zero() {
            sleep(self.unread).await;
        }
        // A timeout here means that the watch was still open and the client closed it.
        let collected = timeout(
            listening.saturating_sub(self.unread),
            collect_events(responses, options, &mut reply),
        )
        .await;
        reply.watched.get_or_insert_default().left = collected.is_err();
        if let Some(recorded) = responses.recorded.take() {
            let (call, responses) = (self.number, recorded.into());
            self.environment
                .event(HistoryEventKind::WatchStream { call, responses });
        }
        Ok(reply)
    }
}

pub(super) struct ResponseReader<'s> {
    stream: &'s mut Streaming<pb::WatchResponse>,
    /// The responses so far, if the history gets them.
    recorded: &'s mut Option<Vec<WatchResponse>>,
}

impl<'s> ResponseReader<'s> {
    pub(super) fn new(
        stream: &'s mut Streaming<pb::WatchResponse>,
        recorded: &'s mut Option<Vec<WatchResponse>>,
    ) -> Self {
        ResponseReader { stream, recorded }
    }

    /// Returns the next response. Like etcd's client, it joins fragments, and drops those whose last one never arrives.
    async fn message(&mut self) -> Result<Option<pb::WatchResponse>, Status> {
        let mut events = Vec::new();
        while let Some(mut response) = self.stream.message().await? {
            events.append(&mut response.events);
            if !response.fragment {
                response.events = events;
                if let Some(recorded) = self.recorded {
                    recorded.push(reply::watch_response(&response));
                }
                return Ok(Some(response));
            }
        }
        Ok(None)
    }
}

/// Returns the request stream of a watch. The stream does not end by itself, because that would end the watch. With
/// `repeats_ids`, each twin is requested again while its ID is taken. The second twin is also cancelled and at once
/// created again. With `repeats_ids` it then gets a new ID, because etcd sends events and confirmations from two queues, so
/// the events of two watches with one ID cannot be told apart.
fn requests(
    create: pb::WatchCreateRequest,
    options: WatchOptions,
    listening: Duration,
    repeats_ids: bool,
) -> impl Stream<Item = pb::WatchRequest> {
    let mut timed = Vec::new();
    let ids = [
        options.twin.then_some(DUPLICATE_WATCH_IDS[0]),
        Some(0),
        options.twin_behind.then_some(DUPLICATE_WATCH_IDS[1]),
    ];
    let create = |watch_id| {
        RequestUnion::CreateRequest(pb::WatchCreateRequest {
            watch_id,
            ..create.clone()
        })
    };
    let cancel = |watch_id| RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id });
    for mut watch_id in ids.into_iter().flatten() {
        timed.push((Duration::ZERO, create(watch_id)));
        if watch_id != 0 {
            // On Gatehouse, a later request could end the whole stream, because the token may have expired by then.
            let later = listening / 4 * u32::from(repeats_ids);
            timed.extend(repeats_ids.then(|| (later, create(watch_id))));
            if watch_id == DUPLICATE_WATCH_IDS[1] {
                timed.push((later, cancel(watch_id)));
                watch_id = DUPLICATE_WATCH_IDS[1 + usize::from(repeats_ids)];
                timed.push((later, create(watch_id)));
            }
            timed.push((listening / 2, cancel(watch_id)));
        }
    }
    for number in (0..PROGRESS_REQUESTS).filter(|_| options.progress) {
        let progress = RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
        timed.push((listening / PROGRESS_REQUESTS * number, progress));
    }
    timed.sort_by_key(|(after, _)| *after);
    let start = Instant::now();
    let send_when_due = move |(after, request): (Duration, RequestUnion)| async move {
        if !after.is_zero() {
            sleep_until(start + after).await;
        }
        pb::WatchRequest {
            request_union: Some(request),
        }
    };
    stream::iter(timed)
        .then(send_when_due)
        .chain(stream::pending())
}

/// Returns the next response that confirms or rejects the creation of a watch, skipping all other responses.
pub(super) async fn next_create_response(
    responses: &mut ResponseReader<'_>,
) -> Result<pb::WatchResponse, Status> {
    while let Some(response) = responses.message().await.map_err(as_rejection)? {
        if response.created {
            return Ok(response);
        }
    }
    Err(Status::unknown("the stream ended without a response"))
}

/// Converts the error of a stream that ends before its watch is created.
pub(super) fn as_rejection(status: Status) -> Status {
    match status.code() == Code::Unavailable && status.message().ends_with(NEEDS_NEW_TOKEN) {
        true => Status::unauthenticated(format!("etcdserver: {}", Refusal::InvalidToken.text())),
        false => status,
    }
}

/// Records the watch's events and progress notifications in `reply` until the watch ends.
async fn collect_events(
    responses: &mut ResponseReader<'_>,
    options: WatchOptions,
    reply: &mut Reply,
) {
    let watched = reply.watched.get_or_insert_default();
    loop {
        let response = match responses.message().await {
            Ok(Some(response)) => response,
            Ok(None) => return,
            Err(status) => {
                match cause_of_new_login(&status) {
                    Some(cause) => {
                        watched.ended = Some(format!("etcdserver: {}", cause.text()).into())
                    }
                    None => reply.stream_error = auth_error(&status),
                }
                return;
            }
        };
        if response.created || DUPLICATE_WATCH_IDS.contains(&response.watch_id) {
            continue;
        }
        let is_periodic = options.progress && response.events.is_empty() && !response.canceled;
        if response.watch_id == STREAM_WIDE_WATCH_ID || is_periodic {
            watched.progress.push(WatchProgress {
                revision: reply::header(response.header.as_ref()).revision,
                events_before: watched.changes.len(),
            });
        }
        for event in &response.events {
            watched.changes.push(reply::change(event));
            if options.prev_kv {
                let previous = event.prev_kv.as_ref().map(reply::pair);
                reply.kvs.push(previous.unwrap_or_default());
            }
        }
        if response.canceled {
            // A cancellation due to compaction has no reason text, only the compacted revision.
            watched.ended = Some(match response.compact_revision {
                0 => parse_cancel_reason(&response.cancel_reason)
                    .message()
                    .into(),
                _ => format!("etcdserver: {}", Refusal::Compacted.text()).into(),
            });
            return;
        }
    }
}

/// Gatehouse ends a watch together with its stream if a new login can cure the cause. The checks are those of a
/// cancellation for that cause.
fn cause_of_new_login(status: &Status) -> Option<Refusal> {
    let text = status.message();
    match status.code() {
        Code::Unavailable if text.ends_with("log in and open the watch again") => {
            Some(Refusal::UserEmpty)
        }
        Code::Unavailable if text.contains("the watch's token is no longer valid") => {
            Some(Refusal::InvalidToken)
        }
        _ => None,
    }
}

/// Returns the error that ended a stream, if its cause is the client's token or permission.
pub(super) fn auth_error(status: &Status) -> Option<Text> {
    let is_about_auth = matches!(
        status.code(),
        Code::PermissionDenied | Code::Unauthenticated
    ) || status.message().ends_with(NEEDS_NEW_TOKEN)
        || cause_of_new_login(status).is_some()
        || matches!(
            Refusal::from_message(status.message()),
            Some(Refusal::UserEmpty | Refusal::OldRevision)
        );
    is_about_auth.then(|| status.message().into())
}

/// Parses the reason that the server gives for cancelling a watch. The reason is a gRPC status as Go formats it: `rpc
/// error: code = CODE desc = MESSAGE`.
fn parse_cancel_reason(reason: &str) -> Status {
    let formatted = reason.strip_prefix("rpc error: code = ");
    let Some((name, message)) = formatted.and_then(|rest| rest.split_once(" desc = ")) else {
        // Like etcd's client, recognise this error by its text alone.
        return match Refusal::from_message(reason) {
            Some(Refusal::Compacted) => Status::out_of_range(reason),
            _ => Status::unknown(reason),
        };
    };
    let mut codes = (0..=16).map(Code::from_i32);
    let code = codes.find(|code| code_name(&Status::new(*code, "")) == name);
    Status::new(code.unwrap_or(Code::Unknown), message)
}

#[cfg(test)]
mod tests {
    use super::parse_cancel_reason;
    use tonic::Code;

    #[test]
    fn cancel_reason_is_parsed_into_grpc_code_and_message() {
        let denied = parse_cancel_reason(
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
        );
        assert_eq!(
            (denied.code(), denied.message()),
            (Code::PermissionDenied, "etcdserver: permission denied")
        );
        let other = parse_cancel_reason("mvcc: watcher range is empty");
        assert_eq!(
            (other.code(), other.message()),
            (Code::Unknown, "mvcc: watcher range is empty")
        );
    }
}
