//! Common setup for the checks of `docs/differences.md`: one server with auth enabled and exactly two users. `root` is
//! the administrator, and `alice` may read and write the key range `[a, c)`.

use super::requests::{grant, role_add, user_add, user_grant};
use crate::client::GrpcTestClient;
use crate::differential::request::format_error;
use gatehouse::pb::etcdserverpb as pb;
use tonic::Status;

/// Test fixture for one server that has auth enabled. It holds clients that call the server as different users.
pub(super) struct AuthFixture {
    /// Address on which the server accepts clients.
    pub(super) address: String,
    /// Client without a token.
    pub(super) anonymous: GrpcTestClient,
    /// Client logged in as the administrator `root`.
    pub(super) root: GrpcTestClient,
    /// Client logged in as `alice`, who may read and write `[a, c)`.
    pub(super) alice: GrpcTestClient,
}

impl AuthFixture {
    /// Resets the server at `address` for the next check. Deletes the users, roles and keys that the previous check
    /// left behind. Then creates the standard test users and enables auth.
    pub(super) async fn reset(address: &str) -> AuthFixture {
        let anonymous = GrpcTestClient::anonymous(address);
        if let Ok(token) = anonymous.login("root", "rootpw").await {
            let root = anonymous.with_token("token", &token);
            root.auth_disable(pb::AuthDisableRequest {}).await.unwrap();
        }
        clear(&anonymous).await;
        anonymous
            .user_add(user_add("root", "rootpw"))
            .await
            .unwrap();
        anonymous
            .user_add(user_add("alice", "alicepw"))
            .await
            .unwrap();
        anonymous.role_add(role_add("root")).await.unwrap();
        anonymous.role_add(role_add("app")).await.unwrap();
        anonymous
            .role_grant_permission(grant("app", 2, "a", "c"))
            .await
            .unwrap();
        anonymous
            .user_grant_role(user_grant("root", "root"))
            .await
            .unwrap();
        anonymous
            .user_grant_role(user_grant("alice", "app"))
            .await
            .unwrap();
        anonymous
            .auth_enable(pb::AuthEnableRequest {})
            .await
            .unwrap();
        AuthFixture {
            address: address.to_owned(),
            root: anonymous.logged_in("root", "rootpw").await,
            alice: anonymous.logged_in("alice", "alicepw").await,
            anonymous,
        }
    }
}

/// Deletes all users, roles and keys.
async fn clear(anonymous: &GrpcTestClient) {
    for name in anonymous
        .user_list(pb::AuthUserListRequest {})
        .await
        .unwrap()
        .users
    {
        anonymous
            .user_delete(pb::AuthUserDeleteRequest { name })
            .await
            .unwrap();
    }
    for role in anonymous
        .role_list(pb::AuthRoleListRequest {})
        .await
        .unwrap()
        .roles
    {
        anonymous
            .role_delete(pb::AuthRoleDeleteRequest { role })
            .await
            .unwrap();
    }
    let everything = pb::DeleteRangeRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        prev_kv: false,
    };
    anonymous.delete_range(everything).await.unwrap();
}

/// Formats a response as `docs/differences.md` does: `ok`, or the error's code and message.
pub(super) fn describe<T>(response: Result<T, Status>) -> String {
    match response {
        Ok(_) => "ok".to_owned(),
        Err(status) => format_error(&status),
    }
}
