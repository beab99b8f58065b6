//! Explains why a history has no valid order: a small set of conflicting calls, how far they can be ordered, and why
//! the next call is wrong. [`shrink`](super::shrink) selects the calls.

use super::calls::{Call, NEVER, Told};
use super::order::{Found, Search};
use super::problem::{Contradiction, Ground, Problem};
use super::shrink::{self, Shrinking, Shrunk, Why};
use super::solve::Proof;
use super::state::{Scope, State, Step};
use crate::linearizability::Budget;
use crate::model::Refusal;
use crate::record::{Op, TokenRules};
use crate::words;
use std::collections::BTreeSet;

/// Explanation of why no order of the calls explains the responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// The violated property: `LIN`, or a more specific one if the calls identify it.
    pub property: &'static str,
    /// One sentence that states what happened and what was expected.
    pub sentence: String,
    /// Numbers of the calls whose responses no order explains, regardless of all other responses.
    pub calls: Vec<u64>,
    /// Whether `calls` is minimal: dropping any one response allows a valid order. If false, the minimisation ran out
    /// of budget.
    pub is_minimal: bool,
    /// Lines that list the calls and show how far they can be ordered.
    pub lines: Vec<String>,
}

/// Maximum number of calls listed in an explanation, one per line.
const LISTED_MAX: usize = 40;

/// Budget of the search for the longest valid prefix of an order of all calls.
const LOOK: Budget = Budget {
    steps: 300_000,
    states: 100_000,
};

/// Fallback explanation for when no single call can be identified as wrong.
const CONTRADICT: &str = "their times and answers contradict each other";

/// Builds the explanation for a proof that no valid order exists.
pub(super) fn explain<'h>(
    calls: &[Call<'h>],
    rules: TokenRules,
    proof: &Proof<'h>,
    budget: Budget,
) -> Explanation {
    let part = match proof {
        Proof::Whole => shrink::part_without_order(calls, budget),
        _ => None,
    };
    let proof = part.as_ref().unwrap_or(proof);
    let shrunk = Shrinking::new(calls, rules, proof, budget).run();
    let (property, sentence, reason) = match &shrunk.why {
        Why::Contradiction(contradiction) => of_contradiction(calls, contradiction),
        Why::Search { deepest } => of_search(calls, &shrunk, deepest),
        Why::Proved => ("LIN", CONTRADICT.to_owned(), Vec::new()),
    };
    let mut lines = listed(calls, &shrunk);
    lines.extend(reason);
    Explanation {
        property,
        sentence: format!("no order of the calls explains what clients were told: {sentence}"),
        calls: shrunk.set.iter().map(|id| calls[*id].number).collect(),
        is_minimal: shrunk.is_minimal,
        lines,
    }
}

/// Lists the calls of the counterexample and the logins that issued their tokens.
fn listed(calls: &[Call<'_>], shrunk: &Shrunk) -> Vec<String> {
    let count = shrunk.set.len();
    let mut lines = vec![match (count, shrunk.is_minimal) {
        (1, _) => "1 call has no place:".to_owned(),
        (_, true) => format!(
            "no order explains the answers of these {count} calls; without any one of them, there is one:"
        ),
        (_, false) => format!("{count} calls cannot be put in order:"),
    }];
    let list = |ids: Vec<usize>| ids.into_iter().map(|id| format!("  {}", line(&calls[id])));
    let few = shrunk.set.iter().copied().take(LISTED_MAX);
    lines.extend(list(few.collect()));
    if count > LISTED_MAX {
        lines.push(format!("  and {} more", count - LISTED_MAX));
    }
    let logins: Vec<usize> = shrunk.logins.iter().copied().take(LISTED_MAX).collect();
    if !logins.is_empty() {
        lines.push("they used the tokens of:".to_owned());
        lines.extend(list(logins));
    }
    lines
}

/// The violated property, a one-sentence summary and further lines of explanation.
type Reason = (&'static str, String, Vec<String>);

fn of_contradiction(calls: &[Call<'_>], contradiction: &Contradiction) -> Reason {
    let what = match contradiction {
        Contradiction::SameRevision { first, second } => format!(
            "{} and {} cannot both have made the same key-value revision",
            call(&calls[*first]),
            call(&calls[*second])
        ),
        Contradiction::Backwards { first, second } => format!(
            "{} stands after {} by the revision that it was told, but had ended before that was sent",
            call(&calls[*second]),
            call(&calls[*first])
        ),
        Contradiction::Orphan {
            reader,
            key,
            revision,
        } => format!(
            "{} was told of {} with revision {revision}, which no call can have written",
            call(&calls[*reader]),
            key.escape_debug()
        ),
    };
    ("LIN", what, Vec::new())
}

fn of_search(calls: &[Call<'_>], shrunk: &Shrunk, deepest: &[usize]) -> Reason {
    let shown: BTreeSet<usize> = shrunk.set.union(&shrunk.logins).copied().collect();
    let mut lines = vec![how_far(calls, deepest, &shown)];
    // The counterexample alone says little about the state, so derive the expected result from an order of all calls.
    let Some(beginning) = beginning(calls, &shown) else {
        return ("LIN", CONTRADICT.to_owned(), lines);
    };
    let (next, state) = (&calls[beginning.next], beginning.state);
    let (property, what) = blame(calls, &shown, next, &state);
    let last = beginning.last.map_or(String::new(), |last| {
        format!(", as far as call {}", calls[last].number)
    });
    lines.push(format!(
        "the state after the longest order of all calls{last}:"
    ));
    lines.extend(
        about(next, &state)
            .into_iter()
            .map(|text| format!("  {text}")),
    );
    lines.push(format!("  no place for call {}: {what}", next.number));
    (property, what, lines)
}

/// The longest valid prefix of an order of all calls.
struct Beginning {
    last: Option<usize>,
    /// State after the prefix.
    state: State,
    /// The call of the counterexample that should come next.
    next: usize,
}

/// Finds the longest valid prefix of an order of all calls. Returns `None` if the prefix contains all calls in `shown`,
/// or if the responses contradict each other even without a search.
fn beginning(calls: &[Call<'_>], shown: &BTreeSet<usize>) -> Option<Beginning> {
    let ground = Ground::new(calls, |_| true).ok()?;
    let whole = Problem::new(&ground, Scope::Whole);
    let best = match Search::new(&whole, &[], LOOK).run() {
        Found::Order(_) => return None,
        Found::Nothing(best) | Found::OverBudget(best) => best,
    };
    let mut state = State::default();
    for id in &best {
        let step = if whole.is_required(*id) && !matches!(calls[*id].told, Told::Unknown) {
            state.step(&calls[*id], Scope::Whole)
        } else {
            state.step_unknown(&calls[*id], Scope::Whole)
        };
        if let Step::New(next) = step {
            state = next;
        }
    }
    let placed: BTreeSet<usize> = best.iter().copied().collect();
    let waiting = shown.iter().filter(|id| !placed.contains(id));
    let next = *waiting.min_by_key(|id| calls[**id].ended)?;
    let last = best.last().copied();
    Some(Beginning { last, state, next })
}

fn how_far(calls: &[Call<'_>], deepest: &[usize], set: &BTreeSet<usize>) -> String {
    if deepest.is_empty() {
        return "none of them can come first".to_owned();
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
    format!("the longest order of them is: call {}", names.join(", "))
}

/// Returns the property that `next` violates in `state`, and a description of the violation.
fn blame(
    calls: &[Call<'_>],
    kept: &BTreeSet<usize>,
    next: &Call<'_>,
    state: &State,
) -> (&'static str, String) {
    let told = told(next);
    let right = state.verdict(next, Scope::Whole);
    let name = call(next);
    let should = match &right {
        Ok(()) => "allowed".to_owned(),
        Err(refusal) => format!("refused (`{}`)", refusal.text()),
    };
    let ended_before = |is_it: fn(&Op) -> bool| {
        kept.iter().any(|id| {
            let call = &calls[*id];
            call.ended < next.sent && matches!(call.told, Told::Done(_)) && is_it(call.op)
        })
    };
    let property = match (next.op, next.told, right) {
        (Op::Login { .. }, ..) => "P5",
        (_, Told::Done(_), Err(Refusal::InvalidToken)) => "P6",
        (_, Told::Done(_), Err(Refusal::PermissionDenied | Refusal::UserEmpty))
            if ended_before(takes) =>
        {
            "P2"
        }
        (_, Told::Refused(Refusal::PermissionDenied), Ok(())) if ended_before(gives) => "P3",
        (_, Told::Refused(Refusal::InvalidToken), _) => "P7",
        _ => "LIN",
    };
    let what = match (next.told, right) {
        (Told::Done(_), Ok(())) => {
            format!(
                "{name} was answered with {told}, which is wrong at every place that the other calls leave for it"
            )
        }
        _ => format!("{name} was answered with {told}, but should have been {should}"),
    };
    (property, what)
}

fn takes(op: &Op) -> bool {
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

fn gives(op: &Op) -> bool {
    matches!(
        op,
        Op::GrantRole { .. } | Op::GrantPermission { .. } | Op::AuthDisable {}
    )
}

/// Describes the parts of the state that are relevant to the call, one line each.
fn about(next: &Call<'_>, state: &State) -> Vec<String> {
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
    let rights = roles.map(|role| role_gives(state, &role));
    let role = match next.op {
        Op::RoleGet { role }
        | Op::RoleDelete { role }
        | Op::GrantPermission { role, .. }
        | Op::RevokePermission { role, .. }
            if !accounts.knows_role(role) =>
        {
            Some(format!("there is no role {role}"))
        }
        Op::RoleGet { role } => Some(role_gives(state, role)),
        _ => None,
    };
    let key = match next.op {
        Op::Put { key, .. } | Op::Get { key, .. } | Op::Delete { key, .. } => {
            state.model.keys().pair(key).map(words::pair)
        }
        _ => None,
    };
    let all = std::iter::once(auth).chain(user).chain(rights);
    all.chain(role).chain(key).collect()
}

fn role_gives(state: &State, role: &str) -> String {
    let grants = state.model.accounts().permissions_of(role);
    let grants: Vec<String> = grants.iter().map(words::grant).collect();
    format!("role {role} gives [{}]", grants.join(", "))
}

/// Describes a call, such as `call 41 (mallory put /app/x on n2 at 6.120 s)`.
pub(super) fn call(call: &Call<'_>) -> String {
    format!(
        "call {} ({} {} on n{} at {})",
        call.number,
        call.client,
        words::describe_op(call.op),
        call.member,
        words::seconds(call.sent_us)
    )
}

fn line(of: &Call<'_>) -> String {
    let with = match of.token {
        Some(login) => format!(", with the token of login {login}"),
        None => String::new(),
    };
    let end = if of.ended == NEVER {
        "never ended".to_owned()
    } else {
        format!("ended at {}", words::seconds(of.ended_us))
    };
    format!("{}{with}: {end}, told {}", call(of), told(of))
}

fn told(call: &Call<'_>) -> String {
    match call.told {
        Told::Done(reply) => match words::reply(reply).as_str() {
            "nothing" => "`ok`".to_owned(),
            reply => format!("`ok` ({reply})"),
        },
        Told::Refused(refusal) => format!("`{}`", refusal.text()),
        Told::Unknown | Told::Nothing => "nothing".to_owned(),
    }
}
