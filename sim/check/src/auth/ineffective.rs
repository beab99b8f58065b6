//! Finds a revocation that was probably meant for another grant than the one that it names.
//!
//! Clean-ups, retries and random workloads also revoke what is not granted. Such a revocation is therefore suspect only if
//! its grant never returns, and the access that it names goes on through a grant that is not removed before its last use.

use super::conditions::{AccessClass, Conditions, Paths};
use super::effects::flag_change;
use super::model::{Auth, AuthCallEffects};
use gatehouse_judge::linearizability::{Condition, History, Interval, NEVER, RecordedCall};
use std::collections::BTreeMap;

type Call = RecordedCall<Auth>;

pub(super) struct IneffectiveRevocations<'h> {
    calls: &'h [Call],
    /// The revocations of each flag after it was unset for the last time, in the order of their requests.
    by_flag: BTreeMap<usize, Vec<&'h Call>>,
}

impl<'h> IneffectiveRevocations<'h> {
    pub(super) fn new(history: &'h History<Auth>, conditions: &mut Conditions<'h>) -> Self {
        let mut by_flag: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for call in history.calls.iter().filter(|it| it.answer().is_some()) {
            let change = flag_change(&call.call.operation);
            if let Some((flag, value)) = change.filter(|(_, value)| value.is_empty()) {
                let flag = conditions.variables.number(flag);
                let is_unset = conditions.bounds.of(&Condition::Equals(flag, value), 0);
                let (sent, returned) = (call.sent, NEVER);
                if is_unset
                    .certain
                    .covers_since(Interval { sent, returned })
                    .is_some()
                {
                    by_flag.entry(flag).or_default().push(call);
                }
            }
        }
        let calls = &history.calls;
        IneffectiveRevocations { calls, by_flag }
    }

    /// Returns a suspect revocation of one of the `paths` of `class`, and a later call that was allowed.
    pub(super) fn find(
        &self,
        class: &AccessClass<'h>,
        paths: &Paths,
        conditions: &Conditions<'h>,
    ) -> Option<[&'h Call; 2]> {
        self.by_flag.first_key_value()?;
        let ids = class.groups.iter().flat_map(|it| it.by_caller.values());
        let calls = ids.flatten().map(|id| &self.calls[*id]);
        let allowed = calls.filter(|it| it.answer().is_some() && it.may_succeed());
        let last_request = allowed.clone().map(|it| it.sent).max()?;
        let possible = paths
            .allowing
            .iter()
            .map(|it| conditions.bounds.of(it, 0).possible);
        // A stale decision can allow calls after the last path is gone.
        let end = possible
            .clone()
            .filter_map(|it| it.last_until(last_request))
            .max()?;
        let permanent = possible.filter_map(|possible| {
            let (sent, returned) = (end, end);
            let since = possible.covers_since(Interval { sent, returned })?;
            let earlier = since.checked_sub(1).and_then(|it| possible.last_until(it));
            earlier.is_none().then_some(since)
        });
        let since = permanent.min()?;
        let last = allowed
            .filter(|it| it.sent <= end)
            .max_by_key(|it| it.sent)?;
        let mut stack = Vec::from_iter(&paths.allowing);
        while let Some(condition) = stack.pop() {
            match condition {
                Condition::Equals(flag, _) => {
                    let calls = self.by_flag.get(flag).map_or(&[][..], Vec::as_slice);
                    let first = calls.get(calls.partition_point(|it| it.sent < since));
                    if let Some(call) = first.filter(|it| it.interval().precedes(last.interval())) {
                        return Some([call, last]);
                    }
                }
                Condition::All(parts) | Condition::Any(parts) => stack.extend(parts.iter()),
                Condition::Not(_) => {}
            }
        }
        None
    }
}
