//! Who asks: from the token that a call presents to the [`Caller`] that its log entry carries, or that its read is
//! decided for. What the caller may do is decided in `state`.
//!
//! A token's text ends with the log index of its login, so a member that has not applied that index yet knows that it
//! has to catch up first: it never calls a token invalid merely because it lags.

use super::Api;
use super::call::Call;
use super::error::ApiError;
use crate::credential::jwt::Claims;
use crate::credential::simple_token;
use crate::node::{NodeError, View};
use crate::observer::Observed;
use crate::planted::{Bug, planted};
use crate::state::{ApplyError, Caller, Credential, Identity, UserName};
use std::sync::Arc;
use tokio::time::Instant;

/// A caller, with the view in which its credential was found good.
pub(in crate::api) struct Resolved {
    /// Who asks.
    pub(in crate::api) caller: Caller,
    /// Never older than the view that resolution started from.
    pub(in crate::api) view: Arc<View>,
}

impl Api {
    /// Finds out who asks, in `view` or a later one.
    ///
    /// # Errors
    /// [`ApplyError::InvalidAuthToken`] for a bad token while auth is on; [`NodeError`] when the member has to catch up
    /// and does not in time.
    pub(in crate::api) async fn resolve(
        &self,
        call: &Call,
        view: Arc<View>,
    ) -> Result<Resolved, ApiError> {
        let Some(text) = call.token() else {
            return Ok(self.by_certificate(call, view));
        };
        if let Some(jwt) = &self.jwt {
            return match jwt.verify(text, self.clock.unix_seconds()) {
                Some(claims) => self.resolve_claims(call, view, claims).await,
                None => self.without_token(call, view),
            };
        }
        let Some(key) = simple_token::parse(text) else {
            return self.without_token(call, view);
        };
        let awaited = if planted(Bug::TokenActivationLag) {
            key.index.saturating_sub(1)
        } else {
            key.index
        };
        let view = if awaited <= view.state.meta().applied_index {
            view
        } else {
            // Also while auth is off here: it may be the enabling that this member has not applied yet.
            match self.catch_up(awaited, call.deadline()).await? {
                Some(newer) => newer,
                None => return self.without_token(call, view),
            }
        };
        let Some(record) = view.state.token(&key) else {
            return self.without_token(call, view);
        };
        call.acts_for(&record.user);
        self.node.token_used(key);
        let identity = Identity::User(
            record.user.clone(),
            Credential::SimpleToken(key, record.epoch),
        );
        let caller = Caller {
            identity,
            auth_revision: view.state.auth_revision(),
        };
        Ok(Resolved { caller, view })
    }

    /// Who calls without a token: whom its certificate names, if members take certificates for identities, else nobody.
    fn by_certificate(&self, call: &Call, view: Arc<View>) -> Resolved {
        let named = call
            .certificate()
            .filter(|_| self.node.config().certificate_names);
        let caller = match named {
            None => Caller::ANONYMOUS,
            Some(name) => {
                let user = UserName::from(name);
                call.acts_for(&user);
                Caller {
                    identity: Identity::User(user, Credential::Certificate),
                    auth_revision: view.state.auth_revision(),
                }
            }
        };
        Resolved { caller, view }
    }

    /// Finds the caller that a signed token names. One that claims an auth revision that is not known here was issued by a
    /// cluster that has come further, or never.
    async fn resolve_claims(
        &self,
        call: &Call,
        mut view: Arc<View>,
        claims: Claims,
    ) -> Result<Resolved, ApiError> {
        if claims.revision > view.state.auth_revision() {
            view = self.node.barrier(call.deadline()).await?;
            if claims.revision > view.state.auth_revision() {
                return self.without_token(call, view);
            }
        }
        call.acts_for(&claims.user);
        // Also while auth is off here: enabling moves no revision, so the token does not tell that this member lags.
        let identity = if planted(Bug::ClaimIgnoredWhileOff) && !view.state.auth_enabled() {
            Identity::Anonymous
        } else {
            Identity::User(claims.user, Credential::Jwt(claims.revision))
        };
        let caller = Caller {
            identity,
            auth_revision: view.state.auth_revision(),
        };
        Ok(Resolved { caller, view })
    }

    /// What a token that names nobody means: nothing while auth is off, a refusal while it is on.
    fn without_token(&self, call: &Call, view: Arc<View>) -> Result<Resolved, ApiError> {
        if view.state.auth_enabled() {
            self.served(call, &view);
            return Err(ApplyError::InvalidAuthToken.into());
        }
        Ok(Resolved {
            caller: Caller::ANONYMOUS,
            view,
        })
    }

    /// A view that includes `index`, or `None` if the cluster has not come that far, so that nothing can have been
    /// issued there.
    async fn catch_up(
        &self,
        index: u64,
        deadline: Instant,
    ) -> Result<Option<Arc<View>>, NodeError> {
        let newest = self.node.view();
        if index <= newest.state.meta().applied_index {
            return Ok(Some(newest));
        }
        let _waiter = self
            .token_waiters
            .try_acquire()
            .map_err(|_| NodeError::TooManyRequests)?;
        if index > self.node.read_index(deadline).await? {
            return Ok(None);
        }
        self.node.wait_applied(index, deadline).await.map(Some)
    }

    /// Tells the observer that a call is decided in `view`.
    pub(in crate::api) fn served(&self, call: &Call, view: &View) {
        self.served_at(call, view.applied_index());
    }

    /// Tells the observer that a call is decided in the state at `index`.
    pub(super) fn served_at(&self, call: &Call, index: u64) {
        self.node.observer().observe(Observed::Served {
            call: call.id(),
            index,
        });
    }
}
