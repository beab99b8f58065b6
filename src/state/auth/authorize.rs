//! All authorisation checks. Their order determines which error a client sees. It is: whether auth is disabled, whether
//! the caller is anonymous, whether the credential is invalid, whether the auth revision is stale (only for key-value
//! requests with a JWT), and finally the permission itself. The result depends only on the replicated state and the log
//! entry.

use super::super::command::{
    Caller, CallerIdentity, Credential, DeleteRange, KeyAndRangeEnd, Put, Range, Txn, TxnOp,
};
use super::super::lease::LeaseTable;
use super::super::maintenance_role::MaintenanceRole;
use super::super::name::{RoleName, UserName};
use super::super::outcome::ApplyError;
use super::AuthStore;
use super::permission_cache::{KeyUse, UserKeys};
use super::range_set::IntervalEnd;
use bytes::Bytes;
use std::cell::RefCell;

/// The keys that a caller may read and write.
#[derive(Clone, Copy, Debug)]
pub(in crate::state) enum KeyAccess<'a> {
    /// The caller may access all keys.
    Unrestricted,
    /// The caller may access the keys that its roles allow.
    Limited(UserKeys<'a>),
    /// The caller may access no keys, because the common name (CN) of its certificate is not a known user.
    Nothing,
}

/// The party whose permissions are checked for a request. This is either an authenticated user, or a caller that needs
/// no check.
enum UserOrExemptCaller<'a> {
    /// No check is needed: auth is disabled, or the request comes from a member and not from a client.
    Unchecked,
    /// A user with a valid credential.
    User(&'a UserName),
}

impl AuthStore {
    /// Checks that the caller has a valid credential.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`] for an anonymous caller and [`ApplyError::InvalidAuthToken`] for an invalid
    /// credential.
    pub(in crate::state) fn check_identity(&self, caller: &Caller) -> Result<(), ApplyError> {
        self.subject(caller).map(|_| ())
    }

    /// Checks that the caller has the role `root`.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`] for an anonymous caller, [`ApplyError::InvalidAuthToken`] for an invalid
    /// credential, [`ApplyError::UserNotFound`] for an unknown user, and [`ApplyError::PermissionDenied`] if the user
    /// lacks the role.
    pub(in crate::state) fn check_admin(&self, caller: &Caller) -> Result<(), ApplyError> {
        let UserOrExemptCaller::User(user) = self.subject(caller)? else {
            return Ok(());
        };
        self.check_root(user)
    }

    /// Checks that the caller has the role `root` or the maintenance role `role`. A maintenance role, such as
    /// `gatehouse:backup`, is a Gatehouse extension that allows a fixed set of maintenance RPCs. A role of that name
    /// does not count if it was created before the cluster version supported the extension.
    ///
    /// # Errors
    /// Returns the same errors as [`AuthStore::check_admin`].
    pub(in crate::state) fn check_maintenance(
        &self,
        caller: &Caller,
        role: MaintenanceRole,
    ) -> Result<(), ApplyError> {
        match self.subject(caller)? {
            UserOrExemptCaller::User(user) if !self.holds_active(user, role) => {
                self.check_root(user)
            }
            UserOrExemptCaller::User(_) | UserOrExemptCaller::Unchecked => Ok(()),
        }
    }

    fn holds_active(&self, user: &UserName, role: MaintenanceRole) -> bool {
        self.maintenance_roles.contains(role) && self.holds_role_named(user, role)
    }

    /// Checks that the caller is an admin or the user `name`.
    ///
    /// # Errors
    /// Returns the same errors as [`AuthStore::check_admin`].
    pub(super) fn check_admin_or_self(
        &self,
        caller: &Caller,
        name: &UserName,
    ) -> Result<(), ApplyError> {
        match self.subject(caller)? {
            UserOrExemptCaller::User(user) if user != name => self.check_root(user),
            UserOrExemptCaller::User(_) | UserOrExemptCaller::Unchecked => Ok(()),
        }
    }

    /// Checks that the caller is an admin or holds `role`.
    ///
    /// # Errors
    /// Returns the same errors as [`AuthStore::check_admin`].
    pub(super) fn check_admin_or_holder(
        &self,
        caller: &Caller,
        role: &RoleName,
    ) -> Result<(), ApplyError> {
        match self.subject(caller)? {
            UserOrExemptCaller::User(user) if !self.permissions.holds(user, role) => {
                self.check_root(user)
            }
            UserOrExemptCaller::User(_) | UserOrExemptCaller::Unchecked => Ok(()),
        }
    }

    /// Returns the keys that the caller of a key-value request may access. A JWT with a stale auth revision is rejected
    /// before any permission is considered, even if its user is `root`. etcd's `isOpPermitted` makes its checks in the
    /// same order.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`] for an anonymous caller, [`ApplyError::InvalidAuthToken`] for an invalid
    /// credential, and [`ApplyError::AuthOldRevision`] for a JWT with a stale auth revision.
    pub(in crate::state) fn access(&self, caller: &Caller) -> Result<KeyAccess<'_>, ApplyError> {
        let UserOrExemptCaller::User(user) = self.subject(caller)? else {
            return Ok(KeyAccess::Unrestricted);
        };
        if claimed_revision(caller).is_some_and(|revision| revision < self.revision) {
            return Err(ApplyError::AuthOldRevision);
        }
        Ok(self.access_of(user))
    }

    /// Returns the keys that the caller of a long-running request, such as a watch, may still access.
    ///
    /// Such a request may continue after its token has expired. It may also continue after auth changes that do not
    /// concern its user. It may not continue after a change that invalidates the user's credentials, such as a new
    /// password.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`] for an anonymous caller, [`ApplyError::PermissionDenied`] if the user has been
    /// deleted, and [`ApplyError::InvalidAuthToken`] if the user's credentials have been invalidated.
    pub(in crate::state) fn long_running_access(
        &self,
        caller: &Caller,
    ) -> Result<KeyAccess<'_>, ApplyError> {
        if !self.enabled {
            return Ok(KeyAccess::Unrestricted);
        }
        let (name, credential) = match &caller.identity {
            CallerIdentity::Internal => return Ok(KeyAccess::Unrestricted),
            CallerIdentity::Anonymous => return Err(ApplyError::UserEmpty),
            CallerIdentity::User(name, credential) => (name, credential),
        };
        let user = self.users.get(name).ok_or(ApplyError::PermissionDenied)?;
        let epoch = self.epoch(user);
        let epoch_changed = match credential {
            Credential::SimpleToken(_, resolved) => *resolved != epoch,
            Credential::Jwt(claim) => *claim < epoch,
            Credential::Certificate => false,
        };
        if epoch_changed {
            return Err(ApplyError::InvalidAuthToken);
        }
        Ok(self.access_of(name))
    }

    /// Compares all that `long_running_access` reads for `user`.
    pub(in crate::state) fn has_same_long_running_access(
        &self,
        other: &Self,
        user: Option<&UserName>,
    ) -> bool {
        let epoch = |auth: &Self, name| auth.users.get(name).map(|user| auth.epoch(user));
        self.enabled == other.enabled
            && user.is_none_or(|name| {
                epoch(self, name) == epoch(other, name)
                    && self.permissions.of(name) == other.permissions.of(name)
            })
    }

    /// Checks that the caller of a long-running request, such as a wait for a lock, is still authenticated. Returns a
    /// `Caller` to use for the further operations of that request.
    ///
    /// A long-running request may outlive its token, but each further operation needs a valid credential. If the token
    /// has expired or is stale, the returned `Caller` therefore holds a JWT credential with the current auth revision.
    /// That credential is valid until the next auth change.
    ///
    /// # Errors
    /// Returns the errors of [`AuthStore::long_running_access`].
    pub(in crate::state) fn revalidate_caller(
        &self,
        caller: &Caller,
    ) -> Result<Caller, ApplyError> {
        self.long_running_access(caller)?;
        let mut caller = caller.clone();
        if self.access(&caller).is_err()
            && let CallerIdentity::User(_, credential) = &mut caller.identity
        {
            *credential = Credential::Jwt(self.revision);
            caller.auth_revision = self.revision;
        }
        Ok(caller)
    }

    /// Returns whether the caller may access all keys, because it has the role `root` or auth is disabled.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`] for an anonymous caller and [`ApplyError::InvalidAuthToken`] for an invalid
    /// credential.
    pub(in crate::state) fn is_unrestricted(&self, caller: &Caller) -> Result<bool, ApplyError> {
        Ok(match self.subject(caller)? {
            UserOrExemptCaller::Unchecked => true,
            UserOrExemptCaller::User(user) => {
                matches!(self.access_of(user), KeyAccess::Unrestricted)
            }
        })
    }

    /// Returns the keys that the roles of `user` allow the user to read and write. The function does not authenticate
    /// the user.
    pub(in crate::state) fn access_of(&self, user: &UserName) -> KeyAccess<'_> {
        match self.permissions.of(user) {
            Some(rights) if rights.is_root() => KeyAccess::Unrestricted,
            Some(rights) => KeyAccess::Limited(rights),
            None => KeyAccess::Nothing,
        }
    }

    fn subject<'a>(&self, caller: &'a Caller) -> Result<UserOrExemptCaller<'a>, ApplyError> {
        if !self.enabled {
            return Ok(UserOrExemptCaller::Unchecked);
        }
        match &caller.identity {
            CallerIdentity::Internal => Ok(UserOrExemptCaller::Unchecked),
            CallerIdentity::Anonymous => Err(ApplyError::UserEmpty),
            CallerIdentity::User(name, _) if name.as_str().is_empty() => Err(ApplyError::UserEmpty),
            CallerIdentity::User(name, credential)
                if self.is_credential_valid(name, credential) =>
            {
                Ok(UserOrExemptCaller::User(name))
            }
            CallerIdentity::User(..) => Err(ApplyError::InvalidAuthToken),
        }
    }

    /// Whether `credential` is still valid for the user `name`. Permissions are checked separately.
    ///
    /// A client certificate always counts as valid, even if the user does not exist. The reason is that only the
    /// certificate's issuer can revoke it.
    fn is_credential_valid(&self, name: &UserName, credential: &Credential) -> bool {
        let epoch = self.users.get(name).map(|user| self.epoch(user));
        match credential {
            Credential::SimpleToken(key, resolved_epoch) => {
                let issued = |token: &super::TokenRecord| {
                    token.user == *name && token.epoch == *resolved_epoch
                };
                epoch == Some(*resolved_epoch) && self.tokens.get(key).is_some_and(issued)
            }
            Credential::Jwt(claim) => epoch.is_some_and(|epoch| *claim >= epoch),
            Credential::Certificate => true,
        }
    }

    fn check_root(&self, user: &UserName) -> Result<(), ApplyError> {
        match self.permissions.of(user) {
            Some(rights) if rights.is_root() => Ok(()),
            Some(_) => Err(ApplyError::PermissionDenied),
            None => Err(ApplyError::UserNotFound),
        }
    }
}

/// Returns the auth revision that the caller's JWT claims. Key-value requests with that JWT are rejected once the
/// cluster's auth revision is higher.
///
/// Returns `None` for any other credential, for two reasons:
/// - Such a credential carries no revision of its own. The revision in `caller` depends on which member received the
///   request.
/// - A simple token needs no revision, because the replicated state records whether the token is valid and what its
///   user may do. An unrelated auth change therefore need not invalidate the token.
fn claimed_revision(caller: &Caller) -> Option<u64> {
    let CallerIdentity::User(_, Credential::Jwt(claim)) = &caller.identity else {
        return None;
    };
    Some(caller.auth_revision.min(*claim))
}

/// Permission checks on keys. They fail only with [`ApplyError::PermissionDenied`].
impl KeyAccess<'_> {
    /// Checks that the caller may read `range`.
    pub(in crate::state) fn read(&self, range: &KeyAndRangeEnd) -> Result<(), ApplyError> {
        self.covers(range, KeyUse::Read)
    }

    /// Checks that the caller may write `range`.
    pub(in crate::state) fn write(&self, range: &KeyAndRangeEnd) -> Result<(), ApplyError> {
        self.covers(range, KeyUse::Write)
    }

    /// Checks that the caller may read every key of the lease `id`.
    pub(in crate::state) fn read_attached(
        &self,
        leases: &LeaseTable,
        id: i64,
    ) -> Result<(), ApplyError> {
        self.covers_attached(leases, id, KeyUse::Read)
    }

    /// Checks that the caller may write every key of the lease `id`.
    pub(in crate::state) fn write_attached(
        &self,
        leases: &LeaseTable,
        id: i64,
    ) -> Result<(), ApplyError> {
        // A failed check ends the transaction's check.
        if let KeyAccess::Limited(rights) = self
            && (rights.checked).is_some_and(|checked| !checked.borrow_mut().leases.insert(id))
        {
            return Ok(());
        }
        self.covers_attached(leases, id, KeyUse::Write)
    }

    /// Checks that the caller may execute `put`. The caller needs write permission on the key. If the put names a
    /// lease, the caller also needs write permission on every key that is attached to that lease. If the put requests
    /// the previous value, the caller also needs read permission on the key.
    pub(in crate::state) fn put(&self, put: &Put, leases: &LeaseTable) -> Result<(), ApplyError> {
        let key = KeyAndRangeEnd::single(&put.key);
        self.write(&key)?;
        // A caller that attaches a key to a lease can influence when the lease's other keys are deleted, by renewing it
        // or not.
        if put.lease != 0 {
            self.write_attached(leases, put.lease)?;
        }
        if put.prev_kv {
            self.read(&key)?;
        }
        Ok(())
    }

    /// Checks that the caller may execute `delete`. The caller needs write permission on the range. If the request asks
    /// for the deleted key-value pairs, the caller also needs read permission on the range.
    pub(in crate::state) fn delete_range(&self, delete: &DeleteRange) -> Result<(), ApplyError> {
        self.write(&delete.range)?;
        if delete.prev_kv {
            self.read(&delete.range)?;
        }
        Ok(())
    }

    /// Checks that the caller has the permissions for all of `txn`: its comparisons and *both* branches, including
    /// nested transactions. Checking only the branch that would run would reveal the result of the comparisons to an
    /// unauthorised caller.
    pub(in crate::state) fn txn(&self, txn: &Txn, leases: &LeaseTable) -> Result<(), ApplyError> {
        if let KeyAccess::Limited(mut rights) = *self
            && rights.checked.is_none()
        {
            let checked = RefCell::default();
            rights.checked = Some(&checked);
            return KeyAccess::Limited(rights).txn(txn, leases);
        }
        for compare in &txn.compares {
            self.read(&compare.range)?;
        }
        self.branch(&txn.success, leases)?;
        self.branch(&txn.failure, leases)
    }

    fn branch(&self, ops: &[TxnOp], leases: &LeaseTable) -> Result<(), ApplyError> {
        ops.iter().try_for_each(|op| match op {
            TxnOp::Range(Range { range, .. }) => self.read(range),
            TxnOp::Put(put) => self.put(put, leases),
            TxnOp::DeleteRange(delete) => self.delete_range(delete),
            TxnOp::Txn(txn) => self.txn(txn, leases),
        })
    }

    /// Takes one step for each granted interval that has keys of the lease, however many keys that are.
    fn covers_attached(
        &self,
        leases: &LeaseTable,
        id: i64,
        key_use: KeyUse,
    ) -> Result<(), ApplyError> {
        let mut from = Bytes::new();
        while let Some(key) = leases.first_key_from(id, from) {
            let end = match self {
                KeyAccess::Unrestricted => break,
                KeyAccess::Limited(rights) => rights.end_of_interval_with(key_use, key),
                KeyAccess::Nothing => None,
            };
            match end.ok_or(ApplyError::PermissionDenied)? {
                IntervalEnd::Before(end) => from = end.clone(),
                IntervalEnd::Open => break,
            }
        }
        Ok(())
    }

    fn covers(&self, range: &KeyAndRangeEnd, key_use: KeyUse) -> Result<(), ApplyError> {
        match self {
            KeyAccess::Unrestricted => Ok(()),
            KeyAccess::Limited(rights) if rights.covers(key_use, &range.interval()) => Ok(()),
            KeyAccess::Limited(_) | KeyAccess::Nothing => Err(ApplyError::PermissionDenied),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::state::*;
    use std::collections::BTreeMap;

    const KEY: SimpleTokenId = SimpleTokenId {
        index: 1,
        prefix_hash: [1; 32],
    };

    /// Returns a state with a user `alice` who has one token. Her credential epoch (the auth revision from which her
    /// credentials are valid) is 5. The epoch stored in her token is `epoch`.
    ///
    /// Outside tests, the two can differ only if the data is corrupt, because changing a user's epoch revokes the
    /// user's tokens.
    fn state_with_token_epoch(epoch: u64) -> State {
        let alice = UserRecord {
            created_revision: 3,
            password_revision: 5,
            ..UserRecord::default()
        };
        let user = UserName::from("alice");
        let token = TokenRecord {
            user: user.clone(),
            epoch,
            refresh_count: 0,
            refresh_index: 1,
        };
        State::restore(PersistedStateRecords {
            meta: StateMeta {
                auth_enabled: true,
                auth_revision: 5,
                ..StateMeta::default()
            },
            users: BTreeMap::from([(user, alice)]),
            tokens: BTreeMap::from([(KEY, token)]),
            ..PersistedStateRecords::default()
        })
    }

    #[track_caller]
    fn check(issued_epoch: u64, resolved_epoch: u64, expected: Result<(), ApplyError>) {
        let credential = Credential::SimpleToken(KEY, resolved_epoch);
        let identity = CallerIdentity::User("alice".into(), credential);
        let caller = Caller {
            identity,
            auth_revision: 5,
        };
        assert_eq!(
            state_with_token_epoch(issued_epoch).check_identity(&caller),
            expected
        );
    }

    #[test]
    fn password_change_invalidates_earlier_tokens() {
        check(5, 5, Ok(()));
        check(3, 3, Err(ApplyError::InvalidAuthToken));
        check(3, 5, Err(ApplyError::InvalidAuthToken));
        check(5, 3, Err(ApplyError::InvalidAuthToken));
    }
}
