//! Tests of the history reader: valid files round-trip, and each defect is reported with its position.
//!
//! The file is long because it has an example of every kind of event and of every defect.

use super::line_error::column_of;
use super::*;
use crate::record::{
    ClusterJwtSettings, EntryAppliedEvent, Event, FORMAT_VERSION, Header, HistoryEventKind,
    IssuedJwt, Op, Outcome, RaftMessageDeliveryOutcome, RaftMessageGroup,
    RecordedCompactionRetention, RefreshedOrExpiredToken, SimpleTokenSettings,
    SnapshotInstalledEvent,
};

const HEADER: &str =
    r#"{"format":"gatehouse-history","version":1,"scenario":"s","seed":7,"bug":null,"members":3}"#;
const INVOKE: &str =
    r#"{"at_us":5,"event":"invoke","call":1,"client":"a","member":2,"op":{"do":"auth-enable"}}"#;
const RETURN: &str =
    r#"{"at_us":9,"event":"return","call":1,"outcome":{"outcome":"ok","revision":1}}"#;

const NO_HEADER: &str = ":1:1: not a Gatehouse history: the header is missing; histories of other systems must be EDN or a Jepsen log \
 (docs/histories.md)";

/// Writes `bytes` to a file and loads it as a history, which must fail. Returns the error message without the file
/// name.
fn error(bytes: &[u8]) -> String {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("h.jsonl");
    std::fs::write(&path, bytes).unwrap();
    let text = load_history(&path).unwrap_err().to_string();
    let name = path.display().to_string();
    text.strip_prefix(&name)
        .expect("the error starts with the file name")
        .to_owned()
}

fn assert_error(lines: &[&str], expected: &str) {
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    assert_eq!(error(text.as_bytes()), expected);
}

fn client_events() -> Vec<HistoryEventKind> {
    let put = Op::Put {
        key: "a\n\"\0é".into(),
        value: "v".into(),
        prev_kv: true,
        lease: 0,
        options: Default::default(),
    };
    vec![
        HistoryEventKind::Started {
            member: 1,
            index: 0,
        },
        HistoryEventKind::Invoke {
            call: u64::MAX - 1,
            client: "b".into(),
            member: 3,
            token: None,
            op: Box::new(Op::Login {
                user: "u".into(),
                password: "p".into(),
            }),
        },
        HistoryEventKind::Return {
            call: u64::MAX - 1,
            outcome: Outcome::Refused {
                code: "FailedPrecondition".into(),
                message: "m".into(),
            },
        },
        HistoryEventKind::Invoke {
            call: u64::MAX,
            client: "a".into(),
            member: 1,
            token: Some(u64::MAX - 1),
            op: Box::new(Op::Txn {
                compare: vec![],
                success: vec![put],
                failure: vec![],
            }),
        },
        HistoryEventKind::Return {
            call: u64::MAX,
            outcome: Outcome::Ok(Box::default()),
        },
        HistoryEventKind::Certified {
            client: "a".into(),
            user: "u".into(),
        },
        HistoryEventKind::Signed(Box::new(IssuedJwt {
            call: u64::MAX,
            user: "u".into(),
            revision: u64::MAX,
            expires_us: i64::MIN,
            forged: true,
        })),
    ]
}

fn applied_events() -> Vec<HistoryEventKind> {
    let login = EntryAppliedEvent {
        member: 1,
        index: 3,
        term: 2,
        request_id: u64::MAX - 1,
        kind: "login".into(),
        user: "a".into(),
        header_auth_revision: 3,
        decision: "ok".into(),
        auth_revision: 3,
        auth_enabled: true,
        compacted: 0,
        kv_revision: i64::MAX,
        digest: u64::MAX,
        tokens: Box::default(),
        lease: None,
        since_0_10: false,
        deleted_role: "".into(),
    };
    let expiry = EntryAppliedEvent {
        index: 4,
        request_id: u64::MAX,
        kind: "token-expire".into(),
        tokens: vec![RefreshedOrExpiredToken {
            login_index: 3,
            refresh_count: 1,
        }]
        .into(),
        ..login.clone()
    };
    let compaction = EntryAppliedEvent {
        index: 5,
        kind: "auto-compact".into(),
        compacted: i64::MAX,
        ..login.clone()
    };
    vec![
        HistoryEventKind::Applied(Box::new(login)),
        HistoryEventKind::Applied(Box::new(expiry)),
        HistoryEventKind::Applied(Box::new(compaction)),
    ]
}

fn member_events() -> Vec<HistoryEventKind> {
    vec![
        HistoryEventKind::Proposed {
            member: 1,
            call: u64::MAX,
            request_id: 1,
        },
        HistoryEventKind::Served {
            member: 1,
            call: u64::MAX,
            index: u64::MAX,
        },
        HistoryEventKind::Role {
            member: 3,
            term: 2,
            leader: false,
        },
        HistoryEventKind::Fault {
            what: "kill n2".into(),
        },
        HistoryEventKind::Probe {
            member: 1,
            index: 4,
            kv_hash: u32::MAX,
            auth_hash: u64::MAX,
            digest: 0,
        },
        HistoryEventKind::SignedWith {
            call: 1,
            signing_key: 2,
        },
        HistoryEventKind::KeysLoaded {
            member: 1,
            oldest_key: 1,
            newest_key: 3,
            signing_key: 2,
        },
        HistoryEventKind::Clock {
            member: 1,
            ahead_us: i64::MIN,
            drift_ppm: -3,
        },
        HistoryEventKind::Healed,
    ]
}

fn snapshot_events() -> Vec<HistoryEventKind> {
    vec![
        HistoryEventKind::Truncated {
            member: 2,
            first_index: 3,
        },
        HistoryEventKind::SnapshotSent {
            member: 2,
            to: 3,
            index: u64::MAX,
        },
        HistoryEventKind::Installed(Box::new(SnapshotInstalledEvent {
            member: 3,
            index: 9,
            term: 2,
            auth_revision: 4,
            auth_enabled: true,
            kv_revision: 5,
            digest: u64::MAX,
        })),
        HistoryEventKind::Compared {
            member: 3,
            index: 9,
            equal: false,
        },
        HistoryEventKind::Received { member: 3, call: 1 },
        HistoryEventKind::Stage {
            call: 1,
            step: "write".into(),
            stage: crate::record::CallStage::Streaming,
            index: std::num::NonZeroU64::new(1),
            member: 3,
        },
        HistoryEventKind::AuditLagged {
            member: 3,
            first_index: 4,
            index: 9,
        },
        HistoryEventKind::AuditLog {
            member: 3,
            lines: [r#"{"event":"gap"}"#.to_owned(), "\0torn".to_owned()].into(),
        },
    ]
}

fn message_events() -> Vec<HistoryEventKind> {
    let messages = RaftMessageGroup {
        from: 1,
        to: 3,
        kind: "app".into(),
        term: 2,
        index: u64::MAX,
        entries: 4,
        commit: 5,
        sent: vec![
            (16, RaftMessageDeliveryOutcome::Lost("partition".into())),
            (16, RaftMessageDeliveryOutcome::Open),
            (19, RaftMessageDeliveryOutcome::Arrived(u64::MAX)),
        ],
    };
    let none = HistoryEventKind::Messages {
        messages: Box::default(),
    };
    let messages = Box::new([messages]);
    let annotations = Box::new([crate::record::Annotation {
        window: Some("check-to-read".into()),
        index: Some(4),
        from_us: 7,
        until_us: 9,
        member: 1,
        to: Some(3),
        kind: crate::record::AnnotationKind::ScheduledDelay,
        description: "a raft message from n1 to n3 is delayed".to_owned(),
    }]);
    vec![
        HistoryEventKind::Messages { messages },
        none,
        HistoryEventKind::Annotations { annotations },
    ]
}

fn etcd_events() -> Vec<HistoryEventKind> {
    let entry = Box::new(crate::record::CommittedEntry {
        index: 1,
        member: Some(2),
        user: "u".into(),
        auth_revision: 3,
        op: Some(Op::AuthEnable {}),
        checkpoints: vec![(4, 5)],
    });
    let reached = HistoryEventKind::Reached {
        member: 1,
        index: 1,
        snapshot: true,
    };
    let responses = [crate::record::WatchResponse::default()].into();
    let stream = HistoryEventKind::WatchStream { call: 1, responses };
    let reported = HistoryEventKind::Reported {
        call: 1,
        cluster: Box::default(),
    };
    vec![
        HistoryEventKind::Committed { entry },
        reached,
        stream,
        reported,
    ]
}

#[test]
fn history_file_with_a_gap_in_etcds_log_is_rejected() {
    let committed = r#"{"at_us":5,"event":"committed","entry":{"index":2}}"#;
    let reached = r#"{"at_us":5,"event":"reached","member":1,"index":1}"#;
    for (event, message) in [
        (committed, "the next one is 1"),
        (reached, "before it is committed"),
    ] {
        let error = error(format!("{HEADER}\n{event}\n").as_bytes());
        assert!(error.ends_with(message), "{error}");
    }
}

#[test]
fn saved_history_loads_unchanged() {
    let header = Header {
        variation: "/3:1".to_owned(),
        plan: Some("version = 1\nname = \"s\"\n".to_owned()),
        format: FORMAT.into(),
        version: FORMAT_VERSION,
        scenario: "s".into(),
        seed: u64::MAX,
        bug: Some("authn-changepw-toctou/a".into()),
        commit: Some("1a2b3c4-dirty".into()),
        members: 3,
        tokens: SimpleTokenSettings::default(),
        signed: Some(ClusterJwtSettings {
            ttl_s: 7,
            verify_only: vec![3],
        }),
        retention: Some(RecordedCompactionRetention::TimeMs(u64::MAX)),
        leader_restarts_leases: true,
        lease_restart_max_s: Some(60),
        restarts_leases_once: true,
        resumes_after_login: true,
        checks_backups_per_entry: true,
        ends_every_stream: true,
        logs_v2_callers: true,
        healthy_clients: vec!["alice".into()],
        compares_at_start: true,
        general: true,
        plan_hash: Some("00ff".into()),
        was_upgraded: false,
        versions: vec!["0.2.0".to_owned()],
        rules: Some(crate::record::RuleSet::Etcd),
        etcd: Some(crate::record::SimulatedEtcd::new(
            "3.7.4",
            "go1.26.8",
            vec!["--etcd".into()],
        )),
        limits: Some(crate::record::TimeLimits::default()),
        timing: Some(crate::record::ClusterTiming::new(500, 2_000)),
        omitted: vec!["fault 1".to_owned()],
    };
    let kinds = [
        client_events(),
        applied_events(),
        member_events(),
        snapshot_events(),
        message_events(),
        etcd_events(),
    ]
    .concat();
    let event = |what| Event { at_us: 17, what };
    let events = kinds.into_iter().map(event).collect();
    let mut history = History { header, events };
    history.finish(Verdict::ok());
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("h.jsonl");
    save_history(&path, &history).unwrap();
    assert_eq!(load_history(&path).unwrap(), history);
}

#[test]
fn history_file_with_malformed_raft_messages_is_rejected() {
    let rows = [
        (
            r#"[[1,4,"app",1,1,1,1,[]]]"#,
            "a message names unknown member 4: the header declares members 1 to 3",
        ),
        (
            r#"[[1,2,"app",1,1,1,1,[5]]]"#,
            "each raft message needs two values",
        ),
        (
            r#"[[1,2,"app",1,1,1,1,["x",5]]]"#,
            "each raft message needs two values",
        ),
        (
            r#"[[1,2,"app",1,1,1,1,[5,18446744073709551615]]]"#,
            "a raft message's send or arrival time is out of range",
        ),
        (r#"[[1,2,"app"]]"#, "invalid length 3"),
    ];
    for (messages, expected) in rows {
        let line = format!(r#"{{"at_us":5,"event":"messages","messages":{messages}}}"#);
        let text = error(format!("{HEADER}\n{line}\n{{\"end\":1}}\n").as_bytes());
        assert!(text.starts_with(":2:") && text.contains(expected), "{text}");
    }
}

#[test]
fn byte_order_mark_is_ignored() {
    let bytes = [b"\xef\xbb\xbf", &include_bytes!("testdata/short.jsonl")[..]].concat();
    let read = load_history_from(Path::new("marked"), bytes.as_slice(), &|_| None);
    assert!(!read.unwrap().events.is_empty());
}

#[test]
fn file_that_is_not_a_history_is_rejected() {
    assert_eq!(
        error(b""),
        ":1:1: the file is empty, so its run has recorded nothing"
    );
    assert_error(&["hello"], ":1:1: expected value");
    assert_error(&["{}"], NO_HEADER);
    assert_error(
        &[r#"{"format":"x","version":1}"#],
        ":1:1: the format is `x`, not `gatehouse-history`",
    );
    assert_error(&[INVOKE], NO_HEADER);
    assert_error(
        &[&HEADER.replace(r#""members":3"#, r#""members":0"#)],
        ":1:88: members: must be 1 to 1000, not 0",
    );
    assert_eq!(
        error(b"\x7fELF\x02\xff\x00\n"),
        ":1:6: not text: the bytes are not UTF-8"
    );
}

#[test]
fn invalid_header_values_are_rejected() {
    let rows = [
        (
            r#""bug":null,"tokens":{"ttl_ms":0}"#,
            "ttl_ms: must be at least 1",
        ),
        (
            r#""bug":null,"tokens":{"per_user_max":0}"#,
            "per_user_max: must be at least 1",
        ),
        (
            r#""bug":null,"tokens":{"total_max":0}"#,
            "total_max: must be at least 1",
        ),
        (
            r#""bug":null,"tokens":{"drift_ppm":1000000}"#,
            "drift_ppm: must be below 1000000, not 1000000",
        ),
    ];
    for (fields, expected) in rows {
        let header = HEADER.replace(r#""bug":null"#, fields);
        let text = error(format!("{header}\n").as_bytes());
        // The error points at the field's value.
        let field = expected.split(':').next().unwrap();
        let name = format!("\"{field}\":");
        let value = header.find(&name).unwrap() + name.len();
        let blanks = header[value..].len() - header[value..].trim_start().len();
        let position = format!(":1:{}: ", value + blanks + 1);
        assert!(text.starts_with(&format!("{position}{expected}")), "{text}");
    }
}

#[test]
fn error_from_a_custom_header_check_points_at_the_invalid_field() {
    let check_header =
        |header: &Header| header.bug.as_ref().map(|bug| ("bug", format!("no {bug}")));
    for (value, name) in [("\"x\"", "x"), (" \"y/a\"", "y/a")] {
        let header = HEADER.replace("null", value);
        let text = format!("{header}\n{{\"end\":0}}\n");
        let failure =
            load_history_from(Path::new("h"), text.as_bytes(), &check_header).unwrap_err();
        let column = header.find(value.trim_start()).unwrap() + 1;
        assert_eq!(failure.to_string(), format!("h:1:{column}: bug: no {name}"));
        assert!(load_history_from(Path::new("h"), text.as_bytes(), &|_| None).is_ok());
    }
}

#[test]
fn error_column_lookup_does_not_mistake_a_string_value_for_a_field_name() {
    let line = r#"{"client":"member","what":"\"member\":1","member" : 7}"#;
    assert_eq!(column_of(line, "member"), line.find('7').map(|at| at + 1));
    assert_eq!(column_of(line, "call"), None);
}

#[test]
fn unsupported_format_version_is_rejected() {
    let newer = HEADER.replace(r#""version":1"#, r#""version":3,"more":true"#);
    assert_error(
        &[&newer],
        ":1:1: the file has format version 3, but this program supports only versions up to 2",
    );
    let zero = HEADER.replace(r#""version":1"#, r#""version":0"#);
    assert_error(&[&zero], ":1:1: format version 0 is invalid");
}

#[test]
fn truncated_file_or_wrong_event_count_is_rejected() {
    assert_error(
        &[HEADER, INVOKE, RETURN],
        ":3:1: the file is truncated: the last line, with the number of events, is missing",
    );
    assert_error(
        &[HEADER, INVOKE, r#"{"end":2}"#],
        ":3:1: the last line declares 2 events, but the file has 1",
    );
    assert_error(
        &[HEADER, INVOKE, r#"{"end":1}"#, RETURN],
        ":4:1: unexpected line after the end of the history",
    );
    let whole = format!("{HEADER}\n{INVOKE}\n{RETURN}\n");
    let cut = &whole.as_bytes()[..whole.len() - 5];
    assert_eq!(
        error(cut),
        ":3:74: the file is truncated in the middle of this line"
    );
    assert_eq!(
        error(&HEADER.as_bytes()[..20]),
        ":1:21: the file is truncated in the middle of this line"
    );
}

#[test]
fn malformed_line_is_reported_with_its_line_number() {
    assert_error(&[HEADER, "", "{"], ":3:1: EOF while parsing an object");
    assert_error(&[HEADER, INVOKE, "{"], ":3:1: EOF while parsing an object");
    let unknown = INVOKE.replace("auth-enable", "auth-explode");
    let text = error(format!("{HEADER}\n{unknown}\n").as_bytes());
    assert!(text.starts_with(":2:"), "{text}");
    assert!(text.contains("unknown variant `auth-explode`"), "{text}");
}

/// Returns a history file line for an event at the time 7 µs. `text` is inserted after `"event":` in the JSON object.
/// It therefore holds the kind of the event, followed by any further fields.
fn event(text: &str) -> String {
    format!(r#"{{"at_us":7,"event":{text}}}"#)
}

#[test]
fn events_with_missing_unknown_or_invalid_fields_are_rejected() {
    let rows = [
        (
            r#""healed","member":1"#,
            ":3:1: unknown field `member` in this kind of event",
        ),
        (r#""started","member":1"#, ":3:1: missing field `index`"),
        (
            r#""started","member":4,"index":0"#,
            ":3:39: unknown member 4: the header declares members 1 to 3",
        ),
        (
            r#""started","member":0,"index":0"#,
            ":3:39: unknown member 0: the header declares members 1 to 3",
        ),
        (
            r#""started","member":1,"index":18446744073709551616"#,
            ":3:68: invalid type: floating point `1.8446744073709552e+19`, expected u64",
        ),
        (
            r#""started","member":"1","index":0"#,
            ":3:41: invalid type: string \"1\", expected u64",
        ),
        (
            r#""started","member":1,"member":1,"index":0"#,
            ":3:48: duplicate field `member`",
        ),
    ];
    for (text, expected) in rows {
        assert_error(&[HEADER, INVOKE, &event(text)], expected);
    }
}

/// Loads a history file that consists of a header followed by `lines`, and asserts that loading fails. The error
/// message must be `expected`. The error must point at the value of the JSON field `field` in the last line.
#[track_caller]
fn assert_rejected_at(lines: &[&str], field: &str, expected: &str) {
    let last = lines.last().unwrap();
    let name = format!("\"{field}\":");
    let column = last.find(&name).unwrap() + name.len() + 1;
    let expected = format!(":{}:{column}: {expected}", lines.len() + 1);
    assert_error(&[&[HEADER], lines].concat(), &expected);
}

fn invoke(call: u64, client: &str, more: &str) -> String {
    event(&format!(
        r#""invoke","call":{call},"client":"{client}","member":1,"op":{{"do":"auth-enable"}}{more}"#
    ))
}

fn login() -> String {
    event(
        r#""invoke","call":2,"client":"b","member":1,"op":{"do":"login","user":"u","password":"p"}"#,
    )
}

#[test]
fn history_file_with_an_impossible_sequence_of_call_events_is_rejected() {
    let early = r#"{"at_us":4,"event":"healed"}"#;
    let odd = INVOKE.replace(
        r#"{"do":"auth-enable"}"#,
        r#"{"do":"txn","success":[{"do":"auth-enable"}]}"#,
    );
    let next = invoke(2, "a", "");
    let with_token_1 = invoke(2, "b", r#","token":1"#);
    let with_token_2 = invoke(3, "c", r#","token":2"#);
    let too_soon = "call 3 carries the token of call 2 before that call has ended";
    let rows: [(&[&str], &str, &str); 9] = [
        (&[RETURN], "call", "call 1 ends before it was sent"),
        (&[INVOKE, INVOKE], "call", "call 1 is sent a second time"),
        (
            &[INVOKE, RETURN, RETURN],
            "call",
            "call 1 ends a second time",
        ),
        (
            &[INVOKE, early],
            "at_us",
            "time goes back: 4 µs after 5 µs; the events are not in order",
        ),
        (
            &[INVOKE, &next],
            "client",
            "client a sends call 2 while its call 1 is still pending",
        ),
        (
            &[INVOKE, &with_token_1],
            "token",
            "call 2 carries the token of call 1, which is not a login",
        ),
        (&[&with_token_2], "token", too_soon),
        (&[&login(), &with_token_2], "token", too_soon),
        (
            &[&odd],
            "op",
            "the transaction of call 1 contains an operation other than put, get, delete or txn",
        ),
    ];
    for (lines, field, expected) in rows {
        assert_rejected_at(lines, field, expected);
    }
}

#[test]
fn history_file_is_rejected_if_a_member_event_matches_no_call() {
    let proposed = event(r#""proposed","member":2,"call":1,"request_id":9"#);
    let served = event(r#""served","member":2,"call":1,"index":9"#);
    let applied = event(
        r#""applied","member":1,"index":2,"term":1,"request_id":9,"kind":"put","user":"","header_auth_revision":0,"decision":"ok","auth_revision":1,"auth_enabled":false,"kv_revision":2,"digest":1"#,
    );
    let other = event(r#""proposed","member":1,"call":2,"request_id":9"#);
    let elsewhere = event(r#""proposed","member":3,"call":1,"request_id":9"#);
    let not_there = event(r#""served","member":1,"call":1,"index":9"#);
    let note = applied.replace('}', r#","tokens":[{"login_index":1}]}"#);
    let rows: [(&[&str], &str, &str); 7] = [
        (
            &[&proposed],
            "call",
            "call 1 is proposed before it was sent",
        ),
        (&[&served], "call", "call 1 is answered before it was sent"),
        (
            &[INVOKE, &applied, &proposed],
            "request_id",
            "request id 9 is proposed after it was applied",
        ),
        (
            &[INVOKE, &login(), &proposed, &other],
            "request_id",
            "request id 9 is used by both call 1 and call 2",
        ),
        (
            &[INVOKE, &elsewhere],
            "member",
            "n3 reports handling call 1, which was sent to n2",
        ),
        (
            &[INVOKE, &not_there],
            "member",
            "n1 reports handling call 1, which was sent to n2",
        ),
        (
            &[INVOKE, &note],
            "tokens",
            "log entry 2 refers to a token issued at log index 1, but no login was applied at that index",
        ),
    ];
    for (lines, field, expected) in rows {
        assert_rejected_at(lines, field, expected);
    }
}

#[test]
fn error_for_missing_file_includes_its_path() {
    let text = load_history("/nonexistent/h.jsonl")
        .unwrap_err()
        .to_string();
    assert!(text.starts_with("/nonexistent/h.jsonl: "), "{text}");
}

#[test]
fn line_over_the_length_limit_is_rejected() {
    let long = "é".repeat(LINE_BYTES_MAX / 2 + 1);
    let text = error(format!("{HEADER}\n{long}\n").as_bytes());
    assert_eq!(
        text,
        format!(":2:1: the line is longer than {LINE_BYTES_MAX} bytes")
    );
}
