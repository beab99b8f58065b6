//! The login procedure. The password is verified outside the raft log, so the state machine must confirm that the
//! result is still valid. It does so with the user's credential epoch, an auth revision that changes whenever the
//! user's credentials are invalidated, for example by a password change.
//!
//! 1. Wait for a ReadIndex, so that the stored hash is at least as new as the request.
//! 2. Read the user's epoch together with the hash, then run the slow password check.
//! 3. Propose `Authenticate` with that epoch. Applying the entry issues a token only if the epoch is unchanged.
//!    Otherwise it changes nothing and returns `AuthenticateAgain`, and the login starts over.
//! 4. Reject a wrong password only if the epoch is still unchanged after a second ReadIndex.
//!
//! An unknown user and a wrong password produce the same error and take the same time.

use super::jwt::Jwt;
use super::passwords::{PasswordError, PasswordHasher, PlainPassword};
use super::simple_token::TokenPrefix;
use crate::node::{Node, NodeError, ProposalOutcome, ReadView};
use crate::observer::ObservedEvent;
use crate::planted::{Bug, planted};
use crate::platform::Clock;
use crate::state::{
    ApplyError, ApplyResponse, Authenticate, Caller, Command, LoginRecord, Op, TokenKind, UserName,
};
use crate::window::{self, DelayWindow};
use std::sync::Arc;
use tokio::time::Instant;

/// Maximum number of attempts in one login. A login is retried only if the user's password changed while it was being
/// verified, so normal use stays far below this limit.
const LOGIN_ATTEMPTS_MAX: usize = 8;

/// Result of a successful login.
pub(crate) struct LoginSuccess {
    /// The complete token. It must be sent to the client only.
    pub(crate) token: String,
    /// Outcome of the log entry that issued the token.
    pub(crate) outcome: ProposalOutcome,
}

/// Reason why a login failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LoginError {
    /// The login was rejected, for example because of a wrong password.
    #[error(transparent)]
    Refused(#[from] ApplyError),
    /// The ReadIndex or the raft proposal failed.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The password check could not be carried out.
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// This member has only a public key, so it cannot sign a JWT.
    #[error("auth: token signing attempted with verify-only key")]
    VerifyOnly,
    /// The login gave up after [`LOGIN_ATTEMPTS_MAX`] attempts, because the user's password changed during each of them.
    #[error("login gave up because the user's password changed during every attempt to verify it")]
    Contended,
}

/// One Authenticate request in progress.
pub(crate) struct LoginAttempt<'a> {
    /// The member that received the request.
    pub(crate) node: &'a Node,
    /// The member's password hashing workers.
    pub(crate) passwords: &'a PasswordHasher,
    /// The member's JWT keys, or `None` if it issues simple tokens.
    pub(crate) jwt: Option<&'a Jwt>,
    /// Wall clock, used to set the expiry of a JWT.
    pub(crate) clock: &'a Clock,
    /// Name of the user who logs in.
    pub(crate) user: &'a UserName,
    /// Password that the client presented.
    pub(crate) password: PlainPassword,
    /// The client's request id, which is included in the events reported to the member's observer.
    pub(crate) call: &'a str,
    /// Deadline after which the request fails with a timeout.
    pub(crate) deadline: Instant,
}

impl LoginAttempt<'_> {
    /// Runs the login. It starts over if the user's credentials change during an attempt, for example through a
    /// password change.
    ///
    /// # Errors
    /// Returns a [`LoginError`] if the login is rejected or cannot be completed.
    pub(crate) async fn run(self) -> Result<LoginSuccess, LoginError> {
        for _ in 0..LOGIN_ATTEMPTS_MAX {
            if let Some(login) = self.try_once().await? {
                return Ok(login);
            }
        }
        Err(LoginError::Contended)
    }

    /// Makes one login attempt. Returns `None` if the user's credentials changed meanwhile, so that the login must be
    /// retried.
    async fn try_once(&self) -> Result<Option<LoginSuccess>, LoginError> {
        let view = self.current_view().await?;
        let record = self.record(&view)?;
        if record.as_ref().is_some_and(|record| record.no_password) {
            return Err(self.reject(&view, ApplyError::NoPasswordUser));
        }
        let hash = record
            .as_ref()
            .map(|record| &record.password)
            .filter(|hash| !hash.0.is_empty());
        let compared = self
            .passwords
            .matches(self.password.clone(), hash, self.deadline);
        let matches = compared.await?;
        let epoch = if planted(Bug::AuthnChangepwToctouC) {
            self.node
                .view()
                .state
                .login_record(self.user)
                .map(|record| record.epoch)
        } else {
            record.map(|record| record.epoch)
        };
        if let (true, Some(epoch)) = (matches, epoch) {
            return self.issue(epoch).await;
        }
        let view = self.current_view().await?;
        if self.record(&view)?.map(|record| record.epoch) == epoch {
            return Err(self.reject(&view, ApplyError::AuthFailed));
        }
        Ok(None)
    }

    /// Proposes the `Authenticate` log entry that issues a token. `epoch` is the version of the user's credentials
    /// against which the password was verified. Returns `None` if that version has changed by the time the entry is
    /// applied.
    async fn issue(&self, epoch: u64) -> Result<Option<LoginSuccess>, LoginError> {
        if self.jwt.is_some_and(|jwt| !jwt.can_sign()) {
            return Err(LoginError::VerifyOnly);
        }
        window::pass(
            DelayWindow::PasswordCheckedToProposed,
            self.node.member_id(),
        )
        .await;
        let prefix = TokenPrefix::generate();
        let request_id = self.node.next_request_id();
        let op = Op::Authenticate(Authenticate {
            user: self.user.clone(),
            epoch,
            kind: match self.jwt {
                Some(_) => TokenKind::Jwt,
                None => TokenKind::Simple,
            },
            prefix_hash: prefix.hash(),
            limits: self.node.config().token_limits,
        });
        let command = Command {
            request_id,
            caller: Caller::ANONYMOUS,
            op,
        };
        self.node.observer().observe(ObservedEvent::Proposed {
            call: self.call,
            request_id,
        });
        let outcome = self.node.propose(command, self.deadline).await?;
        match &outcome.result {
            Ok(ApplyResponse::AuthenticateAgain) => Ok(None),
            Ok(ApplyResponse::Authenticated(key)) => {
                assert_eq!(
                    key.prefix_hash,
                    prefix.hash(),
                    "the issued token must contain the prefix hash that the login proposed"
                );
                let token = prefix.token(key.index);
                Ok(Some(LoginSuccess { token, outcome }))
            }
            Ok(ApplyResponse::Admitted(revision)) => {
                let sign = |jwt: &Jwt| jwt.sign(self.user, *revision, self.clock.unix_seconds());
                let token = self.jwt.and_then(sign).ok_or(LoginError::VerifyOnly)?;
                Ok(Some(LoginSuccess { token, outcome }))
            }
            Ok(other) => unreachable!("unexpected response to an Authenticate entry: {other:?}"),
            Err(error) => Err(error.clone().into()),
        }
    }

    /// Waits for a ReadIndex and returns a state snapshot that includes every write committed before this request.
    async fn current_view(&self) -> Result<Arc<ReadView>, NodeError> {
        if planted(Bug::AuthnChangepwToctouB) {
            return Ok(self.node.view());
        }
        self.node.barrier(self.deadline).await
    }

    /// Looks up the user's password hash and credential version in the state snapshot `view`. Returns `None` for an
    /// unknown user, and an error if auth is disabled.
    fn record(&self, view: &ReadView) -> Result<Option<LoginRecord>, LoginError> {
        if !view.state.auth_enabled() && !planted(Bug::DisableKeepsTokensB) {
            return Err(self.reject(view, ApplyError::AuthNotEnabled));
        }
        Ok(view.state.login_record(self.user))
    }

    /// Reports to the member's observer that the login was rejected at the applied index of `view`, and returns `error`
    /// as a login error.
    fn reject(&self, view: &ReadView, error: ApplyError) -> LoginError {
        let index = view.state.meta().applied_index;
        self.node.observer().observe(ObservedEvent::Served {
            call: self.call,
            index,
        });
        LoginError::Refused(error)
    }
}
