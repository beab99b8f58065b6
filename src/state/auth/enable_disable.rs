//! Enabling and disabling auth.

use super::super::effects::ApplyEffects;
use super::super::incarnation;
use super::super::name::{ROOT, RoleName, UserName};
use super::super::outcome::{ApplyError, StoreWrite};
use super::AuthStore;

impl AuthStore {
    pub(in crate::state) fn enabled(&self) -> bool {
        self.enabled
    }

    pub(in crate::state) fn revision(&self) -> u64 {
        self.revision
    }

    /// Moves to a random auth revision, before the first command of a restored cluster.
    pub(in crate::state) fn begin_incarnation(&mut self, request_id: u64) {
        self.revision = incarnation::first_revision(self.revision, request_id);
        self.epoch_floor = self.revision;
    }

    /// Enables auth, or does nothing if it is already enabled. As in etcd, the auth revision does not change. The
    /// function increments only `generation`, an internal counter of auth changes that clients never see.
    ///
    /// # Errors
    /// Returns [`ApplyError::RootUserNotExist`] or [`ApplyError::RootRoleNotExist`] if there is no user `root` with the
    /// role `root`. Such a user is needed to disable auth again.
    pub(in crate::state) fn enable(
        &mut self,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        if self.enabled {
            return Ok(());
        }
        let root = self
            .users
            .get(&UserName::from(ROOT))
            .ok_or(ApplyError::RootUserNotExist)?;
        if !root.roles.contains(&RoleName::from(ROOT)) {
            return Err(ApplyError::RootRoleNotExist);
        }
        self.enabled = true;
        self.bump_generation(effects);
        Ok(())
    }

    /// Disables auth, deletes all simple tokens and invalidates all JWTs. Does nothing if auth is already disabled.
    pub(in crate::state) fn disable(&mut self, effects: &mut ApplyEffects) {
        if !self.enabled {
            return;
        }
        self.enabled = false;
        self.epoch_floor = self.bump_revision(effects);
        let dropped = self.tokens.clear();
        effects
            .writes
            .extend(dropped.into_iter().map(|key| StoreWrite::Token(key, None)));
    }
}
