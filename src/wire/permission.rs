//! Protobuf conversions for permissions, which have the same form in requests, in log entries and in the store.

use crate::pb::authpb;
use crate::state::{KeyAndRangeEnd, Permission, PermissionKind};

/// Converts a permission from protobuf. An unknown permission type is preserved, because etcd stores it too.
pub(crate) fn permission_from_pb(permission: authpb::Permission) -> Permission {
    Permission {
        kind: match authpb::permission::Type::try_from(permission.perm_type) {
            Ok(authpb::permission::Type::Read) => PermissionKind::Read,
            Ok(authpb::permission::Type::Write) => PermissionKind::Write,
            Ok(authpb::permission::Type::Readwrite) => PermissionKind::ReadWrite,
            Err(_) => PermissionKind::Unknown(permission.perm_type),
        },
        range: KeyAndRangeEnd {
            key: permission.key,
            range_end: permission.range_end,
        },
    }
}

/// Converts a permission to protobuf; the inverse of [`permission_from_pb`].
pub(crate) fn permission_to_pb(permission: &Permission) -> authpb::Permission {
    authpb::Permission {
        perm_type: match permission.kind {
            PermissionKind::Read => authpb::permission::Type::Read as i32,
            PermissionKind::Write => authpb::permission::Type::Write as i32,
            PermissionKind::ReadWrite => authpb::permission::Type::Readwrite as i32,
            PermissionKind::Unknown(number) => number,
        },
        key: permission.range.key.clone(),
        range_end: permission.range.range_end.clone(),
    }
}
