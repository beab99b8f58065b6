//! Draws what operators do: changes of the leader and the members, and the recovery from a full store.

use super::Generator;
use super::calls::{Call, Sender};
use super::kinds::Topic;
use super::model::ROOT;
use crate::fuzz::ops::{plain_delete, plain_put};
use crate::fuzz::steps::repeated;
use crate::fuzz::target::{Feature, Target};
use crate::plan::{FaultKind, MemberSelector, PlanStep, RandomRange, RelativeRevision};
use gatehouse_judge::record::Op;

/// Time for which the members of etcd must have been connected before it accepts a change of its voters.
const CONNECTED_MS: u64 = 5_200;

/// Pause in which a member commits its database and finishes a compaction.
const COMMIT_MS: u64 = 300;

const FILLING_PUTS: u64 = 12;
const PUTS_PER_BURST: u64 = 4;

impl Generator {
    /// Returns the machine that a call such as MoveLeader names: usually a member that serves.
    pub(super) fn machine(&mut self) -> u64 {
        // A client of Gatehouse has no ID for a machine that was never added.
        let spare = (self.target != Target::Gatehouse).then(|| self.script.plan.cluster.machines());
        let other = self
            .model
            .learner
            .or(spare)
            .filter(|_| self.rng.chance(0.25));
        other.unwrap_or_else(|| self.member())
    }

    pub(super) fn leader_change(&mut self) -> Option<Call> {
        let mut others = self.serving();
        others.retain(|member| Some(*member) != self.model.leader);
        let to = *self.rng.pick(&others)?;
        let leader = self.model.leader.unwrap_or(to);
        self.call(
            PlanStep::plain(Op::MoveLeader { to }),
            ROOT,
            leader,
            Sender::Main,
        )
    }

    /// Returns a call that adds a learner which never starts, or that tries to promote or removes it.
    pub(super) fn learner_change(&mut self) -> Option<Op> {
        match self.model.learner {
            Some(new) if self.rng.chance(0.6) => Some(Op::MemberPromote { new }),
            Some(old) => Some(Op::MemberRemove { old }),
            None => {
                let new = self.next_spare()?;
                Some(Op::MemberAdd { new, learner: true })
            }
        }
    }

    /// Returns a spare machine, once the cluster is ready to accept it.
    fn next_spare(&mut self) -> Option<u64> {
        let new = self.model.last_added + 1;
        (new <= self.script.plan.cluster.machines()).then(|| {
            self.await_connections();
            new
        })
    }

    fn await_connections(&mut self) {
        let returns = self.absent.iter().map(|(_, until_ms)| *until_ms);
        let stable_ms = returns.filter(|ms| *ms < u64::MAX - 1).max().unwrap_or(0);
        let needs_time = self.target == Target::Etcd && self.model.voters.len() > 1;
        let ready_ms = stable_ms + if needs_time { CONNECTED_MS } else { 0 };
        self.mix.duration_ms += ready_ms
            .saturating_sub(self.script.now_ms)
            .min(CONNECTED_MS);
        self.script.pause_until(ready_ms);
    }

    /// Changes the members a few times. Only a restart shows whether they have stored each change.
    pub(super) fn reconfigure(&mut self) {
        if !self.target.has(Feature::Simulation) {
            return self.change_membership();
        }
        for _ in 0..self.rng.one_of(&[1, 1, 2, 3]) {
            self.change_membership();
        }
        if !self.mix.faults.is_empty() && self.rng.chance(0.6) {
            self.restart_members();
        }
    }

    /// Removes a voter, adds a member that starts, or does both.
    fn change_membership(&mut self) {
        let (serving, member) = (self.serving(), self.member());
        if serving.len()
            != self
                .model
                .voters
                .range(..=self.script.plan.cluster.members)
                .count()
            || !self.target.has(Feature::Simulation)
        {
            return;
        }
        let is_only_signer = serving.iter().all(|it| self.signer(*it) == member);
        if serving.len() > 2 && !is_only_signer && self.rng.chance(0.5) {
            self.await_connections();
            let leads = self.model.leader.is_none_or(|it| it == member);
            let mut racers = self.racers(&Topic::ALL, member);
            let others = Vec::from_iter(serving.into_iter().filter(|it| *it != member));
            let (at, op) = (self.rng.one_of(&others), Op::MemberRemove { old: member });
            let removal = self.call(PlanStep::plain(op), ROOT, at, Sender::Main);
            // Without stalls, only a slow link lets a member accept calls after its removal.
            let may_lag = !self.target.has(Feature::Stalls) && !self.mix.faults.is_empty();
            if may_lag && self.rng.clone().named("lag").chance(0.6) {
                self.race_behind_slow_link(&mut racers, removal, (others, member));
            } else {
                self.race_with_call(&mut racers, removal);
            }
            self.script
                .pause(u64::from(leads) * 2 * self.script.plan.cluster.election_ms);
            let may_wipe = self.target == Target::Etcd && !self.mix.forces && !self.has_lost_data();
            if may_wipe && self.model.learner.is_none() && self.rng.chance(0.5) {
                let (when, wiped) = (self.fault_time(0), MemberSelector::One(member));
                self.push_fault(FaultKind::DiskLoss { member: wiped }, when);
                // The main client does not rely on a machine that must first join again.
                self.absent.push((member, u64::MAX));
                return self.add_member(member);
            }
        }
        let new = self.model.learner.or_else(|| self.next_spare());
        if let Some(new) = new.filter(|new| !self.has_joined(*new)) {
            self.add_member(new);
        }
    }

    fn has_joined(&self, machine: u64) -> bool {
        let mut kinds = self.script.plan.faults.iter().map(|fault| &fault.kind);
        kinds.any(|it| matches!(it, FaultKind::Join { member } if *member == machine))
    }

    fn has_lost_data(&self) -> bool {
        let mut kinds = self.script.plan.faults.iter().map(|fault| &fault.kind);
        kinds.any(|it| {
            matches!(
                it,
                FaultKind::DiskLoss { .. } | FaultKind::ForceNewCluster { .. }
            )
        })
    }

    pub(super) fn force_new_cluster(&mut self) {
        // The main client must be able to go on at the survivor.
        if self.has_lost_data() || !self.absent.iter().all(|(_, ms)| *ms <= self.script.now_ms) {
            return;
        }
        self.sequence(&self.mix.topics.clone(), 2);
        self.sequence(&[Topic::Members], 2);
        let (survivor, at_ms) = (self.member(), self.rng.logarithmic(1, 511));
        let (when, member) = (self.fault_time(at_ms), MemberSelector::One(survivor));
        self.push_fault(FaultKind::ForceNewCluster { member }, when);
        (self.model.voters, self.model.learner) = ([survivor].into(), None);
        self.model.tokens.clear();
        self.model.leader = Some(survivor);
        self.script
            .pause(at_ms + 3 * self.script.plan.cluster.election_ms);
        self.inspect();
    }

    pub(super) fn rolling_restart(&mut self) {
        for member in self.serving() {
            let (when, member) = (self.fault_time(0), MemberSelector::One(member));
            self.push_fault(
                FaultKind::Restart {
                    member,
                    version: None,
                },
                when,
            );
            self.model.leader = None;
            self.script.pause(2 * self.script.plan.cluster.election_ms);
            let topic = self.topic();
            self.sequence(&[topic], 2);
        }
    }

    fn add_member(&mut self, new: u64) {
        let election_ms = self.script.plan.cluster.election_ms;
        let learner = self.model.learner.is_some() || self.rng.chance(0.6);
        if self.model.learner.is_none() {
            self.send_as_root(Op::MemberAdd { new, learner });
        }
        let (late_ms, member) = (self.rng.logarithmic(1, election_ms), new);
        let when = self.fault_time(late_ms);
        self.push_fault(FaultKind::Join { member }, when);
        if !learner {
            self.script.pause(late_ms + election_ms);
        }
        let mut racers = self.racers(&Topic::ALL, new);
        let (low, high) = (late_ms * u64::from(learner), late_ms + election_ms);
        self.start_racers(&mut racers, RandomRange { low, high });
        if learner {
            self.script.pause(self.rng.between(0, 2 * high));
            self.inner_episodes();
        }
        // Later calls at the learner would expect that it never starts.
        if self.model.learner == Some(new) {
            let promotes = self.rng.chance(0.8);
            // The first attempt may come before the learner has caught up.
            if promotes {
                self.send_as_root(Op::MemberPromote { new });
                self.script.pause(election_ms);
            }
            self.send_as_root(match promotes {
                true => Op::MemberPromote { new },
                false => Op::MemberRemove { old: new },
            });
            self.model.learner = None;
            self.model.voters.extend(promotes.then_some(new));
        }
    }

    pub(super) fn disarm_alarms(&mut self) {
        for of in self.model.alarms.clone() {
            self.send_as_root(Op::AlarmDisarm { of });
        }
    }

    /// Fills the store, adds further episodes, and frees the space.
    pub(super) fn full_store(&mut self) {
        let Some(quota_bytes) = self.mix.quota_bytes.take() else {
            return;
        };
        let value = "x".repeat(usize::try_from(quota_bytes / (FILLING_PUTS - 2)).unwrap_or(0));
        let member = self.member();
        let mut filling = repeated(plain_put("large", &value), FILLING_PUTS, 10);
        if self.target == Target::Gatehouse && self.rng.chance(0.7) {
            // Several puts find the store full together.
            filling.when.repeat = Some(FILLING_PUTS / PUTS_PER_BURST + 1);
            filling.when.in_flight = Some(PUTS_PER_BURST);
        }
        self.send_step(filling, member);
        for _ in 0..2 {
            self.script.pause(self.rng.logarithmic(1, COMMIT_MS));
            self.inner_episodes();
        }
        self.send_as_root(plain_delete("large"));
        let mut compaction = PlanStep::plain(Op::Compact {
            revision: self.model.revision,
        });
        compaction.when.at_revision = Some(RelativeRevision::Latest(0));
        self.send_step(compaction, member);
        self.script.pause(COMMIT_MS);
        for member in self.serving() {
            self.send_step(PlanStep::plain(Op::Defragment {}), member);
        }
        self.model.alarms.extend(self.serving());
        self.disarm_alarms();
    }

    fn send_step(&mut self, step: PlanStep, member: u64) {
        if let Some(call) = self.call(step, ROOT, member, Sender::Main) {
            self.send(call);
        }
    }
}
