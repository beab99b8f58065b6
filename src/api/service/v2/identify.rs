//! Identifies the caller of a v2 request.

use super::ask::{Ask, Presented, V2Error};
use crate::api::service::Api;
use crate::node::View;
use crate::state::v2::{Caller, Refusal};
use crate::window::{self, Window};

impl Api {
    /// Identifies the caller of a v2 request, using `view`. A password is verified only while v2 auth is enabled.
    ///
    /// # Errors
    /// Returns [`Refusal::Denied`] if the credentials are wrong or malformed, and [`V2Error::Failed`] if the password
    /// could not be verified.
    pub(super) async fn v2_identify(&self, ask: &Ask, view: &View) -> Result<Caller, V2Error> {
        let v2 = view.state.v2();
        let (name, password) = match &ask.who {
            Presented::Nothing => return Ok(Caller::Guest),
            Presented::Certificate(name) if self.node.config().certificate_names => {
                return Ok(Caller::Certificate(name.as_str().into()));
            }
            Presented::Certificate(_) => return Ok(Caller::Guest),
            Presented::Malformed | Presented::Password(..) if !v2.auth_enabled() => {
                return Ok(Caller::Unverified);
            }
            Presented::Malformed => return Err(Refusal::Denied.into()),
            Presented::Password(name, password) => (name, password),
        };
        let (hash, index) = v2.password(name).unzip();
        let compared = self
            .passwords
            .matches(password.clone(), hash.as_ref(), ask.deadline);
        let matches = compared.await?;
        window::pass(Window::PasswordCheckedToProposed, self.node.member_id()).await;
        match index.filter(|_| matches) {
            Some(index) => Ok(Caller::User(name.clone(), index)),
            None => Err(Refusal::Denied.into()),
        }
    }
}
