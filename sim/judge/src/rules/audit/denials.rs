//! Works out the permission that the audit record of a denied call must name in its field `missing` (property P24).

use super::targets::key_item;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts};
use crate::model::{AuthAccounts, KeyRange, Refusal, maintenance_role_for};
use crate::record::operations::{key_accesses, touches_keys};
use crate::record::{GrantKind, Op, Outcome};
use crate::report::findings::CheckFindings;
use crate::rules::replay_rule::ReplayRule;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

#[derive(Default)]
pub(crate) struct MissingPermissions {
    /// The denied calls, by the log index at which they were decided.
    denied: BTreeMap<u64, Vec<u64>>,
    /// The value of `missing`, by call number. Watches, calls on leases and locks, and calls that lack only the keys
    /// of a lease are left out.
    pub(crate) by_call: BTreeMap<u64, Value>,
}

impl MissingPermissions {
    pub(crate) fn of(evidence: &GatehouseFacts<'_>) -> MissingPermissions {
        let mut missing = MissingPermissions::default();
        for call in evidence.run.calls.values().filter(|call| is_denied(call)) {
            let entry = evidence.log.deciding_entry(call.number);
            let index = entry.map(|entry| entry.applied.index);
            if let Some(index) = index.or_else(|| evidence.view_index(call)) {
                missing.denied.entry(index).or_default().push(call.number);
            }
        }
        missing
    }
}

impl ReplayRule for MissingPermissions {
    /// A denied call changes nothing, so the state after its index is the one in which it was decided.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        _: &mut CheckFindings,
    ) {
        for number in self.denied.range(indices).flat_map(|(_, calls)| calls) {
            let call = pass.evidence.run.call(*number);
            let user = pass.evidence.run.user_of(call);
            if let Some(missing) = first_missing(pass.model.accounts(), user, call.op) {
                self.by_call.insert(*number, missing);
            }
        }
    }
}

fn is_denied(call: &ClientCall<'_>) -> bool {
    matches!(call.known_outcome(), Some((_, Outcome::Refused { message, .. }))
        if Refusal::from_message(message) == Some(Refusal::PermissionDenied))
}

fn first_missing(accounts: &AuthAccounts, user: &str, op: &Op) -> Option<Value> {
    if !touches_keys(op) {
        return Some(json!({ "role": maintenance_role_for(op).unwrap_or("root") }));
    }
    key_accesses(op)
        .iter()
        .filter(|_| op.is_data())
        .find_map(|access| {
            let range = KeyRange::new(access.key, access.range_end);
            let lacks = |to_write| !accounts.allows(user, to_write, &range);
            let kind = match (
                access.kind != GrantKind::Write && lacks(false),
                access.kind != GrantKind::Read && lacks(true),
            ) {
                (true, true) => GrantKind::Readwrite,
                (true, false) => GrantKind::Read,
                (false, true) => GrantKind::Write,
                (false, false) => return None,
            };
            Some(key_item(Some(kind), access.key, access.range_end))
        })
}
