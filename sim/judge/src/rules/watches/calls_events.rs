//! Checks the events of each watch. They must be in its range, have been written, come in order and without gaps, and
//! be readable by the watch's user. Events that are missing at the end are no violation, because the client may have
//! closed the watch before they arrived.

use super::events;
use crate::facts::calls::call_facts::CallFacts;
use crate::facts::calls::writes::{DefiniteOrIndeterminateWrite, KeyOrLeaseMutation};
use crate::model::KeyRange;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::record::calls::Call;
use crate::record::{ReceivedWatchEvent, words};
use crate::report::causes;
use crate::report::findings::CheckFindings;
use crate::report::tolerances::ToleratedServerBehaviour;
use std::collections::BTreeSet;

/// Checks the events of every watch.
pub(crate) fn check(indexed: &CallFacts<'_>, findings: &mut CheckFindings) {
    for watch in indexed
        .calls
        .values()
        .filter_map(|call| Watch::of(indexed, call))
    {
        watch.check_events(findings);
        watch.check_gaps(findings);
    }
}

/// Checks that every watch delivered only what its user could read.
pub(crate) fn check_permissions(indexed: &CallFacts<'_>, findings: &mut CheckFindings) {
    let calls = indexed.calls.values();
    for watch in calls.filter_map(|call| Watch::of(indexed, call)) {
        watch.check_permission(findings);
    }
}

/// A watch that was created, with the events that it delivered.
struct Watch<'e, 'h> {
    indexed: &'e CallFacts<'h>,
    call: &'e Call<'h>,
    range: KeyRange,
    /// The revision from which the client requested events, or 0.
    start_revision: i64,
    /// The key-value revision that the member had reached when it created the watch.
    created_at: i64,
    events: &'h [ReceivedWatchEvent],
}

impl<'e, 'h> Watch<'e, 'h> {
    fn of(indexed: &'e CallFacts<'h>, call: &'e Call<'h>) -> Option<Self> {
        let watch = call.op.as_watch()?;
        let reply = call.reply()?;
        Some(Watch {
            indexed,
            call,
            range: KeyRange::new(&watch.key, &watch.range_end),
            start_revision: watch.start_revision,
            created_at: reply.revision,
            events: &reply.watched.as_ref()?.changes,
        })
    }

    /// Returns the writes that can have caused `event`.
    fn sources(&self, event: &ReceivedWatchEvent) -> Vec<&'e DefiniteOrIndeterminateWrite<'h>> {
        let mut sources = self
            .indexed
            .writes
            .sources(&event.key, event.value.as_ref());
        sources.retain(|write| {
            write.call.sent < self.call.ended
                && write
                    .revision
                    .is_none_or(|revision| revision == event.revision)
        });
        sources
    }

    fn check_events(&self, findings: &mut CheckFindings) {
        let mut seen = BTreeSet::new();
        let mut revision = self.start_revision;
        for event in self.events {
            let fault = if !self.range.contains(&event.key) {
                Some((causes::WATCH_EVENT_OUTSIDE, "which is outside its range"))
            } else if event.revision < revision || !seen.insert((event.revision, &event.key)) {
                Some((causes::WATCH_EVENTS, "which is out of order or repeated"))
            } else if self.sources(event).is_empty() {
                Some((causes::WATCH_EVENTS, "which no call can have written"))
            } else {
                None
            };
            if let Some((cause, fault)) = fault {
                let objection = format!("it delivered {}, {fault}", words::change(event));
                return findings.add_call(cause, self.call, &objection, &[]);
            }
            revision = event.revision;
        }
    }

    /// Checks that the watch delivered every acknowledged put in its range, up to the revision of its last event.
    fn check_gaps(&self, findings: &mut CheckFindings) {
        let request = self.call.op.as_watch().filter(|it| !it.options.no_put);
        let Some((request, last)) = request.zip(self.events.last()) else {
            return;
        };
        let first = events::first_revision(request, self.created_at);
        for write in self.indexed.writes.iter() {
            if let (KeyOrLeaseMutation::Put { key, .. }, Some(revision)) =
                (&write.effect, write.revision)
                && (first..=last.revision).contains(&revision)
                && self.range.contains(key)
                && !self
                    .events
                    .iter()
                    .any(|event| event.revision == revision && event.key == *key)
            {
                let objection = format!(
                    "it skipped the put of {} at revision {revision}",
                    key.escape_debug()
                );
                return findings.add_call(
                    causes::WATCH_EVENTS,
                    self.call,
                    &objection,
                    &[write.call.number],
                );
            }
        }
    }

    /// Checks that the watch's user had read permission for each event's key at the time when the key was written.
    ///
    /// Two kinds of event are skipped: those from before the watch was created, and those for keys that the user could
    /// not read at any time during the watch. The permission check for creating the watch already covers them.
    fn check_permission(&self, findings: &mut CheckFindings) {
        let (indexed, call) = (self.indexed, self.call);
        let lifetime = indexed.lagging_interval(call);
        if !indexed.states.cover(lifetime) {
            return;
        }
        for event in self
            .events
            .iter()
            .filter(|event| event.revision > self.created_at)
        {
            let sources = self.sources(event);
            let may_read_during = |write: &&DefiniteOrIndeterminateWrite<'h>| {
                let HistoryEventInterval { from, to } = write.interval();
                indexed.may_read(
                    call,
                    &event.key,
                    HistoryEventInterval {
                        from,
                        to: to.min(call.ended),
                    },
                )
            };
            let Some(source) = sources.first() else {
                continue;
            };
            if sources.iter().any(may_read_during) || !indexed.may_read(call, &event.key, lifetime)
            {
                continue;
            }
            if !findings.tolerate(ToleratedServerBehaviour::WatchOutlivesPermission) {
                let objection = format!(
                    "it delivered {}, which was written when its user could not read the key",
                    words::change(event)
                );
                findings.add_call(
                    causes::WATCH_OUTLIVES_PERMISSION,
                    call,
                    &objection,
                    &[source.call.number],
                );
            }
            return;
        }
    }
}
