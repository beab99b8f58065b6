//! Tests every row of the server's access table (`src/state/auth_requirement.rs`) with every kind of caller: an anonymous caller, a
//! caller with an invalid token, a user without permissions, a user with permissions, and an administrator.

use crate::client::{GrpcTestClient, block_on};
use crate::harness::GatehouseCluster;
use gatehouse::internal::state::{CALLS, CallerPrivilegeLevel, MaintenanceRole};
use gatehouse::pb::authpb;
use gatehouse::pb::{etcdserverpb as pb, v3electionpb, v3lockpb};
use std::collections::BTreeMap;
use tonic::{Code, Status};

/// Id of the test's lease, which is attached to a key that the user `alice` may read and write.
const LEASE: i64 = 7;

/// Member id that does not exist in the cluster.
const NO_MEMBER: u64 = 1;

/// Errors that come from the authentication and permission checks, as opposed to executing the call.
const ACCESS_ERRORS: [(Code, &str); 3] = [
    (Code::InvalidArgument, "etcdserver: user name is empty"),
    (Code::Unauthenticated, "etcdserver: invalid auth token"),
    (Code::PermissionDenied, "etcdserver: permission denied"),
];

#[test]
fn every_rpc_enforces_its_access_rule_for_every_kind_of_caller() {
    let cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let anonymous = GrpcTestClient::anonymous(&cluster.members[0].address());
    let peer = cluster.members[0].peer_url();
    block_on(async {
        set_up(&anonymous).await;
        let mut mismatches = BTreeMap::new();
        for (call, gate) in CALLS {
            for caller in CallerPrivilegeLevel::ALL {
                reset_state(&anonymous).await;
                let response = send_call(&client_for(&anonymous, caller).await, call, &peer).await;
                let expected = gate.answer(caller).err();
                let expected = expected.map(|error| format!("etcdserver: {error}"));
                let actual = access_error(response);
                if actual != expected {
                    mismatches.insert(format!("{call} by {caller:?}"), (actual, expected));
                }
            }
        }
        assert!(
            mismatches.is_empty(),
            "access errors differ from the table (actual, expected): {mismatches:#?}"
        );
    });
}

/// Returns the error message if the response is an authentication or permission error. Returns `None` for a success and
/// for any other error, such as an invalid argument, because the caller has then passed the access check.
fn access_error(response: Result<(), Status>) -> Option<String> {
    let status = response.err()?;
    let message = status.message().to_owned();
    assert!(
        !matches!(
            status.code(),
            Code::Unimplemented | Code::Unavailable | Code::Internal
        ),
        "{status}"
    );
    ACCESS_ERRORS
        .contains(&(status.code(), &message))
        .then_some(message)
}

/// Creates three users. `root` is the administrator. `alice` may read and write every key under `a/`, and holds
/// all maintenance roles. `bob` has no permissions.
async fn set_up(anonymous: &GrpcTestClient) {
    for name in ["root", "alice", "bob"] {
        let user = pb::AuthUserAddRequest {
            name: name.to_owned(),
            password: format!("{name}pw"),
            ..Default::default()
        };
        anonymous.user_add(user).await.unwrap();
    }
    let mut grants = vec![("root", "root"), ("app", "alice")];
    grants.extend(MaintenanceRole::ALL.map(|role| (role.name(), "alice")));
    for (name, user) in grants {
        let (name, user) = (name.to_owned(), user.to_owned());
        let role = name.clone();
        anonymous
            .role_add(pb::AuthRoleAddRequest { name })
            .await
            .unwrap();
        let grant = pb::AuthUserGrantRoleRequest { user, role };
        anonymous.user_grant_role(grant).await.unwrap();
    }
    let perm = authpb::Permission {
        perm_type: authpb::permission::Type::Readwrite.into(),
        key: "a/".into(),
        range_end: "a0".into(),
    };
    let grant = pb::AuthRoleGrantPermissionRequest {
        name: "app".to_owned(),
        perm: Some(perm),
    };
    anonymous.role_grant_permission(grant).await.unwrap();
}

/// Undoes the changes that the previous call may have made. Afterwards auth is enabled, and the test's lease has a key
/// attached to it.
async fn reset_state(anonymous: &GrpcTestClient) {
    anonymous.auth_enable(pb::AuthEnableRequest {}).await.ok();
    let root = anonymous.logged_in("root", "rootpw").await;
    let (id, ttl) = (LEASE, 600);
    root.lease_grant(pb::LeaseGrantRequest { id, ttl })
        .await
        .ok();
    let put = pb::PutRequest {
        key: "a/leased".into(),
        lease: LEASE,
        ..Default::default()
    };
    root.put(put).await.unwrap();
}

async fn client_for(anonymous: &GrpcTestClient, caller: CallerPrivilegeLevel) -> GrpcTestClient {
    match caller {
        CallerPrivilegeLevel::Anonymous => anonymous.clone(),
        CallerPrivilegeLevel::BadToken => anonymous.with_token("token", "aaaaaaaaaaaaaaaa.1"),
        CallerPrivilegeLevel::Powerless => anonymous.logged_in("bob", "bobpw").await,
        CallerPrivilegeLevel::Entitled => anonymous.logged_in("alice", "alicepw").await,
        CallerPrivilegeLevel::Admin => anonymous.logged_in("root", "rootpw").await,
    }
}

/// Sends a test request for the RPC named `call`.
///
/// If the RPC reads a key, the request names a key that the user `alice` may access. If the RPC reads a user, the
/// request names `alice`. If the RPC changes users, roles or members, the request is deliberately invalid. It then
/// changes nothing, even if the caller passes the access check.
pub(crate) async fn send_call(
    client: &GrpcTestClient,
    call: &str,
    peer: &str,
) -> Result<(), Status> {
    match call {
        "Range" | "RangeStream" | "Put" | "DeleteRange" | "Txn" | "Compact" | "Watch" => {
            send_kv_call(client, call).await
        }
        "LeaseGrant" | "LeaseRevoke" | "LeaseKeepAlive" | "LeaseTimeToLive" | "LeaseLeases" => {
            send_lease_call(client, call).await
        }
        "Lock" | "Unlock" | "Campaign" | "Proclaim" | "Leader" | "Observe" | "Resign" => {
            send_lock_or_election_call(client, call).await
        }
        "MemberList" | "MemberAdd" | "MemberRemove" | "MemberUpdate" | "MemberPromote" => {
            send_member_call(client, call, peer).await
        }
        "Alarm" => client.alarm(pb::AlarmRequest::default()).await.map(drop),
        "Status" => client.status(pb::StatusRequest {}).await.map(drop),
        "Hash" => client.hash(pb::HashRequest {}).await.map(drop),
        "Snapshot" => client.snapshot().await,
        "Defragment" => client.defragment(pb::DefragmentRequest {}).await.map(drop),
        "MoveLeader" => {
            let unknown_target = pb::MoveLeaderRequest {
                target_id: NO_MEMBER,
            };
            client.move_leader(unknown_target).await.map(drop)
        }
        "Downgrade" => {
            let no_version = pb::DowngradeRequest::default();
            client.downgrade(no_version).await.map(drop)
        }
        "HashKV" => {
            let latest = pb::HashKvRequest { revision: 0 };
            client.hash_kv(latest).await.map(drop)
        }
        call if call.starts_with("Role") => send_role_call(client, call).await,
        call => send_user_call(client, call).await,
    }
}

async fn send_kv_call(client: &GrpcTestClient, call: &str) -> Result<(), Status> {
    let key = || "a/x".into();
    let range = pb::RangeRequest {
        key: key(),
        ..Default::default()
    };
    let put = pb::PutRequest {
        key: key(),
        ..Default::default()
    };
    let delete = pb::DeleteRangeRequest {
        key: key(),
        ..Default::default()
    };
    match call {
        "Range" => client.range(range).await.map(drop),
        "RangeStream" => client.range_stream(range).await.map(drop),
        "Put" => client.put(put).await.map(drop),
        "DeleteRange" => client.delete_range(delete).await.map(drop),
        "Txn" => {
            let request = Some(pb::request_op::Request::RequestPut(put));
            let txn = pb::TxnRequest {
                success: vec![pb::RequestOp { request }],
                ..Default::default()
            };
            client.txn(txn).await.map(drop)
        }
        "Compact" => {
            let oldest = pb::CompactionRequest {
                revision: 1,
                physical: false,
            };
            client.compact(oldest).await.map(drop)
        }
        "Watch" => watch(client, range).await,
        _ => panic!("no test request is defined for {call}"),
    }
}

/// Creates a watch on the keys in `range`. The server reports a denied watch in the `cancel_reason` field of a normal
/// response. This function converts that field to a gRPC error.
async fn watch(client: &GrpcTestClient, range: pb::RangeRequest) -> Result<(), Status> {
    let create = pb::WatchCreateRequest {
        key: range.key,
        ..Default::default()
    };
    let response = client.watch(create).await?;
    let reason = response.cancel_reason;
    let known = ACCESS_ERRORS
        .iter()
        .find(|(_, text)| reason.ends_with(text));
    match known {
        Some((code, text)) => Err(Status::new(*code, *text)),
        None => {
            assert!(response.created && !response.canceled, "{reason}");
            Ok(())
        }
    }
}

async fn send_lease_call(client: &GrpcTestClient, call: &str) -> Result<(), Status> {
    let id = LEASE;
    match call {
        "LeaseGrant" => {
            let grant = pb::LeaseGrantRequest { id: 0, ttl: 60 };
            client.lease_grant(grant).await.map(drop)
        }
        "LeaseRevoke" => {
            let revoke = pb::LeaseRevokeRequest { id };
            client.lease_revoke(revoke).await.map(drop)
        }
        "LeaseKeepAlive" => client.lease_keep_alive(id).await.map(drop),
        "LeaseTimeToLive" => {
            let request = pb::LeaseTimeToLiveRequest { id, keys: true };
            client.lease_time_to_live(request).await.map(drop)
        }
        "LeaseLeases" => {
            let request = pb::LeaseLeasesRequest {};
            client.lease_leases(request).await.map(drop)
        }
        _ => panic!("no test request is defined for {call}"),
    }
}

/// Sends the RPC named `call` to the Lock service or the Election service. The call never has to wait. The lock or the
/// election leadership that it asks for is either free, or already held through the lease of the user `alice`.
async fn send_lock_or_election_call(client: &GrpcTestClient, call: &str) -> Result<(), Status> {
    let name = || "a/turn".into();
    let leader = v3electionpb::LeaderKey {
        name: name(),
        key: "a/turn/none".into(),
        rev: 1,
        lease: LEASE,
    };
    let campaign = v3electionpb::CampaignRequest {
        name: name(),
        lease: LEASE,
        value: "x".into(),
    };
    match call {
        "Lock" => {
            let (name, lease) = (name(), LEASE);
            let lock = v3lockpb::LockRequest { name, lease };
            client.lock(lock).await.map(drop)
        }
        "Unlock" => {
            let key = leader.key;
            let unlock = v3lockpb::UnlockRequest { key };
            client.unlock(unlock).await.map(drop)
        }
        "Campaign" => client.campaign(campaign).await.map(drop),
        "Proclaim" => {
            let proclaim = v3electionpb::ProclaimRequest {
                leader: Some(leader),
                value: "x".into(),
            };
            client.proclaim(proclaim).await.map(drop)
        }
        "Leader" => {
            let request = v3electionpb::LeaderRequest { name: name() };
            client.leader(request).await.map(drop)
        }
        "Observe" => {
            // Observe sends nothing until the election has a leader.
            client.campaign(campaign).await.ok();
            client.observe("a/turn").await?.message().await.map(drop)
        }
        "Resign" => {
            let leader = Some(leader);
            let resign = v3electionpb::ResignRequest { leader };
            client.resign(resign).await.map(drop)
        }
        _ => panic!("no test request is defined for {call}"),
    }
}

async fn send_member_call(client: &GrpcTestClient, call: &str, peer: &str) -> Result<(), Status> {
    let (id, urls) = (NO_MEMBER, vec![peer.to_owned()]);
    match call {
        "MemberList" => {
            let linearizable = true;
            let request = pb::MemberListRequest { linearizable };
            client.member_list(request).await.map(drop)
        }
        "MemberAdd" => {
            let add = pb::MemberAddRequest {
                peer_ur_ls: urls,
                is_learner: false,
            };
            client.member_add(add).await.map(drop)
        }
        "MemberRemove" => {
            let remove = pb::MemberRemoveRequest { id };
            client.member_remove(remove).await.map(drop)
        }
        "MemberUpdate" => {
            let update = pb::MemberUpdateRequest {
                id,
                peer_ur_ls: urls,
            };
            client.member_update(update).await.map(drop)
        }
        "MemberPromote" => {
            let promote = pb::MemberPromoteRequest { id };
            client.member_promote(promote).await.map(drop)
        }
        _ => panic!("no test request is defined for {call}"),
    }
}

async fn send_role_call(client: &GrpcTestClient, call: &str) -> Result<(), Status> {
    let (known, unknown) = ("app".to_owned(), "nothing".to_owned());
    match call {
        "RoleAdd" => {
            let add = pb::AuthRoleAddRequest { name: known };
            client.role_add(add).await.map(drop)
        }
        "RoleGet" => {
            let request = pb::AuthRoleGetRequest { role: known };
            client.role_get(request).await.map(drop)
        }
        "RoleList" => client.role_list(pb::AuthRoleListRequest {}).await.map(drop),
        "RoleDelete" => {
            let delete = pb::AuthRoleDeleteRequest { role: unknown };
            client.role_delete(delete).await.map(drop)
        }
        "RoleGrantPermission" => {
            let perm = authpb::Permission {
                key: "k".into(),
                ..Default::default()
            };
            let grant = pb::AuthRoleGrantPermissionRequest {
                name: unknown,
                perm: Some(perm),
            };
            client.role_grant_permission(grant).await.map(drop)
        }
        "RoleRevokePermission" => {
            let revoke = pb::AuthRoleRevokePermissionRequest {
                role: unknown,
                ..Default::default()
            };
            client.role_revoke_permission(revoke).await.map(drop)
        }
        _ => panic!("no test request is defined for {call}"),
    }
}

async fn send_user_call(client: &GrpcTestClient, call: &str) -> Result<(), Status> {
    let (known, unknown) = ("alice".to_owned(), "nobody".to_owned());
    match call {
        "AuthStatus" => client.auth_status(pb::AuthStatusRequest {}).await.map(drop),
        "AuthEnable" => client.auth_enable(pb::AuthEnableRequest {}).await.map(drop),
        "AuthDisable" => {
            let disable = pb::AuthDisableRequest {};
            client.auth_disable(disable).await.map(drop)
        }
        "Authenticate" => client.login("alice", "alicepw").await.map(drop),
        "UserAdd" => {
            let add = pb::AuthUserAddRequest {
                name: known,
                ..Default::default()
            };
            client.user_add(add).await.map(drop)
        }
        "UserGet" => {
            let request = pb::AuthUserGetRequest { name: known };
            client.user_get(request).await.map(drop)
        }
        "UserList" => client.user_list(pb::AuthUserListRequest {}).await.map(drop),
        "UserDelete" => {
            let delete = pb::AuthUserDeleteRequest { name: unknown };
            client.user_delete(delete).await.map(drop)
        }
        "UserChangePassword" => {
            let change = pb::AuthUserChangePasswordRequest {
                name: unknown,
                password: "x".to_owned(),
                ..Default::default()
            };
            client.user_change_password(change).await.map(drop)
        }
        "UserGrantRole" => {
            let (user, role) = (unknown, "app".to_owned());
            let grant = pb::AuthUserGrantRoleRequest { user, role };
            client.user_grant_role(grant).await.map(drop)
        }
        "UserRevokeRole" => {
            let (name, role) = (unknown, "app".to_owned());
            let revoke = pb::AuthUserRevokeRoleRequest { name, role };
            client.user_revoke_role(revoke).await.map(drop)
        }
        _ => panic!("no test request is defined for {call}"),
    }
}
