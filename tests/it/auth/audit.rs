//! Tests of the audit log (`--audit-log`).

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, GatehouseMember, eventually};
use crate::transport::http::http_request;
use gatehouse::pb::etcdserverpb as pb;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

pub(crate) fn log_path(member: &GatehouseMember) -> PathBuf {
    member.data_dir.with_extension("audit")
}

/// Configures `size` members without starting them. Each writes its own audit log file, with `--audit-level` set to
/// `level`.
pub(crate) fn prepare(size: usize, level: &str) -> GatehouseCluster {
    let level = format!("--audit-level={level}");
    let mut cluster = GatehouseCluster::prepare(size, &["--bcrypt-cost=4", "--enable-v2", &level]);
    for member in &mut cluster.members {
        let flag = format!("--audit-log={}", log_path(member).display());
        member.flags.push(flag);
    }
    cluster
}

pub(crate) fn start(mut cluster: GatehouseCluster) -> GatehouseCluster {
    cluster.members.iter_mut().for_each(GatehouseMember::start);
    for member in &mut cluster.members {
        member.wait_until_ready(1);
    }
    cluster
}

pub(crate) fn parse(text: &str) -> Vec<Value> {
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
    text.lines().map(parse).collect()
}

/// Stops `member` and returns the text of its audit log.
pub(crate) fn stop_and_read(member: &mut GatehouseMember) -> String {
    assert!(member.terminate().success());
    fs::read_to_string(log_path(member)).unwrap()
}

/// Returns the audit records that match `pattern`. A record matches if it has every field of the JSON object `pattern`,
/// with the same value.
pub(crate) fn matching<'r>(records: &'r [Value], pattern: &Value) -> Vec<&'r Value> {
    let fields = pattern.as_object().unwrap();
    let matches = |record: &&Value| fields.iter().all(|(name, value)| record[name] == *value);
    records.iter().filter(matches).collect()
}

/// Returns the only audit record that matches `pattern`. Panics unless exactly one record matches. A record matches if
/// it has every field of the JSON object `pattern`, with the same value.
#[track_caller]
pub(crate) fn only<'r>(records: &'r [Value], pattern: &Value) -> &'r Value {
    let found = matching(records, pattern);
    assert_eq!(found.len(), 1, "{pattern} in {records:#?}");
    found[0]
}

pub(crate) fn hang_up(member: &GatehouseMember) {
    let sent = Command::new("kill")
        .args(["-HUP", &member.pid().to_string()])
        .status();
    assert!(sent.unwrap().success());
}

fn put(member: &GatehouseMember, key: &str) {
    block_on(GrpcTestClient::anonymous(&member.address()).set(key, "v")).unwrap();
}

#[test]
fn auth_change_is_audited_on_every_member() {
    let mut cluster = start(prepare(3, "auth"));
    set_up_auth(&cluster.members[0].address());
    for member in &cluster.members {
        // A linearizable read makes the member apply all changes.
        let root = EtcdctlRunner::user(&member.address(), "root:rootpw");
        root.run("get foo").assert_stdout("");
    }
    let logs = cluster
        .members
        .iter_mut()
        .map(|member| parse(&stop_and_read(member)));
    let logs: Vec<Vec<Value>> = logs.collect();
    let changes = |records: &[Value]| -> Vec<(Value, Value)> {
        let changes = matching(records, &json!({"event": "change"})).into_iter();
        changes
            .map(|record| (record["call"].clone(), record["index"].clone()))
            .collect()
    };
    assert_eq!(changes(&logs[0]).len(), 7);
    for (records, calls) in logs.iter().zip([1, 0, 0]) {
        assert_eq!(changes(records), changes(&logs[0]));
        assert_eq!(records[0]["event"], "start");
        assert_eq!(records[records.len() - 1]["event"], "stop");
        let keys = json!([{"access": "read", "key": "foo", "range_end": "fop"}]);
        let grant = only(
            records,
            &json!({"event": "change", "target_role": "reader", "keys": keys}),
        );
        let call = json!({"event": "call", "call": "RoleGrantPermission", "index": grant["index"],
            "auth_revision": grant["auth_revision"], "member": records[0]["member"]});
        assert_eq!(matching(records, &call).len(), calls);
    }
    let call = only(&logs[0], &json!({"event": "call", "call": "AuthEnable"}));
    assert!(
        call["client"].as_str().unwrap().starts_with("127.0.0.1:"),
        "{call}"
    );
    assert!(call["time"].as_str().unwrap().ends_with('Z'), "{call}");
}

#[test]
fn audit_level_determines_which_calls_are_audited() {
    for (level, writes, reads) in [("auth", 0, 0), ("writes", 1, 0), ("reads", 1, 1)] {
        let mut cluster = start(prepare(1, level));
        let (root, alice) = set_up_auth(&cluster.addresses());
        root.run("put foo bar").assert_stdout("OK\n");
        alice.run("get foo").assert_stdout("foo\nbar\n");
        assert_eq!(alice.run("get secret").code, 1);
        let records = parse(&stop_and_read(&mut cluster.members[0]));
        let count = |call: &str, user: &str, decision: &str| {
            matching(
                &records,
                &json!({"call": call, "user": user, "decision": decision}),
            )
            .len()
        };
        assert_eq!(count("Put", "root", "allowed"), writes, "{level}");
        assert_eq!(count("Range", "alice", "allowed"), reads, "{level}");
        assert_eq!(count("Range", "alice", "denied"), 1, "{level}");
        assert!(count("Authenticate", "alice", "allowed") >= 2, "{level}");
    }
}

#[test]
fn audit_record_of_a_denied_call_names_the_missing_permission() {
    let mut cluster = start(prepare(1, "auth"));
    let (root, alice) = set_up_auth(&cluster.addresses());
    assert_eq!(root.run("role grant-permission reader write mine").code, 0);
    block_on(async {
        let anonymous = GrpcTestClient::anonymous(&cluster.addresses());
        let root = anonymous.logged_in("root", "rootpw").await;
        let alice = anonymous.logged_in("alice", "alicepw").await;
        let put = |key: &'static str, lease, prev_kv| pb::PutRequest {
            key: key.into(),
            lease,
            prev_kv,
            ..Default::default()
        };
        root.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0xab })
            .await
            .unwrap();
        root.put(put("theirs", 0xab, false)).await.unwrap();
        alice.put(put("mine", 0xab, false)).await.unwrap_err();
        alice.put(put("mine", 0, true)).await.unwrap_err();
        alice
            .user_list(pb::AuthUserListRequest {})
            .await
            .unwrap_err();
        alice
            .compact(pb::CompactionRequest::default())
            .await
            .unwrap_err();
        alice.snapshot().await.unwrap_err();
        alice
            .defragment(pb::DefragmentRequest {})
            .await
            .unwrap_err();
        anonymous.get("foo").await.unwrap_err();
        anonymous
            .with_token("token", "forged.1")
            .get("foo")
            .await
            .unwrap_err();
        anonymous.login("alice", "wrong").await.unwrap_err();
    });
    assert_eq!(
        alice
            .run_with_input("txn", "\nget foo\n\nput other 1\n\n")
            .code,
        1
    );
    let mut watch = alice.run_in_background("watch foo --rev=1");
    assert_eq!(root.run("put foo bar").code, 0);
    watch.assert_next_output("PUT\nfoo\nbar\n");
    assert_eq!(root.run("user revoke-role alice reader").code, 0);
    watch.wait_for_exit();

    let records = parse(&stop_and_read(&mut cluster.members[0]));
    for (call, missing) in [
        (
            "Put",
            json!({"access": "write", "key": "theirs", "lease": "ab"}),
        ),
        ("Put", json!({"access": "read", "key": "mine"})),
        ("Txn", json!({"access": "write", "key": "other"})),
        ("Watch", json!({"access": "read", "key": "foo"})),
        ("UserList", json!({"role": "root"})),
        ("Compact", json!({"role": "gatehouse:compact"})),
        ("Snapshot", json!({"role": "gatehouse:backup"})),
        ("Defragment", json!({"role": "gatehouse:maintain"})),
    ] {
        let denied = json!({"call": call, "missing": missing, "user": "alice", "credential": "simple-token",
            "decision": "denied", "reason": "permission denied", "protocol": "grpc"});
        assert!(only(&records, &denied)["index"].is_u64());
    }
    for (call, user, credential) in [
        ("Range", Value::Null, "none"),
        ("Range", Value::Null, "invalid-token"),
        ("Authenticate", json!("alice"), "password"),
    ] {
        only(
            &records,
            &json!({"call": call, "user": user, "credential": credential, "decision": "denied"}),
        );
    }
}

#[test]
fn http_requests_are_audited_without_secrets_or_values() {
    let mut cluster = start(prepare(1, "reads"));
    let address = cluster.addresses();
    set_up_auth(&address);
    let login = r#"{"name": "root", "password": "rootpw"}"#;
    let login = http_request(&address, "POST /v3/auth/authenticate", &[], login).json();
    let token = login["token"].as_str().unwrap();
    let with_token = &format!("Authorization: {token}")[..];
    // In base64, these headers hold the credentials `root:v2rootpw` and `root:v2guess`.
    let (admin, guess) = (
        "Authorization: Basic cm9vdDp2MnJvb3Rwdw==",
        "Authorization: Basic cm9vdDp2Mmd1ZXNz",
    );
    let (form, as_json) = (
        "Content-Type: application/x-www-form-urlencoded",
        "Content-Type: application/json",
    );
    let revoke = r#"{"role": "guest", "revoke": {"kv": {"write": ["/*"]}}}"#;
    for (request, headers, body, status) in [
        // The value is `v3-value`.
        (
            "POST /v3/kv/put",
            &[with_token][..],
            r#"{"key": "aw==", "value": "djMtdmFsdWU="}"#,
            200,
        ),
        (
            "POST /v3/auth/user/changepw",
            &[with_token],
            r#"{"name": "alice", "password": "new-pw"}"#,
            200,
        ),
        ("PUT /v2/keys/a", &[form], "value=v2-value", 201),
        (
            "PUT /v2/keys/a?prevValue=v2-compared",
            &[form],
            "value=v2-value",
            412,
        ),
        (
            "PUT /v2/auth/users/root",
            &[as_json],
            r#"{"user": "root", "password": "v2rootpw"}"#,
            201,
        ),
        ("PUT /v2/auth/enable", &[], "", 200),
        ("PUT /v2/auth/roles/guest", &[admin, as_json], revoke, 200),
        ("DELETE /v2/keys/a", &[], "", 401),
        ("GET /v2/keys/a", &[guess], "", 401),
        ("GET /v2/keys/a", &[admin], "", 200),
        ("GET /v2/auth/users", &[], "", 401),
    ] {
        let response = http_request(&address, request, headers, body);
        assert_eq!(response.status, status, "{request}: {response:?}");
    }
    let text = stop_and_read(&mut cluster.members[0]);
    let records = parse(&text);
    for pattern in [
        json!({"protocol": "json", "call": "Put", "user": "root", "keys": [{"access": "write", "key": "k"}]}),
        json!({"protocol": "json", "call": "UserChangePassword", "target_user": "alice", "decision": "allowed"}),
        json!({"protocol": "v2", "call": "V2Put", "decision": "allowed", "keys": [{"access": "write", "key": "/a"}]}),
        json!({"call": "V2Put", "decision": "failed", "reason": "CompareFailed"}),
        json!({"call": "V2Delete", "decision": "denied", "missing": {"access": "write", "key": "/a"}}),
        json!({"call": "V2Get", "decision": "denied", "user": "root", "credential": "password", "missing": null}),
        json!({"call": "V2Get", "decision": "allowed", "user": "root"}),
        json!({"call": "V2AuthGet", "decision": "denied", "missing": {"role": "root"}}),
    ] {
        let record = only(&records, &pattern);
        assert!(
            record["client"].as_str().unwrap().starts_with("127.0.0.1:"),
            "{record}"
        );
    }
    only(
        &records,
        &json!({"event": "change", "call": "V2UserPut", "target_user": "root", "sets_password": true}),
    );
    only(
        &records,
        &json!({"event": "change", "user": "root", "revoked": [{"access": "write", "key": "/*"}]}),
    );
    let token = token.split_once('.').unwrap().0;
    let values = ["v3-value", "djMtdmFsdWU", "v2-value", "v2-compared"];
    for secret in [
        "rootpw", "alicepw", "new-pw", "v2guess", "cm9vdD", "$2", token,
    ]
    .iter()
    .chain(&values)
    {
        assert!(!text.contains(secret), "{secret} is in {text}");
    }
}

#[test]
fn audit_log_escapes_special_characters_and_truncates_long_keys() {
    let mut cluster = start(prepare(1, "writes"));
    let forged = "x\"}\n{\"event\":\"change\"}\r\u{1b}[2J\u{2028}";
    block_on(async {
        let client = GrpcTestClient::anonymous(&cluster.addresses());
        client.login(forged, "pw").await.unwrap_err();
        client.set(&"k".repeat(100_000), "v").await.unwrap();
        let key = b"\xff\0\\"[..].into();
        client
            .put(pb::PutRequest {
                key,
                ..Default::default()
            })
            .await
            .unwrap();
    });
    let text = stop_and_read(&mut cluster.members[0]);
    assert!(text.len() < 5_000, "{text}");
    assert!(
        text.bytes()
            .all(|byte| byte == b'\n' || (b' '..=b'~').contains(&byte)),
        "{text}"
    );
    let records = parse(&text);
    assert_eq!(records.len(), 5, "{text}");
    assert_eq!(
        records[1]["user"],
        r#"x"}\x0a{"event":"change"}\x0d\x1b[2J\xe2\x80\xa8"#
    );
    assert_eq!(
        records[2]["keys"][0]["key"],
        "k".repeat(1024) + r"\...(100000 bytes)"
    );
    assert_eq!(records[3]["keys"][0]["key"], r"\xff\x00\\");
}

#[test]
fn write_abandoned_by_the_client_is_audited_with_an_unknown_outcome() {
    let mut cluster = start(prepare(2, "writes"));
    cluster.members[1].kill();
    let member = &mut cluster.members[0];
    http_request(
        &member.address(),
        "POST /v3/kv/put",
        &["grpc-timeout: 500m"],
        r#"{"key": "aw=="}"#,
    );
    let records = parse(&stop_and_read(member));
    only(
        &records,
        &json!({"call": "Put", "decision": "unknown", "keys": [{"access": "write", "key": "k"}]}),
    );
}

#[test]
fn audit_records_have_what_a_rejected_request_asked_for() {
    let mut cluster = start(prepare(1, "writes"));
    let member = &mut cluster.members[0];
    let rows = [
        (
            "cluster/member/update",
            r#"{"ID": 10, "peerURLs": ["ftp://admin:secret@127.0.0.1"]}"#,
            json!({"call": "MemberUpdate", "target_member": "a", "peer_urls": [{"url": "ftp://127.0.0.1"}]}),
        ),
        (
            "maintenance/transfer-leadership",
            r#"{"targetID": 11}"#,
            json!({"call": "MoveLeader", "target_member": "b"}),
        ),
        (
            "kv/compaction",
            r#"{"revision": 99}"#,
            json!({"call": "Compact", "revision": 99}),
        ),
        (
            "kv/txn",
            r#"{"success": [{"request_put": {}}]}"#,
            json!({"call": "Txn"}),
        ),
    ];
    for (path, body, _) in &rows {
        http_request(&member.address(), &format!("POST /v3/{path}"), &[], body);
    }
    http_request(
        &member.address(),
        "PUT /v2/auth/roles/r",
        &["Content-Type: application/json"],
        "{",
    );
    let records = parse(&stop_and_read(member));
    for (_, _, pattern) in &rows {
        assert_eq!(only(&records, pattern)["decision"], "failed", "{pattern}");
    }
    only(
        &records,
        &json!({"call": "V2RolePut", "target_role": "r", "decision": "failed"}),
    );
}

#[test]
fn sighup_reopens_the_audit_log_file() {
    let mut cluster = start(prepare(1, "writes"));
    let member = &mut cluster.members[0];
    let (path, rotated) = (log_path(member), member.data_dir.with_extension("rotated"));
    let hang_up_until = |member: &GatehouseMember, message: &str, count: usize| {
        hang_up(member);
        eventually(message, || {
            (member.log().matches(message).count() == count).then_some(())
        });
    };
    hang_up_until(member, "reopened the audit log", 1);
    put(member, "first");
    fs::rename(&path, &rotated).unwrap();
    fs::create_dir(&path).unwrap();
    hang_up_until(member, "cannot reopen the audit log", 1);
    put(member, "second");
    fs::remove_dir(&path).unwrap();
    hang_up_until(member, "reopened the audit log", 2);
    put(member, "third");
    let keys = |text: &str| -> Vec<Value> {
        let records = parse(text);
        let puts = matching(&records, &json!({"call": "Put"})).into_iter();
        puts.map(|record| record["keys"][0]["key"].clone())
            .collect()
    };
    assert_eq!(keys(&stop_and_read(member)), ["third"]);
    assert_eq!(
        keys(&fs::read_to_string(rotated).unwrap()),
        ["first", "second"]
    );
}

#[test]
fn auth_changes_replayed_after_a_crash_are_audited_again() {
    let mut cluster = start(prepare(1, "auth"));
    let member = &mut cluster.members[0];
    assert_eq!(
        EtcdctlRunner::anonymous(&member.address())
            .run("role add r")
            .code,
        0
    );
    let before = eventually("the records to be written", || {
        let text = fs::read_to_string(log_path(member)).unwrap();
        (text.matches('\n').count() == 3).then_some(text)
    });
    member.kill();
    let torn = r#"{"time":"20"#;
    fs::write(log_path(member), format!("{before}{torn}")).unwrap();
    member.start();
    member.wait_until_ready(2);
    let text = stop_and_read(member);
    let after = parse(text.strip_prefix(&format!("{before}{torn}\n")).unwrap());
    assert_eq!(after[0]["event"], "start");
    let change = json!({"event": "change", "call": "RoleAdd"});
    assert_eq!(
        only(&after, &change)["index"],
        only(&parse(&before), &change)["index"]
    );
}
