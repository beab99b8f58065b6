//! Tests of users, roles, logins and permission errors through `etcdctl`.

use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::GatehouseCluster;

const DENIED: &str = "etcdserver: permission denied";
const WRONG_PASSWORD: &str = "etcdserver: authentication failed, invalid user ID or password";

fn cluster() -> GatehouseCluster {
    // Use the lowest bcrypt cost, because these tests check responses, not timing.
    GatehouseCluster::start(1, &["--bcrypt-cost=4"])
}

#[test]
fn user_can_do_only_what_its_roles_allow() {
    let cluster = cluster();
    let (root, alice) = set_up_auth(&cluster.addresses());
    root.run("put foo bar").assert_stdout("OK\n");
    root.run("put other secret").assert_stdout("OK\n");
    root.run("get foo").assert_stdout("foo\nbar\n");
    alice.run("get foo").assert_stdout("foo\nbar\n");
    alice.run("get foo fop").assert_stdout("foo\nbar\n");
    alice.run("get fop").assert_error(1, DENIED);
    alice.run("get foo foz").assert_error(1, DENIED);
    alice.run("get other").assert_error(1, DENIED);
    alice.run("put foo changed").assert_error(1, DENIED);
    alice.run("del foo").assert_error(1, DENIED);
    alice.run("user list").assert_error(1, DENIED);
    alice.run("role add mine").assert_error(1, DENIED);
    alice.run("auth disable").assert_error(1, DENIED);
    root.run("get foo").assert_stdout("foo\nbar\n");
    root.run("del foo").assert_stdout("1\n");
    alice.run("get foo").assert_stdout("");
}

#[test]
fn anonymous_caller_is_rejected_when_auth_is_enabled() {
    let cluster = cluster();
    set_up_auth(&cluster.addresses());
    let anonymous = EtcdctlRunner::anonymous(&cluster.addresses());
    for line in [
        "get foo",
        "put foo bar",
        "del foo",
        "user list",
        "user add eve:eve",
        "role list",
        "auth disable",
    ] {
        anonymous
            .run(line)
            .assert_error(1, "etcdserver: user name is empty");
    }
}

#[test]
fn wrong_password_and_unknown_user_return_same_error() {
    let cluster = cluster();
    set_up_auth(&cluster.addresses());
    for user in ["alice:wrong", "alice:rootpw", "nobody:alicepw"] {
        EtcdctlRunner::user(&cluster.addresses(), user)
            .run("get foo")
            .assert_error(2, WRONG_PASSWORD);
    }
}

#[test]
fn revoking_a_role_takes_effect_on_the_next_request() {
    let cluster = cluster();
    let (root, alice) = set_up_auth(&cluster.addresses());
    alice.run("get foo").assert_stdout("");
    root.run("user revoke-role alice reader")
        .assert_stdout("Role reader is revoked from user alice\n");
    alice.run("get foo").assert_error(1, DENIED);
    root.run("user revoke-role alice reader")
        .assert_error(1, "etcdserver: role is not granted to the user");
}

#[test]
fn granting_or_revoking_a_permission_takes_effect_on_the_next_request() {
    let cluster = cluster();
    let (root, alice) = set_up_auth(&cluster.addresses());
    for (grant, read) in [("other", "get other"), ("--from-key x", "get --from-key x")] {
        alice.run(read).assert_error(1, DENIED);
        let granted = root.run(&format!("role grant-permission reader read {grant}"));
        granted.assert_stdout("Role reader updated\n");
        alice.run(read).assert_stdout("");
        alice.run("get w").assert_error(1, DENIED);
        let revoked = root.run(&format!("role revoke-permission reader {grant}"));
        assert_eq!(revoked.code, 0, "{revoked:?}");
        alice.run(read).assert_error(1, DENIED);
        alice.run("get foo").assert_stdout("");
    }
}

#[test]
fn password_change_invalidates_old_password() {
    let cluster = cluster();
    let (root, alice) = set_up_auth(&cluster.addresses());
    root.run_with_input("user passwd alice --interactive=false", "newpw\n")
        .assert_stdout("Password updated\n");
    alice.run("get foo").assert_error(2, WRONG_PASSWORD);
    EtcdctlRunner::user(&cluster.addresses(), "alice:newpw")
        .run("get foo")
        .assert_stdout("");
}

#[test]
fn etcdctl_resumes_a_watch_only_if_it_can_log_in_again() {
    let cluster = cluster();
    let (root, alice) = set_up_auth(&cluster.addresses());
    let put = |value: &str| root.run(&format!("put foo {value}")).assert_stdout("OK\n");
    let set_password = |password: &str| {
        root.run_with_input("user passwd alice --interactive=false", password)
            .assert_stdout("Password updated\n");
    };
    put("before");
    let mut watch = alice.run_in_background("watch foo --rev=1");
    watch.assert_next_output("PUT\nfoo\nbefore\n");
    set_password("alicepw\n");
    put("same");
    watch.assert_next_output("PUT\nfoo\nsame\n");
    root.run("auth disable").assert_contains("Disabled");
    root.run("auth enable").assert_contains("Enabled");
    put("enabled");
    watch.assert_next_output("PUT\nfoo\nenabled\n");
    set_password("newpw\n");
    put("secret");
    assert_eq!(watch.wait_for_exit().stdout, "");
}

#[test]
fn user_and_role_commands_print_same_output_as_etcd() {
    let cluster = cluster();
    let (root, alice) = set_up_auth(&cluster.addresses());
    root.run("user list").assert_stdout("alice\nroot\n");
    root.run("role list").assert_stdout("reader\n");
    root.run("user get alice")
        .assert_stdout("User: alice\nRoles: reader\n");
    alice
        .run("user get alice")
        .assert_stdout("User: alice\nRoles: reader\n");
    alice.run("user get root").assert_error(1, DENIED);
    alice
        .run("role get reader")
        .assert_stdout("Role reader\nKV Read:\n\t[foo, fop) (prefix foo)\nKV Write:\n");
    root.run("role revoke-permission reader foo")
        .assert_error(1, "etcdserver: permission is not granted to the role");
    root.run("role revoke-permission reader foo fop")
        .assert_stdout("Permission of range [foo, fop) is revoked from role reader\n");
    root.run("role delete reader")
        .assert_stdout("Role reader deleted\n");
    root.run("user get alice")
        .assert_stdout("User: alice\nRoles:\n");
    root.run("user delete alice")
        .assert_stdout("User alice deleted\n");
    root.run("user delete root")
        .assert_error(1, "etcdserver: invalid auth management");
    root.run("user delete alice")
        .assert_error(1, "etcdserver: user name not found");
    root.run("user add root:again")
        .assert_error(1, "etcdserver: user name already exists");
    root.run("auth disable")
        .assert_stdout("Authentication Disabled\n");
    EtcdctlRunner::anonymous(&cluster.addresses())
        .run("user list")
        .assert_stdout("root\n");
}

#[test]
fn auth_enable_requires_root_user() {
    let cluster = cluster();
    let anonymous = EtcdctlRunner::anonymous(&cluster.addresses());
    anonymous
        .run("auth enable")
        .assert_error(1, "etcdserver: root user does not exist");
    EtcdctlRunner::user(&cluster.addresses(), "root:rootpw")
        .run("put a b")
        .assert_stdout("OK\n");
    anonymous
        .run("user add root:rootpw")
        .assert_stdout("User root created\n");
    // `etcdctl` creates and grants the missing role `root` itself.
    anonymous
        .run("auth enable")
        .assert_stdout("Authentication Enabled\n");
    EtcdctlRunner::user(&cluster.addresses(), "root:rootpw")
        .run("role list")
        .assert_stdout("root\n");
}

#[test]
fn txn_requires_permissions_for_compares_and_both_branches() {
    let cluster = cluster();
    let (root, alice) = set_up_auth(&cluster.addresses());
    root.run("put foo bar").assert_stdout("OK\n");
    let harmless = "value(\"foo\") = \"bar\"\n\nget foo\n\nget foo\n\n";
    alice
        .run_with_input("txn", harmless)
        .assert_stdout("SUCCESS\n\nfoo\nbar\n");
    let hidden_put = "value(\"foo\") = \"bar\"\n\nget foo\n\nput foo changed\n\n";
    alice
        .run_with_input("txn", hidden_put)
        .assert_error(1, DENIED);
    let foreign_compare = "value(\"other\") = \"bar\"\n\nget foo\n\n\n";
    alice
        .run_with_input("txn", foreign_compare)
        .assert_error(1, DENIED);
    root.run_with_input("txn", hidden_put)
        .assert_stdout("SUCCESS\n\nfoo\nbar\n");
    let swap = "mod(\"foo\") > \"0\"\n\nput foo swapped\nput new value\n\nget foo\n\n";
    root.run_with_input("txn", swap)
        .assert_stdout("SUCCESS\n\nOK\n\nOK\n");
    root.run("get foo").assert_stdout("foo\nswapped\n");
}

#[test]
fn auth_data_and_keys_survive_restart() {
    let mut cluster = cluster();
    let (root, alice) = set_up_auth(&cluster.addresses());
    root.run("put foo bar").assert_stdout("OK\n");
    for starts in [2, 3] {
        cluster.members[0].kill();
        cluster.members[0].start();
        cluster.members[0].wait_until_ready(starts);
        alice.run("get foo").assert_stdout("foo\nbar\n");
        alice.run("put foo changed").assert_error(1, DENIED);
    }
    drop(root);
}

#[test]
fn only_administrator_can_compact_and_compaction_survives_restart() {
    let mut cluster = cluster();
    let (root, alice) = set_up_auth(&cluster.addresses());
    for value in ["1", "2", "3"] {
        root.run(&format!("put foo {value}")).assert_stdout("OK\n");
    }
    alice.run("compaction 3").assert_error(1, DENIED);
    EtcdctlRunner::anonymous(&cluster.addresses())
        .run("compaction 3")
        .assert_error(1, "etcdserver: user name is empty");
    root.run("compaction 9").assert_error(
        1,
        "etcdserver: mvcc: required revision is a future revision",
    );
    root.run("get foo --rev=2").assert_stdout("foo\n1\n");
    root.run("compaction 3")
        .assert_stdout("compacted revision 3\n");
    let compacted = "etcdserver: mvcc: required revision has been compacted";
    for starts in 2..=3 {
        root.run("get foo --rev=2").assert_error(1, compacted);
        root.run("compaction 3").assert_error(1, compacted);
        root.run("get foo --rev=3").assert_stdout("foo\n2\n");
        alice.run("get foo").assert_stdout("foo\n3\n");
        cluster.members[0].kill();
        cluster.members[0].start();
        cluster.members[0].wait_until_ready(starts);
    }
}
