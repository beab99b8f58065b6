//! Lists the key range permissions that a key-value call requires. If a call was wrongly allowed, the permissions that
//! its user lacked show whether the call disclosed data, and whether the mistake was at the boundary of a granted range
//! (P14).

use crate::model::{AuthAccounts, KeyRange};
use crate::record::{GrantKind, Op};

/// Read or write access to one key range that a call requires.
#[derive(Clone, Debug)]
pub(crate) struct RequiredAccess {
    pub(crate) key_range: KeyRange,
    pub(crate) to_write: bool,
    /// Whether the access is required by a nested transaction.
    pub(crate) is_nested: bool,
}

/// Returns the key ranges that `op` needs permission to read or write. The list is empty if `op` touches no keys.
pub(crate) fn of(op: &Op) -> Vec<RequiredAccess> {
    let mut needs = Vec::new();
    collect(op, 0, &mut needs);
    needs
}

fn collect(op: &Op, depth: u32, needs: &mut Vec<RequiredAccess>) {
    let mut add = |key: &str, range_end: &str, to_write| {
        needs.push(RequiredAccess {
            key_range: KeyRange::new(key, range_end),
            to_write,
            is_nested: depth > 1,
        });
    };
    match op {
        Op::Get { key, range_end, .. }
        | Op::GetWith { key, range_end, .. }
        | Op::Watch { key, range_end, .. }
        | Op::WatchWith { key, range_end, .. } => {
            add(key, range_end, false);
        }
        Op::Put { key, prev_kv, .. } | Op::PutWith { key, prev_kv, .. } => {
            add(key, "", true);
            if *prev_kv {
                add(key, "", false);
            }
        }
        Op::Delete {
            key,
            range_end,
            prev_kv,
        } => {
            add(key, range_end, true);
            if *prev_kv {
                add(key, range_end, false);
            }
        }
        Op::Txn {
            compare,
            success,
            failure,
        } => {
            for compare in compare {
                needs.push(RequiredAccess {
                    key_range: KeyRange::new(&compare.key, compare.range_end()),
                    to_write: false,
                    is_nested: depth > 0,
                });
            }
            for op in success.iter().chain(failure) {
                collect(op, depth + 1, needs);
            }
        }
        _ => {}
    }
}

/// Returns the key ranges that `op` needs to read or write but for which `user` lacks that permission.
pub(crate) fn lacking(accounts: &AuthAccounts, user: &str, op: &Op) -> Vec<RequiredAccess> {
    let lacks = |need: &RequiredAccess| !accounts.allows(user, need.to_write, &need.key_range);
    of(op).into_iter().filter(lacks).collect()
}

/// Whether every key range for which `user` lacks permission overlaps or adjoins a range that the user was granted. If
/// so, a mistake at a range boundary would explain why `op` was wrongly allowed.
///
/// Returns `false` if such a range is in a nested transaction, because that points to a bug in the handling of nesting.
pub(crate) fn is_missing_at_boundary(accounts: &AuthAccounts, user: &str, op: &Op) -> bool {
    let lacking = lacking(accounts, user, op);
    let at_boundary = |need: &RequiredAccess| {
        let held = granted_ranges(accounts, user, need.to_write);
        !need.is_nested && held.iter().any(|held| held.touches(&need.key_range))
    };
    !lacking.is_empty() && lacking.iter().all(at_boundary)
}

/// Whether a mistake at a range boundary could explain why `op` was wrongly denied. This is so if `op` needs a key
/// range that is permitted only by several grants together, by a grant without an upper bound, or by a grant that the
/// server may merge with an adjacent one.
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

/// Returns the key ranges that `user` may write (if `to_write` is true) or read (otherwise), one for each granted
/// permission.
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
