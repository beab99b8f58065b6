//! Real time: which part of the log each call may have seen, and whether every call's place in the log fits the order in
//! which calls were sent and answered. One pass over the events.

use super::describe;
use super::log::Log;
use super::run::{Call, Run};
use crate::checker::findings::Findings;
use crate::numbered::Numbered;
use crate::record::{History, Op, Outcome, What};
use std::collections::BTreeMap;

/// The part of the log that a call may have seen.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Window {
    /// Greatest index at which a call stands that had been answered before this one was sent. States before it are too
    /// old for a call that must be linearizable.
    pub(crate) low: u64,
    /// What the call's own member had applied when it was sent, if that is less: a look-up without a barrier may be
    /// as old as that.
    pub(crate) local_low: u64,
    /// Lowest index that the call's member may answer from: the greatest one that it had answered from before the call was sent,
    /// restarts included, and at least what the cluster had acknowledged when the member first started.
    pub(crate) floor: u64,
    /// Greatest index that any member had applied when the call was answered.
    pub(crate) high: u64,
}

/// A call that stands before one that was answered before it was sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Late {
    /// The call that it should have seen.
    pub(crate) unseen: u64,
    /// The index from whose view it was answered.
    pub(crate) index: u64,
}

/// Every call's window.
#[derive(Debug, Default)]
pub(crate) struct Bounds {
    windows: Numbered<Window>,
    /// Reads from a view that is too old; the replay names the property.
    pub(crate) late_reads: BTreeMap<u64, Late>,
}

/// A place in the order of effects: an entry at `index`, or a look at the state just after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) index: u64,
    after: bool,
}

/// What has happened so far.
#[derive(Default)]
struct Progress {
    /// The furthest place of a call that has been answered, and the call.
    answered: Option<(Place, u64)>,
    /// Greatest index that anyone has applied.
    applied: u64,
    /// The same for each member.
    applied_by: BTreeMap<u64, u64>,
    /// By member: the greatest index that it has answered from.
    served_by: BTreeMap<u64, u64>,
    /// By member: the greatest index that the cluster had acknowledged when the member first started.
    joined_at: BTreeMap<u64, u64>,
}

impl Bounds {
    /// Passes over the events.
    pub(crate) fn sweep(
        history: &History,
        run: &Run<'_>,
        log: &Log<'_>,
        findings: &mut Findings,
    ) -> Bounds {
        let mut bounds = Bounds::default();
        let mut progress = Progress::default();
        for event in &history.events {
            match &event.what {
                What::Invoke { call, .. } => {
                    bounds.open(run.call(*call), log, &progress, findings);
                }
                What::Return { call, .. } => {
                    if let Some(window) = bounds.windows.get_mut(call) {
                        window.high = progress.applied.max(window.low);
                        // The member may have started only after the call was sent.
                        let joined_at = progress.joined_at.get(&run.call(*call).member);
                        window.floor = window.floor.max(joined_at.copied().unwrap_or(0));
                    }
                    progress.end(run.call(*call), log);
                }
                What::Applied(applied) => {
                    progress.applied = progress.applied.max(applied.index);
                    progress.applied_by.insert(applied.member, applied.index);
                }
                What::Installed(installed) => {
                    progress.applied = progress.applied.max(installed.index);
                    progress
                        .applied_by
                        .insert(installed.member, installed.index);
                }
                What::Started { member, index } => {
                    progress.applied_by.insert(*member, *index);
                    let acknowledged = progress.acknowledged();
                    progress.joined_at.entry(*member).or_insert(acknowledged);
                }
                _ => {}
            }
        }
        bounds
    }

    /// The window of a call.
    pub(crate) fn window(&self, call: u64) -> Window {
        self.windows.get(&call).copied().unwrap_or_default()
    }

    fn open(
        &mut self,
        call: &Call<'_>,
        log: &Log<'_>,
        progress: &Progress,
        findings: &mut Findings,
    ) {
        let low = progress.acknowledged();
        let own = progress.applied_by.get(&call.member).copied().unwrap_or(0);
        let window = Window {
            low,
            local_low: low.min(own),
            floor: progress.served_by.get(&call.member).copied().unwrap_or(0),
            high: low,
        };
        self.windows.insert(call.number, window);
        let (Some(place), Some((seen, unseen))) = (place(call, log), progress.answered) else {
            return;
        };
        if place >= seen {
            return;
        }
        if place.after {
            let index = place.index;
            self.late_reads.insert(call.number, Late { unseen, index });
            return;
        }
        let event = log.entry(place.index).map_or(0, |entry| entry.seen.event);
        let sentence = format!(
            "{} took effect at index {}, although call {unseen}, which stands at index {}, had been answered before \
             it was sent",
            describe::call(call),
            place.index,
            seen.index,
        );
        findings.violation(event, "LIN", &sentence, vec![call.number, unseen]);
    }
}

impl Progress {
    /// Greatest index at which an answered call stands.
    fn acknowledged(&self) -> u64 {
        self.answered.map_or(0, |(place, _)| place.index)
    }

    fn end(&mut self, call: &Call<'_>, log: &Log<'_>) {
        if call.answer().is_none() {
            return;
        }
        let last = self.served_by.entry(call.member).or_default();
        *last = revealed_index(call, log).max(*last);
        let place = place(call, log).map(|place| (place, call.number));
        // Of equal places the first call is the better witness.
        if place.map(|(place, _)| place) > self.answered.map(|(place, _)| place) {
            self.answered = place;
        }
    }
}

/// Greatest index whose state an answered call has shown to its client: that of its view, its entry, or its last watch event.
fn revealed_index(call: &Call<'_>, log: &Log<'_>) -> u64 {
    let view = call.served.map(|served| served.index);
    let last_event = match call.answer() {
        Some((_, Outcome::Ok(reply))) => reply
            .watched
            .as_ref()
            .and_then(|watched| watched.changes.last()),
        _ => None,
    };
    let entry = match last_event {
        Some(event) => log
            .entries()
            .find(|entry| entry.applied.kv_revision >= event.revision),
        None => log.decisive(call.number),
    };
    view.max(entry.map(|entry| entry.applied.index))
        .unwrap_or(0)
}

/// Where a call stands, if the order of effects binds it.
pub(crate) fn place(call: &Call<'_>, log: &Log<'_>) -> Option<Place> {
    if let Some(entry) = log.decisive(call.number) {
        let is_login = matches!(call.op, Op::Login { .. });
        let index = entry.applied.index;
        return (!is_login || entry.is_ok()).then_some(Place {
            index,
            after: false,
        });
    }
    let served = call.served?;
    let index = served.index;
    let is_local = match call.op {
        Op::Login { .. } => true,
        // With authentication on, a member needs a quorum to hand out a backup.
        Op::Snapshot {} => !log
            .entry(index)
            .is_some_and(|entry| entry.applied.auth_enabled),
        _ => call.is_serializable(),
    };
    (call.tells_of_state() && !is_local).then_some(Place { index, after: true })
}
