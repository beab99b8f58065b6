//! Checks open watches.
//!
//! A watch receives the changes to its range from its start revision on, once and in order (P11). Its permission is
//! rechecked at each auth change. It receives nothing after the change that revokes its access, and it is not cancelled
//! for any other auth change (P13). The creation of a watch is checked like a serializable read.
//!
//! A client that kept its watch open for the planned duration must also have received each change (P11) and the
//! cancellation (P13) in time. A client whose stream broke may have missed anything.

mod options;

use super::calm::{Calm, SLACK_US};
use super::evidence::{Call, Evidence, Moment, describe};
use super::expiry;
use super::findings::{Accusation, Findings};
use super::pass::Pass;
use crate::checker::evidence::describe::Mistake;
use crate::model::{Refusal, Watcher};
use crate::record::{Change, History, Op, Outcome, Watched, What};
use crate::text::Text;
use crate::words;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A watch that a member has created, and the state of its permission.
struct Open {
    call: u64,
    watcher: Watcher,
    /// Auth generation at which the watch's permission was last checked.
    generation: u64,
    lost: Option<Loss>,
}

/// The point at which a watcher lost its permission.
#[derive(Clone, Copy)]
struct Loss {
    index: u64,
    /// Highest revision that the watch may still receive.
    revision: i64,
    refusal: Refusal,
    /// First index at which the member can notice the loss. It is above `index` if the member skips that entry with a
    /// snapshot.
    noticed: u64,
}

/// A range of log entries that a member skipped by installing a snapshot.
struct Jump {
    member: u64,
    /// Number of the event that records the installation.
    event: usize,
    from: u64,
    to: u64,
}

/// Checks the watches of a history during and after the replay.
pub(super) struct Watches {
    /// Watch calls by the index of the view in which they were created.
    opening: BTreeMap<u64, Vec<u64>>,
    open: Vec<Open>,
    jumps: Vec<Jump>,
    /// Log index of each compaction and the oldest revision that it kept.
    compactions: Vec<(u64, i64)>,
    calm: Calm,
}

impl Watches {
    /// Collects the watches that were created.
    pub(super) fn of(evidence: &Evidence<'_>) -> Watches {
        let mut opening: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for call in evidence.run.calls.values() {
            if let (Some(_), Some(served)) = (watched(call), call.served) {
                opening.entry(served.index).or_default().push(call.number);
            }
        }
        let (jumps, calm) = if opening.is_empty() {
            Default::default()
        } else {
            (jumps(evidence.history), Calm::of(evidence.history))
        };
        Watches {
            opening,
            open: Vec::new(),
            jumps,
            compactions: Vec::new(),
            calm,
        }
    }

    /// Rechecks the open watches and adds those that were created at `indices`. The model holds the state at the last
    /// of these indices.
    pub(super) fn look(&mut self, pass: &Pass<'_>, indices: RangeInclusive<u64>) {
        let index = *indices.end();
        let generation = pass.model.accounts().generation();
        let compacted = pass.model.keys().compacted();
        if compacted > self.compactions.last().map_or(-1, |(_, last)| *last) {
            self.compactions.push((index, compacted));
        }
        for watch in &mut self.open {
            if watch.lost.is_none_or(|lost| index <= lost.noticed) && watch.generation != generation
            {
                watch.recheck(pass, &self.jumps, index);
            }
        }
        for number in self.opening.range(indices).flat_map(|(_, calls)| calls) {
            let call = pass.evidence.run.call(*number);
            // An expired token is ignored while auth is disabled. If it may have expired, the watch's final error shows
            // whether it had.
            let may_be_ignored =
                !pass.model.accounts().is_enabled() && expiry::may_be_over(pass.evidence, call);
            let ended =
                watched(call).and_then(|watched| Refusal::from_message(watched.ended.as_ref()?));
            let watcher = match may_be_ignored && ended == Some(Refusal::UserEmpty) {
                true => Watcher::Anonymous,
                false => pass.model.watcher(call.caller()),
            };
            self.open.push(Open {
                call: *number,
                watcher,
                generation,
                lost: None,
            });
        }
    }

    /// Checks the events and the cancellation that each watch received. Call this after the replay.
    pub(super) fn settle(&self, pass: &Pass<'_>, findings: &mut Findings) {
        let is_whole = pass.next > pass.evidence.log.end;
        for watch in &self.open {
            let call = pass.evidence.run.call(watch.call);
            let found = watched(call).and_then(|watched| {
                let is_too_late = self.is_behind_compaction(pass, call, watched);
                let end = watch.judge_end(pass, call, watched, is_too_late);
                let changes = || judge_changes(pass, call, watched, is_whole);
                let missed = || self.judge_missed(pass, watch, watched).filter(|_| is_whole);
                let options = || {
                    let written = written(pass, call).filter(|_| is_whole)?;
                    Some((
                        "P11",
                        options::judge(pass.model.keys(), call, &written)?,
                        None,
                    ))
                };
                end.or_else(changes).or_else(missed).or_else(options)
            });
            if let (Some((property, sentence, calls)), Some((end, _))) = (found, call.returned) {
                findings.accuse(Accusation {
                    event: end.event,
                    property,
                    sentence: format!(
                        "{} {sentence}",
                        describe::wronged(pass.evidence.run, call, Mistake::Answer)
                    ),
                    calls: std::iter::once(call.number).chain(calls).collect(),
                });
            }
        }
    }
}

impl Watches {
    /// Whether the watch was correctly cancelled because its next revision had been compacted. That can happen to a
    /// slow watch, or to one that starts at a past revision.
    fn is_behind_compaction(&self, pass: &Pass<'_>, call: &Call<'_>, watched: &Watched) -> bool {
        let says_so = |ended: &Text| Refusal::from_message(ended) == Some(Refusal::Compacted);
        let (Some((end, _)), true) = (call.returned, watched.ended.as_ref().is_some_and(says_so))
        else {
            return false;
        };
        let reached = pass.evidence.reach.of_member(call.member, end.event);
        let mut known = self.compactions.iter().rev();
        let compacted = known.find(|(index, _)| *index <= reached);
        let told = watched.changes.last().map_or(0, |change| change.revision);
        let next = first_revision(call).unwrap_or(0).max(told + 1);
        compacted.is_some_and(|(_, oldest)| next < *oldest)
    }

    /// Returns a violation if a client that kept its watch open missed an event or the cancellation.
    fn judge_missed(&self, pass: &Pass<'_>, watch: &Open, watched: &Watched) -> Option<Found> {
        let call = pass.evidence.run.call(watch.call);
        let (end, _) = call.returned.filter(|_| watched.left)?;
        // Returns when the member applied `index`, if the cluster was then stable long enough to notify the client
        // before it left.
        let known = |index| {
            let known = pass
                .evidence
                .reach
                .moment(call.member, index, call.invoked.event)?;
            let since_us = known.at_us.saturating_sub(SLACK_US);
            let due_us = self
                .calm
                .first_after(since_us, 2 * SLACK_US)
                .unwrap_or(u64::MAX);
            let is_long = known.at_us.saturating_add(SLACK_US) <= end.at_us;
            (due_us <= end.at_us || is_long && self.calm.lasts(since_us, end.at_us))
                .then_some(known)
        };
        let in_words = |known: Moment| {
            let (member, since) = (call.member, describe::time(known));
            let left = describe::time(end);
            format!("n{member} knew that at {since}, and its client listened until {left}")
        };
        let last = watch.lost.map_or(i64::MAX, |lost| lost.revision);
        let told = watched.changes.len();
        let missed = written(pass, call)?.into_iter().nth(told);
        if let Some(missed) = missed.filter(|missed| missed.revision <= last) {
            let entries = &mut pass.evidence.log.entries();
            let entry = entries.find(|entry| entry.applied.kv_revision >= missed.revision)?;
            let known = known(entry.applied.index)?;
            let change = words::change(&missed);
            let sentence = format!("was never told of {change}: {}", in_words(known));
            return Some(("P11", sentence, None));
        }
        let lost = watch.lost?;
        let known = known(lost.index)?;
        let (because, by) = because(pass, lost);
        let sentence = format!("was not ended, but {because}: {}", in_words(known));
        Some(("P13", sentence, by))
    }
}

/// The property that a watch violated, a description of the violation, and a related call, if any.
type Found = (&'static str, String, Option<u64>);

impl Open {
    /// Checks whether the watch still has its permission after the auth change at `index`.
    fn recheck(&mut self, pass: &Pass<'_>, jumps: &[Jump], index: u64) {
        let call = pass.evidence.run.call(self.call);
        let end = call.returned.map_or(usize::MAX, |(end, _)| end.event);
        let during = call.invoked.event..end;
        let jump = jumps.iter().find(|jump| {
            let is_over = jump.from < index && index <= jump.to;
            is_over && jump.member == call.member && during.contains(&jump.event)
        });
        self.generation = pass.model.accounts().generation();
        let Err(refusal) = pass.model.keep(&self.watcher, call.op) else {
            return;
        };
        if let Some(lost) = &mut self.lost {
            // The member reports the error that applies in the snapshot's state.
            lost.refusal = refusal;
            return;
        }
        // The member cannot tell which skipped writes precede the change, so it may deliver none of them.
        let before = jump.and_then(|jump| pass.evidence.log.entry(jump.from));
        let revision = before.map_or(pass.model.kv_revision(), |entry| entry.applied.kv_revision);
        self.lost = Some(Loss {
            index,
            revision,
            refusal,
            noticed: jump.map_or(index, |jump| jump.to),
        });
    }

    /// Returns a violation if the watch received events after losing its permission, or was cancelled for a wrong
    /// reason. `too_late` means that a compaction justifies the cancellation.
    fn judge_end(
        &self,
        pass: &Pass<'_>,
        call: &Call<'_>,
        watched: &Watched,
        too_late: bool,
    ) -> Option<Found> {
        let (end, _) = call.returned?;
        let reached = pass.evidence.reach.of_member(call.member, end.event);
        let lost = self.lost.filter(|lost| lost.index <= reached);
        if let Some(lost) = lost {
            let mut changes = watched.changes.iter();
            if let Some(late) = changes.find(|change| change.revision > lost.revision) {
                let (because, by) = because(pass, lost);
                let sentence = format!(
                    "was told of {}, but had to end at revision {}: {because}",
                    words::change(late),
                    lost.revision
                );
                return Some(("P13", sentence, by));
            }
        }
        let ended = watched.ended.as_ref()?;
        if too_late || lost.is_some_and(|lost| Refusal::from_message(ended) == Some(lost.refusal)) {
            return None;
        }
        let (because, by) = lost.map_or_else(
            || ("nothing had taken the right to it".to_owned(), None),
            |lost| because(pass, lost),
        );
        let sentence = format!("was ended with `{}`, but {because}", ended.escape_debug());
        Some(("P13", sentence, by))
    }
}

/// Describes why a watch had to end, and returns the call that caused it.
fn because(pass: &Pass<'_>, lost: Loss) -> (String, Option<u64>) {
    let Loss { index, refusal, .. } = lost;
    let by = pass.changes.iter().find(|change| change.index == index);
    let by = by.map(|change| change.call);
    let what = by.map_or_else(
        || "a snapshot".to_owned(),
        |call| describe::call(pass.evidence.run.call(call)),
    );
    let why = refusal.text();
    (format!("{what} ended it at index {index} (`{why}`)"), by)
}

/// Returns a violation unless the received events are a prefix of the written changes. After an incomplete replay, only
/// events up to the model's revision are checked.
fn judge_changes(
    pass: &Pass<'_>,
    call: &Call<'_>,
    watched: &Watched,
    is_whole: bool,
) -> Option<Found> {
    let known = pass.model.kv_revision();
    let is_known = |change: &&Change| is_whole || change.revision <= known;
    let mut told: Vec<&Change> = watched.changes.iter().filter(is_known).collect();
    let goes_back = told
        .windows(2)
        .find(|two| two[1].revision < two[0].revision);
    if let Some([before, after]) = goes_back {
        let (before, after) = (words::change(before), words::change(after));
        return Some(("P11", format!("was told of {after} after {before}"), None));
    }
    // The model does not define the order of events within one revision.
    told.sort_unstable();
    let mut written = written(pass, call)?.into_iter();
    let wrong = told.into_iter().find_map(|told| {
        let right = written.next();
        (right.as_ref() != Some(told)).then_some((told, right))
    });
    let (told, right) = wrong?;
    let right = right.map_or_else(|| "nothing".to_owned(), |right| words::change(&right));
    let told = words::change(told);
    let sentence = format!("was told of {told} where {right} came next");
    Some(("P11", sentence, None))
}

/// Returns the changes that a watch should receive: those in its range that pass its filters, from its start revision
/// on.
fn written(pass: &Pass<'_>, call: &Call<'_>) -> Option<Vec<Change>> {
    let (Op::Watch { key, range_end, .. } | Op::WatchWith { key, range_end, .. }) = call.op else {
        return None;
    };
    let from = first_revision(call)?;
    let mut changes = pass.model.keys().changes(key, range_end, from);
    changes.retain(|change| options::is_wanted(call.op, change));
    Some(changes)
}

/// Returns the first revision that a watch should receive.
fn first_revision(call: &Call<'_>) -> Option<i64> {
    match (call.op, call.returned) {
        (
            Op::Watch { start_revision, .. } | Op::WatchWith { start_revision, .. },
            Some((_, Outcome::Ok(reply))),
        ) => Some(match *start_revision {
            0 => reply.revision + 1,
            start => start,
        }),
        _ => None,
    }
}

/// Returns the events and the ending of a watch, if it was created and its outcome is known.
fn watched<'c>(call: &Call<'c>) -> Option<&'c Watched> {
    match call.returned {
        Some((_, Outcome::Ok(reply))) => reply.watched.as_deref(),
        _ => None,
    }
}

/// Returns every snapshot installation, with the member's applied index before and after it.
fn jumps(history: &History) -> Vec<Jump> {
    let mut reached: BTreeMap<u64, u64> = BTreeMap::new();
    let mut jumps = Vec::new();
    for (event, happened) in history.events.iter().enumerate() {
        match &happened.what {
            What::Applied(applied) => {
                reached.insert(applied.member, applied.index);
            }
            What::Started { member, index } => {
                reached.insert(*member, *index);
            }
            What::Installed(installed) => {
                let (member, to) = (installed.member, installed.index);
                let from = reached.insert(member, to).unwrap_or(0);
                jumps.push(Jump {
                    member,
                    event,
                    from,
                    to,
                });
            }
            _ => {}
        }
    }
    jumps
}
