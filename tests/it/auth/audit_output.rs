//! Tests of the audit log on full disks, pipes and standard output, and of the size of its records.

use crate::auth::audit::{hang_up, log_path, matching, only, parse, prepare, start, stop_and_read};
use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, GatehouseMember, eventually, gatehouse, run_to_exit};
use crate::transport::http::http_request;
use futures_util::future::try_join_all;
use gatehouse::pb::etcdserverpb as pb;
use serde_json::{Value, json};
use std::fs;
use std::io::{self, BufRead as _, BufReader};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

fn metric(member: &GatehouseMember, name: &str) -> u64 {
    let text = http_request(&member.address(), "GET /metrics", &[], "").body;
    let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
    text.lines().find_map(value).unwrap()
}

/// Returns a transaction that reads `ops` ranges. Each byte of their keys is escaped to five bytes in an audit record.
fn wide_txn(key_bytes: usize, ops: usize) -> pb::TxnRequest {
    let range = pb::RangeRequest {
        key: vec![1; key_bytes].into(),
        range_end: vec![2; key_bytes].into(),
        ..Default::default()
    };
    let request = Some(pb::request_op::Request::RequestRange(range));
    pb::TxnRequest {
        success: vec![pb::RequestOp { request }; ops],
        ..Default::default()
    }
}

/// Sends transactions with large records until the member drops a record. Returns the number of transactions sent.
fn overflow_queue(member: &GatehouseMember) -> u64 {
    const BATCH: u64 = 100;
    let mut sent = 0;
    while metric(member, "gatehouse_audit_records_dropped_total") == 0 {
        block_on(async {
            let client = GrpcTestClient::anonymous(&member.address());
            for _ in 0..BATCH {
                client.txn(wide_txn(500, 3)).await.unwrap();
            }
        });
        sent += BATCH;
        assert!(sent < 2_000, "the queue is not bounded");
    }
    sent
}

/// Asserts that the audit log `records` accounts for every transaction that the test sent. `sent` is the number of
/// those transactions. The log must count the dropped records, and must hold the others. It must
/// also record the creation of the role `r`.
fn assert_all_recorded_or_counted(records: &[Value], sent: u64) {
    let written = matching(records, &json!({"call": "Txn"})).len() as u64;
    let dropped = matching(records, &json!({"event": "dropped"})).into_iter();
    let dropped: u64 = dropped
        .map(|record| record["count"].as_u64().unwrap())
        .sum();
    assert!(dropped > 0);
    assert_eq!(written + dropped, sent);
    only(records, &json!({"event": "change", "target_role": "r"}));
}

#[test]
fn member_keeps_serving_when_the_audit_log_disk_is_full() {
    let cluster = prepare(1, "reads");
    let path = log_path(&cluster.members[0]);
    std::os::unix::fs::symlink("/dev/full", &path).unwrap();
    let mut cluster = start(cluster);
    let member = &mut cluster.members[0];
    let sent = overflow_queue(member);
    let client = EtcdctlRunner::anonymous(&member.address());
    assert_eq!(client.run("role add r").code, 0);
    // A defragmentation syncs the store.
    assert_eq!(client.run("--command-timeout=60s defrag").code, 0);
    assert!(member.log().contains("No space left on device"));
    assert!(member.log().contains("are lost if the member stops now"));
    assert!(metric(member, "gatehouse_audit_errors_total") > 0);
    fs::remove_file(&path).unwrap();
    hang_up(member);
    eventually("the queue to be written", || {
        (metric(member, "gatehouse_audit_records_pending") == 0).then_some(())
    });
    assert_all_recorded_or_counted(&parse(&stop_and_read(member)), sent);
}

/// Starts a member whose audit log is a named pipe without a reader, which imitates a disk that hangs.
fn start_with_stalled_log() -> GatehouseCluster {
    let cluster = prepare(1, "reads");
    let made = Command::new("mkfifo")
        .arg(log_path(&cluster.members[0]))
        .status();
    assert!(made.unwrap().success());
    start(cluster)
}

#[test]
fn stalled_audit_log_disk_does_not_delay_client_calls() {
    let cluster = start_with_stalled_log();
    let member = &cluster.members[0];
    let sent = overflow_queue(member);
    assert_eq!(
        EtcdctlRunner::anonymous(&member.address())
            .run("role add r")
            .code,
        0
    );
    // Reopening the same pipe must not damage the line that is partly written.
    hang_up(member);
    eventually("the reopening", || {
        member
            .log()
            .contains("reopened the audit log")
            .then_some(())
    });
    let mut records = Vec::new();
    for line in BufReader::new(fs::File::open(log_path(member)).unwrap()).lines() {
        records.extend(parse(&line.unwrap()));
        if records[records.len() - 1]["event"] == "change" {
            break;
        }
    }
    assert_all_recorded_or_counted(&records, sent);
}

#[test]
fn stalled_audit_log_disk_does_not_prevent_a_shutdown() {
    let mut cluster = start_with_stalled_log();
    let member = &mut cluster.members[0];
    overflow_queue(member);
    assert!(member.terminate().success());
    assert!(member.log().contains("its last records are lost"));
}

#[test]
fn member_does_not_start_if_it_cannot_open_its_audit_log() {
    let first = start(prepare(1, "auth"));
    let in_use = log_path(&first.members[0]);
    let missing = first.directory().join("missing/audit.log");
    for (path, cause) in [
        (in_use, "in use by another process"),
        (missing, "No such file or directory"),
    ] {
        let cluster = GatehouseCluster::prepare(1, &[&format!("--audit-log={}", path.display())]);
        let output = run_to_exit(cluster.members[0].command());
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(
            stderr.contains(&format!(
                "cannot open the audit log {}: {cause}",
                path.display()
            )),
            "{stderr}"
        );
    }
    let mut command = gatehouse();
    command
        .current_dir(first.directory())
        .arg("--audit-level=reads");
    let output = run_to_exit(command);
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("nothing is recorded without --audit-log")
    );
}

#[test]
fn records_that_nobody_reads_from_a_pipe_are_reported_as_lost() {
    let mut cluster = start_with_stalled_log();
    let member = &mut cluster.members[0];
    let client = EtcdctlRunner::anonymous(&member.address());
    assert_eq!(client.run("role add r").code, 0);
    eventually("the warning", || {
        member
            .log()
            .contains("the pipe is not being read")
            .then_some(())
    });
    assert!(member.terminate().success());
    let log = member.log();
    assert!(log.contains("are lost if the member stops now"), "{log}");
}

/// Waits for an error of the audit log, replaces it by a new file, and waits until the queue has been written there.
fn replace_failing_log(member: &GatehouseMember) {
    eventually("the error", || {
        (metric(member, "gatehouse_audit_errors_total") > 0).then_some(())
    });
    fs::remove_file(log_path(member)).unwrap();
    hang_up(member);
    eventually("the queue to be written", || {
        (metric(member, "gatehouse_audit_records_pending") == 0).then_some(())
    });
}

#[test]
fn unread_records_of_a_pipe_go_to_the_file_that_replaces_it() {
    let mut cluster = start_with_stalled_log();
    let member = &mut cluster.members[0];
    assert_eq!(
        EtcdctlRunner::anonymous(&member.address())
            .run("role add r")
            .code,
        0
    );
    replace_failing_log(member);
    only(
        &parse(&stop_and_read(member)),
        &json!({"event": "change", "target_role": "r"}),
    );
}

#[test]
fn full_pipe_is_reported_and_can_be_replaced() {
    let mut cluster = start_with_stalled_log();
    let member = &mut cluster.members[0];
    // These records overflow the pipe before the first sync.
    let client = GrpcTestClient::anonymous(&member.address());
    let txns = (0..20).map(|_| client.txn(wide_txn(500, 3)));
    block_on(try_join_all(txns)).unwrap();
    replace_failing_log(member);
    let records = parse(&stop_and_read(member));
    assert_eq!(matching(&records, &json!({"call": "Txn"})).len(), 20);
}

#[test]
fn audit_log_can_be_standard_output_of_any_kind() {
    for (path, kind) in [
        ("-", "socket"),
        ("/dev/stdout", "socket"),
        ("-", "pipe"),
        ("-", "file"),
    ] {
        let mut cluster = GatehouseCluster::prepare(1, &[&format!("--audit-log={path}")]);
        let (directory, file) = (
            cluster.directory().to_owned(),
            cluster.directory().join("output"),
        );
        let (reader, writer): (OwnedFd, OwnedFd) = match kind {
            "socket" => UnixStream::pair()
                .map(|(a, b)| (a.into(), b.into()))
                .unwrap(),
            "pipe" => io::pipe().map(|(a, b)| (a.into(), b.into())).unwrap(),
            _ => {
                fs::write(&file, "{}\n").unwrap();
                let writer = fs::File::options().append(true).open(&file).unwrap();
                (fs::File::open("/dev/null").unwrap().into(), writer.into())
            }
        };
        let output = std::thread::spawn(|| io::read_to_string(fs::File::from(reader)).unwrap());
        let member = &mut cluster.members[0];
        let mut command = member.command();
        command.current_dir(&directory);
        member.start_with_output(command, writer.into());
        member.wait_until_ready(1);
        hang_up(member);
        assert_eq!(
            EtcdctlRunner::anonymous(&member.address())
                .run("role add r")
                .code,
            0
        );
        assert!(member.terminate().success());
        let text = output.join().unwrap() + &fs::read_to_string(&file).unwrap_or_default();
        only(
            &parse(&text),
            &json!({"event": "change", "target_role": "r"}),
        );
        assert!(!member.log().contains("cannot"), "{kind}: {}", member.log());
        assert!(!directory.join("-").exists());
    }
}

#[test]
fn large_anonymous_requests_do_not_fill_the_queue() {
    let mut cluster = start(prepare(1, "auth"));
    let member = &mut cluster.members[0];
    set_up_auth(&member.address());
    let sizes = [1, 5, 40, 200, 1_024, 5_000];
    let shapes: Vec<(usize, usize)> = sizes
        .iter()
        .flat_map(|size| [1, 7, 128].map(|ops| (*size, ops)))
        .collect();
    for (key_bytes, ops) in &shapes {
        let client = async || {
            GrpcTestClient::anonymous(&member.address())
                .txn(wide_txn(*key_bytes, *ops))
                .await
        };
        block_on(client()).unwrap_err();
    }
    let text = stop_and_read(member);
    assert!(text.lines().all(|line| line.len() < 32 << 10));
    let records = parse(&text);
    let denied = matching(&records, &json!({"call": "Txn", "decision": "denied"}));
    let keys = |record: &Value| {
        record["keys"].as_array().unwrap().len() as u64
            + record["keys_omitted"].as_u64().unwrap_or(0)
    };
    let ops = shapes.iter().map(|(_, ops)| *ops as u64);
    assert_eq!(
        denied.into_iter().map(keys).collect::<Vec<_>>(),
        ops.collect::<Vec<_>>()
    );
}
