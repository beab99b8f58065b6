//! Tests of rolling upgrades and mixed-version clusters. `--emulated-version` makes a member behave like an earlier
//! release.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, eventually};
use crate::replication::cluster::assert_members_agree;
use crate::transport::http::client::http_request;
use std::process::Command;

const OLD_VERSION_FLAG: &str = "--emulated-version=0.1";

/// Returns the member's own Gatehouse version and its cluster version, as reported by `/version`.
fn versions(address: &str) -> [String; 2] {
    let versions = http_request(address, "GET /version", &[], "").json();
    // Clients parse etcd's version fields as three numbers, so these must not depend on the Gatehouse version.
    for name in ["etcdserver", "etcdcluster"] {
        assert_eq!(versions[name], "3.6.0");
    }
    assert_eq!(versions["gatehouserelease"], env!("CARGO_PKG_VERSION"));
    ["gatehouseserver", "gatehousecluster"].map(|name| versions[name].as_str().unwrap().to_owned())
}

#[test]
fn new_feature_becomes_available_after_last_member_is_upgraded() {
    let mut cluster =
        GatehouseCluster::start(3, &[OLD_VERSION_FLAG, "--enable-v2", "--bcrypt-cost=4"]);
    let all = EtcdctlRunner::anonymous(&cluster.addresses());
    let put = |address: &str| http_request(address, "PUT /v2/keys/a?value=1", &[], "");
    for (at, member) in cluster.members.iter_mut().enumerate() {
        let address = member.address();
        assert_eq!(versions(&address), ["0.1.0", "0.1.0"]);
        all.run(&format!("put k {at}")).assert_stdout("OK\n");
        let early = put(&address);
        assert_eq!(early.status, 500, "{early:?}");
        assert!(early.body.contains("etcdserver: not capable"), "{early:?}");
        assert!(member.terminate().success());
        member.flags.retain(|flag| flag != OLD_VERSION_FLAG);
        member.start();
        member.wait_until_ready(2);
    }
    for member in &cluster.members {
        eventually("the new version at every member", || {
            (versions(&member.address()) == ["0.10.0", "0.10.0"]).then_some(())
        });
        let status = put(&member.address()).status;
        assert!([200, 201].contains(&status), "{status}");
    }
    all.run("get k --print-value-only").assert_stdout("2\n");
}

/// The nightly job `upgrades` names an earlier executable in `GATEHOUSE_EARLIER`. Otherwise this is a rolling restart.
#[test]
fn members_agree_and_keep_their_data_during_a_rolling_upgrade() {
    let mut cluster = GatehouseCluster::prepare(3, &["--bcrypt-cost=4"]);
    for member in &mut cluster.members {
        let current = member.command();
        let earlier = std::env::var_os("GATEHOUSE_EARLIER");
        let mut command = Command::new(earlier.as_deref().unwrap_or(current.get_program()));
        command.args(current.get_args());
        member.start_with(command);
    }
    for member in &mut cluster.members {
        member.wait_until_ready(1);
    }
    let addresses = Vec::from_iter(cluster.members.iter().map(|member| member.address()));
    let (root, alice) = set_up_auth(&addresses[0]);
    let token = block_on(async {
        let client = GrpcTestClient::anonymous(&addresses[0]);
        client.login("root", "rootpw").await.unwrap()
    });
    for (upgraded, member) in cluster.members.iter_mut().enumerate() {
        assert!(member.terminate().success());
        member.start();
        member.wait_until_ready(2);
        for (at, address) in addresses.iter().enumerate() {
            let txn = format!("\nget foo fop\nput foo{upgraded}{at} v\nget foo fop\n\n\n");
            (root.with_endpoints(address))
                .run_with_input("txn", &txn)
                .assert_contains("SUCCESS");
            (alice.with_endpoints(address))
                .run("put foo v")
                .assert_error(1, "etcdserver: permission denied");
        }
        block_on(async {
            let client = |address: &String| GrpcTestClient::anonymous(address);
            let clients = addresses.iter().map(client);
            let clients = Vec::from_iter(clients.map(|it| it.with_token("token", &token)));
            assert_members_agree(&clients).await;
        });
    }
    alice
        .run("get foo fop --print-value-only")
        .assert_stdout(&"v\n".repeat(9));
}

#[test]
fn member_older_than_cluster_version_can_neither_join_nor_restart() {
    let mut cluster = GatehouseCluster::prepare(2, &["--bcrypt-cost=4"]);
    let (first, second) = cluster.members.split_at_mut(1);
    let (first, second) = (&mut first[0], &mut second[0]);
    let mut list = format!("{}={}", first.name(), first.peer_url());
    first.set_initial_cluster("new", &list);
    first.start();
    first.wait_until_ready(1);
    assert_eq!(versions(&first.address()), ["0.10.0", "0.10.0"]);

    let (name, url) = (second.name().to_owned(), second.peer_url());
    let added = EtcdctlRunner::anonymous(&first.address())
        .run(&format!("member add {name} --peer-urls={url} --learner"));
    assert_eq!(added.code, 0, "{added:?}");
    list += &format!(",{name}={url}");
    second.set_initial_cluster("existing", &list);
    second.flags.push(OLD_VERSION_FLAG.to_owned());
    second.start();
    assert!(!second.wait_for_exit().success());
    let log = second.log();
    let reason = "the member has version 0.1.0, and the cluster has version 0.10.0";
    assert!(log.contains(reason), "{log}");

    first.kill();
    first.flags.push(OLD_VERSION_FLAG.to_owned());
    first.start();
    assert!(!first.wait_for_exit().success());
    let log = first.log();
    let reason = "this member has version 0.1.0, and its cluster has version 0.10.0";
    assert!(log.contains(reason), "{log}");
}

#[test]
fn emulated_version_flag_rejects_an_unknown_version() {
    for version in ["0.0", "0.7", "0.9", "9.9", "new"] {
        let mut command = crate::harness::gatehouse();
        command.arg(format!("--emulated-version={version}"));
        let output = crate::harness::run_to_exit(command);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains("0.1"), "{stderr}");
    }
}
