//! Draws logins, changes of users and roles, and calls that are meant to fail.

use super::Generator;
use super::calls::{Call, Sender, TTL_S_MAX};
use super::model::{ROOT, Token};
use crate::fuzz::LIVE_LEASE_IDS;
use crate::fuzz::calls::auth::auth_edge_case;
use crate::fuzz::focused_builder::ANONYMOUS;
use crate::fuzz::initial_state::{ORDINARY_USERS, ROLES, random_grant};
use crate::fuzz::ops::{add_user, grant_role, password, range_get, revoke_role};
use crate::fuzz::target::Feature;
use crate::fuzz::topics::{jwt, token_lifetime::FORGERIES};
use crate::plan::{MemberSelector, PlanStep};
use gatehouse_judge::record::{Grant, GrantKind, Op};

impl Generator {
    /// Makes `step` send a token of `user`. The main client logs in first if the user has none.
    pub(super) fn attach_token(
        &mut self,
        step: &mut PlanStep,
        user: &str,
        member: u64,
        sender: Sender,
    ) {
        self.model.expire(self.script.now_ms);
        if user == ANONYMOUS || !self.model.is_auth_enabled {
            step.when.anonymous = !self.model.users.is_empty();
            return;
        }
        let label = match self.model.tokens.get(user) {
            Some(token) => token.label.clone(),
            None => self.log_in(user, member),
        };
        match sender {
            Sender::Main => step.when.session = Some(user.to_owned()),
            _ => step.when.use_token_of = Some(label),
        }
    }

    /// Logs `user` in, usually at `member`, and returns the label of that step.
    fn log_in(&mut self, user: &str, member: u64) -> String {
        let is_elsewhere = !self.serving().contains(&member) || self.rng.chance(0.4);
        let member = if is_elsewhere { self.member() } else { member };
        let password =
            (self.model.users.get(user)).map_or(password(user, 1), |it| it.password.clone());
        let mut login = PlanStep::plain(Op::Login {
            user: user.into(),
            password: password.into(),
        });
        login.when.member = Some(MemberSelector::One(self.signer(member)));
        login.when.session = Some(user.to_owned());
        let label = self.script.label(&mut login);
        self.script.push(login);
        if !self.mix.is_eager {
            self.script.pause(self.script.call_ms / 2);
        }
        let plan = &self.script.plan;
        let ttl_ms = (plan.cluster.signed_tokens.as_ref())
            .map_or(plan.tokens.ttl_ms, |jwt| (jwt.ttl_s - 1) * 1_000);
        let token = Token {
            label: label.clone(),
            expires_ms: self.script.now_ms + ttl_ms,
        };
        self.model.tokens.insert(user.to_owned(), token);
        label
    }

    /// Returns `member` if it can issue tokens, and otherwise one that can.
    pub(super) fn signer(&self, member: u64) -> u64 {
        let jwt = self.script.plan.cluster.signed_tokens.as_ref();
        let signs = |member: &u64| jwt.is_none_or(|jwt| !jwt.verify_only.contains(member));
        let mut members = [member].into_iter().chain(self.serving());
        members.find(signs).unwrap_or(1)
    }

    pub(super) fn login_op(&mut self) -> Option<Op> {
        let other = self.rng.one_of(&ORDINARY_USERS).to_owned();
        let name = self.focus.user.clone().unwrap_or(other);
        self.login_of(&name)
    }

    pub(super) fn login_of(&self, name: &str) -> Option<Op> {
        let password = self.model.users.get(name)?.password.as_str().into();
        let user = name.into();
        Some(Op::Login { user, password })
    }

    /// Returns a change of users and roles that is valid in the model. It does not concern the user of the episode.
    pub(super) fn auth_change(&mut self) -> Op {
        let mut users = Vec::from(ORDINARY_USERS);
        users.retain(|user| Some(*user) != self.focus.user.as_deref());
        let (name, role) = (self.rng.one_of(&users), self.rng.one_of(&ROLES));
        match self.model.users.get(name) {
            None => add_user(name),
            _ if !self.model.roles.contains_key(role) => Op::RoleAdd { role: role.into() },
            Some(user) if !user.roles.contains(role) && self.rng.chance(0.4) => {
                grant_role(name, role)
            }
            _ if self.rng.chance(0.5) => Op::GrantPermission {
                role: role.into(),
                grant: random_grant(&mut self.rng),
            },
            // The outcome of this call is uncertain, so a later login must work either way.
            _ => match self.revocation(name, None) {
                Op::ChangePassword { user, .. } => Op::ChangePassword {
                    password: self.model.users[name].password.as_str().into(),
                    user,
                },
                op => op,
            },
        }
    }

    /// Returns a change that takes access from `user`: the access that `op` needs, if it is given.
    pub(super) fn revocation(&mut self, name: &str, op: Option<&Op>) -> Op {
        let user = || name.into();
        let known = self.model.users.get(name);
        let roles = Vec::from_iter(known.iter().flat_map(|it| it.roles.iter().cloned()));
        let any = self.rng.pick(&roles).and_then(|role| {
            let grant = self.rng.pick(self.model.roles.get(role)?)?;
            Some((role.clone(), grant.clone()))
        });
        let deciding = op.map_or(any, |op| self.model.deciding_grant(name, op));
        let is_admin = self.model.is_admin(name) && !matches!(op, Some(Op::Login { .. }));
        match (self.rng.between(1, 10), deciding) {
            (1..=6, _) if is_admin => revoke_role(name, ROOT),
            (1..=3, Some((role, _))) => revoke_role(name, &role),
            (4, Some((role, _))) => Op::RoleDelete { role: role.into() },
            (5, Some((role, Grant { key, range_end, .. }))) => Op::RevokePermission {
                role: role.into(),
                key,
                range_end,
            },
            (6, Some((role, mut grant))) => {
                let reads = op.is_some_and(|op| !gatehouse_judge::operations::may_write(op));
                grant.kind = if reads {
                    GrantKind::Write
                } else {
                    GrantKind::Read
                };
                let role = role.into();
                Op::GrantPermission { role, grant }
            }
            (1 | 7, _) => Op::UserDelete { user: user() },
            _ => {
                let is_first = known.is_some_and(|it| it.password == password(name, 1));
                let password = password(name, 1 + u64::from(is_first)).into();
                Op::ChangePassword {
                    user: user(),
                    password,
                }
            }
        }
    }

    /// Adds a call with a bad argument or a bad token.
    pub(super) fn nonsense(&mut self, member: u64) {
        let has_users = !self.model.users.is_empty();
        match self.rng.between(1, 6) {
            1 | 2 if has_users => self.odd_auth_calls(),
            3 | 4 if has_users && self.model.is_auth_enabled => self.bad_token(member),
            _ => {
                let op = self.odd_op();
                self.send_as_root(op);
            }
        }
    }

    fn odd_auth_calls(&mut self) {
        let earlier = self.model.clone();
        let ops = auth_edge_case(&mut self.rng);
        // Without auth, these calls could remove `root`. A real cluster keeps it for the next plan.
        if self.target.has(Feature::Simulation) && (self.mix.toggles_auth || ops.len() == 1) {
            ops.into_iter().for_each(|op| self.send_as_root(op));
        }
        for op in self.model.restore_access(&earlier) {
            self.send_as_root(op);
        }
    }

    fn odd_op(&mut self) -> Op {
        let (lease, is_simulated) = (*LIVE_LEASE_IDS.end(), self.target.has(Feature::Simulation));
        let (key, range_end) = self.rng.one_of(&[("c", "a"), ("a", "a"), ("\0", "")]);
        match self.rng.between(1, 9) {
            1 if is_simulated => Op::LeaseGrant {
                lease: self.rng.one_of(&[lease, -1, i64::MAX]),
                ttl: self.rng.one_of(&[0, -1, TTL_S_MAX.cast_signed() + 1]),
            },
            2 => Op::LeaseRevoke { lease },
            3 => Op::LeaseKeepAlive { lease },
            4 => Op::LeaseTimeToLive { lease, keys: true },
            5 => Op::leased_put(self.key(), self.requests.value(), lease),
            6 => Op::Compact {
                revision: self.rng.one_of(&[-1, 0, self.model.compacted, i64::MAX]),
            },
            7 => Op::Delete {
                key: key.into(),
                range_end: range_end.into(),
                prev_kv: true,
            },
            _ => range_get(key, range_end, 0),
        }
    }

    /// Adds a call with a token that the client has made itself, or with none.
    fn bad_token(&mut self, member: u64) {
        let kind = self.kind(|kind| kind.is_repeatable() && kind != super::CallKind::Login);
        let Some(mut call) = self.draw_call(kind, member, Sender::Main) else {
            return;
        };
        let session = Some("bad-token".to_owned());
        let step = |op| {
            let mut step = PlanStep::plain(op);
            step.when.member = Some(MemberSelector::One(self.signer(member)));
            step.when.session.clone_from(&session);
            step
        };
        let login = |number| Op::Login {
            user: ROOT.into(),
            password: password(ROOT, number).into(),
        };
        let (first, mut second) = (step(login(1)), step(login(2)));
        if self.model.has_jwts {
            second = jwt::issue_any(second, &call.user, &mut self.rng);
        } else {
            second.when.forge_token = Some(self.rng.one_of(&FORGERIES));
        }
        call.step.when.anonymous = !self.target.has(Feature::Simulation) || self.rng.chance(0.2);
        call.step.when.session = session.filter(|_| !call.step.when.anonymous);
        let mut steps = vec![first, second];
        steps.retain(|_| !call.step.when.anonymous);
        steps.push(call.step);
        self.send_without_retries(steps);
    }

    /// Sends `steps` from another client, which does not log in again if its token is rejected.
    fn send_without_retries(&mut self, mut steps: Vec<PlanStep>) {
        steps[0].when.wait_for = Some(self.anchor().label);
        if let Some(client) = self.script.idle_client() {
            for mut step in steps {
                (step.when.at_revision, step.when.resume) = (None, false);
                self.script.push_to(client, step);
            }
        }
    }

    /// Sends `racer` once more with the same token, after the main client's last step.
    pub(super) fn repeat_with_old_token(&mut self, racer: &Call) {
        let mut again = racer.clone();
        let when = &mut again.step.when;
        (
            when.label,
            when.wait_for,
            when.wait_for_start,
            when.after_ms,
        ) = (None, None, None, None);
        when.in_flight = None;
        let is_brief = again.step.op.place().is_none();
        if let Some(for_ms) = super::listening_ms(&mut again.step.op) {
            (*for_ms, again.step.when.unread_ms) = (self.script.call_ms, None);
        }
        if is_brief && self.serving().contains(&racer.member) {
            self.send(again);
        }
    }
}
