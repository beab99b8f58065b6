//! Builds the responses of the Watch service, following etcd's `server/etcdserver/api/v3rpc/watch.go`.

use super::super::call::CallFailure;
use super::super::error::ApiError;
use super::batch_memory::BatchMemory;
use crate::pb::etcdserverpb as pb;
use crate::pb::mvccpb;
use crate::state::{Caller, KEY_BYTES, KeyAndRangeEnd, KvRecord, KvRevision, Range};
use crate::tuning;
use crate::wire::response::key_value;
use mvccpb::event::EventType;
use pb::watch_create_request::FilterType;
use prost::Message as _;
use std::collections::VecDeque;

/// A watch response together with the reason why the watch was cancelled, if it was. The reason is kept in structured
/// form here. The transport layer converts it to text before it sends the response.
pub(in crate::api) struct WatchResponseWithCancelReason {
    pub(in crate::api) message: pb::WatchResponse,
    pub(in crate::api) reason: Option<WatchCancelReason>,
    /// The changes whose responses must follow this one at once. They are built only as the client reads.
    pub(super) rest: Option<(Changes, WatchOptions)>,
}

pub(super) type Changes = VecDeque<(KvRevision, KvRecord)>;

/// Reason why a watch was cancelled or could not be created.
pub(in crate::api) enum WatchCancelReason {
    /// The reason is one of etcd's fixed error texts. The text is sent to the client unchanged.
    Text(&'static str),
    /// The reason is an API error. It is converted to the same text that the client would see if a call failed with
    /// this error.
    Error(Box<CallFailure>),
}

/// The options that a client chose for a watch. They determine which events the client receives and how the responses
/// are built.
#[derive(Clone, Copy)]
pub(super) struct WatchOptions {
    puts: bool,
    deletions: bool,
    prev_kv: bool,
    /// Whether the events of one revision may be split across several responses.
    fragment: bool,
}

impl WatchOptions {
    pub(super) fn of(message: &pb::WatchCreateRequest) -> WatchOptions {
        let filters = |filter: FilterType| message.filters.contains(&filter.into());
        WatchOptions {
            puts: !filters(FilterType::Noput),
            deletions: !filters(FilterType::Nodelete),
            prev_kv: message.prev_kv,
            fragment: message.fragment,
        }
    }
}

fn without_reason(message: pb::WatchResponse) -> WatchResponseWithCancelReason {
    WatchResponseWithCancelReason {
        message,
        reason: None,
        rest: None,
    }
}

pub(super) fn created(
    header: pb::ResponseHeader,
    id: i64,
    reason: Option<WatchCancelReason>,
) -> WatchResponseWithCancelReason {
    WatchResponseWithCancelReason {
        message: pb::WatchResponse {
            header: Some(header),
            watch_id: id,
            created: true,
            canceled: reason.is_some(),
            ..Default::default()
        },
        reason,
        rest: None,
    }
}

pub(super) fn cancelled(
    header: pb::ResponseHeader,
    id: i64,
    reason: Option<WatchCancelReason>,
) -> WatchResponseWithCancelReason {
    WatchResponseWithCancelReason {
        message: pb::WatchResponse {
            header: Some(header),
            watch_id: id,
            canceled: true,
            ..Default::default()
        },
        reason,
        rest: None,
    }
}

pub(super) fn compacted(
    header: pb::ResponseHeader,
    id: i64,
    compact_revision: i64,
) -> WatchResponseWithCancelReason {
    without_reason(pb::WatchResponse {
        header: Some(header),
        watch_id: id,
        canceled: true,
        compact_revision,
        ..Default::default()
    })
}

pub(super) fn progress(header: pb::ResponseHeader, id: i64) -> WatchResponseWithCancelReason {
    without_reason(pb::WatchResponse {
        header: Some(header),
        watch_id: id,
        ..Default::default()
    })
}

/// Builds the watch responses that report `changes`. It uses as few responses as the size limit of a response allows.
/// All events of one revision are put into the same response, unless the client has allowed fragmented responses.
///
/// The limits on `changes` do not count previous values. If these exceed the limit of a stream, the later revisions are
/// left out, and the first of them is returned too. A watch with fragments instead gets only its first response, which
/// carries the other changes.
///
/// The result must be discarded if `memory` has an unmet need.
pub(super) fn event_responses(
    header: &pb::ResponseHeader,
    id: i64,
    mut changes: Changes,
    options: &WatchOptions,
    memory: &BatchMemory<'_>,
) -> Result<(Vec<WatchResponseWithCancelReason>, Option<i64>), ApiError> {
    let mut responses = Vec::new();
    let mut events: Vec<mvccpb::Event> = Vec::new();
    let (mut bytes, mut previous_bytes, mut last) = (0, 0, 0);
    let mut first_left_out = None;
    let build_response = |events: &mut Vec<mvccpb::Event>, fragment| {
        without_reason(pb::WatchResponse {
            header: Some(*header),
            watch_id: id,
            fragment,
            events: std::mem::take(events),
            ..Default::default()
        })
    };
    while let Some((at, record)) = changes.pop_front() {
        let wanted = if record.tombstone {
            options.deletions
        } else {
            options.puts
        };
        if !wanted {
            continue;
        }
        let may_end = at.main > last || options.fragment;
        if may_end && memory.unmet_need().is_some() {
            break;
        }
        if previous_bytes >= tuning::watch_stream_bytes() && at.main > last && !options.fragment {
            first_left_out = Some(at.main);
            break;
        }
        if bytes >= tuning::watch_response_bytes() && may_end {
            let mut response = build_response(&mut events, at.main == last);
            if options.fragment {
                changes.push_front((at, record));
                response.rest = Some((changes, *options));
                responses.push(response);
                break;
            }
            responses.push(response);
            bytes = 0;
        }
        let event = event(at, record, options.prev_kv, memory)?;
        last = at.main;
        if memory.add(KEY_BYTES) {
            bytes += event.encoded_len();
            previous_bytes += event.prev_kv.as_ref().map_or(0, |kv| kv.value.len());
            events.push(event);
        }
    }
    if !events.is_empty() {
        responses.push(build_response(&mut events, false));
    }
    if cfg!(simulated) {
        assert_sizes(&responses, options, first_left_out);
    }
    Ok((responses, first_left_out))
}

/// Asserts that each response, and the whole batch, ends at the first permitted place after it has reached its limit.
fn assert_sizes(
    responses: &[WatchResponseWithCancelReason],
    options: &WatchOptions,
    first_left_out: Option<i64>,
) {
    let revision = |event: &mvccpb::Event| event.kv.as_ref().map(|kv| kv.mod_revision);
    for (at, response) in responses.iter().enumerate() {
        let events = &response.message.events;
        let last = events.last().and_then(revision);
        let earlier = events.iter().rev().skip(1);
        let limit = tuning::watch_response_bytes();
        assert!(
            earlier
                .filter(|event| options.fragment || revision(event) != last)
                .map(prost::Message::encoded_len)
                .sum::<usize>()
                < limit,
            "only the last revision or fragment of a response may exceed its limit"
        );
        assert!(
            at + 1 == responses.len()
                || events
                    .iter()
                    .map(prost::Message::encoded_len)
                    .sum::<usize>()
                    >= limit,
            "only the last response may have room left"
        );
    }
    let events = || responses.iter().flat_map(|it| &it.message.events);
    let last = events().next_back().and_then(revision);
    let previous = |event: &mvccpb::Event| event.prev_kv.as_ref().map_or(0, |kv| kv.value.len());
    let earlier = events().filter(|event| revision(event) != last);
    let limit = tuning::watch_stream_bytes();
    assert!(
        options.fragment || earlier.map(previous).sum::<usize>() < limit,
        "only the previous values of the last revision may exceed the limit of a stream"
    );
    assert!(
        first_left_out.is_none()
            || first_left_out > last && events().map(previous).sum::<usize>() >= limit,
        "only a full batch may leave out revisions, and only whole ones"
    );
}

fn event(
    at: KvRevision,
    record: KvRecord,
    prev_kv: bool,
    memory: &BatchMemory<'_>,
) -> Result<mvccpb::Event, ApiError> {
    let created = !record.tombstone && record.version == 1;
    let prev_kv = if prev_kv && !created {
        previous(at, &record, memory)?
    } else {
        None
    };
    let kind = if record.tombstone {
        EventType::Delete
    } else {
        EventType::Put
    };
    Ok(mvccpb::Event {
        r#type: kind.into(),
        kv: Some(mvccpb::KeyValue {
            key: record.key,
            create_revision: record.create_revision,
            mod_revision: at.main,
            version: record.version,
            value: record.value,
            lease: record.lease,
        }),
        prev_kv,
    })
}

/// Returns the previous version of the key in `record`, that is, the key-value pair as it was just before revision
/// `at`. Returns `None` if the history before `at` has been compacted.
fn previous(
    at: KvRevision,
    record: &KvRecord,
    memory: &BatchMemory<'_>,
) -> Result<Option<mvccpb::KeyValue>, ApiError> {
    let revision = at.main - 1;
    if revision < memory.view.state.meta().compact_revision.max(1) {
        return Ok(None);
    }
    let before = Range {
        range: KeyAndRangeEnd::single(&record.key),
        revision,
        ..Range::default()
    };
    // No further check is needed, because the watcher's permission to read this key was already checked.
    let found = memory
        .view
        .state
        .range(&Caller::INTERNAL, &before, memory)?;
    Ok(found.kvs.into_iter().next().map(key_value))
}
