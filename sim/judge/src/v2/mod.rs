//! Checks the responses of etcd's v2 API. Every response, including every rejection, must be correct at some point
//! between the request and the response. Revoked access is therefore denied to every later request, on any member.
//!
//! Member records are not used: if a member decides on stale data, the error is visible to clients.

mod anomaly;
mod auth;
mod call;
mod model;
mod naming;
mod past;
mod state;

#[cfg(test)]
mod tests;

use crate::linearizability::{History as Calls, Pending, check};
use crate::record::{Event, History, Op, Outcome, V2Ask, What};
use crate::verdict::{Verdict, VerdictKind};
use call::{Answer, Call, Seen};
use model::Rules;
use std::collections::BTreeMap;

/// The property that a wrong v2 response violates.
const PROPERTY: &str = "P20";

/// A history split into its v2 calls and all other events.
pub(crate) struct Apart {
    calls: Calls<Rules>,
    /// The v2 calls, each annotated with the auth changes that its member must have known.
    seen: Calls<Rules>,
    /// The member that each call was sent to.
    members: BTreeMap<u64, u64>,
    /// The history without the v2 calls, or `None` if it has no other calls.
    pub(crate) rest: Option<History>,
}

/// Separates the v2 calls from the rest of a history. Returns `None` if there are no v2 calls.
pub(crate) fn apart(history: &History) -> Option<Apart> {
    let is_v2 = |event: &&Event| match &event.what {
        What::Invoke { op, .. } => matches!(**op, Op::V2 { .. }),
        _ => false,
    };
    history.events.iter().find(is_v2)?;
    let mut members = BTreeMap::new();
    let mut others = 0;
    let mut rest = Vec::with_capacity(history.events.len());
    for event in &history.events {
        let is_own = match &event.what {
            What::Invoke {
                call, op, member, ..
            } if matches!(**op, Op::V2 { .. }) => members.insert(*call, *member).is_none(),
            What::Return { call, .. } => members.contains_key(call),
            _ => false,
        };
        if !is_own {
            others += usize::from(matches!(event.what, What::Invoke { .. }));
            rest.push(event.clone());
        }
    }
    let header = history.header.clone();
    let rest = History {
        header,
        events: rest,
    };
    Some(Apart {
        calls: read(history, false),
        seen: read(history, true),
        members,
        rest: (others > 0).then_some(rest),
    })
}

/// Converts the v2 calls to a linearizability history whose positions are call numbers. If `sees` is set, each call
/// records the auth changes that had completed before it.
fn read(history: &History, sees: bool) -> Calls<Rules> {
    let mut calls = Calls::counted_in("call");
    let mut pending: BTreeMap<u64, Open> = BTreeMap::new();
    // Completed changes of users and roles, each with the member that answered it.
    let mut changes: Vec<(u64, u64)> = Vec::new();
    for event in &history.events {
        match &event.what {
            What::Invoke {
                call,
                client,
                member,
                op,
                ..
            } => {
                if let Op::V2 {
                    user,
                    password,
                    ask,
                } = &**op
                {
                    let known = |here: bool| {
                        let known = changes.iter().filter(|(_, at)| !here || at == member);
                        known.map(|(change, _)| *change).collect()
                    };
                    let seen = sees.then(|| Seen {
                        call: *call,
                        here: known(true),
                        anywhere: known(false),
                    });
                    let asked = Call {
                        user: user.clone(),
                        password: password.clone(),
                        ask: ask.clone(),
                        seen,
                    };
                    calls.at(*call);
                    let open = Open {
                        pending: calls.invoke(client.clone(), asked),
                        member: *member,
                        is_read: ask.is_read(),
                        is_put: matches!(ask, V2Ask::Put { .. }),
                    };
                    pending.insert(*call, open);
                }
            }
            What::Return { call, outcome } => {
                let Some(open) = pending.remove(call) else {
                    continue;
                };
                calls.at(*call);
                let answer = answer(outcome);
                if answer == Some(Answer::Done) && !open.is_put {
                    changes.push((*call, open.member));
                }
                match answer {
                    Some(answer) => calls.answer(open.pending, answer),
                    // A read without a response has no effect, and neither has a request that was never sent.
                    None if open.is_read || is_unsent(outcome) => calls.withdraw(open.pending),
                    // The call may have taken effect, or may do so later.
                    None => {}
                }
            }
            _ => {}
        }
    }
    calls
}

/// A v2 call that has not returned yet.
struct Open {
    pending: Pending,
    member: u64,
    is_read: bool,
    is_put: bool,
}

fn is_unsent(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Refused { message, .. } if message.starts_with("not sent: "))
}

/// Converts an outcome to a v2 response. Returns `None` if the outcome reveals nothing.
fn answer(outcome: &Outcome) -> Option<Answer> {
    match outcome {
        Outcome::Ok(reply) => match reply.kvs.first() {
            Some(pair) => Some(Answer::Value(pair.value.clone())),
            None => Some(Answer::Done),
        },
        Outcome::Refused { code, .. } if code == "PermissionDenied" => Some(Answer::Denied),
        Outcome::Refused { code, .. } if code == "Unavailable" => None,
        Outcome::Refused { .. } => Some(Answer::Refused),
        Outcome::Unknown { .. } => None,
    }
}

impl Apart {
    /// Checks that the v2 calls are linearizable, and names the anomalies that explain a violation.
    pub(crate) fn judge(&self) -> Verdict {
        let verdict = check(&Rules::default(), &self.calls);
        match verdict.kind {
            VerdictKind::Violation => {
                let mut says = naming::named(&self.seen).join(", and ");
                if !says.is_empty() {
                    says += ": ";
                }
                // The sentence names exactly one call: the one that cannot be placed.
                let is_named = |(call, _): &(&u64, &u64)| {
                    verdict
                        .sentence
                        .contains(&format!("(call {call}) has no place"))
                };
                let member = self.members.iter().find(is_named);
                let who = member.map_or_else(String::new, |(_, member)| {
                    format!("n{member} gave a wrong answer: ")
                });
                Verdict {
                    property: Some(PROPERTY.to_owned()),
                    sentence: format!("{who}over the v2 API, {says}{}", verdict.sentence),
                    ..verdict
                }
            }
            // No v2 call got a response, which is not a violation.
            VerdictKind::Undecided if verdict.property.as_deref() == Some("history") => {
                Verdict::ok()
            }
            _ => verdict,
        }
    }
}
