//! Who may keep a watch: decided anew at each auth change, without the token that opened it, whose age does not matter any
//! more.

use super::{Caller, Model, Refusal, Token};
use crate::record::Op;
use crate::text::Text;

/// Who opened a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Watcher {
    /// Nobody in particular, which was enough while auth was off.
    Anonymous,
    /// A user.
    User {
        /// Its name.
        name: Text,
        /// Its epoch at that moment.
        epoch: u64,
    },
    /// Whom a signed token or a certificate names, which it does while auth is off as well.
    Claimed {
        /// Its name.
        name: Text,
        /// The auth revision that the token claims.
        claim: u64,
    },
}

impl Model {
    /// Who opens a watch now. While auth is off, tokens name nobody.
    pub(crate) fn watcher(&self, caller: Caller) -> Watcher {
        let Caller::Bearer { login } = caller else {
            return Watcher::Anonymous;
        };
        let certified = self.token(login).filter(|token| token.is_certificate);
        if let Some(Token { user, .. }) = certified {
            let (name, claim) = (user.clone(), u64::MAX); // No epoch ends it.
            return Watcher::Claimed { name, claim };
        }
        if let Some((token, claim)) = self.token(login).and_then(|t| Some((t, t.claim?))) {
            let name = token.user.clone();
            return match claim <= self.accounts.revision() {
                true => Watcher::Claimed { name, claim },
                false => Watcher::Anonymous, // Nobody believes in what has not come yet.
            };
        }
        let token = self.token(login).filter(|_| self.accounts.is_enabled());
        let user = token.and_then(|token| {
            let epoch = self.accounts.epoch(&token.user)?;
            let name = token.user.clone();
            Some(Watcher::User { name, epoch })
        });
        user.unwrap_or(Watcher::Anonymous)
    }

    /// Whether an open watch, asked for with `op`, may go on.
    ///
    /// # Errors
    /// Why it ends.
    pub(crate) fn keep(&self, watcher: &Watcher, op: &Op) -> Result<(), Refusal> {
        if !self.accounts.is_enabled() {
            return Ok(());
        }
        let (name, last_epoch) = match watcher {
            Watcher::Anonymous => return Err(Refusal::UserEmpty),
            Watcher::User { name, epoch } => (name, epoch),
            Watcher::Claimed { name, claim } => (name, claim),
        };
        match self.accounts.epoch(name) {
            Some(now) if now > *last_epoch => Err(Refusal::InvalidToken),
            Some(_) if self.accounts.may(name, &self.keys.in_full(op)) => Ok(()),
            _ => Err(Refusal::PermissionDenied),
        }
    }
}
