//! Decides whether an open watch may continue. The decision is repeated at each auth change, and does not depend on the
//! expiry of the token that opened the watch.

use super::{Caller, IssuedToken, ReferenceModel, Refusal};
use crate::record::{IssuedJwt, Op};
use crate::text::Text;

/// The identity under which a watch was opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WatcherIdentity {
    /// An anonymous caller, which may watch only while auth is disabled.
    Anonymous,
    /// A user identified by a simple token.
    User {
        name: Text,
        /// The user's epoch at the time when the watch was opened. The epoch is the auth revision of the most recent of
        /// three events: the creation of the user, a change of the user's password, and an AuthDisable call. If the
        /// epoch changes later, the watch must be cancelled.
        epoch: u64,
    },
    /// A user whose name is claimed by a JWT or by a client certificate. Unlike a simple token, these credentials
    /// identify the user even while auth is disabled.
    Claimed {
        name: Text,
        /// The auth revision that is stored in the JWT's claims. It is `u64::MAX` if the user was identified by a
        /// certificate.
        claim: u64,
    },
}

impl ReferenceModel {
    /// Returns the identity under which `caller` would open a watch in this state. A caller with a simple token is
    /// anonymous while auth is disabled.
    pub(crate) fn watcher(&self, caller: Caller) -> WatcherIdentity {
        let Caller::Bearer { login } = caller else {
            return WatcherIdentity::Anonymous;
        };
        let certified = self.token(login).filter(|token| token.is_certificate);
        if let Some(IssuedToken { user, .. }) = certified {
            let (name, claim) = (user.clone(), u64::MAX); // No epoch change invalidates a certificate.
            return WatcherIdentity::Claimed { name, claim };
        }
        if let Some((token, claim)) = self.token(login).and_then(|t| Some((t, t.claim?))) {
            let name = token.user.clone();
            return match claim <= self.accounts.revision() || claim == IssuedJwt::NO_REVISION {
                true => WatcherIdentity::Claimed { name, claim },
                false => WatcherIdentity::Anonymous, // A JWT with a future auth revision is ignored.
            };
        }
        let token = self.token(login).filter(|_| self.accounts.is_enabled());
        let user = token.and_then(|token| {
            let epoch = self.accounts.epoch(&token.user)?;
            let name = token.user.clone();
            Some(WatcherIdentity::User { name, epoch })
        });
        user.unwrap_or(WatcherIdentity::Anonymous)
    }

    /// Checks whether an open watch may continue in the current auth state. `watcher` is the identity that opened the
    /// watch, and `op` is the request that opened it.
    ///
    /// # Errors
    /// Returns the error with which the watch must be cancelled.
    pub(crate) fn check_watch(&self, watcher: &WatcherIdentity, op: &Op) -> Result<(), Refusal> {
        if !self.accounts.is_enabled() {
            return Ok(());
        }
        let (name, last_epoch) = match watcher {
            WatcherIdentity::Anonymous => return Err(Refusal::UserEmpty),
            WatcherIdentity::User { name, epoch } => (name, epoch),
            WatcherIdentity::Claimed { name, claim } => (name, claim),
        };
        match self.accounts.epoch(name) {
            Some(now) if now > *last_epoch => Err(Refusal::InvalidToken),
            Some(_) if self.accounts.may(name, &self.keys.with_leased_keys(op)) => Ok(()),
            _ => Err(Refusal::PermissionDenied),
        }
    }
}
