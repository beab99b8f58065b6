//! Constructors for the calls that several generators use. None of them uses an RNG.

use gatehouse_judge::record::{Grant, GrantKind, Op, WatchOptions, WatchRequest};

/// Returns the placeholder by which plans refer to one of `user`'s passwords, such as `alice-1`. `number` selects the
/// password. Password 1 is the one with which the user is created.
pub(crate) fn password(user: &str, number: u64) -> String {
    format!("{user}-{number}")
}

/// Returns the operation that logs in as `user` with that user's initial password.
pub(crate) fn login_as(user: &str) -> Op {
    login_with(user, &password(user, 1))
}

pub(crate) fn login_with(user: &str, password: &str) -> Op {
    let (user, password) = (user.into(), password.into());
    Op::Login { user, password }
}

pub(crate) fn change_password(user: &str, password: &str) -> Op {
    let (user, password) = (user.into(), password.into());
    Op::ChangePassword { user, password }
}

pub(crate) fn add_role(role: &str) -> Op {
    Op::RoleAdd { role: role.into() }
}

pub(crate) fn revoke_permission(role: &str, key: &str, range_end: &str) -> Op {
    Op::RevokePermission {
        role: role.into(),
        key: key.into(),
        range_end: range_end.into(),
    }
}

/// Returns a watch without options, from the newest revision.
pub(crate) fn plain_watch(key: &str, range_end: &str, for_ms: u64) -> WatchRequest {
    WatchRequest {
        key: key.into(),
        range_end: range_end.into(),
        start_revision: 0,
        for_ms,
        options: WatchOptions::default(),
    }
}

/// Returns a put of one key without a lease or options.
pub(crate) fn plain_put(key: &str, value: &str) -> Op {
    Op::put(key, value)
}

pub(crate) fn leased_put(key: &str, lease: i64) -> Op {
    Op::leased_put(key, format!("lease-{lease}"), lease)
}

pub(crate) fn plain_delete(key: &str) -> Op {
    Op::delete(key, "")
}

pub(crate) fn serializable_get(key: &str) -> Op {
    Op::Get {
        key: key.into(),
        range_end: String::new().into(),
        serializable: true,
        limit: 0,
        revision: 0,
        count_only: false,
        in_parts: false,
        options: None,
    }
}

/// Returns a linearizable read of one key.
pub(crate) fn plain_get(key: &str) -> Op {
    range_get(key, "", 0)
}

/// Returns a linearizable read of a range at `revision`, or at the newest revision if `revision` is 0.
pub(crate) fn range_get(key: &str, range_end: &str, revision: i64) -> Op {
    Op::Get {
        key: key.into(),
        range_end: range_end.into(),
        serializable: false,
        limit: 0,
        revision,
        count_only: false,
        in_parts: false,
        options: None,
    }
}

/// Returns a transaction without comparisons, which always runs `ops`.
pub(crate) fn plain_txn(ops: Vec<Op>) -> Op {
    Op::Txn {
        compare: Vec::new(),
        success: ops,
        failure: Vec::new(),
    }
}

/// Returns a watch on all keys. The watch also requests progress notifications.
pub(crate) fn watch_with_progress(for_ms: u64) -> Op {
    Op::Watch(WatchRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        start_revision: 0,
        for_ms,
        options: WatchOptions {
            progress: true,
            ..WatchOptions::default()
        },
    })
}

/// Returns a call that creates `user` with the initial password.
pub(crate) fn add_user(user: &str) -> Op {
    Op::UserAdd {
        user: user.into(),
        password: password(user, 1).into(),
    }
}

pub(crate) fn grant_role(user: &str, role: &str) -> Op {
    Op::GrantRole {
        user: user.into(),
        role: role.into(),
    }
}

pub(crate) fn revoke_role(user: &str, role: &str) -> Op {
    Op::RevokeRole {
        user: user.into(),
        role: role.into(),
    }
}

pub(crate) fn grant_permission(role: &str, kind: GrantKind, key: &str, range_end: &str) -> Op {
    let grant = Grant {
        kind,
        key: key.into(),
        range_end: range_end.into(),
    };
    Op::GrantPermission {
        role: role.into(),
        grant,
    }
}
