//! The deadlines of Gatehouse. Every rule about time asks here when something is due.
//!
//! A margin comes from the history's [`TimeLimits`]. It starts again after each disturbance that can affect the action,
//! and pauses while the simulator delays a member.

use crate::facts::clocks::drift_bounds;
use crate::facts::disturbances::{Disturbance, Disturbances, Periods, Reach};
use crate::facts::timeline::Timeline;
use crate::record::calls::{Call, planned_name};
use crate::record::{AnnotationKind, History, HistoryEventKind, TimeLimits};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Time in which a member works off the backlog of a fault, as a multiple of the fault's duration.
const BACKLOG_FACTOR: u64 = 4;

#[derive(Clone, Copy, PartialEq)]
enum Action {
    Commit,
    Response(u64),
    Delivery(u64),
}

/// The deadline of one kind of action.
#[derive(Debug, Default)]
pub(crate) struct Deadline {
    pub(crate) unstable: Periods,
    delays: Periods,
    pub(crate) margin_us: u64,
}

impl Deadline {
    fn never() -> Deadline {
        Deadline {
            unstable: Periods::from_iter([(0, u64::MAX)]),
            ..Deadline::default()
        }
    }

    /// Returns the time by which an action that began at `from_us` must have finished, or `u64::MAX` if the
    /// disturbances never end. It can lie beyond the end of the history.
    pub(crate) fn due(&self, from_us: u64) -> u64 {
        self.due_after(from_us, 0)
    }

    /// Like [`Deadline::due`], for an action that waits for a timer of `wait_us`, which a disturbance can restart.
    pub(crate) fn due_after(&self, from_us: u64, wait_us: u64) -> u64 {
        let length_us = wait_us.saturating_add(self.margin_us);
        (self.unstable).first_gap(from_us, |start_us| self.delays.skip(start_us, length_us))
    }

    /// Returns the end of the delay that lasts at `at_us`, if there is one.
    pub(crate) fn resumed(&self, at_us: u64) -> u64 {
        self.delays.skip(at_us, 0)
    }

    /// Whether nothing disturbed the action from `from_us` to `to_us`.
    pub(crate) fn is_calm(&self, from_us: u64, to_us: u64) -> bool {
        !self.unstable.overlaps(from_us, to_us)
    }
}

#[derive(Debug)]
pub(crate) struct Deadlines {
    /// For an entry that the leader proposes by itself.
    pub(crate) commit: Deadline,
    /// The deadlines for responses and for deliveries, by member.
    members: BTreeMap<u64, [Deadline; 2]>,
    /// The deadlines for the calls over a link that had a fault, by client and member.
    by_client: BTreeMap<String, BTreeMap<u64, Arc<Deadlines>>>,
    /// The delays that can hold up a renewal, by member.
    renewal_delays: BTreeMap<u64, Periods>,
    renewal_us: u64,
    /// For a member that has never started.
    never: Deadline,
    /// The periods in which any injected fault was active.
    faults: Periods,
    absences: Vec<Disturbance>,
    /// `docs/design.md`: after a leader change, expiry waits for "up to three" election timeouts.
    pub(crate) token_grace_us: u64,
    /// The large deletions, during which leases do not expire.
    pub(crate) deletions: Periods,
    /// Time of the history's last event.
    pub(crate) end_us: u64,
}

impl Deadlines {
    pub(crate) fn of(timeline: &Timeline<'_>) -> Deadlines {
        let (found, progress) = (Disturbances::of(timeline), Progress::of(timeline));
        let mut deadlines = Deadlines::with(timeline, &found, &progress);
        // One fault can affect many links in the same way.
        let mut by_periods = BTreeMap::new();
        for ((client, member), own) in &found.by_client {
            let periods = Vec::from_iter(own.iter().map(|it| it.period));
            let shared = by_periods.entry(periods).or_insert_with(|| {
                let mut found = found.clone();
                found.all.extend(own);
                Arc::new(Deadlines::with(timeline, &found, &progress))
            });
            let by_member = deadlines.by_client.entry(client.clone()).or_default();
            by_member.insert(*member, Arc::clone(shared));
        }
        deadlines
    }

    fn with(timeline: &Timeline<'_>, found: &Disturbances, progress: &Progress) -> Deadlines {
        let history = timeline.history;
        let Some(limits) = history.header.limits else {
            return Deadlines::without_limits(timeline, found, progress);
        };
        let micros = |ms: u64| drift_bounds(u128::from(ms) * 1_000, history.header.tokens).1;
        let recovered = |member: Option<u64>, (from_us, to_us): (u64, u64), is_injected: bool| {
            // A restart or an election is a disturbance of its own. Without one, a short fault leaves only a backlog.
            let backlog_us = to_us
                .saturating_sub(from_us)
                .saturating_mul(BACKLOG_FACTOR)
                .saturating_add(micros(limits.commit_ms));
            let limit_us =
                micros(limits.recovery_ms).min(if is_injected { backlog_us } else { u64::MAX });
            (
                from_us,
                progress
                    .recovered(member, to_us)
                    .min(to_us.saturating_add(limit_us)),
            )
        };
        let own = |member: Option<u64>| found.all.iter().filter(move |it| it.member == member);
        let impaired = |member| {
            own(Some(member)).map(move |it| recovered(Some(member), it.period, it.is_injected))
        };
        let blocked =
            found.without_quorum(|member| own(Some(member)).map(|it| it.period).collect());
        let recovering = found.without_quorum(|member| impaired(member).collect());
        let shared = |member| {
            let all = own(None)
                .map(|it| (it.period, it.is_injected))
                .chain(blocked.iter().map(|it| (it, true)));
            all.map(move |(period, is_injected)| recovered(member, period, is_injected))
                .chain(recovering.iter())
        };
        let deadline = |unstable, action, margin_ms| Deadline {
            unstable,
            delays: delays(history, found, limits, action),
            margin_us: micros(margin_ms),
        };
        let members = progress.by_member.keys().map(|&member| {
            let local = own(None)
                .chain(own(Some(member)))
                .filter(|it| it.reach != Reach::Replication);
            let local = local.map(|it| {
                (
                    it.period.0,
                    it.period.1.saturating_add(micros(limits.delivery_ms)),
                )
            });
            let response = shared(Some(member))
                .chain(impaired(member))
                .chain(local.clone());
            let response = deadline(
                response.collect(),
                Action::Response(member),
                limits.response_ms,
            );
            let delivery = deadline(
                local.collect(),
                Action::Delivery(member),
                limits.delivery_ms,
            );
            (member, [response, delivery])
        });
        let faults = found.all.iter().filter(|it| it.is_injected);
        let absences = found.all.iter().filter(|it| it.reach == Reach::Absence);
        Deadlines {
            commit: deadline(shared(None).collect(), Action::Commit, limits.commit_ms),
            members: members.collect(),
            renewal_delays: renewal_delays(history, found, progress),
            by_client: BTreeMap::new(),
            renewal_us: limits.renewal_ms.saturating_mul(1_000),
            never: Deadline::never(),
            absences: absences.copied().collect(),
            token_grace_us: micros(limits.election_ms.saturating_mul(3)),
            deletions: found.deletions.iter().copied().collect(),
            faults: faults.map(|it| it.period).collect(),
            end_us: timeline.end().at_us,
        }
    }

    /// The simulator that recorded no limits blocked links for longer than their faults, so every disturbance counts
    /// for every member.
    fn without_limits(
        timeline: &Timeline<'_>,
        found: &Disturbances,
        progress: &Progress,
    ) -> Deadlines {
        let margin_us = TimeLimits::default().response_ms * 1_000;
        let deadline = |member: Option<u64>, recovery_us: u64| {
            let all = found
                .all
                .iter()
                .filter(|it| it.reach != Reach::Absence || it.member == member);
            Deadline {
                unstable: all
                    .map(|it| (it.period.0, it.period.1.saturating_add(recovery_us)))
                    .collect(),
                delays: found.deletions.iter().copied().collect(),
                margin_us,
            }
        };
        let members = progress.by_member.keys();
        Deadlines {
            commit: deadline(None, 0),
            members: members
                .map(|it| {
                    (
                        *it,
                        [0, margin_us].map(|recovery_us| deadline(Some(*it), recovery_us)),
                    )
                })
                .collect(),
            never: Deadline::never(),
            renewal_delays: BTreeMap::new(),
            by_client: BTreeMap::new(),
            renewal_us: TimeLimits::default().renewal_ms * 1_000,
            faults: Periods::default(),
            absences: Vec::new(),
            token_grace_us: 0,
            deletions: Periods::default(),
            end_us: timeline.end().at_us,
        }
    }

    fn of_client(&self, call: &Call<'_>) -> &Deadlines {
        let by_member = self.by_client.get(planned_name(call.client));
        by_member
            .and_then(|it| it.get(&call.member))
            .map_or(self, |it| it)
    }

    /// Returns the deadline of a call whose token may be overdue. `docs/design.md`: it "waits for the token's expiry or
    /// for a report".
    pub(crate) fn idle_token_due(&self, call: &Call<'_>) -> u64 {
        let response = self.response_to(call);
        response.due_after(
            response.unstable.last_until(call.sent_us),
            self.token_grace_us,
        )
    }

    /// Whether any fault was active from the start of `call` to `to_us`, or its member was not part of the running cluster.
    pub(crate) fn has_fault(&self, call: &Call<'_>, to_us: u64) -> bool {
        let mut absences = self
            .absences
            .iter()
            .filter(|it| it.member == Some(call.member));
        self.of_client(call).faults.overlaps(call.sent_us, to_us)
            || !self.members.contains_key(&call.member)
            || absences.any(|it| it.period.0 <= to_us && call.sent_us <= it.period.1)
    }

    /// Like [`Deadlines::response`], for the member of `call` and its link to the client.
    pub(crate) fn response_to(&self, call: &Call<'_>) -> &Deadline {
        self.of_client(call).response(call.member)
    }

    /// Like [`Deadlines::delivery`], for the member of `call` and its link to the client.
    pub(crate) fn delivery_to(&self, call: &Call<'_>) -> &Deadline {
        self.of_client(call).delivery(call.member)
    }

    /// Returns the deadline for an action of `member` that needs a quorum.
    pub(crate) fn response(&self, member: u64) -> &Deadline {
        self.members.get(&member).map_or(&self.never, |it| &it[0])
    }

    /// Returns the time from which a renewal that was sent to `member` at `sent_us` must keep its lease from expiring.
    pub(crate) fn renewal_due(&self, member: u64, sent_us: u64) -> u64 {
        match self.renewal_delays.get(&member) {
            Some(delays) => delays.skip(sent_us, self.renewal_us),
            None => sent_us.saturating_add(self.renewal_us),
        }
    }

    /// Returns the deadline for an action that needs only `member`.
    pub(crate) fn delivery(&self, member: u64) -> &Deadline {
        self.members.get(&member).map_or(&self.never, |it| &it[1])
    }
}

/// Returns the periods of the simulator's delays that can affect `action`.
fn injected(history: &History, action: Action) -> impl Iterator<Item = (u64, u64)> {
    let injected = history
        .annotations()
        .filter(move |it| match (it.kind, action) {
            (_, Action::Delivery(member)) if member != it.member => false,
            (
                AnnotationKind::ScheduledDelay
                | AnnotationKind::RandomMemberDelay
                | AnnotationKind::Hold
                | AnnotationKind::MessageHold,
                _,
            ) => true,
            (AnnotationKind::RandomDelay, Action::Response(member) | Action::Delivery(member)) => {
                member == it.member
            }
            _ => false,
        });
    injected.map(|it| (it.from_us, it.until_us))
}

/// Returns the delays of each member's renewals. A large deletion is none, because the expiry must wait for it too.
fn renewal_delays(
    history: &History,
    found: &Disturbances,
    progress: &Progress,
) -> BTreeMap<u64, Periods> {
    let deletions = Periods::from_iter(found.deletions.iter().copied());
    let of_member = |member: &u64| {
        let all = injected(history, Action::Response(*member));
        (
            *member,
            all.filter(|(from_us, to_us)| !deletions.overlaps(*from_us, *to_us))
                .collect(),
        )
    };
    progress.by_member.keys().map(of_member).collect()
}

/// Returns the periods of the injected delays and the large deletions that can affect `action`.
fn delays(history: &History, found: &Disturbances, limits: TimeLimits, action: Action) -> Periods {
    // `docs/running.md`: "a lease that becomes due during the deletion expires no earlier than one election timeout
    // after it".
    let grace_us = limits.election_ms.saturating_mul(1_000) * u64::from(action == Action::Commit);
    let deletions = found
        .deletions
        .iter()
        .map(|(from_us, to_us)| (*from_us, to_us.saturating_add(grace_us)));
    injected(history, action).chain(deletions).collect()
}

/// The signs of recovery. A member has recovered from a disturbance once it has applied an entry that was committed
/// afterwards, or has served a linearizable read that was sent afterwards.
#[derive(Default)]
struct Progress {
    commits_us: BTreeSet<u64>,
    /// The times of a member's signs, by the time of the commit or the request.
    by_member: BTreeMap<u64, BTreeMap<u64, u64>>,
}

impl Progress {
    fn of(timeline: &Timeline<'_>) -> Progress {
        let (mut progress, mut commits_us) = (Progress::default(), BTreeMap::new());
        for event in &timeline.history.events {
            if let HistoryEventKind::Started { member, .. } = event.what {
                progress.by_member.entry(member).or_default();
            } else if let HistoryEventKind::Applied(entry) = &event.what {
                let committed_us = *commits_us
                    .entry((entry.term, entry.index))
                    .or_insert(event.at_us);
                progress.commits_us.insert(committed_us);
                progress.add(entry.member, committed_us, event.at_us);
            }
        }
        let reads = timeline
            .calls_in_order()
            .filter(|call| call.op.is_get() && !call.op.is_local());
        for read in reads.filter(|call| call.reply().is_some()) {
            progress.add(read.member, read.sent_us, read.ended_us);
        }
        progress
    }

    fn add(&mut self, member: u64, from_us: u64, at_us: u64) {
        self.by_member
            .entry(member)
            .or_default()
            .entry(from_us)
            .or_insert(at_us);
    }

    /// Returns when `member`, or else the cluster, had recovered from a disturbance that ended at `at_us`.
    fn recovered(&self, member: Option<u64>, at_us: u64) -> u64 {
        let sign_us = match member {
            Some(member) => self
                .by_member
                .get(&member)
                .and_then(|it| Some(it.range(at_us..).next()?.1)),
            None => self.commits_us.range(at_us..).next(),
        };
        sign_us.copied().unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Event, Header};

    /// Returns the deadlines of three members, led by n1, with margins of 100 ms and a recovery of 500 ms. The `faults`
    /// begin at 10 s and are healed at 11 s.
    fn deadlines(faults: &str) -> Deadlines {
        let mut events = Vec::new();
        let mut push = |at_us, what| events.push(Event { at_us, what });
        for member in 1..=3 {
            push(0, HistoryEventKind::Started { member, index: 0 });
        }
        push(
            0,
            HistoryEventKind::Role {
                member: 1,
                term: 1,
                leader: true,
            },
        );
        for what in faults.split("; ").map(Box::from) {
            push(10_000_000, HistoryEventKind::Fault { what });
        }
        push(11_000_000, HistoryEventKind::Healed);
        let mut header = Header::new("example", 3);
        let limits = header.limits.insert(TimeLimits::default());
        (
            limits.commit_ms,
            limits.response_ms,
            limits.delivery_ms,
            limits.recovery_ms,
        ) = (100, 100, 100, 500);
        Deadlines::of(&Timeline::of(&History { header, events }))
    }

    #[test]
    fn fault_suspends_only_the_deadlines_that_it_can_affect() {
        // Whether a commit, a response of n2 and a delivery by n2 are suspended.
        for (faults, expected) in [
            ("clock of n2 is 1 ms ahead", [false, false, false]),
            ("kill n3", [false, false, false]),
            ("cut n1 -> n3", [false, false, false]),
            ("cut n2 <-> n1+n3", [false, true, false]),
            ("cut \"n 1\" <-> n1+n2+n3", [false, false, false]),
            ("cut \"app\"+n1 -> n2+n3", [true, true, false]),
            ("pause n2", [false, true, true]),
            ("pause n1", [true, true, false]),
            ("cut n1 <-> n2+n3", [true, true, false]),
            ("kill n3; cut n1 -> n2", [true, true, false]),
            ("lose 0.5 of all messages", [true, true, true]),
        ] {
            let all = deadlines(faults);
            let all = [&all.commit, all.response(2), all.delivery(2)];
            assert_eq!(
                all.map(|it| it.due(9_990_000) > 11_000_000),
                expected,
                "{faults}"
            );
            assert_eq!(
                all.map(|it| !it.is_calm(10_900_000, 11_100_000)),
                expected,
                "{faults}"
            );
            assert_eq!(
                all.map(|it| it.due(12_100_000) / 1_000),
                [12_200; 3],
                "{faults}"
            );
        }
    }

    #[test]
    fn fault_of_a_client_suspends_only_the_deadlines_of_its_links() {
        let all = deadlines("cut \"a>\"+\"b\"+n1 <-> \"c\"+n2");
        let links = all
            .by_client
            .iter()
            .map(|(client, it)| (client.as_str(), Vec::from_iter(it.keys().copied())));
        assert_eq!(
            Vec::from_iter(links),
            [("a>", vec![2]), ("b", vec![2]), ("c", vec![1])]
        );
        assert!(
            !all.by_client["b"][&2]
                .delivery(2)
                .is_calm(10_500_000, 10_500_000)
        );
    }

    #[test]
    fn recovery_of_an_idle_cluster_is_limited_and_short_after_a_short_fault() {
        for (faults, due_ms) in [("pause n1", 11_600), ("pause n1; resume n1", 10_200)] {
            assert_eq!(
                deadlines(faults).commit.due(9_990_000) / 1_000,
                due_ms,
                "{faults}"
            );
        }
    }

    #[test]
    fn delay_extends_a_margin_and_disturbance_restarts_it() {
        let deadline = Deadline {
            unstable: Periods::from_iter([(100, 200)]),
            delays: Periods::from_iter([(20, 25), (22, 30), (85, 95)]),
            margin_us: 10,
        };
        let starts = [0, 15, 28, 79, 80, 150];
        assert_eq!(
            starts.map(|at| deadline.due(at)),
            [10, 35, 40, 99, 210, 210]
        );
    }
}
