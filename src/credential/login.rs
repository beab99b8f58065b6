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
use super::passwords::{PasswordHasher, PasswordHashingError, PlainPassword};
use super::simple_token::SimpleTokenSecret;
use crate::audit::CallAuditRecorder;
#[cfg(simulated)]
use crate::hold::{self, HoldPoint};
use crate::node::{Node, NodeError, ProposalOutcome, ReadView};
use crate::observer::ObservedEvent;
use crate::planted::{Bug, planted};
use crate::platform::Clock;
use crate::state::{
    ApplyError, ApplyResponse, Authenticate, Caller, Command, LoginRecord, Op, ROOT, TokenKind,
    UserName,
};
use crate::window::{self, ServerDelayPoint};
use std::sync::Arc;
use tokio::time::Instant;

/// Maximum number of attempts that one login makes. A login needs another attempt only if the user's password is
/// changed while the login is verifying it. In normal use, logins therefore stay far below this limit.
const LOGIN_ATTEMPTS_MAX: usize = 8;

pub(crate) struct SuccessfulLogin {
    /// The auth token in the form that the client uses. The token is secret, so it must not be passed to anything
    /// except that client.
    pub(crate) token: String,
    /// Result of applying the `Authenticate` log entry that issued the token.
    pub(crate) outcome: ProposalOutcome,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LoginError {
    /// The login was rejected, for example because of a wrong password.
    #[error(transparent)]
    Refused(#[from] ApplyError),
    /// The login could not be completed, because its ReadIndex request or its raft proposal failed.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The password could not be verified, for example because the verification timed out. The password may still be
    /// correct.
    #[error(transparent)]
    Password(#[from] PasswordHashingError),
    /// This member has only a public key, so it cannot sign a JWT.
    #[error("auth: token signing attempted with verify-only key")]
    VerifyOnly,
    /// The login was abandoned after [`LOGIN_ATTEMPTS_MAX`] attempts. During each attempt, a concurrent request changed
    /// the user's password.
    #[error("login gave up because the user's password changed during every attempt to verify it")]
    PasswordKeptChanging,
}

/// State of one login (an `Authenticate` request) while the member processes it.
pub(crate) struct PendingLogin<'a> {
    /// The member that received the login request.
    pub(crate) node: &'a Node,
    /// The hasher that verifies the password on the member's worker threads.
    pub(crate) passwords: &'a PasswordHasher,
    /// The keys with which the member signs JWTs. It is `None` if the member issues simple tokens instead of JWTs.
    pub(crate) jwt: Option<&'a Jwt>,
    /// Wall clock, used to set the expiry of a JWT.
    pub(crate) clock: &'a Clock,
    /// Audit record of the call, which gets the log entry or the state that decides the login.
    pub(crate) audit: &'a CallAuditRecorder,
    pub(crate) user: &'a UserName,
    pub(crate) password: PlainPassword,
    /// The request id that the client sent with the login call. It identifies the login in the events that are reported
    /// to the observer (the simulator's event hook).
    pub(crate) client_request_id: &'a str,
    /// Deadline after which the request fails with a timeout. The time for the password check is added to it.
    pub(crate) deadline: Instant,
}

impl PendingLogin<'_> {
    /// Performs the login. If the user's credentials change while the password is being verified, for example through a
    /// password change, the login starts again from the beginning.
    pub(crate) async fn run(mut self) -> Result<SuccessfulLogin, LoginError> {
        for _ in 0..LOGIN_ATTEMPTS_MAX {
            if let Some(login) = self.try_once().await? {
                return Ok(login);
            }
        }
        Err(LoginError::PasswordKeptChanging)
    }

    /// Makes one attempt to log in. Returns `None` if the user's credentials were changed during the attempt. The login
    /// must then be retried.
    async fn try_once(&mut self) -> Result<Option<SuccessfulLogin>, LoginError> {
        let view = self.current_view().await?;
        #[cfg(simulated)]
        hold::pass(
            self.node.member_id(),
            HoldPoint::Check(self.client_request_id),
        )
        .await;
        let record = self.look_up_user(&view)?;
        if record.as_ref().is_some_and(|record| record.no_password) {
            return Err(self.reject(&view, ApplyError::NoPasswordUser));
        }
        // The comparison can wait for seconds, and a view keeps the store from reusing space.
        drop(view);
        let hash = record
            .as_ref()
            .map(|record| &record.password)
            .filter(|hash| !hash.0.is_empty());
        let queued_at = Instant::now();
        let compared = self
            .passwords
            .matches(self.password.clone(), hash, self.deadline);
        let matches = compared.await?;
        self.deadline += queued_at.elapsed();
        let record = if planted(Bug::AuthnChangepwToctouC) {
            self.node.view().state.login_record(self.user)
        } else {
            record
        };
        let epoch = record.map(|record| record.epoch);
        if let (true, Some(epoch)) = (matches, epoch) {
            return self.issue(epoch).await;
        }
        let view = self.current_view().await?;
        if self.look_up_user(&view)?.map(|record| record.epoch) == epoch {
            return Err(self.reject(&view, ApplyError::AuthFailed));
        }
        Ok(None)
    }

    /// Issues an auth token by proposing an `Authenticate` log entry.
    ///
    /// `epoch` is the version number of the user's credentials against which the password was verified. If the
    /// credentials change before the entry is applied, no token is issued and the result is `None`.
    async fn issue(&self, epoch: u64) -> Result<Option<SuccessfulLogin>, LoginError> {
        if self.jwt.is_some_and(|jwt| !jwt.can_sign()) {
            return Err(LoginError::VerifyOnly);
        }
        window::pass_in_call(
            ServerDelayPoint::PasswordCheckedToProposed,
            self.node.member_id(),
            self.client_request_id,
        )
        .await;
        let prefix = SimpleTokenSecret::generate();
        let request_id = self.node.next_request_id();
        let mut limits = self.node.config().token_limits;
        // Other users must not be able to lock root out. The limit for one user still applies.
        if self.user.as_str() == ROOT {
            limits.total = 0;
        }
        let op = Op::Authenticate(Authenticate {
            user: self.user.clone(),
            epoch,
            kind: match self.jwt {
                Some(_) => TokenKind::Jwt,
                None => TokenKind::Simple,
            },
            prefix_hash: prefix.hash(),
            limits,
        });
        let command = Command {
            request_id,
            caller: Caller::ANONYMOUS,
            op,
        };
        self.node.observer().observe(ObservedEvent::Proposed {
            call: self.client_request_id,
            request_id,
        });
        let proposed = self.clock.mono();
        let outcome = self.node.propose(command, self.deadline).await?;
        outcome.note_in(self.audit);
        match &outcome.result {
            Ok(ApplyResponse::AuthenticateAgain) => Ok(None),
            Ok(ApplyResponse::Authenticated(key)) => {
                assert_eq!(
                    key.prefix_hash,
                    prefix.hash(),
                    "the token hash in the applied Authenticate entry must equal the hash of the token that this login generated"
                );
                self.node.token_issued(*key, proposed);
                let token = prefix.token(key.index);
                Ok(Some(SuccessfulLogin { token, outcome }))
            }
            Ok(ApplyResponse::Admitted(revision)) => {
                let sign = |jwt: &Jwt| jwt.sign(self.user, *revision, self.clock.unix_seconds());
                let token = self.jwt.and_then(sign).ok_or(LoginError::VerifyOnly)?;
                Ok(Some(SuccessfulLogin { token, outcome }))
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

    /// Looks up the user who is logging in, and returns that user's password hash and the version number of the user's
    /// credentials. Both are read from `view`, a snapshot of the state. Returns `None` if the user does not exist, and
    /// an error if auth is disabled.
    fn look_up_user(&self, view: &ReadView) -> Result<Option<LoginRecord>, LoginError> {
        if !view.state.auth_enabled() {
            return Err(self.reject(view, ApplyError::AuthNotEnabled));
        }
        Ok(view.state.login_record(self.user))
    }

    /// Rejects the login by wrapping `error` in a `LoginError`. `view` is the state on which the rejection is based.
    /// Its applied index is reported to the observer (the simulator's event hook).
    fn reject(&self, view: &ReadView, error: ApplyError) -> LoginError {
        self.audit.decided_in(&view.state);
        let index = view.state.meta().applied_index;
        self.node.observer().observe(ObservedEvent::Served {
            call: self.client_request_id,
            index,
        });
        LoginError::Refused(error)
    }
}
