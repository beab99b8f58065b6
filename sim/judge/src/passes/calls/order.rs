//! Runs the linearization search on the calls that the search supports: logins, auth calls, key-value calls and
//! compactions.
//!
//! Lease, lock and election calls also write keys. Each such write is replaced by a plain key-value call with an
//! unknown outcome, so that the search can use it to explain the revisions and values that other calls saw.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::calls::writes::KeyOrLeaseMutation;
use crate::facts::requirements::CallAuthorisationCategory;
use crate::record::calls::Call;
use crate::record::{Compare, CompareTargetValue, Event, History, HistoryEventKind, Op, Outcome};
use crate::report::causes::{self, ViolationCause};
use crate::report::findings::CheckFindings;
use crate::rules::access::calls_decisions::AuthorisationCheckResults;
use crate::search::{self, CallFactsFromOtherCheckers};
use crate::text::Text;
use crate::verdict::{Verdict, VerdictKind};
use std::collections::BTreeSet;

/// Maximum number of calls that the headline of a violation names.
const HEADLINE_CALLS_MAX: usize = 3;

/// Checks that the history is linearizable.
///
/// An earlier check has already judged whether the server was right to allow or deny each call. If `decisions` marks a
/// call as settled by that check, the call's token and permissions are not checked again.
pub(super) fn check(
    indexed: &CallFacts<'_>,
    decisions: &AuthorisationCheckResults,
    findings: &mut CheckFindings,
) {
    let mut assumptions = CallFactsFromOtherCheckers {
        authorised: decisions.settled.clone(),
        ..CallFactsFromOtherCheckers::default()
    };
    let mut events = Vec::new();
    for call in indexed.calls.values() {
        let is_settled = decisions.settled.contains(&call.number);
        let is_supported = matches!(
            CallAuthorisationCategory::of(call.op),
            CallAuthorisationCategory::KeyValue
                | CallAuthorisationCategory::Auth
                | CallAuthorisationCategory::Unauthenticated
        );
        if !is_supported {
            assumptions.authorised.insert(call.number);
        }
        if !is_supported && !matches!(call.op, Op::Compact { .. }) {
            if decisions.denied_outright.contains(&call.number) {
                continue;
            }
            let revision_max = revision_after(indexed, call).unwrap_or(i64::MAX);
            assumptions.revision_max.insert(call.number, revision_max);
            let stand_ins = stand_ins(indexed, call).into_iter();
            events.extend(stand_ins.map(|op| (call.sent, invoke(indexed, call, op))));
        } else if !is_left_out(call, is_settled || !is_supported) {
            events.push((call.sent, invoke(indexed, call, without_leases(call.op))));
            events.extend(response(indexed, call).map(|event| (call.ended, event)));
        }
    }
    events.sort_by_key(|(index, _)| *index);
    let history = History {
        header: indexed.history.header.clone(),
        events: events.into_iter().map(|(_, event)| event).collect(),
    };
    let verdict = search::check_order(&history, &assumptions);
    match verdict.kind {
        VerdictKind::Ok => {}
        VerdictKind::Violation => {
            let cause = blame_suspect(&history, &assumptions, decisions);
            let cause = cause.unwrap_or_else(|| cause_of(&verdict));
            match contradiction_headline(indexed, &verdict.calls) {
                Some(headline) if cause == causes::NO_ORDER => {
                    findings.add_with_headline(cause, headline, verdict)
                }
                _ => findings.add(cause, verdict),
            }
        }
        _ => findings.add_undecided(verdict),
    }
}

/// Returns a headline that names the calls with these `numbers`, whose responses no order explains. Returns `None` if
/// there are no calls.
fn contradiction_headline(indexed: &CallFacts<'_>, numbers: &[u64]) -> Option<String> {
    let calls = numbers
        .iter()
        .filter_map(|number| indexed.calls.get(number));
    let names: Vec<String> = calls.map(Call::kind_and_member).collect();
    let (named, last) = match names.as_slice() {
        [] => return None,
        [only] => return Some(format!("the response to {only} is impossible")),
        [first @ .., last] if names.len() <= HEADLINE_CALLS_MAX => (first, last.clone()),
        _ => {
            let (named, others) = names.split_at(HEADLINE_CALLS_MAX - 1);
            (named, format!("{} other calls", others.len()))
        }
    };
    let named = named.join(", ");
    Some(format!(
        "the responses to {named} and {last} contradict each other"
    ))
}

/// Returns whether `call` must be left out of the search for a linearization. A call is left out if its response
/// depends on something that the search does not check, such as a lease.
///
/// `is_authorised` means that the search takes the call's token and permissions as valid, without checking them.
fn is_left_out(call: &Call<'_>, is_authorised: bool) -> bool {
    match call.op {
        Op::RoleGet { .. } => is_authorised,
        op => call.is_refused() && (is_authorised || op.is_about_leases()),
    }
}

/// Returns the invoke event of `call`, with `op` as its request.
fn invoke(indexed: &CallFacts<'_>, call: &Call<'_>, op: Op) -> Event {
    let mut event = indexed.history.events[call.sent].clone();
    if let HistoryEventKind::Invoke { op: request, .. } = &mut event.what {
        **request = op;
    }
    event
}

/// Returns a copy of the return event of `call`. For a Compact call, the revision in the response is set to 0 so that
/// it is not checked. A server may read that revision only after later writes have raised it.
fn response(indexed: &CallFacts<'_>, call: &Call<'_>) -> Option<Event> {
    let mut event = indexed.history.events.get(call.ended)?.clone();
    if let (
        Op::Compact { .. },
        HistoryEventKind::Return {
            outcome: Outcome::Ok(reply),
            ..
        },
    ) = (call.op, &mut event.what)
    {
        reply.revision = 0;
    }
    Some(event)
}

fn without_leases(op: &Op) -> Op {
    let mut op = op.clone();
    match &mut op {
        Op::Put { lease, .. } => *lease = 0,
        Op::Txn {
            success, failure, ..
        } => {
            for op in success.iter_mut().chain(failure) {
                *op = without_leases(op);
            }
        }
        _ => {}
    }
    op
}

/// Returns an upper bound on the key-value revisions that the writes of `call` created.
///
/// A linearizable key-value call that is sent after `call` has succeeded must see those writes. The bound is therefore
/// the lowest revision that such a call returned. Returns `None` if there is no such response.
fn revision_after(indexed: &CallFacts<'_>, call: &Call<'_>) -> Option<i64> {
    call.reply()?;
    let later = indexed
        .calls
        .values()
        .filter(|other| other.sent > call.ended && other.op.is_data() && !other.op.is_local());
    later
        .filter_map(|other| Some(other.reply()?.revision))
        .min()
}

/// Returns key-value operations with the same effects as the lease, lock or election call `call`.
fn stand_ins(indexed: &CallFacts<'_>, call: &Call<'_>) -> Vec<Op> {
    let delete = |key: &Text, range_end: Text| Op::delete(key.clone(), range_end);
    let txn = |compare, success| Op::Txn {
        compare,
        success,
        failure: Vec::new(),
    };
    let writes = indexed
        .writes
        .iter()
        .filter(|write| write.call.number == call.number);
    let stand_ins = writes.map(|write| match &write.effect {
        KeyOrLeaseMutation::Put { key, value, .. } => Op::put(key.clone(), value.clone()),
        KeyOrLeaseMutation::Delete { key, range_end } => delete(key, range_end.clone()),
        // A revocation deletes each key whose current value was written with the lease.
        KeyOrLeaseMutation::Revoke { lease } => {
            let puts = indexed
                .writes
                .leased_puts()
                .filter(|(.., attached_to)| attached_to == lease);
            let pairs: BTreeSet<(&Text, &Text)> =
                puts.map(|(_, key, value, _)| (key, value)).collect();
            let deletions = pairs.into_iter().map(|(key, value)| {
                let has_value =
                    Compare::equals(key.clone(), CompareTargetValue::Value(value.clone()));
                txn(vec![has_value], vec![delete(key, Text::default())])
            });
            txn(Vec::new(), deletions.collect())
        }
    });
    stand_ins.collect()
}

/// Tries to explain a non-linearizable history by a call that ran without permission. Returns the cause to report for
/// that call, or `None` if no such call is found.
///
/// `decisions.suspects` lists the calls that may have lacked permission. The function turns off the auth check for the
/// first suspect, then also for the second, and so on. It blames the suspect at which the history becomes linearizable.
///
/// This way, a permission check that the server lacks is always reported with the same cause. That holds even if the
/// call raced with an auth change or lost its response.
fn blame_suspect(
    history: &History,
    assumptions: &CallFactsFromOtherCheckers,
    decisions: &AuthorisationCheckResults,
) -> Option<ViolationCause> {
    let mut lenient = assumptions.clone();
    for (suspect, cause) in &decisions.suspects {
        lenient.authorised.insert(*suspect);
        if search::finds_order_quickly(history, &lenient) {
            return Some(*cause);
        }
    }
    None
}

fn cause_of(verdict: &Verdict) -> ViolationCause {
    let causes = [
        causes::KEY_PERMISSION,
        causes::WRONG_DENIAL,
        causes::WRONG_LOGIN,
        causes::INVALID_TOKEN_ACCEPTED,
        causes::VALID_TOKEN_REJECTED,
    ];
    let is_violated =
        |cause: &ViolationCause| verdict.property.as_deref() == Some(cause.property.id());
    causes
        .into_iter()
        .find(is_violated)
        .unwrap_or(causes::NO_ORDER)
}
