//! The state machine's part of a login: it provides the password hash to check against, and applies the `Authenticate`
//! log entry. It never sees a plaintext password or token.

use super::super::LoginRecord;
use super::super::command::{Authenticate, SimpleTokenId, TokenKind};
use super::super::effects::ApplyEffects;
use super::super::name::UserName;
use super::super::outcome::{ApplyError, ApplyResponse, StoreWrite};
use super::super::record::TokenRecord;
use super::AuthStore;
use crate::planted::{Bug, planted};

impl AuthStore {
    /// Returns the data needed to check a login of `user`, including the password hash, or `None` for an unknown user.
    pub(in crate::state) fn login_record(&self, user: &UserName) -> Option<LoginRecord> {
        self.users.get(user).map(|record| LoginRecord {
            password: record.password.clone(),
            no_password: record.no_password,
            epoch: self.epoch(record),
        })
    }

    pub(in crate::state) fn created_revision(&self, user: &UserName) -> Option<u64> {
        self.users.get(user).map(|record| record.created_revision)
    }

    /// Applies a login whose password has already been verified, and issues a token.
    ///
    /// The user's credentials may have been invalidated since the password was verified. This happens if the password
    /// was changed, or if the user was deleted and created again. In that case no token is issued, and the response
    /// says that the login must be retried.
    ///
    /// # Errors
    /// Returns [`ApplyError::AuthNotEnabled`] if auth is disabled, [`ApplyError::AuthFailed`] if the user is unknown or
    /// has no password, and [`ApplyError::TooManyTokens`] at the token limit.
    pub(in crate::state) fn authenticate(
        &mut self,
        index: u64,
        login: Authenticate,
        effects: &mut ApplyEffects,
    ) -> Result<ApplyResponse, ApplyError> {
        let Authenticate {
            user: name,
            epoch: compared_epoch,
            kind,
            prefix_hash,
            limits,
        } = login;
        if !self.enabled {
            return Err(ApplyError::AuthNotEnabled);
        }
        let user = self.users.get(&name).ok_or(ApplyError::AuthFailed)?;
        if user.no_password || user.password.0.is_empty() {
            return Err(ApplyError::AuthFailed);
        }
        let epoch = self.epoch(user);
        if compared_epoch != epoch && !planted(Bug::AuthnChangepwToctouA) {
            return Ok(ApplyResponse::AuthenticateAgain);
        }
        match kind {
            // The member that received the login signs the JWT. Nothing is stored.
            TokenKind::Jwt => Ok(ApplyResponse::Admitted(self.revision)),
            TokenKind::Simple => {
                self.enforce_token_limits(&name, limits, effects)?;
                let key = SimpleTokenId { index, prefix_hash };
                let record = TokenRecord {
                    user: name,
                    epoch,
                    refresh_count: 0,
                    refresh_index: index,
                };
                self.tokens.insert(key, record.clone());
                effects.writes.push(StoreWrite::Token(key, Some(record)));
                Ok(ApplyResponse::Authenticated(key))
            }
        }
    }
}

#[cfg(simulated)]
#[cfg(test)]
mod tests {
    use crate::planted::{Bug, plant};
    use crate::state::tests::memory_store::{MemoryStore, apply_as_cluster};
    use crate::state::*;

    fn apply(state: &mut State, op: Op) -> ApplyResponse {
        apply_as_cluster(state, op).unwrap()
    }

    /// Applies a login for a user whose password was changed after the login's password check. Returns the resulting
    /// state and response.
    fn login_racing_password_change() -> (State, ApplyResponse) {
        let hash = |text: &'static str| PasswordHash(text.into());
        let root = UserAdd {
            name: ROOT.into(),
            password: hash("old"),
            no_password: false,
        };
        let mut state = State::restore(PersistedStateRecords::default());
        apply(&mut state, Op::UserAdd(root));
        apply(&mut state, Op::UserGrantRole(ROOT.into(), ROOT.into()));
        apply(&mut state, Op::AuthEnable);
        let compared = state.login_record(&ROOT.into()).unwrap();
        apply(&mut state, Op::UserChangePassword(ROOT.into(), hash("new")));
        let (user, epoch, kind) = (ROOT.into(), compared.epoch, TokenKind::Simple);
        let login = Authenticate {
            user,
            epoch,
            kind,
            prefix_hash: [1; 32],
            limits: TokenLimits::default(),
        };
        let response = apply(&mut state, Op::Authenticate(login));
        (state, response)
    }

    #[test]
    fn login_issues_no_token_after_a_concurrent_password_change() {
        let (state, response) = login_racing_password_change();
        assert_eq!(response, ApplyResponse::AuthenticateAgain);
        assert!(state.image().tokens.is_empty());
    }

    #[test]
    fn passwordless_user_cannot_log_in_even_if_a_password_hash_is_stored() {
        let password = PasswordHash("left over".into());
        let user = UserRecord {
            password,
            no_password: true,
            ..UserRecord::default()
        };
        let mut state = State::restore(PersistedStateRecords {
            meta: StateMeta {
                auth_enabled: true,
                ..StateMeta::default()
            },
            users: [("alice".into(), user)].into(),
            ..PersistedStateRecords::default()
        });
        let (user, kind) = ("alice".into(), TokenKind::Simple);
        let login = Authenticate {
            user,
            epoch: 0,
            kind,
            prefix_hash: [1; 32],
            limits: TokenLimits::default(),
        };
        let op = Op::Authenticate(login);
        let command = Command {
            request_id: 1,
            caller: Caller::ANONYMOUS,
            op,
        };
        let applied = state
            .apply(1, 1, Some(command), &MemoryStore::default())
            .unwrap();
        assert_eq!(applied.result, Err(ApplyError::AuthFailed));
    }

    #[test]
    fn planted_bug_allows_a_login_with_the_old_password() {
        plant(Some(Bug::AuthnChangepwToctouA));
        let (state, response) = login_racing_password_change();
        plant(None);
        let ApplyResponse::Authenticated(key) = response else {
            panic!("no token in {response:?}")
        };
        let epoch = state.token(&key).unwrap().epoch;
        let credential = Credential::SimpleToken(key, epoch);
        let identity = CallerIdentity::User(ROOT.into(), credential);
        let caller = Caller {
            identity,
            auth_revision: state.auth_revision(),
        };
        assert_eq!(state.check_admin(&caller), Ok(()));
    }
}
