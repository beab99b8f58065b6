//! Finds the changes and the nodes that a history does not test, because no call shows that access ended, or ended in time.

use super::call::{AuthOperation, Caller};
use super::conditions::Conditions;
use super::delays::{ChangeDelay, ChangeKind, Delays};
use super::model::{Auth, AuthCallEffects, Level};
use super::periods::Moments;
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

/// Time after a change within which a denial is never too late to test a bound.
const PROMPT_DENIAL: Duration = Duration::from_millis(250);

type Call = RecordedCall<Auth>;

/// The part of a caller's access that a change removed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    Permission,
    Token,
    User,
}

#[derive(Default)]
struct NodeEvidence<'h> {
    /// Allowed calls with the change that ended their access, by the loss that a denial must show. Any loss will do for
    /// `None`, which stands for an expiry.
    needed: BTreeMap<Option<Loss>, [&'h Call; 2]>,
    shown: BTreeSet<Option<Loss>>,
}

struct Evidence<'h> {
    recording: &'h Recording,
    /// Time after a change within which a denial must begin, if there is a bound.
    deadline: Option<Duration>,
    by_response: BTreeMap<usize, &'h Call>,
    nodes: BTreeMap<&'h Option<Text>, NodeEvidence<'h>>,
    /// A call that was allowed after a change, with that change, if no denial followed in time.
    lingering: Option<[&'h Call; 2]>,
    /// The first moment after each revocation, with each node at which all of a user's calls then failed or timed out.
    unanswered: BTreeSet<(usize, &'h Option<Text>)>,
}

/// Returns `undecided`, unless each node that allowed an access which was then removed also denied such an access, soon
/// enough to test `bound`. Warns of revocations after which a node did not answer.
pub(super) fn require_ended_access(
    recording: &Recording,
    bound: Option<Duration>,
    warnings: &mut Vec<String>,
) -> Option<Verdict> {
    let (model, history) = (recording.model(Level::Linearizable), &recording.history);
    let (mut conditions, calls) = (Conditions::new(&model, history), &history.calls);
    let mut evidence = Evidence {
        recording,
        deadline: bound.map(deadline),
        by_response: calls
            .iter()
            .map(|it| (it.interval().returned, it))
            .collect(),
        nodes: BTreeMap::new(),
        lingering: None,
        unanswered: BTreeSet::new(),
    };
    let classes = conditions.access_classes();
    for class in &classes {
        let permission = conditions.paths(class)?.condition();
        let permission = conditions
            .bounds
            .of(&permission, class.count_calls())
            .possible;
        for group in &class.groups {
            let callers = Vec::from_iter(group.by_caller.iter().map(|(caller, ids)| {
                let is_valid = conditions.is_valid(caller);
                (
                    conditions.bounds.of(&is_valid, ids.len()).possible,
                    &ids[..],
                )
            }));
            evidence.add(&permission, &callers);
            let ids = group.by_caller.values().flatten();
            evidence.add_unanswered(&permission, ids.chain(&group.unanswered));
        }
    }
    // In a history without accesses, a password is the permission to log in.
    let mut logins = BTreeMap::new();
    for (id, call) in calls.iter().enumerate().filter(|_| classes.is_empty()) {
        if let AuthOperation::Login { credentials, .. } = &call.call.operation {
            logins.entry(credentials).or_insert_with(Vec::new).push(id);
        }
    }
    for (credentials, ids) in logins {
        let is_accepted = conditions.accepts(credentials);
        let permission = conditions.bounds.of(&is_accepted, ids.len()).possible;
        evidence.add(&permission, &[(Moments::all(), &ids)]);
    }
    let describe = |call: &Call| describe_call(&model, history, call);
    let unused = calls.iter().find(|call| {
        matches!(&call.call.operation, AuthOperation::Grant(to, rule)
            if rule.is_deny_rule && call.answer().is_some() && !conditions.used_deny_rules.contains(&(to, rule)))
    });
    let verdict = evidence.verdict(describe).or_else(|| {
        let advice = "check its fields, and add a call that it must deny".to_owned();
        Some(evidence.untested(
            "a deny rule applies to no call",
            vec![describe(unused?), advice],
        ))
    });
    if verdict.is_none() {
        warnings.extend(evidence.unanswered_warning(describe));
    }
    verdict
}

/// Returns a warning if some changes add nothing to the evidence for `bound`.
pub(super) fn gap_warning(delays: &Delays, bound: Duration) -> Option<String> {
    let limit = deadline(bound);
    let has_gap = |it: &&ChangeDelay| {
        it.kind != ChangeKind::Grant && it.delay.at_most.is_none_or(|time| time > limit)
    };
    let mut changes = delays.changes.iter().filter(has_gap);
    let first = changes.next()?;
    Some(format!(
        "changes that did not test the bound, because no denial followed within {} s: {}; the first{} is {}",
        limit.as_secs_f64(),
        1 + changes.count(),
        place(first.node.as_deref()),
        first.change
    ))
}

/// A system that uses all of its bound denies only after it, so a denial needs more time.
fn deadline(bound: Duration) -> Duration {
    bound.saturating_mul(2).max(PROMPT_DENIAL)
}

fn place(node: Option<&str>) -> String {
    let place = String::from_iter(node.map(|node| format!(" on {node}")));
    place.replace(char::is_control, "\u{fffd}")
}

impl<'h> Evidence<'h> {
    /// Adds the calls of one user that need one permission. Each caller comes with the periods in which it may be valid.
    fn add(&mut self, permission: &Moments, callers: &[(Moments, &[usize])]) {
        let (mut first_allowed, mut after_loss) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for (caller, (credential, ids)) in callers.iter().enumerate() {
            let calls = ids.iter().map(|id| &self.recording.history.calls[*id]);
            for call in calls.filter(|call| call.answer().is_some()) {
                let (node, interval) = (&call.call.node, call.interval());
                let is_allowed = call.may_succeed();
                let identity = match call.call.operation {
                    AuthOperation::Access(Caller::Token(_), ..) => Loss::Token,
                    _ => Loss::User,
                };
                let [revoked, invalidated] =
                    [permission, credential].map(|it| it.excludes_since(interval));
                // A token that was invalid before a revocation does not test it.
                let revoked =
                    revoked.filter(|at| is_allowed || invalidated.is_none_or(|it| it >= *at));
                for (subject, since) in [
                    ((node, Loss::Permission, 0), revoked),
                    ((node, identity, caller), invalidated),
                ] {
                    if is_allowed {
                        let first = first_allowed.entry(subject).or_insert(call.sent);
                        *first = call.sent.min(*first);
                    }
                    if let Some(since @ 1..) = since {
                        after_loss.entry((subject, since)).or_default().push(call);
                    }
                }
                let ends = [(credential, identity), (permission, Loss::Permission)]
                    .into_iter()
                    .filter_map(|(it, loss)| Some((it.last_end(interval.returned)?, loss)));
                if let Some((end, loss)) = ends.min().filter(|_| is_allowed) {
                    self.need(loss, call, end);
                }
            }
        }
        for ((subject @ (node, loss, caller), since), mut calls) in after_loss {
            calls.sort_by_key(|call| call.sent);
            let (before, denials) = calls.split_at(
                calls
                    .iter()
                    .rposition(|it| it.may_succeed())
                    .map_or(0, |at| at + 1),
            );
            let first_allowed = first_allowed.get(&subject);
            let denial = denials
                .iter()
                .find(|denial| first_allowed.is_some_and(|it| *it < denial.sent));
            if denial.is_some_and(|it| self.is_in_time(since, it.sent)) {
                let evidence = self.nodes.entry(node).or_default();
                evidence.shown.extend([None, Some(loss)]);
            } else if let Some(late) = before.last() {
                self.need(loss, late, since);
                let access = match loss {
                    Loss::Permission => permission,
                    Loss::Token | Loss::User => &callers[caller].0,
                };
                // Access cannot outlast the deadline if it is granted again, or the history ends, before then.
                let end = access
                    .complement()
                    .last_end(since)
                    .unwrap_or(self.recording.times.len());
                if !self.is_in_time(since, end.saturating_sub(1)) {
                    let change = self
                        .by_response
                        .get(&(since - 1))
                        .filter(|it| !is_expiry(it));
                    self.lingering = self.lingering.or(change.map(|change| [*late, *change]));
                }
            }
        }
    }

    /// Whether `event` is within the deadline of the change that had ended at the moment `since`.
    fn is_in_time(&self, since: usize, event: usize) -> bool {
        let Recording { times, reading, .. } = self.recording;
        self.deadline.is_none_or(|deadline| {
            times[event].saturating_sub(times[since - 1]) + reading.errors()[1] <= deadline
        })
    }

    fn add_unanswered<'i>(&mut self, permission: &Moments, ids: impl Iterator<Item = &'i usize>) {
        let mut has_answer = BTreeMap::new();
        for call in ids.map(|id| &self.recording.history.calls[*id]) {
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
    fn need(&mut self, loss: Loss, allowed: &'h Call, since: usize) {
        if let Some(change) = self.by_response.get(&(since - 1)) {
            let loss = Some(loss).filter(|_| !is_expiry(change));
            let evidence = self.nodes.entry(&allowed.call.node).or_default();
            evidence.needed.insert(loss, [allowed, change]);
        }
    }

    fn untested(&self, cause: &str, explanation: Vec<String>) -> Verdict {
        let subject = self.deadline.map_or("a change", |_| "the bound");
        undecided(
            NO_RESPONSES,
            format!("{subject} was not tested: {cause}"),
            explanation,
        )
    }

    fn verdict(&self, describe: impl Fn(&Call) -> String) -> Option<Verdict> {
        let mut operations = self
            .recording
            .history
            .calls
            .iter()
            .map(|it| &it.call.operation);
        if self.nodes.is_empty()
            && (self.deadline.is_some() || operations.any(AuthOperation::is_removal))
        {
            let advice = "revoke an access that was allowed, and repeat its call until it is denied; a change that timed out proves nothing";
            return Some(
                self.untested("no allowed access was taken away", vec![advice.to_owned()]),
            );
        }
        let missing = self.nodes.values().filter_map(|evidence| {
            let mut needed = evidence.needed.iter();
            let (_, calls) = needed.rfind(|(loss, _)| !evidence.shown.contains(loss))?;
            Some(calls)
        });
        let mut missing = Vec::from_iter(missing.take(NODES_MAX));
        missing.extend(self.lingering.as_ref().filter(|_| missing.is_empty()));
        let (mut places, mut explanation) = (Vec::new(), Vec::new());
        for [allowed, change] in missing {
            let place = place(allowed.call.node.as_deref());
            explanation.extend([
                format!("missing{place}: a later denial of {}", describe(allowed)),
                format!("  after {}", describe(change)),
            ]);
            places.push(place);
        }
        places.first()?;
        let limit = String::from_iter(
            self.deadline
                .map(|it| format!(" within {} s", it.as_secs_f64())),
        );
        explanation.push(format!(
            "after the change, keep repeating the call until it is denied{limit}"
        ));
        let cause = format!("no call shows that access ended{}{limit}", places.join(","));
        Some(self.untested(&cause, explanation))
    }
}

/// A client has no reason to keep trying a token that has expired, so an expiry needs less evidence than other changes.
fn is_expiry(change: &Call) -> bool {
    matches!(change.call.operation, AuthOperation::Expire(_))
}
