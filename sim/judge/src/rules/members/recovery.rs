//! Checks a history in which one member, the survivor, was restarted with `--force-new-cluster` (property P25).
//!
//! Such a history has two raft logs, one of the former cluster and one of the new cluster. The new log continues the
//! survivor's log. The survivor's log may be shorter than the former cluster's log, or may end in entries that were
//! never committed. The other checks need a single log, so this module derives one history for each cluster.
//!
//! The module also checks the transition. The new log must hold every entry that the survivor had applied, and no token
//! of the former cluster may be valid in the new cluster.

use crate::facts::timeline::Timeline;
use crate::model::renumbered_revisions;
use crate::property::Property;
use crate::record::words::{describe_op, seconds};
use crate::record::{
    EntryAppliedEvent, Event, FORCE_NEW_CLUSTER_KIND, History, HistoryEventKind, IssuedJwt, Outcome,
};
use crate::rules::v2;
use crate::subjects::Subjects;
use crate::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// A history in which the cluster was stopped and one member was then restarted with `--force-new-cluster`. The struct
/// also identifies that member and the event that stopped the cluster.
pub(crate) struct ForceNewClusterRecovery<'h> {
    history: &'h History,
    has_v2_calls: bool,
    /// Index, in `history.events`, of the fault event that stopped the cluster for the `--force-new-cluster` restart.
    stopped_at: usize,
    /// Number of the member that was restarted with `--force-new-cluster`.
    survivor: u64,
}

/// The successful restart of a member with `--force-new-cluster`, that is, the restart that wrote the new cluster to
/// disk. Earlier attempts may have been interrupted by a crash.
struct ForceNewClusterRestart<'h> {
    /// Index, in the history's list of events, of the `Started` event that records this restart.
    position: usize,
    /// Applied index that the member had on disk when it was restarted with `--force-new-cluster`.
    stored_index: u64,
    /// Entries of the member's old raft log that it applied during the `--force-new-cluster` restart. Their log indices
    /// are above `stored_index`.
    entries: Vec<&'h EntryAppliedEvent>,
    /// The log entry that `--force-new-cluster` appended. It is the first entry that belongs to the new cluster.
    first_entry: &'h EntryAppliedEvent,
}

impl ForceNewClusterRestart<'_> {
    /// Returns the index before the first entry whose write the new cluster has renumbered, or `u64::MAX`.
    fn last_index_with_kept_revision(&self) -> u64 {
        let last_revision = self.entries.last().map_or(0, |entry| entry.kv_revision);
        let last_kept = last_revision - renumbered_revisions(self.first_entry.kv_revision);
        let renumbered = self.entries.iter().find(|it| it.kv_revision > last_kept);
        renumbered.map_or(u64::MAX, |entry| entry.index.saturating_sub(1))
    }
}

impl<'h> ForceNewClusterRecovery<'h> {
    /// Finds the `--force-new-cluster` recovery in a history. Returns `None` if it has none.
    pub(crate) fn find(timeline: &Timeline<'h>) -> Option<ForceNewClusterRecovery<'h>> {
        let (stopped_at, survivor) = timeline.new_cluster()?;
        Some(ForceNewClusterRecovery {
            history: timeline.history,
            has_v2_calls: v2::has_calls(timeline),
            stopped_at,
            survivor,
        })
    }

    fn before(&self) -> &'h [Event] {
        &self.history.events[..self.stopped_at]
    }

    /// Returns the part of the history from before the `--force-new-cluster` recovery. Returns `None` if that part
    /// contains no client call.
    pub(crate) fn former_history(&self) -> Option<History> {
        let is_call = |event: &Event| matches!(event.what, HistoryEventKind::Invoke { .. });
        let has_calls = self.before().iter().any(is_call);
        has_calls.then(|| self.history.before(self.stopped_at))
    }

    /// Returns a history of the cluster that `--force-new-cluster` created. The history also covers the earlier log
    /// entries that this cluster inherited.
    ///
    /// # Errors
    /// Returns a violation of P25 (forced recovery) if the new cluster lost an entry that the restarted member had applied,
    /// accepted an earlier token or reused an auth revision, or if former members served without a quorum. Returns
    /// `Undecided` if the new cluster cannot be checked.
    pub(crate) fn recovered_history(&self) -> Result<History, Verdict> {
        if self.has_v2_calls {
            return Err(Verdict::undecided(
                Property::History,
                "cannot check v2 calls in a history that uses `--force-new-cluster`".to_owned(),
            ));
        }
        let survivor = self.survivor;
        let start = self.successful_start().ok_or_else(|| {
            Verdict::undecided(
                Property::History,
                format!("the history ends before n{survivor} has forced a new cluster"),
            )
        })?;
        let shared_index = self.last_shared_index(&start);
        let former_calls = self.former_calls(&start);
        self.check_nothing_lost(shared_index)?;
        self.check_tokens_rejected(&start, &former_calls)?;
        self.check_auth_revision(&start)?;
        self.check_former_members()?;
        Ok(History {
            header: self.history.header.clone(),
            events: self.recovered_events(&start, shared_index, &former_calls),
        })
    }

    fn successful_start(&self) -> Option<ForceNewClusterRestart<'h>> {
        let (mut started, mut entries) = (None, Vec::new());
        let mut attempt: Option<ForceNewClusterRestart<'h>> = None;
        let events = self.history.events.iter().enumerate();
        for (position, event) in events.skip(self.stopped_at) {
            match &event.what {
                HistoryEventKind::Started { member, index } if *member == self.survivor => {
                    // An attempt to force a new cluster has succeeded if the member's next start finds the new
                    // cluster's first entry on disk.
                    let last = attempt.take();
                    if let Some(last) = last.filter(|last| *index >= last.first_entry.index) {
                        return Some(last);
                    }
                    (started, entries) = (Some((position, *index)), Vec::new());
                }
                HistoryEventKind::Applied(applied) if applied.member != self.survivor => {}
                HistoryEventKind::Applied(applied) if applied.kind == FORCE_NEW_CLUSTER_KIND => {
                    let (position, stored_index) = started?;
                    attempt = Some(ForceNewClusterRestart {
                        position,
                        stored_index,
                        entries: std::mem::take(&mut entries),
                        first_entry: applied,
                    });
                }
                HistoryEventKind::Applied(applied) => entries.push(&**applied),
                _ => {}
            }
        }
        None
    }

    /// Returns the log entries that any member applied before the cluster was stopped for `--force-new-cluster`.
    fn former_entries(&self) -> impl Iterator<Item = &'h EntryAppliedEvent> {
        self.before().iter().filter_map(|event| match &event.what {
            HistoryEventKind::Applied(applied) => Some(&**applied),
            _ => None,
        })
    }

    /// Returns the last log index that the clusters before and after `--force-new-cluster` have in common. Up to this
    /// index, every entry in the new cluster's log was also applied in the old cluster.
    fn last_shared_index(&self, start: &ForceNewClusterRestart<'_>) -> u64 {
        let former = self.former_entries().map(|entry| (entry.index, entry.term));
        let former: BTreeMap<u64, u64> = former.collect();
        let entries = start.entries.iter();
        let shared = entries.take_while(|entry| former.get(&entry.index) == Some(&entry.term));
        shared.last().map_or(start.stored_index, |last| last.index)
    }

    /// Returns the members that `--force-new-cluster` dropped from the cluster. These are all members that were started
    /// before the recovery, except the member that forced the new cluster.
    fn former_members(&self) -> BTreeSet<u64> {
        let started = self.before().iter().filter_map(|event| match event.what {
            HistoryEventKind::Started { member, .. } => Some(member),
            _ => None,
        });
        started.filter(|member| *member != self.survivor).collect()
    }

    /// Returns the numbers of the calls that were sent to the old cluster, which `--force-new-cluster` replaced. A call
    /// counts if it was sent before the restart `start`, or if it was sent to a member that the recovery dropped.
    fn former_calls(&self, start: &ForceNewClusterRestart<'_>) -> BTreeSet<u64> {
        let former = self.former_members();
        let events = self.history.events.iter().enumerate();
        let calls = events.filter_map(|(position, event)| match &event.what {
            HistoryEventKind::Invoke { call, member, .. } => {
                (position < start.position || former.contains(member)).then_some(*call)
            }
            _ => None,
        });
        calls.collect()
    }

    fn check_nothing_lost(&self, shared_index: u64) -> Result<(), Verdict> {
        let survivor = self.survivor;
        let lost = self.before().iter().find_map(|event| {
            let (member, index) = reached_index(&event.what)?;
            (member == survivor && index > shared_index).then_some((event.at_us, index))
        });
        let Some((at_us, index)) = lost else {
            return Ok(());
        };
        let sentence = format!(
            "n{survivor} had applied index {index} at {}, but the new cluster that it forced keeps the log only up to \
             index {shared_index}",
            seconds(at_us)
        );
        Err(violation(&sentence, Subjects::at(&[survivor], Some(index))))
    }

    /// Checks that tokens from before `--force-new-cluster` do not work in the new cluster. No put, get, delete or
    /// transaction may succeed there with such a token.
    ///
    /// The check stops as soon as auth is disabled in the new cluster, because members then ignore tokens. Other kinds
    /// of calls are checked later against the reference model.
    fn check_tokens_rejected(
        &self,
        start: &ForceNewClusterRestart<'_>,
        former_calls: &BTreeSet<u64>,
    ) -> Result<(), Verdict> {
        let former = self.former_members();
        // The new cluster may have handled a login that was sent before the restart. The second loop removes such
        // logins from this set.
        let mut former_tokens = former_calls.clone();
        for event in &self.history.events {
            // The cluster neither issues nor revokes an identity provider's tokens.
            if let HistoryEventKind::Signed(signed) = &event.what
                && signed.revision == IssuedJwt::NO_REVISION
            {
                former_tokens.remove(&signed.call);
            }
        }
        let mut pending = BTreeMap::new();
        for event in &self.history.events[start.position..] {
            match &event.what {
                HistoryEventKind::Applied(applied) if applied.index < start.first_entry.index => {}
                HistoryEventKind::Applied(applied) if former.contains(&applied.member) => {}
                HistoryEventKind::Applied(applied) if !applied.auth_enabled => break,
                HistoryEventKind::Proposed { member, call, .. }
                | HistoryEventKind::Served { member, call, .. }
                    if !former.contains(member) =>
                {
                    former_tokens.remove(call);
                }
                HistoryEventKind::Invoke {
                    call,
                    token: Some(login),
                    op,
                    ..
                } if former_tokens.contains(login) && !former_calls.contains(call) => {
                    pending.insert(*call, (*login, &**op));
                }
                HistoryEventKind::Return {
                    call,
                    outcome: Outcome::Ok(_),
                } => {
                    if let Some((login, op)) = pending.get(call).filter(|(_, op)| op.is_data()) {
                        let sentence = format!(
                            "call {call} ({}) was allowed in the new cluster that n{} forced, but its token came from \
                             call {login} to the former cluster",
                            describe_op(op),
                            self.survivor
                        );
                        return Err(violation(
                            &sentence,
                            Subjects::from(vec![*call, *login]).with_ended_credential(),
                        ));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that the cluster created by `--force-new-cluster` starts at a higher auth revision than the old cluster
    /// ever reached. A JWT contains an auth revision but no cluster id, so reusing a revision could make an old JWT
    /// valid again.
    fn check_auth_revision(&self, start: &ForceNewClusterRestart<'_>) -> Result<(), Verdict> {
        let earlier = self.former_entries().chain(start.entries.iter().copied());
        let used = earlier.map(|entry| entry.auth_revision).max().unwrap_or(0);
        let first = start.first_entry.auth_revision;
        if first > used {
            return Ok(());
        }
        let sentence = format!(
            "the new cluster that n{} forced begins at auth revision {first}, but the former cluster had reached auth \
             revision {used}, so its tokens can be valid again",
            self.survivor
        );
        Err(violation(&sentence, Subjects::at(&[self.survivor], None)))
    }

    /// Checks that former members answer no write and no linearizable read, unless enough of them have returned for a quorum.
    fn check_former_members(&self) -> Result<(), Verdict> {
        let (former, events) = (self.former_members(), &self.history.events);
        let removals = events.iter().filter_map(|event| match &event.what {
            HistoryEventKind::Applied(it) if it.kind == "member-remove" && it.decision == "ok" => {
                Some(it.index)
            }
            _ => None,
        });
        let removals = BTreeSet::from_iter(removals).len() as u64;
        // The header's number of members includes the spare machines.
        let first_start =
            (events.iter()).take_while(|it| !matches!(it.what, HistoryEventKind::Applied(_)));
        let initial = BTreeSet::from_iter(first_start.filter_map(|event| match event.what {
            HistoryEventKind::Started { member, .. } => Some(member),
            _ => None,
        }));
        let smallest_quorum = (initial.len() as u64).saturating_sub(removals) / 2 + 1;
        let (mut returned, mut pending) = (BTreeSet::new(), BTreeMap::new());
        for event in &events[self.stopped_at..] {
            match &event.what {
                HistoryEventKind::Started { member, .. } if former.contains(member) => {
                    returned.insert(*member);
                }
                HistoryEventKind::Invoke {
                    call, member, op, ..
                } if former.contains(member) && op.is_data() && !op.is_local() => {
                    pending.insert(*call, (*member, &**op));
                }
                HistoryEventKind::Return {
                    call,
                    outcome: Outcome::Ok(_),
                } if (returned.len() as u64) < smallest_quorum => {
                    if let Some((member, op)) = pending.get(call) {
                        let sentence = format!(
                            "call {call} ({}) succeeded at the former member n{member}, although the former members had no quorum",
                            describe_op(op)
                        );
                        return Err(violation(&sentence, vec![*call].into()));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Rewrites the history's events so that they describe only the raft log that survived `--force-new-cluster`.
    ///
    /// Events are copied unchanged until a member applies an entry that is missing from the surviving log, or whose
    /// revision the new cluster has changed. From that point on, the events that the old cluster's members recorded are dropped. Calls to the old cluster that return
    /// after that point get an unknown outcome, because their effects may be lost.
    fn recovered_events(
        &self,
        start: &ForceNewClusterRestart<'_>,
        shared_index: u64,
        former_calls: &BTreeSet<u64>,
    ) -> Vec<Event> {
        let shared_index = shared_index.min(start.last_index_with_kept_revision());
        let is_beyond =
            |event: &Event| reached_index(&event.what).is_some_and(|(_, at)| at > shared_index);
        let fork = self.before().iter().position(is_beyond);
        let fork = fork.unwrap_or(self.stopped_at);
        let (all, former) = (&self.history.events, self.former_members());
        let mut events = all[..fork].to_vec();
        // Copy the fault event to the point where the two logs diverge. It suspends the checker's time limits until the
        // new cluster has a leader, so they do not apply to the period whose entries are dropped.
        events.push(Event {
            at_us: all[fork].at_us,
            what: all[self.stopped_at].what.clone(),
        });
        for (position, Event { at_us, what }) in all.iter().enumerate().skip(fork) {
            let is_former = |member| position < start.position || former.contains(&member);
            let what = match what {
                HistoryEventKind::Return { call, .. } if former_calls.contains(call) => {
                    HistoryEventKind::Return {
                        call: *call,
                        outcome: Outcome::Unknown {
                            code: "Unavailable".into(),
                            message: "sent to the cluster that was given up".into(),
                        },
                    }
                }
                _ if reporting_member(what).is_some_and(is_former) => continue,
                _ => what.clone(),
            };
            let at_us = *at_us;
            events.push(Event { at_us, what });
        }
        events
    }
}

/// Returns `(member, new applied index)` if the event `what` says that a member applied a log entry or installed a
/// snapshot.
fn reached_index(what: &HistoryEventKind) -> Option<(u64, u64)> {
    match what {
        HistoryEventKind::Applied(applied) => Some((applied.member, applied.index)),
        HistoryEventKind::Installed(installed) => Some((installed.member, installed.index)),
        _ => None,
    }
}

/// Returns the member that the history event `what` is about, if the event reports a member's state or raft role.
/// Examples are an applied log entry, a served read and a leader election.
fn reporting_member(what: &HistoryEventKind) -> Option<u64> {
    match what {
        HistoryEventKind::Served { member, .. }
        | HistoryEventKind::Started { member, .. }
        | HistoryEventKind::Truncated { member, .. }
        | HistoryEventKind::SnapshotSent { member, .. }
        | HistoryEventKind::Compared { member, .. }
        | HistoryEventKind::Role { member, .. }
        | HistoryEventKind::AuditLog { member, .. }
        | HistoryEventKind::Probe { member, .. } => Some(*member),
        _ => reached_index(what).map(|(member, _)| member),
    }
}

fn violation(sentence: &str, subjects: Subjects) -> Verdict {
    Verdict::violation(Property::P25, sentence.to_owned())
        .citing_property()
        .about(subjects)
}
