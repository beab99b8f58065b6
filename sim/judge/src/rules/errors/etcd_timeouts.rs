//! Checks that every call is answered, unless a fault explains why it is not.

use super::etcd_errors::is_failure;
use crate::facts::calls::call_facts::CallFacts;
use crate::facts::clocks::drift_bounds;
use crate::facts::disturbances::Periods;
use crate::facts::etcd::{ReplayedEntry, ReplayedLog};
use crate::model::call_outcomes::HistoryEventInterval;
use crate::model::{KeyRange, adds_data};
use crate::record::calls::Call;
use crate::record::operations::{is_membership_change, is_read};
use crate::record::{Op, Outcome, place_key};
use crate::report::causes;
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;

/// The error of a member at the client's deadline, or at its own later one.
const TIMED_OUT: &str = "etcdserver: request timed out";

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    let (stability, header) = (&log.stability, &indexed.history.header);
    let (shortest_ms, usual_ms) = (header.timing.and_then(|it| it.timeouts_ms)).unwrap_or_default();
    // The member ends a call at its deadline too, by its own clock.
    let (shortest_us, _) = drift_bounds(u128::from(shortest_ms) * 1_000, header.tokens);
    // The members need a moment after a change of the cluster. The first call is sent when they are ready.
    let start_us = (indexed.calls.values().next()).map_or(0, |call| call.sent_us);
    for call in indexed.calls.values() {
        let since_us = call.sent_us.saturating_sub(stability.response_us / 2);
        let since_us = since_us.max(start_us);
        let rule = match stability.faults.overlaps(call.sent_us, call.ended_us) {
            true => Rule::AnswerDuringFault,
            false => Rule::Answer,
        };
        let had_to_serve = stability.had_to_serve(since_us, call);
        let due_us = due_us(indexed, log, call).unwrap_or(u64::MAX);
        let is_awaited = due_us.saturating_sub(call.sent_us) / 1_000 < usual_ms;
        findings.coverage.count(rule, had_to_serve || is_awaited);
        let Some(Outcome::Unknown { code, message } | Outcome::Refused { code, message }) =
            call.outcome.filter(|_| is_failure(call))
        else {
            continue;
        };
        let waited_us = call.ended_us - call.sent_us;
        let is_wrong = match code.as_str() {
            "DeadlineExceeded" | "Cancelled" if waited_us >= shortest_us => {
                let end_of = |from_us: u64| from_us.saturating_add(stability.response_us);
                had_to_serve && waits(log, call.op).first_gap(call.sent_us, end_of) <= call.ended_us
                    || due_us < call.ended_us
            }
            "Unknown" if follows_failed_renewal(indexed, call) => false,
            _ if message == TIMED_OUT && waited_us < shortest_us => true,
            // The member can end a waiting call at its deadline with any error, or reset its stream.
            _ if waited_us >= shortest_us
                && waits(log, call.op).overlaps(
                    call.ended_us.saturating_sub(stability.response_us),
                    call.ended_us,
                ) =>
            {
                false
            }
            _ => {
                let delays = &stability.delays[&call.member];
                let periods = if is_local(call.op) {
                    &delays.alone
                } else {
                    &delays.with_peers
                };
                // Only the next call shows that an earlier fault has broken the client's connection.
                let may_be_broken = !message.starts_with("etcdserver: ")
                    && stability.faults.overlaps(0, call.ended_us);
                had_to_serve || !may_be_broken && !periods.overlaps(call.sent_us, call.ended_us)
            }
        };
        if is_wrong && !may_stay_unanswered(indexed, log, call) {
            let (message, ms) = (message.escape_debug(), waited_us / 1_000);
            let objection =
                format!("after {ms} ms it failed with `{message}`, which no fault explains");
            findings.add_call(causes::UNANSWERED.of_call(call), call, &objection, &[]);
        }
    }
}

/// Returns the time by which `call` must be answered, or `None` if its request or its answer may be lost.
fn due_us(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, call: &Call<'_>) -> Option<u64> {
    let (delays, response_us) = (
        &log.stability.delays[&call.member],
        log.stability.response_us,
    );
    let reached_us = |index| log.members.times_reaching(call.member, index).next();
    // The leader itself revokes expired leases. A write that fills the store is answered after the entry of its alarm.
    let is_quota_alarm =
        |it: &ReplayedEntry<'_>| it.call.is_none() && matches!(it.op, Some(Op::AlarmRaise { .. }));
    let ends_with_entry = || match call.op {
        Op::LeaseRevoke { .. } => log
            .members
            .leaders(call.interval())
            .all(|it| it != call.member),
        op => !adds_data(op) || !log.entries().any(|(_, it)| is_quota_alarm(it)),
    };
    let due_us = match log.index_of(call) {
        Some(index) if log.members.has_skipped(call.member, index) => return None,
        Some(index) if ends_with_entry() => delays.alone.skip(reached_us(index)?, response_us),
        None if is_local(call.op) => {
            // A member looks at a token only when it has applied its login.
            let login = indexed
                .token(call)
                .and_then(|it| log.login_indices(&it.login));
            let ready_us = login.map_or(Some(0), |it| reached_us(*it.end()))?;
            delays.alone.skip(ready_us.max(call.sent_us), response_us)
        }
        // A transfer that fails has no answer, but one that succeeds must have.
        None if let Op::MoveLeader { to } = *call.op => {
            let due_us = call.sent_us.saturating_add(response_us);
            let mut elections = indexed.timeline.elections.iter();
            let last = elections.rfind(|it| it.at.at_us <= due_us)?;
            let due_us = due_us.max(last.at.at_us.saturating_add(response_us));
            let is_settled = (indexed.timeline.elections.iter())
                .rfind(|it| it.at.at_us <= due_us)?
                .term
                == last.term;
            let is_calm = !log.stability.faults.overlaps(call.sent_us, due_us)
                && !delays.alone.overlaps(call.sent_us, due_us);
            (last.member == to && is_settled && is_calm).then_some(due_us)?
        }
        // A member repeats an unanswered read, but no proposal.
        None if is_repeated(call.op) => delays.with_peers.skip(call.sent_us, response_us),
        _ => {
            // A leader loses a proposal only with its role, or if it is a second change of the membership.
            let end_of = |from_us| delays.with_peers.skip(from_us, response_us);
            let due_us = waits(log, call.op).first_gap(call.sent_us, end_of);
            let last = (indexed.timeline.elections.iter()).rfind(|it| it.at.at_us <= due_us)?;
            let is_kept = last.member == call.member
                && last.at.event < call.sent
                && !is_membership_change(call.op);
            (is_kept || !delays.with_peers.overlaps(call.sent_us, due_us)).then_some(due_us)?
        }
    };
    let mut starts = log.members.starts(call.member).iter();
    (!starts.any(|(_, at_us)| (call.sent_us..=due_us).contains(at_us))).then_some(due_us)
}

fn is_local(op: &Op) -> bool {
    op.is_local()
        || matches!(
            op,
            Op::Hash {} | Op::HashKv {} | Op::HashKvAt { .. } | Op::Defragment {}
        )
}

fn is_repeated(op: &Op) -> bool {
    op.is_data() && is_read(op)
        || matches!(
            op,
            Op::MemberList { .. } | Op::Leader { .. } | Op::Leases {}
        )
}

/// An error ends a stream, and so answers all renewals that wait on it. It is checked with the first of them.
fn follows_failed_renewal(indexed: &CallFacts<'_>, call: &Call<'_>) -> bool {
    let stream = |call: &Call<'_>| {
        let is_failed = matches!(call.op, Op::LeaseKeepAlive { .. }) && call.reply().is_none();
        is_failed.then_some((call.member, call.token, call.ended_us))
    };
    let before = indexed.calls.range(..call.number).next_back();
    stream(call).is_some() && before.is_some_and(|(_, before)| stream(before) == stream(call))
}

fn may_stay_unanswered(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, call: &Call<'_>) -> bool {
    let states = log.states_during(HistoryEventInterval {
        to: call.ended,
        ..log.local_interval(call, call.member)
    });
    // Raft drops a membership change while another is pending, even one that will be rejected.
    let response_us = log.stability.response_us;
    let is_rival = |other: &Call<'_>| {
        is_membership_change(other.op)
            && other.number != call.number
            && other.sent_us < call.sent_us.saturating_add(response_us)
            && call.sent_us < log.stability.handled_by(other)
    };
    if is_membership_change(call.op)
        && log.index_of(call).is_none()
        && indexed.calls.values().any(is_rival)
    {
        return true;
    }
    // `token-from-the-future` in `docs/differences.md`.
    indexed.token(call).is_some_and(|token| token.is_forged)
        || log.members.applied_before(call.member, call.sent) == 0
        || !states.iter().all(|state| state.is_voter(call.member))
        || (call.op.as_watch()).is_some_and(|it| KeyRange::new(&it.key, &it.range_end).is_empty())
}

/// Returns the periods in which `op` has to wait for other clients.
fn waits(log: &ReplayedLog<'_>, op: &Op) -> Periods {
    let times = || log.entries().map(|(_, entry)| entry.at_us);
    let periods = [0]
        .into_iter()
        .chain(times())
        .zip(times().chain([u64::MAX]));
    let holder = |index: usize, name| log.states[index].model.keys().holder(name);
    let revision = |index: usize| log.states[index].model.accounts().revision();
    let waits = periods
        .enumerate()
        .filter_map(|(index, (from, to))| match op {
            // A login starts again after each auth change.
            Op::Login { .. } => {
                (revision(index.saturating_sub(1)) != revision(index)).then_some((from, from))
            }
            Op::Lock { name, lease } | Op::Campaign { name, lease, .. } => {
                (holder(index, name)?.key != *place_key(name, *lease)).then_some((from, to))
            }
            // The stream of an election without a leader has no response, not even its headers.
            Op::Observe { name, .. } => holder(index, name).is_none().then_some((from, to)),
            _ => None,
        });
    waits.collect()
}
