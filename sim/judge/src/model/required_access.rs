//! Lists the key range permissions that a key-value call requires. If a call was wrongly allowed, the permissions that
//! its user lacked show whether the call disclosed data, and whether the mistake was at the boundary of a granted range
//! (P14).

use super::accounts::AuthAccounts;
use super::span::KeyRange;
use crate::record::operations::key_accesses;
use crate::record::{GrantKind, Op, words};

/// One access that a call needs permission for: either a read or a write of one key range.
#[derive(Clone, Debug)]
pub(crate) struct RequiredKeyAccess {
    pub(crate) key_range: KeyRange,
    /// The range as a message shows it.
    pub(crate) keys: String,
    pub(crate) to_write: bool,
    /// Whether the operation that needs this access is inside a nested transaction.
    pub(crate) is_nested: bool,
}

/// Returns the key ranges that `op` needs permission to read or write. The list is empty if `op` touches no keys.
pub(crate) fn of(op: &Op) -> Vec<RequiredKeyAccess> {
    let mut needs = Vec::new();
    for access in key_accesses(op) {
        let modes: &[bool] = match access.kind {
            GrantKind::Read => &[false],
            GrantKind::Write => &[true],
            GrantKind::Readwrite => &[true, false],
        };
        needs.extend(modes.iter().map(|to_write| RequiredKeyAccess {
            key_range: KeyRange::new(access.key, access.range_end),
            keys: words::range(access.key, access.range_end),
            to_write: *to_write,
            is_nested: access.depth > 1,
        }));
    }
    needs
}

/// Returns the key accesses that `op` requires and that `user` has no permission for. Each access is a read or a write
/// of one key range.
pub(crate) fn lacking(accounts: &AuthAccounts, user: &str, op: &Op) -> Vec<RequiredKeyAccess> {
    let lacks = |need: &RequiredKeyAccess| !accounts.allows(user, need.to_write, &need.key_range);
    of(op).into_iter().filter(lacks).collect()
}

/// Whether a mistake at the boundary of a key range could explain why `op` was wrongly allowed. This is the
/// case if every range that `user` lacks for `op` overlaps or adjoins a range that the user was granted.
///
/// Returns `false` if a lacking range belongs to a nested transaction. The likelier cause is then a bug in the handling
/// of nested transactions.
pub(crate) fn is_missing_at_boundary(accounts: &AuthAccounts, user: &str, op: &Op) -> bool {
    let lacking = lacking(accounts, user, op);
    let at_boundary = |need: &RequiredKeyAccess| {
        let held = granted_ranges(accounts, user, need.to_write);
        !need.is_nested && held.iter().any(|held| held.touches(&need.key_range))
    };
    !lacking.is_empty() && lacking.iter().all(at_boundary)
}

/// Whether a mistake at a key range boundary could explain why `op` was wrongly denied.
///
/// This is the case if `op` needs a key range that `user` may access only in one of these ways:
/// - through several permissions together,
/// - through a permission whose range has no upper bound,
/// - through a permission that the server may merge with an adjacent permission.
pub(crate) fn is_covered_at_boundary(accounts: &AuthAccounts, user: &str, op: &Op) -> bool {
    of(op).iter().any(|need| {
        let held = granted_ranges(accounts, user, need.to_write);
        let is_plain = |span: &KeyRange| {
            let neighbours = held.iter().filter(|other| other.touches(span)).count();
            span.covers(&need.key_range) && !span.is_open() && neighbours == 1 // A span always touches itself.
        };
        !held.iter().any(is_plain)
    })
}

/// Returns the key ranges that `user` has been granted, with one range for each permission. If `to_write` is true,
/// these are the ranges that the user may write. Otherwise they are the ranges that the user may read.
fn granted_ranges(accounts: &AuthAccounts, user: &str, to_write: bool) -> Vec<KeyRange> {
    let unwanted = if to_write {
        GrantKind::Read
    } else {
        GrantKind::Write
    };
    let grants = accounts.grants_of(user).into_iter();
    grants
        .filter(|grant| grant.kind != unwanted)
        .map(|grant| KeyRange::new(&grant.key, &grant.range_end))
        .collect()
}
