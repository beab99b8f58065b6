//! Generates plans from the whole language of plans, for any target.
//!
//! Each seed enables a few kinds of calls, faults and settings (swarm testing), so that rare ones come in runs. A plan is
//! then a series of *episodes*, such as a few calls on one object, or a race. Durations and sizes are drawn on a
//! logarithmic scale, so they fall on both sides of every timeout and limit.

mod access;
mod calls;
mod faults;
mod kinds;
mod model;
mod operations;
mod race;
mod script;
mod settings;
mod state;

use super::calls::requests::RequestGenerator;
use super::choices::WeightedChoices;
use super::initial_state::KEYS;
use super::ops::{plain_put, range_get};
use super::profile::FuzzProfile;
use super::steps::exactly;
use super::target::Target;
use crate::plan::{Plan, PlanStep, RandomRange};
use crate::rng::Rng;
use calls::{Call, Sender};
use gatehouse_judge::record::Op;
use kinds::{CallKind, Episode, Topic};
use model::{Model, ROOT};
use script::{Anchor, Script, listening_ms};
use state::{Focus, Generator};

/// Fills an empty plan.
pub(super) fn plan(target: Target, profile: FuzzProfile, mut plan: Plan, rng: &mut Rng) -> Plan {
    let mix = settings::draw(target, profile, &mut plan, rng);
    let mut model = Model::default();
    (model.revision, model.has_jwts) = (1, plan.cluster.signed_tokens.is_some());
    model.last_added = plan.cluster.members;
    model.voters.extend(1..=plan.cluster.members);
    plan.setup.iter().for_each(|step| model.apply(&step.op, 0));
    let requests = RequestGenerator::new(mix.lease_share, rng);
    let mut generator = Generator {
        target,
        requests,
        rng: Rng::named(rng.clone(), "episodes"),
        mix,
        model,
        script: Script::new(plan),
        focus: Focus::default(),
        absent: Vec::new(),
        resume_ms: 0,
    };
    while generator.has_budget() {
        generator.episode();
    }
    generator.finish()
}

impl Generator {
    fn has_budget(&self) -> bool {
        self.script.plan.calls() < self.mix.calls && self.script.now_ms < self.mix.duration_ms
    }

    fn episode(&mut self) {
        self.focus = Focus::default();
        let pause_ms = self.rng.logarithmic(1, self.mix.pause_ms) - 1;
        self.script.pause(pause_ms);
        match self.mix.episodes.choose(&mut self.rng) {
            Episode::Sequence => {
                let (topic, count) = (self.topic(), self.rng.between(2, 8));
                self.sequence(&[topic], count);
            }
            Episode::Race => self.race(),
            Episode::Background => {
                let member = self.any_member();
                self.background(member);
            }
            Episode::Fault => self.lone_fault(),
            Episode::Outage => self.outage(),
            Episode::Membership => self.reconfigure(),
            Episode::RollingRestart => self.rolling_restart(),
            Episode::ForcedNewCluster => self.force_new_cluster(),
            Episode::FullStore => self.full_store(),
        }
        if self.rng.chance(self.mix.restart_share) {
            self.restart_members();
        }
        if self.rng.chance(0.6) {
            self.disarm_alarms();
        }
    }

    /// Adds a few episodes within another.
    fn inner_episodes(&mut self) {
        for turn in 0..self.rng.between(1, 4) {
            if turn == 0 || self.has_budget() {
                self.episode();
            }
        }
    }

    fn topic(&mut self) -> Topic {
        self.rng.one_of(&self.mix.topics)
    }

    /// Draws one of the plan's kinds of calls that `is_wanted` accepts, or else a put.
    fn kind(&mut self, is_wanted: impl Fn(CallKind) -> bool) -> CallKind {
        let mut kinds = self.mix.kinds.clone();
        kinds.retain(|(_, kind)| is_wanted(*kind));
        kinds.extend(kinds.is_empty().then_some((1, CallKind::Put)));
        WeightedChoices::all_of(&kinds).choose(&mut self.rng)
    }

    fn sequence(&mut self, topics: &[Topic], count: u64) {
        for _ in 0..count {
            let kind = self.kind(|kind| kind.concerns(topics));
            let member = self.member();
            self.make_call(kind, member);
        }
    }

    fn make_call(&mut self, kind: CallKind, member: u64) {
        if kind == CallKind::Nonsense {
            return self.nonsense(member);
        }
        if let Some(mut call) = self.draw_call(kind, member, Sender::Main) {
            self.vary_member(&mut call.step);
            self.write_during(&mut call);
            self.send(call);
        }
    }

    /// Returns the moment of the main client's next step.
    fn anchor(&mut self) -> Anchor {
        loop {
            if let Some(anchor) = self.script.anchor() {
                return anchor;
            }
            self.read_all_keys();
        }
    }

    fn read_all_keys(&mut self) {
        self.send_as_root(range_get(KEYS[0], "z", 0));
    }

    fn write_key(&mut self) {
        let put = plain_put(self.key(), &self.requests.value());
        self.send_as_root(put);
    }

    fn background(&mut self, member: u64) {
        let listens = self.rng.chance(0.6);
        let kind = self.kind(|kind| kind.listens() == listens && kind.is_repeatable());
        let Some(mut call) = self.draw_call(kind, member, Sender::Background) else {
            return;
        };
        if !kind.listens() {
            call.step.when.repeat = Some(self.rng.logarithmic(2, 12));
            call.step.when.in_flight = None;
            self.end_pause();
        }
        let high = self.rng.logarithmic(1, self.mix.longest_ms / 4);
        let anchor = self.anchor();
        let pause = match kind.listens() {
            true => exactly(0),
            false => RandomRange { low: 0, high },
        };
        anchor.start(&mut call.step, pause);
        self.send_aside(call);
        self.sequence(kind.topics(), 2);
        if kind.listens() && self.rng.chance(0.7) {
            self.write_key();
        }
    }

    /// Sends `call` from a client other than the main one.
    fn send_aside(&mut self, mut call: Call) {
        let Some(client) = call.client.or_else(|| self.script.idle_client()) else {
            return;
        };
        self.note(&call);
        let listens = listening_ms(&mut call.step.op).is_some();
        self.script.push_to(client, call.step);
        if listens && self.rng.chance(0.5) {
            self.script.keep_listening(client);
        }
    }

    /// Reads the state of the plan's topics. Gatehouse needs no calls for that, because it reports its state to the checker.
    fn inspect(&mut self) {
        if self.target == Target::Gatehouse {
            return;
        }
        self.model.expire(self.script.now_ms);
        let time_to_live = |lease: &i64| Op::LeaseTimeToLive {
            lease: *lease,
            keys: true,
        };
        let mut ops = Vec::from_iter(self.model.leases.keys().map(time_to_live));
        for topic in &self.mix.topics {
            ops.extend(match topic {
                Topic::Leases => vec![Op::Leases {}],
                Topic::Users => vec![Op::UserList {}, Op::RoleList {}],
                Topic::Store => vec![Op::HashKv {}, Op::Status {}],
                Topic::Members => vec![
                    Op::MemberList {
                        serializable: false,
                    },
                    Op::Alarms {},
                ],
                Topic::Keys | Topic::Watches | Topic::Locks => Vec::new(),
            });
        }
        ops.into_iter().for_each(|op| self.send_as_root(op));
    }

    /// Ends the plan with a look at every member. Only a restart shows what a member has stored.
    fn finish(mut self) -> Plan {
        self.disarm_alarms();
        if self.rng.chance(0.3) {
            // The members' timers need time, and so do the deadlines of leases and tokens.
            self.script.pause(self.rng.between(0, self.mix.idle_ms));
            self.write_key();
        }
        if !self.mix.faults.is_empty() && self.rng.chance(0.5) {
            self.restart_members();
        }
        self.inspect();
        self.focus = Focus::default();
        for member in self.serving() {
            let kind = self.kind(|kind| !kind.is_change() && kind != CallKind::Nonsense);
            self.make_call(kind, member);
        }
        while !self.script.is_settled() {
            self.read_all_keys();
        }
        self.read_all_keys();
        let (least_ms, most_ms) = self.mix.linger_ms;
        let linger_ms = self
            .rng
            .logarithmic(least_ms.max(self.script.call_ms), most_ms);
        self.script.finish(linger_ms)
    }

    /// Returns a duration of at least `least_ms`, on a logarithmic scale up to the plan's longest.
    fn duration_ms(&mut self, least_ms: u64) -> u64 {
        (self.rng).logarithmic(least_ms, self.mix.longest_ms.max(2 * least_ms))
    }

    fn send_as_root(&mut self, op: Op) {
        let member = self.member();
        if let Some(call) = self.call(PlanStep::plain(op), ROOT, member, Sender::Main) {
            self.send(call);
        }
    }
}
