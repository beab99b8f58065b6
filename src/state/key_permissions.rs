//! Queries about a user's permissions on keys, which explain a denial in the audit log. They decide nothing.

use super::{PermissionKind, RawRange, State, UserName};
use bytes::Bytes;

impl State {
    /// Returns the part of the access `kind` to `range` that the roles of `user` do not allow, if there is one.
    pub(crate) fn missing_access(
        &self,
        user: &UserName,
        kind: PermissionKind,
        range: &RawRange,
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
