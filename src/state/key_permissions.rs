//! Queries about a user's permissions on keys. The audit log uses them to explain why a request was denied. They are
//! not used to authorise requests.

use super::{KeyAndRangeEnd, PermissionKind, State, UserName};
use bytes::Bytes;

impl State {
    /// Returns the permission on `range` that `user` lacks for an access of type `kind`. For example, if `kind` is
    /// `ReadWrite` and the user may only read the range, the result is `Write`. Returns `None` if the user's roles
    /// allow the whole access.
    pub(crate) fn missing_access(
        &self,
        user: &UserName,
        kind: PermissionKind,
        range: &KeyAndRangeEnd,
    ) -> Option<PermissionKind> {
        let access = self.auth.access_of(user);
        let lacks_read = kind != PermissionKind::Write && access.read(range).is_err();
        let lacks_write = kind != PermissionKind::Read && access.write(range).is_err();
        match (lacks_read, lacks_write) {
            (true, true) => Some(PermissionKind::ReadWrite),
            (true, false) => Some(PermissionKind::Read),
            (false, true) => Some(PermissionKind::Write),
            (false, false) => None,
        }
    }

    /// Returns the keys that are attached to the lease `id`, without a permission check.
    pub(crate) fn lease_keys(&self, id: i64) -> impl Iterator<Item = &Bytes> {
        self.kv.leases.keys(id)
    }
}
