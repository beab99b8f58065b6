//! Tests of the checks that need etcd's committed log. Each has a correct history, and a wrong one that differs little.

mod checkpoints;
mod members;
mod refusals;
mod watches;

use super::script::{ANONYMOUS, check, get, put};
use crate::black_box::{RuleSet, is_known_signature};
use crate::model::Refusal;
use crate::record::operations::may_write;
use crate::record::{
    ClusterTiming, CommittedEntry, Event, Header, History, HistoryEventKind, Op, Outcome,
    SimulatedEtcd,
};
use crate::rules::errors::codes::code_of;
use crate::verdict::VerdictKind;
use serde_json::{Value, json};

const ROOT: &str = "root";
const INVALID_TOKEN: (&str, &str) = ("Unauthenticated", "invalid auth token");
const DENIED: (&str, &str) = ("PermissionDenied", "permission denied");

/// Builds the history of two members. Member 1 leads, and applies each entry at once.
#[derive(Clone)]
struct Cluster {
    history: History,
    now_us: u64,
    calls: u64,
    index: u64,
    revision: i64,
    token: Option<u64>,
    /// The member to which the next calls go.
    member: u64,
    is_follower_lagging: bool,
}

impl Cluster {
    /// Returns a cluster with authentication on, in which root has logged in and has written `a=1` at revision 2. A token
    /// lives for 10 s, and a response may take 1 s.
    fn new() -> Cluster {
        let mut header = Header::new("test", 2);
        header.etcd = Some(SimulatedEtcd::new("", "", Vec::new()));
        header.timing = Some(ClusterTiming {
            timeouts_ms: Some((2_000, 2_000)),
            watch_buffer: Some(128),
            ..ClusterTiming::new(500, 1_000)
        });
        header.tokens.ttl_ms = 10_000;
        let events = Vec::new();
        let mut cluster = Cluster {
            history: History { header, events },
            now_us: 0,
            calls: 0,
            index: 0,
            revision: 1,
            token: None,
            member: 1,
            is_follower_lagging: false,
        };
        for new in [1, 2] {
            cluster.commit(ANONYMOUS, &json!({"do": "member-add", "new": new}));
        }
        let (member, term, leader) = (1, 1, true);
        cluster.push(HistoryEventKind::Role {
            member,
            term,
            leader,
        });
        let user = json!({"do": "user-add", "user": ROOT, "password": "p"});
        let role = json!({"do": "grant-role", "user": ROOT, "role": ROOT});
        let enable = json!({"do": "auth-enable"});
        cluster.wait(1).ok(&user).ok(&role).ok(&enable).log_in();
        cluster.ok(&put("a", "1"));
        cluster
    }

    fn push(&mut self, what: HistoryEventKind) {
        self.now_us += 100;
        let at_us = self.now_us;
        self.history.events.push(Event { at_us, what });
    }

    fn wait(&mut self, seconds: u64) -> &mut Cluster {
        self.now_us += seconds * 1_000_000;
        self
    }

    fn commit(&mut self, user: &str, op: &Value) -> &mut Cluster {
        self.index += 1;
        self.revision += i64::from(op["do"] == "put" || op["do"] == "delete");
        let entry = Box::new(CommittedEntry {
            index: self.index,
            member: Some(self.member),
            user: user.into(),
            auth_revision: 1_000,
            op: Some(parse(op)),
            checkpoints: Vec::new(),
        });
        self.push(HistoryEventKind::Committed { entry });
        for member in 1..=2 - u64::from(self.is_follower_lagging) {
            self.reach(member, false);
        }
        self
    }

    fn reach(&mut self, member: u64, snapshot: bool) -> &mut Cluster {
        self.push(HistoryEventKind::Reached {
            member,
            index: self.index,
            snapshot,
        });
        self
    }

    /// Makes member 2 stop applying entries. Member 1 then commits `op`, and the later calls go to member 2.
    fn lag_behind(&mut self, op: &Value) -> &mut Cluster {
        self.is_follower_lagging = true;
        match op["do"] == "login" {
            true => self.log_in(),
            false => self.ok(op),
        };
        self.member = 2;
        self
    }

    fn send(&mut self, op: &Value) -> u64 {
        self.calls += 1;
        self.push(HistoryEventKind::Invoke {
            call: self.calls,
            client: format!("client-{}", self.calls).into(),
            member: self.member,
            token: self.token.filter(|_| op["do"] != "login"),
            op: Box::new(parse(op)),
        });
        self.calls
    }

    /// Ends `call` with `reply`, whose revision is by default the current one.
    fn answer(&mut self, call: u64, reply: &Value) -> &mut Cluster {
        let mut reply = reply.clone();
        let fields = reply.as_object_mut().unwrap();
        fields.entry("revision").or_insert(json!(self.revision));
        let outcome = Outcome::Ok(serde_json::from_value(reply).unwrap());
        self.push(HistoryEventKind::Return { call, outcome });
        self
    }

    fn call(&mut self, op: &Value, reply: &Value) -> &mut Cluster {
        let call = self.send(op);
        if op["do"] == "login" {
            self.commit(ANONYMOUS, op);
        } else if may_write(&parse(op)) {
            self.commit(self.token.map_or(ANONYMOUS, |_| ROOT), op);
        }
        self.answer(call, reply)
    }

    fn ok(&mut self, op: &Value) -> &mut Cluster {
        self.call(op, &json!({}))
    }

    fn log_in(&mut self) -> &mut Cluster {
        self.token = Some(self.ok(&login("p")).calls);
        self
    }

    fn refused(&mut self, op: &Value, (code, message): (&str, &str)) -> &mut Cluster {
        let (call, code) = (self.send(op), code.into());
        let message = format!("etcdserver: {message}").into();
        let outcome = Outcome::Refused { code, message };
        self.push(HistoryEventKind::Return { call, outcome });
        self
    }

    /// Rejects `op` with `error` and its proper code.
    fn rejected(&mut self, op: &Value, error: Refusal) -> &mut Cluster {
        self.refused(op, (code_of(error), error.text()))
    }

    /// Asserts that the history has exactly the finding `signature`, or is `ok` if that is empty.
    #[track_caller]
    fn finds(&self, signature: &str) {
        let report = check(&self.history, RuleSet::Etcd);
        let found = report.findings.iter().map(|it| it.signature.as_str());
        assert_eq!(Vec::from_iter(found).join(" "), signature, "{report:#?}");
        assert!(signature.split_whitespace().all(is_known_signature));
        let is_ok = report.verdict.kind == VerdictKind::Ok;
        assert_eq!(is_ok, signature.is_empty(), "{report:#?}");
    }
}

fn parse(op: &Value) -> Op {
    serde_json::from_value(op.clone()).unwrap()
}

fn login(password: &str) -> Value {
    json!({"do": "login", "user": ROOT, "password": password})
}

/// Returns the response to a read of `a`, whose last write created `revision`.
fn value(value: &str, revision: i64) -> Value {
    let version = revision - 1;
    let pair = json!({"key": "a", "value": value, "create_revision": 2, "mod_revision": revision, "version": version});
    json!({"revision": revision, "kvs": [pair], "count": 1})
}

#[test]
fn simple_token_lives_for_one_lifetime_after_its_last_use() {
    let (read, mut used) = (get("none"), Cluster::new());
    used.wait(8).ok(&read).wait(8);
    used.clone().ok(&read).finds("");
    let rejected = "token/valid-rejected/login-applied";
    used.clone().refused(&read, INVALID_TOKEN).finds(rejected);
    used.wait(4);
    used.clone().refused(&read, INVALID_TOKEN).finds("");
    let accepted = "token/invalid-accepted/kv/simple/expired";
    used.clone().ok(&read).finds(accepted);
    for error in [DENIED, ("FailedPrecondition", "user name not found")] {
        used.clone()
            .refused(&read, error)
            .finds("call/wrong-error/kv");
    }
    let mut used = Cluster::new();
    used.wait(8).ok(&json!({"do": "compact", "revision": 2}));
    used.wait(8).refused(&read, INVALID_TOKEN).finds(rejected);
}

#[test]
fn verdict_names_the_call_that_invalidated_the_token() {
    let mut cluster = Cluster::new();
    let change = json!({"do": "change-password", "user": ROOT, "password": "q"});
    cluster.ok(&change).ok(&get("none"));
    cluster.finds("token/invalid-accepted/kv/simple/password-changed");
    let verdict = check(&cluster.history, RuleSet::Etcd).verdict;
    assert_eq!(verdict.calls, [4, 6, 7]);
}

#[test]
fn rejected_token_is_told_apart_by_the_progress_of_its_member() {
    let mut cluster = Cluster::new();
    cluster.lag_behind(&login("p"));
    let mut lagging = cluster.clone();
    lagging.refused(&get("none"), INVALID_TOKEN);
    lagging.finds("token/valid-rejected/login-not-applied");
    cluster.reach(2, true).refused(&get("none"), INVALID_TOKEN);
    cluster.finds("token/valid-rejected/login-in-snapshot/after-snapshot");
    let mut cluster = Cluster::new();
    cluster.lag_behind(&put("a", "2")).reach(2, true).member = 1;
    cluster
        .lag_behind(&login("p"))
        .refused(&get("none"), INVALID_TOKEN);
    cluster.finds("token/valid-rejected/login-not-applied");
}

#[test]
fn refusal_needs_a_reason_and_the_right_code() {
    let old = ("InvalidArgument", "revision of auth store is old");
    let rows = [
        (old, "token/old-auth-revision"),
        (DENIED, "permission/wrongly-denied"),
        (
            ("InvalidArgument", "user name is empty"),
            "call/wrong-error/kv",
        ),
    ];
    for (error, signature) in rows {
        Cluster::new().refused(&get("a"), error).finds(signature);
    }
    let mut expired = Cluster::new();
    expired
        .wait(20)
        .refused(&get("a"), ("Internal", INVALID_TOKEN.1));
    expired.finds("call/wrong-error/kv");
}

#[test]
fn error_that_a_healthy_voter_has_no_reason_for_is_wrong() {
    let renewal = json!({"do": "lease-keep-alive", "lease": 1});
    let rows = [
        (get("a"), "rpc not supported for learner", "kv"),
        (get("a"), "too many requests", "kv"),
        (get("a"), "not leader", "kv"),
        (get("a"), "user name not found", "kv"),
        (renewal.clone(), "requested lease not found", "lease"),
        (renewal, "mvcc: database space exceeded", "lease"),
    ];
    for (op, message, kind) in rows {
        let mut cluster = with_lease();
        let code = Refusal::from_message(message).map_or("FailedPrecondition", code_of);
        cluster.refused(&op, (code, message));
        cluster.finds(&format!("call/wrong-error/{kind}"));
    }
}

#[test]
fn later_compaction_does_not_excuse_a_missing_previous_value() {
    let watch = json!({"do": "watch", "key": "a", "for_ms": 1, "options": {"prev_kv": true}});
    let mut cluster = Cluster::new();
    let call = cluster.send(&watch);
    let watched = json!({"changes": [{"revision": 3, "key": "a", "value": "2"}], "left": true});
    let none = crate::record::ReturnedKeyValue::default();
    let reply = json!({"revision": 2, "kvs": [none], "watched": watched});
    cluster.ok(&put("a", "2")).answer(call, &reply);
    cluster.ok(&json!({"do": "compact", "revision": 3}));
    cluster.finds("watch/wrong-events/previous-value");
}

#[test]
fn login_is_checked_against_the_password() {
    let failed = (
        "InvalidArgument",
        "authentication failed, invalid user ID or password",
    );
    Cluster::new().refused(&login("q"), failed).finds("");
    let (accepted, rejected) = ("login/wrong-result/accepted", "login/wrong-result/rejected");
    Cluster::new().ok(&login("q")).finds(accepted);
    Cluster::new().refused(&login("p"), failed).finds(rejected);
}

#[test]
fn only_a_serializable_read_may_return_the_old_state_of_its_member() {
    let local = json!({"do": "get", "key": "a", "serializable": true});
    let mut cluster = Cluster::new();
    cluster.lag_behind(&put("a", "2"));
    cluster.clone().call(&local, &value("1", 2)).finds("");
    let (stale, invented) = ("order/none/lost-write", "order/none/wrong-response/kv");
    cluster.clone().call(&get("a"), &value("1", 2)).finds(stale);
    cluster.clone().call(&local, &value("9", 2)).finds(invented);
    let low = format!("{invented}/low-revision");
    cluster.clone().call(&get("a"), &value("9", 2)).finds(&low);
    cluster.reach(2, false).call(&local, &value("1", 2));
    cluster.finds(stale);
    // The member's next response shows that it does have the write.
    cluster.call(&local, &value("2", 3));
    cluster.finds("order/none/stale-read");
}

#[test]
fn log_has_exactly_the_requested_writes() {
    let mut cluster = Cluster::new();
    let call = cluster.send(&put("a", "2"));
    cluster.answer(call, &json!({"revision": 3}));
    cluster.finds("order/none/uncommitted-write");
    let mut cluster = Cluster::new();
    cluster.commit(ROOT, &put("a", "1"));
    cluster.finds("order/none/unrequested-write");
}

#[test]
fn member_must_not_apply_a_rejected_write() {
    let leased = json!({"do": "put", "key": "b", "value": "1", "lease": 7});
    let mut cluster = Cluster::new();
    let call = cluster.send(&leased);
    cluster.commit(ROOT, &leased).revision = 2;
    let message = "etcdserver: requested lease not found".into();
    let code = "NotFound".into();
    let outcome = Outcome::Refused { code, message };
    cluster.push(HistoryEventKind::Return { call, outcome });
    cluster.clone().ok(&get("none")).finds("");
    cluster.call(&get("none"), &json!({"revision": 3}));
    cluster.finds("order/none/rejected-write-applied");
}

#[test]
fn header_has_a_revision_of_its_member() {
    let list = json!({"do": "role-list"});
    Cluster::new().ok(&list).finds("");
    let mut cluster = Cluster::new();
    cluster.call(&list, &json!({"revision": 1}));
    cluster.finds("call/wrong-header/auth");
}

#[test]
fn call_may_time_out_only_near_a_fault() {
    let time_out = |fault: Option<&str>| {
        let mut cluster = Cluster::new();
        let call = cluster.wait(1).send(&get("a"));
        if let Some(what) = fault.map(Box::from) {
            cluster.push(HistoryEventKind::Fault { what });
        }
        let (code, message) = ("DeadlineExceeded".into(), "timeout".into());
        let outcome = Outcome::Unknown { code, message };
        cluster
            .wait(3)
            .push(HistoryEventKind::Return { call, outcome });
        cluster.now_us -= 100;
        cluster.push(HistoryEventKind::Healed);
        cluster
    };
    time_out(Some("kill n1")).finds("");
    time_out(None).finds("call/unanswered/kv");
}

#[test]
fn error_of_a_renewal_answers_the_later_ones_on_its_stream() {
    let renew = json!({"do": "lease-keep-alive", "lease": 1});
    for (gap_us, signature) in [(0, ""), (100, "call/unanswered/lease")] {
        let mut cluster = Cluster::new();
        // The token expires meanwhile.
        let (first, call) = (cluster.wait(20).send(&renew), cluster.send(&renew));
        let (code, message) = (
            INVALID_TOKEN.0.into(),
            format!("etcdserver: {}", INVALID_TOKEN.1).into(),
        );
        let outcome = Outcome::Refused { code, message };
        cluster.push(HistoryEventKind::Return {
            call: first,
            outcome,
        });
        cluster.now_us -= 100 - gap_us;
        let (code, message) = ("Unknown".into(), "the stream ended".into());
        let outcome = Outcome::Unknown { code, message };
        cluster.push(HistoryEventKind::Return { call, outcome });
        cluster.wait(1).push(HistoryEventKind::Healed);
        cluster.finds(signature);
    }
}

/// Returns a cluster in which lease 1 has just been granted for 5 s, and has the key `k`.
fn with_lease() -> Cluster {
    let mut cluster = Cluster::new();
    let grant = json!({"do": "lease-grant", "lease": 1, "ttl": 5});
    cluster.wait(1).call(&grant, &json!({"ttl": 5}));
    cluster.ok(&json!({"do": "put", "key": "k", "value": "v", "lease": 1}));
    cluster
}

#[test]
fn lease_calls_report_the_state_of_the_log() {
    let inspect = json!({"do": "lease-time-to-live", "lease": 1, "keys": true});
    let renew = |lease| json!({"do": "lease-keep-alive", "lease": lease});
    let list = json!({"do": "leases"});
    let rows = [
        (
            &inspect,
            json!({"ttl": 5, "remaining_ttl": 4, "names": ["k"]}),
            "",
        ),
        (
            &inspect,
            json!({"ttl": 5, "remaining_ttl": 4}),
            "lease/wrong-keys/missing-key",
        ),
        (
            &inspect,
            json!({"ttl": 5, "remaining_ttl": 1, "names": ["k"]}),
            "lease/wrong-ttl",
        ),
        (&inspect, json!({"ttl": -1}), "lease/reported-gone"),
        (&renew(1), json!({"ttl": 5}), ""),
        (&renew(1), json!({"ttl": 0}), "lease/reported-gone"),
        (&renew(2), json!({"ttl": 5}), "lease/reported-live"),
        (&list, json!({"names": ["1"]}), ""),
        (&list, json!({}), "lease/wrong-list"),
    ];
    for (op, reply, signature) in rows {
        with_lease().call(op, &reply).finds(signature);
    }
}

#[test]
fn fault_widens_the_bounds_on_the_remaining_ttl() {
    let inspect = json!({"do": "lease-time-to-live", "lease": 1});
    let wrong = "lease/wrong-ttl/after-fault";
    for (remaining, signature) in [(1, wrong), (2, ""), (6, ""), (7, wrong)] {
        let (mut cluster, what) = (with_lease(), "pause n2".into());
        cluster.wait(2).push(HistoryEventKind::Fault { what });
        cluster
            .call(&inspect, &json!({"ttl": 5, "remaining_ttl": remaining}))
            .finds(signature);
    }
}

#[test]
fn missing_lease_in_a_read_does_not_hide_a_later_wrong_response() {
    let read = json!({"do": "get", "key": "k", "options": {"keys_only": true}});
    let pair =
        json!({"key": "k", "value": "", "create_revision": 3, "mod_revision": 3, "version": 1});
    let reply = |lease| json!({"kvs": [pair], "count": 1, "leases": [lease]});
    with_lease().call(&read, &reply(1)).finds("");
    let mut cluster = with_lease();
    cluster.call(&read, &reply(0)).finds("kv/missing-lease");
    cluster.call(&read, &reply(2));
    cluster.finds("kv/missing-lease order/none/wrong-response/kv");
}

#[test]
fn lease_expires_one_ttl_after_its_last_renewal() {
    let rows = [(4, "lease/expired-early"), (5, ""), (9, "lease/overdue")];
    for (seconds, signature) in rows {
        let mut cluster = with_lease();
        let renewal = json!({"do": "lease-keep-alive", "lease": 1});
        cluster.wait(3).call(&renewal, &json!({"ttl": 5}));
        let expiry = json!({"do": "lease-revoke", "lease": 1});
        cluster.wait(seconds).commit(ROOT, &expiry).finds(signature);
    }
}

#[test]
fn lock_is_granted_only_to_the_oldest_key() {
    let rows = [("other/1", ""), ("l/2", "lock/wrong-holder")];
    for (older, signature) in rows {
        let mut cluster = with_lease();
        cluster.ok(&put(older, ""));
        let call = cluster.send(&json!({"do": "lock", "name": "l", "lease": 1}));
        cluster.commit(
            ROOT,
            &json!({"do": "put", "key": "l/1", "value": "", "lease": 1}),
        );
        cluster.answer(call, &json!({})).finds(signature);
    }
}

#[test]
fn campaign_returns_its_own_key() {
    let leader = |key| json!([{"key": key, "value": "v", "create_revision": 4, "mod_revision": 4, "version": 1}]);
    let wrong = "lock/wrong-holder";
    for (kvs, signature) in [
        (leader("e/1"), ""),
        (leader("e/2"), wrong),
        (json!([]), wrong),
    ] {
        let mut cluster = with_lease();
        let call = cluster.send(&json!({"do": "campaign", "name": "e", "lease": 1, "value": "v"}));
        cluster.commit(
            ROOT,
            &json!({"do": "put", "key": "e/1", "value": "v", "lease": 1}),
        );
        cluster.answer(call, &json!({"kvs": kvs})).finds(signature);
    }
}

#[test]
fn misspelt_signatures_are_unknown() {
    let known = ["token", "token/valid-rejected", "token/valid-rejected/jwt"];
    assert!(known.into_iter().all(is_known_signature));
    let misspelt = [
        "tok",
        "token/valid",
        "token/valid-rejected/jw",
        "token/invalid-accepted/jwt",
        "",
    ];
    assert!(!misspelt.into_iter().any(is_known_signature));
}

#[test]
fn order_of_ties_does_not_make_a_read_look_revoked() {
    let mut cluster = Cluster::new();
    let keys = Vec::from_iter((10..23).map(|number| format!("t{number}")));
    let pairs = keys.iter().rev().zip((3..16).rev()).map(|(key, at)| {
        json!({"key": key, "value": "1", "create_revision": at, "mod_revision": at, "version": 1})
    });
    let reply = json!({"kvs": Vec::from_iter(pairs), "count": 13, "leases": vec![0; 13]});
    for key in &keys {
        cluster.ok(&put(key, "1"));
    }
    cluster.ok(&json!({"do": "user-add", "user": "alice", "password": "p"}));
    cluster.ok(&json!({"do": "grant-role", "user": "alice", "role": ROOT}));
    let alice = cluster
        .ok(&json!({"do": "login", "user": "alice", "password": "p"}))
        .calls;
    let root = cluster.token.replace(alice);
    let read = cluster.send(
        &json!({"do": "get", "key": "t", "range_end": "u", "options": {"sort_by": "version"}}),
    );
    cluster.token = root;
    cluster.ok(&json!({"do": "revoke-role", "user": "alice", "role": ROOT}));
    cluster.answer(read, &reply).finds("");
}

#[test]
fn read_must_be_allowed_in_the_state_that_it_returns() {
    let mut cluster = Cluster::new();
    cluster.ok(&json!({"do": "user-add", "user": "alice", "password": "p"}));
    cluster.ok(&json!({"do": "grant-role", "user": "alice", "role": ROOT}));
    let alice = cluster
        .ok(&json!({"do": "login", "user": "alice", "password": "p"}))
        .calls;
    let root = cluster.token.replace(alice);
    let read = cluster.send(&json!({"do": "get", "key": "b", "count_only": true}));
    cluster.token = root;
    cluster.ok(&json!({"do": "revoke-role", "user": "alice", "role": ROOT}));
    cluster.ok(&put("a", "2"));
    cluster.clone().answer(read, &json!({"count": 0})).finds("");
    cluster
        .ok(&put("b", "secret"))
        .answer(read, &json!({"count": 1}));
    cluster.finds("kv/read-without-access/revoked");
}
