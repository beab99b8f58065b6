//! Finds the changes and the nodes that a history does not test, because no call shows that access ended, or ended in time.

use super::bounds::UnknownChanges;
use super::call::AuthOperation;
use super::conditions::Conditions;
use super::delays::{ChangeDelay, ChangeKind, Delays};
use super::ineffective::IneffectiveRevocations;
use super::model::{Auth, AuthCallEffects, Level};
use super::periods::Moments;
use super::recording::Recording;
use super::subject::{Subject, subject};
use super::unconfirmed::UnconfirmedRemovals;
use gatehouse_judge::linearizability::{
    Interval, NO_RESPONSES, RecordedCall, describe_call, undecided,
};
use gatehouse_judge::text::Text;
use gatehouse_judge::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Maximum number of nodes that a verdict names.
const NODES_MAX: usize = 8;

/// Time after a change within which a denial never ends too late to test a bound.
const PROMPT_DENIAL: Duration = Duration::from_millis(250);

type Call = RecordedCall<Auth>;

/// The call that shows the end of an access.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Witness {
    /// A write that a stream did not deliver. A stream has no denials.
    Write,
    Denial,
}

/// A witness and the subject of its change. `None` stands for an expiry, for which any denial will do.
type Requirement = (Witness, Option<Subject>);

#[derive(Default)]
struct NodeEvidence<'h> {
    /// Allowed calls with the change that ended their access.
    needed: BTreeMap<Requirement, [&'h Call; 2]>,
    shown: BTreeSet<Requirement>,
}

struct Evidence<'h> {
    recording: &'h Recording,
    model: &'h Auth,
    /// Time after a change within which a denial must end, if there is a bound.
    deadline: Option<Duration>,
    by_response: BTreeMap<usize, &'h Call>,
    /// The successful writes to each resource, in the order of their requests.
    writes: BTreeMap<&'h Text, Vec<&'h Call>>,
    nodes: BTreeMap<&'h Option<Text>, NodeEvidence<'h>>,
    /// A call that was allowed after a change, with that change, if no denial followed in time.
    lingering: Option<(Witness, [&'h Call; 2])>,
    /// A revocation that removed nothing, with a later call that another grant allowed.
    ineffective: Option<[&'h Call; 2]>,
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
    // A history passes only if it is valid in this reading, so the evidence may rest on it.
    let mut conditions = Conditions::new(&model, history, UnknownChanges::InOrder);
    let calls = &history.calls;
    let mut evidence = Evidence::new(recording, &model, bound);
    let classes = conditions.access_classes();
    let ineffective = IneffectiveRevocations::new(history, &mut conditions);
    let mut unconfirmed = UnconfirmedRemovals::new(&model, history, &conditions);
    for class in &classes {
        let paths = conditions.paths(class)?;
        evidence.ineffective = evidence
            .ineffective
            .or_else(|| ineffective.find(class, &paths, &conditions));
        let is_permitted = paths.condition();
        let ids = class.groups.iter().flat_map(|it| it.by_caller.values());
        unconfirmed.add(&conditions, &is_permitted, ids.flatten());
        let permission = conditions
            .bounds
            .of(&is_permitted, class.count_calls())
            .possible;
        for group in &class.groups {
            let callers = Vec::from_iter(group.by_caller.iter().map(|(caller, ids)| {
                let is_valid = conditions.is_valid(caller);
                unconfirmed.add(&conditions, &is_valid, ids.iter());
                (
                    conditions.bounds.of(&is_valid, ids.len()).possible,
                    &ids[..],
                )
            }));
            evidence.add(&permission, &callers);
            for (credential, ids) in &callers {
                evidence.add_streams(&permission, credential, ids);
            }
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
        unconfirmed.add(&conditions, &is_accepted, ids.iter());
        let permission = conditions.bounds.of(&is_accepted, ids.len()).possible;
        evidence.add(&permission, &[(Moments::all(), &ids)]);
    }
    let describe = |call: &Call| describe_call(&model, history, call);
    let verdict = evidence
        .verdict(describe)
        .or_else(|| evidence.unmatched_verdict(&conditions, describe))
        .or_else(|| Some(evidence.unconfirmed_verdict(unconfirmed.found?, describe)));
    if verdict.is_none() {
        warnings.extend(evidence.unanswered_warning(describe));
    }
    verdict
}

/// Returns a warning if some changes add nothing to the evidence for `bound`.
pub(super) fn gap_warning(delays: &Delays, bound: Duration, tolerance: Duration) -> Option<String> {
    let limit = deadline(bound);
    // The tolerance extends the deadline, and has also widened each range.
    let widened = limit.saturating_add(tolerance.saturating_mul(2));
    let has_gap = |it: &&ChangeDelay| {
        it.kind != ChangeKind::Grant && it.delay.at_most.is_none_or(|time| time > widened)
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
    fn new(recording: &'h Recording, model: &'h Auth, bound: Option<Duration>) -> Self {
        let calls = recording.history.calls.iter();
        let mut writes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for call in calls.clone().filter(|it| is_allowed(it)) {
            if let Some((resource, _)) = call.call.operation.written() {
                writes.entry(resource).or_default().push(call);
            }
        }
        Evidence {
            recording,
            model,
            deadline: bound.map(deadline),
            by_response: calls.map(|it| (it.interval().returned, it)).collect(),
            writes,
            nodes: BTreeMap::new(),
            lingering: None,
            ineffective: None,
            unanswered: BTreeSet::new(),
        }
    }

    /// Adds the calls of one user that need one permission. Each caller comes with the periods in which it may be valid.
    fn add(&mut self, permission: &Moments, callers: &[(Moments, &[usize])]) {
        // The first allowed call of each caller at each node, and the calls after each loss. A loss of the permission
        // concerns all callers, and has `None` in place of the caller whose credential was invalidated.
        let (mut first_allowed, mut after_loss) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for (caller, (credential, ids)) in callers.iter().enumerate() {
            let calls = ids.iter().map(|id| &self.recording.history.calls[*id]);
            // An event without a node does not say where to look for a denial.
            let calls = calls.filter(|it| it.call.node.is_some() || !it.call.operation.is_event());
            for call in calls.filter(|call| call.answer().is_some()) {
                let (node, interval) = (&call.call.node, call.interval());
                let is_allowed = call.may_succeed();
                let [revoked, invalidated] =
                    [permission, credential].map(|it| it.excludes_since(interval));
                // A token that was invalid before a revocation does not test it.
                let revoked =
                    revoked.filter(|at| is_allowed || invalidated.is_none_or(|it| it >= *at));
                for (owner, since) in [(None, revoked), (Some(caller), invalidated)] {
                    if is_allowed {
                        let first = first_allowed.entry((node, owner)).or_insert(call.sent);
                        *first = call.sent.min(*first);
                    }
                    if let Some(since @ 1..) = since {
                        let calls = after_loss.entry((node, owner, since)).or_default();
                        calls.push((call, caller));
                    }
                }
                let ends = [credential, permission].map(|it| it.last_end(interval.returned));
                if let Some(end) = ends.into_iter().flatten().min().filter(|_| is_allowed) {
                    self.need(Witness::Denial, call, end);
                }
            }
        }
        let reuses_tokens = callers.iter().any(|(_, ids)| ids.len() > 1);
        for ((node, owner, since), mut calls) in after_loss {
            calls.sort_by_key(|(call, _)| call.sent);
            let last_allowed = calls.iter().rposition(|(call, _)| call.may_succeed());
            let was_allowed = |owner, denial: &Call| {
                let first = first_allowed.get(&(node, owner));
                first.is_some_and(|it| *it < denial.sent)
            };
            let mut denials = calls.split_off(last_allowed.map_or(0, |at| at + 1));
            denials.retain(|(denial, _)| {
                was_allowed(owner, denial) && self.is_in_time(since, denial.interval().returned)
            });
            // A token may carry the permissions that it was issued with, so the denial of another one counts only for a
            // client that logs in for each call.
            if denials
                .iter()
                .any(|(it, by)| !reuses_tokens || was_allowed(Some(*by), it))
            {
                self.show(Witness::Denial, node, since);
            }
            if let Some((late, _)) = calls.last().filter(|_| denials.is_empty()) {
                self.add_late(
                    Witness::Denial,
                    late,
                    owner.map_or(permission, |it| &callers[it].0),
                    since,
                );
            }
        }
    }

    /// Requires a write after the last event that one caller received before, or despite, each loss of access. The stream
    /// gets twice the time of its slowest delivery for each write.
    fn add_streams(&mut self, permission: &Moments, credential: &Moments, ids: &[usize]) {
        let calls = ids.iter().map(|id| &self.recording.history.calls[*id]);
        let mut streams: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for event in calls.filter(|it| it.call.operation.is_event() && is_allowed(it)) {
            let ends = [credential, permission].map(|it| it.last_end(event.interval().returned));
            let since = ends.into_iter().flatten().min();
            if let Some(since) =
                since.filter(|it| self.change_before(*it).is_some_and(|it| !is_expiry(it)))
            {
                streams
                    .entry((&event.call.node, since))
                    .or_default()
                    .push(event);
            }
        }
        for ((node, since), events) in streams {
            let Some(&event) = events.iter().max_by_key(|it| it.sent) else {
                continue;
            };
            let slowest = self.slowest_delivery(&events);
            let access = Moments::Intersection([permission.clone(), credential.clone()].into());
            let writes = event.revealed().and_then(|(it, _)| self.writes.get(it));
            let writes = writes.map_or(&[][..], Vec::as_slice);
            // An event begins with the write of its value.
            let next = writes.partition_point(|it| it.sent < since || it.sent <= event.sent);
            let could_arrive = |write: Interval, by| {
                self.elapsed(write.returned, by) >= slowest.map(|it| it.saturating_mul(2))
            };
            // A stream that had already stopped delivering says nothing about the change.
            let delivered = writes[..writes.partition_point(|it| it.sent <= event.sent)].last();
            let stored = delivered.map_or(event.sent, |it| it.interval().returned);
            let missed = writes.get(writes.partition_point(|it| it.sent <= stored));
            let (sent, returned) = (event.sent, event.sent);
            let is_old_value = access.covers_since(Interval { sent, returned }).is_none();
            let had_stopped =
                missed
                    .zip(self.change_before(since))
                    .is_some_and(|(write, change)| {
                        write.interval().precedes(change.interval())
                            && (is_old_value || could_arrive(write.interval(), change.sent))
                    });
            let is_shown = !had_stopped
                && writes
                    .get(next)
                    .map(|it| it.interval())
                    .is_some_and(|write| {
                        access.last_until(write.returned) < Some(since)
                            && self.is_in_time(since, write.returned)
                            && could_arrive(write, self.recording.times.len().saturating_sub(1))
                    });
            self.need(Witness::Write, event, since);
            if is_shown {
                self.show(Witness::Write, node, since);
            } else if event.sent >= since {
                self.add_late(Witness::Write, event, &access, since);
            }
        }
    }

    /// A stream may begin with old values, so those written before its first event count only if it has no others.
    fn slowest_delivery(&self, events: &[&Call]) -> Option<Duration> {
        let first = events.iter().map(|it| it.interval().returned).min()?;
        let time = |it: &&Call| self.elapsed(it.sent, it.interval().returned);
        let live = events.iter().filter(|it| it.sent > first).filter_map(time);
        live.max().or_else(|| events.iter().filter_map(time).max())
    }

    /// Notes that `late` was allowed although `access` had ended at `since`, and that no witness followed in time.
    fn add_late(&mut self, witness: Witness, late: &'h Call, access: &Moments, since: usize) {
        self.need(witness, late, since);
        // Access cannot outlast the deadline if it is granted again, or the history ends, before then.
        let end = access.complement().last_end(since);
        let end = end.unwrap_or(self.recording.times.len());
        if !self.is_in_time(since, end.saturating_sub(1)) {
            let change = self.change_before(since).filter(|it| !is_expiry(it));
            self.lingering = self
                .lingering
                .or(change.map(|change| (witness, [late, change])));
        }
    }

    /// Whether `event` is within the deadline of the change that had ended at the moment `since`. The clock tolerance
    /// extends the deadline.
    fn is_in_time(&self, since: usize, event: usize) -> bool {
        let recording = self.recording;
        self.deadline.is_none_or(|deadline| {
            let is_response = self.by_response.contains_key(&event);
            let shift = recording.tolerance * u32::from(is_response);
            let elapsed = recording.times[event].saturating_sub(recording.times[since - 1] + shift);
            elapsed + recording.reading.errors()[1] <= deadline
        })
    }

    /// Returns the time between two events, if the history has times.
    fn elapsed(&self, from: usize, to: usize) -> Option<Duration> {
        let times = &self.recording.times;
        Some(times.get(to)?.saturating_sub(*times.get(from)?))
    }

    /// Returns the change that had just ended at the moment `since`, unless that is after the history.
    fn change_before(&self, since: usize) -> Option<&'h Call> {
        self.by_response.get(&(since - 1)).copied()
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
            describe(self.change_before(*since)?)
        ))
    }

    /// Notes that the access of `allowed` was gone from the moment `since`.
    fn need(&mut self, witness: Witness, allowed: &'h Call, since: usize) {
        if let Some(change) = self.change_before(since) {
            let evidence = self.nodes.entry(&allowed.call.node).or_default();
            evidence
                .needed
                .insert((witness, subject(self.model, change)), [allowed, change]);
        }
    }

    /// Notes that `node` followed the change that had ended at the moment `since`.
    fn show(&mut self, witness: Witness, node: &'h Option<Text>, since: usize) {
        let subject = self
            .change_before(since)
            .and_then(|it| subject(self.model, it));
        self.nodes
            .entry(node)
            .or_default()
            .shown
            .extend([(witness, None), (witness, subject)]);
    }

    fn untested(&self, cause: &str, explanation: Vec<String>) -> Verdict {
        let subject = self.deadline.map_or("a change", |_| "the bound");
        undecided(
            NO_RESPONSES,
            format!("{subject} was not tested: {cause}"),
            explanation,
        )
    }

    fn unconfirmed_verdict(
        &self,
        (allowed, removal): (&Call, Option<&Call>),
        describe: impl Fn(&Call) -> String,
    ) -> Verdict {
        let mut explanation = vec![describe(allowed)];
        explanation.extend(removal.map(|it| format!("  after {}", describe(it))));
        explanation.push(
            "repeat the change until it is acknowledged, and then the call until it is denied"
                .to_owned(),
        );
        self.untested(
            "access went on after a change that only timed out",
            explanation,
        )
    }

    /// Returns `undecided` if a revocation or a deny rule missed the access that it was meant to end.
    fn unmatched_verdict(
        &self,
        conditions: &Conditions<'h>,
        describe: impl Fn(&Call) -> String,
    ) -> Option<Verdict> {
        if let Some([revocation, allowed]) = self.ineffective {
            let explanation = vec![
                describe(revocation),
                format!("  is followed by {}", describe(allowed)),
                "revoke the grant or role that gives this access, with exactly its fields; leave out a revocation that was meant to remove nothing".to_owned(),
            ];
            return Some(self.untested("a revocation removed nothing", explanation));
        }
        let unused = self.recording.history.calls.iter().find(|call| {
            matches!(&call.call.operation, AuthOperation::Grant(to, rule)
                if rule.is_deny_rule && call.answer().is_some() && !conditions.used_deny_rules.contains(&(to, rule)))
        })?;
        let advice = "check its fields, and add a call that it must deny".to_owned();
        Some(self.untested(
            "a deny rule applies to no call",
            vec![describe(unused), advice],
        ))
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
            let ((witness, _), calls) = needed.rfind(|(it, _)| !evidence.shown.contains(it))?;
            Some((*witness, *calls))
        });
        let mut missing = Vec::from_iter(missing.take(NODES_MAX));
        missing.extend(self.lingering.filter(|_| missing.is_empty()));
        let (mut places, mut explanation, mut advice) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (witness, [allowed, change]) in missing {
            let place = place(allowed.call.node.as_deref());
            let (what, remedy) = match witness {
                Witness::Write => (
                    "a write that is not delivered, unlike",
                    "keep recording for twice the slowest delivery, with a stream that still worked at the change, and keep writing to the resource until a value is not delivered",
                ),
                Witness::Denial if allowed.call.operation.is_event() => (
                    "a later denial of the stream of",
                    "`ask` that node for `read` on the resource until it is denied",
                ),
                Witness::Denial => (
                    "a later denial of",
                    "keep repeating the call until it is denied",
                ),
            };
            explanation.extend([
                format!("missing{place}: {what} {}", describe(allowed)),
                format!("  after {}", describe(change)),
            ]);
            places.push(place);
            advice.insert(remedy);
        }
        places.first()?;
        let limit = String::from_iter(
            self.deadline
                .map(|it| format!(" within {} s", it.as_secs_f64())),
        );
        explanation.extend(
            advice
                .iter()
                .map(|it| format!("after the change, {it}{limit}")),
        );
        let cause = format!("no call shows that access ended{}{limit}", places.join(","));
        Some(self.untested(&cause, explanation))
    }
}

fn is_allowed(call: &Call) -> bool {
    call.answer().is_some() && call.may_succeed()
}

/// A client has no reason to keep trying a token that has expired, so an expiry needs less evidence than other changes.
fn is_expiry(change: &Call) -> bool {
    matches!(change.call.operation, AuthOperation::Expire(_))
}
