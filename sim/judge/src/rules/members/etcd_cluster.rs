//! Checks the results of etcd's membership calls, and the members, alarms and status that its responses report.
//!
//! A history names machines, but etcd names IDs. A machine gets a new ID whenever it is added, which its clients can miss.
//! The rules that depend on an ID therefore apply only to machines that have always had the same.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::clocks::drift_bounds;
use crate::facts::etcd::{ClusterState, ReplayedLog, is_served_by_learner};
use crate::model::Refusal;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::model::inconclusive_errors::UNHEALTHY;
use crate::record::calls::Call;
use crate::record::operations::{is_about_members, is_membership_change};
use crate::record::{ClusterReport, Op, Outcome, ReportedStatus};
use crate::report::causes;
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use std::collections::BTreeSet;

const DEFAULT_QUOTA_BYTES: i64 = 2 << 30;

/// Time for which a member must have been connected to a peer to count it as healthy (etcd's `HealthInterval`).
const HEALTH_US: u128 = 5_000_000;

/// Share of the leader's log that a learner must have for its promotion, in percent.
const IN_SYNC_PERCENT: usize = 90;

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    for call in indexed.calls.values().filter(|it| is_about_members(it.op)) {
        let Some(is_explained) = ClusterCall { indexed, log, call }.is_rejection_explained() else {
            continue;
        };
        findings
            .coverage
            .count(Rule::Rejection, is_explained.is_some());
        if is_explained == Some(false) {
            let objection = "the members, their roles and their health do not explain that error";
            let cause = causes::WRONG_CLUSTER_RESPONSE.with("rejected");
            findings.add_call(cause, call, objection, &[]);
        }
    }
    let mut add = |call: &Call<'_>, detail, objection: Option<String>| {
        if let Some(objection) = objection {
            findings.add_call(
                causes::WRONG_CLUSTER_RESPONSE.with(detail),
                call,
                &objection,
                &[],
            );
        }
    };
    for call in indexed.calls.values() {
        add(
            call,
            "accepted",
            ClusterCall { indexed, log, call }.wrong_success(),
        );
    }
    for (call, cluster) in &indexed.timeline.cluster_reports {
        if let Some(call) = indexed.calls.get(call).filter(|it| it.reply().is_some()) {
            let checked = ClusterCall { indexed, log, call };
            if is_membership_change(call.op) || matches!(call.op, Op::MemberList { .. }) {
                add(call, "list", checked.wrong_members(cluster));
            } else if cluster.hash.is_none() {
                add(call, "alarms", checked.wrong_alarms(cluster));
            }
            for (field, objection) in cluster
                .status
                .iter()
                .flat_map(|it| checked.wrong_status(it))
            {
                add(call, field, objection);
            }
        }
    }
}

fn names<'m>(members: impl IntoIterator<Item = &'m u64>) -> String {
    let names = members.into_iter().map(|member| match member {
        0 => "an unknown ID".to_owned(),
        _ => format!("n{member}"),
    });
    format!("[{}]", Vec::from_iter(names).join(", "))
}

struct ClusterCall<'c, 'h, 'l> {
    indexed: &'c CallFacts<'h>,
    log: &'c ReplayedLog<'l>,
    call: &'c Call<'h>,
}

impl ClusterCall<'_, '_, '_> {
    /// Returns the interval from the event `from` to the response.
    fn since(&self, from: usize) -> HistoryEventInterval {
        HistoryEventInterval {
            from,
            to: self.call.ended,
        }
    }

    /// Returns the states that `member` can have had during the call.
    fn states_of(&self, member: u64) -> &[ClusterState] {
        let from = self.log.local_interval(self.call, member).from;
        self.log.states_during(self.since(from))
    }

    fn has_flag(&self, name: &str) -> bool {
        let etcd = self.indexed.history.header.etcd.as_ref();
        etcd.is_some_and(|etcd| etcd.has_flag(name))
    }

    fn has_constant_id(&self, machine: u64) -> bool {
        let ops = self.log.entries().filter_map(|(_, entry)| entry.op);
        let additions = ops.filter(|op| matches!(op, Op::MemberAdd { new, .. } if *new == machine));
        machine <= self.indexed.history.header.members && additions.count() == 1
    }

    /// Returns the term and the winner of each election before the response. A forced new cluster can repeat terms.
    fn elections(&self) -> impl Iterator<Item = (u64, u64)> {
        let (timeline, ended) = (self.indexed.timeline, self.call.ended);
        let forced = timeline.new_cluster().filter(|(event, _)| *event < ended);
        let events = forced.map_or(0, |(event, _)| event)..ended;
        let elections = (timeline.elections.iter()).filter(move |it| events.contains(&it.at.event));
        elections.map(|it| (it.term, it.member))
    }

    /// Returns the term and its leader, if the cluster has been stable for so long that the called member must know them.
    fn settled_leader(&self) -> Option<(u64, u64)> {
        let (stability, call) = (&self.log.stability, self.call);
        let is_voter = self
            .states_of(call.member)
            .iter()
            .all(|it| it.is_voter(call.member));
        let since_us = call.sent_us.saturating_sub(stability.response_us / 2);
        self.elections()
            .max()
            .filter(|_| is_voter && stability.had_to_serve(since_us, call))
    }

    fn wrong_success(&self) -> Option<String> {
        self.call.reply()?;
        let member = self.call.member;
        let is_learner = |state: &ClusterState| state.members.get(&member) == Some(&true);
        if !is_served_by_learner(self.call.op) && self.states_of(member).iter().all(is_learner) {
            return Some(format!("n{member} was a learner"));
        }
        if let Op::MoveLeader { to } = self.call.op {
            // After a fault, the member can learn of an election that is long over.
            let is_disturbed = self.log.stability.faults.overlaps(0, self.call.ended_us);
            let interval = self.since(if is_disturbed { 0 } else { self.call.sent });
            let has_led = self.log.members.leaders(interval).any(|it| it == *to);
            return (!has_led).then(|| format!("n{to} did not become the leader"));
        }
        let index =
            (self.log.index_of(self.call)).filter(|_| is_membership_change(self.call.op))?;
        let entry = self.log.entry(index);
        match (self.call.op, entry.refusal) {
            (_, Some(Refusal::TooManyLearners))
                if self.has_flag("max-learners") || self.has_flag("experimental-max-learners") =>
            {
                None
            }
            (_, Some(refusal)) => Some(format!("`{}` was expected", refusal.text())),
            (Op::MemberRemove { old }, _) => {
                let was_member = self.log.states[index - 1].members.contains_key(old);
                (!was_member).then(|| format!("n{old} was not a member"))
            }
            (Op::MemberPromote { new }, _) => {
                let mut starts = self.log.members.starts(*new).iter();
                let has_started = starts.any(|(event, _)| *event < entry.event);
                (!has_started).then(|| {
                    format!("n{new} had not started, so it was not in sync with the leader")
                })
            }
            _ => None,
        }
    }

    /// Whether the client has certainly sent the current ID of `machine`. It learns IDs from the responses to MemberAdd.
    fn knows_id(&self, machine: u64) -> bool {
        let mut additions = (self.indexed.calls.values())
            .filter(|it| matches!(it.op, Op::MemberAdd { .. }) && it.sent < self.call.ended);
        self.has_constant_id(machine)
            || self.indexed.timeline.new_cluster().is_none()
                && additions.all(|it| it.interval().to < self.call.sent)
    }

    /// Returns the voters and learners that have been running for `length_us`, and the event at which that time began.
    /// Returns `None` unless the cluster has been stable since.
    fn running_for(&self, length_us: u64) -> Option<(BTreeSet<u64>, usize)> {
        let (stability, call) = (&self.log.stability, self.call);
        let since_us = (call.sent_us).checked_sub(length_us + stability.response_us / 2)?;
        let since = self.indexed.timeline.event_at(since_us);
        let state = self.states_of(call.member).last()?;
        let running = state.members.keys().copied().filter(|it| {
            self.log.members.applied_before(*it, since) > 0
                && stability.service.is_present(*it, since_us, call.ended_us)
        });
        // Nobody listens on a second URL, so a member that has one seems to fail at times.
        (stability.had_to_serve(since_us, call) && state.second_urls.0.is_empty())
            .then(|| (running.collect(), since))
    }

    /// Whether the voters that have been running for `length_us` are too few for the call. If `is_strict`, an addition needs
    /// all of them, as in some releases.
    fn lacks_voters(&self, length_us: u64, is_strict: bool) -> Option<bool> {
        let (running, _) = self.running_for(length_us)?;
        let state = self.states_of(self.call.member).last()?;
        let mut voters =
            BTreeSet::from_iter(state.members.keys().filter(|it| state.is_voter(**it)));
        match self.call.op {
            Op::MemberAdd { .. } if is_strict => {
                return Some(voters.iter().any(|it| !running.contains(it)));
            }
            Op::MemberAdd { learner: true, .. } => return Some(false),
            Op::MemberAdd { .. } if voters.len() == 1 => {}
            Op::MemberAdd { .. } => drop(voters.insert(&0)),
            Op::MemberPromote { new } => drop(voters.insert(new)),
            Op::MemberRemove { old } if self.knows_id(*old) => drop(voters.remove(old)),
            Op::MemberRemove { .. } => return None,
            _ => return Some(false),
        }
        Some(2 * voters.iter().filter(|it| running.contains(it)).count() <= voters.len())
    }

    fn may_lag(&self, learner: u64) -> Option<bool> {
        let (running, since) = self.running_for(0).filter(|_| self.knows_id(learner))?;
        // The leader counts its uncommitted entries too.
        let until_us = self
            .call
            .ended_us
            .saturating_add(self.log.stability.response_us / 2);
        let entries = self.log.entries().filter(|(_, it)| it.at_us <= until_us);
        let applied = self.log.members.applied_before(learner, since);
        Some(
            !running.contains(&learner)
                || applied.saturating_mul(100) <= IN_SYNC_PERCENT * entries.count(),
        )
    }

    /// Returns `None` unless the error of the call is about the members, and `Some(None)` if the history does not tell.
    fn is_rejection_explained(&self) -> Option<Option<bool>> {
        if matches!(self.call.outcome, Some(Outcome::Refused { message, .. }) if message == UNHEALTHY)
        {
            let (_, health_us) = drift_bounds(HEALTH_US, self.indexed.history.header.tokens);
            return Some(self.lacks_voters(health_us, true));
        }
        let error = self.call.error().filter(|it| it.is_about_members())?;
        // A follower forwards a promotion to the leader.
        let deciders = self
            .log
            .members
            .leaders(self.call.interval())
            .chain([self.call.member]);
        let mut states = deciders.flat_map(|member| self.states_of(member));
        let unless_unknown = |target: &u64, is_explained: bool| {
            (is_explained || self.knows_id(*target)).then_some(is_explained)
        };
        Some(match (self.call.op, error) {
            (Op::MemberAdd { new, .. }, Refusal::MemberKnown) => {
                Some(states.any(|it| it.members.contains_key(new)))
            }
            // etcd derives an ID from the URL and the second, and never reuses that of a removed member.
            (Op::MemberAdd { new, .. }, Refusal::MemberNotFound) => {
                let earlier = &self.log.states[..=*self.log.indices(self.call.interval()).end()];
                Some(earlier.iter().any(|it| it.members.contains_key(new)))
            }
            (Op::MemberUpdate { .. }, Refusal::MemberKnown) => {
                Some(states.any(|it| it.check(self.call.op) == Err(error)))
            }
            (Op::MemberAdd { learner, .. }, Refusal::TooManyLearners) => {
                Some(*learner && states.any(|it| it.members.values().any(|is_learner| *is_learner)))
            }
            (Op::MemberPromote { new }, Refusal::NotALearner) => {
                Some(states.any(|it| it.members.get(new) != Some(&true)))
            }
            (Op::MemberPromote { new }, Refusal::LearnerLags) => self.may_lag(*new),
            (
                Op::MemberRemove { old: target }
                | Op::MemberPromote { new: target }
                | Op::MemberUpdate { of: target, .. },
                Refusal::MemberNotFound,
            ) => unless_unknown(target, states.any(|it| !it.members.contains_key(target))),
            (Op::MoveLeader { to }, Refusal::BadTransferee) => {
                unless_unknown(to, states.any(|it| !it.is_voter(*to)))
            }
            (Op::MoveLeader { .. }, Refusal::NotLeader) => {
                (self.settled_leader()).map(|(_, leader)| leader != self.call.member)
            }
            (_, Refusal::NotEnoughStarted) => self.lacks_voters(0, false),
            (_, Refusal::NotLeader) => None,
            _ => Some(false),
        })
    }

    fn wrong_members(&self, report: &ClusterReport) -> Option<String> {
        let states = match self.log.index_of(self.call) {
            Some(index) => self
                .log
                .states_during(self.since(self.log.entry(index).event)),
            None if self.call.op.is_local() => self.states_of(self.call.member),
            None => self.log.states_during(self.call.interval()),
        };
        let lists = |state: &ClusterState| -> (Vec<u64>, Vec<u64>, Vec<(u64, u8)>) {
            let (voters, learners) = state.members.keys().partition(|it| state.is_voter(**it));
            (
                voters,
                learners,
                state.second_urls.0.clone().into_iter().collect(),
            )
        };
        let (listed, last) = (
            (
                report.voters.clone(),
                report.learners.clone(),
                report.second_urls.clone(),
            ),
            lists(states.last()?),
        );
        let has_names = |state: &ClusterState| {
            !matches!(self.call.op, Op::MemberList { .. })
                || (state.result_of(self.call.op).ok().zip(self.call.reply()))
                    .is_some_and(|(expected, actual)| expected.names == actual.names)
        };
        let is_right = states
            .iter()
            .any(|state| lists(state) == listed && has_names(state));
        (!is_right).then(|| {
            let [listed, last] = [listed, last].map(|(voters, learners, urls)| {
                let urls = urls
                    .iter()
                    .map(|(member, url)| format!(", n{member} with the second URL {url}"));
                format!(
                    "voters {} and learners {}{}",
                    names(&voters),
                    names(&learners),
                    String::from_iter(urls)
                )
            });
            format!("it listed {listed} instead of {last}")
        })
    }

    fn wrong_alarms(&self, report: &ClusterReport) -> Option<String> {
        if !report.other_alarms.is_empty() {
            return Some(format!(
                "it listed an alarm other than NOSPACE for {}",
                names(&report.other_alarms)
            ));
        }
        // The entry of a client's alarm has the request of its call instead.
        let mut entries = self.log.entries().filter_map(|(_, entry)| entry.op);
        if report.no_space.contains(&0) && entries.any(|op| *op == Op::AlarmRaise { of: 0 }) {
            return Some("a member raised an alarm for an ID that no member has had".to_owned());
        }
        let states = match self.call.op {
            Op::Status {} => self.states_of(self.call.member),
            _ => self.log.states_during(self.call.interval()),
        };
        let expected = |state: &ClusterState| match self.call.op {
            Op::AlarmRaise { of } => BTreeSet::from([*of]),
            Op::AlarmDisarm { of } => state.alarms.get(of).copied().into_iter().collect(),
            _ => state.alarms.clone(),
        };
        let mut raised = self.log.states.iter().flat_map(|state| &state.alarms);
        let are_ids_known = raised.all(|it| self.has_constant_id(*it));
        let (listed, last) = (&report.no_space, expected(states.last()?));
        let is_right = states.iter().any(|state| {
            let wrong = &expected(state) ^ listed;
            !wrong
                .iter()
                .any(|it| are_ids_known || self.has_constant_id(*it))
        });
        (!is_right).then(|| {
            format!(
                "it listed alarms for {} instead of {}",
                names(listed),
                names(&last)
            )
        })
    }

    /// Returns each field's name in a signature, and an objection if its value is wrong.
    fn wrong_status(&self, status: &ReportedStatus) -> [(&'static str, Option<String>); 7] {
        let ReportedStatus {
            term,
            committed,
            is_learner,
            size_bytes,
            used_bytes,
            ..
        } = *status;
        let (member, settled) = (self.call.member, self.settled_leader());
        let is_same =
            |reported, actual| reported == actual || reported == 0 && !self.has_constant_id(actual);
        let is_leader_right = match (status.leader, settled) {
            (None, _) => settled.is_none(),
            (Some(reported), Some((_, leader))) => is_same(reported, leader),
            (Some(reported), None) => self.elections().any(|(_, it)| is_same(reported, it)),
        };
        let indices = self.log.indices(self.log.local_interval(self.call, member));
        let is_index_right = usize::try_from(committed).is_ok_and(|it| indices.contains(&it));
        let mut roles = self
            .states_of(member)
            .iter()
            .map(|it| it.members.get(&member));
        let quota = status.planned_quota_bytes.unwrap_or(DEFAULT_QUOTA_BYTES);
        let reported_quota = status.quota_bytes.unwrap_or(quota);
        let leader = status
            .leader
            .map_or("no leader".to_owned(), |it| format!("the leader n{it}"));
        let is_size_right = settled.is_none() || (1..=size_bytes).contains(&used_bytes);
        let is_quota_right = reported_quota == quota || self.has_flag("quota-backend-bytes");
        #[rustfmt::skip]
        let fields = [
            ("id", is_same(status.member, member), "the ID of another member".to_owned()),
            ("leader", is_leader_right, leader),
            ("term", settled.is_none_or(|(it, _)| it == term), format!("the term {term}")),
            ("index", settled.is_none() || is_index_right, format!("the commit index {committed}")),
            ("learner", roles.any(|it| it.is_none_or(|it| *it == is_learner)), format!("`isLearner: {is_learner}`")),
            ("size", is_size_right, format!("{used_bytes} of {size_bytes} bytes in use")),
            ("quota", is_quota_right, format!("a quota of {reported_quota} bytes")),
        ];
        fields.map(|(name, is_right, value)| {
            (
                name,
                (!is_right).then(|| format!("it wrongly reported {value}")),
            )
        })
    }
}
