//! Tests of the maintenance roles on real members: with `etcdctl` and JSON, in a rolling upgrade, and in snapshots that
//! are restored in Gatehouse and in etcd.

use crate::auth::audit;
use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcd::EtcdVersion;
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, eventually, run_to_exit};
use crate::migration::etcd_migration::{restore_etcd, restore_gatehouse};
use crate::storage::backup::restore_command;
use crate::transport::http::client::http_request;
use gatehouse::pb::etcdserverpb as pb;
use std::path::Path;

const DENIED: &str = "etcdserver: permission denied";
const INACTIVE: &str = "role `gatehouse:compact` allows no maintenance calls";

/// Starts a single-member cluster with auth enabled, and creates the users `root`, `compact`, `backup` and `maintain`.
/// Each of the last three has the matching maintenance role, such as `gatehouse:compact`. Every user has the password
/// `pw`.
fn start_with_roles() -> GatehouseCluster {
    let cluster = audit::start(audit::prepare(1, "auth"));
    let client = GrpcTestClient::anonymous(&cluster.addresses());
    block_on(async {
        for user in ["root", "compact", "backup", "maintain"] {
            let role = match user {
                "root" => "root".to_owned(),
                _ => format!("gatehouse:{user}"),
            };
            let add = pb::AuthUserAddRequest {
                name: user.to_owned(),
                password: "pw".to_owned(),
                ..Default::default()
            };
            client.user_add(add).await.unwrap();
            let name = role.clone();
            client
                .role_add(pb::AuthRoleAddRequest { name })
                .await
                .unwrap();
            let user = user.to_owned();
            let grant = pb::AuthUserGrantRoleRequest { user, role };
            client.user_grant_role(grant).await.unwrap();
        }
        for value in ["1", "2", "3"] {
            client.set("k", value).await.unwrap();
        }
        client.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    });
    cluster
}

fn etcdctl(address: &str, user: &str) -> EtcdctlRunner {
    EtcdctlRunner::user(address, &format!("{user}:pw"))
}

#[track_caller]
fn save(etcdctl: &EtcdctlRunner, file: &Path) {
    let saved = etcdctl.run(&format!("snapshot save {}", file.display()));
    saved.assert_contains("Snapshot saved");
}

#[test]
fn backup_role_permits_only_snapshots() {
    let cluster = start_with_roles();
    let backup = etcdctl(&cluster.addresses(), "backup");
    let file = cluster.directory().join("backup.db");
    save(&backup, &file);
    for line in [
        "get k",
        "user list",
        "user grant-role backup root",
        "compact 2",
    ] {
        backup.run(line).assert_error(1, DENIED);
    }

    // A restore keeps the roles active, and so does a restart.
    let mut restored = restore_gatehouse(&file);
    let compact = etcdctl(&restored.addresses(), "compact");
    compact.run("compact 2").assert_contains("compacted");
    let member = &mut restored.members[0];
    member.kill();
    member.start();
    member.wait_until_ready(2);
    compact.run("compact 3").assert_contains("compacted");
    assert!(!member.log().contains(INACTIVE));

    // An earlier release would deny those compactions, so it must not run on the restored data.
    let mut older = GatehouseCluster::prepare(1, &["--emulated-version=0.4"]);
    let member = &mut older.members[0];
    let mut restore = restore_command(member, &file);
    restore.arg("--bump-revision=0");
    assert!(run_to_exit(restore).status.success());
    member.start();
    assert!(!member.wait_for_exit().success());
    assert!(member.log().contains("its cluster has version 0.5.0"));
}

#[test]
fn json_gateway_enforces_the_permissions_of_each_maintenance_role() {
    let cluster = start_with_roles();
    let address = cluster.addresses();
    let disarm = r#"{"action":"DEACTIVATE","alarm":"NOSPACE","memberID":"1"}"#;
    let calls = [
        ("kv/compaction", r#"{"revision":"2"}"#, "compact"),
        ("maintenance/snapshot", "{}", "backup"),
        ("maintenance/defragment", "{}", "maintain"),
        ("maintenance/hash", "{}", "maintain"),
        ("maintenance/alarm", disarm, "maintain"),
        ("kv/range", r#"{"key":"aw=="}"#, "root"),
        ("auth/user/list", "{}", "root"),
    ];
    for user in ["compact", "backup", "maintain"] {
        let login = block_on(async { GrpcTestClient::anonymous(&address).login(user, "pw").await });
        let header = format!("Authorization: {}", login.unwrap());
        for (path, body, allowed_user) in calls {
            let response = http_request(&address, &format!("POST /v3/{path}"), &[&header], body);
            let outcome = (response.status, response.body.contains(DENIED));
            let expected = if user == allowed_user {
                (200, false)
            } else {
                (403, true)
            };
            assert_eq!(outcome, expected, "{path} by {user}");
        }
    }
}

/// Gatehouse adds the field `digest` to HashKV responses. It is a hash over the results of all applied log entries. A
/// user who may call HashKV but is not an administrator gets 0 in that field.
#[test]
fn only_administrators_see_the_digest_field_of_hashkv_responses() {
    let cluster = start_with_roles();
    block_on(async {
        let client = GrpcTestClient::anonymous(&cluster.addresses());
        let root = client.logged_in("root", "pw").await;
        let holder = client.logged_in("maintain", "pw").await;
        let of_root = root.hash_kv(pb::HashKvRequest::default()).await.unwrap();
        let of_holder = holder.hash_kv(pb::HashKvRequest::default()).await.unwrap();
        assert_ne!(of_root.digest, 0);
        assert_eq!((of_holder.hash, of_holder.digest), (of_root.hash, 0));
    });
}

#[test]
fn revoking_the_backup_role_aborts_running_snapshot_streams() {
    let mut cluster = start_with_roles();
    let address = cluster.addresses();
    block_on(async {
        let root = GrpcTestClient::anonymous(&address)
            .logged_in("root", "pw")
            .await;
        // The backup must be larger than what the connection buffers for a client that does not read.
        let value = "x".repeat(1 << 20);
        for key in 0..12 {
            root.set(&key.to_string(), &value).await.unwrap();
        }
        let mut streams = Vec::new();
        for _ in 0..3 {
            let holder = GrpcTestClient::anonymous(&address)
                .logged_in("backup", "pw")
                .await;
            let chunks = holder.snapshot_chunks().await.unwrap();
            streams.push((holder, chunks));
        }
        let holder = streams[0].0.clone();
        let too_many = Some((2, "etcdserver: too many requests".to_owned()));
        assert_eq!(grpc_error(holder.snapshot().await), too_many);
        root.snapshot().await.unwrap();
        let (name, role) = ("backup".to_owned(), "gatehouse:backup".to_owned());
        let revoke = pb::AuthUserRevokeRoleRequest { name, role };
        root.user_revoke_role(revoke).await.unwrap();
        let (user, role) = ("backup".to_owned(), "gatehouse:backup".to_owned());
        let grant = pb::AuthUserGrantRoleRequest { user, role };
        root.user_grant_role(grant).await.unwrap();
        let holder = GrpcTestClient::anonymous(&address)
            .logged_in("backup", "pw")
            .await;
        let has_free_slot = async { while holder.snapshot().await.is_err() {} };
        let waited = tokio::time::timeout(crate::harness::WAIT_TIMEOUT, has_free_slot).await;
        waited.expect("the revocation frees the slots");
        // This client never reads its error.
        streams.pop();
        for (_, mut chunks) in streams {
            let end = loop {
                match chunks.message().await {
                    Ok(Some(chunk)) => assert_ne!(chunk.remaining_bytes, 0),
                    end => break end,
                }
            };
            assert_eq!(grpc_error(end), Some((7, DENIED.to_owned())));
        }
    });
    let records = audit::parse(&audit::stop_and_read(&mut cluster.members[0]));
    let denied = serde_json::json!({"call": "Snapshot", "decision": "denied"});
    assert_eq!(audit::matching(&records, &denied).len(), 3);
}

#[test]
fn maintenance_role_cannot_be_created_before_cluster_version_0_5() {
    let flag = "--emulated-version=0.4";
    let mut cluster = GatehouseCluster::start(1, &[flag]);
    let address = cluster.addresses();
    let add = |name: &str| {
        let request = pb::AuthRoleAddRequest {
            name: name.to_owned(),
        };
        grpc_error(block_on(async {
            GrpcTestClient::anonymous(&address).role_add(request).await
        }))
    };
    assert_eq!(add("gatehouse:other"), None);
    let not_capable = Some((14, "etcdserver: not capable".to_owned()));
    assert_eq!(add("gatehouse:backup"), not_capable);
    let member = &mut cluster.members[0];
    assert!(member.terminate().success());
    member.flags.retain(|other| other != flag);
    member.start();
    member.wait_until_ready(2);
    eventually("the creation of the role", || {
        add("gatehouse:backup").is_none().then_some(())
    });
}

#[test]
fn maintenance_roles_are_inactive_after_migration_to_etcd_and_back() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let cluster = start_with_roles();
    let file = cluster.directory().join("gatehouse.db");
    save(&etcdctl(&cluster.addresses(), "backup"), &file);
    let etcd = restore_etcd(&file);
    block_on(async {
        let client = GrpcTestClient::anonymous(&etcd.address());
        let root = client.logged_in("root", "pw").await;
        for name in ["compact", "backup", "maintain"] {
            let (name, role) = (name.to_owned(), format!("gatehouse:{name}"));
            let user = root.user_get(pb::AuthUserGetRequest { name }).await;
            assert_eq!(user.unwrap().roles, [role.as_str()]);
            let role = root.role_get(pb::AuthRoleGetRequest { role }).await;
            assert_eq!(role.unwrap().perm, []);
        }
        let holder = client.logged_in("backup", "pw").await;
        let denial = holder.snapshot().await.unwrap_err();
        assert!(denial.message().contains("permission denied"), "{denial}");
    });

    // In etcd, granting this role allows nothing. The grant must still allow nothing when the data returns to
    // Gatehouse.
    let grant = "user grant-role backup gatehouse:compact";
    let root = etcdctl(&etcd.address(), "root");
    root.run(grant).assert_contains("granted");
    let file = cluster.directory().join("etcd.db");
    save(&root, &file);
    let mut returned = GatehouseCluster::prepare(1, &["--bcrypt-cost=4"]);
    let member = &mut returned.members[0];
    let restored = run_to_exit(restore_command(member, &file));
    assert!(
        String::from_utf8_lossy(&restored.stderr).contains(INACTIVE),
        "{restored:?}"
    );
    member.start();
    member.wait_until_ready(1);
    assert!(member.log().contains(INACTIVE));
    let holder = etcdctl(&member.address(), "backup");
    holder.run("compact 2").assert_error(1, DENIED);
    let explanation = format!("call denied: {INACTIVE}");
    eventually("the reason in the log", || {
        member.log().contains(&explanation).then_some(())
    });

    let root = etcdctl(&member.address(), "root");
    for line in [
        "role delete gatehouse:compact",
        "role add gatehouse:compact",
        grant,
    ] {
        root.run(line).assert_contains("Role gatehouse:compact");
    }
    holder.run("compact 2").assert_contains("compacted");
}
