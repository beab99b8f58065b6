//! Tests of command-line validation, startup errors and exit codes.

use crate::harness::{GatehouseCluster, eventually, gatehouse, run_to_exit};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Output;

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

#[track_caller]
fn assert_stderr_contains(output: &Output, expected: &str) {
    let text = stderr(output);
    assert!(text.contains(expected), "{text}");
}

#[test]
fn invalid_flag_causes_exit_code_2_with_a_specific_error_message() {
    for (flags, expected) in [
        (
            &["--initial-cluster-state=old"][..],
            "invalid value 'old' for '--initial-cluster-state",
        ),
        (
            &["--election-timeout", "100"],
            "invalid value '100' for '--election-timeout': must be at least five times --heartbeat-interval, which is 100 ms",
        ),
        (
            &["--listen-peer-urls=tcp://localhost:1"],
            "invalid value 'tcp://localhost:1' for '--listen-peer-urls <URLS>': must start with http://",
        ),
        (
            &["--auto-compaction-retention=5x"],
            "invalid value '5x' for '--auto-compaction-retention': must be a duration such as 1h30m, 1.5h or 300ms",
        ),
        (
            &["--auto-compaction-mode=hourly"],
            "invalid value 'hourly' for '--auto-compaction-mode",
        ),
        (
            &["--discovery=x"],
            "error: '--discovery' is not supported: list the members in --initial-cluster\n",
        ),
        (
            &["--log-outputs=/nowhere/etcd.log"],
            "error: cannot write the log to /nowhere/etcd.log: No such file",
        ),
    ] {
        let mut command = gatehouse();
        command.args(flags);
        let output = run_to_exit(command);
        assert_eq!(output.status.code(), Some(2), "{flags:?}");
        assert!(
            stderr(&output).contains(expected),
            "{flags:?}: {}",
            stderr(&output)
        );
        assert!(output.stdout.is_empty(), "{flags:?}");
    }
}

#[test]
fn environment_variables_set_flags_missing_from_the_command_line() {
    let mut command = gatehouse();
    command.env("ETCD_BCRYPT_COST", "99");
    let output = run_to_exit(command);
    assert_eq!(output.status.code(), Some(2));
    assert_stderr_contains(&output, "invalid value '99' for '--bcrypt-cost");

    let mut command = gatehouse();
    command
        .env("ETCD_AUTO_COMPACTION_MODE", "revision")
        .env("ETCD_AUTO_COMPACTION_RETENTION", "1h");
    let output = run_to_exit(command);
    assert_eq!(output.status.code(), Some(2));
    assert_stderr_contains(
        &output,
        "invalid value '1h' for '--auto-compaction-retention'",
    );

    let mut command = gatehouse();
    command
        .env("ETCD_BCRYPT_COST", "99")
        .args(["--bcrypt-cost=4", "--election-timeout=100"]);
    let output = run_to_exit(command);
    assert_stderr_contains(&output, "--election-timeout");
}

#[test]
fn error_for_a_port_already_in_use_includes_the_address() {
    let cluster = GatehouseCluster::prepare(1, &[]);
    let member = &cluster.members[0];
    let port: u16 = member
        .address()
        .rsplit_once(':')
        .unwrap()
        .1
        .parse()
        .unwrap();
    let _taken = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    let output = run_to_exit(member.command());
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    assert_stderr_contains(&output, &member.address());
    assert_stderr_contains(&output, "in use");
}

#[test]
fn data_directory_is_locked_and_accessible_only_to_its_owner() {
    let cluster = GatehouseCluster::start(1, &[]);
    let member = &cluster.members[0];
    let mode = std::fs::metadata(&member.data_dir)
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o700);

    // The second member has its own ports, so only the shared data directory can make it fail.
    let mut other = GatehouseCluster::prepare(1, &[]);
    other.members[0].data_dir = member.data_dir.clone();
    let output = run_to_exit(other.members[0].command());
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    assert_stderr_contains(&output, "another process");
}

#[test]
fn member_exits_with_code_0_on_sigterm() {
    let mut cluster = GatehouseCluster::start(1, &[]);
    let status = cluster.members[0].terminate();
    assert_eq!(status.code(), Some(0), "{}", cluster.members[0].log());
}

#[test]
fn member_that_waits_for_its_peers_exits_with_code_0_on_sigterm() {
    for state in ["new", "existing"] {
        let mut cluster = GatehouseCluster::prepare(2, &[]);
        let entries = cluster.members.iter();
        let entries = entries.map(|member| format!("{}={}", member.name(), member.peer_url()));
        let list = Vec::from_iter(entries).join(",");
        let member = &mut cluster.members[0];
        member.set_initial_cluster(state, &list);
        member.start();
        eventually("the member listens", || {
            TcpStream::connect(member.address()).ok()
        });
        assert_eq!(member.terminate().code(), Some(0), "{}", member.log());
    }
}

#[test]
fn empty_environment_variable_is_ignored() {
    let cluster = GatehouseCluster::prepare(1, &["--election-timeout=100"]);
    let mut command = cluster.members[0].command();
    for name in [
        "AUTO_TLS",
        "CLIENT_CERT_AUTH",
        "TRUSTED_CA_FILE",
        "AUTH_TOKEN",
        "NAME",
    ] {
        command.env(format!("ETCD_{name}"), "");
    }
    let output = run_to_exit(command);
    // The error is about the invalid flag, not about an empty variable.
    assert_stderr_contains(&output, "--election-timeout");
}

#[test]
fn member_refuses_to_start_on_an_incomplete_data_directory_of_etcd() {
    let cluster = GatehouseCluster::prepare(1, &[]);
    let member = &cluster.members[0];
    std::fs::create_dir_all(member.data_dir.join("member/snap")).unwrap();
    let output = run_to_exit(member.command());
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    assert_stderr_contains(&output, "the data of an etcd member");
    assert!(!member.data_dir.join("member.redb").exists());
}

#[test]
fn tls_flags_that_have_no_effect_are_reported_in_the_log() {
    let mut cluster = GatehouseCluster::start(1, &["--cert-file=none.crt", "--peer-auto-tls"]);
    cluster.members[0].terminate();
    let log = cluster.members[0].log();
    for flag in ["--cert-file has no effect", "--peer-auto-tls has no effect"] {
        assert!(log.contains(flag), "{log}");
    }
}
