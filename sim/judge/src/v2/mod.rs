//! Checks the responses of etcd's v2 API. Every response, including every rejection, must be correct at some point
//! between the request and the response. Revoked access is therefore denied to every later request, on any member.
//!
//! The check uses only the clients' events, because clients can see the error whenever a member decides on stale data.

mod anomaly;
mod auth;
mod auth_history;
mod call;
mod diagnosis;
mod model;
mod state;

#[cfg(test)]
mod tests;

use crate::linearizability::{History as Calls, PendingCallHandle, check};
use crate::record::{Event, History, HistoryEventKind, Op, Outcome, V2Ask};
use crate::verdict::{Verdict, VerdictKind};
use call::{AuthChangesCompletedBeforeCall, V2Call, V2Response};
use model::V2Model;
use std::collections::BTreeMap;

/// Id of the correctness property that a wrong response of the v2 API violates. The checker's verdict reports this id.
const PROPERTY: &str = "P20";

/// A history that has been split into two parts: the calls to etcd's v2 API, and all other events.
pub(crate) struct HistorySplitByApiVersion {
    calls: Calls<V2Model>,
    /// The v2 calls of the history. Each call also lists the changes to users and roles that had completed before the
    /// call was sent.
    calls_with_context: Calls<V2Model>,
    /// The number of the member to which each v2 call was sent, keyed by call number.
    members: BTreeMap<u64, u64>,
    /// The history without the v2 calls, or `None` if it has no other calls.
    pub(crate) rest: Option<History>,
}

/// Separates the v2 calls from the rest of a history. Returns `None` if there are no v2 calls.
pub(crate) fn split(history: &History) -> Option<HistorySplitByApiVersion> {
    let is_v2 = |event: &&Event| match &event.what {
        HistoryEventKind::Invoke { op, .. } => matches!(**op, Op::V2 { .. }),
        _ => false,
    };
    history.events.iter().find(is_v2)?;
    let mut members = BTreeMap::new();
    let mut others = 0;
    let mut rest = Vec::with_capacity(history.events.len());
    for event in &history.events {
        let is_v2_event = match &event.what {
            HistoryEventKind::Invoke {
                call, op, member, ..
            } if matches!(**op, Op::V2 { .. }) => members.insert(*call, *member).is_none(),
            HistoryEventKind::Return { call, .. } => members.contains_key(call),
            _ => false,
        };
        if !is_v2_event {
            others += usize::from(matches!(event.what, HistoryEventKind::Invoke { .. }));
            rest.push(event.clone());
        }
    }
    let header = history.header.clone();
    let rest = History {
        header,
        events: rest,
    };
    Some(HistorySplitByApiVersion {
        calls: read(history, false),
        calls_with_context: read(history, true),
        members,
        rest: (others > 0).then_some(rest),
    })
}

/// Extracts the v2 calls from `history`, and converts them to the input format of the linearizability checker. The
/// checker's messages identify these calls by their call numbers.
///
/// If `with_context` is true, each call also lists the auth changes that had completed before the call was sent.
fn read(history: &History, with_context: bool) -> Calls<V2Model> {
    let mut calls = Calls::counted_in("call");
    let mut pending: BTreeMap<u64, PendingV2Call> = BTreeMap::new();
    // Completed changes of users and roles, each with the member that answered it.
    let mut changes: Vec<(u64, u64)> = Vec::new();
    for event in &history.events {
        match &event.what {
            HistoryEventKind::Invoke {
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
                    let context = with_context.then(|| AuthChangesCompletedBeforeCall {
                        call: *call,
                        on_member: known(true),
                        anywhere: known(false),
                    });
                    let request = V2Call {
                        user: user.clone(),
                        password: password.clone(),
                        request: ask.clone(),
                        context,
                    };
                    calls.at(*call);
                    let pending_call = PendingV2Call {
                        pending: calls.invoke(client.clone(), request),
                        member: *member,
                        is_read: ask.is_read(),
                        is_put: matches!(ask, V2Ask::Put { .. }),
                    };
                    pending.insert(*call, pending_call);
                }
            }
            HistoryEventKind::Return { call, outcome } => {
                let Some(pending_call) = pending.remove(call) else {
                    continue;
                };
                calls.at(*call);
                let answer = answer(outcome);
                if answer == Some(V2Response::Done) && !pending_call.is_put {
                    changes.push((*call, pending_call.member));
                }
                match answer {
                    Some(answer) => calls.answer(pending_call.pending, answer),
                    // A read without a response has no effect, and neither has a request that was never sent.
                    None if pending_call.is_read || is_unsent(outcome) => {
                        calls.withdraw(pending_call.pending)
                    }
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
struct PendingV2Call {
    pending: PendingCallHandle,
    member: u64,
    is_read: bool,
    is_put: bool,
}

fn is_unsent(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Refused { message, .. } if message.starts_with("not sent: "))
}

/// Converts a call's outcome to a v2 response. Returns `None` if the outcome is unknown or the member was unavailable.
fn answer(outcome: &Outcome) -> Option<V2Response> {
    match outcome {
        Outcome::Ok(reply) => match reply.kvs.first() {
            Some(pair) => Some(V2Response::Value(pair.value.clone())),
            None => Some(V2Response::Done),
        },
        Outcome::Refused { code, .. } if code == "PermissionDenied" => Some(V2Response::Denied),
        Outcome::Refused { code, .. } if code == "Unavailable" => None,
        Outcome::Refused { .. } => Some(V2Response::Refused),
        Outcome::Unknown { .. } => None,
    }
}

impl HistorySplitByApiVersion {
    /// Checks that the v2 calls are linearizable. If they are not, the verdict also names any known causes of the
    /// violation, for example that a member used an outdated password.
    pub(crate) fn check_v2(&self) -> Verdict {
        let verdict = check(&V2Model::default(), &self.calls);
        match verdict.kind {
            VerdictKind::Violation => {
                let mut causes = diagnosis::diagnose(&self.calls_with_context).join(", and ");
                if !causes.is_empty() {
                    causes += ": ";
                }
                // The sentence names exactly one call: the one that cannot be placed.
                let is_named = |(call, _): &(&u64, &u64)| {
                    verdict
                        .sentence
                        .contains(&format!("(call {call}) has no place"))
                };
                let member = self.members.iter().find(is_named);
                let member_prefix = member.map_or_else(String::new, |(_, member)| {
                    format!("n{member} gave a wrong answer: ")
                });
                Verdict {
                    property: Some(PROPERTY.to_owned()),
                    sentence: format!(
                        "{member_prefix}over the v2 API, {causes}{}",
                        verdict.sentence
                    ),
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
