//! Formats operations, times and responses for verdicts, expectations and logs.

use super::key_bytes::{escaped, is_prefix};
use crate::record::{
    Compare, Grant, GrantKind, LeaseExpiryDetails, Op, Outcome, ReceivedWatchEvent,
    RefreshedOrExpiredToken, Reply, ReturnedKeyValue, V2Ask, WatchCallResult, WatchRequest,
};
use crate::support::abbreviate::{abbreviated, one_line};
use crate::text::Text;
use serde_json::json;

/// Maximum number of key-value pairs that the description of one response shows.
const PAIRS_SHOWN: usize = 3;

/// Formats a time in microseconds as seconds, such as `6.120 s`.
pub fn seconds(at_us: u64) -> String {
    let milliseconds = at_us / 1000;
    format!("{}.{:03} s", milliseconds / 1000, milliseconds % 1000)
}

/// Returns the name that history files and plans use for this kind of operation, such as `user-add`.
pub fn op_name(op: &Op) -> &'static str {
    match op {
        Op::Login { .. } => "login",
        Op::AuthEnable {} => "auth-enable",
        Op::AuthDisable {} => "auth-disable",
        Op::AuthStatus {} => "auth-status",
        Op::UserAdd { .. } => "user-add",
        Op::UserDelete { .. } => "user-delete",
        Op::UserGet { .. } => "user-get",
        Op::UserList {} => "user-list",
        Op::ChangePassword { .. } => "change-password",
        Op::GrantRole { .. } => "grant-role",
        Op::RevokeRole { .. } => "revoke-role",
        Op::RoleAdd { .. } => "role-add",
        Op::RoleDelete { .. } => "role-delete",
        Op::RoleGet { .. } => "role-get",
        Op::RoleList {} => "role-list",
        Op::GrantPermission { .. } => "grant-permission",
        Op::RevokePermission { .. } => "revoke-permission",
        Op::Put { .. } => "put",
        Op::Get { .. } => "get",
        Op::Delete { .. } => "delete",
        Op::Txn { .. } => "txn",
        Op::LeaseGrant { .. } => "lease-grant",
        Op::LeaseRevoke { .. } => "lease-revoke",
        Op::LeaseKeepAlive { .. } => "lease-keep-alive",
        Op::LeaseTimeToLive { .. } => "lease-time-to-live",
        Op::Leases {} => "leases",
        Op::Lock { .. } => "lock",
        Op::Unlock { .. } => "unlock",
        Op::Campaign { .. } => "campaign",
        Op::Proclaim { .. } => "proclaim",
        Op::Resign { .. } => "resign",
        Op::MemberAdd { .. } => "member-add",
        Op::MemberRemove { .. } => "member-remove",
        Op::MemberPromote { .. } => "member-promote",
        Op::MemberUpdate { .. } => "member-update",
        Op::Compact { .. } => "compact",
        Op::AlarmRaise { .. } => "alarm-raise",
        Op::AlarmDisarm { .. } => "alarm-disarm",
        Op::MemberList { .. } => "member-list",
        Op::Alarms {} => "alarms",
        Op::MoveLeader { .. } => "move-leader",
        Op::Defragment {} => "defragment",
        Op::Downgrade {} => "downgrade",
        Op::Watch { .. } => "watch",
        Op::V2 { .. } => "v2",

        Op::Leader { .. } => "leader",
        Op::Observe { .. } => "observe",
        Op::Status {} => "status",
        Op::Snapshot {} => "snapshot",
        Op::Health { .. } => "health",
        Op::Hash {} => "hash",
        Op::HashKv {} => "hash-kv",
        Op::HashKvAt { .. } => "hash-kv-at",
    }
}

/// Describes an operation with its arguments and options, such as `put k`.
pub fn describe_op(op: &Op) -> String {
    let options = match op {
        Op::Put { options, .. } if op.has_options() => json!(options),
        Op::Watch(watch) if op.has_options() => json!(watch.options),
        Op::Get {
            options: Some(options),
            limit,
            revision,
            ..
        } => {
            let mut all = json!(options);
            (all["limit"], all["revision"]) = (json!(limit), json!(revision));
            all
        }
        Op::Get {
            revision: revision @ (..=-1 | 1..),
            ..
        } => json!({ "revision": revision }),
        _ => return one_line(&describe_without_options(op)),
    };
    let given = options
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(_, value)| **value != 0);
    let given: Vec<String> = given
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let text = one_line(&describe_without_options(op));
    format!("{text} [{}]", given.join(" "))
}

fn describe_without_options(op: &Op) -> String {
    let kind = op_name(op);
    match op {
        Op::Login { user, .. }
        | Op::UserAdd { user, .. }
        | Op::UserDelete { user }
        | Op::UserGet { user }
        | Op::ChangePassword { user, .. } => format!("{kind} {user}"),
        Op::GrantRole { user, role } | Op::RevokeRole { user, role } => {
            format!("{kind} {user} {role}")
        }
        Op::RoleAdd { role } | Op::RoleDelete { role } | Op::RoleGet { role } => {
            format!("{kind} {role}")
        }
        Op::GrantPermission { role, grant } => format!("{kind} {role} {}", self::grant(grant)),
        Op::RevokePermission {
            role,
            key,
            range_end,
        } => format!("{kind} {role} {}", range(key, range_end)),
        Op::Put { key, lease, .. } => match lease {
            0 => format!("{kind} {}", range(key, "")),
            _ => format!("{kind} {} with lease {lease}", range(key, "")),
        },
        Op::Get { key, range_end, .. } => {
            let local = if op.is_local() { "serializable " } else { "" };
            format!("{local}{kind} {}", range(key, range_end))
        }
        Op::Health { probe } => format!("{kind} by {}", json!(probe).as_str().unwrap_or_default()),
        Op::MemberList { serializable: true } => format!("serializable {kind}"),
        Op::Leader { name } | Op::Observe { name, .. } => {
            format!("{kind} of {}", name.escape_debug())
        }
        Op::Delete { key, range_end, .. } | Op::Watch(WatchRequest { key, range_end, .. }) => {
            format!("{kind} {}", range(key, range_end))
        }
        Op::Txn {
            compare,
            success,
            failure,
        } => transaction(compare, success.iter().chain(failure)),
        Op::LeaseGrant { lease, .. }
        | Op::LeaseRevoke { lease }
        | Op::LeaseKeepAlive { lease }
        | Op::LeaseTimeToLive { lease, keys: false } => format!("{kind} {lease}"),
        Op::LeaseTimeToLive { lease, keys: true } => format!("{kind} {lease} with keys"),
        Op::Lock { name, lease }
        | Op::Unlock { name, lease }
        | Op::Campaign { name, lease, .. }
        | Op::Proclaim { name, lease, .. }
        | Op::Resign { name, lease, .. } => {
            format!("{kind} {} with lease {lease}", name.escape_debug())
        }
        Op::MemberAdd { new, learner: true } => format!("{kind} n{new} as a learner"),
        Op::MemberUpdate { of, second_url } => format!("{kind} n{of}, second URL {second_url}"),
        Op::MemberAdd { new: member, .. }
        | Op::MemberRemove { old: member }
        | Op::MemberPromote { new: member }
        | Op::AlarmRaise { of: member }
        | Op::AlarmDisarm { of: member }
        | Op::MoveLeader { to: member } => format!("{kind} n{member}"),
        Op::V2 { user, ask, .. } => format!("v2 {}{}", describe_v2_request(ask), user_suffix(user)),

        Op::Compact { revision } => format!("{kind} below revision {revision}"),
        Op::HashKvAt { revision } => format!("{kind} revision {revision}"),
        Op::AuthEnable {}
        | Op::AuthDisable {}
        | Op::AuthStatus {}
        | Op::UserList {}
        | Op::RoleList {}
        | Op::Leases {}
        | Op::MemberList { .. }
        | Op::Alarms {}
        | Op::Status {}
        | Op::Snapshot {}
        | Op::Hash {}
        | Op::HashKv {}
        | Op::Downgrade {}
        | Op::Defragment {} => kind.to_owned(),
    }
}

/// Returns the name by which a member list has a member: `n2`, or `n2+5` if it has the second peer URL 5.
#[doc(hidden)]
pub fn listed_member(member: u64, second_url: Option<u8>) -> String {
    match second_url {
        Some(url) => format!("n{member}+{url}"),
        None => format!("n{member}"),
    }
}

/// Returns the suffix that names the sender in the description of a v2 request, such as ` by alice`. If `user` is
/// empty, the suffix is ` by a guest`.
fn user_suffix(user: &str) -> String {
    match user {
        "" => " by a guest".to_owned(),
        user => format!(" by {user}"),
    }
}

/// Describes a request of the v2 API, such as `quorum get /k`.
pub(crate) fn describe_v2_request(ask: &V2Ask) -> String {
    let list = |items: &[Text]| {
        let quoted: Vec<String> = items
            .iter()
            .map(|item| format!("`{}`", item.escape_debug()))
            .collect();
        quoted.join(" ")
    };
    match ask {
        V2Ask::Put { key, value } => format!("put {key} = {}", value.escape_debug()),
        V2Ask::Get { key, quorum: false } => format!("get {key}"),
        V2Ask::Get { key, quorum: true } => format!("quorum get {key}"),
        V2Ask::Watch { key } => format!("watch {key}"),
        V2Ask::User { name, password, .. } => format!("put user {name} with {password}"),
        V2Ask::UserDelete { name } => format!("delete user {name}"),
        V2Ask::Grant { name, role } => format!("grant {name} the role {role}"),
        V2Ask::Revoke { name, role } => format!("revoke from {name} the role {role}"),
        V2Ask::Role { role, .. } => format!("put role {role}"),
        V2Ask::RoleDelete { role } => format!("delete role {role}"),
        V2Ask::Allow { role, pattern } => format!("allow role {role} {pattern}"),
        V2Ask::Forbid { role, pattern } => format!("forbid role {role} {pattern}"),
        V2Ask::Enable {} => "enable auth".to_owned(),
        V2Ask::Disable {} => "disable auth".to_owned(),
        V2Ask::GetRecursive { key } => format!("recursive get {key}"),
        V2Ask::WatchRecursive { key } => format!("recursive watch {key}"),
        V2Ask::WatchHistory { key } => format!("watch {key} from index 1"),
        V2Ask::Delete { key, recursive } => match recursive {
            true => format!("recursive delete {key}"),
            false => format!("delete {key}"),
        },
        V2Ask::UserGet { name } => format!("get user {name}"),
        V2Ask::UserList {} => "list users".to_owned(),
        V2Ask::UserUpdate {
            name,
            grant,
            revoke,
        } => format!(
            "update user {name}: grant [{}], revoke [{}]",
            list(grant),
            list(revoke)
        ),
        V2Ask::RoleGet { role } => format!("get role {role}"),
        V2Ask::RoleList {} => "list roles".to_owned(),
        V2Ask::RoleUpdate {
            role,
            grant_read,
            grant_write,
            revoke_read,
            revoke_write,
        } => format!(
            "update role {role}: grant read [{}] and write [{}], revoke read [{}] and write [{}]",
            list(grant_read),
            list(grant_write),
            list(revoke_read),
            list(revoke_write)
        ),
    }
}

/// Describes a transaction by listing its compare conditions and its operations.
fn transaction<'o>(compare: &[Compare], ops: impl Iterator<Item = &'o Op>) -> String {
    let compares = compare
        .iter()
        .map(|compare| range(&compare.key, &compare.range_end));
    let compares = compares.map(|key| format!("compare {key}"));
    let inner: Vec<String> = compares.chain(ops.map(describe_op)).collect();
    if inner.is_empty() {
        return "empty txn".to_owned();
    }
    format!("txn of {}", inner.join(", "))
}

/// Summarises the content of a response.
pub fn reply(reply: &Reply) -> String {
    let mut parts = Vec::new();
    if let Some(auth) = reply.auth {
        let flag = if auth.enabled { "on" } else { "off" };
        parts.push(format!("auth {flag} at auth revision {}", auth.revision));
    }
    if let Some(ttl) = reply.ttl {
        parts.push(format!("{ttl} s"));
        parts.extend((reply.remaining_ttl != 0).then(|| format!("{} s left", reply.remaining_ttl)));
    }
    if let Some(succeeded) = reply.succeeded {
        let branch = if succeeded { "success" } else { "failure" };
        let inner: Vec<String> = reply.responses.iter().map(self::reply).collect();
        parts.push(format!("branch {branch} ({})", inner.join("; ")));
    }
    parts.extend(reply.permissions.iter().map(grant));
    // For a watch, `kvs` holds the previous pairs of its events, which are not shown.
    let pairs = if reply.watched.is_some() {
        &[]
    } else {
        &reply.kvs[..]
    };
    parts.extend(pairs.iter().take(PAIRS_SHOWN).map(pair));
    if pairs.len() > PAIRS_SHOWN {
        parts.push("…".to_owned());
    }
    let leases = reply.leases.iter().map(|lease| format!("lease {lease}"));
    let details = Vec::from_iter(leases.chain(reply.more.then(|| "more".to_owned())));
    if let Some(last) = parts.last_mut().filter(|_| !details.is_empty()) {
        *last += &format!(" ({})", details.join(", "));
    }
    parts.extend((!reply.names.is_empty()).then(|| reply.names.join(" ")));
    parts.extend(reply.stream_error.as_ref().map(String::from));
    parts.extend(reply.healthy.then(|| "healthy".to_owned()));
    parts.extend((reply.count != 0).then(|| format!("count {}", reply.count)));
    parts.extend(
        (reply.applied_index != 0).then(|| format!("applied index {}", reply.applied_index)),
    );
    parts.extend(reply.watched.as_deref().map(watched));
    if reply.revision != 0 {
        parts.push(format!("revision {}", reply.revision));
    }
    if parts.is_empty() {
        return "nothing".to_owned();
    }
    parts.join(", ")
}

/// Describes a call's outcome as a phrase that can follow "was", such as `refused with PermissionDenied "etcdserver:
/// permission denied"`.
pub fn outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Ok(response) => format!("done with {}", reply(response)),
        Outcome::Refused { code, message } => {
            format!("refused with {code} \"{}\"", message.escape_debug())
        }
        Outcome::Unknown { code, message } => {
            format!("indeterminate with {code} \"{}\"", message.escape_debug())
        }
    }
}

/// Formats the tokens that a log entry refreshes or expires. Each token is shown as the log index of the login that
/// issued it. If the token has been refreshed, the number of refreshes follows. For example, `15 with 2 refreshes, 18`
/// describes two tokens.
pub fn tokens(notes: &[RefreshedOrExpiredToken]) -> String {
    let one = |note: &RefreshedOrExpiredToken| match note.refresh_count {
        0 => note.login_index.to_string(),
        1 => format!("{} with 1 refresh", note.login_index),
        count => format!("{} with {count} refreshes", note.login_index),
    };
    if notes.is_empty() {
        return "none".to_owned();
    }
    notes.iter().map(one).collect::<Vec<_>>().join(", ")
}

/// Formats the lease that a log entry expires. The text has the lease's id and the log index of the lease's last
/// renewal, as in `7 as renewed at index 12`.
pub fn lease(note: Option<&LeaseExpiryDetails>) -> String {
    note.map_or_else(
        || "none".to_owned(),
        |note| format!("{} as renewed at index {}", note.lease, note.renewed_index),
    )
}

/// Summarises how many events a watch received and how it ended, such as `3 changes, ended with "etcdserver: permission
/// denied"`.
fn watched(watched: &WatchCallResult) -> String {
    let count = watched.changes.len();
    let changes = if count == 1 { "change" } else { "changes" };
    let end = match &watched.ended {
        Some(reason) => format!("ended with \"{}\"", reason.escape_debug()),
        None if watched.left => "closed by the client".to_owned(),
        None => "stream broken".to_owned(),
    };
    format!("{count} {changes}, {end}")
}

/// Describes a watch event, such as `/app/x=1 of revision 7` or `the deletion of /app/x of revision 8`.
pub fn change(change: &ReceivedWatchEvent) -> String {
    let key = escaped(&change.key);
    let revision = change.revision;
    match &change.value {
        Some(value) => format!("{key}={} of revision {revision}", short_value(value)),
        None => format!("the deletion of {key} of revision {revision}"),
    }
}

fn short_value(value: &str) -> String {
    abbreviated(&escaped(value))
}

/// Describes a key-value pair, such as `/app/x=1 of revision 7`.
pub fn pair(pair: &ReturnedKeyValue) -> String {
    format!(
        "{}={} of revision {}",
        escaped(&pair.key),
        short_value(&pair.value),
        pair.mod_revision
    )
}

/// Describes a permission as its access type and key range, such as `readwrite a..c` or `read prefix a/`.
pub fn grant(grant: &Grant) -> String {
    let kind = match grant.kind {
        GrantKind::Read => "read",
        GrantKind::Write => "write",
        GrantKind::Readwrite => "readwrite",
    };
    format!("{kind} {}", range(&grant.key, &grant.range_end))
}

pub(crate) fn range(key: &str, range_end: &str) -> String {
    let first = escaped(key);
    match range_end {
        "" => first,
        "\0" => format!("{first} and up"),
        end if is_prefix(key, end) => format!("prefix {first}"),
        end => format!("{first}..{}", escaped(end)),
    }
}

/// Returns the numbers that follow `prefix` in `text`, wherever `prefix` begins a word.
pub(crate) fn numbers_after<'t>(prefix: &'t str, text: &'t str) -> impl Iterator<Item = u64> + 't {
    text.match_indices(prefix).filter_map(move |(at, _)| {
        let rest = &text[at + prefix.len()..];
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
        let begins_word = !text[..at].ends_with(char::is_alphanumeric);
        digits.parse().ok().filter(|_| begins_word)
    })
}
