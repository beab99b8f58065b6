//! Converts the state machine's results to protobuf responses. Requests are converted in `request.rs`, which the log
//! entry codec also uses.

use crate::pb::etcdserverpb as pb;
use crate::pb::mvccpb;
use crate::state::{DeleteResult, KeyValue, RangeResult, TxnOpResponse, TxnResponse};

pub(crate) fn range_response(header: pb::ResponseHeader, found: RangeResult) -> pb::RangeResponse {
    let RangeResult { kvs, more, count } = found;
    pb::RangeResponse {
        header: Some(header),
        kvs: kvs.into_iter().map(key_value).collect(),
        more,
        count,
    }
}

pub(crate) fn put_response(
    header: pb::ResponseHeader,
    prev_kv: Option<KeyValue>,
) -> pb::PutResponse {
    pb::PutResponse {
        header: Some(header),
        prev_kv: prev_kv.map(key_value),
    }
}

pub(crate) fn delete_range_response(
    header: pb::ResponseHeader,
    deleted: DeleteResult,
) -> pb::DeleteRangeResponse {
    let DeleteResult { deleted, prev_kvs } = deleted;
    pb::DeleteRangeResponse {
        header: Some(header),
        deleted,
        prev_kvs: prev_kvs.into_iter().map(key_value).collect(),
    }
}

/// Builds the protobuf response to a transaction. Headers are filled in as in etcd's `server/etcdserver/txn/txn.go`:
///
/// - The response to an operation has a header with only the revision set. It is the revision that the operation read
///   or created.
/// - The response to a nested transaction has an empty header.
pub(crate) fn txn_response(header: pb::ResponseHeader, result: TxnResponse) -> pb::TxnResponse {
    let newest = header.revision;
    let current = newest - i64::from(result.responses.iter().any(changed_keys));
    TxnRevisionTracker { current, newest }.txn(header, result)
}

/// Tracks which revision to report for each operation while a transaction's response is converted to protobuf. A
/// transaction creates at most one new revision. Operations before its first change report the old revision. That
/// change and all later operations report the new revision.
struct TxnRevisionTracker {
    /// Key-value revision that the next operation of the transaction sees.
    current: i64,
    /// Key-value revision of the store after the whole transaction has been applied.
    newest: i64,
}

impl TxnRevisionTracker {
    fn txn(&mut self, header: pb::ResponseHeader, result: TxnResponse) -> pb::TxnResponse {
        let TxnResponse {
            succeeded,
            responses,
        } = result;
        let converted = |response| pb::ResponseOp {
            response: Some(self.op(response)),
        };
        pb::TxnResponse {
            header: Some(header),
            succeeded,
            responses: responses.into_iter().map(converted).collect(),
        }
    }

    fn op(&mut self, response: TxnOpResponse) -> pb::response_op::Response {
        use pb::response_op::Response;
        if let TxnOpResponse::Txn(result) = response {
            return Response::ResponseTxn(self.txn(pb::ResponseHeader::default(), result));
        }
        if changed_keys(&response) {
            self.current = self.newest;
        }
        let header = pb::ResponseHeader {
            revision: self.current,
            ..Default::default()
        };
        match response {
            TxnOpResponse::Range(found) => Response::ResponseRange(range_response(header, found)),
            TxnOpResponse::Put(prev_kv) => Response::ResponsePut(put_response(header, prev_kv)),
            TxnOpResponse::DeleteRange(deleted) => {
                Response::ResponseDeleteRange(delete_range_response(header, deleted))
            }
            TxnOpResponse::Txn(_) => unreachable!(
                "nested transactions are converted separately and cannot reach this point"
            ),
        }
    }
}

/// Returns whether the transaction operation that produced `response` changed any key.
fn changed_keys(response: &TxnOpResponse) -> bool {
    match response {
        TxnOpResponse::Range(_) => false,
        TxnOpResponse::Put(_) => true,
        TxnOpResponse::DeleteRange(deleted) => deleted.deleted > 0,
        TxnOpResponse::Txn(result) => result.responses.iter().any(changed_keys),
    }
}

pub(crate) fn key_value(kv: KeyValue) -> mvccpb::KeyValue {
    let KeyValue {
        key,
        value,
        create_revision,
        mod_revision,
        version,
        lease,
    } = kv;
    mvccpb::KeyValue {
        key,
        create_revision,
        mod_revision,
        version,
        value,
        lease,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pb::response_op::Response;

    fn deleted(deleted: i64) -> TxnOpResponse {
        TxnOpResponse::DeleteRange(DeleteResult {
            deleted,
            prev_kvs: vec![],
        })
    }

    fn nested(responses: Vec<TxnOpResponse>) -> TxnOpResponse {
        TxnOpResponse::Txn(TxnResponse {
            succeeded: true,
            responses,
        })
    }

    /// Returns the revision in the header of each operation's response inside a transaction response. For a nested
    /// transaction, the list has the revision of the nested transaction itself, followed by the revisions of its
    /// operations.
    fn revisions(converted: pb::TxnResponse) -> Vec<i64> {
        let mut found = Vec::new();
        for response in converted.responses {
            let (header, inner) = match response.response.unwrap() {
                Response::ResponseRange(converted) => (converted.header, None),
                Response::ResponsePut(converted) => (converted.header, None),
                Response::ResponseDeleteRange(converted) => (converted.header, None),
                Response::ResponseTxn(converted) => (converted.header, Some(converted)),
            };
            let header = header.unwrap();
            assert_eq!(
                (header.cluster_id, header.member_id, header.raft_term),
                (0, 0, 0)
            );
            found.push(header.revision);
            found.extend(inner.into_iter().flat_map(revisions));
        }
        found
    }

    #[track_caller]
    fn check(responses: Vec<TxnOpResponse>, expected: &[i64]) {
        let header = pb::ResponseHeader {
            cluster_id: 1,
            member_id: 2,
            revision: 7,
            raft_term: 3,
        };
        let result = TxnResponse {
            succeeded: true,
            responses,
        };
        let converted = txn_response(header, result);
        assert_eq!(converted.header, Some(header));
        assert_eq!(revisions(converted), expected);
    }

    #[test]
    fn revision_in_txn_responses_advances_at_the_first_write() {
        let read = || TxnOpResponse::Range(RangeResult::default());
        let put = || TxnOpResponse::Put(None);
        check(vec![], &[]);
        check(vec![read(), deleted(0), read()], &[7, 7, 7]);
        check(vec![deleted(0), put(), read()], &[6, 7, 7]);
        check(vec![read(), deleted(2), deleted(0)], &[6, 7, 7]);
        check(
            vec![read(), nested(vec![read(), put()]), read()],
            &[6, 0, 6, 7, 7],
        );
        check(vec![nested(vec![]), nested(vec![read()])], &[0, 0, 7]);
    }
}
