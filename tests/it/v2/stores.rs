//! Tests of how v2 data is stored: across restarts with and without `--enable-v2`, and under the quota.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, run_to_exit};
use crate::migration::etcd_migration::restore_etcd;
use crate::storage::backup::restore_command;
use crate::transport::http::client::http_request;
use crate::v2::server_pair::FORM;
use serde_json::json;

fn get(cluster: &GatehouseCluster, key: &str) -> u16 {
    let request_line = format!("GET /v2/keys/{key}");
    http_request(&cluster.members[0].address(), &request_line, &[], "").status
}

#[test]
fn v2_data_survives_restart_with_v2_api_disabled() {
    let mut cluster = GatehouseCluster::start(1, &[]);
    assert_eq!(get(&cluster, ""), 404);
    let mut starts = 1;
    let mut restart_with = |cluster: &mut GatehouseCluster, flag: &str| {
        let member = &mut cluster.members[0];
        assert!(member.terminate().success());
        member.flags.retain(|flag| !flag.starts_with("--enable-v2"));
        member.flags.push(flag.to_owned());
        member.start();
        starts += 1;
        member.wait_until_ready(starts);
    };
    restart_with(&mut cluster, "--enable-v2");
    assert_eq!(get(&cluster, ""), 200);
    let address = cluster.members[0].address();
    assert_eq!(
        http_request(&address, "PUT /v2/keys/a", &[], "").status,
        201
    );
    restart_with(&mut cluster, "--enable-v2=false");
    assert_eq!(get(&cluster, "a"), 404);
    restart_with(&mut cluster, "--enable-v2=true");
    assert_eq!(get(&cluster, "a"), 200);
}

#[test]
fn v2_data_of_a_backup_does_not_return_from_a_snapshot_of_etcd() {
    let source = GatehouseCluster::start(1, &["--enable-v2"]);
    assert_eq!(
        http_request(&source.addresses(), "PUT /v2/keys/a", &[], "").status,
        201
    );
    let save = |address: &str, name: &str| {
        let file = source.directory().join(name);
        let command = format!("snapshot save {}", file.display());
        assert_eq!(EtcdctlRunner::anonymous(address).run(&command).code, 0);
        file
    };
    let backup = save(&source.addresses(), "gatehouse.db");
    let etcd = restore_etcd(&backup);
    EtcdctlRunner::anonymous(&etcd.address())
        .run("put foo bar")
        .assert_stdout("OK\n");
    for (file, status) in [(backup, 200), (save(&etcd.address(), "etcd.db"), 404)] {
        let mut restored = GatehouseCluster::prepare(1, &["--enable-v2"]);
        let member = &mut restored.members[0];
        assert!(run_to_exit(restore_command(member, &file)).status.success());
        member.start();
        member.wait_until_ready(1);
        assert_eq!(get(&restored, "a"), status);
    }
}

#[test]
fn v2_keys_share_the_quota_with_v3_keys() {
    let cluster = GatehouseCluster::start(1, &["--enable-v2", "--quota-backend-bytes=200000"]);
    let (address, value) = (cluster.members[0].address(), "x".repeat(90_000));
    let send = |line: &str, body: &str| http_request(&address, line, &[FORM], body).status;
    let put = |key: &str| send(&format!("PUT /v2/keys/{key}"), &format!("value={value}"));
    assert_eq!(["a", "b", "c"].map(put), [201, 201, 500]);
    let creating_refresh = format!("PUT /v2/keys/{}", "n".repeat(20_000));
    assert_eq!(
        send(&creating_refresh, "refresh=true&ttl=600&prevExist=false"),
        500
    );
    let refused = block_on(async { GrpcTestClient::anonymous(&address).set("foo", &value).await });
    assert!(refused.unwrap_err().message().contains("space exceeded"));
    assert_eq!(send("PUT /v2/keys/a", "refresh=true&ttl=600"), 200);
    assert_eq!(send("DELETE /v2/keys/b", ""), 200);
    assert_eq!(put("c"), 201);
}

#[test]
fn full_quota_stops_only_the_v2_changes_that_add_data() {
    for mode in ["--v2-auth=apply", "--v2-auth=receiver"] {
        let flags = [
            "--enable-v2",
            "--quota-backend-bytes=200000",
            "--bcrypt-cost=4",
            mode,
        ];
        let mut cluster = GatehouseCluster::start(1, &flags);
        let address = cluster.addresses();
        let put = |path: &str, body: &str| {
            http_request(&address, &format!("PUT /v2/{path}"), &[FORM], body).status
        };
        let role = |name: &str, field: &str, pattern: &str| {
            let body = json!({ "role": name, field: { "kv": { "read": [pattern] } } });
            put(&format!("auth/roles/{name}"), &body.to_string())
        };
        let user = |name: &str, password: &str| {
            let body = json!({ "user": name, "password": password });
            put(&format!("auth/users/{name}"), &body.to_string())
        };
        assert_eq!([put("keys/lock", "value=n1"), user("u", "1")], [201; 2]);
        let large = "x".repeat(90_000);
        let created = ["a", "b", "c"].map(|name| role(name, "permissions", &large));
        assert_eq!(created, [201, 201, 500], "{mode}");

        let member = &mut cluster.members[0];
        member.kill();
        member.flags.push("--quota-backend-bytes=100000".to_owned());
        member.start();
        member.wait_until_ready(2);
        let adding = [
            put("keys/lock", "value=longer"),
            user("v", "1"),
            role("a", "grant", "/k"),
        ];
        assert_eq!(adding, [500; 3], "{mode}");
        let keeping = [
            put("keys/lock?prevValue=n1", "value=n2&ttl=300"),
            user("u", "2"),
            role("a", "revoke", &large),
        ];
        assert_eq!(keeping, [200; 3], "{mode}");
        assert_eq!(user("v", "1"), 201);
    }
}
