//! Explains why a history is not linearizable. The explanation has a small set of conflicting calls, the longest valid
//! order of them, and the reason why the next call cannot follow. [`minimise`](super::minimise) selects the calls.

use super::calls::{CallOutcomeForLinearization, ObservedCall};
use super::minimise::{
    self, CounterexampleMinimiser, MinimisedCounterexample, NonLinearizabilityEvidence,
};
use super::order::{DepthFirstSearchResult, LinearizationSearch};
use super::problem::{
    CallOrderConstraints, ContradictionBetweenResponses, LinearizationSearchInput,
};
use super::solve::NonLinearizabilityProof;
use super::state::{CallExecutionResult, CallsToLinearize, SearchState};
use crate::linearizability::Budget;
use crate::model::Refusal;
use crate::record::calls::NEVER;
use crate::record::words;
use crate::record::{Op, SimpleTokenSettings};
use std::collections::BTreeSet;

/// Report for the user that says why a history is not linearizable, with a counterexample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NonLinearizabilityExplanation {
    /// Id of the violated correctness property. It is a specific id, such as `P2`, if the calls show which rule was
    /// broken. Otherwise it is `LIN`, which stands for linearizability in general.
    pub property: &'static str,
    /// One sentence that states what happened and what was expected.
    pub sentence: String,
    /// Call numbers of the calls that form the counterexample. The responses of these calls contradict each other,
    /// regardless of what any other call returned.
    pub calls: Vec<u64>,
    /// The call whose response is wrong, if a single one can be identified.
    pub(crate) culprit: Option<u64>,
    /// Whether the counterexample in `calls` is minimal. It is minimal if ignoring the response of any one of its calls
    /// makes the others linearizable. If this is false, the minimisation reached its step limit before it could show
    /// that.
    pub is_minimal: bool,
    /// Lines of text for the user. They list the calls that contradict each other, the longest valid order of those
    /// calls, and the call that cannot be appended to that order.
    pub lines: Vec<String>,
}

/// Maximum number of calls listed in an explanation, one per line.
const LISTED_MAX: usize = 40;

/// Limits on the steps and the stored states of the search that prepares the explanation of a violation. That search
/// finds the longest valid order of calls in the whole history. The explanation then shows the state after those calls
/// as the expected state.
const PREFIX_BUDGET: Budget = Budget {
    steps: 300_000,
    states: 100_000,
};

/// Fallback explanation for when no single call can be identified as wrong.
const GENERIC_EXPLANATION: &str = "the calls' times and responses contradict each other";

/// Builds a readable explanation, with a minimised counterexample, from a proof that the history is not linearizable.
pub(super) fn explain<'h>(
    calls: &[ObservedCall<'h>],
    rules: SimpleTokenSettings,
    proof: &NonLinearizabilityProof<'h>,
    budget: Budget,
) -> NonLinearizabilityExplanation {
    let part = match proof {
        NonLinearizabilityProof::Whole => minimise::find_slice_without_order(calls, budget),
        _ => None,
    };
    let proof = part.as_ref().unwrap_or(proof);
    let minimised = CounterexampleMinimiser::new(calls, rules, proof, budget).run();
    let (property, culprit, sentence, reason) = match &minimised.refutation {
        NonLinearizabilityEvidence::Contradiction(contradiction) => {
            diagnose_contradiction(calls, contradiction)
        }
        NonLinearizabilityEvidence::Search { deepest } => {
            diagnose_failed_search(calls, &minimised, deepest)
        }
        NonLinearizabilityEvidence::Proved => {
            ("LIN", None, GENERIC_EXPLANATION.to_owned(), Vec::new())
        }
    };
    let mut lines = list_counterexample(calls, &minimised);
    lines.extend(reason);
    NonLinearizabilityExplanation {
        property,
        sentence: format!("no order of the calls explains the responses: {sentence}"),
        calls: minimised.set.iter().map(|id| calls[*id].number).collect(),
        culprit,
        is_minimal: minimised.is_minimal,
        lines,
    }
}

/// Returns lines of text that list the calls of the counterexample, followed by the logins that issued the tokens of
/// those calls.
fn list_counterexample(
    calls: &[ObservedCall<'_>],
    minimised: &MinimisedCounterexample,
) -> Vec<String> {
    let count = minimised.set.len();
    let mut lines = vec![match (count, minimised.is_minimal) {
        (1, _) => "1 call has an impossible response:".to_owned(),
        (_, true) => format!(
            "no order explains the answers of these {count} calls; removing any one call makes a valid order possible:"
        ),
        (_, false) => format!("{count} calls cannot be put in order:"),
    }];
    let list = |ids: Vec<usize>| {
        ids.into_iter()
            .map(|id| format!("  {}", describe_call_with_result(&calls[id])))
    };
    let shown = minimised.set.iter().copied().take(LISTED_MAX);
    lines.extend(list(shown.collect()));
    if count > LISTED_MAX {
        lines.push(format!("  and {} more", count - LISTED_MAX));
    }
    let logins: Vec<usize> = minimised.logins.iter().copied().take(LISTED_MAX).collect();
    if !logins.is_empty() {
        lines.push("these calls used the tokens of the following logins:".to_owned());
        lines.extend(list(logins));
    }
    lines
}

/// Diagnosis of a violation, as a tuple of the violated property's id, the wrong call, a one-sentence summary, and
/// further lines of explanation.
type ViolationDiagnosis = (&'static str, Option<u64>, String, Vec<String>);

fn diagnose_contradiction(
    calls: &[ObservedCall<'_>],
    contradiction: &ContradictionBetweenResponses,
) -> ViolationDiagnosis {
    let what = match contradiction {
        ContradictionBetweenResponses::SameRevision { first, second } => format!(
            "{} and {} cannot both have created the same key-value revision",
            describe_call(&calls[*first]),
            describe_call(&calls[*second])
        ),
        ContradictionBetweenResponses::Backwards { first, second } => format!(
            "{} returned before {} was sent, but their revisions show that they took effect in the opposite order",
            describe_call(&calls[*second]),
            describe_call(&calls[*first])
        ),
        ContradictionBetweenResponses::UnwrittenPair {
            reader,
            key,
            revision,
        } => format!(
            "{} returned key {} with mod revision {revision}, which no call can have written",
            describe_call(&calls[*reader]),
            key.escape_debug()
        ),
    };
    let (ContradictionBetweenResponses::SameRevision { first: culprit, .. }
    | ContradictionBetweenResponses::Backwards {
        second: culprit, ..
    }
    | ContradictionBetweenResponses::UnwrittenPair {
        reader: culprit, ..
    }) = contradiction;
    ("LIN", Some(calls[*culprit].number), what, Vec::new())
}

fn diagnose_failed_search(
    calls: &[ObservedCall<'_>],
    minimised: &MinimisedCounterexample,
    deepest: &[usize],
) -> ViolationDiagnosis {
    let shown: BTreeSet<usize> = minimised.set.union(&minimised.logins).copied().collect();
    let mut lines = vec![describe_prefix(calls, deepest, &shown)];
    // The counterexample alone says little about the state, so derive the expected result from an order of all calls.
    let Some(prefix) = longest_prefix(calls, &shown) else {
        return ("LIN", None, GENERIC_EXPLANATION.to_owned(), lines);
    };
    let (next, state) = (&calls[prefix.next], prefix.state);
    let (property, what) = classify_violation(calls, &shown, next, &state);
    let last = prefix.last.map_or(String::new(), |last| {
        format!(", up to call {}", calls[last].number)
    });
    lines.push(format!(
        "state after the longest valid order of all calls{last}:"
    ));
    lines.extend(
        describe_relevant_state(next, &state)
            .into_iter()
            .map(|text| format!("  {text}")),
    );
    lines.push(format!(
        "  call {} cannot come next in the order: {what}",
        next.number
    ));
    (property, Some(next.number), what, lines)
}

/// The longest valid order of calls that the search found in a history that is not linearizable. Also holds the call
/// that cannot be appended to that order.
struct LongestPartialLinearization {
    last: Option<usize>,
    /// Model state after the last call of the partial linearization.
    state: SearchState,
    /// Index of the call that cannot be appended to the partial linearization. Among the counterexample's calls that
    /// are not in that linearization, it is the one that returned first.
    next: usize,
}

/// Finds the longest valid order of calls that the search can reach in the whole history, for use in the explanation of
/// a violation. `shown` holds the indices of the calls that the explanation lists.
///
/// Returns `None` in two cases:
///
/// - The order contains every call in `shown`.
/// - The responses contradict each other directly, so no search is run.
fn longest_prefix(
    calls: &[ObservedCall<'_>],
    shown: &BTreeSet<usize>,
) -> Option<LongestPartialLinearization> {
    let constraints = CallOrderConstraints::new(calls, |_| true).ok()?;
    let whole = LinearizationSearchInput::new(&constraints, CallsToLinearize::Whole);
    let best = match LinearizationSearch::new(&whole, &[], PREFIX_BUDGET).run() {
        DepthFirstSearchResult::Order(_) => return None,
        DepthFirstSearchResult::NoOrder(best) | DepthFirstSearchResult::OverBudget(best) => best,
    };
    let mut state = SearchState::default();
    for id in &best {
        let step = if whole.is_required(*id)
            && !matches!(calls[*id].result, CallOutcomeForLinearization::Unknown)
        {
            state.step(&calls[*id], CallsToLinearize::Whole)
        } else {
            state.step_unknown(&calls[*id], CallsToLinearize::Whole)
        };
        if let CallExecutionResult::Changed(next) = step {
            state = next;
        }
    }
    let placed: BTreeSet<usize> = best.iter().copied().collect();
    let waiting = shown.iter().filter(|id| !placed.contains(id));
    let next = *waiting.min_by_key(|id| calls[**id].ended)?;
    let last = best.last().copied();
    Some(LongestPartialLinearization { last, state, next })
}

fn describe_prefix(calls: &[ObservedCall<'_>], deepest: &[usize], set: &BTreeSet<usize>) -> String {
    if deepest.is_empty() {
        return "no valid order can start with any of these calls".to_owned();
    }
    let names: Vec<String> = deepest
        .iter()
        .map(|id| {
            let lost = if set.contains(id) {
                ""
            } else {
                " (assumed to have taken effect)"
            };
            format!("{}{lost}", calls[*id].number)
        })
        .collect();
    format!("longest valid order of these calls: {}", names.join(", "))
}

/// Works out which correctness property is violated when the call `next` is executed in `state`. Returns the id of that
/// property and a description of the violation. `kept` holds the indices of the counterexample's calls.
fn classify_violation(
    calls: &[ObservedCall<'_>],
    kept: &BTreeSet<usize>,
    next: &ObservedCall<'_>,
    state: &SearchState,
) -> (&'static str, String) {
    let response = describe_result(next);
    let expected = state.expected_decision(next, CallsToLinearize::Whole);
    let name = describe_call(next);
    let expected_text = match &expected {
        Ok(()) => "allowed".to_owned(),
        Err(refusal) => format!("refused (`{}`)", refusal.text()),
    };
    let ended_before = |predicate: fn(&Op) -> bool| {
        kept.iter().any(|id| {
            let call = &calls[*id];
            call.ended < next.sent
                && matches!(call.result, CallOutcomeForLinearization::Done(_))
                && predicate(call.op)
        })
    };
    let property = match (next.op, next.result, expected) {
        (Op::Login { .. }, ..) => "P5",
        (_, CallOutcomeForLinearization::Done(_), Err(Refusal::InvalidToken)) => "P6",
        (
            _,
            CallOutcomeForLinearization::Done(_),
            Err(Refusal::PermissionDenied | Refusal::UserEmpty),
        ) if ended_before(may_remove_access) => "P2",
        (_, CallOutcomeForLinearization::Refused(Refusal::PermissionDenied), Ok(()))
            if ended_before(may_grant_access) =>
        {
            "P3"
        }
        (_, CallOutcomeForLinearization::Refused(Refusal::InvalidToken), _) => "P7",
        _ => "LIN",
    };
    let what = match (next.result, expected) {
        (CallOutcomeForLinearization::Done(_), Ok(())) => {
            format!(
                "{name} returned {response}, which is wrong at every possible position in the order of calls"
            )
        }
        _ => format!("{name} returned {response}, but the call should have been {expected_text}"),
    };
    (property, what)
}

fn may_remove_access(op: &Op) -> bool {
    matches!(
        op,
        Op::RevokeRole { .. }
            | Op::RevokePermission { .. }
            | Op::RoleDelete { .. }
            | Op::UserDelete { .. }
            | Op::GrantPermission { .. } // It may replace a permission with a weaker one.
            | Op::AuthEnable {}
    )
}

fn may_grant_access(op: &Op) -> bool {
    matches!(
        op,
        Op::GrantRole { .. } | Op::GrantPermission { .. } | Op::AuthDisable {}
    )
}

/// Returns lines of text that describe the parts of `state` that are relevant to the call `next`, such as the caller's
/// roles and permissions.
fn describe_relevant_state(next: &ObservedCall<'_>, state: &SearchState) -> Vec<String> {
    let accounts = state.model.accounts();
    let flag = if accounts.is_enabled() { "on" } else { "off" };
    let auth = format!("auth is {flag} at auth revision {}", accounts.revision());
    let name = match next.op {
        Op::Login { user, .. } => user.as_str(),
        _ => next.user,
    };
    let user = match accounts.user(name) {
        _ if name.is_empty() => None,
        Some(user) => Some(format!(
            "{name} has password `{}` and the roles [{}]",
            user.password,
            accounts.roles_of(name).join(" ")
        )),
        None => Some(format!("there is no user {name}")),
    };
    let roles = accounts.roles_of(name).into_iter();
    let permissions = roles.map(|role| describe_role(state, &role));
    let role = match next.op {
        Op::RoleGet { role }
        | Op::RoleDelete { role }
        | Op::GrantPermission { role, .. }
        | Op::RevokePermission { role, .. }
            if !accounts.role_exists(role) =>
        {
            Some(format!("there is no role {role}"))
        }
        Op::RoleGet { role } => Some(describe_role(state, role)),
        _ => None,
    };
    let key = match next.op {
        Op::Put { key, .. } | Op::Get { key, .. } | Op::Delete { key, .. } => {
            state.model.keys().pair(key).map(words::pair)
        }
        _ => None,
    };
    let all = std::iter::once(auth).chain(user).chain(permissions);
    all.chain(role).chain(key).collect()
}

fn describe_role(state: &SearchState, role: &str) -> String {
    let grants = state.model.accounts().permissions_of(role);
    let grants: Vec<String> = grants.iter().map(words::grant).collect();
    format!("role {role} gives [{}]", grants.join(", "))
}

/// Returns a description of a call for the user, such as `call 41 (mallory put /app/x on n2 at 6.120 s)`.
pub(super) fn describe_call(call: &ObservedCall<'_>) -> String {
    format!(
        "call {} ({} {} on n{} at {})",
        call.number,
        call.client,
        words::describe_op(call.op),
        call.member,
        words::seconds(call.sent_us)
    )
}

fn describe_call_with_result(observed: &ObservedCall<'_>) -> String {
    let token = match observed.token {
        Some(login) => format!(", with the token from login call {login}"),
        None => String::new(),
    };
    let end = if observed.ended == NEVER {
        "never ended".to_owned()
    } else {
        format!("ended at {}", words::seconds(observed.ended_us))
    };
    format!(
        "{}{token}: {end}, returned {}",
        describe_call(observed),
        describe_result(observed)
    )
}

fn describe_result(call: &ObservedCall<'_>) -> String {
    match call.result {
        CallOutcomeForLinearization::Done(reply) => match words::reply(reply).as_str() {
            "nothing" => "`ok`".to_owned(),
            reply => format!("`ok` ({reply})"),
        },
        CallOutcomeForLinearization::Refused(refusal) => format!("`{}`", refusal.text()),
        CallOutcomeForLinearization::Unknown | CallOutcomeForLinearization::NoEffect => {
            "nothing".to_owned()
        }
    }
}
