//! Converts the server's protobuf responses to the `Reply` type that histories store.

use gatehouse::pb::authpb::{Permission, permission};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::mvccpb::event::EventType;
use gatehouse::pb::mvccpb::{Event, KeyValue};
use gatehouse_judge::record::{Change, GetOptions, Grant, GrantKind, Op, Pair, Reply};
use gatehouse_judge::text::Text;
use pb::response_op::Response as TxnOp;

/// Returns a reply that holds only the revision from `header`.
pub(super) fn header(header: Option<&pb::ResponseHeader>) -> Reply {
    Reply {
        revision: header.map_or(0, |header| header.revision),
        ..Reply::default()
    }
}

/// Converts bytes to text. Plans write only valid UTF-8, so a replacement character in the result indicates a bug.
pub(super) fn text(bytes: &[u8]) -> Text {
    String::from_utf8_lossy(bytes).as_ref().into()
}

pub(super) fn pair(kv: &KeyValue) -> Pair {
    Pair {
        key: text(&kv.key),
        value: text(&kv.value),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
    }
}

pub(super) fn put(answer: pb::PutResponse) -> Reply {
    Reply {
        kvs: answer.prev_kv.iter().map(pair).collect(),
        ..header(answer.header.as_ref())
    }
}

pub(super) fn range(asked: Option<&Op>, answer: &pb::RangeResponse) -> Reply {
    let kvs = answer.kvs.iter().map(pair).collect();
    let leases = answer.kvs.iter().map(|kv| kv.lease);
    let names = match asked {
        Some(Op::GetWith { revision, .. }) => GetOptions::names(*revision, leases, answer.more),
        _ => Vec::new(),
    };
    Reply {
        names,
        kvs,
        count: answer.count,
        ..header(answer.header.as_ref())
    }
}

pub(super) fn delete(answer: pb::DeleteRangeResponse) -> Reply {
    let kvs = answer.prev_kvs.iter().map(pair).collect();
    Reply {
        kvs,
        count: answer.deleted,
        ..header(answer.header.as_ref())
    }
}

pub(super) fn txn(asked: Option<&Op>, answer: pb::TxnResponse) -> Reply {
    let branch: &[Op] = match asked {
        Some(Op::Txn { success, .. }) if answer.succeeded => success,
        Some(Op::Txn { failure, .. }) => failure,
        _ => &[],
    };
    let responses = answer
        .responses
        .into_iter()
        .enumerate()
        .map(|(at, response)| match response.response {
            Some(TxnOp::ResponseRange(answer)) => range(branch.get(at), &answer),
            Some(TxnOp::ResponsePut(answer)) => put(answer),
            Some(TxnOp::ResponseDeleteRange(answer)) => delete(answer),
            Some(TxnOp::ResponseTxn(answer)) => txn(branch.get(at), answer),
            None => Reply::default(),
        });
    Reply {
        succeeded: Some(answer.succeeded),
        responses: responses.collect(),
        ..header(answer.header.as_ref())
    }
}

/// Converts a LeaseTimeToLive response. Records the granted TTL, because the remaining TTL depends on the member's
/// clock.
pub(super) fn time_to_live(answer: &pb::LeaseTimeToLiveResponse) -> Reply {
    let is_known = answer.ttl >= 0;
    let ttl = if is_known {
        answer.granted_ttl
    } else {
        answer.ttl
    };
    Reply {
        ttl: Some(ttl),
        names: answer.keys.iter().map(|key| text(key)).collect(),
        ..header(answer.header.as_ref())
    }
}

/// Converts a watch event to a `Change`.
pub(super) fn change(event: &Event) -> Change {
    let kv = event.kv.clone().unwrap_or_default();
    let is_put = event.r#type() == EventType::Put;
    Change {
        revision: kv.mod_revision,
        key: text(&kv.key),
        value: is_put.then(|| text(&kv.value)),
    }
}

pub(super) fn grant(granted: &Permission) -> Grant {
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
