//! Tests each coverage point with a minimal history that hits it and a similar one that does not.
//!
//! The file is long because there are many coverage points.

use super::{CoverageCounts, CoveragePoint, count};
use crate::model::Refusal;
use crate::record::{
    ClusterJwtSettings, EntryAppliedEvent, Event, FORMAT_VERSION, Grant, GrantKind, Header,
    History, HistoryEventKind, IssuedJwt, LeaseExpiryDetails, Op, Outcome, RefreshedOrExpiredToken,
    Reply, SnapshotInstalledEvent, WatchCallResult, WatchRequest,
};

/// Builds a history for the tests of coverage counting. Each event is one millisecond after the previous event. While
/// the field `frozen` is true, time does not advance.
#[derive(Default)]
struct CoverageHistoryBuilder {
    events: Vec<Event>,
    now_us: u64,
    calls: u64,
    index: u64,
    frozen: bool,
    /// Whether the builder gives new log entries the user alice and an outdated auth revision. This imitates an auth
    /// change that happens after a member has looked up alice's token and before her entry is applied.
    has_stale_auth_revision: bool,
}

impl CoverageHistoryBuilder {
    fn push(&mut self, what: HistoryEventKind) {
        if !self.frozen {
            self.now_us += 1000;
        }
        let at_us = self.now_us;
        self.events.push(Event { at_us, what });
    }

    fn send(&mut self, member: u64, token: Option<u64>, op: Op) -> u64 {
        self.calls += 1;
        let call = self.calls;
        self.push(HistoryEventKind::Invoke {
            call,
            client: format!("c{call}").as_str().into(),
            member,
            token,
            op: Box::new(op),
        });
        call
    }

    /// Commits `call` as the next log entry with the result `decision`, and applies it on members 1 and 2.
    fn commit(&mut self, call: u64, decision: &str) {
        self.index += 1;
        let (member, request_id) = (1, 100 + self.index);
        self.push(HistoryEventKind::Proposed {
            member,
            call,
            request_id,
        });
        for member in [1, 2] {
            self.apply(member, self.index, request_id, decision);
        }
    }

    fn apply(&mut self, member: u64, index: u64, request_id: u64, decision: &str) {
        let (user, auth_revision) = if self.has_stale_auth_revision {
            ("alice", 1)
        } else {
            ("", 0)
        };
        self.push(HistoryEventKind::Applied(Box::new(EntryAppliedEvent {
            member,
            index,
            term: 1,
            request_id,
            kind: "".into(),
            user: user.into(),
            header_auth_revision: 0,
            decision: decision.into(),
            auth_revision,
            auth_enabled: false,
            compacted: 0,
            kv_revision: 0,
            digest: 0,
            tokens: Box::default(),
            lease: None,
            since_0_10: false,
            deleted_role: "".into(),
        })));
    }

    /// Records that the lagging member `member` applies the latest log entry.
    fn catch_up(&mut self, member: u64) {
        self.apply(member, self.index, 100 + self.index, "ok");
    }

    fn respond(&mut self, call: u64, outcome: Outcome) {
        self.push(HistoryEventKind::Return { call, outcome });
    }

    fn execute(&mut self, member: u64, token: Option<u64>, op: Op) -> u64 {
        let call = self.send(member, token, op);
        self.commit(call, "ok");
        self.respond(call, ok());
        call
    }

    fn log_in(&mut self, member: u64, user: &str) -> u64 {
        self.execute(member, None, login(user))
    }

    fn fault(&mut self, what: &str) {
        self.push(HistoryEventKind::Fault { what: what.into() });
    }

    fn elect(&mut self, member: u64) {
        let (term, leader) = (2, true);
        self.push(HistoryEventKind::Role {
            member,
            term,
            leader,
        });
    }

    /// Returns a history builder for a cluster that has auth enabled. The user `alice` has the role `writer`, which may
    /// read and write the key range `[a, b)`.
    fn with_auth() -> CoverageHistoryBuilder {
        let mut script = CoverageHistoryBuilder::default();
        for op in [
            user_add("root"),
            grant("root", "root"),
            user_add("alice"),
            Op::RoleAdd {
                role: "writer".into(),
            },
            Op::GrantPermission {
                role: "writer".into(),
                grant: Grant {
                    kind: GrantKind::Readwrite,
                    key: "a".into(),
                    range_end: "b".into(),
                },
            },
            grant("alice", "writer"),
            Op::AuthEnable {},
        ] {
            script.execute(1, None, op);
        }
        script
    }

    fn marks(self) -> CoverageCounts {
        count(&History {
            header: Header {
                version: FORMAT_VERSION,
                members: 3,
                ..Header::default()
            },
            events: self.events,
        })
    }
}

fn login(user: &str) -> Op {
    Op::Login {
        user: user.into(),
        password: "p".into(),
    }
}

fn user_add(user: &str) -> Op {
    Op::UserAdd {
        user: user.into(),
        password: "p".into(),
    }
}

fn user_delete(user: &str) -> Op {
    Op::UserDelete { user: user.into() }
}

fn grant(user: &str, role: &str) -> Op {
    Op::GrantRole {
        user: user.into(),
        role: role.into(),
    }
}

fn revoke() -> Op {
    Op::RevokeRole {
        user: "alice".into(),
        role: "writer".into(),
    }
}

fn put() -> Op {
    Op::put("a1", "v")
}

fn get() -> Op {
    Op::get("a1", "", 0)
}

fn ok() -> Outcome {
    Outcome::Ok(Box::default())
}

fn denied() -> Outcome {
    refused_with(Refusal::PermissionDenied)
}

fn refused_with(refusal: Refusal) -> Outcome {
    Outcome::Refused {
        code: "PermissionDenied".into(),
        message: refusal.text().into(),
    }
}

fn unavailable(message: &str) -> Outcome {
    Outcome::Unknown {
        code: "Unavailable".into(),
        message: message.into(),
    }
}

/// Asserts which coverage points the history in `script` reaches. Each coverage point in `expected` must be reached the
/// given number of times. No other coverage point may be reached.
#[track_caller]
fn check(script: CoverageHistoryBuilder, expected: &[(CoveragePoint, u64)]) {
    let marks = script.marks();
    assert_eq!(marks.len(), CoveragePoint::ALL.len());
    for mark in CoveragePoint::ALL {
        let count = expected.iter().find(|(known, _)| *known == mark);
        assert_eq!(
            marks[mark.name()],
            count.map_or(0, |(_, count)| *count),
            "{mark:?}"
        );
    }
}

#[test]
fn coverage_counts_a_snapshot_only_once_installed() {
    let mut script = CoverageHistoryBuilder::default();
    script.push(HistoryEventKind::SnapshotSent {
        member: 1,
        to: 3,
        index: 7,
    });
    script.push(HistoryEventKind::Installed(Box::new(
        SnapshotInstalledEvent {
            member: 3,
            index: 7,
            term: 1,
            auth_revision: 1,
            auth_enabled: false,
            kv_revision: 1,
            digest: 0,
        },
    )));
    check(script, &[(CoveragePoint::SnapshotInstalled, 1)]);
}

#[test]
fn coverage_counts_each_login_retry() {
    let mut script = CoverageHistoryBuilder::with_auth();
    let call = script.send(1, None, login("alice"));
    script.commit(call, "again");
    script.commit(call, "again");
    script.commit(call, "ok");
    script.respond(call, ok());
    check(script, &[(CoveragePoint::LoginRepeated, 2)]);
}

#[test]
fn coverage_counts_a_successful_kv_call_concurrent_with_an_auth_change() {
    let mut script = CoverageHistoryBuilder::with_auth();
    let alice = script.log_in(1, "alice");
    script.execute(1, Some(alice), put());
    script.has_stale_auth_revision = true;
    // Neither an admin call nor a rejected put counts.
    script.execute(1, Some(alice), user_add("bob"));
    let call = script.send(1, Some(alice), put());
    script.commit(call, "permission denied");
    script.respond(call, denied());
    script.execute(1, Some(alice), put());
    check(script, &[(CoveragePoint::AuthChangedInFlight, 1)]);
}

#[test]
fn coverage_counts_a_token_issued_by_one_member_and_used_on_another() {
    let mut script = CoverageHistoryBuilder::with_auth();
    let alice = script.log_in(1, "alice");
    script.execute(1, Some(alice), put());
    script.execute(2, Some(alice), put());
    // AuthStatus does not count, because it needs no token.
    script.execute(2, Some(alice), Op::AuthStatus {});
    check(script, &[(CoveragePoint::TokenUsedOnOtherMember, 1)]);
}

#[test]
fn coverage_counts_a_call_that_waits_for_its_token_to_replicate() {
    let mut script = CoverageHistoryBuilder::with_auth();
    let alice = script.log_in(3, "alice");
    let call = script.send(3, Some(alice), get());
    script.catch_up(3);
    script.respond(call, ok());
    let call = script.send(3, Some(alice), get());
    script.respond(call, ok());
    check(script, &[(CoveragePoint::TokenWaited, 1)]);
}

#[test]
fn coverage_counts_a_call_timing_out_before_the_token_has_replicated() {
    let mut script = CoverageHistoryBuilder::with_auth();
    let alice = script.log_in(3, "alice");
    let calls: Vec<u64> = (0..3).map(|_| script.send(3, Some(alice), get())).collect();
    script.respond(calls[0], unavailable("etcdserver: no leader"));
    script.respond(calls[1], unavailable("connection reset"));
    script.catch_up(3);
    script.respond(calls[2], unavailable("etcdserver: request timed out"));
    check(script, &[(CoveragePoint::TokenWaitTimedOut, 1)]);
}

#[test]
fn coverage_counts_permission_revocations_with_at_least_eight_writes_in_flight() {
    for (writes, count) in [(7, 0), (8, 1)] {
        let mut script = CoverageHistoryBuilder::with_auth();
        let alice = script.log_in(1, "alice");
        for _ in 0..writes {
            script.send(1, Some(alice), put());
        }
        // Reads do not count, nor does an auth change that leaves alice's permissions intact.
        script.send(1, Some(alice), get());
        script.execute(1, None, user_add("bob"));
        script.execute(1, None, revoke());
        check(
            script,
            &[(CoveragePoint::RevokeWithEightWritesInFlight, count)],
        );
    }
}

#[test]
fn coverage_does_not_count_a_revocation_with_no_writes_in_flight() {
    let mut script = CoverageHistoryBuilder::with_auth();
    let alice = script.log_in(1, "alice");
    for _ in 0..8 {
        script.execute(1, Some(alice), put());
    }
    script.execute(1, None, revoke());
    check(script, &[]);
}

#[test]
fn coverage_counts_disabling_auth_only_if_valid_tokens_exist() {
    let mut script = CoverageHistoryBuilder::with_auth();
    script.log_in(1, "alice");
    script.execute(1, None, Op::AuthDisable {});
    script.execute(1, None, Op::AuthEnable {});
    // The first AuthDisable invalidated alice's token, and deleting her invalidates the next token.
    script.execute(1, None, Op::AuthDisable {});
    script.execute(1, None, Op::AuthEnable {});
    script.log_in(1, "alice");
    script.execute(1, None, user_delete("alice"));
    script.execute(1, None, Op::AuthDisable {});
    check(script, &[(CoveragePoint::AuthOffWithLiveTokens, 1)]);
}

/// Commits a log entry that no client proposed, such as a token expiry. The entry gets the result `decision`. The
/// callback `make` is called once for each member's record of the entry, and fills in the remaining fields.
fn commit_internal(
    script: &mut CoverageHistoryBuilder,
    decision: &str,
    make: impl Fn(&mut EntryAppliedEvent),
) {
    script.commit(0, decision);
    for event in script.events.iter_mut().rev().take(2) {
        if let HistoryEventKind::Applied(applied) = &mut event.what {
            make(applied);
        }
    }
}

#[test]
fn coverage_does_not_count_disabling_auth_when_all_tokens_have_expired() {
    let mut script = CoverageHistoryBuilder::with_auth();
    script.log_in(1, "alice");
    let login_index = script.index;
    commit_internal(&mut script, "ok", |applied| {
        applied.kind = "token-expire".into();
        applied.tokens = vec![RefreshedOrExpiredToken {
            login_index,
            refresh_count: 0,
        }]
        .into();
    });
    script.execute(1, None, Op::AuthDisable {});
    check(script, &[]);
}

#[test]
fn coverage_counts_only_successful_automatic_compactions() {
    let mut script = CoverageHistoryBuilder::default();
    script.execute(1, None, Op::Compact { revision: 1 });
    for decision in ["ok", "mvcc: required revision has been compacted"] {
        commit_internal(&mut script, decision, |applied| {
            applied.kind = "auto-compact".into()
        });
    }
    check(script, &[(CoveragePoint::AutoCompacted, 1)]);
}

/// Commits a log entry that expires lease 7, provided that the lease was last renewed at log index `renewed_index`.
/// `revision` is the key-value revision after the entry.
fn expire_lease(script: &mut CoverageHistoryBuilder, renewed_index: u64, revision: i64) {
    commit_internal(script, "ok", |applied| {
        applied.kind = "lease-expire".into();
        applied.kv_revision = revision;
        let lease = 7;
        applied.lease = Some(Box::new(LeaseExpiryDetails {
            lease,
            renewed_index,
        }));
    });
}

#[test]
fn coverage_counts_lease_expiries_by_outcome() {
    let granted = || {
        let mut script = CoverageHistoryBuilder::default();
        script.execute(1, None, Op::LeaseGrant { lease: 7, ttl: 5 });
        let index = script.index;
        (script, index)
    };
    let (mut script, index) = granted();
    expire_lease(&mut script, index, 1);
    check(script, &[(CoveragePoint::LeaseExpired, 1)]);
    let (mut without_keys, index) = granted();
    expire_lease(&mut without_keys, index, 0);
    check(without_keys, &[]);
    let (mut renewed, index) = granted();
    renewed.execute(1, None, Op::LeaseKeepAlive { lease: 7 });
    expire_lease(&mut renewed, index, 0);
    check(renewed, &[(CoveragePoint::LeaseExpiryOutrun, 1)]);
}

#[test]
fn coverage_counts_a_watch_only_if_the_server_cancels_it() {
    let mut script = CoverageHistoryBuilder::with_auth();
    for ended in [Some("etcdserver: permission denied".into()), None] {
        let watch = Op::Watch(WatchRequest {
            key: "a".into(),
            range_end: "".into(),
            start_revision: 0,
            for_ms: 10,
            options: Default::default(),
        });
        let call = script.send(1, None, watch);
        let watched = WatchCallResult {
            ended,
            ..WatchCallResult::default()
        };
        let reply = Reply {
            watched: Some(Box::new(watched)),
            ..Reply::default()
        };
        script.respond(call, Outcome::Ok(Box::new(reply)));
    }
    check(script, &[(CoveragePoint::WatchEnded, 1)]);
}

#[test]
fn coverage_counts_enabling_auth_only_if_a_read_is_in_flight() {
    let mut script = CoverageHistoryBuilder::with_auth();
    script.execute(1, None, Op::AuthDisable {});
    // A login is not a read, and AuthEnable has no effect while auth is already enabled.
    script.send(2, None, login("alice"));
    script.execute(1, None, Op::AuthEnable {});
    script.execute(1, None, Op::AuthDisable {});
    script.send(2, None, get());
    script.execute(1, None, Op::AuthEnable {});
    script.execute(1, None, Op::AuthEnable {});
    check(script, &[(CoveragePoint::EnableDuringRead, 1)]);
}

#[test]
fn coverage_counts_logins_in_flight_during_a_leader_change() {
    let mut script = CoverageHistoryBuilder::with_auth();
    script.elect(1);
    script.log_in(1, "alice");
    let call = script.send(1, None, login("alice"));
    script.elect(2);
    script.commit(call, "ok");
    script.respond(call, ok());
    check(script, &[(CoveragePoint::LoginOverLeaderChange, 1)]);
}

#[test]
fn coverage_counts_two_auth_changes_applied_at_the_same_time() {
    let mut script = CoverageHistoryBuilder::with_auth();
    let calls = [
        script.send(1, None, user_add("bob")),
        script.send(1, None, user_add("carol")),
    ];
    for (request_id, call) in [(900, calls[0]), (901, calls[1])] {
        let member = 1;
        script.push(HistoryEventKind::Proposed {
            member,
            call,
            request_id,
        });
    }
    let next = script.index + 1;
    for member in [1, 2] {
        // On member 2, time passes between the two entries.
        script.frozen = member == 1;
        script.apply(member, next, 900, "ok");
        script.apply(member, next + 1, 901, "ok");
    }
    check(script, &[(CoveragePoint::TwoAuthChangesAtOnce, 1)]);
}

#[test]
fn coverage_counts_recreating_an_admin_user_with_a_call_in_flight() {
    let mut script = CoverageHistoryBuilder::with_auth();
    let alice = script.log_in(1, "alice");
    let before = script.send(1, Some(alice), user_add("x"));
    script.respond(before, unavailable("lost"));
    script.send(1, Some(alice), user_add("bob"));
    // A key-value write is not an admin call.
    script.send(1, Some(alice), put());
    script.execute(1, None, user_delete("alice"));
    script.send(1, Some(alice), user_add("carol"));
    script.execute(1, None, user_add("alice"));
    check(script, &[(CoveragePoint::AdminRecreatedInFlight, 1)]);
}

#[test]
fn coverage_counts_logins_while_a_minority_of_members_is_down() {
    let mut script = CoverageHistoryBuilder::with_auth();
    script.fault("kill n3");
    script.log_in(1, "alice");
    // A member that is down for only part of the login does not count. Neither do two of three members, which are a
    // majority.
    let call = script.send(1, None, login("alice"));
    script.push(HistoryEventKind::Started {
        member: 3,
        index: 0,
    });
    script.commit(call, "ok");
    script.respond(call, ok());
    script.fault("kill n3");
    script.fault("kill n2");
    script.log_in(1, "alice");
    check(script, &[(CoveragePoint::MinorityDownWithLogins, 1)]);
}

#[test]
fn coverage_counts_disk_faults_and_log_truncations() {
    let mut script = CoverageHistoryBuilder::with_auth();
    script.fault("power of n1 failed between two commits");
    script.fault("power of n1 failed inside a commit");
    script.fault("n2 removed the log's entries 7 to 9");
    script.fault("n2 stopped by itself: the store failed");
    script.fault("n3 stopped for its disk: the store failed");
    script.fault("n3 stopped for its disk: the store failed");
    check(
        script,
        &[
            (CoveragePoint::PowerCutInCommit, 1),
            (CoveragePoint::ConflictingTailRemoved, 1),
            (CoveragePoint::StoppedForDisk, 2),
        ],
    );
}

#[test]
fn coverage_ignores_events_after_the_faults_are_healed() {
    let mut script = CoverageHistoryBuilder::with_auth();
    script.push(HistoryEventKind::Healed);
    let call = script.send(1, None, login("alice"));
    script.commit(call, "again");
    check(script, &[]);
}

#[test]
fn coverage_counts_jwts_rejected_for_expiry_or_an_old_auth_revision() {
    let signed = |script: &mut CoverageHistoryBuilder, expires_us| {
        let call = script.log_in(1, "alice");
        script.push(HistoryEventKind::Signed(Box::new(IssuedJwt {
            call,
            user: "alice".into(),
            revision: 1,
            expires_us,
            forged: false,
        })));
        call
    };
    let mut script = CoverageHistoryBuilder::with_auth();
    let expired = signed(&mut script, 0);
    let valid = signed(&mut script, 1_000_000);
    let (invalid, old) = (Refusal::InvalidToken, Refusal::OldRevision);
    for (token, refusal) in [(expired, invalid), (valid, invalid), (valid, old)] {
        let call = script.send(2, Some(token), put());
        script.respond(call, refused_with(refusal));
    }
    let marks = script.marks();
    assert_eq!((marks["claim-expired"], marks["claim-too-old"]), (1, 1));
}

#[test]
fn coverage_counts_electing_a_leader_that_cannot_sign_jwts() {
    let mut script = CoverageHistoryBuilder::default();
    (1..3).for_each(|member| script.elect(member));
    let header = Header {
        members: 3,
        signed: Some(ClusterJwtSettings {
            ttl_s: 1,
            verify_only: vec![2, 3],
        }),
        ..Header::default()
    };
    let events = script.events;
    assert_eq!(count(&History { header, events })["verifier-leads"], 1);
}
