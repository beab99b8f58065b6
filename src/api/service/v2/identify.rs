//! Identifies the caller of a v2 request.

use super::request::{V2Credentials, V2Error, V2RequestContext};
use crate::api::service::Api;
use crate::audit::CredentialKind;
#[cfg(simulated)]
use crate::hold::{self, HoldPoint};
use crate::node::ReadView;
use crate::state::v2::{Caller, V2Rejection};
use crate::window::{self, ServerDelayPoint};

impl Api {
    /// Determines which user is making a v2 request. The request's credentials are compared with the users in `view`, a
    /// snapshot of the state. If v2 auth is disabled, a password in the request is not verified.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] if the credentials are wrong or malformed, and [`V2Error::Failed`] if the password
    /// could not be verified.
    pub(super) async fn v2_identify(
        &self,
        context: &V2RequestContext,
        view: &ReadView,
    ) -> Result<Caller, V2Error> {
        #[cfg(simulated)]
        hold::pass(self.node.member_id(), HoldPoint::Check(&context.id)).await;
        let caller = self.v2_verify_credentials(context, view).await;
        self.audit_v2_caller(context, view, &caller);
        caller
    }

    async fn v2_verify_credentials(
        &self,
        context: &V2RequestContext,
        view: &ReadView,
    ) -> Result<Caller, V2Error> {
        let v2 = view.state.v2();
        let (name, password) = match &context.credentials {
            V2Credentials::Anonymous => return Ok(Caller::Guest),
            V2Credentials::Certificate(name) if self.node.config().certificate_names => {
                return Ok(Caller::Certificate(name.as_str().into()));
            }
            V2Credentials::Certificate(_) => return Ok(Caller::Guest),
            V2Credentials::Malformed | V2Credentials::Password(..) if !v2.auth_enabled() => {
                return Ok(Caller::Unverified);
            }
            V2Credentials::Malformed => return Err(V2Rejection::Denied.into()),
            V2Credentials::Password(name, password) => (name, password),
        };
        // The record names the claimed user even if the client gives up during the comparison.
        context
            .audit
            .identify((Some(name), CredentialKind::Password));
        let (hash, index) = v2.password(name).unzip();
        let passwords = self.passwords.for_client(context.connection, None);
        let compared = passwords.matches(password.clone(), hash.as_ref(), context.deadline);
        let matches = compared.await?;
        window::pass_in_call(
            ServerDelayPoint::PasswordCheckedToProposed,
            self.node.member_id(),
            &context.id,
        )
        .await;
        match index.filter(|_| matches) {
            Some(index) => Ok(Caller::User(name.clone(), index)),
            None => Err(V2Rejection::Denied.into()),
        }
    }
}
