//! Finds an access that is correct only if a removal that timed out had not taken effect.
//!
//! Timeouts are usual under faults. A removal is therefore suspect only if no removal with its subject was acknowledged.

use super::bounds::{UnknownChanges, ValueBounds};
use super::call::AuthOperation;
use super::conditions::Conditions;
use super::model::{Auth, AuthCallEffects};
use super::subject::subject;
use gatehouse_judge::linearizability::{Condition, History, Interval, RecordedCall};
use std::collections::{BTreeMap, BTreeSet};

type Call = RecordedCall<Auth>;

pub(super) struct UnconfirmedRemovals<'h> {
    calls: &'h [Call],
    by_request: BTreeMap<usize, &'h Call>,
    /// The bounds if each suspect removal took effect at once, unless there is none.
    if_applied: Option<ValueBounds>,
    /// An allowed call that depends on a suspect removal, with that removal if it was the last to end the access.
    pub(super) found: Option<(&'h Call, Option<&'h Call>)>,
}

impl<'h> UnconfirmedRemovals<'h> {
    pub(super) fn new(
        model: &Auth,
        history: &'h History<Auth>,
        conditions: &Conditions<'h>,
    ) -> Self {
        let removals = history.calls.iter().filter(|call| {
            let operation = &call.call.operation;
            call.may_succeed()
                && (operation.is_revocation()
                    || operation.password_change().is_some()
                    || matches!(operation, AuthOperation::Logout(_)))
        });
        let answered = removals.clone().filter(|it| it.answer().is_some());
        let confirmed = BTreeSet::from_iter(answered.map(|it| subject(model, it)));
        let suspects = removals.filter(|it| !confirmed.contains(&subject(model, it)));
        let by_request = BTreeMap::from_iter(suspects.map(|it| (it.sent, it)));
        let interval = |call: &Call| match by_request.contains_key(&call.sent) {
            true => Interval {
                sent: call.sent,
                returned: call.sent,
            },
            false => call.interval(),
        };
        let if_applied = (!by_request.is_empty())
            .then(|| conditions.bounds_with(interval, UnknownChanges::InOrder));
        UnconfirmedRemovals {
            calls: &history.calls,
            by_request,
            if_applied,
            found: None,
        }
    }

    /// Adds the calls `ids`, which need `condition` to be allowed.
    pub(super) fn add<'i>(
        &mut self,
        conditions: &Conditions<'h>,
        condition: &Condition,
        ids: impl Iterator<Item = &'i usize> + Clone,
    ) {
        let (Some(if_applied), None) = (&self.if_applied, self.found) else {
            return;
        };
        let count = ids.clone().count();
        let [recorded, if_applied] =
            [&conditions.bounds, if_applied].map(|it| it.of(condition, count).possible);
        let calls = ids.map(|id| &self.calls[*id]);
        self.found = calls
            .filter(|it| it.answer().is_some() && it.may_succeed())
            .filter(|it| recorded.excludes_since(it.interval()).is_none())
            .find_map(|call| {
                let request = if_applied.excludes_since(call.interval())?.checked_sub(1)?;
                Some((call, self.by_request.get(&request).copied()))
            });
    }
}
