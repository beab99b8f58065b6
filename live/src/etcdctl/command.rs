//! Translates one call into the arguments and the input of an `etcdctl` command. It uses only what `etcdctl` 3.4 has,
//! except for `auth status`.

use super::words::{EtcdctlArgument, as_input_line, go_quoted, shell_quoted};
use gatehouse_judge::record::{
    Compare, CompareOperatorKind, CompareTargetValue, GrantKind, Op, PutOptions, WatchRequest,
};
use gatehouse_judge::words::op_name;
use std::collections::BTreeSet;

/// Range end that selects all keys from the range's first key onwards.
const OPEN_END: &str = "\0";

/// An `etcdctl` command without its endpoint and credentials.
#[derive(Default)]
pub(super) struct EtcdctlCommand {
    pub(super) words: Vec<EtcdctlArgument>,
    /// The lines of the command's input, each as one quoted shell word.
    pub(super) input: Vec<String>,
    /// Whether the command's standard input must stay open for a while, because `etcdctl` exits as soon as it is
    /// closed.
    pub(super) keeps_input_open: bool,
}

/// Description of a call that `etcdctl` cannot send, such as `a nested transaction`.
pub(super) type UnsendableCall = String;

/// The ids of the leases that the script has granted so far. `etcdctl` cannot choose a lease's id, so the script keeps
/// the id of lease `N` in the variable `leaseN`.
pub(super) type GrantedLeases = BTreeSet<u64>;

pub(super) fn command(op: &Op, leases: &GrantedLeases) -> Result<EtcdctlCommand, UnsendableCall> {
    let mut command = EtcdctlCommand::default();
    command.words = match op {
        Op::Txn {
            compare,
            success,
            failure,
        } => {
            for compare in compare {
                command.input.push(format!("'{}'", comparison(compare)?));
            }
            // An empty line ends each of the three lists.
            command.input.push("''".to_owned());
            for branch in [success, failure] {
                for op in branch {
                    command.input.push(as_input_line(&key_value(op, leases)?));
                }
                command.input.push("''".to_owned());
            }
            fixed("txn")
        }
        // Only the interactive form can send an open range end.
        _ if let Some(it) = op.as_watch() => {
            command.input.push(as_input_line(&watch(it)?));
            command.keeps_input_open = true;
            fixed("watch --interactive")
        }
        Op::ChangePassword { user, password } => {
            command.input.push(shell_quoted(password));
            with_texts("user passwd --interactive=false", &[user])
        }
        op if op.is_data() => key_value(op, leases)?,
        op => {
            (auth(op).or_else(|| lease_or_maintenance(op, leases))).ok_or_else(|| unsendable(op))?
        }
    };
    Ok(command)
}

/// Describes `op`, for which there is no command. If `etcdctl` has a similar command, says why that one does not do.
fn unsendable(op: &Op) -> UnsendableCall {
    let reason = match op {
        Op::MoveLeader { .. } => {
            " as the plan did: its command first looks for the leader, and sends the call only there"
        }
        Op::AlarmDisarm { .. } => {
            " as the plan did: its command first lists the alarms, and disarms only those that are raised"
        }
        Op::MemberAdd { .. } => {
            " as the plan did: the call needs the peer URL of an existing member, which a script does not know"
        }
        Op::Lock { .. } | Op::Campaign { .. } | Op::Observe { .. } => {
            ": its `lock` and `elect` commands use key-value calls, not the Lock and Election services"
        }
        _ => "",
    };
    format!("the call `{}`{reason}", op_name(op))
}

fn fixed(words: &str) -> Vec<EtcdctlArgument> {
    let words = words.split_whitespace();
    words
        .map(|word| EtcdctlArgument::Fixed(word.to_owned()))
        .collect()
}

/// Returns the fixed `words`, followed by `texts` as positional arguments.
fn with_texts(words: &str, texts: &[&str]) -> Vec<EtcdctlArgument> {
    append_texts(fixed(words), texts)
}

fn append_texts(mut words: Vec<EtcdctlArgument>, texts: &[&str]) -> Vec<EtcdctlArgument> {
    if texts.iter().any(|text| text.starts_with('-')) {
        words.extend(fixed("--"));
    }
    words.extend(
        texts
            .iter()
            .map(|text| EtcdctlArgument::Text((*text).to_owned())),
    );
    words
}

/// Returns the fixed `words`, followed by the positional arguments `texts` and a key range.
fn with_range(words: &str, texts: &[&str], key: &str, range_end: &str) -> Vec<EtcdctlArgument> {
    let (flag, range) = match (key, range_end) {
        (key, "") => ("", vec![key]),
        ("\0", OPEN_END) => ("--from-key", vec![""]),
        (key, OPEN_END) => ("--from-key", vec![key]),
        (key, range_end) => ("", vec![key, range_end]),
    };
    with_texts(&format!("{words} {flag}"), &[texts, &range].concat())
}

fn flag_if(is_set: bool, flag: &str) -> &str {
    if is_set { flag } else { "" }
}

/// Returns `FLAG=VALUE`, or an empty string if `value` is 0.
fn number_flag(flag: &str, value: i64) -> String {
    flag_if(value != 0, &format!("{flag}={value}")).to_owned()
}

fn lease_id(prefix: &str, lease: i64, leases: &GrantedLeases) -> EtcdctlArgument {
    let lease = lease.cast_unsigned();
    match leases.contains(&lease) {
        true => EtcdctlArgument::Variable(format!("{prefix}$lease{lease}")),
        false => EtcdctlArgument::Fixed(format!("{prefix}{lease:x}")),
    }
}

fn key_value(op: &Op, leases: &GrantedLeases) -> Result<Vec<EtcdctlArgument>, UnsendableCall> {
    let put = |texts: [&str; 2], prev_kv, lease, options: PutOptions| {
        let flags = [
            flag_if(prev_kv, "--prev-kv"),
            flag_if(options.ignore_value, "--ignore-value"),
            flag_if(options.ignore_lease, "--ignore-lease"),
        ];
        let mut words = fixed(&format!("put {}", flags.join(" ")));
        words.extend((lease != 0).then(|| lease_id("--lease=", lease, leases)));
        append_texts(words, &texts[..if options.ignore_value { 1 } else { 2 }])
    };
    Ok(match op {
        Op::Put {
            key,
            value,
            prev_kv,
            lease,
            options,
        } => put([key, value], *prev_kv, *lease, *options),
        Op::Get {
            key,
            range_end,
            serializable,
            limit,
            revision,
            count_only: false,
            in_parts: false,
            options: None,
        } => {
            let consistency = flag_if(*serializable, "--consistency=s");
            let (limit, revision) = (
                number_flag("--limit", *limit),
                number_flag("--rev", *revision),
            );
            with_range(
                &format!("get {consistency} {limit} {revision}"),
                &[],
                key,
                range_end,
            )
        }
        Op::Delete {
            key,
            range_end,
            prev_kv,
        } => {
            let words = format!("del {}", flag_if(*prev_kv, "--prev-kv"));
            with_range(&words, &[], key, range_end)
        }
        Op::Txn { .. } => return Err("a nested transaction".to_owned()),
        _ => return Err("a read that counts, sorts or filters keys".to_owned()),
    })
}

fn comparison(compare: &Compare) -> Result<String, UnsendableCall> {
    if !compare.range_end.is_empty() {
        return Err("a comparison of a key range".to_owned());
    }
    let (relation, operand) = (compare.operator, &compare.operand);
    let (field, value) = match operand {
        CompareTargetValue::Value(value) => ("value", value.to_string()),
        CompareTargetValue::Version(number) => ("version", number.to_string()),
        CompareTargetValue::ModRevision(number) => ("mod", number.to_string()),
        CompareTargetValue::CreateRevision(number) => ("create", number.to_string()),
        CompareTargetValue::Lease(_) => {
            return Err("a comparison of a lease".to_owned());
        }
    };
    let relation = match relation {
        CompareOperatorKind::Equals => "=",
        CompareOperatorKind::Differs => "!=",
        CompareOperatorKind::Greater => ">",
        CompareOperatorKind::Less => "<",
    };
    let (key, value) = (go_quoted(&compare.key), go_quoted(&value));
    Ok(format!("{field}({key}) {relation} {value}"))
}

fn watch(watch: &WatchRequest) -> Result<Vec<EtcdctlArgument>, UnsendableCall> {
    let (key, range_end, options) = (&watch.key, &watch.range_end, watch.options);
    if options.no_put || options.no_delete || options.twin || options.twin_behind {
        return Err("a watch with event filters or duplicates".to_owned());
    }
    // `etcdctl watch` would run whatever follows `--` as a program.
    if key.starts_with('-') || range_end.starts_with('-') {
        return Err("a watch on a key that begins with a hyphen".to_owned());
    }
    let revision = number_flag("--rev", watch.start_revision);
    let words = format!("watch {revision} {}", flag_if(options.prev_kv, "--prev-kv"));
    let range = [key.as_str(), range_end];
    Ok(with_texts(
        &words,
        &range[..if range_end.is_empty() { 1 } else { 2 }],
    ))
}

fn auth(op: &Op) -> Option<Vec<EtcdctlArgument>> {
    Some(match op {
        Op::AuthEnable {} => fixed("auth enable"),
        Op::AuthDisable {} => fixed("auth disable"),
        Op::AuthStatus {} => fixed("auth status"),
        Op::UserAdd { user, password } if !password.is_empty() => {
            let mut words = fixed("user add --new-user-password");
            words.push(EtcdctlArgument::Text(password.to_string()));
            append_texts(words, &[user])
        }
        Op::UserDelete { user } => with_texts("user delete", &[user]),
        // `etcdctl` has no command that only logs in. Every user may read their own roles.
        Op::UserGet { user } | Op::Login { user, .. } => with_texts("user get", &[user]),
        Op::UserList {} => fixed("user list"),
        Op::GrantRole { user, role } => with_texts("user grant-role", &[user, role]),
        Op::RevokeRole { user, role } => with_texts("user revoke-role", &[user, role]),
        Op::RoleAdd { role } => with_texts("role add", &[role]),
        Op::RoleDelete { role } => with_texts("role delete", &[role]),
        Op::RoleGet { role } => with_texts("role get", &[role]),
        Op::RoleList {} => fixed("role list"),
        Op::GrantPermission { role, grant } => {
            let kind = match grant.kind {
                GrantKind::Read => "read",
                GrantKind::Write => "write",
                GrantKind::Readwrite => "readwrite",
            };
            with_range(
                "role grant-permission",
                &[role, kind],
                &grant.key,
                &grant.range_end,
            )
        }
        Op::RevokePermission {
            role,
            key,
            range_end,
        } => with_range("role revoke-permission", &[role], key, range_end),
        _ => return None,
    })
}

fn lease_or_maintenance(op: &Op, leases: &GrantedLeases) -> Option<Vec<EtcdctlArgument>> {
    let with_lease =
        |words: &str, lease: &i64| [fixed(words), vec![lease_id("", *lease, leases)]].concat();
    Some(match op {
        Op::LeaseGrant { ttl, .. } => with_texts("lease grant", &[&ttl.to_string()]),
        Op::LeaseRevoke { lease } => with_lease("lease revoke", lease),
        Op::LeaseKeepAlive { lease } => with_lease("lease keep-alive --once", lease),
        Op::LeaseTimeToLive { lease, keys } => with_lease(
            &format!("lease timetolive {}", flag_if(*keys, "--keys")),
            lease,
        ),
        Op::Leases {} => fixed("lease list"),
        Op::Compact { revision } => with_texts("compaction", &[&revision.to_string()]),
        Op::MemberList { .. } => fixed("member list"),
        // On a real cluster, plans name only a machine that is not a member. It has the id 1.
        Op::MemberRemove { .. } => fixed("member remove 1"),
        Op::MemberPromote { .. } => fixed("member promote 1"),
        Op::Alarms {} => fixed("alarm list"),
        Op::Defragment {} => fixed("defrag"),
        Op::Status {} => fixed("endpoint status"),
        Op::HashKv {} => fixed("endpoint hashkv"),
        Op::Snapshot {} => {
            let file = EtcdctlArgument::Variable("$(mktemp -d)/snapshot.db".to_owned());
            [fixed("snapshot save"), vec![file]].concat()
        }
        _ => return None,
    })
}
