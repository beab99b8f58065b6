//! Passes the caller and the outcome of a v2 request to its audit record.

use super::request::{V2Credentials, V2Error, V2RequestContext};
use crate::api::service::Api;
use crate::audit::{CallOutcome, CredentialKind};
use crate::node::ReadView;
use crate::state::ApplyError;
use crate::state::v2::{Caller as V2Caller, V2Rejection};

impl Api {
    /// Awaits `request`, the future that executes a v2 API request, and reports its outcome to the audit log.
    pub(super) async fn audit_v2<T>(
        &self,
        context: &V2RequestContext,
        request: impl Future<Output = Result<T, V2Error>>,
    ) -> Result<T, V2Error> {
        let (audit, result) = (&context.audit, request.await);
        match &result {
            // A wrong password has been recorded already.
            _ if audit.is_finished() => {}
            Ok(_) => self.audit_end(audit, None),
            Err(V2Error::Failed(error)) => self.audit_end(audit, Some(error)),
            Err(V2Error::Refused(V2Rejection::Denied)) => audit.finish_v2_denied(),
            // The error's `cause` text can contain the values of keys, so only the kind of error is recorded.
            Err(V2Error::Refused(V2Rejection::Key(error))) => {
                self.audit_outcome(audit, || CallOutcome::Failed(format!("{:?}", error.fault)));
            }
            Err(other) => {
                self.audit_outcome(audit, || CallOutcome::Failed(other.to_string()));
            }
        }
        result
    }

    /// Adds the caller of a v2 API request to the request's audit record. `caller` is the result of checking the
    /// credentials against the state `view`. If the credentials were wrong, the request is recorded as denied at once.
    pub(super) fn audit_v2_caller(
        &self,
        context: &V2RequestContext,
        view: &ReadView,
        caller: &Result<V2Caller, V2Error>,
    ) {
        let audit = &context.audit;
        audit.decided_in(&view.state);
        audit.identify(match (caller, &context.credentials) {
            (Ok(caller), _) => CredentialKind::of_v2(caller),
            (Err(_), V2Credentials::Password(user, _)) => (Some(user), CredentialKind::Password),
            (Err(_), _) => (None, CredentialKind::Password),
        });
        if matches!(caller, Err(V2Error::Refused(V2Rejection::Denied))) {
            self.audit_outcome(audit, || CallOutcome::Rejected(ApplyError::AuthFailed));
        }
    }
}
