//! The steps of root's client, which makes the change. It retries, and logs in again if its token has ended.

use super::calls::{Kind, LEASE, v2};
use super::changes::ChangeKind;
use super::labels::{
    AFTER, ANSWERED, ARRIVED, BEFORE, BEGIN, CALL, CHANGE, READY, RECOVERED, ROOT, ROOT_AGAIN,
    SETTLED, TOKEN, VISIBLE,
};
use super::plan::CellPlanner;
use super::states::{barrier, filler};
use super::{Credential, Phase, State};
use crate::fuzz::ops::{
    grant_permission, grant_role, login_as, plain_delete, plain_get, plain_txn, revoke_role,
};
use crate::fuzz::steps::{LEADER, exactly, login_step};
use crate::fuzz::twins::{APP, write_all_keys};
use crate::plan::PlanStep;
use gatehouse_judge::record::{GrantKind, Op, V2Ask};

impl CellPlanner {
    pub(super) fn admin_steps(&self) -> Vec<PlanStep> {
        let cell = &self.cell;
        let mut steps = vec![
            if self.starts_without_auth() {
                filler()
            } else {
                login_step("root")
            }
            .labelled(ROOT),
        ];
        if cell.has_state_first() {
            steps.extend(self.entering_first());
        }
        steps.push(self.witness(false).waiting_for(READY).labelled(BEFORE));
        let mut change = self.change_steps();
        // The member may know the first step of the change, and lack the others.
        let is_split = change[0].when.label.is_none()
            && cell.phase == Phase::After
            && cell.rng("split").chance(0.4);
        let neighbours = if is_split {
            Vec::new()
        } else {
            self.neighbours()
        };
        steps.extend(change.drain(..usize::from(is_split)));
        let mut begin = barrier(self.first_member()).labelled(BEGIN);
        begin.when.wait_for_start = cell.has_call_first().then(|| CALL.to_owned());
        steps.push(begin);
        let mut change = [
            self.before_change(),
            neighbours,
            change,
            self.after_change(),
        ]
        .concat();
        change[0].when.after_ms = Some(exactly(self.pause_ms()));
        if cell.change.kind == ChangeKind::ClusterForced {
            let later = change
                .iter_mut()
                .skip_while(|it| it.when.label.as_deref() != Some(CHANGE));
            later.for_each(|it| it.when.member = Some(self.member()));
        }
        steps.extend(change);
        if cell.phase == Phase::Open && cell.has_call_first() {
            steps.extend(
                self.calls
                    .iter()
                    .filter_map(|it| it.release())
                    .filter(|it| cell.state != State::NoSpace || matches!(it, Op::Unlock { .. }))
                    .map(PlanStep::plain),
            );
        }
        if cell.phase == Phase::Open
            && self
                .calls
                .iter()
                .any(|it| matches!(it.kind, Kind::Chunks(_)))
        {
            // A later entry shows the checker that the member has made the change visible.
            steps.extend([
                barrier(self.member()).waiting_for(ARRIVED),
                filler(),
                barrier(self.member()).labelled(VISIBLE),
            ]);
        }
        steps.push(
            barrier(self.member())
                .waiting_for(ANSWERED)
                .labelled(SETTLED),
        );
        let mut recovered = barrier(self.member()).labelled(RECOVERED);
        recovered.when.after_ms = Some(exactly(1));
        steps.push(recovered);
        steps
    }

    /// Whether the change ends with a login of the caller at the leader. A grant makes earlier JWTs too old for keys.
    pub(super) fn gets_new_token(&self) -> bool {
        let change = self.cell.change;
        match self.cell.credential {
            Credential::SimpleToken => {
                matches!(change.kind, ChangeKind::NewToken | ChangeKind::NewUser)
            }
            Credential::Jwt => change.is_gain && change.kind != ChangeKind::AuthDisabled,
            _ => false,
        }
    }

    /// Whether root also changes bob's roles, and changes them back at the caller's member. A member that lacks the first
    /// changes thinks that the second ones change nothing.
    pub(super) fn changes_bystander(&self) -> bool {
        self.role != APP && self.jwt().is_none() && !self.cell.call.is_v2()
    }

    /// Returns harmless writes just before the change, which may share its batch: to the keys, or to the same user and role.
    fn neighbours(&self) -> Vec<PlanStep> {
        let (cell, rng) = (&self.cell, &mut self.cell.rng("neighbours"));
        let is_plain = matches!(cell.state, State::NoSpace | State::Congested)
            || cell.change.is_gain
            || cell.change.is_timed();
        let mut ops = Vec::new();
        if !is_plain && !cell.call.is_v2() && cell.change.kind != ChangeKind::ClusterForced {
            let is_batch = matches!(cell.state, State::Lagging | State::Restarted);
            ops.extend(
                rng.chance(if is_batch { 0.8 } else { 0.3 })
                    .then(|| write_all_keys("before")),
            );
            if cell.credential != Credential::Jwt
                && (cell.state == State::Restarted || rng.chance(0.25))
            {
                ops.push(grant_role("alice", "App"));
                ops.extend(
                    (self.role != "root")
                        .then(|| grant_permission(self.role, GrantKind::Read, "t", "")),
                );
            }
        }
        ops.into_iter().map(PlanStep::plain).collect()
    }

    /// Returns root's login after the change, if auth is still on.
    fn login_again(&self) -> PlanStep {
        if self.cell.change.kind == ChangeKind::AuthDisabled {
            filler()
        } else {
            login_step("root")
        }
    }

    fn change_steps(&self) -> Vec<PlanStep> {
        let cell = &self.cell;
        let calls = cell
            .change
            .calls(self.role, cell.call.insufficient_permission());
        let has_forms =
            cell.change.kind == ChangeKind::NewPassword && !cell.call.is_v2() && !self.is_for_etcd;
        let mut steps = Vec::from_iter(calls.into_iter().map(|op| match op {
            Op::AuthEnable {} => PlanStep::plain(op).anonymous(),
            Op::Login { .. } => PlanStep::plain(op).in_session("alice"),
            Op::ChangePassword { user, password } if has_forms => {
                let forms = [
                    password.to_string(),
                    format!("@hash:{password}"),
                    format!("@longest:{password}"),
                    "@empty".to_owned(),
                ];
                let password = cell
                    .rng("form")
                    .pick(&forms)
                    .map_or(password, |it| it.into());
                PlanStep::plain(Op::ChangePassword { user, password })
            }
            op => PlanStep::plain(op),
        }));
        if self.gets_new_token() {
            steps.push(PlanStep::plain(login_as("alice")).in_session("alice"));
        }
        // Where only time or a fault changes the access, a login of root marks the moment.
        let last = steps.pop().unwrap_or_else(|| login_step("root"));
        steps.extend([
            last.labelled(CHANGE),
            self.witness(true).labelled(AFTER),
            self.login_again().labelled(ROOT_AGAIN),
        ]);
        steps.push(PlanStep::plain(match cell.state {
            State::NoSpace => plain_delete("b/m"),
            _ if cell.call.is_v2() => Op::put("a/k", "changed"),
            _ => write_all_keys("changed"),
        }));
        steps.extend(cell.change.undoing(self.role).map(PlanStep::plain));
        steps.extend((cell.change.is_undone && self.jwt().is_some()).then(|| login_step("root")));
        if self.changes_bystander() {
            steps.extend(
                [grant_role("bob", "App"), revoke_role("bob", "app2")].map(PlanStep::plain),
            );
        }
        steps
    }

    /// Returns a request of alice at the leader that needs her role. Its two decisions prove that the change has an effect.
    fn witness(&self, is_after: bool) -> PlanStep {
        let cell = &self.cell;
        if cell.call.is_v2() {
            let ask = match self.role {
                APP => V2Ask::Get {
                    key: "/a/k".into(),
                    quorum: true,
                },
                _ => V2Ask::UserList {},
            };
            return super::v2::of_alice(
                v2(ask),
                cell.credential == Credential::Password || !cell.affects_credential(),
            );
        }
        let step = PlanStep::plain(match self.role {
            _ if cell.change.kind == ChangeKind::KeyAttached => Op::LeaseTimeToLive {
                lease: LEASE,
                keys: true,
            },
            APP => plain_txn(vec![plain_get("a/k"), plain_delete("a/none")]),
            "gatehouse:backup" => Op::Snapshot {},
            "gatehouse:compact" => Op::Compact { revision: 1 },
            "gatehouse:maintain" => Op::HashKv {},
            _ => Op::UserList {},
        });
        let step = step.at(LEADER);
        match self.has_token() {
            _ if is_after && self.gets_new_token() => step.with_token_of(CHANGE),
            true => step.with_token_of(TOKEN),
            false => step.anonymous(),
        }
    }
}
