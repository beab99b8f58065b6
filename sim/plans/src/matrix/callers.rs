//! The steps of alice and of the bystander. Both send requests about twins before the change, at the moment at which the member is
//! in its state, and after it has recovered.

use super::calls::{Kind, Round};
use super::changes::ChangeKind;
use super::labels::{
    ANSWERED, ARRIVED, BEGIN, CALL, CHANGE, DONE, LOST, PREPARED, READY, RECOVERED, ROOT,
    ROOT_AGAIN, SERVING, TOKEN, WARM,
};
use super::plan::{CellPlanner, EXPIRY_MS};
use super::states::{UNREAD_MS, probe};
use super::{Credential, MatrixCall, Phase, State, v2};
use crate::fuzz::ops::{
    grant_role, login_as, login_with, plain_delete, plain_get, revoke_role, serializable_get,
};
use crate::fuzz::steps::{LEADER, exactly, in_batches, login_step, together};
use crate::fuzz::twins::{APP, Mix, Twins};
use crate::plan::{ExternalJwt, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, V2Ask};

/// Longer than the members' request timeout, so that a member without a quorum answers.
const TIMEOUT_MS: u64 = 9_000;

/// Longer than any change, and than the time in which a member enters its state and leaves it again.
const OPEN_MS: u64 = 2_200;

/// Number of reads with which a client follows a member that catches up.
const POLLS: u64 = 8;

/// The session of the call `login`, and that of a login after the change.
const AGAIN: &str = "again";
const FRESH: &str = "fresh";

impl CellPlanner {
    /// Whether alice has a token before the change, in the step `token`.
    pub(super) fn has_token(&self) -> bool {
        let (kind, credential) = (self.cell.change.kind, self.cell.credential);
        match credential {
            _ if self.cell.call.is_v2() || kind == ChangeKind::AuthEnabled => false,
            Credential::Certificate => !self.cell.affects_credential(),
            Credential::ProviderToken => true,
            _ => !matches!(kind, ChangeKind::NewToken | ChangeKind::NewUser),
        }
    }

    fn mix(&self, is_alice: bool) -> Mix {
        let cell = &self.cell;
        Mix {
            administration: if self.role == APP { 4 } else { 30 },
            is_auth_on: !cell.change.switches_auth() && cell.call.name != "auth-disable",
            may_be_privileged: self.role == "gatehouse:maintain" || is_alice && self.role == "root",
            has_backups: cell.call.rpc != "Snapshot",
            // The timeout of an Observe call in the JSON gateway would end a kept stream.
            has_queues: cell.change.kind != ChangeKind::ClusterForced
                && !(cell.keeps_stream() && self.is_json()),
            has_range_stream: !self.is_for_etcd && !self.is_json(),
            has_sessions: is_alice,
        }
    }

    /// Returns `share` quarters of the shapes of one round. Most belong to the cells of the calls on keys.
    fn shapes(&self, share: usize, is_alice: bool, rng: &mut Rng) -> Vec<PlanStep> {
        match self.cell.group().0 {
            // `docs/differences.md`: with this flag, the permissions on directories are those of etcd.
            _ if self.is_checked_by_receiver() => Vec::new(),
            _ if self.cell.call.is_v2() => v2::shapes(share, rng)
                .into_iter()
                .map(|(op, is_own)| match is_own {
                    true => v2::of_alice(op, self.cell.credential == Credential::Password),
                    false => PlanStep::plain(op),
                })
                .collect(),
            APP => self.twins.shapes(4 * share, self.mix(is_alice), rng),
            _ => self.twins.shapes(2 * share, self.mix(is_alice), rng),
        }
    }

    pub(super) fn caller_steps(&self) -> Vec<PlanStep> {
        let (cell, rng) = (&self.cell, &mut self.cell.rng("alice"));
        let mut steps = [self.logins(rng), self.preparation()].concat();
        let mut first = probe().at(self.first_member());
        first.when.wait_for = cell.has_state_first().then(|| SERVING.to_owned());
        steps.extend([
            probe().at(LEADER).waiting_for(ROOT).labelled(PREPARED),
            first,
        ]);
        // A sequence finds a decision that is remembered, and a batch one that is shared.
        let size = if cell.change.is_timed() {
            32
        } else {
            rng.one_of(&[1, 4, 16, 32])
        };
        let size = if cell.call.is_v2() { 2 } else { size };
        let repeated = [self.shapes(2, true, rng), self.shapes(2, true, rng)];
        let warm = self
            .calls
            .iter()
            .filter(|_| cell.calls_twice())
            .map(|it| self.call_step(it, 1).labelled(&cell.label(WARM, it)));
        let warm = [together(warm), in_batches(size, repeated.concat())].concat();
        steps.extend(warm.into_iter().map(|it| it.at(self.first_member())));
        steps.push(probe().at(self.first_member()).labelled(READY));
        let [early, late] = repeated;
        steps.extend(self.at_the_change(early, rng));
        steps.push(probe().labelled(ANSWERED));
        steps.extend(self.after_recovery(late, size, rng));
        self.finish(steps)
    }

    pub(super) fn bystander_steps(&self) -> Option<Vec<PlanStep>> {
        let (cell, rng) = (&self.cell, &mut self.cell.rng("bob"));
        if cell.call.is_v2() {
            return None;
        }
        let login =
            (cell.credential != Credential::Certificate).then(|| login_step("bob").at(LEADER));
        let mut shapes = vec![
            PlanStep::plain(plain_get("b/k")),
            PlanStep::plain(serializable_get("a/k")),
        ];
        shapes.extend(self.shapes(1, false, rng));
        let mut steps = Vec::from_iter(login.clone());
        let racing = self.racing_steps();
        let later = shapes.iter().map(|it| it.clone().waiting_for(DONE));
        let first = probe().at(LEADER).waiting_for(READY);
        steps.extend(together(
            [first]
                .into_iter()
                .chain(self.open_watches(1, false, rng))
                .chain(later)
                .chain(racing),
        ));
        steps.push(probe().waiting_for(RECOVERED));
        steps.extend(login);
        steps.extend(together(shapes));
        Some(self.finish(steps))
    }

    /// Returns the bystander's steps that run from the first faults on, if the member or the change takes its time.
    fn racing_steps(&self) -> Vec<PlanStep> {
        let cell = &self.cell;
        let repeated = |op, times, pause_ms| {
            let mut step = PlanStep::plain(op).at(self.first_member());
            (step.when.repeat, step.when.after_ms) = (Some(times), Some(exactly(pause_ms)));
            step
        };
        let poll =
            |times, pause_ms| repeated(serializable_get("a/k"), times, pause_ms).within_ms(1_000);
        let mut steps = Vec::new();
        if cell.change.is_timed() {
            // Neither constant nor rare use of a token may end it, or keep another alive.
            let is_constant =
                cell.credential == Credential::SimpleToken && cell.phase == Phase::After;
            let pause_ms = if is_constant { 50 } else { 450 };
            steps.push(poll(EXPIRY_MS / pause_ms, pause_ms));
        } else if cell.state == State::Distant {
            // No read may rely on a barrier that began too early, or that has not ended.
            steps.extend([poll(POLLS, 20), repeated(plain_get("a/k"), 1, 0)]);
            steps.extend(
                (1..=POLLS).map(|number| repeated(serializable_get("a/k"), 1, 250 * number)),
            );
            steps.push(repeated(plain_delete("d/none"), POLLS, 100).at(LEADER));
            steps.extend(self.oversized_put());
        }
        steps.into_iter().map(|it| it.waiting_for(BEGIN)).collect()
    }

    /// Returns `count` watches that are open across the change, and one that closes before it.
    fn open_watches(&self, count: usize, is_alice: bool, rng: &mut Rng) -> Vec<PlanStep> {
        if self.cell.call.is_v2() || self.is_for_etcd {
            return Vec::new();
        }
        let lists = [(count, self.listening_ms()), (usize::from(is_alice), 2)];
        let watches = lists
            .map(|(count, for_ms)| Twins::open_watches(count, for_ms, self.mix(is_alice), rng));
        watches
            .concat()
            .into_iter()
            .map(|it| it.at(self.first_member()))
            .collect()
    }

    /// Returns a request with root's token from after the change. The member may not know it, or whether auth is on.
    fn as_root_again(&self, op: Op) -> PlanStep {
        match self.cell.change.kind {
            ChangeKind::AuthDisabled => PlanStep::plain(op).in_session("nobody"),
            _ => PlanStep::plain(op).with_token_of(ROOT_AGAIN),
        }
    }

    /// Sets the transport and the timeout.
    fn finish(&self, mut steps: Vec<PlanStep>) -> Vec<PlanStep> {
        // A held call may begin to wait for a quorum only after the expiry.
        let cell = &self.cell;
        let waits_twice =
            cell.change.is_timed() && (cell.state, cell.phase) == (State::CutOff, Phase::Held);
        let timeout_ms = TIMEOUT_MS + EXPIRY_MS * u64::from(waits_twice);
        for step in &mut steps {
            step.when.json = self.is_json() && step.has_json_form();
            // The JSON gateway does not confirm an Observe call on an election without a leader.
            let is_unconfirmed = step.when.json
                && step.when.label.is_none()
                && matches!(step.op, Op::Observe { .. });
            step.when
                .timeout_ms
                .get_or_insert(if is_unconfirmed { 100 } else { timeout_ms });
        }
        steps
    }

    /// Returns the steps in which alice's client gets her credential and its twins.
    fn logins(&self, rng: &mut Rng) -> Vec<PlanStep> {
        let cell = &self.cell;
        if cell.call.is_v2() {
            return Vec::new();
        }
        let mut own = match (cell.credential, self.jwt()) {
            (Credential::ProviderToken, Some(jwt)) => {
                let mut step = PlanStep::plain(Op::AuthStatus {});
                step.when.issue = Some(ExternalJwt {
                    user: "alice".to_owned(),
                    ttl_s: jwt.ttl_s,
                    provider: true,
                    ..ExternalJwt::default()
                });
                vec![step]
            }
            (Credential::SimpleToken | Credential::Jwt, _) if self.has_token() => {
                vec![login_step("alice")]
            }
            _ => Vec::new(),
        };
        let position = if cell.affects_credential() {
            0
        } else {
            own.len()
        };
        if !self.starts_without_auth() {
            let mut invalid = Twins::invalid_token(self.jwt().as_ref(), rng);
            let last = invalid.split_off(1);
            own = together(own.into_iter().chain(self.twins.logins(rng)).chain(invalid));
            own.extend(last);
            // A provider's token has the most ways to be invalid.
            for _ in (0..4)
                .filter(|_| cell.credential == Credential::ProviderToken && !cell.change.is_timed())
            {
                own.push(PlanStep::plain(serializable_get("d/k")).in_session("invalid"));
                own.extend(Twins::invalid_token(self.jwt().as_ref(), rng));
            }
        }
        if self.has_token() {
            own[position].when.label = Some(TOKEN.to_owned());
        }
        own.into_iter().map(|it| it.at(LEADER)).collect()
    }

    /// Returns the steps that alice's client makes as root, because a resignation needs the response to its campaign.
    fn preparation(&self) -> Vec<PlanStep> {
        let cell = &self.cell;
        let is_open = cell.phase == Phase::Open;
        let mut stages: [Vec<Op>; 2] = Default::default();
        for call in &self.calls {
            // A v2 watch waits as long as its key has no history.
            let rounds = [
                cell.calls_twice().then_some(1),
                (!is_open || !call.is_v2()).then_some(2),
            ];
            let lists = rounds.into_iter().flatten().map(call.preparation);
            for ops in lists.chain(is_open.then(|| call.obstacle())) {
                for (stage, op) in stages.iter_mut().zip(ops) {
                    stage.extend((!stage.contains(&op)).then_some(op));
                }
            }
        }
        let as_root = |op| match self.starts_without_auth() {
            true => PlanStep::plain(op).at(LEADER).waiting_for(ROOT),
            false => PlanStep::plain(op).at(LEADER).with_token_of(ROOT),
        };
        stages
            .into_iter()
            .flat_map(|ops| together(ops.into_iter().map(as_root)))
            .collect()
    }

    /// Returns the calls and the requests that meet the member in its state, as one batch.
    fn at_the_change(&self, repeated: Vec<PlanStep>, rng: &mut Rng) -> Vec<PlanStep> {
        let cell = &self.cell;
        let calls = self
            .calls
            .iter()
            .map(|it| self.call_step(it, 2).labelled(&cell.label(CALL, it)));
        let (mut steps, mut later) = (Vec::from_iter(calls), repeated);
        later.extend(self.shapes(2, true, rng));
        if cell.call.is_v2() {
            let ask = V2Ask::Put {
                key: "/a/j".into(),
                value: "new".into(),
            };
            later.push(PlanStep::plain(Op::V2 {
                user: "alice".into(),
                password: "alice-2".into(),
                ask,
            }));
        } else {
            later.extend(
                [Op::put("z", "1"), serializable_get("z")].map(|op| self.as_root_again(op)),
            );
            later.extend(["invalid", "nobody"].into_iter().flat_map(|session| {
                [serializable_get("d/k"), Op::put("d/k", "1")]
                    .map(|op| PlanStep::plain(op).in_session(session))
            }));
            later.push(PlanStep::plain(self.twins.wrong_login(rng)).in_session("wrong"));
            later.push(PlanStep::plain(login_with("alice", "alice-2")).in_session(FRESH));
        }
        later.extend(
            self.oversized_put()
                .filter(|_| cell.state == State::Lagging),
        );
        if cell.change.kind == ChangeKind::ClusterForced {
            later.extend(
                [plain_get("z"), Op::UserList {}].map(|op| PlanStep::plain(op).with_token_of(LOST)),
            );
        }
        if self.changes_bystander() {
            later.extend(
                [revoke_role("bob", "App"), grant_role("bob", "app2")]
                    .map(|op| self.as_root_again(op)),
            );
        }
        later.push(probe().labelled(ARRIVED));
        let waiting = steps.iter_mut().filter(|_| !cell.has_call_first());
        for step in waiting.chain(&mut later) {
            let when = &mut step.when;
            when.wait_for = Some(DONE.to_owned());
            if self.gets_new_token()
                && when.session.is_none()
                && when.use_token_of.is_none()
                && !when.anonymous
            {
                when.use_token_of = Some(CHANGE.to_owned());
            }
        }
        // Only the first step of a batch can keep its stream, and the others begin with it.
        let count = if self.role == APP { 4 } else { 2 };
        let first = (!cell.keeps_stream()).then(|| {
            [
                vec![probe().at(LEADER)],
                self.open_watches(count, true, rng),
            ]
            .concat()
        });
        together(first.into_iter().flatten().chain(steps).chain(later))
    }

    fn after_recovery(&self, repeated: Vec<PlanStep>, size: usize, rng: &mut Rng) -> Vec<PlanStep> {
        // After a cut-off, these reads arrive while the member catches up.
        let mut poll = PlanStep::plain(serializable_get("a/k"));
        poll.when.repeat = Some(POLLS);
        let is_healing = self.cell.state == State::CutOff && !self.cell.call.is_v2();
        let mut steps = together(
            [PlanStep::plain(plain_get("a/k")), poll]
                .into_iter()
                .filter(|_| is_healing),
        );
        steps.push(probe().waiting_for(RECOVERED));
        let mut shapes = [repeated, self.shapes(2, true, rng)];
        if !self.cell.call.is_v2() {
            let logins = [login_as("alice"), login_with("alice", "alice-2")]
                .map(|op| PlanStep::plain(op).in_session(FRESH));
            // A login that overlaps the change may succeed, so only a use of its token shows a race.
            let uses = [AGAIN, "second"].map(|it| PlanStep::plain(plain_get("d/k")).in_session(it));
            steps.extend(together(logins.into_iter().chain(uses)));
            // Most changes leave nothing for the former token to decide.
            let is_ended =
                self.cell.credential == Credential::Jwt || !self.cell.change.is_about_roles();
            for step in shapes.iter_mut().skip(usize::from(!is_ended)).flatten() {
                step.when.session.get_or_insert_with(|| FRESH.to_owned());
            }
            let core = [
                serializable_get("a/k"),
                plain_get("a/k"),
                Op::put("b/k", "late"),
                plain_get("p/1"),
                plain_get("d/k"),
                Op::RoleGet {
                    role: "app2".into(),
                },
            ];
            shapes[0].extend(core.into_iter().flat_map(|op| {
                [
                    PlanStep::plain(op.clone()),
                    PlanStep::plain(op).in_session(FRESH),
                ]
            }));
        }
        steps.extend(in_batches(size, shapes.concat()));
        steps
    }

    fn listening_ms(&self) -> u64 {
        self.pause_ms()
            + OPEN_MS
            + if self.cell.state == State::Congested {
                UNREAD_MS
            } else {
                0
            }
    }

    fn call_step(&self, call: &MatrixCall, round: Round) -> PlanStep {
        let cell = &self.cell;
        if call.is_v2() {
            return v2::of_alice((call.op)(round), cell.credential == Credential::Password);
        }
        let mut step = PlanStep::plain((call.op)(round));
        let listening_ms = match (round, cell.phase) {
            (1, _) => 50,
            (_, Phase::Open) => self.listening_ms(),
            _ => 300,
        };
        match &mut step.op {
            Op::Watch(watch) if call.kind == Kind::Stream => {
                let is_congested = cell.state == State::Congested && round == 2;
                (watch.for_ms, watch.options.prev_kv) = (listening_ms, is_congested);
                step.when.unread_ms = is_congested.then_some(UNREAD_MS);
            }
            Op::Observe { for_ms, .. } => *for_ms = listening_ms,
            Op::Login { .. } => step.when.session = Some(AGAIN.to_owned()),
            _ => {}
        }
        step.when.keep_stream = cell.keeps_stream();
        step
    }
}
