//! Converts the server's protobuf responses to the `Reply` type that histories store.

use gatehouse::pb::authpb::{Permission, permission};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::mvccpb::event::EventType;
use gatehouse::pb::mvccpb::{Event, KeyValue};
pub use gatehouse_judge::record::key_bytes::text_of as text;
use gatehouse_judge::record::{
    Grant, GrantKind, Op, ReceivedWatchEvent, Reply, ReturnedKeyValue, WatchEventMetadata,
    WatchResponse,
};
use pb::response_op::Response as TxnOp;

/// Returns a reply that holds only the revision from `header`.
pub(super) fn header(header: Option<&pb::ResponseHeader>) -> Reply {
    Reply {
        revision: header.map_or(0, |header| header.revision),
        ..Reply::default()
    }
}

pub(super) fn pair(kv: &KeyValue) -> ReturnedKeyValue {
    ReturnedKeyValue {
        key: text(&kv.key),
        value: text(&kv.value),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
    }
}

pub(super) fn put(response: pb::PutResponse) -> Reply {
    Reply {
        kvs: response.prev_kv.iter().map(pair).collect(),
        ..header(response.header.as_ref())
    }
}

pub(super) fn range(op: Option<&Op>, response: &pb::RangeResponse) -> Reply {
    let kvs = response.kvs.iter().map(pair).collect();
    let (leases, more) = match op {
        Some(Op::Get {
            revision,
            options: Some(_),
            ..
        }) => {
            let current = response.kvs.iter().filter(|_| *revision == 0);
            (current.map(|kv| kv.lease).collect(), response.more)
        }
        _ => (Vec::new(), false),
    };
    Reply {
        leases,
        more,
        kvs,
        count: response.count,
        ..header(response.header.as_ref())
    }
}

pub(super) fn delete(response: pb::DeleteRangeResponse) -> Reply {
    let kvs = response.prev_kvs.iter().map(pair).collect();
    Reply {
        kvs,
        count: response.deleted,
        ..header(response.header.as_ref())
    }
}

pub(super) fn txn(op: Option<&Op>, txn_response: pb::TxnResponse) -> Reply {
    let branch: &[Op] = match op {
        Some(Op::Txn { success, .. }) if txn_response.succeeded => success,
        Some(Op::Txn { failure, .. }) => failure,
        _ => &[],
    };
    let responses = txn_response
        .responses
        .into_iter()
        .enumerate()
        .map(|(at, response)| match response.response {
            Some(TxnOp::ResponseRange(txn_response)) => range(branch.get(at), &txn_response),
            Some(TxnOp::ResponsePut(txn_response)) => put(txn_response),
            Some(TxnOp::ResponseDeleteRange(txn_response)) => delete(txn_response),
            Some(TxnOp::ResponseTxn(txn_response)) => txn(branch.get(at), txn_response),
            None => Reply::default(),
        });
    Reply {
        succeeded: Some(txn_response.succeeded),
        responses: responses.collect(),
        ..header(txn_response.header.as_ref())
    }
}

/// Converts a LeaseTimeToLive response to the form that histories store. The result holds the TTL with which the lease
/// was granted. It has the remaining TTL only if `with_remaining` is set.
pub(super) fn time_to_live(response: &pb::LeaseTimeToLiveResponse, with_remaining: bool) -> Reply {
    let is_known = response.ttl >= 0;
    let ttl = if is_known {
        response.granted_ttl
    } else {
        response.ttl
    };
    Reply {
        ttl: Some(ttl),
        remaining_ttl: if with_remaining {
            response.ttl.max(0)
        } else {
            0
        },
        names: response.keys.iter().map(|key| text(key)).collect(),
        ..header(response.header.as_ref())
    }
}

/// Converts a protobuf watch event to a `ReceivedWatchEvent`, the form in which histories store watch events.
pub(super) fn change(event: &Event) -> ReceivedWatchEvent {
    let kv = event.kv.clone().unwrap_or_default();
    let is_put = event.r#type() == EventType::Put;
    ReceivedWatchEvent {
        revision: kv.mod_revision,
        key: text(&kv.key),
        value: is_put.then(|| text(&kv.value)),
    }
}

pub(super) fn watch_response(response: &pb::WatchResponse) -> WatchResponse {
    let metadata = |kv: &KeyValue| {
        let mut event = WatchEventMetadata::default();
        (event.key, event.version, event.lease) = (text(&kv.key), kv.version, kv.lease);
        (event.create_revision, event.mod_revision) = (kv.create_revision, kv.mod_revision);
        event
    };
    let mut recorded = WatchResponse::default();
    recorded.watch_id = response.watch_id;
    recorded.revision = header(response.header.as_ref()).revision;
    (recorded.created, recorded.canceled) = (response.created, response.canceled);
    recorded.compact_revision = Some(response.compact_revision).filter(|it| *it != 0);
    let kvs = response.events.iter().flat_map(|event| &event.kv);
    recorded.events = kvs.map(metadata).collect();
    recorded
}

/// Converts a permission to the form that histories store.
pub fn grant(granted: &Permission) -> Grant {
    let kind = match granted.perm_type() {
        permission::Type::Read => GrantKind::Read,
        permission::Type::Write => GrantKind::Write,
        permission::Type::Readwrite => GrantKind::Readwrite,
    };
    Grant {
        kind,
        key: text(&granted.key),
        range_end: text(&granted.range_end),
    }
}
