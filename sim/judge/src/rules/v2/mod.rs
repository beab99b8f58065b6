//! Checks the responses of etcd's v2 API. Every response, including every rejection, must be correct at some point
//! between the request and the response. Revoked access is therefore denied to every later request, on any member.
//!
//! The check uses only the clients' events, because clients can see the error whenever a member decides on stale data.

mod accounts;
mod anomaly;
mod audit;
mod auth;
mod auth_history;
mod call;
mod diagnosis;
mod keys;
mod model;
mod refusal;
mod request;
mod state;
mod what_if;

#[cfg(test)]
mod response_tests;
#[cfg(test)]
mod tests;

use crate::facts::gatehouse::deadlines::Deadlines;
use crate::facts::timeline::Timeline;
use crate::linearizability::{History as Calls, PendingCallHandle, check_with_minimiser_limit};
use crate::record::RuleSet;
use crate::record::words::describe_v2_request;
use crate::record::{GrantKind, History, HistoryEventKind, Op, Outcome, Reply};
use crate::report::coverage::{Rule, RuleCoverage};
use crate::text::Text;
use crate::verdict::{Verdict, VerdictKind};
use call::{
    AuthChangesCompletedBeforeCall, V2Call, V2DetailedResponse, V2Response, answer, denied_watches,
    is_unsent,
};
use model::V2Model;
use request::V2Request;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
pub(crate) use what_if::V2Replay;

/// Id of the correctness property that a wrong response of the v2 API violates. The checker's verdict reports this id.
const PROPERTY: &str = "P20";

/// Maximum number of search steps spent on minimising a counterexample. It is far below the default, because the
/// minimiser ignores most responses, and the calls that set up users and roles can then be ordered in very many ways.
const MINIMISER_STEPS_MAX: u64 = 150_000;

/// A history that has been split into two parts: the calls to etcd's v2 API, and all other events.
pub(crate) struct HistorySplitByApiVersion {
    calls: Calls<V2Model>,
    /// The v2 calls of the history. Each call also lists the changes to users and roles that had completed before the
    /// call was sent.
    calls_with_context: Calls<V2Model>,
    /// The number of the member to which each v2 call was sent, keyed by call number.
    members: BTreeMap<u64, u64>,
    /// The violation in the audit records of the v2 calls, if there is one.
    audit_violation: Option<Verdict>,
    /// The history without the v2 calls, or `None` if it has no other calls.
    pub(crate) rest: Option<History>,
}

pub(crate) fn has_calls(timeline: &Timeline<'_>) -> bool {
    timeline.calls.values().any(|call| is_v2_call(call.op))
}

/// Separates the v2 calls from the rest of a history. Returns `None` if there are no v2 calls.
pub(crate) fn split(
    timeline: &Timeline<'_>,
    deadlines: &Deadlines,
) -> Option<HistorySplitByApiVersion> {
    let history = has_calls(timeline).then_some(timeline.history)?;
    let mut members = BTreeMap::new();
    let mut others = 0;
    let mut rest = Vec::with_capacity(history.events.len());
    for event in &history.events {
        let is_v2_event = match &event.what {
            HistoryEventKind::Invoke {
                call, op, member, ..
            } if is_v2_call(op) => members.insert(*call, *member).is_none(),
            HistoryEventKind::Return { call, .. }
            | HistoryEventKind::Received { call, .. }
            | HistoryEventKind::Served { call, .. } => members.contains_key(call),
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
    let denied = denied_watches(timeline, deadlines);
    Some(HistorySplitByApiVersion {
        calls: read(history, &denied, false),
        calls_with_context: read(history, &denied, true),
        members,
        audit_violation: audit::check(timeline),
        rest: (others > 0).then_some(rest),
    })
}

/// Extracts the v2 calls from `history`, and converts them to the input format of the linearizability checker. The
/// checker's messages identify these calls by their call numbers.
///
/// If `with_context` is true, each call also lists the auth changes that had completed before the call was sent, and the
/// responses have no details. The calls in `denied` count as denied.
fn read(history: &History, denied: &BTreeSet<u64>, with_context: bool) -> Calls<V2Model> {
    let mut calls = Calls::counted_in("call");
    let mut pending: BTreeMap<u64, PendingV2Call> = BTreeMap::new();
    // Completed changes of users and roles, each with the member that answered it.
    let mut changes: Vec<(u64, u64)> = Vec::new();
    let mut certificates: BTreeMap<&Text, &Text> = BTreeMap::new();
    let returned_values = returned_values(history);
    for (position, event) in history.events.iter().enumerate() {
        match &event.what {
            HistoryEventKind::Invoke {
                call,
                client,
                member,
                op,
                ..
            } => {
                let Some(mut v2_call) = model_call(op, &returned_values) else {
                    continue;
                };
                if let V2Request::DeleteRole(role, leaves_users) = &mut v2_call.request {
                    *leaves_users = deletion_leaves_users(history, position, role);
                }
                let known = |here: bool| {
                    let known = changes.iter().filter(|(_, at)| !here || at == member);
                    known.map(|(change, _)| *change).collect()
                };
                v2_call.context = with_context.then(|| AuthChangesCompletedBeforeCall {
                    call: *call,
                    on_member: known(true),
                    anywhere: known(false),
                });
                v2_call.certificate = certificates.get(client).copied().cloned();
                let is_read = v2_call.request.is_read();
                calls.at(*call);
                let pending_call = PendingV2Call {
                    is_auth_change: !is_read && v2_call.request.scope().is_none(),
                    pending: calls.invoke(client.clone(), v2_call),
                    member: *member,
                    is_read,
                };
                pending.insert(*call, pending_call);
            }
            HistoryEventKind::Certified { client, user } => {
                certificates.insert(client, user);
            }
            HistoryEventKind::Return { call, outcome } => {
                let Some(pending_call) = pending.remove(call) else {
                    continue;
                };
                calls.at(*call);
                if lacks_v2_api(history, outcome) {
                    calls.withdraw(pending_call.pending);
                    continue;
                }
                let answer =
                    answer(outcome).or(denied.contains(call).then_some(V2Response::Denied));
                if answer == Some(V2Response::Done) && pending_call.is_auth_change {
                    changes.push((*call, pending_call.member));
                }
                match answer {
                    Some(response) => {
                        let details = if with_context {
                            Vec::new()
                        } else {
                            details(outcome)
                        };
                        calls.answer(
                            pending_call.pending,
                            V2DetailedResponse { response, details },
                        );
                    }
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

/// Whether `outcome` can be from a member of the oldest version, which knows no path of the v2 API.
fn lacks_v2_api(history: &History, outcome: &Outcome) -> bool {
    history.header.versions.iter().any(|it| it == "0.1")
        && matches!(outcome, Outcome::Refused { message, .. } if message.trim_end() == "404 Not Found:")
}

/// Whether a deletion of `role`, sent at the event `position`, also takes the role from its users. That depends on the
/// cluster version at the next log entry that deletes the role. Without a log, it depends on the rules.
fn deletion_leaves_users(history: &History, position: usize, role: &Text) -> bool {
    let deletions = |range: Range<usize>| {
        history.events[range]
            .iter()
            .filter_map(|event| match &event.what {
                HistoryEventKind::Applied(entry) if entry.deleted_role == *role => Some(entry),
                _ => None,
            })
    };
    let earlier = deletions(0..position).map(|entry| entry.index).max();
    let next = deletions(position..history.events.len()).find(|entry| Some(entry.index) > earlier);
    next.map_or(history.header.rules == Some(RuleSet::Gatehouse), |entry| {
        entry.since_0_10
    })
}

fn is_v2_call(op: &Op) -> bool {
    matches!(op, Op::V2 { .. })
}

/// Converts a recorded call to a call of the model, without a certificate or a context. Returns `None` if `op` is not a
/// v2 call.
fn model_call(op: &Op, returned_values: &BTreeSet<&Text>) -> Option<V2Call> {
    let Op::V2 {
        user,
        password,
        ask,
    } = op
    else {
        return None;
    };
    Some(V2Call {
        user: user.clone(),
        password: password.clone(),
        certificate: None,
        request: V2Request::new(ask, returned_values),
        description: describe_v2_request(ask),
        context: None,
    })
}

fn returned_values(history: &History) -> BTreeSet<&Text> {
    let pairs = history.events.iter().flat_map(|event| match &event.what {
        HistoryEventKind::Return {
            outcome: Outcome::Ok(reply),
            ..
        } => &reply.kvs[..],
        _ => &[],
    });
    pairs.map(|pair| &pair.value).collect()
}

/// A v2 call that has not returned yet.
struct PendingV2Call {
    pending: PendingCallHandle,
    member: u64,
    is_read: bool,
    is_auth_change: bool,
}

/// Returns the details of a v2 response, in the form of [`V2DetailedResponse::details`].
fn details(outcome: &Outcome) -> Vec<String> {
    match outcome {
        Outcome::Ok(reply) if !reply.names.is_empty() => {
            let Reply {
                names,
                permissions,
                kvs,
                ..
            } = &**reply;
            let mut details: Vec<String> = names.iter().map(String::from).collect();
            details.extend(permissions.iter().map(|grant| match grant.kind {
                GrantKind::Read => format!("read {}", grant.key),
                GrantKind::Write => format!("write {}", grant.key),
                GrantKind::Readwrite => format!("readwrite {}", grant.key),
            }));
            details.extend(
                kvs.iter()
                    .map(|pair| format!("{} = {}", pair.key, pair.value)),
            );
            details.sort();
            details
        }
        Outcome::Refused { code, message } if code != "PermissionDenied" && !message.is_empty() => {
            vec![message.trim_end().to_owned()]
        }
        _ => Vec::new(),
    }
}

impl HistorySplitByApiVersion {
    /// Checks that the v2 calls are linearizable. If they are not, the verdict also names any known causes of the
    /// violation, for example that a member used an outdated password. Also checks the calls' audit records.
    pub(crate) fn check_v2(&self, coverage: &mut RuleCoverage) -> Verdict {
        for _ in &self.members {
            coverage.count(Rule::V2, true);
        }
        let (verdict, blocked) =
            check_with_minimiser_limit(&V2Model::default(), &self.calls, MINIMISER_STEPS_MAX);
        // A wrong decision can cause a wrong record, so it comes first.
        if let Some(violation) = &self.audit_violation
            && verdict.kind != VerdictKind::Violation
        {
            return violation.clone();
        }
        let verdict = match verdict.kind {
            VerdictKind::Violation => {
                let mut causes = diagnosis::diagnose(&self.calls_with_context).join(", and ");
                if !causes.is_empty() {
                    causes += ": ";
                }
                let member = blocked.and_then(|call| self.members.get(&call));
                let member_prefix = member.map_or_else(String::new, |member| {
                    format!("n{member} gave a wrong answer: ")
                });
                let observation = format!(
                    "{member_prefix}over the v2 API, {causes}{}",
                    verdict.observation
                );
                Verdict::violation(PROPERTY, observation)
                    .about(verdict.calls)
                    .with_explanation(verdict.explanation)
            }
            // No v2 call got a response, which is not a violation.
            VerdictKind::Undecided if verdict.property.as_deref() == Some("history") => {
                Verdict::ok()
            }
            _ => verdict,
        };
        verdict.revealed_by(blocked)
    }
}
