//! Computes, in one scan of a history's events, the range of log indices whose state each call may have seen. Also
//! checks that the calls' log positions agree with the real-time order in which they were sent and returned.

use super::describe;
use super::log::AgreedLog;
use super::run::{ClientCall, ClientCallTable};
use crate::property::Property;
use crate::record::{History, HistoryEventKind, Op};
use crate::report::findings::CheckFindings;
use crate::support::dense_map::DenseMap;
use std::collections::BTreeMap;

/// The lowest and highest raft log indices whose state one call may have seen. There are several lower bounds, because
/// they depend on the kind of call.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CallLogIndexBounds {
    /// Lowest log index whose state this call may see if the call is linearizable. This is the highest log index among
    /// the calls that had returned before this call was sent.
    pub(crate) low: u64,
    /// Lowest log index whose state the call may see if the member answers it without a ReadIndex. It is the smaller of
    /// two values, both taken when the call was sent:
    /// - The member's applied index. A lagging member cannot show anything newer.
    /// - `low`, the highest log index that had been acknowledged to a client. Even a member that has applied later
    ///   entries need not show them, because no client has seen them yet.
    pub(crate) local_low: u64,
    /// Lowest log index from which the member may answer this call without going back in time. This bound applies even
    /// to a serializable call. Two rules each give a lower bound, and this is the larger one:
    /// - Reads on one member are monotonic, even across a restart. This gives the highest index that the member had
    ///   served before the call was sent.
    /// - A new member must catch up before it serves reads. This gives the highest index that the cluster had
    ///   acknowledged when the member started for the first time.
    pub(crate) floor: u64,
    /// Highest index that any member had applied when the call returned.
    pub(crate) high: u64,
}

/// A linearizable read that returned stale data. The read did not see the effect of a call that had returned before the
/// read was sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StaleLinearizableRead {
    /// Call number of an earlier call whose effect the read should have seen but did not see.
    pub(crate) unseen: u64,
    /// Log index of the state from which the read was answered.
    pub(crate) index: u64,
}

/// For each call, the range of log indices whose state the call may have seen. The range follows from the times at
/// which the call was sent and returned.
///
/// The struct also lists the stale linearizable reads, which were served from a log index below their range.
#[derive(Debug, Default)]
pub(crate) struct LogIndexBoundsByCall {
    windows: DenseMap<CallLogIndexBounds>,
    /// Linearizable reads that were answered from a stale state, by call number. Each of them is a violation. The
    /// replay of the raft log later determines which correctness property it violates.
    pub(crate) outdated_reads: BTreeMap<u64, StaleLinearizableRead>,
}

/// A call's position in the linearization order, derived from the raft log.
/// - A call with a log entry is positioned at that entry, whose log index is `index`.
/// - A read has no log entry. It is positioned just after `index`, the log index of the state that it read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LinearizationPoint {
    pub(crate) index: u64,
    after: bool,
}

/// The highest log indices that have been applied, served and acknowledged up to some point of a history. The checker
/// updates them event by event, while it computes which log indices each call may have seen.
#[derive(Default)]
struct LogIndexHighWaterMarks {
    /// Of the calls that have returned so far, the one that comes last in the linearization order. The tuple holds the
    /// call's position in this order and its call number.
    answered: Option<(LinearizationPoint, u64)>,
    /// Highest index that any member has applied.
    applied: u64,
    applied_by: BTreeMap<u64, u64>,
    /// For each member, the highest log index whose state the member has shown to a client in a response.
    served_by: BTreeMap<u64, u64>,
    /// For each member, the highest log index that had been acknowledged to any client when that member first started.
    joined_at: BTreeMap<u64, u64>,
}

impl LogIndexBoundsByCall {
    /// Scans the history and computes, for each call, the range of log indices whose state the call may have seen.
    ///
    /// The scan also reports a violation if the log order contradicts real time. This happens if a call is sent after
    /// another call has returned, but comes before that call in the log.
    pub(crate) fn sweep(
        history: &History,
        run: &ClientCallTable<'_>,
        log: &AgreedLog<'_>,
        findings: &mut CheckFindings,
    ) -> LogIndexBoundsByCall {
        let mut bounds = LogIndexBoundsByCall::default();
        let mut progress = LogIndexHighWaterMarks::default();
        for event in &history.events {
            match &event.what {
                HistoryEventKind::Invoke { call, .. } => {
                    bounds.on_invoke(run.call(*call), log, &progress, findings);
                }
                HistoryEventKind::Return { call, .. } => {
                    if let Some(window) = bounds.windows.get_mut(call) {
                        window.high = progress.applied.max(window.low);
                        // The member may have started only after the call was sent.
                        let joined_at = progress.joined_at.get(&run.call(*call).member);
                        window.floor = window.floor.max(joined_at.copied().unwrap_or(0));
                    }
                    progress.on_return(run.call(*call), log);
                }
                HistoryEventKind::Applied(applied) => {
                    progress.applied = progress.applied.max(applied.index);
                    progress.applied_by.insert(applied.member, applied.index);
                }
                HistoryEventKind::Installed(installed) => {
                    progress.applied = progress.applied.max(installed.index);
                    progress
                        .applied_by
                        .insert(installed.member, installed.index);
                }
                HistoryEventKind::Started { member, index } => {
                    progress.applied_by.insert(*member, *index);
                    let acknowledged = progress.acknowledged();
                    progress.joined_at.entry(*member).or_insert(acknowledged);
                }
                _ => {}
            }
        }
        bounds
    }

    /// Returns the lowest and highest log indices whose state a call may have seen. `call` is the call's number.
    pub(crate) fn of_call(&self, call: u64) -> CallLogIndexBounds {
        self.windows.get(&call).copied().unwrap_or_default()
    }

    fn on_invoke(
        &mut self,
        call: &ClientCall<'_>,
        log: &AgreedLog<'_>,
        progress: &LogIndexHighWaterMarks,
        findings: &mut CheckFindings,
    ) {
        let low = progress.acknowledged();
        let own = progress.applied_by.get(&call.member).copied().unwrap_or(0);
        let window = CallLogIndexBounds {
            low,
            local_low: low.min(own),
            floor: progress.served_by.get(&call.member).copied().unwrap_or(0),
            high: low,
        };
        self.windows.insert(call.number, window);
        let (Some(position), Some((seen, unseen))) = (log_position(call, log), progress.answered)
        else {
            return;
        };
        if position >= seen {
            return;
        }
        if position.after {
            let index = position.index;
            self.outdated_reads
                .insert(call.number, StaleLinearizableRead { unseen, index });
            return;
        }
        let event = log
            .entry(position.index)
            .map_or(0, |entry| entry.first_applied.event);
        let sentence = format!(
            "{} took effect at index {}, although it was sent after call {unseen} had returned, and that call had \
             seen or written the later index {}",
            describe::call(call),
            position.index,
            seen.index,
        );
        findings.violation(event, Property::Lin, &sentence, vec![call.number, unseen]);
    }
}

impl LogIndexHighWaterMarks {
    /// Returns the highest log index that has been acknowledged to a client so far. This is the highest log index among
    /// the calls that have returned.
    fn acknowledged(&self) -> u64 {
        self.answered.map_or(0, |(position, _)| position.index)
    }

    fn on_return(&mut self, call: &ClientCall<'_>, log: &AgreedLog<'_>) {
        if call.known_outcome().is_none() {
            return;
        }
        let last = self.served_by.entry(call.member).or_default();
        *last = revealed_index(call, log).max(*last);
        let position = log_position(call, log).map(|position| (position, call.number));
        // For equal positions, keep the call that returned first. It makes the clearer counterexample.
        if position.map(|(position, _)| position) > self.answered.map(|(position, _)| position) {
            self.answered = position;
        }
    }
}

/// Returns the highest log index whose state the client has seen through this call's response.
///
/// - For a read, this is the index from which the read was served.
/// - For a call with a log entry, this is the index of that entry.
/// - For a watch, this is the index of the last event that the watch delivered.
fn revealed_index(call: &ClientCall<'_>, log: &AgreedLog<'_>) -> u64 {
    let view = call.served.map(|served| served.index);
    let watched = call.reply().and_then(|reply| reply.watched.as_ref());
    let last_event = watched.and_then(|watched| watched.changes.last());
    let entry = match last_event {
        Some(event) => log
            .entries()
            .find(|entry| entry.applied.kv_revision >= event.revision),
        None => log.deciding_entry(call.number),
    };
    view.max(entry.map(|entry| entry.applied.index))
        .unwrap_or(0)
}

/// Returns the call's position in the linearization order, which follows from its log index. Returns `None` if the call
/// has no log index, or if the call need not be linearizable.
pub(crate) fn log_position(
    call: &ClientCall<'_>,
    log: &AgreedLog<'_>,
) -> Option<LinearizationPoint> {
    if let Some(entry) = log.deciding_entry(call.number) {
        let is_login = matches!(call.op, Op::Login { .. });
        let index = entry.applied.index;
        return (!is_login || entry.is_ok()).then_some(LinearizationPoint {
            index,
            after: false,
        });
    }
    let served = call.served?;
    let index = served.index;
    let is_local = match call.op {
        Op::Login { .. } => true,
        // With auth enabled, a member needs a quorum to start a backup, but none to end it. The start takes two
        // evaluations.
        Op::Snapshot {} => {
            let start_index = match call.is_refused() && call.evaluations > 2 {
                true => call.previous_served_index,
                false => index,
            };
            !(log.entry(start_index)).is_some_and(|entry| entry.applied.auth_enabled)
        }
        _ => call.is_serializable(),
    };
    (call.reveals_state() && !is_local).then_some(LinearizationPoint { index, after: true })
}
