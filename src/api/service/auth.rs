//! The Auth service and its seventeen RPCs. Changes are proposed as log entries. Reads wait for a ReadIndex and are
//! then answered from the state at a single applied index. Passwords are hashed here, before anything is proposed, so a
//! plaintext password never reaches the log.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::identity::ResolvedCaller;
use crate::audit::{AuditedRequestResources, CredentialKind};
use crate::credential::login::{PendingLogin, SuccessfulLogin};
use crate::credential::passwords::PlainPassword;
use crate::node::{NodeError, ReadView};
use crate::pb::etcdserverpb as pb;
use crate::platform::scaled;
use crate::state::{
    ApplyError, ApplyResponse as Applied, Caller, KeyAndRangeEnd, Op, PasswordHash, Permission,
    RoleName, State, UserAdd, UserName,
};
use crate::wire::{permission_from_pb, permission_to_pb};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use std::sync::Arc;
use tokio::time::Instant;

/// Maximum size of a role's permissions, and of the names of a user's roles. Each may be stored in one row, which a snapshot
/// sends in one message, and peers accept messages of up to 132 MiB (68 MiB before release 0.7.0). The rest is for
/// the grants that the members have proposed and not applied yet.
const GRANTED_BYTES_MAX: usize = 32 << 20;

/// All users and roles may take this fraction of the quota, apart from the keys, so that full keys stop no administrator.
const QUOTA_PER_AUTH_BYTE: usize = 8;
const AUTH_BYTES_LIMIT_MIN: usize = 1 << 20;

impl Api {
    pub(in crate::api) async fn auth_enable(
        &self,
        call: &CallContext,
        pb::AuthEnableRequest {}: pb::AuthEnableRequest,
    ) -> Result<pb::AuthEnableResponse, ApiError> {
        let op = Op::AuthEnable;
        Ok(pb::AuthEnableResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn auth_disable(
        &self,
        call: &CallContext,
        pb::AuthDisableRequest {}: pb::AuthDisableRequest,
    ) -> Result<pb::AuthDisableResponse, ApiError> {
        let op = Op::AuthDisable;
        Ok(pb::AuthDisableResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn user_delete(
        &self,
        call: &CallContext,
        message: pb::AuthUserDeleteRequest,
    ) -> Result<pb::AuthUserDeleteResponse, ApiError> {
        let op = Op::UserDelete(UserName(message.name));
        Ok(pb::AuthUserDeleteResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn user_grant_role(
        &self,
        call: &CallContext,
        message: pb::AuthUserGrantRoleRequest,
    ) -> Result<pb::AuthUserGrantRoleResponse, ApiError> {
        let op = Op::UserGrantRole(UserName(message.user), RoleName(message.role));
        Ok(pb::AuthUserGrantRoleResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn user_revoke_role(
        &self,
        call: &CallContext,
        message: pb::AuthUserRevokeRoleRequest,
    ) -> Result<pb::AuthUserRevokeRoleResponse, ApiError> {
        let op = Op::UserRevokeRole(UserName(message.name), RoleName(message.role));
        Ok(pb::AuthUserRevokeRoleResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn role_add(
        &self,
        call: &CallContext,
        message: pb::AuthRoleAddRequest,
    ) -> Result<pb::AuthRoleAddResponse, ApiError> {
        let op = Op::RoleAdd(RoleName(message.name));
        Ok(pb::AuthRoleAddResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn role_delete(
        &self,
        call: &CallContext,
        message: pb::AuthRoleDeleteRequest,
    ) -> Result<pb::AuthRoleDeleteResponse, ApiError> {
        let op = Op::RoleDelete(RoleName(message.role));
        Ok(pb::AuthRoleDeleteResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn role_grant_permission(
        &self,
        call: &CallContext,
        message: pb::AuthRoleGrantPermissionRequest,
    ) -> Result<pb::AuthRoleGrantPermissionResponse, ApiError> {
        let op =
            Op::RoleGrantPermission(RoleName(message.name), message.perm.map(permission_from_pb));
        Ok(pb::AuthRoleGrantPermissionResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn role_revoke_permission(
        &self,
        call: &CallContext,
        message: pb::AuthRoleRevokePermissionRequest,
    ) -> Result<pb::AuthRoleRevokePermissionResponse, ApiError> {
        let op = Op::RoleRevokePermission(
            RoleName(message.role),
            KeyAndRangeEnd {
                key: message.key,
                range_end: message.range_end,
            },
        );
        Ok(pb::AuthRoleRevokePermissionResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn user_add(
        &self,
        call: &CallContext,
        message: pb::AuthUserAddRequest,
    ) -> Result<pb::AuthUserAddResponse, ApiError> {
        call.audit()
            .describe(|| AuditedRequestResources::user(&message.name));
        let no_password = message.options.is_some_and(|options| options.no_password);
        // As in etcd, the password is hashed before the caller is checked, so a request that is later denied costs the
        // same. A hash sent by the client is ignored.
        let password = if no_password {
            PasswordHash::default()
        } else {
            self.hash_password(call, PlainPassword::new(message.password))
                .await?
        };
        let op = Op::UserAdd(UserAdd {
            name: UserName(message.name),
            password,
            no_password,
        });
        Ok(pb::AuthUserAddResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn user_change_password(
        &self,
        call: &CallContext,
        message: pb::AuthUserChangePasswordRequest,
    ) -> Result<pb::AuthUserChangePasswordResponse, ApiError> {
        call.audit()
            .describe(|| AuditedRequestResources::user(&message.name));
        let name = UserName(message.name);
        let password = PlainPassword::new(message.password);
        // If the password is empty, the hash sent by the client is used. If that is empty too, the user can no longer
        // log in.
        let hash = if password.is_empty() {
            self.decode_client_hash(call, &name, &message.hashed_password)
                .await?
        } else {
            self.hash_password(call, password).await?
        };
        let op = Op::UserChangePassword(name, hash);
        Ok(pb::AuthUserChangePasswordResponse {
            header: self.propose_auth_change(call, op).await?,
        })
    }

    pub(in crate::api) async fn authenticate(
        &self,
        call: &CallContext,
        message: pb::AuthenticateRequest,
    ) -> Result<pb::AuthenticateResponse, ApiError> {
        // Any token in the metadata is ignored, because a client that logs in has no token or a stale one.
        let user = UserName(message.name);
        call.set_user(&user);
        call.audit()
            .identify((Some(&user), CredentialKind::Password));
        let attempt = PendingLogin {
            node: &self.node,
            passwords: &self
                .passwords
                .for_login(call.connection(), call.client_deadline),
            jwt: self.jwt.as_ref(),
            clock: &self.clock,
            audit: call.audit(),
            user: &user,
            password: PlainPassword::new(message.password),
            client_request_id: call.id(),
            deadline: call.deadline(),
        };
        let SuccessfulLogin { token, outcome } = attempt.run().await?;
        Ok(pb::AuthenticateResponse {
            header: Some(self.header(outcome.revision, outcome.term)),
            token,
        })
    }

    /// Returns whether auth is enabled, and the auth revision. Any caller is allowed, even with an invalid token,
    /// because a client that needs a new token must learn the auth revision first.
    pub(in crate::api) async fn auth_status(
        &self,
        call: &CallContext,
        pb::AuthStatusRequest {}: pb::AuthStatusRequest,
    ) -> Result<pb::AuthStatusResponse, ApiError> {
        let view = self.node.barrier(call.deadline()).await?;
        self.report_served(call, &view);
        Ok(pb::AuthStatusResponse {
            header: Some(self.view_header(&view)),
            enabled: view.state.auth_enabled(),
            auth_revision: view.state.auth_revision(),
            backup_auth_revision: view.state.backup_auth_revision().unwrap_or(0),
        })
    }

    pub(in crate::api) async fn user_get(
        &self,
        call: &CallContext,
        message: pb::AuthUserGetRequest,
    ) -> Result<pb::AuthUserGetResponse, ApiError> {
        call.audit()
            .describe(|| AuditedRequestResources::user(&message.name));
        let ResolvedCaller { caller, view } = self.resolve_linearizable(call).await?;
        let roles = view.state.user_get(&caller, &UserName(message.name))?;
        let roles = roles.into_iter().map(|role| role.0).collect();
        Ok(pb::AuthUserGetResponse {
            header: Some(self.view_header(&view)),
            roles,
        })
    }

    pub(in crate::api) async fn user_list(
        &self,
        call: &CallContext,
        pb::AuthUserListRequest {}: pb::AuthUserListRequest,
    ) -> Result<pb::AuthUserListResponse, ApiError> {
        let ResolvedCaller { caller, view } = self.resolve_linearizable(call).await?;
        let users = view
            .state
            .user_list(&caller)?
            .into_iter()
            .map(|user| user.0)
            .collect();
        Ok(pb::AuthUserListResponse {
            header: Some(self.view_header(&view)),
            users,
        })
    }

    pub(in crate::api) async fn role_get(
        &self,
        call: &CallContext,
        message: pb::AuthRoleGetRequest,
    ) -> Result<pb::AuthRoleGetResponse, ApiError> {
        call.audit()
            .describe(|| AuditedRequestResources::role(&message.role));
        let ResolvedCaller { caller, view } = self.resolve_linearizable(call).await?;
        let permissions: Vec<Permission> = view.state.role_get(&caller, &RoleName(message.role))?;
        let perm = permissions
            .into_iter()
            .map(|permission| permission_to_pb(&permission))
            .collect();
        Ok(pb::AuthRoleGetResponse {
            header: Some(self.view_header(&view)),
            perm,
        })
    }

    pub(in crate::api) async fn role_list(
        &self,
        call: &CallContext,
        pb::AuthRoleListRequest {}: pb::AuthRoleListRequest,
    ) -> Result<pb::AuthRoleListResponse, ApiError> {
        let ResolvedCaller { caller, view } = self.resolve_linearizable(call).await?;
        let roles = view
            .state
            .role_list(&caller)?
            .into_iter()
            .map(|role| role.0)
            .collect();
        Ok(pb::AuthRoleListResponse {
            header: Some(self.view_header(&view)),
            roles,
        })
    }

    /// Proposes an auth change and returns the response header.
    async fn propose_auth_change(
        &self,
        call: &CallContext,
        op: Op,
    ) -> Result<Option<pb::ResponseHeader>, ApiError> {
        match self.write(call, op).await? {
            (header, Applied::Done) => Ok(Some(header)),
            (_, other) => unreachable!("unexpected result for an auth change: {other:?}"),
        }
    }

    /// Prepares a linearizable read. Waits until this member is up to date (using raft's ReadIndex), then identifies
    /// the caller. Returns the caller together with the state from which the read must be answered.
    pub(super) async fn resolve_linearizable(
        &self,
        call: &CallContext,
    ) -> Result<ResolvedCaller, ApiError> {
        let view = self.node.barrier(call.deadline()).await?;
        let resolved = self.resolve_after_read_index(call, view).await?;
        self.report_served(call, &resolved.view);
        Ok(resolved)
    }

    /// Rejects `op` if it would take its role or user beyond [`GRANTED_BYTES_MAX`], or all users and roles beyond their
    /// share of the quota. The check comes before the proposal, because members of earlier releases would apply `op`.
    pub(super) async fn check_auth_size(
        &self,
        call: &CallContext,
        caller: &Caller,
        op: &Op,
    ) -> Result<(), ApiError> {
        let quota = usize::try_from(self.node.config().quota_bytes).unwrap_or(usize::MAX);
        let total_max = (quota / QUOTA_PER_AUTH_BYTE).max(AUTH_BYTES_LIMIT_MIN);
        let refusal = |state: &State| -> Option<ApiError> {
            if state.bytes_after_grant(op) > Some(scaled(GRANTED_BYTES_MAX)) {
                return Some(NodeError::TooLarge.into());
            }
            let total = state.auth_bytes_after(op, call.request_bytes);
            (total > Some(total_max)).then_some(ApiError::NoAuthSpace)
        };
        if refusal(&self.node.view().state).is_none() {
            return Ok(());
        }
        let view = self.node.linearizable_view(call.deadline()).await?;
        let Some(error) = refusal(&view.state) else {
            return Ok(());
        };
        call.audit().decided_in(&view.state);
        view.state.permit(caller, op)?;
        Err(error)
    }

    /// Returns a linearizable view in which a grant exceeds [`GRANTED_BYTES_MAX`], or `None` if it fits. A grant that fits
    /// in the local view waits for no ReadIndex.
    pub(super) async fn view_refusing_grant(
        &self,
        bytes_after: impl Fn(&State) -> Option<usize>,
        deadline: Instant,
    ) -> Result<Option<Arc<ReadView>>, NodeError> {
        let is_too_large =
            |view: &Arc<ReadView>| bytes_after(&view.state) > Some(scaled(GRANTED_BYTES_MAX));
        if !is_too_large(&self.node.view()) {
            return Ok(None);
        }
        Ok(Some(self.node.linearizable_view(deadline).await?).filter(is_too_large))
    }

    async fn hash_password(
        &self,
        call: &CallContext,
        password: PlainPassword,
    ) -> Result<PasswordHash, ApiError> {
        let passwords = self
            .passwords
            .for_client(call.connection(), call.client_deadline);
        Ok(passwords.hash(password, call.deadline()).await?)
    }

    /// Decodes the base64 password hash that a client sent instead of a password.
    ///
    /// If `encoded` is not valid base64, the result matches etcd's. The first case that applies decides:
    ///
    /// 1. The caller is not an admin: the caller is rejected.
    /// 2. The user `name` does not exist: the result is `UserNotFound`.
    /// 3. The user was created without a password: the invalid hash is ignored.
    /// 4. Otherwise the result is `NoPasswordUser`.
    ///
    /// In the third case, the state machine checks the user again, because it may be recreated in the meantime.
    async fn decode_client_hash(
        &self,
        call: &CallContext,
        name: &UserName,
        encoded: &str,
    ) -> Result<PasswordHash, ApiError> {
        if let Ok(decoded) = BASE64.decode(encoded) {
            return Ok(PasswordHash::from_client(decoded));
        }
        let ResolvedCaller { caller, view } = self.resolve_linearizable(call).await?;
        view.state.check_admin(&caller)?;
        let record = view
            .state
            .login_record(name)
            .ok_or(ApplyError::UserNotFound)?;
        if record.no_password {
            Ok(PasswordHash::MALFORMED)
        } else {
            Err(ApplyError::NoPasswordUser.into())
        }
    }
}
