//! Protobuf conversions for v2 commands in log entries. Passwords are already hashed at this point.

use super::row::{names_from_pb, names_to_pb, role_from_pb, role_to_pb};
use crate::pb::gatehousepb as pb;
use crate::pb::gatehousepb::internal_v2_request::{Caller as PbCaller, Op as PbOp};
use crate::pb::gatehousepb::v2_auth_write::What;
use crate::state::v2::{
    AuthChange, Caller, Command, KeyWrite, NewV2UserRecord, Op, Path, RoleChange, UserChange,
    UserOrRoleChange, V2AuthStoreWrite, V2WriteConditions, V2WriteMethod,
};
use crate::state::{PasswordHash, RoleName, UserName};
use bytes::Bytes;

pub(in crate::wire) fn command_to_pb(command: &Command) -> pb::InternalV2Request {
    let caller = match &command.caller {
        Caller::Guest => None,
        Caller::User(name, password_index) => Some(PbCaller::Login(pb::V2Login {
            user: name.0.clone(),
            password_index: *password_index,
        })),
        Caller::Certificate(name) => Some(PbCaller::Certificate(name.0.clone())),
        Caller::Unverified => Some(PbCaller::Unverified(true)),
        Caller::Decided => Some(PbCaller::Decided(true)),
    };
    let op = match &command.op {
        Op::Write(write) => PbOp::Write(write_to_pb(write)),
        Op::Expire(now) => PbOp::Expire(*now),
        Op::Change(change) => change_to_pb(change),
        Op::Store(writes) => PbOp::Store(pb::V2Store {
            writes: writes.iter().map(auth_write_to_pb).collect(),
        }),
    };
    pb::InternalV2Request {
        caller,
        op: Some(op),
    }
}

/// Converts a command of etcd's v2 API from protobuf. Returns `None` if the command is invalid, or if this Gatehouse
/// version does not know it.
pub(in crate::wire) fn command_from_pb(request: pb::InternalV2Request) -> Option<Command> {
    let caller = match request.caller {
        None => Caller::Guest,
        Some(PbCaller::Login(login)) => Caller::User(UserName(login.user), login.password_index),
        Some(PbCaller::Certificate(name)) => Caller::Certificate(UserName(name)),
        Some(PbCaller::Unverified(_)) => Caller::Unverified,
        Some(PbCaller::Decided(_)) => Caller::Decided,
    };
    let op = match request.op? {
        PbOp::Write(write) => Op::Write(write_from_pb(write)?),
        PbOp::Expire(now) => Op::Expire(now),
        PbOp::Enable(true) => Op::Change(AuthChange::Enable),
        PbOp::Enable(false) => Op::Change(AuthChange::Disable),
        PbOp::PutUser(change) => Op::Change(AuthChange::PutUser(user_change_from_pb(change))),
        PbOp::DeleteUser(name) => Op::Change(AuthChange::DeleteUser(UserName(name))),
        PbOp::PutRole(change) => Op::Change(AuthChange::PutRole(role_change_from_pb(change))),
        PbOp::DeleteRole(name) => Op::Change(AuthChange::DeleteRole(RoleName(name))),
        PbOp::Store(store) => {
            let writes = store.writes.into_iter().map(auth_write_from_pb);
            Op::Store(writes.collect::<Option<_>>()?)
        }
    };
    Some(Command { caller, op })
}

fn write_to_pb(write: &KeyWrite) -> pb::V2Write {
    let method = match write.method {
        V2WriteMethod::Put => pb::V2Method::Put,
        V2WriteMethod::Post => pb::V2Method::Post,
        V2WriteMethod::Delete => pb::V2Method::Delete,
    };
    pb::V2Write {
        method: method as i32,
        path: Bytes::copy_from_slice(write.path.as_bytes()),
        slash: write.slash,
        value: write.value.clone(),
        directory: write.directory,
        recursive: write.recursive,
        expires: write.expires,
        refresh: write.refresh,
        previous_exists: write.conditions.exists,
        previous_value: write.conditions.value.clone(),
        previous_index: write.conditions.index,
    }
}

fn write_from_pb(write: pb::V2Write) -> Option<KeyWrite> {
    let method = match pb::V2Method::try_from(write.method).ok()? {
        pb::V2Method::Put => V2WriteMethod::Put,
        pb::V2Method::Post => V2WriteMethod::Post,
        pb::V2Method::Delete => V2WriteMethod::Delete,
    };
    Some(KeyWrite {
        method,
        path: Path::new(&write.path)?,
        slash: write.slash,
        value: write.value,
        directory: write.directory,
        recursive: write.recursive,
        expires: write.expires,
        refresh: write.refresh,
        conditions: V2WriteConditions {
            exists: write.previous_exists,
            value: write.previous_value,
            index: write.previous_index,
        },
    })
}

fn change_to_pb(change: &AuthChange) -> PbOp {
    let texts = |names: &[RoleName]| names_to_pb(names).texts;
    match change {
        AuthChange::Enable => PbOp::Enable(true),
        AuthChange::Disable => PbOp::Enable(false),
        AuthChange::PutUser(change) => PbOp::PutUser(pb::V2PutUser {
            name: change.name.0.clone(),
            password_hash: change.password.as_ref().map(|hash| hash.0.clone()),
            roles: texts(change.roles.as_deref().unwrap_or_default()),
            names_roles: change.roles.is_some(),
            grant: texts(&change.grant),
            revoke: texts(&change.revoke),
        }),
        AuthChange::DeleteUser(name) => PbOp::DeleteUser(name.0.clone()),
        AuthChange::PutRole(change) => PbOp::PutRole(pb::V2PutRole {
            name: change.name.0.clone(),
            patterns: Some(role_to_pb(&change.patterns)),
            grant: change.grant.as_ref().map(role_to_pb),
            revoke: change.revoke.as_ref().map(role_to_pb),
        }),
        AuthChange::DeleteRole(name) => PbOp::DeleteRole(name.0.clone()),
    }
}

fn user_change_from_pb(change: pb::V2PutUser) -> UserChange {
    let names = |names: Vec<String>| -> Vec<RoleName> { names.into_iter().map(RoleName).collect() };
    // An entry without the `names_roles` flag counts as naming roles if its list is not empty.
    let names_roles = change.names_roles || !change.roles.is_empty();
    UserChange {
        name: UserName(change.name),
        password: change.password_hash.map(PasswordHash),
        roles: names_roles.then(|| names(change.roles)),
        grant: names(change.grant),
        revoke: names(change.revoke),
    }
}

fn role_change_from_pb(change: pb::V2PutRole) -> RoleChange {
    RoleChange {
        name: RoleName(change.name),
        patterns: change.patterns.map(role_from_pb).unwrap_or_default(),
        grant: change.grant.map(role_from_pb),
        revoke: change.revoke.map(role_from_pb),
    }
}

fn auth_write_to_pb(write: &V2AuthStoreWrite) -> pb::V2AuthWrite {
    match write {
        V2AuthStoreWrite::Enabled(enabled) => pb::V2AuthWrite {
            what: Some(What::Enabled(*enabled)),
            ..Default::default()
        },
        V2AuthStoreWrite::User(name, put) => {
            let (put, user) = put_to_pb(put);
            pb::V2AuthWrite {
                what: Some(What::User(name.0.clone())),
                put: put as i32,
                user_record: user.map(|user| pb::V2User {
                    password_hash: user.password.0.clone(),
                    password_index: 0, // Assigned when the entry is applied.
                    roles: user.roles.as_deref().map(names_to_pb),
                }),
                role_record: None,
            }
        }
        V2AuthStoreWrite::Role(name, put) => {
            let (put, role) = put_to_pb(put);
            pb::V2AuthWrite {
                what: Some(What::Role(name.0.clone())),
                put: put as i32,
                user_record: None,
                role_record: role.map(role_to_pb),
            }
        }
    }
}

fn auth_write_from_pb(write: pb::V2AuthWrite) -> Option<V2AuthStoreWrite> {
    let put = pb::V2Put::try_from(write.put).ok()?;
    Some(match write.what? {
        What::Enabled(enabled) => V2AuthStoreWrite::Enabled(enabled),
        What::User(name) => {
            let user = write.user_record.map(|user| NewV2UserRecord {
                password: PasswordHash(user.password_hash),
                roles: user.roles.map(names_from_pb),
            });
            V2AuthStoreWrite::User(UserName(name), put_from_pb(put, user)?)
        }
        What::Role(name) => {
            let role = write.role_record.map(role_from_pb);
            V2AuthStoreWrite::Role(RoleName(name), put_from_pb(put, role)?)
        }
    })
}

fn put_to_pb<T>(put: &UserOrRoleChange<T>) -> (pb::V2Put, Option<&T>) {
    match put {
        UserOrRoleChange::Create(record) => (pb::V2Put::Create, Some(record)),
        UserOrRoleChange::Update(record) => (pb::V2Put::Update, Some(record)),
        UserOrRoleChange::Delete => (pb::V2Put::Delete, None),
    }
}

fn put_from_pb<T>(put: pb::V2Put, record: Option<T>) -> Option<UserOrRoleChange<T>> {
    Some(match put {
        pb::V2Put::Create => UserOrRoleChange::Create(record?),
        pb::V2Put::Update => UserOrRoleChange::Update(record?),
        pb::V2Put::Delete => UserOrRoleChange::Delete,
    })
}
