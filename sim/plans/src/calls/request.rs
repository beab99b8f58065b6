//! Sends a plan's operation to the matching service. Also implements the calls of the Auth service.

use super::{CallContext, SendResult, reply};
use bytes::Bytes;
use gatehouse::pb::authpb::{Permission, permission};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{self, Grant, GrantKind, Op, Reply};
use gatehouse_judge::words;
use tonic::Status;
use tonic::metadata::AsciiMetadataValue;

impl CallContext<'_> {
    pub(super) async fn send(&self, op: &Op) -> SendResult {
        match op {
            Op::Login { user, password: id } => self.login(user, self.password_text(id)).await,
            _ if op.is_data() => self.key_value(op).await.map(|reply| (reply, None)),
            Op::UserAdd { .. }
            | Op::UserDelete { .. }
            | Op::UserGet { .. }
            | Op::UserList {}
            | Op::ChangePassword { .. }
            | Op::GrantRole { .. }
            | Op::RevokeRole { .. } => self.user(op).await.map(|reply| (reply, None)),
            Op::AuthEnable {}
            | Op::AuthDisable {}
            | Op::AuthStatus {}
            | Op::RoleAdd { .. }
            | Op::RoleDelete { .. }
            | Op::RoleGet { .. }
            | Op::RoleList {}
            | Op::GrantPermission { .. }
            | Op::RevokePermission { .. } => self.role(op).await.map(|reply| (reply, None)),
            Op::LeaseGrant { .. }
            | Op::LeaseRevoke { .. }
            | Op::LeaseKeepAlive { .. }
            | Op::LeaseTimeToLive { .. }
            | Op::Leases {} => self.lease(op).await.map(|reply| (reply, None)),
            Op::Lock { .. } | Op::Unlock { .. } => self.lock(op).await.map(|reply| (reply, None)),
            Op::Campaign { .. } | Op::Proclaim { .. } | Op::Resign { .. } | Op::Leader { .. } => {
                self.election(op).await.map(|reply| (reply, None))
            }
            Op::MemberAdd { .. }
            | Op::MemberRemove { .. }
            | Op::MemberPromote { .. }
            | Op::MemberUpdate { .. } => self.member(op).await.map(|reply| (reply, None)),
            Op::Compact { .. }
            | Op::AlarmRaise { .. }
            | Op::AlarmDisarm { .. }
            | Op::MemberList { .. }
            | Op::Alarms {}
            | Op::MoveLeader { .. }
            | Op::Status {}
            | Op::Snapshot {}
            | Op::Hash {}
            | Op::HashKv {}
            | Op::HashKvAt { .. }
            | Op::Downgrade {}
            | Op::Defragment {} => self.maintenance(op).await.map(|reply| (reply, None)),
            _ if let Some(watch) = op.as_watch() => {
                self.watch(watch).await.map(|reply| (reply, None))
            }
            Op::V2 { .. } => self.v2(op).await.map(|reply| (reply, None)),
            Op::Observe { name, for_ms } => {
                self.observe(name, *for_ms).await.map(|reply| (reply, None))
            }
            Op::Health { probe } => self.health(*probe).await.map(|reply| (reply, None)),
            other => Err(unsupported_op(other)),
        }
    }

    async fn login(&self, user: &str, password: String) -> SendResult {
        let message = pb::AuthenticateRequest {
            name: user.to_owned(),
            password,
        };
        let mut auth = self.auth.clone();
        let response = self
            .await_response(auth.authenticate(self.request(message)))
            .await?;
        let text = AsciiMetadataValue::try_from(response.token)
            .map_err(|_| Status::internal("the auth token is not a valid header value"))?;
        Ok((reply::header(response.header.as_ref()), Some(text)))
    }

    async fn user(&self, op: &Op) -> Result<Reply, Status> {
        let mut auth = self.auth.clone();
        match op {
            Op::UserAdd { user, password: id } => {
                let message = self.user_add_request(user, id);
                let response = self
                    .await_response(auth.user_add(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::UserDelete { user } => {
                let message = pb::AuthUserDeleteRequest { name: user.into() };
                let response = self
                    .await_response(auth.user_delete(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::UserGet { user } => {
                let message = pb::AuthUserGetRequest { name: user.into() };
                let response = self
                    .await_response(auth.user_get(self.request(message)))
                    .await?;
                Ok(Reply {
                    names: response.roles.into_iter().map(Into::into).collect(),
                    ..reply::header(response.header.as_ref())
                })
            }
            Op::UserList {} => {
                let message = pb::AuthUserListRequest {};
                let response = self
                    .await_response(auth.user_list(self.request(message)))
                    .await?;
                Ok(Reply {
                    names: response.users.into_iter().map(Into::into).collect(),
                    ..reply::header(response.header.as_ref())
                })
            }
            Op::ChangePassword { user, password: id } => {
                let message = self.change_password_request(user, id)?;
                let response = self
                    .await_response(auth.user_change_password(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::GrantRole { user, role } => {
                let message = pb::AuthUserGrantRoleRequest {
                    user: user.into(),
                    role: role.into(),
                };
                let response = self
                    .await_response(auth.user_grant_role(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::RevokeRole { user, role } => {
                let message = pb::AuthUserRevokeRoleRequest {
                    name: user.into(),
                    role: role.into(),
                };
                let response = self
                    .await_response(auth.user_revoke_role(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            other => Err(unsupported_op(other)),
        }
    }

    async fn role(&self, op: &Op) -> Result<Reply, Status> {
        let mut auth = self.auth.clone();
        match op {
            Op::RoleAdd { role } => {
                let message = pb::AuthRoleAddRequest { name: role.into() };
                let response = self
                    .await_response(auth.role_add(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::RoleDelete { role } => {
                let message = pb::AuthRoleDeleteRequest { role: role.into() };
                let response = self
                    .await_response(auth.role_delete(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::RoleGet { role } => {
                let message = pb::AuthRoleGetRequest { role: role.into() };
                let response = self
                    .await_response(auth.role_get(self.request(message)))
                    .await?;
                let permissions = response.perm.iter().map(reply::grant).collect();
                Ok(Reply {
                    permissions,
                    ..reply::header(response.header.as_ref())
                })
            }
            Op::RoleList {} => {
                let message = pb::AuthRoleListRequest {};
                let response = self
                    .await_response(auth.role_list(self.request(message)))
                    .await?;
                Ok(Reply {
                    names: response.roles.into_iter().map(Into::into).collect(),
                    ..reply::header(response.header.as_ref())
                })
            }
            Op::GrantPermission { role, grant } => {
                let message = pb::AuthRoleGrantPermissionRequest {
                    name: role.into(),
                    perm: Some(permission(grant)),
                };
                let response = self
                    .await_response(auth.role_grant_permission(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::RevokePermission {
                role,
                key,
                range_end,
            } => {
                let message = pb::AuthRoleRevokePermissionRequest {
                    role: role.into(),
                    key: bytes(key),
                    range_end: bytes(range_end),
                };
                let response = self
                    .await_response(auth.role_revoke_permission(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            other => self.auth_switch_or_status(other).await,
        }
    }

    async fn auth_switch_or_status(&self, op: &Op) -> Result<Reply, Status> {
        let mut auth = self.auth.clone();
        match op {
            Op::AuthEnable {} => {
                let message = pb::AuthEnableRequest {};
                let response = self
                    .await_response(auth.auth_enable(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::AuthDisable {} => {
                let message = pb::AuthDisableRequest {};
                let response = self
                    .await_response(auth.auth_disable(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::AuthStatus {} => {
                let message = pb::AuthStatusRequest {};
                let response = self
                    .await_response(auth.auth_status(self.request(message)))
                    .await?;
                let status = record::AuthStatus {
                    enabled: response.enabled,
                    revision: response.auth_revision,
                };
                Ok(Reply {
                    auth: Some(status),
                    ..reply::header(response.header.as_ref())
                })
            }
            other => Err(unsupported_op(other)),
        }
    }
}

/// Returns the error for an operation that the calling function does not know how to send. The history records such a
/// call as rejected. That is correct, because a call that was never sent has no effect.
pub(super) fn unsupported_op(op: &Op) -> Status {
    Status::unimplemented(format!(
        "cannot send \"{}\" through this API or transport",
        words::describe_op(op)
    ))
}

pub(super) fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(&record::key_bytes::bytes_of(text))
}

fn permission(grant: &Grant) -> Permission {
    let kind = match grant.kind {
        GrantKind::Read => permission::Type::Read,
        GrantKind::Write => permission::Type::Write,
        GrantKind::Readwrite => permission::Type::Readwrite,
    };
    Permission {
        perm_type: kind.into(),
        key: bytes(&grant.key),
        range_end: bytes(&grant.range_end),
    }
}
