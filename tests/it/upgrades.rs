//! Tests of rolling upgrades and mixed-version clusters. `--emulated-version` makes a member behave like an earlier
//! release.

use crate::etcdctl::Etcdctl;
use crate::harness::{Cluster, eventually};
use crate::http::ask::ask;

const OLD: &str = "--emulated-version=0.1";

/// Returns the member's own Gatehouse version and its cluster version, as reported by `/version`.
fn versions(address: &str) -> [String; 2] {
    let versions = ask(address, "GET /version", &[], "").json();
    // Clients parse etcd's version fields as three numbers, so these must not depend on the Gatehouse version.
    for name in ["etcdserver", "etcdcluster"] {
        assert_eq!(versions[name], "3.6.0");
    }
    ["gatehouseserver", "gatehousecluster"].map(|name| versions[name].as_str().unwrap().to_owned())
}

#[test]
fn what_is_new_works_once_the_last_member_is_upgraded() {
    let mut cluster = Cluster::start(3, &[OLD, "--enable-v2", "--bcrypt-cost=4"]);
    let all = Etcdctl::anonymous(&cluster.addresses());
    let put = |address: &str| ask(address, "PUT /v2/keys/a?value=1", &[], "");
    for at in 0..3 {
        let address = cluster.members[at].address();
        assert_eq!(versions(&address), ["0.1.0", "0.1.0"]);
        all.run(&format!("put k {at}")).says("OK\n");
        let early = put(&address);
        assert_eq!(early.status, 500, "{early:?}");
        assert!(early.body.contains("etcdserver: not capable"), "{early:?}");
        let member = &mut cluster.members[at];
        assert!(member.terminate().success());
        member.flags.retain(|flag| flag != OLD);
        member.start();
        member.serves(2);
    }
    for member in &cluster.members {
        eventually("the new version at every member", || {
            (versions(&member.address()) == ["0.4.0", "0.4.0"]).then_some(())
        });
        let status = put(&member.address()).status;
        assert!([200, 201].contains(&status), "{status}");
    }
    all.run("get k --print-value-only").says("2\n");
}

#[test]
fn an_older_member_neither_starts_nor_joins() {
    let mut cluster = Cluster::prepare(2, &["--bcrypt-cost=4"]);
    let (first, second) = cluster.members.split_at_mut(1);
    let (first, second) = (&mut first[0], &mut second[0]);
    let mut list = format!("{}={}", first.name(), first.peer_url());
    first.belongs_to("new", &list);
    first.start();
    first.serves(1);
    assert_eq!(versions(&first.address()), ["0.4.0", "0.4.0"]);

    let (name, url) = (second.name().to_owned(), second.peer_url());
    let added = Etcdctl::anonymous(&first.address())
        .run(&format!("member add {name} --peer-urls={url} --learner"));
    assert_eq!(added.code, 0, "{added:?}");
    list += &format!(",{name}={url}");
    second.belongs_to("existing", &list);
    second.flags.push(OLD.to_owned());
    second.start();
    assert!(!second.ends().success());
    let said = second.log();
    let reason = "the member has version 0.1.0, and the cluster has version 0.4.0";
    assert!(said.contains(reason), "{said}");

    first.kill();
    first.flags.push(OLD.to_owned());
    first.start();
    assert!(!first.ends().success());
    let said = first.log();
    let reason = "this member has version 0.1.0, and its cluster has version 0.4.0";
    assert!(said.contains(reason), "{said}");
}

#[test]
fn no_member_stands_for_a_version_that_it_does_not_know() {
    for version in ["0.0", "9.9", "new"] {
        let mut command = crate::harness::gatehouse();
        command.arg(format!("--emulated-version={version}"));
        let output = crate::harness::run_to_end(command);
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(said.contains("0.1"), "{said}");
    }
}
