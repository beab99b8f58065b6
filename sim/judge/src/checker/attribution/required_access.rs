//! Lists the range permissions that a key-value call requires. The missing ones show whether a wrong decision disclosed
//! data, and whether it was an error at a range boundary (P14).

use crate::model::{Accounts, Span};
use crate::record::{GrantKind, Op};

/// Read or write access to one key range that a call requires.
#[derive(Clone, Debug)]
pub(crate) struct RequiredAccess {
    pub(crate) span: Span,
    pub(crate) to_write: bool,
    /// Whether the access is required by a nested transaction.
    pub(crate) is_nested: bool,
}

/// Returns every access that `op` requires. The list is empty if `op` touches no keys.
pub(crate) fn of(op: &Op) -> Vec<RequiredAccess> {
    let mut needs = Vec::new();
    collect(op, 0, &mut needs);
    needs
}

fn collect(op: &Op, depth: u32, needs: &mut Vec<RequiredAccess>) {
    let mut add = |key: &str, range_end: &str, to_write| {
        needs.push(RequiredAccess {
            span: Span::new(key, range_end),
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
                    span: Span::new(&compare.key, compare.range_end()),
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

/// Returns the accesses that `op` requires and `user` is not permitted.
pub(crate) fn lacking(accounts: &Accounts, user: &str, op: &Op) -> Vec<RequiredAccess> {
    let lacks = |need: &RequiredAccess| !accounts.allows(user, need.to_write, &need.span);
    of(op).into_iter().filter(lacks).collect()
}

/// Whether every missing access overlaps or adjoins a range granted to `user`, so that a range boundary error would
/// explain allowing the call.
///
/// An access in a nested transaction does not count, because it points to a bug in the handling of nesting.
pub(crate) fn is_missing_at_boundary(accounts: &Accounts, user: &str, op: &Op) -> bool {
    let lacking = lacking(accounts, user, op);
    let at_boundary = |need: &RequiredAccess| {
        let held = granted_spans(accounts, user, need.to_write);
        !need.is_nested && held.iter().any(|held| held.touches(&need.span))
    };
    !lacking.is_empty() && lacking.iter().all(at_boundary)
}

/// Whether some required access is covered only through range arithmetic: by several grants together, by an unbounded
/// grant, or by a grant that adjoins another and may be merged with it.
pub(crate) fn is_covered_at_boundary(accounts: &Accounts, user: &str, op: &Op) -> bool {
    of(op).iter().any(|need| {
        let held = granted_spans(accounts, user, need.to_write);
        let is_plain = |span: &Span| {
            let neighbours = held.iter().filter(|other| other.touches(span)).count();
            span.covers(&need.span) && !span.is_open() && neighbours == 1 // A span always touches itself.
        };
        !held.iter().any(is_plain)
    })
}

/// Returns the range of each grant that lets `user` write (if `to_write`) or read.
fn granted_spans(accounts: &Accounts, user: &str, to_write: bool) -> Vec<Span> {
    let unwanted = if to_write {
        GrantKind::Read
    } else {
        GrantKind::Write
    };
    let grants = accounts.grants_of(user).into_iter();
    grants
        .filter(|grant| grant.kind != unwanted)
        .map(|grant| Span::new(&grant.key, &grant.range_end))
        .collect()
}
