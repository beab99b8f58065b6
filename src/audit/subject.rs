//! Extracts the keys, leases, users, roles, members and options of a request. No other part of a request reaches the
//! audit log, so this file is responsible for keeping values and password hashes out of the log.

use super::line::AuditLineBuilder;
use crate::state::v2::{
    self, AuthChange, UserOrRoleChange, V2AuthStoreWrite, V2KeyOrSubtree, V2WriteMethod,
};
use crate::state::{
    Alarm, DeleteRange, KeyAndRangeEnd, MemberOp, Op, PermissionKind, Put, RoleName, Txn, TxnOp,
    UserName,
};
use bytes::Bytes;

/// The keys, leases, user, role or member that a request refers to, as its audit record lists them.
#[derive(Default)]
pub(crate) struct AuditedRequestResources {
    /// Key ranges that the request refers to, each with a kind of access:
    ///
    /// - For a read or a write, these are the accessed keys.
    /// - For a grant of a permission to a role, these are the range and the type of that permission.
    /// - For a revocation of a permission, this is the range of that permission, and the kind is `None`.
    pub(super) keys: Vec<(Option<PermissionKind>, KeyAndRangeEnd)>,
    /// Leases that the request uses, as pairs of a permission type and a lease id. The request needs that permission on
    /// the keys attached to the lease. `None` means that it needs no permission on them.
    pub(super) leases: Vec<(Option<PermissionKind>, i64)>,
    pub(super) lists_leases: bool,
    pub(super) user: Option<UserName>,
    role: Option<RoleName>,
    member: Option<u64>,
    peer_urls: Vec<String>,
    /// Further parameters of the request, each with the name of its field in the record.
    options: Vec<(&'static str, RequestOption)>,
    /// Whether a v2 API request is recursive, that is, also applies to all keys below its directory.
    is_recursive: bool,
    sets_password: bool,
    /// Roles or key patterns that a v2 request grants.
    granted: Vec<V2RoleOrKeyPermission>,
    /// Roles or key patterns that a v2 request revokes.
    revoked: Vec<V2RoleOrKeyPermission>,
    /// All roles that a v2 user has after the request, or all key patterns that a v2 role has after it.
    ///
    /// The field is set only with `--v2-auth=receiver`. In that mode, a log entry stores the whole user or role, so it
    /// does not say which items were granted or revoked.
    holds: Vec<V2RoleOrKeyPermission>,
}

enum RequestOption {
    Text(String),
    Number(i64),
    Flag,
}

enum V2RoleOrKeyPermission {
    Role(RoleName),
    Pattern(PermissionKind, String),
}

impl AuditedRequestResources {
    /// Returns the keys, leases, user, role or member that `op`, the operation of a log entry, refers to.
    pub(crate) fn of(op: &Op) -> AuditedRequestResources {
        let mut subject = AuditedRequestResources::default();
        match op {
            Op::Put(put) => subject.add_put(put),
            Op::DeleteRange(delete) => subject.add_delete(delete),
            Op::Txn(txn) => subject.add_txn(txn),
            Op::Compact(revision) => return subject.with_revision(*revision),
            Op::LeaseGrant(grant) => {
                subject.leases.push((None, grant.id));
                subject
                    .options
                    .push(("ttl", RequestOption::Number(grant.ttl)));
            }
            Op::LeaseRevoke(id) | Op::LeaseRenew(id) => {
                subject.leases.push((Some(PermissionKind::Write), *id));
            }
            Op::UserAdd(add) => {
                subject.user = Some(add.name.clone());
                subject.add_flag("no_password", add.no_password);
            }
            Op::UserDelete(user) | Op::UserChangePassword(user, _) => {
                subject.user = Some(user.clone());
            }
            Op::UserGrantRole(user, role) | Op::UserRevokeRole(user, role) => {
                (subject.user, subject.role) = (Some(user.clone()), Some(role.clone()));
            }
            Op::RoleAdd(role) | Op::RoleDelete(role) => subject.role = Some(role.clone()),
            Op::RoleGrantPermission(role, permission) => {
                subject.role = Some(role.clone());
                let granted = permission.iter();
                subject.keys = granted
                    .map(|it| (Some(it.kind), it.range.clone()))
                    .collect();
            }
            Op::RoleRevokePermission(role, range) => {
                subject.role = Some(role.clone());
                subject.keys.push((None, range.clone()));
            }
            Op::Member(op) => return AuditedRequestResources::of_member_op(op),
            Op::V2(command) => return AuditedRequestResources::of_v2(&command.op),
            _ => {}
        }
        subject
    }

    /// Returns the audit record's targets for a read or a watch of the keys in `range`.
    pub(crate) fn range(range: &KeyAndRangeEnd) -> AuditedRequestResources {
        AuditedRequestResources {
            keys: vec![(Some(PermissionKind::Read), range.clone())],
            ..AuditedRequestResources::default()
        }
    }

    /// Returns the keys and leases that a transaction refers to, in its comparisons and in both branches.
    pub(crate) fn txn(txn: &Txn) -> AuditedRequestResources {
        let mut subject = AuditedRequestResources::default();
        subject.add_txn(txn);
        subject
    }

    /// Returns the audit record's targets for a request that looks up the lease `id`. `reads_keys` is true if the
    /// request also asks for the keys that are attached to the lease.
    pub(crate) fn lease(id: i64, reads_keys: bool) -> AuditedRequestResources {
        AuditedRequestResources {
            leases: vec![(reads_keys.then_some(PermissionKind::Read), id)],
            ..AuditedRequestResources::default()
        }
    }

    /// Returns the audit record's targets for a request that lists all leases.
    pub(crate) fn all_leases() -> AuditedRequestResources {
        AuditedRequestResources {
            lists_leases: true,
            ..AuditedRequestResources::default()
        }
    }

    /// Returns the audit record's targets for a request that looks up the user `name`.
    pub(crate) fn user(name: &str) -> AuditedRequestResources {
        AuditedRequestResources {
            user: Some(name.into()),
            ..AuditedRequestResources::default()
        }
    }

    /// Returns the audit record's targets for a request that looks up the role `name`.
    pub(crate) fn role(name: &str) -> AuditedRequestResources {
        AuditedRequestResources {
            role: Some(name.into()),
            ..AuditedRequestResources::default()
        }
    }

    /// Returns the audit record's targets for a request that names the member `id`.
    pub(crate) fn member(id: u64) -> AuditedRequestResources {
        AuditedRequestResources {
            member: Some(id),
            ..AuditedRequestResources::default()
        }
    }

    /// Returns the audit record's targets for a change of the members or their alarms.
    pub(crate) fn of_member_op(op: &MemberOp) -> AuditedRequestResources {
        let with_urls = |id: u64, urls: &[String]| AuditedRequestResources {
            peer_urls: urls.iter().map(|url| without_user_info(url)).collect(),
            ..AuditedRequestResources::member(id)
        };
        match op {
            MemberOp::Publish(publish) => AuditedRequestResources::member(publish.id),
            MemberOp::Add(add) => {
                let mut subject = with_urls(add.id, &add.peer_urls);
                subject.add_flag("learner", add.learner);
                subject
            }
            MemberOp::Update(id, urls) => with_urls(*id, urls),
            MemberOp::Remove(id) | MemberOp::Promote(id) => AuditedRequestResources::member(*id),
            MemberOp::Alarm(change) => {
                let action = if change.active {
                    "activate"
                } else {
                    "deactivate"
                };
                AuditedRequestResources::alarm(action, Some(change.alarm), change.id)
            }
            MemberOp::Unchecked(op) => AuditedRequestResources::of_member_op(op),
        }
    }

    /// Returns the audit record's targets for an Alarm request. `id` is the id of a member, or 0.
    pub(crate) fn alarm(action: &str, alarm: Option<Alarm>, id: u64) -> AuditedRequestResources {
        let alarm = match alarm {
            None => "none",
            Some(Alarm::NoSpace) => "nospace",
            Some(Alarm::Corrupt) => "corrupt",
        };
        let subject = AuditedRequestResources::member(id);
        subject
            .with_text("action", action)
            .with_text("alarm", alarm)
    }

    /// Adds the field `name` with a parameter of the request.
    pub(crate) fn with_text(mut self, name: &'static str, text: &str) -> AuditedRequestResources {
        self.options
            .push((name, RequestOption::Text(text.to_owned())));
        self
    }

    /// Adds the key-value revision that the request names.
    pub(crate) fn with_revision(mut self, revision: i64) -> AuditedRequestResources {
        self.options
            .push(("revision", RequestOption::Number(revision)));
        self
    }

    /// Returns the audit record's targets for a v2 API request that reads or writes the keys in `scope`.
    pub(crate) fn v2_keys(kind: PermissionKind, scope: &V2KeyOrSubtree) -> AuditedRequestResources {
        let key = Bytes::copy_from_slice(scope.path.as_bytes());
        AuditedRequestResources {
            keys: vec![(Some(kind), KeyAndRangeEnd::single(&key))],
            is_recursive: scope.recursive,
            ..AuditedRequestResources::default()
        }
    }

    /// Returns the key, user or role that `op`, an operation of the v2 API, refers to.
    pub(crate) fn of_v2(op: &v2::Op) -> AuditedRequestResources {
        let mut subject = AuditedRequestResources::default();
        match op {
            v2::Op::Write(write) => {
                return AuditedRequestResources::v2_keys(PermissionKind::Write, &write.scope());
            }
            v2::Op::Change(change) => subject.add_v2_change(change),
            v2::Op::Store(writes) => writes.iter().for_each(|write| subject.add_v2_write(write)),
            v2::Op::Expire(_) => {}
        }
        subject
    }

    fn add_flag(&mut self, name: &'static str, is_set: bool) {
        self.options
            .extend(is_set.then_some((name, RequestOption::Flag)));
    }

    fn add_put(&mut self, put: &Put) {
        self.add_write(KeyAndRangeEnd::single(&put.key), put.prev_kv);
        if put.lease != 0 {
            self.leases.push((Some(PermissionKind::Write), put.lease));
        }
    }

    fn add_delete(&mut self, delete: &DeleteRange) {
        self.add_write(delete.range.clone(), delete.prev_kv);
    }

    fn add_write(&mut self, range: KeyAndRangeEnd, returns_previous: bool) {
        let kind = match returns_previous {
            true => PermissionKind::ReadWrite,
            false => PermissionKind::Write,
        };
        self.keys.push((Some(kind), range));
    }

    fn add_txn(&mut self, txn: &Txn) {
        let read = |range: &KeyAndRangeEnd| (Some(PermissionKind::Read), range.clone());
        let compared = txn.compares.iter().map(|compare| read(&compare.range));
        self.keys.extend(compared);
        for op in txn.success.iter().chain(&txn.failure) {
            match op {
                TxnOp::Range(range) => self.keys.push(read(&range.range)),
                TxnOp::Put(put) => self.add_put(put),
                TxnOp::DeleteRange(delete) => self.add_delete(delete),
                TxnOp::Txn(nested) => self.add_txn(nested),
            }
        }
    }

    fn add_v2_change(&mut self, change: &AuthChange) {
        match change {
            AuthChange::Enable | AuthChange::Disable => {}
            AuthChange::PutUser(change) => {
                self.user = Some(change.name.clone());
                self.sets_password = change.password.is_some();
                self.granted = v2_roles(change.roles.iter().flatten().chain(&change.grant));
                self.revoked = v2_roles(&change.revoke);
            }
            AuthChange::DeleteUser(name) => self.user = Some(name.clone()),
            AuthChange::PutRole(change) => {
                self.role = Some(change.name.clone());
                self.granted = v2_patterns([&change.patterns].into_iter().chain(&change.grant));
                self.revoked = v2_patterns(&change.revoke);
            }
            AuthChange::DeleteRole(name) => self.role = Some(name.clone()),
        }
    }

    fn add_v2_write(&mut self, write: &V2AuthStoreWrite) {
        match write {
            V2AuthStoreWrite::Enabled(_) => {}
            V2AuthStoreWrite::User(name, change) => {
                self.user = Some(name.clone());
                if let UserOrRoleChange::Create(user) | UserOrRoleChange::Update(user) = change {
                    self.holds = v2_roles(user.roles.iter().flatten());
                }
            }
            V2AuthStoreWrite::Role(name, change) => {
                self.role = Some(name.clone());
                if let UserOrRoleChange::Create(role) | UserOrRoleChange::Update(role) = change {
                    self.holds = v2_patterns([role]);
                }
            }
        }
    }

    pub(super) fn write_to(&self, line: &mut AuditLineBuilder) {
        if let Some(user) = &self.user {
            line.bytes("target_user", user.as_str().as_bytes());
        }
        if let Some(role) = &self.role {
            line.bytes("target_role", role.as_str().as_bytes());
        }
        if let Some(member) = self.member {
            line.id("target_member", member);
        }
        for (name, option) in &self.options {
            match option {
                RequestOption::Text(text) => line.bytes(name, text.as_bytes()),
                RequestOption::Number(number) => line.number(name, *number),
                RequestOption::Flag => line.flag(name),
            }
        }
        line.list("peer_urls", &self.peer_urls, |url, line| {
            line.bytes("url", url.as_bytes());
        });
        line.list("keys", &self.keys, |(kind, range), line| {
            write_range(line, *kind, range);
        });
        line.list("leases", &self.leases, |(_, id), line| {
            line.id("id", id.cast_unsigned());
        });
        if self.is_recursive {
            line.flag("recursive");
        }
        if self.sets_password {
            line.flag("sets_password");
        }
        line.list("granted", &self.granted, V2RoleOrKeyPermission::write_to);
        line.list("revoked", &self.revoked, V2RoleOrKeyPermission::write_to);
        line.list("holds", &self.holds, V2RoleOrKeyPermission::write_to);
    }
}

impl V2RoleOrKeyPermission {
    fn write_to(&self, line: &mut AuditLineBuilder) {
        match self {
            V2RoleOrKeyPermission::Role(role) => line.bytes("role", role.as_str().as_bytes()),
            V2RoleOrKeyPermission::Pattern(kind, pattern) => {
                line.text("access", access_name(*kind));
                line.bytes("key", pattern.as_bytes());
            }
        }
    }
}

/// Removes the user name and the password from a URL that may be malformed.
fn without_user_info(url: &str) -> String {
    let Some((before, host)) = url.rsplit_once('@') else {
        return url.to_owned();
    };
    match before.split_once("://") {
        Some((scheme, _)) => format!("{scheme}://{host}"),
        None => host.to_owned(),
    }
}

fn v2_roles<'a>(roles: impl IntoIterator<Item = &'a RoleName>) -> Vec<V2RoleOrKeyPermission> {
    roles
        .into_iter()
        .cloned()
        .map(V2RoleOrKeyPermission::Role)
        .collect()
}

fn v2_patterns<'a>(roles: impl IntoIterator<Item = &'a v2::Role>) -> Vec<V2RoleOrKeyPermission> {
    let mut grants = Vec::new();
    for role in roles {
        for (kind, patterns) in [
            (PermissionKind::Read, &role.read),
            (PermissionKind::Write, &role.write),
        ] {
            let patterns = patterns.iter().flatten().cloned();
            grants.extend(patterns.map(|pattern| V2RoleOrKeyPermission::Pattern(kind, pattern)));
        }
    }
    grants
}

/// Adds the fields `access`, `key` and `range_end` to an audit record. They describe an access of type `kind` to the
/// keys in `range`.
pub(super) fn write_range(
    line: &mut AuditLineBuilder,
    kind: Option<PermissionKind>,
    range: &KeyAndRangeEnd,
) {
    if let Some(kind) = kind {
        line.text("access", access_name(kind));
    }
    line.bytes("key", &range.key);
    if !range.range_end.is_empty() {
        line.bytes("range_end", &range.range_end);
    }
}

/// Returns the name of the permission type `kind` as `etcdctl role grant-permission` spells it, such as `readwrite`.
fn access_name(kind: PermissionKind) -> &'static str {
    match kind {
        PermissionKind::Read => "read",
        PermissionKind::Write => "write",
        PermissionKind::ReadWrite => "readwrite",
        PermissionKind::Unknown(_) => "unknown",
    }
}

/// Returns the RPC name of `op`, such as `UserAdd`, if `op` changes a user or a role, or enables or disables auth.
/// Returns `None` for all other operations.
pub(super) fn auth_change_name(op: &Op) -> Option<&'static str> {
    Some(match op {
        Op::AuthEnable => "AuthEnable",
        Op::AuthDisable => "AuthDisable",
        Op::UserAdd(_) => "UserAdd",
        Op::UserDelete(_) => "UserDelete",
        Op::UserChangePassword(..) => "UserChangePassword",
        Op::UserGrantRole(..) => "UserGrantRole",
        Op::UserRevokeRole(..) => "UserRevokeRole",
        Op::RoleAdd(_) => "RoleAdd",
        Op::RoleDelete(_) => "RoleDelete",
        Op::RoleGrantPermission(..) => "RoleGrantPermission",
        Op::RoleRevokePermission(..) => "RoleRevokePermission",
        Op::V2(command) if matches!(command.op, v2::Op::Change(_) | v2::Op::Store(_)) => {
            v2_call_name(&command.op)
        }
        _ => return None,
    })
}

/// Returns the name that the audit log uses for a v2 API operation, such as `V2Put`. Gatehouse defines these names,
/// because the v2 API has no RPC names.
pub(crate) fn v2_call_name(op: &v2::Op) -> &'static str {
    match op {
        v2::Op::Write(write) => match write.method {
            V2WriteMethod::Put => "V2Put",
            V2WriteMethod::Post => "V2Post",
            V2WriteMethod::Delete => "V2Delete",
        },
        v2::Op::Expire(_) => "V2Expire",
        v2::Op::Change(AuthChange::Enable) => "V2AuthEnable",
        v2::Op::Change(AuthChange::Disable) => "V2AuthDisable",
        v2::Op::Change(AuthChange::PutUser(_)) => "V2UserPut",
        v2::Op::Change(AuthChange::DeleteUser(_)) => "V2UserDelete",
        v2::Op::Change(AuthChange::PutRole(_)) => "V2RolePut",
        v2::Op::Change(AuthChange::DeleteRole(_)) => "V2RoleDelete",
        // Enabling auth may also create the role `guest`.
        v2::Op::Store(writes) if writes.contains(&V2AuthStoreWrite::Enabled(true)) => {
            "V2AuthEnable"
        }
        v2::Op::Store(writes) => match writes.first() {
            Some(V2AuthStoreWrite::User(_, UserOrRoleChange::Delete)) => "V2UserDelete",
            Some(V2AuthStoreWrite::User(..)) => "V2UserPut",
            Some(V2AuthStoreWrite::Role(_, UserOrRoleChange::Delete)) => "V2RoleDelete",
            Some(V2AuthStoreWrite::Role(..)) => "V2RolePut",
            Some(V2AuthStoreWrite::Enabled(_)) | None => "V2AuthDisable",
        },
    }
}
