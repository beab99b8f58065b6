//! Aims calls at an event that concerns them.
//!
//! A race has a few calls, the *racers*, and one *rival*. Either side may come first. On etcd, a stall may hold the
//! first side up until the second has passed it. Afterwards, the main client looks at the effect, and undoes what would
//! make later calls fail.

use super::Generator;
use super::calls::{Call, Sender};
use super::kinds::{CallKind, Rival, Topic};
use super::model::ROOT;
use super::script::listening_ms;
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::focused_builder::ANONYMOUS;
use crate::fuzz::ops::plain_get;
use crate::fuzz::steps::exactly;
use crate::plan::{
    FaultKind, LinkDirection, MemberSelector, PlanStep, RandomRange, Stall, TIMEOUT_MS,
};
use gatehouse_judge::operations::{is_auth_change, may_write};
use gatehouse_judge::record::Op;

/// Longest stall that a plan may have, in milliseconds.
const STALL_MS_MAX: u64 = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    RacersFirst,
    RivalFirst,
    /// The racers begin when the rival has returned.
    AfterRival,
}

impl Generator {
    pub(super) fn race(&mut self) {
        let (rival, topic) = (self.mix.rivals.choose(&mut self.rng), self.topic());
        for _ in 0..self.rng.one_of(&[0, 0, 1, 2, 3]) * u64::from(rival != Rival::Revocation) {
            let kind = self.kind(|kind| kind.is_change() && kind.concerns(&[topic]));
            let member = self.member();
            self.make_call(kind, member);
        }
        if rival == Rival::Lag && self.model.leader.is_none() {
            let change = self.leader_change();
            self.race_with_call(&mut [], change);
        }
        let (serving, other) = (self.serving(), self.member());
        let leader = self.model.leader.filter(|it| serving.contains(it));
        // The leader answers some calls for all members, and is seldom expected to lag.
        let leader_share = if rival == Rival::Lag { 0.6 } else { 0.3 };
        let member = leader
            .filter(|_| self.rng.chance(leader_share))
            .unwrap_or(other);
        let (mut change, mut topics) = (None, vec![topic]);
        let logs_in = rival == Rival::Lag && self.model.is_auth_enabled && self.rng.chance(0.15);
        if rival == Rival::Call || rival == Rival::Lag && !logs_in {
            let kind = self.rival_kind(rival, topic);
            let is_known = rival == Rival::Lag || self.rng.chance(0.6);
            (change, topics) = (
                self.rival_call(kind, member, is_known),
                kind.topics().to_vec(),
            );
        } else if rival == Rival::Revocation && self.rng.chance(0.5) {
            topics = Topic::ALL.to_vec();
        }
        let mut racers = self.racers(&topics, member);
        if racers.is_empty() {
            return;
        }
        let earlier = self.model.clone();
        match rival {
            Rival::Call => self.race_with_call(&mut racers, change),
            Rival::Lag => {
                if logs_in {
                    change = self.login_for(&mut racers);
                }
                let stall_ms = Some(self.lag_ms());
                self.race_in_order(&mut racers, change, Order::AfterRival, stall_ms);
            }
            Rival::Revocation => {
                let change = self.revocation_for(&racers[0]);
                self.race_with_call(&mut racers, change);
            }
            Rival::LeaderChange => {
                let change = self.leader_change();
                self.race_with_call(&mut racers, change);
            }
            Rival::Fault => self.race_with_fault(&mut racers),
            Rival::Expiry => self.race_with_expiry(&mut racers),
            Rival::Cancellation => self.cancel(&mut racers),
        }
        self.follow_up(&racers);
        for op in self.model.restore_access(&earlier) {
            self.send_as_root(op);
            if self.rng.chance(0.2) {
                self.repeat_with_old_token(&racers[0]);
            }
        }
    }

    fn rival_kind(&mut self, rival: Rival, topic: Topic) -> CallKind {
        // Reads of keys wait for a member to catch up. Each call on other objects has to see to that itself.
        let mut others = Vec::from_iter(self.mix.kinds.iter().map(|(_, kind)| *kind));
        others.retain(|kind| kind.is_change() && kind.topics()[0] != Topic::Keys);
        let is_other = rival == Rival::Lag && self.rng.chance(0.8);
        match self.rng.pick(&others).filter(|_| is_other) {
            Some(kind) => *kind,
            None => self.kind(|kind| kind.is_change() && kind.topics()[0] == topic),
        }
    }

    /// Draws a change, usually for another member than `member`. If it `is_known`, the racers build on its effect.
    fn rival_call(&mut self, kind: CallKind, member: u64, is_known: bool) -> Option<Call> {
        let other = self.other_member(member);
        let mut call = self.draw_call(kind, other, Sender::Main)?;
        // The racers could otherwise log in as a user who does not exist yet.
        if !is_auth_change(&call.step.op) && is_known {
            self.note(&call);
            call.is_noted = true;
        }
        Some(call)
    }

    /// Returns a member that serves, usually another than `member`.
    fn other_member(&mut self, member: u64) -> u64 {
        let members = [self.member(), self.member(), self.member()];
        let other = members.into_iter().find(|it| *it != member);
        other.unwrap_or(member)
    }

    /// Returns a login of the first racer's user, and lets that user's racers send the new token.
    fn login_for(&mut self, racers: &mut [Call]) -> Option<Call> {
        let (user, other) = (racers[0].user.clone(), self.other_member(racers[0].member));
        let login = PlanStep::plain(self.login_of(&user)?);
        let mut login = self.call(login, &user, other, Sender::Main)?;
        let label = self.script.label(&mut login.step);
        for racer in racers.iter_mut().filter(|it| it.user == user) {
            if let Some(token) = &mut racer.step.when.use_token_of {
                token.clone_from(&label);
            }
        }
        Some(login)
    }

    /// Draws calls on the episode's objects, most of them for `member`.
    pub(super) fn racers(&mut self, topics: &[Topic], member: u64) -> Vec<Call> {
        let mut racers = Vec::new();
        for _ in 0..self.rng.between(2, self.target.racers_max()) {
            // Puts and gets concern many topics, and would crowd out the calls that are about one of them.
            let is_about = self.rng.chance(0.4) && topics.len() < Topic::ALL.len();
            let kind = self.kind(|kind| match is_about {
                _ if kind == CallKind::Nonsense => false,
                true => kind.topics()[0] == topics[0],
                false => kind.concerns(topics),
            });
            let member = if self.rng.chance(0.8) {
                member
            } else {
                self.member()
            };
            let Some(racer) = self.draw_call(kind, member, Sender::Racer) else {
                continue;
            };
            // Each copy of a read is suspended or stalled at other points.
            let is_read = !kind.listens()
                && (!kind.is_change() || kind == CallKind::Txn && !may_write(&racer.step.op));
            let most = if is_read { self.mix.copies } else { 1 };
            for mut racer in
                vec![racer; usize::try_from(self.rng.logarithmic(1, most)).unwrap_or(1)]
            {
                racer.client = racer.client.or_else(|| self.script.idle_client());
                self.script.label(&mut racer.step);
                racers.extend(racer.client.is_some().then_some(racer));
            }
        }
        racers
    }

    fn revocation_for(&mut self, racer: &Call) -> Option<Call> {
        let toggles = self.mix.toggles_auth;
        let op = match racer.user.as_str() {
            _ if !self.model.is_auth_enabled => Op::AuthEnable {},
            ANONYMOUS | ROOT => toggles.then_some(Op::AuthDisable {})?,
            _ if toggles && self.rng.chance(0.3) => Op::AuthDisable {},
            user => self.revocation(user, Some(&racer.step.op)),
        };
        let member = self.member();
        self.call(PlanStep::plain(op), ROOT, member, Sender::Main)
    }

    pub(super) fn race_with_call(&mut self, racers: &mut [Call], rival: Option<Call>) {
        let stall_ms = self.stall_ms();
        let weights = if stall_ms.is_some() {
            [9, 4, 4]
        } else {
            [6, 11, 3]
        };
        let orders = [Order::RacersFirst, Order::RivalFirst, Order::AfterRival];
        let order = WeightedChoices::all_of(&Vec::from_iter(weights.into_iter().zip(orders)))
            .choose(&mut self.rng);
        let stall_ms = match order {
            Order::AfterRival => stall_ms.map(|_| self.lag_ms()),
            _ => stall_ms,
        };
        self.race_in_order(racers, rival, order, stall_ms);
    }

    /// Starts the racers when `rival` has returned, but before `member` has heard of it from the `others`.
    pub(super) fn race_behind_slow_link(
        &mut self,
        racers: &mut [Call],
        rival: Option<Call>,
        (others, member): (Vec<u64>, u64),
    ) {
        let (lag_ms, mut when) = (self.lag_ms(), self.fault_time(0));
        when.for_ms = Some(exactly(2 * lag_ms));
        let link = FaultKind::SlowLink {
            a: MemberSelector::group(others),
            b: MemberSelector::group([member]),
            ms: exactly(lag_ms),
            direction: LinkDirection::OneWay,
        };
        self.push_fault(link, when);
        self.race_in_order(racers, rival, Order::AfterRival, None);
    }

    /// Returns the length of the many short stalls that let a change finish elsewhere, and leave one member behind.
    fn lag_ms(&mut self) -> u64 {
        let call_ms = self.script.call_ms;
        self.rng.logarithmic(2 * call_ms, 8 * call_ms)
    }

    fn race_in_order(
        &mut self,
        racers: &mut [Call],
        rival: Option<Call>,
        order: Order,
        stall_ms: Option<u64>,
    ) {
        let Some(mut rival) = rival else {
            return self.start_racers(racers, exactly(0));
        };
        rival.step.when.repeat = None;
        if racers.is_empty() {
            return self.send(rival);
        }
        let (anchor, call_ms) = (self.anchor(), self.script.call_ms);
        let (own, first) = (self.script.label(&mut rival.step), label_of(&racers[0]));
        // A write is applied about half-way through its call, and even sooner by a single member.
        let is_slow =
            self.model.voters.len() > 1 && order == Order::RivalFirst || self.rng.chance(0.2);
        let offset = match stall_ms {
            // A stalled side must have reached its member before the other starts.
            Some(_) => exactly(self.rng.between(call_ms, 2 * call_ms)),
            None => RandomRange {
                low: 0,
                high: call_ms / if is_slow { 1 } else { 4 },
            },
        };
        for racer in racers.iter_mut() {
            let when = &mut racer.step.when;
            match order {
                Order::RacersFirst => anchor.start(&mut racer.step, exactly(0)),
                Order::RivalFirst => {
                    (when.wait_for_start, when.after_ms) = (Some(own.clone()), Some(offset))
                }
                Order::AfterRival => when.wait_for = Some(own.clone()),
            }
        }
        if order == Order::RacersFirst {
            // The racers have already waited for the main client's pause.
            self.script.skip_pause();
            let when = &mut rival.step.when;
            (when.wait_for_start, when.after_ms) = (Some(first.clone()), Some(offset));
        }
        let (racer_at, rival_at) = (racers[0].member, rival.member);
        match (stall_ms, order) {
            (None, _) => {}
            (Some(ms), Order::RacersFirst) => {
                self.stall(ms, &first, [racer_at, rival_at]).until_start = Some(own)
            }
            (Some(ms), Order::RivalFirst) => {
                self.stall(ms, &own, [rival_at, racer_at]).until_start = Some(first)
            }
            (Some(ms), Order::AfterRival) => {
                let share = self.rng.one_of(&[0.15, 0.3, 0.5]);
                let stall = self.stall(ms, &own, [racer_at; 2]);
                (stall.until_start, stall.share) = (Some(first), share);
            }
        }
        self.send_racers(racers, stall_ms);
        let changes_access = is_auth_change(&rival.step.op);
        self.send(rival);
        if changes_access && self.rng.chance(0.8) {
            // A late racer must not see this write.
            self.write_key();
        }
    }

    /// Starts the racers `offset_ms` after the main client's last step.
    pub(super) fn start_racers(&mut self, racers: &mut [Call], offset_ms: RandomRange) {
        let anchor = self.anchor();
        for racer in racers.iter_mut() {
            anchor.start(&mut racer.step, offset_ms);
        }
        self.send_racers(racers, None);
    }

    pub(super) fn send_racers(&mut self, racers: &mut [Call], stall_ms: Option<u64>) {
        for racer in racers {
            if let Some(stall_ms) = stall_ms.filter(|_| racer.step.when.timeout_ms.is_none()) {
                racer.step.when.timeout_ms = Some(TIMEOUT_MS + stall_ms);
            }
            self.write_during(racer);
            self.send_aside(racer.clone());
        }
    }

    /// Decides whether the race has a stall, and returns its length.
    pub(super) fn stall_ms(&mut self) -> Option<u64> {
        let least_ms = 6 * self.script.call_ms + self.script.plan.cluster.heartbeat_ms;
        (self.rng.chance(self.mix.stall_share)).then(|| {
            self.duration_ms(least_ms)
                .min(self.duration_ms(least_ms))
                .min(STALL_MS_MAX)
        })
    }

    /// Stalls a share of the sites that are passed from the step `from` on, usually at the first of `members`.
    pub(super) fn stall(&mut self, ms: u64, from: &str, members: [u64; 2]) -> &mut Stall {
        let mut stall = Stall::new(exactly(ms));
        let leader = self.model.leader.unwrap_or(members[1]);
        stall.member = Some(
            self.rng
                .one_of(&[members[0], members[0], members[0], members[1], leader]),
        );
        // A call stops at its first selected site, so the share decides how far it gets.
        stall.share = 1.0 / f64::from(self.rng.one_of(&[3, 5, 8, 13, 20, 40]));
        stall.from = Some(from.to_owned());
        stall.skip = self.rng.one_of(&[0, 0, 0, 0, 1]);
        self.script.plan.stalls.push(stall);
        let stalls = &mut self.script.plan.stalls;
        stalls.last_mut().expect("a stall was just added")
    }

    fn race_with_expiry(&mut self, racers: &mut [Call]) {
        let (model, now_ms) = (&self.model, self.script.now_ms);
        let lease = self.focus.lease.and_then(|it| model.leases.get(&it));
        let token = model.tokens.get(&racers[0].user);
        let ends = lease
            .map(|it| it.expires_ms)
            .into_iter()
            .chain(token.map(|it| it.expires_ms));
        let first_ms = ends.min().map(|ms| ms.saturating_sub(now_ms));
        let wait_ms = match first_ms.filter(|ms| *ms <= self.mix.duration_ms) {
            Some(ms) => ms.saturating_sub(self.script.call_ms) + self.rng.logarithmic(1, 1_023),
            None => self.duration_ms(self.script.call_ms),
        };
        let anchor = self.anchor();
        for racer in racers.iter_mut() {
            // A call that waits or listens begins before the expiry.
            let is_early =
                racer.step.op.place().is_some() || listening_ms(&mut racer.step.op).is_some();
            let low = if is_early { 0 } else { wait_ms };
            let high = low + self.script.call_ms;
            anchor.start(&mut racer.step, RandomRange { low, high });
        }
        self.send_racers(racers, None);
        self.script.pause(wait_ms);
    }

    fn cancel(&mut self, racers: &mut [Call]) {
        let (stall_ms, call_ms) = (self.stall_ms(), self.script.call_ms);
        if let Some(ms) = stall_ms {
            let (label, member) = (label_of(&racers[0]), racers[0].member);
            let stall = self.stall(ms, &label, [member; 2]);
            // A call that passes all sites is not cancelled.
            (stall.until, stall.share) = (Some(label), (3.0 * stall.share).min(0.6));
        }
        let least_ms = if stall_ms.is_some() {
            call_ms
        } else {
            call_ms / 3
        };
        let count = if stall_ms.is_some() { racers.len() } else { 1 };
        for racer in &mut racers[..count] {
            racer.step.when.timeout_ms = Some(self.rng.between(least_ms, 3 * least_ms));
        }
        self.start_racers(racers, exactly(0));
        self.script.pause(stall_ms.unwrap_or(0));
    }

    /// Waits for the racers, releases their locks, and looks at their objects.
    pub(super) fn follow_up(&mut self, racers: &[Call]) {
        let waiters = racers.iter().filter_map(|racer| match &racer.step.op {
            Op::Lock { name, lease } | Op::Campaign { name, lease, .. } => Some((name, *lease)),
            _ => None,
        });
        for (name, lease) in waiters {
            let holder = self.model.holders.get(name.as_str()).copied();
            let mut leases = Vec::from_iter(holder.filter(|it| *it != lease));
            // Half of the waiters leave the queue before their turn.
            leases.insert(if lease % 2 == 0 { 0 } else { leases.len() }, lease);
            for lease in leases {
                self.script.pause(self.script.call_ms);
                let name = name.clone();
                self.send_as_root(Op::Unlock { name, lease });
            }
        }
        if racers.iter().any(|racer| racer.step.op.is_watch()) && self.rng.chance(0.7) {
            self.write_key();
        }
        let mut awaited = racers
            .iter()
            .filter(|it| !it.step.op.is_watch() && !matches!(it.step.op, Op::Observe { .. }));
        if let Some(racer) = awaited.next_back() {
            self.script.wait_for(label_of(racer));
        }
        for login in racers
            .iter()
            .filter(|it| matches!(it.step.op, Op::Login { .. }))
        {
            // Only a call shows what the token is worth.
            let mut read = PlanStep::plain(plain_get(self.key()));
            read.when.member = Some(MemberSelector::One(self.member()));
            read.when.use_token_of = Some(label_of(login));
            self.script.push(read);
        }
        if self.rng.chance(0.5) {
            self.repeat_with_old_token(&racers[0]);
        }
        let (topic, count) = (self.topic(), self.rng.between(0, 2));
        self.sequence(&[topic], count);
    }
}

pub(super) fn label_of(racer: &Call) -> String {
    let label = racer.step.when.label.clone();
    label.expect("every racer has a label")
}
