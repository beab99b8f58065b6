//! Tests of the v2 checker's rules for directories, error texts, returned users and roles, certificates and audit
//! records. Each row is a call with its correct response and a wrong one.

use crate::record::{Event, Header, History, HistoryEventKind, Outcome};
use crate::verdict::{Verdict, VerdictKind};
use serde_json::{Value, from_value, json};

/// A call, as its caller and its request, with the correct response and a wrong one.
type Row = (&'static str, Value, Outcome, Outcome);

fn ok(reply: Value) -> Outcome {
    Outcome::Ok(Box::new(from_value(reply).unwrap()))
}

fn done() -> Outcome {
    ok(json!({}))
}

fn names(names: &[&str]) -> Outcome {
    ok(json!({ "names": names }))
}

fn listing(directories: &[&str], keys: &[(&str, &str)]) -> Outcome {
    let Outcome::Ok(mut reply) = names(directories) else {
        unreachable!("`names` returns a reply");
    };
    reply.kvs = Vec::from_iter(
        keys.iter()
            .map(|&(key, value)| crate::record::ReturnedKeyValue {
                key: key.into(),
                value: value.into(),
                ..Default::default()
            }),
    );
    Outcome::Ok(reply)
}

fn value(value: &str) -> Outcome {
    listing(&[], &[("", value)])
}

fn refused(message: &str) -> Outcome {
    Outcome::Refused {
        code: "FailedPrecondition".into(),
        message: message.into(),
    }
}

fn denied() -> Outcome {
    Outcome::Refused {
        code: "PermissionDenied".into(),
        message: "".into(),
    }
}

fn still_waiting() -> Outcome {
    Outcome::Unknown {
        code: "DeadlineExceeded".into(),
        message: "".into(),
    }
}

/// Checks `calls`, which run one after another, followed by the audit log `lines`. The caller `certificate` sends no
/// password, and has the certificate of `bob`.
fn verdict(calls: Vec<(&str, &Value, &Outcome)>, lines: Vec<String>) -> Verdict {
    let mut events = vec![HistoryEventKind::Certified {
        client: "certificate".into(),
        user: "bob".into(),
    }];
    for (call, (caller, ask, outcome)) in (1..).zip(calls) {
        let user = if caller == "certificate" { "" } else { caller };
        let op =
            |kind| from_value(json!({ "do": kind, "user": user, "password": "p", "ask": ask }));
        events.push(HistoryEventKind::Invoke {
            call,
            client: caller.into(),
            member: 1,
            token: None,
            op: op("v2").unwrap(),
        });
        events.push(HistoryEventKind::Return {
            call,
            outcome: outcome.clone(),
        });
    }
    events.push(HistoryEventKind::AuditLog {
        member: 1,
        lines: lines.into(),
    });
    let events = (1..).zip(events).map(|(at_us, what)| Event { at_us, what });
    let history = History {
        header: Header::new("v2", 1),
        events: events.collect(),
    };
    super::tests::split_history(&history)
        .unwrap()
        .check_v2(&mut Default::default())
}

/// Asserts that the correct responses of `rows` pass, and that each wrong one is a violation. Before the rows, `bob`
/// gets a role that may access `/a/*`, `/b` and `/k/*`, and auth is enabled.
#[track_caller]
fn check(rows: &[Row]) {
    let patterns = ["/a/*", "/b", "/k/*"];
    let setup = [
        json!({ "put": { "key": "/a/x", "value": "1" } }),
        json!({ "put": { "key": "/b/y", "value": "2" } }),
        json!({ "put": { "key": "/k", "value": "3" } }),
        json!({ "role": { "role": "r", "read": patterns, "write": patterns } }),
        json!({ "role": { "role": "guest" } }),
        json!({ "user": { "name": "root", "password": "p" } }),
        json!({ "user": { "name": "bob", "password": "p", "roles": ["r"] } }),
        json!({ "enable": {} }),
    ];
    let done = done();
    let mut calls: Vec<_> = setup.iter().map(|ask| ("", ask, &done)).collect();
    for (caller, ask, right, wrong) in rows {
        for (outcome, kind) in [(wrong, VerdictKind::Violation), (right, VerdictKind::Ok)] {
            let verdict = verdict(
                [&calls[..], &[(*caller, ask, outcome)]].concat(),
                Vec::new(),
            );
            assert_eq!(verdict.kind, kind, "{caller} {ask}: {verdict}");
        }
        calls.push((caller, ask, right));
    }
}

fn key(request: &str, key: &str) -> Value {
    json!({ request: { "key": key } })
}

#[test]
fn v2_patterns_cover_directories_only_as_the_manual_says() {
    let delete = |key| json!({ "delete": { "key": key, "recursive": true } });
    let (a, b) = (
        || listing(&["/a/"], &[("/a/x", "1")]),
        || listing(&["/b/"], &[("/b/y", "2")]),
    );
    check(&[
        ("bob", key("get", "/a/"), a(), denied()),
        ("bob", key("get", "/a"), denied(), a()),
        ("bob", key("get", "/b"), names(&["/b/"]), b()),
        ("bob", key("get-recursive", "/b"), denied(), names(&["/b/"])),
        ("bob", key("get", "/k/"), denied(), value("3")),
        ("bob", key("watch", "/k/"), still_waiting(), value("3")),
        ("bob", key("watch", "/k/"), still_waiting(), denied()),
        ("bob", key("watch-recursive", "/a/"), value("1"), value("2")),
        ("bob", key("watch", "/b/y"), denied(), value("2")),
        ("certificate", key("get", "/a/x"), value("1"), denied()),
        ("bob", delete("/b"), denied(), done()),
        (
            "bob",
            key("delete", "/a/"),
            refused("403 Forbidden: Not a file /a"),
            done(),
        ),
        ("bob", delete("/a/"), done(), denied()),
        (
            "bob",
            key("get", "/a/x"),
            refused("404 Not Found: Key not found /a"),
            value("1"),
        ),
        (
            "bob",
            json!({ "put": { "key": "/a/", "value": "4" } }),
            denied(),
            done(),
        ),
    ]);
}

#[test]
fn v2_user_and_role_responses_must_have_the_right_contents_and_errors() {
    let revoke_root = json!({ "user-update": { "name": "root", "revoke": ["root"] } });
    let get_root = json!({ "user-get": { "name": "root" } });
    let grant = |pattern| json!({ "role-update": { "role": "guest", "grant_read": [pattern] } });
    let guest =
        |kind| ok(json!({ "names": ["guest"], "permissions": [{ "kind": kind, "key": "/g" }] }));
    let no_user = |end| {
        refused(&format!(
            "404 Not Found: auth: User eve does not exist{end}"
        ))
    };
    check(&[
        (
            "root",
            revoke_root,
            names(&["root"]),
            names(&["root", "root"]),
        ),
        ("root", get_root, names(&["root", "root"]), names(&["root"])),
        (
            "root",
            json!({ "user-delete": { "name": "eve" } }),
            no_user(" "),
            no_user(". "),
        ),
        ("root", grant("/g"), guest("read"), guest("write")),
        (
            "root",
            grant(""),
            refused("400 Bad Request: auth: A pattern must not be empty."),
            done(),
        ),
        (
            "root",
            json!({ "user-list": {} }),
            names(&["bob", "root"]),
            names(&["root"]),
        ),
        (
            "bob",
            json!({ "role-list": {} }),
            denied(),
            names(&["guest", "r", "root"]),
        ),
    ]);
}

#[test]
fn audit_record_of_a_v2_call_must_name_a_presented_credential() {
    let (ask, done) = (json!({ "put": { "key": "/a", "value": "1" } }), done());
    for (caller, property) in [
        (r#","credential":"password","user":"bob""#, None),
        (r#","credential":"password","user":"eve""#, Some("P24")),
        ("", Some("P24")),
    ] {
        let line = format!(r#"{{"protocol":"v2","call":"V2Put","decision":"allowed"{caller}}}"#);
        let verdict = verdict(vec![("bob", &ask, &done)], vec![line]);
        assert_eq!(verdict.property.as_deref(), property, "{verdict}");
    }
}
