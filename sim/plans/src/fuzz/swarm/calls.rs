//! Draws one call of a given kind: its objects, its options and its caller.

use super::Generator;
use super::kinds::CallKind;
use super::model::ROOT;
use super::script::listening_ms;
use crate::fuzz::SharedOrDisposableCluster::Shared;
use crate::fuzz::calls::auth::auth_query;
use crate::fuzz::calls::extremes::set_extreme_argument;
use crate::fuzz::focused_builder::ANONYMOUS;
use crate::fuzz::initial_state::{KEYS, RANGES};
use crate::fuzz::ops::plain_put;
use crate::fuzz::steps::{ANY_MEMBER, LEADER};
use crate::fuzz::target::{Feature, Target};
use crate::fuzz::{LIVE_LEASE_IDS, live};
use crate::plan::RelativeRevision::{Compacted, Latest};
use crate::plan::{MemberRole, MemberSelector, PlanStep, RandomRange};
use gatehouse_judge::operations::leaf_ops;
use gatehouse_judge::record::{HealthProbe, Op};
use gatehouse_judge::text::Text;
use gatehouse_judge::{KeyRange, has_duplicate_key};

/// Names of the lock and the election. Their keys lie within the ranges of the generated permissions and requests.
const LOCK: &str = "a";
const ELECTION: &str = "b";

/// A key that no call writes. A watch without events takes other paths through a server than a busy one.
const QUIET_KEY: &str = "b1";

/// Probability that a key of a watch is written while the watch is open.
const WRITTEN_SHARE: f64 = 0.85;

/// Probability that a call uses an object of the [`Focus`].
const FOCUS_SHARE: f64 = 0.85;

/// Number of times that a call is drawn before the generator gives up on it.
const ATTEMPTS: usize = 6;

/// Longest TTL of a lease, in seconds.
pub(super) const TTL_S_MAX: u64 = 9_000_000_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    Main,
    /// Another client, whose call overlaps a step of the main one.
    Racer,
    /// Another client, whose calls go on during later episodes.
    Background,
}

#[derive(Clone)]
pub(super) struct Call {
    pub(super) step: PlanStep,
    pub(super) user: String,
    pub(super) member: u64,
    /// The client that must send the call, because it has sent an earlier one.
    pub(super) client: Option<usize>,
    /// Whether the model already has its effect.
    pub(super) is_noted: bool,
}

impl Generator {
    /// Draws a call that the target can run. The steps that the call needs first, such as a login, are added at once.
    pub(super) fn draw_call(
        &mut self,
        kind: CallKind,
        member: u64,
        sender: Sender,
    ) -> Option<Call> {
        self.model.expire(self.script.now_ms);
        let share = self.mix.denied_share / if sender == Sender::Racer { 4.0 } else { 1.0 };
        let is_denied = self.model.is_auth_enabled && self.rng.chance(share);
        let mut step = None;
        for _ in 0..ATTEMPTS {
            let mut drawn = PlanStep::plain(self.op(kind, sender)?);
            self.add_options(&mut drawn, sender);
            if self.target.adapt_step(&self.script.plan, &mut drawn)
                && !has_duplicate_key(&drawn.op)
            {
                let user = self.focus.user.as_deref().unwrap_or("alice");
                let is_wanted = match is_denied {
                    true => !self.model.nearly_allowed(&drawn.op).is_empty(),
                    false => self.model.allows(user, &drawn.op),
                };
                step = Some(drawn);
                // Only the permissions for these calls depend on the draw.
                if is_wanted || !kind.concerns(&[super::Topic::Keys]) {
                    break;
                }
            }
        }
        let step = step?;
        let user = match (&step.op, sender) {
            // The token of any other user could end before the last repetition.
            (_, Sender::Background) if !kind.listens() => ROOT.to_owned(),
            (op, _) if is_denied => self.denied_caller(op),
            (op, _) => self.caller(op),
        };
        let mut call = self.call(step, &user, member, sender)?;
        if let Op::Proclaim { name, lease, .. } | Op::Resign { name, lease, .. } = &call.step.op {
            call.client = self.campaign_first(name.clone(), *lease, &call, sender);
        }
        Some(call)
    }

    /// Addresses `step` to `member`, with a token of `user`. Returns `None` if the target cannot run it.
    pub(super) fn call(
        &mut self,
        mut step: PlanStep,
        user: &str,
        member: u64,
        sender: Sender,
    ) -> Option<Call> {
        if !self.target.adapt_step(&self.script.plan, &mut step) {
            return None;
        }
        self.limit_wait(&mut step, sender);
        step.when.member = Some(match step.op {
            Op::MoveLeader { .. } if self.model.voters.len() > 1 => LEADER,
            _ => MemberSelector::One(member),
        });
        if matches!(step.op, Op::Login { .. }) {
            step.when.member = Some(MemberSelector::One(self.signer(member)));
            step.when.session = Some("other".to_owned());
        } else {
            self.attach_token(&mut step, user, member, sender);
        }
        Some(Call {
            step,
            user: user.to_owned(),
            member,
            client: None,
            is_noted: false,
        })
    }

    /// Sets the timeout of a call that can wait for a lock or a leader.
    fn limit_wait(&self, step: &mut PlanStep, sender: Sender) {
        // In real time, a series of long waits would exceed the plan's time limit.
        let is_brief = sender == Sender::Main && !self.target.has(Feature::Simulation);
        if step.op.place().is_some() || is_brief && matches!(step.op, Op::Observe { .. }) {
            let least_ms = self.script.call_ms * if is_brief { 12 } else { 32 };
            step.when.timeout_ms = Some(self.mix.longest_ms.max(least_ms));
        }
    }

    /// Sends `call` from the main client.
    pub(super) fn send(&mut self, call: Call) {
        if call.step.times() > 1 {
            self.end_pause();
        }
        self.note(&call);
        let moves_leader = matches!(call.step.op, Op::MoveLeader { .. });
        self.script.push(call.step);
        if moves_leader {
            self.script.pause(self.script.plan.cluster.heartbeat_ms);
        }
    }

    /// Usually lets another client write a key of `call` while it is open, if it is a simulated watch. `call` must be sent next.
    pub(super) fn write_during(&mut self, call: &mut Call) -> Option<()> {
        let watch = call.step.op.as_watch();
        let watch = watch.filter(|_| self.target.has(Feature::Simulation))?;
        let range = KeyRange::new(&watch.key, &watch.range_end);
        let keys = Vec::from_iter(KEYS.into_iter().filter(|key| range.contains(key)));
        let is_useful = self.model.allows(&call.user, &call.step.op);
        let key = self.rng.pick(&keys);
        let key = key.filter(|_| is_useful && self.rng.chance(WRITTEN_SHARE))?;
        let put = PlanStep::plain(plain_put(key, &self.requests.value()));
        let (member, call_ms) = (self.member(), self.script.call_ms);
        let mut put = self.call(put, ROOT, member, Sender::Racer)?;
        let (low, high) = (0, call_ms);
        put.step.when.wait_for_start = Some(self.script.label(&mut call.step));
        put.step.when.after_ms = Some(RandomRange { low, high });
        let for_ms = listening_ms(&mut call.step.op)?;
        *for_ms = (3 * call_ms).max(*for_ms);
        self.send_aside(put);
        Some(())
    }

    /// Lets a read take the main client's pause, which a repeated step would make before every repetition.
    pub(super) fn end_pause(&mut self) {
        if self.script.has_long_pause() {
            self.read_all_keys();
        }
    }

    /// Updates the model for `call`.
    pub(super) fn note(&mut self, call: &Call) {
        let is_served = self.model.learner != Some(call.member);
        if is_served && !call.is_noted && self.model.allows(&call.user, &call.step.op) {
            let copies = call.step.when.in_flight.unwrap_or(1) * call.step.times();
            (0..copies).for_each(|_| self.model.apply(&call.step.op, self.script.now_ms));
        }
    }

    /// Sends the Campaign whose response a Proclaim or a Resign needs. Returns its client, unless that is the main one.
    fn campaign_first(
        &mut self,
        name: Text,
        lease: i64,
        call: &Call,
        sender: Sender,
    ) -> Option<usize> {
        let mut campaign = call.clone();
        let value = self.requests.value();
        campaign.step.op = Op::Campaign { name, lease, value };
        self.limit_wait(&mut campaign.step, sender);
        if sender == Sender::Main {
            self.send(campaign);
            return None;
        }
        campaign.step.when.wait_for = Some(self.anchor().label);
        let client = self.script.idle_client()?;
        let label = self.script.label(&mut campaign.step);
        self.note(&campaign);
        self.script.plan.clients[client].steps.push(campaign.step);
        self.script.wait_for(label);
        Some(client)
    }

    fn op(&mut self, kind: CallKind, sender: Sender) -> Option<Op> {
        self.aim_requests();
        let (requests, rng) = (&mut self.requests, &mut self.rng);
        Some(match kind {
            CallKind::Put => requests.put(rng),
            CallKind::Delete => requests.delete(rng),
            CallKind::Txn => requests.txn(2, rng),
            CallKind::WideTxn => requests.wide_txn(rng),
            CallKind::Get => requests.get(true, rng),
            CallKind::SingleAccess => {
                let (key, range_end) = requests.range(rng);
                requests.single_access(&key, &range_end, rng)
            }
            CallKind::Watch => self.watch(),
            CallKind::LeaseGrant => self.lease_grant()?,
            CallKind::LeaseRevoke => Op::LeaseRevoke {
                lease: self.lease(),
            },
            CallKind::KeepAlive => Op::LeaseKeepAlive {
                lease: self.lease(),
            },
            CallKind::TimeToLive => Op::LeaseTimeToLive {
                keys: rng.chance(0.7),
                lease: self.lease(),
            },
            CallKind::Leases => Op::Leases {},
            CallKind::Lock
            | CallKind::Unlock
            | CallKind::Campaign
            | CallKind::Proclaim
            | CallKind::Resign
            | CallKind::Leader
            | CallKind::Observe => self.lock_op(kind, sender),
            CallKind::Login => self.login_op()?,
            CallKind::AuthQuery => auth_query(rng),
            CallKind::AuthChange => self.auth_change(),
            CallKind::AuthEnable => (sender == Sender::Main).then_some(Op::AuthEnable {})?,
            CallKind::Compact => {
                let back = (rng.logarithmic(1, 7) - 1).cast_signed() * rng.one_of(&[0, 1]);
                let revision = (self.model.revision - back).max(self.model.compacted + 1);
                Op::Compact { revision }
            }
            CallKind::Defragment => Op::Defragment {},
            CallKind::Hash if rng.chance(0.25) => Op::Hash {},
            CallKind::Hash => match requests.revision(0.7, rng) {
                0 => Op::HashKv {},
                revision => Op::HashKvAt { revision },
            },
            CallKind::Snapshot => Op::Snapshot {},
            CallKind::AlarmRaise => Op::AlarmRaise { of: self.member() },
            CallKind::AlarmDisarm => Op::AlarmDisarm { of: self.machine() },
            CallKind::ClusterInfo => match rng.between(1, 4) {
                1 => Op::Alarms {},
                2 => Op::MemberList {
                    serializable: rng.chance(0.5),
                },
                _ => Op::Status {},
            },
            CallKind::Health => {
                use HealthProbe::{Grpc, Health, Livez, Readyz};
                let probe = rng.one_of(&[Grpc, Health, Livez, Readyz]);
                Op::Health { probe }
            }
            CallKind::MoveLeader => Op::MoveLeader { to: self.machine() },
            CallKind::LearnerChange => self.learner_change()?,
            CallKind::MemberUpdate => Op::MemberUpdate {
                second_url: rng.one_of(&[0, 1, 2]),
                of: self.machine(),
            },
            CallKind::Nonsense => return None,
        })
    }

    fn watch(&mut self) -> Op {
        if self.rng.chance(0.15) {
            (self.requests.keys, self.requests.ranges) = (vec![QUIET_KEY], vec![(QUIET_KEY, "c")]);
        }
        let mut op = self.requests.watch(1, &mut self.rng);
        if let Op::Watch(watch) = &mut op
            && self.rng.chance(0.15)
        {
            watch.options = Default::default();
        }
        op
    }

    /// Points the generator of key-value requests at the model's keys, leases and revisions.
    fn aim_requests(&mut self) {
        let key = self.key();
        let (model, requests) = (&self.model, &mut self.requests);
        requests.keys = vec![key];
        requests.keys.extend([key, self.rng.one_of(&self.mix.keys)]);
        requests.ranges = Vec::from(RANGES);
        requests
            .ranges
            .retain(|(first, end)| KeyRange::new(first, end).contains(key));
        requests.ranges.push(self.rng.one_of(&RANGES));
        requests.leases = match self.focus.lease {
            Some(lease) => vec![lease],
            None => model.leases.keys().copied().collect(),
        };
        let oldest = model.compacted.max(2);
        let older = model.revision - self.rng.logarithmic(1, 15).cast_signed();
        let future = model.revision + self.rng.logarithmic(1, 127).cast_signed();
        let far = if self.rng.chance(0.25) { future } else { older };
        requests.revisions = [oldest, far.max(oldest), model.revision.max(2)];
        requests.value_bytes = self.mix.value_bytes;
    }

    pub(super) fn key(&mut self) -> &'static str {
        let other = self.rng.one_of(&self.mix.keys);
        let key = *self.focus.key.get_or_insert(other);
        if self.rng.chance(FOCUS_SHARE) {
            key
        } else {
            other
        }
    }

    /// Returns a lease, which is granted first if there is none.
    pub(super) fn lease(&mut self) -> i64 {
        if let Some(lease) = self.focus.lease.filter(|_| self.rng.chance(FOCUS_SHARE)) {
            return lease;
        }
        let leases = Vec::from_iter(self.model.leases.keys().copied());
        let lease = match self.rng.pick(&leases) {
            Some(lease) if self.rng.chance(0.7) => *lease,
            _ => self.new_lease(),
        };
        self.focus.lease.get_or_insert(lease);
        lease
    }

    fn new_lease(&mut self) -> i64 {
        let Some(grant @ Op::LeaseGrant { lease, .. }) = self.lease_grant() else {
            return *LIVE_LEASE_IDS.start();
        };
        self.send_as_root(grant);
        if self.mix.lease_share > 0.0 && self.rng.chance(0.5) {
            let keys = [self.key(), self.rng.one_of(&self.mix.keys)];
            let (key, value, prev_kv) =
                (self.rng.one_of(&keys).into(), self.requests.value(), false);
            self.send_as_root(Op::Put {
                key,
                value,
                prev_kv,
                lease,
                options: Default::default(),
            });
        }
        lease
    }

    fn lease_grant(&mut self) -> Option<Op> {
        let mut free = Vec::from_iter(LIVE_LEASE_IDS);
        free.retain(|lease| !self.model.leases.contains_key(lease));
        // The lowest IDs are the most likely to have belonged to an earlier lease.
        let lease = *self.rng.pick(&free[..free.len().min(3)])?;
        self.focus.lease.get_or_insert(lease);
        let ttl = match self.target.has(Feature::Simulation) {
            true if self.rng.chance(0.4) => self.rng.logarithmic(1, self.mix.duration_ms / 1_000),
            true if self.rng.chance(0.8) => self.rng.logarithmic(32, 1_023),
            // `--clean` cannot find the leases that an aborted run leaves behind, so they must expire soon.
            false if self.target == Target::Cluster(Shared) => live::LEASE_TTL_S.unsigned_abs(),
            _ => (self.rng).logarithmic(live::LEASE_TTL_S.unsigned_abs(), TTL_S_MAX),
        };
        let ttl = ttl.cast_signed();
        Some(Op::LeaseGrant { lease, ttl })
    }

    fn lock_op(&mut self, kind: CallKind, sender: Sender) -> Op {
        let is_lock = matches!(kind, CallKind::Lock | CallKind::Unlock);
        let name = Text::from(if is_lock { LOCK } else { ELECTION });
        let acquire = |name, lease, value| match is_lock {
            true => Op::Lock { name, lease },
            false => Op::Campaign { name, lease, value },
        };
        let acquires = matches!(kind, CallKind::Lock | CallKind::Campaign);
        // The main client must not wait, but a racer may.
        let waits = acquires && sender == Sender::Racer && self.rng.chance(0.6);
        let needs_holder = waits
            || matches!(kind, CallKind::Unlock | CallKind::Leader)
            || kind == CallKind::Observe && sender == Sender::Main;
        let mut lease = match self.model.holders.get(name.as_str()) {
            Some(holder) => *holder,
            None => self.lease(),
        };
        if needs_holder && !self.model.holders.contains_key(name.as_str()) {
            let value = self.requests.value();
            self.send_as_root(acquire(name.clone(), lease, value));
        }
        if waits {
            lease = self.new_lease();
        }
        let (value, elected) = (self.requests.value(), 0);
        match kind {
            CallKind::Unlock => Op::Unlock { name, lease },
            CallKind::Proclaim => Op::Proclaim {
                name,
                lease,
                value,
                elected,
            },
            CallKind::Resign => Op::Resign {
                name,
                lease,
                elected,
            },
            CallKind::Leader => Op::Leader { name },
            CallKind::Observe => Op::Observe { name, for_ms: 1 },
            _ => acquire(name, lease, value),
        }
    }

    fn add_options(&mut self, step: &mut PlanStep, sender: Sender) {
        let call_ms = self.script.call_ms;
        if let Some(for_ms) = listening_ms(&mut step.op) {
            *for_ms = match sender {
                Sender::Main => {
                    (self.rng).logarithmic(call_ms, self.mix.longest_ms.clamp(call_ms, 511))
                }
                _ => self.duration_ms(8 * call_ms),
            };
            if sender != Sender::Main && step.op.is_watch() && self.rng.chance(0.1) {
                self.leave_unread(step);
            }
        }
        if self.mix.extreme_share > 0.0 && self.rng.chance(self.mix.extreme_share) {
            set_extreme_argument(&mut step.op, &mut self.rng);
        } else if sender == Sender::Main {
            self.make_revision_relative(step);
        }
        // Concurrent calls on a lease use the IDs that follow its own.
        let is_single = match step.op {
            Op::LeaseGrant { .. } => true,
            Op::LeaseKeepAlive { lease } => !LIVE_LEASE_IDS.contains(&lease),
            _ => false,
        };
        if step.can_pipeline() && !is_single && self.rng.chance(self.mix.batch_share) {
            let is_long = self.target.has(Feature::Simulation) && self.rng.chance(0.2);
            let count = Some(self.rng.logarithmic(2, if is_long { 31 } else { 7 }));
            match sender == Sender::Main && self.rng.chance(0.5) {
                true => step.when.repeat = count,
                false => step.when.in_flight = count,
            }
        }
    }

    fn leave_unread(&mut self, step: &mut PlanStep) {
        /// Time that a plan must leave a watch to catch up.
        const CATCH_UP_MS: u64 = 1_500;
        let unread_ms = self.duration_ms(self.script.call_ms);
        if let Some(for_ms) = listening_ms(&mut step.op).filter(|_| self.target == Target::Etcd) {
            *for_ms = unread_ms + CATCH_UP_MS;
            step.when.unread_ms = Some(unread_ms);
        }
    }

    /// Lets the client fill in most revisions, because it knows them better than the model. A few are far off.
    fn make_revision_relative(&mut self, step: &mut PlanStep) {
        let revision = match &step.op {
            Op::Compact { revision } | Op::HashKvAt { revision } => *revision,
            op => leaf_ops(op)
                .filter_map(|op| match op {
                    Op::Watch(watch) => Some(watch.start_revision),
                    Op::Get { revision, .. } => Some(*revision),
                    _ => None,
                })
                .max()
                .unwrap_or(0),
        };
        if step.op.is_watch() && revision == 0 && self.rng.chance(0.8) {
            step.when.at_revision = Some(Latest(1 - self.rng.logarithmic(1, 15).cast_signed()));
            step.when.resume = step
                .when
                .at_revision
                .take_if(|_| self.rng.chance(0.15))
                .is_some();
        } else if revision != 0 && self.rng.chance(0.8) {
            let (ahead, back) = (
                revision - self.model.compacted,
                revision - self.model.revision,
            );
            step.when.at_revision = Some(match self.rng.chance(0.03) {
                true => Latest(
                    self.rng.logarithmic(1, 1 << 62).cast_signed() * self.rng.one_of(&[-1, 1]),
                ),
                false if self.model.compacted > 0 && ahead.abs() < back.abs() => Compacted(ahead),
                false => Latest(back),
            });
        }
        if !self.target.has(Feature::Simulation) {
            (step.when.at_revision, step.when.resume) = (None, false);
        }
    }

    /// Sometimes names the member of `step` by its role, while every member serves.
    pub(super) fn vary_member(&mut self, step: &mut PlanStep) {
        let serving = self.serving();
        let is_whole = serving.len() as u64 == self.model.last_added;
        let is_fixed = matches!(step.op, Op::Login { .. } | Op::MoveLeader { .. });
        if is_whole && !is_fixed && self.rng.chance(0.1) {
            step.when.member = Some(match self.rng.between(1, 5) {
                1 => ANY_MEMBER,
                2 => LEADER,
                3 => MemberSelector::Named(MemberRole::Follower),
                4 => MemberSelector::Named(MemberRole::LastFollower),
                _ => MemberSelector::Rotate(serving),
            });
        }
    }

    /// Chooses a caller who may not make `op`, if possible for a single reason. Another reason would hide a missing check.
    fn denied_caller(&mut self, op: &Op) -> String {
        let mut users = self.model.nearly_allowed(op);
        if users.is_empty() || self.rng.chance(0.25) {
            users = Vec::from_iter(self.model.users.keys().map(String::as_str));
            users.retain(|user| !self.model.allows(user, op));
            users.push(ANONYMOUS);
        }
        self.rng.one_of(&users).to_owned()
    }

    /// Chooses a caller who may make `op`, and as seldom as possible `root`.
    fn caller(&mut self, op: &Op) -> String {
        if let Op::Login { user, .. } = op {
            return self.focus.user.get_or_insert(user.to_string()).clone();
        }
        if !self.model.is_auth_enabled {
            return ANONYMOUS.to_owned();
        }
        let mut users = Vec::from_iter(self.model.users.keys().cloned());
        users.retain(|user| user != ROOT && self.model.allows(user, op));
        if let Some(user) = self.focus.user.as_ref().filter(|it| users.contains(it)) {
            return user.clone();
        }
        if users.len() > 1 && self.rng.chance(0.8) {
            users.retain(|user| !self.model.is_admin(user));
        }
        let user = self
            .rng
            .pick(&users)
            .map_or(ROOT, String::as_str)
            .to_owned();
        if user != ROOT {
            self.focus.user.get_or_insert(user.clone());
        }
        user
    }
}
