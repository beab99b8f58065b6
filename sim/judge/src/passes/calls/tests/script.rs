//! Builds histories call by call. Requests and responses are written as in a history file.

use crate::black_box::{RuleSet, ToleratedServerBehaviour};
use crate::record::{Event, Header, History, HistoryEventKind, IssuedJwt, Outcome, SimulatedEtcd};
use crate::report::summary::VerdictSummary;
use crate::verdict::VerdictKind;
use crate::{Diagnosis, Effort, judge};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) const DENIED: &str = "permission denied";
pub(super) const INVALID_TOKEN: &str = "invalid auth token";

/// The user name that tests pass for a call without a token.
pub(super) const ANONYMOUS: &str = "";

#[derive(Clone)]
pub(super) struct HistoryBuilder {
    history: History,
    calls: u64,
    tokens: BTreeMap<String, u64>,
    /// Number of the member to which the calls that are added next are sent.
    pub(super) member: u64,
}

impl HistoryBuilder {
    /// Returns a builder whose history already holds the setup calls: auth is enabled, and root and alice have logged
    /// in at member 1.
    ///
    /// Alice may read and write `a..b`, and may only write `w`. Lease 1 has the key `s`, which was written at revision
    /// 2, the current one. Leases 2 and 3 have no keys.
    pub(super) fn new() -> HistoryBuilder {
        let history = History {
            header: Header::new("test", 2),
            events: Vec::new(),
        };
        let mut script = HistoryBuilder {
            history,
            calls: 0,
            tokens: BTreeMap::new(),
            member: 1,
        };
        for op in [
            json!({"do": "user-add", "user": "root", "password": "p"}),
            json!({"do": "grant-role", "user": "root", "role": "root"}),
            json!({"do": "user-add", "user": "alice", "password": "p"}),
            json!({"do": "role-add", "role": "r"}),
            json!({"do": "grant-role", "user": "alice", "role": "r"}),
            grant("readwrite", "a", "b"),
            grant("write", "w", ""),
            json!({"do": "lease-grant", "lease": 1, "ttl": 600}),
            json!({"do": "lease-grant", "lease": 2, "ttl": 600}),
            json!({"do": "lease-grant", "lease": 3, "ttl": 600}),
        ] {
            script.ok(ANONYMOUS, &op, &json!({}));
        }
        let leased = json!({"do": "put", "key": "s", "value": "secret", "lease": 1});
        script.ok(ANONYMOUS, &leased, &json!({"revision": 2}));
        script.ok(ANONYMOUS, &json!({"do": "auth-enable"}), &json!({}));
        script.log_in("root");
        script.log_in("alice");
        script
    }

    pub(super) fn log_in(&mut self, user: &str) {
        self.ok(
            ANONYMOUS,
            &json!({"do": "login", "user": user, "password": "p"}),
            &json!({}),
        );
        self.tokens.insert(user.to_owned(), self.calls);
    }

    /// Makes the token of `user` a JWT of a simulated etcd.
    pub(super) fn use_jwt(&mut self, user: &str, expires_us: i64) {
        self.history.header.etcd = Some(SimulatedEtcd::new("", "", Vec::new()));
        self.push(HistoryEventKind::Signed(Box::new(IssuedJwt {
            call: self.tokens[user],
            user: user.into(),
            revision: 0,
            expires_us,
            forged: false,
        })));
    }

    /// Adds the request of a call, and returns the call's number.
    pub(super) fn send(&mut self, user: &str, op: &Value) -> u64 {
        self.calls += 1;
        self.push(HistoryEventKind::Invoke {
            call: self.calls,
            client: format!("client-{}", self.calls).into(),
            member: self.member,
            token: self.tokens.get(user).copied(),
            op: serde_json::from_value(op.clone()).unwrap(),
        });
        self.calls
    }

    pub(super) fn answer(&mut self, call: u64, reply: &Value) {
        let outcome = Outcome::Ok(serde_json::from_value(reply.clone()).unwrap());
        self.push(HistoryEventKind::Return { call, outcome });
    }

    pub(super) fn refuse(&mut self, call: u64, error: &str) {
        let (code, message) = (
            "InvalidArgument".into(),
            format!("etcdserver: {error}").into(),
        );
        self.push(HistoryEventKind::Return {
            call,
            outcome: Outcome::Refused { code, message },
        });
    }

    pub(super) fn ok(&mut self, user: &str, op: &Value, reply: &Value) -> &mut HistoryBuilder {
        let call = self.send(user, op);
        self.answer(call, reply);
        self
    }

    pub(super) fn refused(&mut self, user: &str, op: &Value, error: &str) -> &mut HistoryBuilder {
        let call = self.send(user, op);
        self.refuse(call, error);
        self
    }

    /// Adds a successful auth change by root.
    pub(super) fn change(&mut self, op: &Value) -> &mut HistoryBuilder {
        self.ok("root", op, &json!({}))
    }

    /// Adds a successful put by root, which creates `revision`.
    pub(super) fn write(&mut self, key: &str, value: &str, revision: i64) -> &mut HistoryBuilder {
        self.ok("root", &put(key, value), &json!({"revision": revision}))
    }

    pub(super) fn push(&mut self, what: HistoryEventKind) {
        let at_us = self.history.events.len() as u64;
        self.history.events.push(Event { at_us, what });
    }

    pub(super) fn report(&self, rules: RuleSet) -> Diagnosis {
        check(&self.history, rules)
    }

    /// Returns the summary of the history's verdict, as it is printed for the history of a real cluster.
    pub(super) fn summary(&self) -> VerdictSummary {
        let mut history = self.history.clone();
        history.header.rules = Some(RuleSet::Gatehouse);
        VerdictSummary::new(&self.report(RuleSet::Gatehouse).verdict, &history)
    }

    /// Checks the history under both etcd's and Gatehouse's rules, and asserts that each check reports exactly the
    /// violations whose cause identifiers are `signatures`. If `signatures` is empty, the verdict must be `Ok`.
    #[track_caller]
    pub(super) fn assert_findings(&self, signatures: &[&str]) {
        for rules in [RuleSet::Gatehouse, RuleSet::Etcd] {
            let report = self.report(rules);
            let found: Vec<&str> = report
                .findings
                .iter()
                .map(|finding| &*finding.signature)
                .collect();
            assert_eq!(found, signatures, "{rules}: {report:#?}");
            assert_eq!(
                report.verdict.kind == VerdictKind::Ok,
                signatures.is_empty(),
                "{rules}: {report:#?}"
            );
        }
    }

    /// Asserts that the history passes under etcd's rules, with exactly one tolerated occurrence of `behaviour`. Also
    /// asserts that under Gatehouse's rules it has one violation, whose cause identifier is `signature`.
    #[track_caller]
    pub(super) fn assert_tolerated(&self, behaviour: ToleratedServerBehaviour, signature: &str) {
        let (etcd, gatehouse) = (self.report(RuleSet::Etcd), self.report(RuleSet::Gatehouse));
        assert_eq!(etcd.verdict.kind, VerdictKind::Ok, "{etcd:#?}");
        assert_eq!(etcd.tolerated, BTreeMap::from([(behaviour, 1)]));
        let found: Vec<&str> = gatehouse
            .findings
            .iter()
            .map(|finding| &*finding.signature)
            .collect();
        assert_eq!((found, gatehouse.tolerated.len()), (vec![signature], 0));
    }
}

pub(super) fn check(history: &History, rules: RuleSet) -> Diagnosis {
    let mut history = history.clone();
    history.header.rules = Some(rules);
    judge(&history, Effort::Full)
}

pub(super) fn put(key: &str, value: &str) -> Value {
    json!({"do": "put", "key": key, "value": value})
}

pub(super) fn get(key: &str) -> Value {
    json!({"do": "get", "key": key})
}

pub(super) fn txn(op: &Value) -> Value {
    json!({"do": "txn", "success": [op]})
}

/// Returns a successful response to a transaction with one operation. `revision` is the revision in the response
/// header, and `inner` is the response to the operation.
pub(super) fn txn_reply(revision: i64, inner: &Value) -> Value {
    json!({"revision": revision, "succeeded": true, "responses": [inner]})
}

pub(super) fn watch(key: &str, range_end: &str) -> Value {
    json!({"do": "watch", "key": key, "range_end": range_end, "for_ms": 1})
}

/// Returns the response to a watch that was created at revision 2 and delivered puts, given as (revision, key, value).
pub(super) fn events(puts: &[(i64, &str, &str)]) -> Value {
    let changes = puts
        .iter()
        .map(|(revision, key, value)| json!({"revision": revision, "key": key, "value": value}));
    json!({"revision": 2, "watched": {"changes": changes.collect::<Vec<_>>(), "left": true}})
}

/// Returns the response to a read that found one key. `revision` is the revision in the response header. The key was
/// created at the revision `written` and has not changed since.
pub(super) fn found(revision: i64, key: &str, value: &str, written: i64) -> Value {
    let pair = json!({"key": key, "value": value, "create_revision": written, "mod_revision": written, "version": 1});
    json!({"revision": revision, "kvs": [pair], "count": 1})
}

/// Returns the call that grants a permission to alice's role.
pub(super) fn grant(kind: &str, key: &str, range_end: &str) -> Value {
    json!({"do": "grant-permission", "role": "r", "grant": {"kind": kind, "key": key, "range_end": range_end}})
}

pub(super) fn revoke_alices_role() -> Value {
    json!({"do": "revoke-role", "user": "alice", "role": "r"})
}
