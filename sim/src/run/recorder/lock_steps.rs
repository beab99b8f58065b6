//! Records the steps that a member proposes on behalf of a client's lock or election call. Each step is authorised as
//! if the client had sent it as a call of its own. The history therefore shows the step as a call by a separate
//! pseudo-client, with an unknown outcome.

use super::RecordedRun;
use gatehouse::state;
use gatehouse_judge::record::key_bytes::text_of as text;
use gatehouse_judge::record::{Compare, CompareTargetValue, HistoryEventKind, Op, Outcome};

impl RecordedRun {
    /// Records one of the raft proposals with which `member` executes a client's call to the Lock or Election service.
    /// The history shows the proposal as a separate call with the operation `op`. `call_id` identifies the client's
    /// original call.
    pub(super) fn record_lock_step(
        &mut self,
        member: u64,
        call_id: &str,
        request_id: u64,
        op: &state::Op,
    ) {
        let origin = self
            .collector
            .observations
            .call_ids
            .v3_number(call_id)
            .and_then(|call_id| self.lock_calls.get(&call_id).cloned());
        // A step that cannot be recorded leaves a log entry without a call, which the checker reports.
        let (Some((client, token)), Some(op)) = (origin, to_history_op(op)) else {
            return;
        };
        self.calls += 1;
        let call = self.calls;
        self.push(HistoryEventKind::Invoke {
            call,
            client: format!("{client} by n{member}").as_str().into(),
            member,
            token,
            op: Box::new(op),
        });
        self.push(HistoryEventKind::Proposed {
            member,
            call,
            request_id,
        });
        let outcome = Outcome::Unknown {
            code: "Unknown".into(),
            message: "a write that the member made for a Lock or Election call; the client does not see its result".into(),
        };
        self.push(HistoryEventKind::Return { call, outcome });
    }
}

fn to_history_op(op: &state::Op) -> Option<Op> {
    match op {
        state::Op::Txn(txn) => transaction(txn),
        state::Op::DeleteRange(delete) => Some(deletion(delete)),
        _ => None,
    }
}

fn transaction(txn: &state::Txn) -> Option<Op> {
    let branch = |ops: &[state::TxnOp]| ops.iter().map(operation).collect::<Option<Vec<Op>>>();
    Some(Op::Txn {
        compare: txn.compares.iter().map(compare).collect::<Option<_>>()?,
        success: branch(&txn.success)?,
        failure: branch(&txn.failure)?,
    })
}

fn operation(op: &state::TxnOp) -> Option<Op> {
    Some(match op {
        state::TxnOp::Put(put) => Op::Put {
            key: text(&put.key),
            value: text(&put.value),
            prev_kv: put.prev_kv,
            lease: put.lease,
            options: Default::default(),
        },
        state::TxnOp::Range(range) => Op::Get {
            key: text(&range.range.key),
            range_end: text(&range.range.range_end),
            serializable: false,
            limit: range.limit,
            revision: range.revision,
            count_only: range.count_only,
            in_parts: false,
            options: None,
        },
        state::TxnOp::DeleteRange(delete) => deletion(delete),
        state::TxnOp::Txn(txn) => return transaction(txn),
    })
}

fn deletion(delete: &state::DeleteRange) -> Op {
    Op::Delete {
        key: text(&delete.range.key),
        range_end: text(&delete.range.range_end),
        prev_kv: delete.prev_kv,
    }
}

/// Converts a compare condition of a transaction to the type used in histories. Returns `None` if histories cannot
/// represent the condition.
fn compare(compare: &state::Compare) -> Option<Compare> {
    let equals = match &compare.operand {
        state::CompareOperand::Version(version) => CompareTargetValue::Version(*version),
        state::CompareOperand::Mod(revision) => CompareTargetValue::ModRevision(*revision),
        state::CompareOperand::Value(value) => CompareTargetValue::Value(text(value)),
        state::CompareOperand::Create(revision) => CompareTargetValue::CreateRevision(*revision),
        state::CompareOperand::Lease(_) => return None,
    };
    let is_known =
        compare.relation == state::CompareOperator::Equal && compare.range.range_end.is_empty();
    is_known.then(|| Compare::equals(text(&compare.range.key), equals))
}
