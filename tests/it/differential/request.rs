//! Request and response types of the differential test. Responses are normalised so that two servers can be compared.

use crate::client::GrpcTestClient;
use gatehouse::pb::etcdserverpb as pb;
use std::fmt::Debug;
use tonic::Status;

macro_rules! requests {
    ($($call:ident: $variant:ident($message:ident);)*) => {
        /// Request message of any RPC that the differential test sends.
        #[derive(Clone, Debug)]
        pub(crate) enum Request {
            $($variant(pb::$message),)*
        }

        $(impl From<pb::$message> for Request {
            fn from(message: pb::$message) -> Request {
                Request::$variant(message)
            }
        })*

        impl Request {
            /// Returns the name of the RPC.
            pub(crate) fn name(&self) -> &'static str {
                match self {
                    $(Request::$variant(_) => stringify!($variant),)*
                }
            }

            /// Sends the request through `client` and returns the normalised response.
            pub(crate) async fn send(&self, client: &GrpcTestClient) -> NormalisedResponse {
                match self {
                    $(Request::$variant(message) => NormalisedResponse::new(client.$call(message.clone()).await),)*
                }
            }
        }
    };
}

requests! {
    range: Range(RangeRequest);
    put: Put(PutRequest);
    delete_range: DeleteRange(DeleteRangeRequest);
    txn: Txn(TxnRequest);
    compact: Compact(CompactionRequest);
    auth_enable: AuthEnable(AuthEnableRequest);
    auth_disable: AuthDisable(AuthDisableRequest);
    auth_status: AuthStatus(AuthStatusRequest);
    authenticate: Authenticate(AuthenticateRequest);
    user_add: UserAdd(AuthUserAddRequest);
    user_get: UserGet(AuthUserGetRequest);
    user_list: UserList(AuthUserListRequest);
    user_delete: UserDelete(AuthUserDeleteRequest);
    user_change_password: UserChangePassword(AuthUserChangePasswordRequest);
    user_grant_role: UserGrantRole(AuthUserGrantRoleRequest);
    user_revoke_role: UserRevokeRole(AuthUserRevokeRoleRequest);
    role_add: RoleAdd(AuthRoleAddRequest);
    role_get: RoleGet(AuthRoleGetRequest);
    role_list: RoleList(AuthRoleListRequest);
    role_delete: RoleDelete(AuthRoleDeleteRequest);
    role_grant_permission: RoleGrantPermission(AuthRoleGrantPermissionRequest);
    role_revoke_permission: RoleRevokePermission(AuthRoleRevokePermissionRequest);
}

/// Result of a call, normalised so that it can be compared between two servers.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NormalisedResponse {
    /// Outcome of the call. `Ok` holds the `Debug` text of the response, in which values that differ between clusters
    /// are masked. `Err` holds the gRPC code and the message of the error.
    pub(crate) outcome: Result<String, String>,
    /// Token from an Authenticate response.
    pub(crate) token: Option<String>,
    /// Permissions from a RoleGet response.
    pub(crate) permissions: Option<Vec<PermissionEntry>>,
}

/// Permission of a role: its type, key and range end.
pub(crate) type PermissionEntry = (i32, Vec<u8>, Vec<u8>);

/// Accessors for the few response fields whose values the differential test uses directly, such as the auth token. The
/// test compares all other fields only through the response's `Debug` text.
trait ComparedResponseFields: Debug {
    fn token(&self) -> Option<String> {
        None
    }

    fn permissions(&self) -> Option<Vec<PermissionEntry>> {
        None
    }
}

impl ComparedResponseFields for pb::AuthenticateResponse {
    fn token(&self) -> Option<String> {
        Some(self.token.clone())
    }
}

impl ComparedResponseFields for pb::AuthRoleGetResponse {
    fn permissions(&self) -> Option<Vec<PermissionEntry>> {
        let listed = |perm: &gatehouse::pb::authpb::Permission| {
            (perm.perm_type, perm.key.to_vec(), perm.range_end.to_vec())
        };
        Some(self.perm.iter().map(listed).collect())
    }
}

macro_rules! plain_replies {
    ($($message:ident)*) => { $(impl ComparedResponseFields for pb::$message {})* };
}

plain_replies! {
    RangeResponse PutResponse DeleteRangeResponse TxnResponse CompactionResponse
    AuthEnableResponse AuthDisableResponse AuthStatusResponse
    AuthUserAddResponse AuthUserGetResponse AuthUserListResponse AuthUserDeleteResponse
    AuthUserChangePasswordResponse AuthUserGrantRoleResponse AuthUserRevokeRoleResponse
    AuthRoleAddResponse AuthRoleListResponse AuthRoleDeleteResponse
    AuthRoleGrantPermissionResponse AuthRoleRevokePermissionResponse
}

impl NormalisedResponse {
    fn new<R: ComparedResponseFields>(result: Result<R, Status>) -> NormalisedResponse {
        match result {
            Ok(message) => {
                let token = message.token();
                let mut text = format!("{message:?}");
                if let Some(token) = &token {
                    text = text.replace(token.as_str(), "_");
                }
                for name in ["cluster_id: ", "member_id: ", "raft_term: "] {
                    text = masked(&text, name);
                }
                NormalisedResponse {
                    outcome: Ok(text),
                    token,
                    permissions: message.permissions(),
                }
            }
            Err(status) => NormalisedResponse {
                outcome: Err(format_error(&status)),
                token: None,
                permissions: None,
            },
        }
    }

    /// Whether the call failed with the error `expected`. That string holds the gRPC code and the message, in the form
    /// that `format_error` produces.
    pub(crate) fn failed_with(&self, expected: &str) -> bool {
        self.outcome.as_ref().is_err_and(|error| error == expected)
    }

    /// Returns the permissions from a RoleGet response, sorted.
    pub(crate) fn sorted_permissions(&self) -> Option<Vec<PermissionEntry>> {
        let mut listed = self.permissions.clone()?;
        listed.sort();
        Some(listed)
    }

    /// Returns the revision in the response header.
    pub(crate) fn revision(&self) -> Option<i64> {
        let text = self.outcome.as_ref().ok()?;
        let (_, rest) = text.split_once("revision: ")?;
        let end = rest.find(|c: char| !c.is_ascii_digit())?;
        rest[..end].parse().ok()
    }

    /// Whether `self` and `other` are equal. The auth token in an Authenticate response is not compared, because each
    /// server issues different tokens.
    pub(crate) fn is_equivalent(&self, other: &NormalisedResponse) -> bool {
        self.outcome == other.outcome && self.token.is_some() == other.token.is_some()
    }
}

/// Formats a gRPC error as its code followed by its message, for example `PermissionDenied: permission denied`. The
/// prefix `etcdserver: ` is removed from the message.
pub(crate) fn format_error(status: &Status) -> String {
    let message = status.message();
    let text = message.strip_prefix("etcdserver: ").unwrap_or(message);
    format!("{:?}: {text}", status.code())
}

/// Returns `text` with the values of the field `name` masked. Each non-zero number that follows `name` is replaced with
/// `_`, and a zero is kept. Use this for fields such as the cluster id, whose values differ between any two clusters.
fn masked(text: &str, name: &str) -> String {
    let mut parts = text.split(name);
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let number = &part[..part.len() - rest.len()];
        out += name;
        out += if number == "0" { "0" } else { "_" };
        out += rest;
    }
    out
}

#[test]
fn response_comparison_masks_nonzero_cluster_ids_and_member_ids() {
    let text = "ResponseHeader { cluster_id: 12, member_id: 0, revision: 7, raft_term: 2 }";
    assert_eq!(
        masked(&masked(text, "cluster_id: "), "member_id: "),
        "ResponseHeader { cluster_id: _, member_id: 0, revision: 7, raft_term: 2 }"
    );
}
