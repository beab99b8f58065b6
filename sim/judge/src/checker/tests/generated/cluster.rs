//! The generated cluster, which handles calls correctly. Members lag and restart, look up tokens and compare passwords
//! in their own state, and commit entries late.

use super::clients::{CallStage, GeneratedClient};
use super::{HistoryGenerator, RULES};
use crate::checker::tests::script::*;
use crate::model::Refusal;
use crate::record::{Op, Reply, What};

impl HistoryGenerator {
    pub(super) fn toggle_lag(&mut self) {
        let member = 1 + self.random.below(MEMBERS);
        if self.script.lagging.remove(&member) {
            self.script.catch_up(member);
        } else {
            self.script.lagging.insert(member);
        }
    }

    /// Commits a refresh or an expiry of a recent token. The expiry is either due, or outdated by a later refresh.
    pub(super) fn commit_token_entry(&mut self) {
        let back = self.random.below((self.tokens.len() as u64).min(6));
        let login = self.tokens[self.tokens.len() - 1 - usize::try_from(back).unwrap()];
        let count = self.script.model().token(login).unwrap().refreshes;
        let now_ms = self.script.now_ms();
        let refreshed_ms = self.refreshed_ms.get(&login).copied();
        match self.random.below(10) {
            0..3 if count > 0 => self.script.expire(login, count - 1),
            3..9 if refreshed_ms.is_some_and(|at| now_ms > at + RULES.ttl_ms * 5 / 4) => {
                self.script.expire(login, count)
            }
            _ => {
                // The refresh time is known only if some member applies the entry at once.
                if self.script.lagging.len() < usize::try_from(MEMBERS).unwrap() {
                    self.refreshed_ms.insert(login, now_ms + 10);
                } else {
                    self.refreshed_ms.remove(&login);
                }
                self.script.refresh(&[login])
            }
        };
    }

    pub(super) fn restart(&mut self) {
        let member = 1 + self.random.below(MEMBERS);
        for number in 0..self.clients.len() {
            if self.clients[number].member == member {
                self.abandon_call(number);
            }
        }
        let applied = self.script.applied(member);
        let index = applied - self.random.below(applied.min(3));
        self.script.restart(member, index);
    }

    pub(super) fn begin(&mut self, number: usize, call: u64) -> CallStage {
        let GeneratedClient {
            token,
            member,
            ref op,
            ..
        } = self.clients[number];
        let op = op.clone();
        match &op {
            Op::Login { user, password } => self.check_password(call, member, user, password),
            Op::Get {
                serializable: true, ..
            } => CallStage::Barrier { call, index: 0 },
            Op::Get { .. }
            | Op::AuthStatus {}
            | Op::UserGet { .. }
            | Op::UserList {}
            | Op::RoleGet { .. }
            | Op::RoleList {} => {
                let index = self.script.index();
                CallStage::Barrier { call, index }
            }
            _ => self.resolve(call, member, token),
        }
    }

    /// Compares a login's password once the member has caught up, as after a ReadIndex.
    fn check_password(&mut self, call: u64, member: u64, user: &str, password: &str) -> CallStage {
        let index = self.script.applied(member);
        if index < self.script.index() && !self.skips_barrier {
            return CallStage::Sent(call); // The member has not caught up yet.
        }
        let state = &self.script.states[usize::try_from(index).unwrap()];
        let accounts = state.accounts().clone();
        let refusal = match accounts.user(user) {
            _ if !accounts.is_enabled() => Refusal::NotEnabled,
            Some(found) if found.password == password => {
                let request = self.script.propose(call);
                let epoch = accounts.epoch(user).unwrap();
                return CallStage::PasswordChecked {
                    call,
                    request,
                    epoch,
                };
            }
            _ => Refusal::AuthFailed,
        };
        self.script.push(What::Served {
            member,
            call,
            index,
        });
        self.script.respond(call, Err(refusal));
        CallStage::Idle
    }

    /// Looks up a write's token in the member's local state.
    fn resolve(&mut self, call: u64, member: u64, token: Option<u64>) -> CallStage {
        let applied = self.script.applied(member);
        if !self.has_applied_login(token, applied) {
            return CallStage::Sent(call);
        }
        let state = &self.script.states[usize::try_from(applied).unwrap()];
        let named = state.accounts().is_enabled();
        let revision = state.accounts().revision();
        if named && token.is_some_and(|token| !state.is_token_valid(token)) {
            self.script.respond(call, Err(Refusal::InvalidToken));
            return CallStage::Idle;
        }
        CallStage::Resolved {
            call,
            revision,
            named,
        }
    }

    /// Whether a member at index `applied` has applied the token's login.
    pub(super) fn has_applied_login(&self, token: Option<u64>, applied: u64) -> bool {
        let issued = token.and_then(|token| self.script.model().token(token));
        issued.is_none_or(|issued| issued.index <= applied)
    }

    /// Commits a proposal and returns its response, or `None` for a login that must be retried.
    pub(super) fn commit(&mut self, stage: CallStage) -> Option<ScriptResponse> {
        match stage {
            CallStage::Proposed {
                request,
                revision,
                named,
                ..
            } => Some(self.script.commit_from(request, revision, named)),
            CallStage::PasswordChecked { request, epoch, .. } => {
                let user = self.script.login_user(request);
                let accounts = self.script.model().accounts();
                if accounts.is_enabled() && accounts.epoch(&user) == Some(epoch) {
                    if !self.script.model().can_issue_token(&user) {
                        let refusal = Err(Refusal::TooManyTokens);
                        return Some(self.script.commit_as(request, 0, refusal));
                    }
                    let reply = Reply::default();
                    return Some(self.script.commit_as(request, 0, Ok(reply)));
                }
                self.script.commit_login_retry(request);
                None
            }
            _ => None,
        }
    }
}
