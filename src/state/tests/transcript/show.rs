//! Formats results in the notation that test transcript files use for expected results.

use crate::state::*;
use bytes::Bytes;
use std::fmt::Display;

/// Formats the response to an applied log entry as text. The text includes the revision and the watch events that a
/// client would see.
pub(super) fn response(response: &ApplyResponse, state: &State, events: &str) -> String {
    match response {
        ApplyResponse::Done => format!("ok, auth revision {}{events}", state.auth_revision()),
        ApplyResponse::Put(previous) => {
            let previous = previous
                .as_ref()
                .map_or(String::new(), |kv| format!(", was {}", pair(kv)));
            format!("revision {}{previous}{events}", state.meta().kv_revision)
        }
        ApplyResponse::DeleteRange(deletion) => {
            format!(
                "revision {}, {}{events}",
                state.meta().kv_revision,
                deleted(deletion)
            )
        }
        ApplyResponse::Txn(response) => {
            format!(
                "revision {}, {}{events}",
                state.meta().kv_revision,
                txn(response)
            )
        }
        ApplyResponse::Members(_) => members(state),
        ApplyResponse::V2(_) => panic!("transcripts have no v2 API"),
        ApplyResponse::ClusterVersion(version) => format!("version {version}"),
        ApplyResponse::LeaseGranted(LeaseGrant { id, ttl }) => format!("lease {id} for {ttl} s"),
        ApplyResponse::LeaseRenewed(Some(ttl)) => format!("renewed for {ttl} s"),
        ApplyResponse::LeaseRenewed(None) => "no such lease".to_owned(),
        ApplyResponse::Admitted(_)
        | ApplyResponse::Authenticated(_)
        | ApplyResponse::AuthenticateAgain => {
            panic!("login responses are formatted by the runner's login method")
        }
    }
}

/// Formats the put and delete events in `events` as text. The caller appends this text to a formatted response. Returns
/// an empty string if there is no put or delete event.
pub(super) fn events(events: &[KeyOrAuthChangeEvent]) -> String {
    let show = |event: &KeyOrAuthChangeEvent| match event {
        KeyOrAuthChangeEvent::Put(kv) => Some(format!("{}@{}", pair(kv), kv.mod_revision)),
        KeyOrAuthChangeEvent::Delete(key, revision) => Some(format!("-{}@{revision}", escape(key))),
        KeyOrAuthChangeEvent::AuthChanged => None,
    };
    let shown: Vec<String> = events.iter().filter_map(show).collect();
    if shown.is_empty() {
        String::new()
    } else {
        format!(", events {}", shown.join(" "))
    }
}

pub(super) fn txn(response: &TxnResponse) -> String {
    let show = |response: &TxnOpResponse| match response {
        TxnOpResponse::Range(response) => found(response, false),
        TxnOpResponse::Put(None) => "put".to_owned(),
        TxnOpResponse::Put(Some(previous)) => format!("put, was {}", pair(previous)),
        TxnOpResponse::DeleteRange(response) => deleted(response),
        TxnOpResponse::Txn(response) => txn(response),
    };
    let shown: Vec<String> = response.responses.iter().map(show).collect();
    let branch = if response.succeeded { "then" } else { "else" };
    if shown.is_empty() {
        format!("{branch} ()")
    } else {
        format!("{branch} ( {} )", shown.join(" ; "))
    }
}

pub(super) fn found(found: &RangeResult, detailed: bool) -> String {
    let show = |kv: &KeyValue| match detailed {
        true => format!(
            "{} (create {} mod {} version {} lease {})",
            pair(kv),
            kv.create_revision,
            kv.mod_revision,
            kv.version,
            kv.lease
        ),
        false => pair(kv),
    };
    let mut text: Vec<String> = found.kvs.iter().map(show).collect();
    if text.is_empty() {
        text.push("none".to_owned());
    }
    if found.more {
        text.push("and more".to_owned());
    }
    if i64::try_from(found.kvs.len()).unwrap() != found.count {
        text.push(format!("of {}", found.count));
    }
    text.join(" ")
}

fn deleted(deleted: &DeleteResult) -> String {
    let mut text = format!("deleted {}", deleted.deleted);
    for kv in &deleted.prev_kvs {
        text += &format!(" {}", pair(kv));
    }
    text
}

pub(super) fn lease(lease: Result<Option<(LeaseRecord, Vec<Bytes>)>, ApplyError>) -> String {
    match lease {
        Err(error) => error.to_string(),
        Ok(None) => "none".to_owned(),
        Ok(Some((lease, keys))) => {
            let LeaseRecord {
                ttl,
                remaining_ttl,
                renewed_index,
            } = lease;
            let keys: Vec<String> = keys.iter().map(|key| escape(key)).collect();
            format!(
                "{ttl} s, checkpoint {remaining_ttl}, renewed at {renewed_index}, keys [{}]",
                keys.join(" ")
            )
        }
    }
}

/// Formats the current members: id, role, name, peer URLs and client URLs.
pub(super) fn members(state: &State) -> String {
    let show = |(id, member): (u64, &MemberRecord)| {
        let role = match member.role {
            MemberRole::Voter => "voter",
            MemberRole::Learner => "learner",
            MemberRole::Removed => "removed",
        };
        let (peers, clients) = (member.peer_urls.join(","), member.client_urls.join(","));
        format!("{id} {role} '{}' [{peers}] [{clients}]", member.name)
    };
    state.members().map(show).collect::<Vec<_>>().join("; ")
}

/// Formats the active alarms, each with its member id.
pub(super) fn alarms(state: &State) -> String {
    let show = |(id, alarm)| match alarm {
        Alarm::NoSpace => format!("{id} nospace"),
        Alarm::Corrupt => format!("{id} corrupt"),
    };
    let alarms: Vec<String> = state.alarms().map(show).collect();
    if alarms.is_empty() {
        return "none".to_owned();
    }
    alarms.join("; ")
}

pub(super) fn names<T: Display>(names: Result<Vec<T>, ApplyError>) -> String {
    list(names, |name| name.to_string())
}

pub(super) fn permissions(permissions: Result<Vec<Permission>, ApplyError>) -> String {
    list(permissions, |Permission { kind, range }| {
        let kind = match kind {
            PermissionKind::Read => "read".to_owned(),
            PermissionKind::Write => "write".to_owned(),
            PermissionKind::ReadWrite => "both".to_owned(),
            PermissionKind::Unknown(number) => number.to_string(),
        };
        format!(
            "{kind} [{},{})",
            escape(&range.key),
            escape(&range.range_end)
        )
    })
}

fn list<T>(items: Result<Vec<T>, ApplyError>, show: impl Fn(&T) -> String) -> String {
    match items {
        Ok(items) if items.is_empty() => "none".to_owned(),
        Ok(items) => items.iter().map(show).collect::<Vec<_>>().join(" "),
        Err(error) => error.to_string(),
    }
}

pub(super) fn check(checked: Result<(), ApplyError>) -> String {
    checked.map_or_else(|error| error.to_string(), |()| "ok".to_owned())
}

/// Formats a login record, including the password hash. The hashes in these tests are not secret.
pub(super) fn login_record(record: Option<LoginRecord>) -> String {
    let Some(LoginRecord {
        password,
        no_password,
        epoch,
    }) = record
    else {
        return "none".to_owned();
    };
    let kind = if no_password { "no password, " } else { "" };
    format!("{kind}hash '{}', epoch {epoch}", escape(&password.0))
}

/// Formats the metadata of the state, including internal counters that never appear in a response to a client.
pub(super) fn meta(state: &State) -> String {
    let StateMeta {
        auth_enabled,
        auth_revision,
        generation,
        epoch_floor,
        kv_revision,
        ..
    } = state.meta();
    let auth = if auth_enabled { "on" } else { "off" };
    let tokens = state.image().tokens.len();
    format!(
        "auth {auth}, auth revision {auth_revision}, generation {generation}, epoch floor {epoch_floor}, \
         tokens {tokens}, revision {kv_revision}"
    )
}

fn pair(kv: &KeyValue) -> String {
    format!("{}={}", escape(&kv.key), escape(&kv.value))
}

fn escape(bytes: &[u8]) -> String {
    let show = |byte: &u8| match byte {
        0 => "\\0".to_owned(),
        0xff => "\\xff".to_owned(),
        byte => char::from(*byte).to_string(),
    };
    bytes.iter().map(show).collect()
}
