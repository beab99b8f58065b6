//! Checks a history in which a member forced a new cluster (property P25).
//!
//! Such a history has two logs: the new cluster continues the survivor's log, which may be shorter than the former
//! cluster's, or end in entries that were never committed. The other checks need a single log, so this module derives
//! one history for each cluster. It also checks the step between them: the new log holds every entry that the survivor
//! had applied, and no token of the former cluster is valid in the new one.

use crate::record::{
    Applied, Event, FORCE_NEW_CLUSTER_FAULT, FORCE_NEW_CLUSTER_KIND, History, Op, Outcome, Signed,
    What,
};
use crate::v2;
use crate::verdict::{Verdict, VerdictKind};
use crate::words::{describe_op, seconds};
use std::collections::{BTreeMap, BTreeSet};

const PROPERTY: &str = "P25";

/// A history, and the point in it at which the former cluster was stopped.
pub(crate) struct ForcedRecovery<'h> {
    history: &'h History,
    /// Position of the fault event.
    stopped_at: usize,
    /// Number of the member that forced the new cluster.
    survivor: u64,
}

/// The start of the survivor at which the new cluster became durable. A crash may have interrupted earlier starts.
struct SuccessfulStart<'h> {
    /// Position of the `Started` event.
    position: usize,
    /// Applied index that the survivor found on its disk.
    stored_index: u64,
    /// The entries after that index which the survivor found in its log.
    entries: Vec<&'h Applied>,
    /// The first entry of the new cluster.
    first_entry: &'h Applied,
}

impl<'h> ForcedRecovery<'h> {
    /// Returns `None` if no member of `history` was made to force a new cluster.
    pub(crate) fn find(history: &'h History) -> Option<ForcedRecovery<'h>> {
        let mut events = history.events.iter().enumerate();
        events.find_map(|(stopped_at, event)| {
            let What::Fault { what } = &event.what else {
                return None;
            };
            Some(ForcedRecovery {
                history,
                stopped_at,
                survivor: what.strip_prefix(FORCE_NEW_CLUSTER_FAULT)?.parse().ok()?,
            })
        })
    }

    fn before(&self) -> &'h [Event] {
        &self.history.events[..self.stopped_at]
    }

    /// Returns the history of the former cluster, or `None` if no client had called it.
    pub(crate) fn former_history(&self) -> Option<History> {
        let is_call = |event: &Event| matches!(event.what, What::Invoke { .. });
        self.before().iter().any(is_call).then(|| History {
            header: self.history.header.clone(),
            events: self.before().to_vec(),
        })
    }

    /// Returns the history of the new cluster, from the beginning of its log.
    ///
    /// # Errors
    /// Returns a violation of P25, or `Undecided` if the new cluster cannot be checked.
    pub(crate) fn recovered_history(&self) -> Result<History, Verdict> {
        if v2::split(self.history).is_some() {
            return Err(undecided(
                "v2 calls cannot be checked across a forced new cluster".to_owned(),
            ));
        }
        let survivor = self.survivor;
        let start = self.successful_start().ok_or_else(|| {
            undecided(format!(
                "the history ends before n{survivor} has forced a new cluster"
            ))
        })?;
        let shared_index = self.last_shared_index(&start);
        let former_calls = self.former_calls(&start);
        self.check_nothing_lost(shared_index)?;
        self.check_tokens_rejected(&start, &former_calls)?;
        self.check_auth_revision(&start)?;
        Ok(History {
            header: self.history.header.clone(),
            events: self.recovered_events(&start, shared_index, &former_calls),
        })
    }

    fn successful_start(&self) -> Option<SuccessfulStart<'h>> {
        let (mut started, mut entries) = (None, Vec::new());
        let mut attempt: Option<SuccessfulStart<'h>> = None;
        let events = self.history.events.iter().enumerate();
        for (position, event) in events.skip(self.stopped_at) {
            match &event.what {
                What::Started { member, index } if *member == self.survivor => {
                    // An attempt has succeeded if the member then starts from its result.
                    let last = attempt.take();
                    if let Some(last) = last.filter(|last| *index >= last.first_entry.index) {
                        return Some(last);
                    }
                    (started, entries) = (Some((position, *index)), Vec::new());
                }
                What::Applied(applied) if applied.member != self.survivor => {}
                What::Applied(applied) if applied.kind == FORCE_NEW_CLUSTER_KIND => {
                    let (position, stored_index) = started?;
                    attempt = Some(SuccessfulStart {
                        position,
                        stored_index,
                        entries: std::mem::take(&mut entries),
                        first_entry: applied,
                    });
                }
                What::Applied(applied) => entries.push(&**applied),
                _ => {}
            }
        }
        None
    }

    /// Returns the entries that members of the former cluster applied.
    fn former_entries(&self) -> impl Iterator<Item = &'h Applied> {
        self.before().iter().filter_map(|event| match &event.what {
            What::Applied(applied) => Some(&**applied),
            _ => None,
        })
    }

    /// Returns the last index up to which the new log consists of entries that the former cluster applied.
    fn last_shared_index(&self, start: &SuccessfulStart<'_>) -> u64 {
        let former = self.former_entries().map(|entry| (entry.index, entry.term));
        let former: BTreeMap<u64, u64> = former.collect();
        let entries = start.entries.iter();
        let shared = entries.take_while(|entry| former.get(&entry.index) == Some(&entry.term));
        shared.last().map_or(start.stored_index, |last| last.index)
    }

    /// Returns the members that the recovery left behind.
    fn former_members(&self) -> BTreeSet<u64> {
        let started = self.before().iter().filter_map(|event| match event.what {
            What::Started { member, .. } => Some(member),
            _ => None,
        });
        started.filter(|member| *member != self.survivor).collect()
    }

    /// Returns the calls that were sent before the new cluster existed, or to a member that it left behind.
    fn former_calls(&self, start: &SuccessfulStart<'_>) -> BTreeSet<u64> {
        let former = self.former_members();
        let events = self.history.events.iter().enumerate();
        let calls = events.filter_map(|(position, event)| match &event.what {
            What::Invoke { call, member, .. } => {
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
        Err(violation(&sentence, Vec::new()))
    }

    /// Checks that no call for keys succeeds in the new cluster with a token of the former one. The check ends when
    /// auth is disabled, because a token is then ignored. The reference model covers the remaining calls.
    fn check_tokens_rejected(
        &self,
        start: &SuccessfulStart<'_>,
        former_calls: &BTreeSet<u64>,
    ) -> Result<(), Verdict> {
        let former = self.former_members();
        // A call that was sent early may still have been handled by the new cluster.
        let mut former_tokens = former_calls.clone();
        for event in &self.history.events {
            // The cluster neither issues nor revokes an identity provider's tokens.
            if let What::Signed(signed) = &event.what
                && signed.revision == Signed::NO_REVISION
            {
                former_tokens.remove(&signed.call);
            }
        }
        let mut pending = BTreeMap::new();
        for event in &self.history.events[start.position..] {
            match &event.what {
                What::Applied(applied) if applied.index < start.first_entry.index => {}
                What::Applied(applied) if former.contains(&applied.member) => {}
                What::Applied(applied) if !applied.auth_enabled => break,
                What::Proposed { member, call, .. } | What::Served { member, call, .. }
                    if !former.contains(member) =>
                {
                    former_tokens.remove(call);
                }
                What::Invoke {
                    call,
                    token: Some(login),
                    op,
                    ..
                } if former_tokens.contains(login) && !former_calls.contains(call) => {
                    pending.insert(*call, (*login, &**op));
                }
                What::Return {
                    call,
                    outcome: Outcome::Ok(_),
                } => {
                    if let Some((login, op)) = pending.get(call).filter(|(_, op)| uses_keys(op)) {
                        let sentence = format!(
                            "call {call} ({}) was allowed in the new cluster that n{} forced, but its token came from \
                             call {login} to the former cluster",
                            describe_op(op),
                            self.survivor
                        );
                        return Err(violation(&sentence, vec![*call, *login]));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that the new cluster reuses no auth revision, because a JWT is bound to nothing else.
    fn check_auth_revision(&self, start: &SuccessfulStart<'_>) -> Result<(), Verdict> {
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
        Err(violation(&sentence, Vec::new()))
    }

    /// Returns the events as the new cluster knows them.
    ///
    /// They are unchanged until a member applies an entry that the new log lacks. After that, the reports of the former
    /// cluster's members are left out, and the calls to it have an unknown outcome, because their effects may be lost.
    fn recovered_events(
        &self,
        start: &SuccessfulStart<'_>,
        shared_index: u64,
        former_calls: &BTreeSet<u64>,
    ) -> Vec<Event> {
        let is_beyond =
            |event: &Event| reached_index(&event.what).is_some_and(|(_, at)| at > shared_index);
        let fork = self.before().iter().position(is_beyond);
        let fork = fork.unwrap_or(self.stopped_at);
        let (all, former) = (&self.history.events, self.former_members());
        let mut events = all[..fork].to_vec();
        // The fault begins at the fork, so that no time limit applies to the period whose entries are left out.
        events.push(Event {
            at_us: all[fork].at_us,
            what: all[self.stopped_at].what.clone(),
        });
        for (position, Event { at_us, what }) in all.iter().enumerate().skip(fork) {
            let is_former = |member| position < start.position || former.contains(&member);
            let what = match what {
                What::Return { call, .. } if former_calls.contains(call) => What::Return {
                    call: *call,
                    outcome: Outcome::Unknown {
                        code: "Unavailable".into(),
                        message: "sent to the cluster that was given up".into(),
                    },
                },
                _ if reporting_member(what).is_some_and(is_former) => continue,
                _ => what.clone(),
            };
            let at_us = *at_us;
            events.push(Event { at_us, what });
        }
        events
    }
}

/// Returns the member and its new applied index, if `what` advances one.
fn reached_index(what: &What) -> Option<(u64, u64)> {
    match what {
        What::Applied(applied) => Some((applied.member, applied.index)),
        What::Installed(installed) => Some((installed.member, installed.index)),
        _ => None,
    }
}

/// Returns the member whose state or role `what` reports.
fn reporting_member(what: &What) -> Option<u64> {
    match what {
        What::Served { member, .. }
        | What::Started { member, .. }
        | What::Truncated { member, .. }
        | What::SnapshotSent { member, .. }
        | What::Compared { member, .. }
        | What::Role { member, .. }
        | What::Probe { member, .. } => Some(*member),
        _ => reached_index(what).map(|(member, _)| member),
    }
}

fn uses_keys(op: &Op) -> bool {
    matches!(
        op,
        Op::Put { .. }
            | Op::PutWith { .. }
            | Op::Get { .. }
            | Op::GetWith { .. }
            | Op::Delete { .. }
            | Op::Txn { .. }
    )
}

fn violation(sentence: &str, calls: Vec<u64>) -> Verdict {
    Verdict::violation(PROPERTY, format!("{sentence} [{PROPERTY}]"), calls)
}

fn undecided(sentence: String) -> Verdict {
    Verdict {
        kind: VerdictKind::Undecided,
        property: Some("history".to_owned()),
        sentence,
        ..Verdict::ok()
    }
}
