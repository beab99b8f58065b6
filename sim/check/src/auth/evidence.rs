//! Finds the nodes at which a history does not test a bound on staleness, because no call shows that access ended.

use super::call::AuthOperation;
use super::conditions::Conditions;
use super::delays::{ChangeDelay, ChangeKind, Delays};
use super::model::{Auth, AuthCallEffects, Level};
use super::periods::Periods;
use super::recording::Recording;
use gatehouse_judge::linearizability::{
    Interval, NO_RESPONSES, RecordedCall, describe_call, undecided,
};
use gatehouse_judge::text::Text;
use gatehouse_judge::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Maximum number of nodes that a verdict names.
const NODES_MAX: usize = 8;

/// Time after a change within which a denial is never reported as too late to test a bound.
const PROMPT_DENIAL: Duration = Duration::from_secs(1);

type Call = RecordedCall<Auth>;

/// The part of a caller's access that a change removed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    Permission,
    Credential,
}

#[derive(Default)]
struct NodeEvidence<'h> {
    /// Allowed calls with the change that ended their access, by the loss that a denial must show. Any loss will do for
    /// `None`, but a denial after a logout or an expiry does not show that the node follows a revocation.
    needed: BTreeMap<Option<Loss>, [&'h Call; 2]>,
    shown: BTreeSet<Option<Loss>>,
}

struct Evidence<'h> {
    calls: &'h [Call],
    by_response: BTreeMap<usize, &'h Call>,
    nodes: BTreeMap<&'h Option<Text>, NodeEvidence<'h>>,
    /// The first moment after each revocation, with each node at which all of a user's calls then failed or timed out.
    unanswered: BTreeSet<(usize, &'h Option<Text>)>,
}

/// Returns `undecided`, unless each node that allowed an access which was then removed also denied such an access. Warns of
/// revocations after which a node did not answer.
pub(super) fn require_ended_access(
    recording: &Recording,
    warnings: &mut Vec<String>,
) -> Option<Verdict> {
    let (model, history) = (recording.model(Level::Linearizable), &recording.history);
    let (mut conditions, last) = (Conditions::new(&model, history), recording.times.len());
    let calls = &history.calls[..];
    let mut evidence = Evidence {
        calls,
        by_response: calls
            .iter()
            .map(|it| (it.interval().returned, it))
            .collect(),
        nodes: BTreeMap::new(),
        unanswered: BTreeSet::new(),
    };
    let groups = conditions.access_groups();
    for group in &groups {
        let permission = conditions.paths(group)?.condition();
        let callers = Vec::from_iter(group.by_caller.iter().map(|(caller, ids)| {
            let is_valid = conditions.is_valid(caller);
            (conditions.bounds.of(&is_valid, last).possible, &ids[..])
        }));
        let permission = conditions.bounds.of(&permission, last).possible;
        evidence.add(&permission, &callers);
        let ids = group.by_caller.values().flatten();
        evidence.add_unanswered(&permission, ids.chain(&group.unanswered));
    }
    // In a history without accesses, a password is the permission to log in.
    let mut logins = BTreeMap::new();
    for (id, call) in calls.iter().enumerate().filter(|_| groups.is_empty()) {
        if let AuthOperation::Login { credentials, .. } = &call.call.operation {
            logins.entry(credentials).or_insert_with(Vec::new).push(id);
        }
    }
    for (credentials, ids) in logins {
        let is_accepted = conditions.accepts(credentials);
        let permission = conditions.bounds.of(&is_accepted, last).possible;
        evidence.add(&permission, &[(Periods::until(last), &ids)]);
    }
    let describe = |call: &Call| describe_call(&model, history, call);
    let verdict = evidence.verdict(describe);
    if verdict.is_none() {
        warnings.extend(evidence.unanswered_warning(describe));
    }
    verdict
}

/// Returns a warning if the calls leave open whether access lasted far longer than `bound` after some changes.
pub(super) fn gap_warning(delays: &Delays, bound: Duration) -> Option<String> {
    let limit = bound.saturating_mul(2).max(PROMPT_DENIAL);
    let has_gap = |it: &&ChangeDelay| {
        it.kind != ChangeKind::Grant && it.delay.at_most.is_none_or(|time| time > limit)
    };
    let mut changes = delays.changes.iter().filter(has_gap);
    let first = changes.next()?;
    Some(format!(
        "changes without a denial within {} s, which may have exceeded the bound: {}; the first{} is {}",
        limit.as_secs_f64(),
        1 + changes.count(),
        place(first.node.as_deref()),
        first.change
    ))
}

fn place(node: Option<&str>) -> String {
    let place = String::from_iter(node.map(|node| format!(" on {node}")));
    place.replace(char::is_control, "\u{fffd}")
}

impl<'h> Evidence<'h> {
    /// Adds the calls of one user that need one permission. Each caller comes with the periods in which it may be valid.
    fn add(&mut self, permission: &Periods, callers: &[(Periods, &[usize])]) {
        let (mut first_allowed, mut last_calls) = (BTreeMap::new(), BTreeMap::new());
        for (caller, (credential, ids)) in callers.iter().enumerate() {
            let calls = ids.iter().map(|id| &self.calls[*id]);
            for call in calls.filter(|call| call.answer().is_some()) {
                let (node, interval) = (&call.call.node, call.interval());
                let is_allowed = call.may_succeed();
                let [revoked, invalidated] =
                    [permission, credential].map(|it| it.excludes_since(interval));
                // A token that was invalid before a revocation does not test it.
                let revoked =
                    revoked.filter(|at| is_allowed || invalidated.is_none_or(|it| it >= *at));
                for (subject, since) in [
                    ((node, Loss::Permission, 0), revoked),
                    ((node, Loss::Credential, caller), invalidated),
                ] {
                    if is_allowed {
                        let first = first_allowed.entry(subject).or_insert(call.sent);
                        *first = call.sent.min(*first);
                    }
                    if let Some(since @ 1..) = since {
                        let last = last_calls.entry((subject, since)).or_insert(call);
                        if last.sent < call.sent {
                            *last = call;
                        }
                    }
                }
                let ends = [(credential, None), (permission, Some(Loss::Permission))]
                    .into_iter()
                    .filter_map(|(it, loss)| Some((it.last_end(interval.returned)?, loss)));
                if let Some((end, loss)) = ends.min().filter(|_| is_allowed) {
                    self.need(loss, call, end);
                }
            }
        }
        for ((subject @ (node, loss, _), since), last) in last_calls {
            if last.may_succeed() {
                self.need(Some(loss), last, since);
            } else if first_allowed
                .get(&subject)
                .is_some_and(|it| *it < last.sent)
            {
                let evidence = self.nodes.entry(node).or_default();
                evidence.shown.extend([None, Some(loss)]);
            }
        }
    }

    fn add_unanswered<'i>(&mut self, permission: &Periods, ids: impl Iterator<Item = &'i usize>) {
        let mut has_answer = BTreeMap::new();
        for call in ids.map(|id| &self.calls[*id]) {
            let (sent, returned) = (call.sent, call.sent);
            if let Some(since @ 1..) = permission.excludes_since(Interval { sent, returned }) {
                *has_answer.entry((since, &call.call.node)).or_insert(false) |=
                    call.answer().is_some();
            }
        }
        has_answer.retain(|_, has_answer| !*has_answer);
        self.unanswered.extend(has_answer.into_keys());
    }

    fn unanswered_warning(&self, describe: impl Fn(&Call) -> String) -> Option<String> {
        let (since, node) = self.unanswered.first()?;
        Some(format!(
            "revocations after which a node only failed or timed out: {}; the first{} is {}",
            self.unanswered.len(),
            place(node.as_deref()),
            describe(self.by_response.get(&(since - 1))?)
        ))
    }

    /// Notes that the access of `allowed` was gone from the moment `since`, unless that is after the history.
    fn need(&mut self, loss: Option<Loss>, allowed: &'h Call, since: usize) {
        if let Some(change) = self.by_response.get(&(since - 1)) {
            // A client has no reason to keep trying a token that has expired.
            let loss = loss.filter(|_| !matches!(change.call.operation, AuthOperation::Expire(_)));
            let evidence = self.nodes.entry(&allowed.call.node).or_default();
            evidence.needed.insert(loss, [allowed, change]);
        }
    }

    fn verdict(&self, describe: impl Fn(&Call) -> String) -> Option<Verdict> {
        let untested = |cause: &str, explanation| {
            let sentence = format!("the bound was not tested: {cause}");
            Some(undecided(NO_RESPONSES, sentence, explanation))
        };
        if self.nodes.is_empty() {
            let advice = "revoke an access that was allowed, and repeat its call until it is denied; a change that timed out proves nothing";
            return untested("no allowed access was taken away", vec![advice.to_owned()]);
        }
        let missing = self.nodes.iter().filter_map(|(node, evidence)| {
            let mut needed = evidence.needed.iter();
            let (_, calls) = needed.rfind(|(loss, _)| !evidence.shown.contains(loss))?;
            Some((place(node.as_deref()), calls))
        });
        let (mut places, mut explanation) = (Vec::new(), Vec::new());
        for (place, [allowed, change]) in missing.take(NODES_MAX) {
            explanation.extend([
                format!("missing{place}: a later denial of {}", describe(allowed)),
                format!("  after {}", describe(change)),
            ]);
            places.push(place);
        }
        places.first()?;
        let cause = format!("no call shows that access ended{}", places.join(","));
        untested(&cause, explanation)
    }
}
