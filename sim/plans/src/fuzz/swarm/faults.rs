//! Draws faults, and keeps the main client away from the members that they take out of service.

use super::Generator;
use super::calls::Call;
use super::kinds::Topic;
use super::race::label_of;
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::faults::schedule::{self, GeneratedFaultKind};
use crate::fuzz::steps::exactly;
use crate::fuzz::target::{Feature, Target};
use crate::plan::{ClusterSpec, Fault, FaultKind, FaultTime, MemberSelector, RandomRange};

impl Generator {
    /// Returns the initial members that are expected to serve now, or else all that are left.
    pub(super) fn serving(&self) -> Vec<u64> {
        let initial = self.model.voters.range(..=self.script.plan.cluster.members);
        let serving = Vec::from_iter(initial.clone().copied().filter(|it| !self.is_absent(*it)));
        match serving.is_empty() {
            true => initial.copied().collect(),
            false => serving,
        }
    }

    fn is_absent(&self, member: u64) -> bool {
        (self.absent.iter()).any(|(it, until_ms)| *it == member && *until_ms > self.script.now_ms)
    }

    pub(super) fn member(&mut self) -> u64 {
        let serving = self.serving();
        self.rng.one_of(&serving)
    }

    /// Returns a member that may also be new or out of service.
    pub(super) fn any_member(&mut self) -> u64 {
        let voters = Vec::from_iter(self.model.voters.iter().copied());
        match self.rng.chance(0.3) {
            true => self.rng.one_of(&voters),
            false => self.member(),
        }
    }

    /// Whether the members that serve now are a quorum without `member`.
    pub(super) fn can_spare(&self, member: u64) -> bool {
        let others =
            (self.model.voters.iter()).filter(|it| **it != member && !self.is_absent(**it));
        2 * others.count() > self.model.voters.len()
    }

    /// Draws the faults of one kind that hit `member`.
    fn draw_faults(&mut self, member: u64) -> Vec<FaultKind> {
        let mut kind = WeightedChoices::all_of(&self.mix.faults).choose(&mut self.rng);
        if kind.loses_data() {
            let next = member % self.script.plan.cluster.members + 1;
            match self.signer(next) != member && self.can_spare(member) {
                true => self
                    .mix
                    .faults
                    .iter_mut()
                    .filter(|it| it.1.loses_data())
                    .for_each(|it| it.1 = GeneratedFaultKind::Kill),
                false => kind = GeneratedFaultKind::Kill,
            }
        }
        let (cluster, member) = (&self.script.plan.cluster, MemberSelector::One(member));
        schedule::faults_of(kind, member, cluster, &mut self.rng)
    }

    /// Adds faults that begin together at `when`, which is about `start_ms` from now. Returns their length.
    fn add_faults(&mut self, kinds: Vec<FaultKind>, mut when: FaultTime, start_ms: u64) -> u64 {
        let for_ms = self.duration_ms(4);
        when.for_ms = Some(exactly(for_ms));
        let cluster = &self.script.plan.cluster;
        let (election_ms, begin_ms) = (cluster.election_ms, self.script.now_ms + start_ms);
        let hit = Vec::from_iter(kinds.iter().flat_map(|kind| stopped_by(kind, cluster)));
        let has_quorum = hit.len() < 2 && hit.iter().all(|member| self.can_spare(*member));
        for kind in kinds {
            let until_ms = match kind {
                FaultKind::DiskRot { .. } | FaultKind::DiskLoss { .. } => u64::MAX,
                _ => begin_ms + for_ms + election_ms,
            };
            self.absent
                .extend(hit.iter().map(|member| (*member, until_ms)));
            self.push_fault(kind, when.clone());
        }
        let leader = self.model.leader;
        if !has_quorum
            || hit
                .iter()
                .any(|member| leader.is_none_or(|it| it == *member))
        {
            self.model.leader = None;
            let down_ms = if has_quorum { 0 } else { for_ms };
            self.resume_ms = begin_ms + down_ms + 2 * election_ms;
        }
        for_ms
    }

    pub(super) fn push_fault(&mut self, kind: FaultKind, mut when: FaultTime) {
        when.for_ms.take_if(|_| !kind.lasts());
        if self.target == Target::Etcd
            && matches!(kind, FaultKind::Kill { .. } | FaultKind::Restart { .. })
        {
            self.model.tokens.clear();
        }
        self.script.plan.faults.push(Fault { kind, when });
    }

    /// Usually lets the main client wait until the cluster has a leader again.
    fn await_recovery(&mut self) {
        if self.serving().iter().all(|it| self.is_absent(*it)) || self.rng.chance(0.85) {
            self.script.pause_until(self.resume_ms);
        }
    }

    /// Returns the time of the main client's next step, plus `offset_ms`.
    pub(super) fn fault_time(&mut self, offset_ms: u64) -> FaultTime {
        let anchor = self.anchor();
        FaultTime {
            at_ms: exactly(anchor.delay_ms + offset_ms),
            wait_for: Some(anchor.label),
            ..FaultTime::default()
        }
    }

    fn fault_victim(&mut self, usual: u64) -> u64 {
        let (leader, other) = (self.model.leader.unwrap_or(usual), self.any_member());
        self.rng.one_of(&[usual, usual, usual, leader, other])
    }

    pub(super) fn lone_fault(&mut self) {
        let member = self.member();
        let member = self.fault_victim(member);
        let (kinds, when) = (self.draw_faults(member), self.fault_time(0));
        self.add_faults(kinds, when, 0);
        self.await_recovery();
    }

    pub(super) fn race_with_fault(&mut self, racers: &mut [Call]) {
        let (first, call_ms) = (label_of(&racers[0]), self.script.call_ms);
        let member = self.fault_victim(racers[0].member);
        if self.target.has(Feature::Stalls) && self.rng.chance(self.mix.stall_share / 2.0) {
            return self.crash_inside(racers, member);
        }
        let (kinds, mut when) = (self.draw_faults(member), FaultTime::default());
        match self.rng.between(1, 4) {
            order @ 1..=3 => {
                // A member stores some effects of a call only after it has answered.
                let (trigger, latest_ms) = match order {
                    1 => (&mut when.wait_for_start, call_ms),
                    _ => (&mut when.wait_for, 255),
                };
                *trigger = Some(first);
                let at_ms = self.rng.logarithmic(1, latest_ms) - 1;
                when.at_ms = exactly(at_ms);
                self.start_racers(racers, exactly(0));
                self.add_faults(kinds, when, call_ms + at_ms);
            }
            _ => {
                when = self.fault_time(0);
                let for_ms = self.add_faults(kinds, when, 0);
                let near_ms = self
                    .rng
                    .logarithmic(1, self.script.plan.cluster.election_ms);
                let high = self
                    .rng
                    .one_of(&[near_ms.min(for_ms), for_ms, for_ms + near_ms]);
                let low = high.saturating_sub(call_ms);
                self.start_racers(racers, RandomRange { low, high });
            }
        }
        self.await_recovery();
    }

    /// Kills `member` at a site that it passes during the racers' calls or in the work that they leave behind.
    fn crash_inside(&mut self, racers: &mut [Call], member: u64) {
        self.start_racers(racers, exactly(0));
        let (ms, after_ms) = (self.rng.logarithmic(1, 255), self.rng.logarithmic(1, 255));
        self.script.wait_for(label_of(&racers[0]));
        self.script.pause(after_ms);
        self.read_all_keys();
        let until = self.anchor().label;
        let stall = self.stall(ms, &label_of(&racers[0]), [member; 2]);
        (stall.crash, stall.until_start, stall.share) = (true, Some(until), stall.share / 4.0);
        self.script.pause(ms + self.script.plan.cluster.election_ms);
        self.model.leader = None;
        self.model.tokens.clear();
    }

    /// Keeps a member out of service during further episodes, and aims calls at its return.
    pub(super) fn outage(&mut self) {
        let member = self.member();
        if !self.can_spare(member) {
            return;
        }
        for _ in 0..self.rng.between(0, 2) {
            self.background(member);
        }
        let (hit, direction) = (
            MemberSelector::One(member),
            crate::plan::LinkDirection::Both,
        );
        let (begin, end) = match self.rng.between(1, 6) {
            1 => (
                FaultKind::Pause {
                    member: hit.clone(),
                },
                FaultKind::Resume { member: hit },
            ),
            2 | 3 => (
                FaultKind::Kill {
                    member: hit.clone(),
                },
                FaultKind::Restart {
                    member: hit,
                    version: None,
                },
            ),
            _ => (
                FaultKind::CutOff {
                    member: hit,
                    direction,
                },
                FaultKind::Heal {},
            ),
        };
        let (when, election_ms) = (self.fault_time(0), self.script.plan.cluster.election_ms);
        self.push_fault(begin, when);
        self.absent.push((member, u64::MAX - 1));
        if self.model.leader.is_none_or(|it| it == member) {
            self.model.leader = None;
            self.script.pause(2 * election_ms);
        }
        self.inner_episodes();
        self.focus = super::Focus::default();
        let mut racers = self.racers(&Topic::ALL, member);
        let when = self.fault_time(10);
        self.push_fault(end, when);
        // A member of etcd 3.5 keeps thousands of entries for its followers until it restarts.
        let mut away_ms = election_ms;
        if self.script.plan.cluster.snapshot_count < ClusterSpec::default().snapshot_count
            && self.rng.chance(0.8)
        {
            self.kill(self.serving(), 0);
            away_ms += 2 * election_ms;
        }
        let high = self.rng.between(0, away_ms);
        self.start_racers(&mut racers, RandomRange { low: 0, high });
        self.absent.retain(|it| *it != (member, u64::MAX - 1));
        self.script.pause(away_ms);
        if !racers.is_empty() {
            self.follow_up(&racers);
        }
        for _ in 0..2 {
            let kind = self.kind(super::CallKind::is_repeatable);
            self.make_call(kind, member);
        }
    }

    /// Restarts one member or all of them, after a pause in which they may store their state.
    pub(super) fn restart_members(&mut self) {
        let added = self
            .model
            .voters
            .range(self.script.plan.cluster.members + 1..);
        let mut members = self.serving();
        members.extend(added.filter(|it| !self.is_absent(**it)));
        if self.rng.chance(0.7) {
            members = vec![self.rng.one_of(&members)];
        }
        let at_ms = self.rng.logarithmic(4, 511);
        self.kill(members, at_ms);
        self.script
            .pause(at_ms + 2 * self.script.plan.cluster.election_ms);
    }

    fn kill(&mut self, members: Vec<u64>, at_ms: u64) {
        let mut when = self.fault_time(at_ms);
        when.for_ms = Some(exactly(20));
        let back_ms = self.script.now_ms + at_ms + 20;
        self.absent.extend(members.iter().map(|it| (*it, back_ms)));
        for member in members.into_iter().map(MemberSelector::One) {
            self.push_fault(FaultKind::Kill { member }, when.clone());
        }
        self.model.leader = None;
    }
}

/// Returns the members that cannot serve during a fault.
fn stopped_by(kind: &FaultKind, cluster: &ClusterSpec) -> Vec<u64> {
    match kind {
        FaultKind::Partition { a, b, .. } => {
            let minority = if a.len() < b.len() { a } else { b };
            minority.iter().filter_map(MemberSelector::number).collect()
        }
        FaultKind::ClockDrift { .. } | FaultKind::ClockJump { .. } | FaultKind::DiskSlow { .. } => {
            Vec::new()
        }
        kind => match kind.member() {
            Some(MemberSelector::One(member)) => vec![member],
            Some(_) => (1..=cluster.members).collect(),
            None => Vec::new(),
        },
    }
}
