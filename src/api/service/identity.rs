//! Resolves a call's credentials to a [`Caller`]. For a write, the caller is stored in the log entry. For a read, it is
//! used in the permission check. The permission checks themselves are in `state`.
//!
//! A simple token ends with the log index of its login. A member that has not applied that index yet catches up first,
//! so it never rejects a token merely because it is lagging.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::token_validity::TokenValidity;
use crate::audit::CredentialKind;
use crate::credential::jwt::JwtClaims;
use crate::credential::simple_token;
#[cfg(simulated)]
use crate::hold::{self, HoldPoint};
use crate::node::{NodeError, ReadView};
use crate::observer::ObservedEvent;
use crate::planted::{Bug, planted};
use crate::state::{ApplyError, Caller, CallerIdentity, Credential, UserName};
use std::sync::Arc;

/// A caller whose credential has been verified, together with the state against which it was verified. That state is an
/// immutable view of the member at one applied index.
pub(in crate::api) struct ResolvedCaller {
    pub(in crate::api) caller: Caller,
    /// The member's state, as of one applied index, against which the caller's credential was verified. It is the state
    /// that was passed to `resolve`, or a newer one if the member had to catch up.
    pub(in crate::api) view: Arc<ReadView>,
}

/// Whether a view has every entry that was committed before the call began, and thus the login of any real token.
#[derive(Clone, Copy, PartialEq)]
enum ViewAge {
    Current,
    MayLag,
}

impl Api {
    /// Identifies the caller from the credentials of `call`. The credentials are verified against the state `view`. If
    /// the member has to catch up first, they are verified against the newer state instead. Every v3 call that a member
    /// decides alone passes through here, so this enforces `--max-staleness`.
    ///
    /// # Errors
    /// Returns [`ApplyError::InvalidAuthToken`] for an invalid token while auth is enabled. Returns a [`NodeError`] if
    /// the member must catch up and cannot do so in time.
    pub(in crate::api) async fn resolve(
        &self,
        call: &CallContext,
        view: Arc<ReadView>,
    ) -> Result<ResolvedCaller, ApiError> {
        let view = match self.explicit_staleness() {
            Some(_) if planted(Bug::MaxStalenessA) && !view.state.auth_enabled() => view,
            Some(bound) => {
                drop(view);
                self.node.recent_view(bound, call.deadline()).await?
            }
            None => view,
        };
        self.resolve_in(call, view, ViewAge::MayLag).await
    }

    /// Like [`Api::resolve`], for the `view` of a ReadIndex that began after the call. The member needs no second
    /// ReadIndex to reject a token that claims a later state.
    pub(in crate::api) async fn resolve_after_read_index(
        &self,
        call: &CallContext,
        view: Arc<ReadView>,
    ) -> Result<ResolvedCaller, ApiError> {
        self.resolve_in(call, view, ViewAge::Current).await
    }

    async fn resolve_in(
        &self,
        call: &CallContext,
        view: Arc<ReadView>,
        age: ViewAge,
    ) -> Result<ResolvedCaller, ApiError> {
        #[cfg(simulated)]
        hold::pass(self.node.member_id(), HoldPoint::Check(call.id())).await;
        let resolved = self.resolve_credential(call, view, age).await;
        #[cfg(simulated)]
        hold::pass(self.node.member_id(), HoldPoint::AfterCheck(call.id())).await;
        match &resolved {
            Ok(resolved) => call.audit().identify(CredentialKind::of(&resolved.caller)),
            // An Observe call is resolved twice, and keeps its user if its token becomes invalid in between.
            Err(ApiError::Refused(_)) if call.user_name().is_none() => {
                call.audit().identify((None, CredentialKind::InvalidToken))
            }
            Err(_) => {}
        }
        resolved
    }

    async fn resolve_credential(
        &self,
        call: &CallContext,
        view: Arc<ReadView>,
        age: ViewAge,
    ) -> Result<ResolvedCaller, ApiError> {
        let Some(text) = call.token() else {
            return Ok(self.resolve_certificate(call, view));
        };
        if let Some(jwt) = &self.jwt {
            return match jwt.verify(text, self.clock.unix_seconds()) {
                Ok((claims, key_removal)) => {
                    let expiry = claims.provider_expiry;
                    call.set_token_validity(TokenValidity::new(key_removal, expiry, &self.clock));
                    self.resolve_claims(call, view, age, claims).await
                }
                Err(reason) => {
                    tracing::debug!(request_id = call.id(), reason, "invalid JWT");
                    self.resolve_invalid_token(call, view)
                }
            };
        }
        if planted(Bug::TokenInLog) {
            tracing::debug!(token = text, "looking up a token");
        }
        let Some(key) = simple_token::parse(text) else {
            return self.resolve_invalid_token(call, view);
        };
        let awaited = if planted(Bug::TokenActivationLag) {
            key.index.saturating_sub(1)
        } else {
            key.index
        };
        let mut view = if age == ViewAge::Current || awaited <= view.state.meta().applied_index {
            view
        } else {
            // Catch up even if auth is disabled locally, because this member may not have applied `AuthEnable` yet.
            match self.catch_up(awaited, call).await? {
                Some(newer) => newer,
                None => return self.resolve_invalid_token(call, view),
            }
        };
        let mut record = view.state.token(&key);
        if record.is_some() && !self.node.use_recent_token(key) {
            drop(view);
            view = Box::pin(self.node.confirm_token(key, call.deadline())).await?;
            record = view.state.token(&key);
        }
        let Some(record) = record else {
            return self.resolve_invalid_token(call, view);
        };
        call.set_user(&record.user);
        let identity = CallerIdentity::User(
            record.user.clone(),
            Credential::SimpleToken(key, record.epoch),
        );
        let caller = Caller {
            identity,
            auth_revision: view.state.auth_revision(),
        };
        Ok(ResolvedCaller { caller, view })
    }

    /// Identifies the caller of a call that has no token. With `--client-cert-auth`, the caller is the user named by
    /// the CN of the client certificate. Otherwise the caller is anonymous.
    fn resolve_certificate(&self, call: &CallContext, view: Arc<ReadView>) -> ResolvedCaller {
        let common_name = call.certificate().filter(|_| {
            self.node.config().certificate_names || planted(Bug::CertificateNameWithoutFlag)
        });
        let caller = match common_name {
            None => Caller::ANONYMOUS,
            Some(name) => {
                let user = UserName::from(name);
                call.set_user(&user);
                Caller {
                    identity: CallerIdentity::User(user, Credential::Certificate),
                    auth_revision: view.state.auth_revision(),
                }
            }
        };
        ResolvedCaller { caller, view }
    }

    /// Logs the CN of the call's certificate, if the call was denied and no user has that name.
    pub(super) fn warn_about_unknown_certificate(&self, call: &CallContext, error: &ApiError) {
        use ApplyError::{PermissionDenied, UserNotFound};
        if matches!(error, ApiError::Refused(PermissionDenied | UserNotFound))
            && call.token().is_none()
            && let Some(user) = call.user_name()
            && let state = &self.node.view().state
            && state.auth_enabled()
            && state.login_record(user).is_none()
        {
            let reason = "no user has the common name of the client's certificate";
            self.warn_about_denial(call.rpc(), user.as_str(), reason);
        }
    }

    /// Identifies the caller from the `claims` of a JWT. The JWT's signature must already have been verified.
    ///
    /// A JWT from a login contains the auth revision at which it was issued. If that revision is newer than this
    /// member's, the member first catches up with the cluster. If the revision is still newer afterwards, the token is
    /// treated as invalid.
    async fn resolve_claims(
        &self,
        call: &CallContext,
        mut view: Arc<ReadView>,
        age: ViewAge,
        claims: JwtClaims,
    ) -> Result<ResolvedCaller, ApiError> {
        let Some(revision) = claims.revision else {
            return self.resolve_provider_user(call, view, claims.user).await;
        };
        if age == ViewAge::MayLag && revision > view.state.auth_revision() {
            view = self.node.barrier(call.deadline()).await?;
        }
        if revision > view.state.auth_revision() {
            return self.resolve_invalid_token(call, view);
        }
        call.set_user(&claims.user);
        // Keep the user even if auth is disabled locally. Enabling auth does not change the auth revision, so the token
        // cannot reveal that this member is lagging.
        let identity = if planted(Bug::ClaimIgnoredWhileOff) && !view.state.auth_enabled() {
            CallerIdentity::Anonymous
        } else {
            CallerIdentity::User(claims.user, Credential::Jwt(revision))
        };
        let caller = Caller {
            identity,
            auth_revision: view.state.auth_revision(),
        };
        Ok(ResolvedCaller { caller, view })
    }

    /// Identifies the caller from a JWT that an external identity provider issued for `user`.
    ///
    /// The token is accepted only if `user` exists. If this member does not know the user, it first catches up with the
    /// cluster, because the user may have just been created. Unlike a JWT from a login, the token has no auth revision
    /// that would show whether the member is lagging.
    async fn resolve_provider_user(
        &self,
        call: &CallContext,
        mut view: Arc<ReadView>,
        user: UserName,
    ) -> Result<ResolvedCaller, ApiError> {
        if view.state.login_record(&user).is_none() {
            view = self.node.barrier(call.deadline()).await?;
        }
        call.set_user(&user);
        let caller = Caller::with_provider_token(user);
        Ok(ResolvedCaller { caller, view })
    }

    /// Decides how a call with an invalid auth token proceeds. If auth is enabled, the call is rejected. If auth is
    /// disabled, the call proceeds with an anonymous caller.
    fn resolve_invalid_token(
        &self,
        call: &CallContext,
        view: Arc<ReadView>,
    ) -> Result<ResolvedCaller, ApiError> {
        if view.state.auth_enabled() {
            self.report_served(call, &view);
            return Err(ApplyError::InvalidAuthToken.into());
        }
        Ok(ResolvedCaller {
            caller: Caller::ANONYMOUS,
            view,
        })
    }

    /// Waits until this member has applied the login that issued an auth token, and then returns the member's current
    /// state. `index` is the raft log index of that login, as stated in the token.
    ///
    /// Returns `None` if the cluster has not committed an entry at `index`. No login can have issued such a token.
    async fn catch_up(
        &self,
        index: u64,
        call: &CallContext,
    ) -> Result<Option<Arc<ReadView>>, NodeError> {
        let newest = self.node.view();
        if index <= newest.state.meta().applied_index {
            return Ok(Some(newest));
        }
        let deadline = call.deadline();
        if index > self.node.read_index(deadline).await? {
            return Ok(None);
        }
        self.node.wait_applied(index, deadline).await.map(Some)
    }

    /// Reports that `call` is authorised and answered from the state `view`. The report goes to the call's audit record
    /// and to the observer (the simulator's event hook).
    pub(in crate::api) fn report_served(&self, call: &CallContext, view: &ReadView) {
        call.audit().decided_in(&view.state);
        self.report_served_at(call, view.applied_index());
    }

    /// Reports to the observer (the simulator's event hook) that `call` is authorised and answered from the state at
    /// the applied index `index`. Unlike `report_served`, this method does not update the audit record.
    pub(super) fn report_served_at(&self, call: &CallContext, index: u64) {
        self.node.observer().observe(ObservedEvent::Served {
            call: call.id(),
            index,
        });
    }
}
