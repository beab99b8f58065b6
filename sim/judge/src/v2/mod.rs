//! Judges what clients were told over etcd's v2 API: whether every answer, and every refusal, is right at some moment between the
//! question and the answer. So something that was taken away is gone for every request that begins later, wherever it is asked.
//!
//! The members' records are not read: where they decide on what they happen to know, it is what clients see that is wrong.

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

/// The property that a wrong answer breaks.
const PROPERTY: &str = "P20";

/// A history with what was asked over v2 taken out.
pub(crate) struct Apart {
    calls: Calls<Rules>,
    /// The same with what each member must have known.
    seen: Calls<Rules>,
    /// The member that each call was sent to.
    members: BTreeMap<u64, u64>,
    /// What is left, if anything was asked of it.
    pub(crate) rest: Option<History>,
}

/// Takes the calls over v2 out of a history; `None` if it has none.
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

/// What clients saw, in the judge's own terms. Calls are named by their numbers.
fn read(history: &History, sees: bool) -> Calls<Rules> {
    let mut calls = Calls::counted_in("call");
    let mut pending: BTreeMap<u64, Open> = BTreeMap::new();
    // Answered changes of users and roles, with the member that answered.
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
                    // A read that was told nothing has done nothing, nor has a request that was never sent.
                    None if open.is_read || is_unsent(outcome) => calls.withdraw(open.pending),
                    // It may have taken effect, or may yet.
                    None => {}
                }
            }
            _ => {}
        }
    }
    calls
}

/// A call that has no answer yet.
struct Open {
    pending: Pending,
    member: u64,
    is_read: bool,
    is_put: bool,
}

fn is_unsent(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Refused { message, .. } if message.starts_with("not sent: "))
}

/// What the answer says; `None` if it says nothing.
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
    /// Whether the answers over v2 fit together.
    pub(crate) fn judge(&self) -> Verdict {
        let verdict = check(&Rules::default(), &self.calls);
        match verdict.kind {
            VerdictKind::Violation => {
                let mut says = naming::named(&self.seen).join(", and ");
                if !says.is_empty() {
                    says += ": ";
                }
                // The sentence names one call: the one that has no place.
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
            // Nobody was told anything, which is no fault of anybody's.
            VerdictKind::Undecided if verdict.property.as_deref() == Some("history") => {
                Verdict::ok()
            }
            _ => verdict,
        }
    }
}
