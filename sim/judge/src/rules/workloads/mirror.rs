//! Checks the mirror's properties (P30, P31, P36), from its records alone. The only knowledge about the mirror is that
//! each of its transactions writes the position key, with a value that the mirror reports when it sends it.

use super::mirror_evidence::{ClusterHistory, MirrorEvidence, POSITION_KEY, PREFIX};
use crate::property::Property;
use crate::record::workload::{
    ClientCall, ClientRequest, KeyEvent, KeyState, ZeroLagReport, describe,
};
use crate::report::coverage::{Rule, RuleCoverage};
use crate::subjects::Subjects;
use crate::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Longest time without a report of `0 revisions behind`.
pub const GAP_MAX: Duration = Duration::from_secs(10);

/// `docs/moving.md`: the mirror "stops showing a measurement that is three seconds old".
const MEASUREMENT_AGE_MAX: Duration = Duration::from_secs(3);

/// Number of calls that the explanation of a violation lists.
const CALLS_SHOWN: usize = 6;

/// Returns the first violation. `copy` is the time that a copy of the changing keys can take.
pub(super) fn check(
    evidence: &MirrorEvidence,
    copy: Duration,
    coverage: &mut RuleCoverage,
) -> Result<(), Verdict> {
    let events = &evidence.destination.events;
    let positions = events.iter().filter(|event| event.key == POSITION_KEY);
    let all = evidence.source.events.iter().chain(events);
    let keys = all.map(|event| event.key.as_str());
    let calls = [false, true]
        .map(|side| Vec::from_iter(evidence.calls.iter().filter(|it| it.in_destination == side)));
    let mut source_calls_by_lease: BTreeMap<i64, Vec<&ClientCall>> = BTreeMap::new();
    for call in &calls[0] {
        if let ClientRequest::Grant(id) | ClientRequest::Renew(id) | ClientRequest::Revoke(id) =
            call.request
        {
            source_calls_by_lease.entry(id).or_default().push(call);
        }
    }
    let checker = Checker {
        evidence,
        calls,
        source_calls_by_lease,
        of_mirror: positions.map(|event| event.revision).collect(),
        keys: keys.filter(|key| key.starts_with(PREFIX)).collect(),
    };
    for key in &checker.keys {
        coverage.count(Rule::MirroredKey, true);
        checker.check_writes(key)?;
    }
    for report in &evidence.zeros {
        checker.check_zero_lag(report)?;
    }
    for key in &evidence.conflicts {
        let violation = |sentence| checker.violation(Property::P30, key, None, sentence);
        checker.check_conflict(key).map_err(violation)?;
    }
    let is_undisturbed = evidence.calls.iter().all(|call| !call.in_destination)
        && evidence
            .zeros
            .first()
            .is_some_and(|zero| evidence.calm.contains(&zero.measured));
    for key in checker.keys.iter().filter(|_| is_undisturbed) {
        let violation = |sentence| checker.violation(Property::P36, key, None, sentence);
        checker.check_no_gap(key).map_err(violation)?;
    }
    checker.check_no_skips(copy, coverage)?;
    // `docs/moving.md`: the signal may never appear "if copying the changing keys takes over three seconds".
    let is_long = evidence.calm.start.saturating_add(GAP_MAX) < evidence.calm.end;
    match is_long && coverage.count(Rule::MirrorSignal, copy <= MEASUREMENT_AGE_MAX) {
        true => check_progress(evidence),
        false => Ok(()),
    }
}

/// Checks that the mirror keeps giving its signal to switch while clients work and no fault is active.
fn check_progress(evidence: &MirrorEvidence) -> Result<(), Verdict> {
    let (mut last, end) = (evidence.calm.start, evidence.calm.end);
    let zeros = evidence.zeros.iter();
    let shown =
        zeros.filter(|zero| zero.reported < zero.measured.saturating_add(MEASUREMENT_AGE_MAX));
    let reports = shown.map(|zero| zero.reported.min(end));
    for time in reports.chain([end]) {
        if let Some(interruption) = &evidence.interruption
            && interruption.start <= time.min(last.saturating_add(GAP_MAX))
        {
            last = last.max(interruption.end);
        }
        if time > last.saturating_add(GAP_MAX) {
            let sentence = format!(
                "no fault was active, but the mirror did not report `0 revisions behind` from {:.3} s to {:.3} s",
                last.as_secs_f64(),
                time.as_secs_f64()
            );
            let at_us = time.as_micros().try_into().ok();
            let subjects = Subjects {
                at_us,
                ..Subjects::default()
            };
            return Err(Verdict::violation(Property::P36, sentence).about(subjects));
        }
        last = last.max(time);
    }
    Ok(())
}

struct Checker<'e> {
    evidence: &'e MirrorEvidence,
    /// The calls in the source, and those in the destination.
    calls: [Vec<&'e ClientCall>; 2],
    source_calls_by_lease: BTreeMap<i64, Vec<&'e ClientCall>>,
    /// The revisions of the destination that the mirror wrote.
    of_mirror: BTreeSet<i64>,
    keys: BTreeSet<&'e str>,
}

impl Checker<'_> {
    /// Returns a violation whose explanation lists the last calls that wrote `key`, up to the time `until`.
    fn violation(
        &self,
        property: Property,
        key: &str,
        until: Option<Duration>,
        sentence: String,
    ) -> Verdict {
        let is_shown = |call: &&ClientCall| {
            until.is_none_or(|until| call.sent <= until)
                && matches!(&call.request, ClientRequest::Write(changes) if changes.iter().any(|it| it.0 == key))
        };
        let subjects = Subjects {
            keys: vec![key.to_owned()],
            at_us: until.and_then(|time| time.as_micros().try_into().ok()),
            ..Subjects::default()
        };
        let mut finding = Verdict::violation(property, sentence).about(subjects);
        let shown = self.evidence.calls.iter().rev().filter(is_shown);
        for call in shown.take(CALLS_SHOWN) {
            let side = ["source", "destination"][usize::from(call.in_destination)];
            let (sent, request) = (call.sent.as_secs_f64(), &call.request);
            let outcome = call.acknowledged.map(|(_, at)| format!("revision {at}"));
            let outcome = outcome.as_deref().unwrap_or("not acknowledged");
            let line = format!("call to the {side} at {sent:.3} s: {request} ({outcome})");
            finding.explanation.insert(0, line);
        }
        finding
    }

    /// Checks that `key` does not expire in the destination while the source has it. The mirror would then copy the same
    /// put a second time.
    fn check_no_gap(&self, key: &str) -> Result<(), String> {
        let evidence = self.evidence;
        let start = evidence
            .zeros
            .first()
            .and_then(|zero| zero.latest)
            .unwrap_or(i64::MAX);
        let events = Vec::from_iter(events_of(&evidence.destination, key));
        for [before, gap, after] in events.array_windows() {
            let puts = events_of(&evidence.source, key).filter(|it| it.state == before.state);
            if gap.state.is_none()
                && gap.revision > start
                && before.state == after.state
                && puts.count() == 1
            {
                return Err(format!(
                    "no fault was active and the source had {key}, but the destination lacked it from revision {} to {}",
                    gap.revision, after.revision
                ));
            }
        }
        Ok(())
    }

    /// Checks that each put without a lease arrives, if it was made in the calm period after the mirror had caught up.
    fn check_no_skips(&self, copy: Duration, coverage: &mut RuleCoverage) -> Result<(), Verdict> {
        let (evidence, second) = (self.evidence, Duration::from_secs(1));
        let mut zeros = evidence.zeros.iter();
        let Some(zero) = zeros.find(|zero| evidence.calm.contains(&zero.measured)) else {
            return Ok(());
        };
        // `docs/moving.md`: the mirror skips values "if it cannot keep up". It can if it needs at most half of every second.
        let mut sent = Vec::from_iter(evidence.calls.iter().map(|call| call.sent));
        sent.retain(|time| *time >= evidence.calm.start);
        sent.sort_unstable();
        let most = usize::try_from(second.as_millis() / 2 / copy.as_millis().max(1)).unwrap_or(0);
        let mut windows = sent.iter().zip(sent.iter().skip(most));
        let can_keep_up = !copy.is_zero()
            && self.calls(true).all(|call| call.sent < evidence.calm.start)
            && windows.all(|(first, last)| *last - *first > second);
        // The mirror decides once a second whether it skips values.
        let period = zero.reported.saturating_add(MEASUREMENT_AGE_MAX)..evidence.calm.end;
        for call in self.calls(false).filter(|call| period.contains(&call.sent)) {
            if let ClientRequest::Write(changes) = &call.request
                && let [(key, state @ Some((_, 0)))] = &changes[..]
                && call.acknowledged.is_some()
                && key.starts_with(PREFIX)
                && coverage.count(Rule::MirroredValue, can_keep_up)
                && !events_of(&evidence.destination, key).any(|event| event.state == *state)
            {
                let sentence = format!(
                    "the mirror could keep up, but skipped {} of {key}",
                    describe(state)
                );
                return Err(self.violation(Property::P36, key, Some(call.sent), sentence));
            }
        }
        Ok(())
    }

    /// Checks that no write of the mirror to `key` undoes what a client has done in the destination. Clients never
    /// return to the source, so all that the source has about such a key is older.
    fn check_writes(&self, key: &str) -> Result<(), Verdict> {
        let events: Vec<&KeyEvent> = events_of(&self.evidence.destination, key).collect();
        for (at, pair) in events.windows(2).enumerate() {
            let (before, write) = (pair[0], pair[1]);
            if !self.of_mirror.contains(&write.revision) {
                continue;
            }
            let violation = |what: &str| {
                let responses = self.calls[1].iter().filter_map(|call| call.acknowledged);
                let until = responses
                    .filter(|(_, revision)| *revision >= write.revision)
                    .min();
                let sentence = format!(
                    "the mirror {what}: at revision {} of the destination, it changed {key} from {} (since revision {}) to {}",
                    write.revision,
                    describe(&before.state),
                    before.revision,
                    describe(&write.state)
                );
                Err(self.violation(Property::P31, key, until.map(|(time, _)| time), sentence))
            };
            let earlier = at.checked_sub(1).map(|at| events[at]);
            if self.is_by_moved_client(earlier, before)
                && !self.is_undetectable(earlier, before, write)
            {
                return violation("undid a client's write");
            }
            if let (Some((_, lease)), None) = (&before.state, &write.state)
                && self.has_moved_with(*lease, before.revision)
                && !self.may_be_deleted_by_client(key, before)
            {
                return violation("deleted a key whose lease a client renews in the destination");
            }
        }
        Ok(())
    }

    /// Whether `event` of the destination certainly stems from a moved client. `earlier` is the key's previous event.
    fn is_by_moved_client(&self, earlier: Option<&KeyEvent>, event: &KeyEvent) -> bool {
        if self
            .of_mirror
            .first()
            .is_none_or(|first| event.revision < *first)
            || self.of_mirror.contains(&event.revision)
        {
            return false;
        }
        let lease = earlier.map_or(0, |earlier| lease_of(&earlier.state));
        // A renewal with an unknown outcome can reach the source later. It is then the newer state.
        let is_late = |call: &ClientCall| {
            call.request == ClientRequest::Renew(lease) && call.acknowledged.is_none()
        };
        event.state.is_some()
            || lease == 0
            || (self.deleting_call(earlier, event).is_some() && !self.calls(false).any(is_late))
    }

    /// Returns the acknowledged call that caused `deletion` in the destination. `earlier` is the key's previous event.
    fn deleting_call(
        &self,
        earlier: Option<&KeyEvent>,
        deletion: &KeyEvent,
    ) -> Option<&ClientCall> {
        let revoke = ClientRequest::Revoke(earlier.map_or(0, |earlier| lease_of(&earlier.state)));
        self.calls(true).find(|call| {
            call.acknowledged
                .is_some_and(|(_, revision)| revision == deletion.revision)
                && (writes(call, &deletion.key, &None) || call.request == revoke)
        })
    }

    /// Whether the mirror's `write` creates a key whose `deletion` by a client it had no means to see. That needs a
    /// client that writes in the destination while its changes in the source are still being copied. `docs/moving.md`:
    /// "No key may be written in both clusters at the same time".
    fn is_undetectable(
        &self,
        earlier: Option<&KeyEvent>,
        deletion: &KeyEvent,
        write: &KeyEvent,
    ) -> bool {
        let in_source = || events_of(&self.evidence.source, &write.key);
        let Some(copied) = in_source().find(|event| event.state == write.state) else {
            return false;
        };
        let written = self.calls(true).find(|call| {
            matches!(&call.request, ClientRequest::Write(changes) if changes.iter().any(|(key, _)| *key == write.key))
        });
        let deleting = self.deleting_call(earlier, deletion);
        let moved = written.into_iter().chain(deleting).map(|it| it.sent).min();
        let zeros = self.evidence.zeros.iter();
        let zeros = zeros.filter(|zero| moved.is_none_or(|moved| zero.reported <= moved));
        let awaited = zeros.map(|zero| self.acknowledged_at(zero.measured)).max();
        let deletions = in_source().filter(|event| event.state.is_none());
        let absent = deletions
            .map(|event| event.revision)
            .filter(|at| *at < copied.revision)
            .max();
        let created = in_source().find(|event| event.revision > absent.unwrap_or(0));
        let is_new = created.is_some_and(|created| created.revision > awaited.unwrap_or(0));
        // `docs/moving.md`: "deletes a key whose creation has not been copied yet".
        let versions = in_source().filter(|event| event.revision > absent.unwrap_or(0));
        let versions: Vec<&KeyEvent> = versions.take_while(|event| event.state.is_some()).collect();
        let was_copied = events_of(&self.evidence.destination, &write.key).any(|event| {
            event.revision < deletion.revision
                && self.of_mirror.contains(&event.revision)
                && versions.iter().any(|version| version.state == event.state)
        });
        // A transaction cannot require that an absent key has not been created and deleted since it was read.
        let is_race = self
            .prepared_after(write)
            .is_some_and(|reached| reached < deletion.revision);
        let is_compacted = self.evidence.destination.compacted >= deletion.revision;
        // Once the source has replaced a lease, it also ends in the destination, and the deletion looks like its expiry.
        let resembles_expiry = earlier.is_some_and(|copy| {
            self.of_mirror.contains(&copy.revision)
                && ![0, lease_of(&write.state)].contains(&lease_of(&copy.state))
        });
        // A put with an unknown outcome can reach the source after the deletion. `docs/moving.md`: "a deleted key that a
        // client later recreates".
        let is_late = (deleting.or(written))
            .is_some_and(|call| self.acknowledged_at(call.sent) < copied.revision)
            && self
                .calls(false)
                .any(|call| call.acknowledged.is_none() && writes(call, &write.key, &write.state));
        deletion.state.is_none()
            && is_new
            && ((!was_copied && (is_race || is_compacted)) || resembles_expiry || is_late)
    }

    /// Returns a revision that the destination had reached before the mirror began to prepare `write`.
    fn prepared_after(&self, write: &KeyEvent) -> Option<i64> {
        let mut positions = events_of(&self.evidence.destination, POSITION_KEY);
        let position = positions.find(|event| event.revision == write.revision)?;
        let (value, _) = position.state.as_ref()?;
        let sent = (value.clone(), write.key.clone());
        self.evidence.prepared_after.get(&sent).copied()
    }

    /// Whether a client has renewed `lease` in the destination before the lease could expire in the source, and
    /// still renewed it when the destination had reached revision `copied`.
    fn has_moved_with(&self, lease: i64, copied: i64) -> bool {
        let renewals = |in_destination| {
            self.calls(in_destination).filter_map(move |call| {
                let renews = [ClientRequest::Grant(lease), ClientRequest::Renew(lease)];
                renews
                    .contains(&call.request)
                    .then_some((call, call.acknowledged?))
            })
        };
        let valid_until = renewals(false)
            .map(|(call, _)| call.sent.saturating_add(call.ttl))
            .max();
        renewals(true).any(|(_, (time, _))| Some(time) < valid_until)
            && renewals(true).any(|(_, (_, revision))| revision >= copied)
    }

    /// Whether a client may have deleted `key` in the source after it had the state in `copy`.
    fn may_be_deleted_by_client(&self, key: &str, copy: &KeyEvent) -> bool {
        let later =
            events_of(&self.evidence.source, key).skip_while(|event| event.state != copy.state);
        let later: Vec<&KeyEvent> = later.collect();
        let mut deletions = later.windows(2).filter(|pair| pair[1].state.is_none());
        deletions.any(|pair| {
            let lease = lease_of(&pair[0].state);
            // A key that had got another lease no longer depends on the one in the destination.
            lease != lease_of(&copy.state)
                || self.calls(false).any(|call| {
                    (writes(call, key, &None) || call.request == ClientRequest::Revoke(lease))
                        && call
                            .acknowledged
                            .is_none_or(|(_, at)| at == pair[1].revision)
                })
        })
    }

    /// Checks that every key of the destination has the state that the source had acknowledged, or a later one.
    fn check_zero_lag(&self, report: &ZeroLagReport) -> Result<(), Verdict> {
        let (source, destination) = (&self.evidence.source, &self.evidence.destination);
        let acknowledged = self.acknowledged_at(report.measured);
        let latest = report.latest.unwrap_or(i64::MAX);
        for key in &self.keys {
            let allowed = states(source, key, acknowledged, i64::MAX);
            let found = states(destination, key, report.earliest, latest);
            // `docs/moving.md`: "The keys of a lease that has ended in the old cluster may still be in the new one".
            let is_left_to_expire = |state: &KeyState| {
                report.expiring_leases > 0
                    && allowed.contains(&None)
                    && self.may_have_ended(lease_of(state), report.reported)
            };
            let is_copied = |state: &KeyState| allowed.contains(state) || is_left_to_expire(state);
            if found.iter().any(is_copied) {
                continue;
            }
            let problem = if !self.has_moved(key, latest) {
                "the destination was behind"
            } else if report.conflicts == 0 && self.is_conflict(key, &allowed) {
                "a conflict was not counted"
            } else {
                continue;
            };
            let sentence = format!(
                "{problem} at `0 revisions behind`: measured at {:.3} s, when the source had acknowledged revision \
                 {acknowledged}; {key} was {} there, but {} in the destination",
                report.measured.as_secs_f64(),
                describe(&allowed[0]),
                describe(&found[0])
            );
            return Err(self.violation(Property::P30, key, Some(report.reported), sentence));
        }
        Ok(())
    }

    /// Whether `lease` may have been revoked in the source before `time`, or may have had less than a second left.
    fn may_have_ended(&self, lease: i64, time: Duration) -> bool {
        let mut valid_until = None;
        let calls = self.source_calls_by_lease.get(&lease).into_iter().flatten();
        for call in calls.filter(|call| call.sent < time) {
            if call.request == ClientRequest::Revoke(lease) {
                return true;
            }
            let renews = [ClientRequest::Grant(lease), ClientRequest::Renew(lease)];
            if let Some((at, _)) = call.acknowledged.filter(|_| renews.contains(&call.request)) {
                if valid_until.is_some_and(|until| until <= at) {
                    return true;
                }
                let ttl = call.ttl.saturating_sub(Duration::from_secs(1));
                valid_until = Some(call.sent.saturating_add(ttl));
            }
        }
        valid_until.is_some_and(|until| until <= time)
    }

    /// Checks that a client has done something in the destination that the reported conflict at `key` protects.
    fn check_conflict(&self, key: &str) -> Result<(), String> {
        let is_cause = |call: &ClientCall| match &call.request {
            ClientRequest::Write(changes) => changes.iter().any(|change| change.0 == key),
            ClientRequest::Grant(id) | ClientRequest::Renew(id) | ClientRequest::Revoke(id) => {
                events_of(&self.evidence.source, key).any(|event| lease_of(&event.state) == *id)
            }
        };
        match self.calls(true).any(is_cause) {
            true => Ok(()),
            false => Err(format!(
                "the mirror reported a conflict at {key}, but no client has used that key or its leases in the destination"
            )),
        }
    }

    /// Whether a client has taken over `key` in the destination by revision `until`: it has written the key, or has
    /// renewed or revoked the key's lease.
    fn has_moved(&self, key: &str, until: i64) -> bool {
        let events = events_of(&self.evidence.destination, key);
        let events: Vec<&KeyEvent> = events.filter(|event| event.revision <= until).collect();
        let is_written = events.iter().any(|event| {
            !self.of_mirror.contains(&event.revision)
                && self.calls(true).any(|call| writes(call, key, &event.state))
        });
        // The latest versions of the key in both clusters.
        let versions = [
            events.iter().copied().rfind(|event| event.state.is_some()),
            events_of(&self.evidence.source, key)
                .filter(|event| event.state.is_some())
                .last(),
        ];
        let is_lease_used = |call: &ClientCall| {
            matches!(call.request, ClientRequest::Renew(id) | ClientRequest::Revoke(id)
                if versions.iter().flatten().any(|event| lease_of(&event.state) == id))
                && call
                    .acknowledged
                    .is_none_or(|(_, revision)| revision <= until)
        };
        is_written || self.calls(true).any(is_lease_used)
    }

    /// Whether `key`, which a client has taken over, ends in the source with a put that the destination never got.
    fn is_conflict(&self, key: &str, allowed: &[KeyState]) -> bool {
        let mut in_destination = events_of(&self.evidence.destination, key);
        matches!(allowed, [Some((_, 0))]) && !in_destination.any(|event| event.state == allowed[0])
    }

    /// Returns the highest revision that the source had acknowledged to a client at `time`.
    fn acknowledged_at(&self, time: Duration) -> i64 {
        let responses = self.calls(false).filter_map(|call| call.acknowledged);
        let responses = responses.chain(self.evidence.source_reads.iter().copied());
        let revisions = responses
            .filter(|(at, _)| *at < time)
            .map(|(_, revision)| revision);
        revisions.max().unwrap_or(0)
    }

    fn calls(&self, in_destination: bool) -> impl Iterator<Item = &ClientCall> {
        self.calls[usize::from(in_destination)].iter().copied()
    }
}

fn events_of<'e>(history: &'e ClusterHistory, key: &str) -> impl Iterator<Item = &'e KeyEvent> {
    let positions = history.by_key.get(key).into_iter().flatten();
    positions.map(|at| &history.events[*at])
}

/// Returns the states that `key` had from revision `first` to revision `last`.
fn states(history: &ClusterHistory, key: &str, first: i64, last: i64) -> Vec<KeyState> {
    let mut states = vec![None];
    for event in events_of(history, key).filter(|event| event.revision <= last) {
        if event.revision <= first {
            states.clear();
        }
        states.push(event.state.clone());
    }
    states
}

fn writes(call: &ClientCall, key: &str, state: &KeyState) -> bool {
    matches!(&call.request, ClientRequest::Write(changes)
        if changes.iter().any(|change| change.0 == key && change.1 == *state))
}

fn lease_of(state: &KeyState) -> i64 {
    state.as_ref().map_or(0, |(_, lease)| *lease)
}
