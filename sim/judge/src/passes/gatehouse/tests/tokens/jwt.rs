//! Tests of JWTs. A JWT's claimed auth revision is checked against the auth state (P6, P18). Its expiry time is checked
//! against the clock of the member that handles the call (P7, P17).

use super::script::*;
use super::{assert_passes, assert_violates};
use crate::model::Refusal;
use crate::record::{
    ClusterJwtSettings, HistoryEventKind, IssuedJwt, Op, Outcome, WatchCallResult, WatchRequest,
};

/// JWT TTL in these tests, in milliseconds.
const TTL_MS: i64 = 10_000;

impl TestHistoryBuilder {
    /// Records a login that issues a JWT, and returns the login's call number. The JWT claims the auth revision
    /// `revision`, and is valid for `lives_ms` milliseconds.
    fn log_in_with_jwt(
        &mut self,
        member: u64,
        (user, password): (&str, &str),
        revision: u64,
        lives_ms: i64,
    ) -> u64 {
        let call = self.log_in(user, member, user, password);
        self.sign(call, user, revision, lives_ms);
        call
    }

    /// Records a JWT that a signer outside the cluster created, without a login. The signer first sends an AuthStatus
    /// call. The function returns the number of this call, because the history identifies the JWT by that number.
    fn sign_externally(&mut self, user: &str, revision: u64, lives_ms: i64) -> u64 {
        let call = self.read_at("issuer", 1, None, Op::AuthStatus {}, self.index());
        self.sign(call, user, revision, lives_ms);
        let Some(HistoryEventKind::Signed(signed)) =
            self.events.last().map(|event| event.what.clone())
        else {
            unreachable!("the last event is the JWT that was just recorded")
        };
        self.states
            .iter_mut()
            .for_each(|state| state.register_jwt(&signed));
        self.external_users.insert(call, user.to_owned());
        call
    }

    /// Returns the error that the client receives when the log entry of `call` is rejected with `refusal`.
    ///
    /// Usually this is `refusal` itself. If the member ignored the call's token and so rejected the caller as
    /// anonymous, the client receives an invalid-token error instead.
    pub(in crate::passes::gatehouse::tests) fn client_error(
        &self,
        call: u64,
        refusal: Refusal,
    ) -> Refusal {
        let has_token = |what: &HistoryEventKind| matches!(what, HistoryEventKind::Invoke { call: number, token: Some(_), .. } if *number == call);
        match refusal {
            Refusal::UserEmpty if self.events.iter().any(|event| has_token(&event.what)) => {
                Refusal::InvalidToken
            }
            refusal => refusal,
        }
    }

    fn sign(&mut self, call: u64, user: &str, revision: u64, lives_ms: i64) {
        let now_us = i64::try_from(self.now_us).unwrap();
        self.push(HistoryEventKind::Signed(Box::new(IssuedJwt {
            call,
            user: user.into(),
            revision,
            expires_us: now_us + lives_ms * 1_000,
            forged: false,
        })));
    }
}

/// Builds a cluster that has auth enabled and issues JWTs. Member 3 can verify JWTs but cannot sign them. Root and
/// alice have logged in.
///
/// Returns the history builder, the call number of root's login, and the call number of alice's login.
fn logged_in() -> (TestHistoryBuilder, u64, u64) {
    let mut script = TestHistoryBuilder::new();
    script.signed = Some(ClusterJwtSettings {
        ttl_s: 10,
        verify_only: vec![3],
    });
    for op in setup() {
        script.execute("root", 1, None, op);
    }
    let revision = script.model().accounts().revision();
    let root = script.log_in_with_jwt(1, ("root", "r"), revision, TTL_MS);
    let alice = script.log_in_with_jwt(2, ("alice", "old"), revision, TTL_MS);
    (script, root, alice)
}

fn revision(script: &TestHistoryBuilder) -> u64 {
    script.model().accounts().revision()
}

#[test]
fn jwt_with_an_old_auth_revision_is_rejected_for_kv_calls_but_not_for_admin_calls() {
    let (mut script, root, alice) = logged_in();
    script.execute("alice", 3, Some(alice), put("/app/x", "1"));
    script.execute("root", 1, Some(root), user_add("bob", "b"));
    let refused = script.execute("alice", 3, Some(alice), put("/app/x", "2"));
    let read = script.invoke("alice", 2, Some(alice), get("/app/x"));
    script.respond(read, Err(Refusal::OldRevision));
    script.execute("root", 1, Some(root), user_add("carol", "c"));
    let returned = script.events.iter().find_map(|event| match &event.what {
        HistoryEventKind::Return { call, outcome } if *call == refused => Some(outcome.clone()),
        _ => None,
    });
    assert!(
        matches!(returned, Some(Outcome::Refused { message, .. }) if message.contains("is old"))
    );
    assert_passes(&script.history());

    let (mut script, root, alice) = logged_in();
    let change = script.execute("root", 1, Some(root), user_add("bob", "b"));
    let call = script.force_allow("alice", 3, Some(alice), put("/app/x", "2"));
    let words = [
        "should have been refused with `revision of auth store is old`",
        "made its JWT old",
    ];
    assert_violates(&script.history(), "P1", &[call, change], &words);
}

#[test]
fn old_auth_revision_error_without_an_auth_change_is_a_violation() {
    let (mut script, _, alice) = logged_in();
    let call = script.force_deny(
        "alice",
        Some(alice),
        put("/app/x", "1"),
        Refusal::OldRevision,
    );
    assert_violates(
        &script.history(),
        "P18",
        &[call, alice],
        &["and the current one is"],
    );

    let (mut script, _, alice) = logged_in();
    let read = script.invoke("alice", 2, Some(alice), get("/app/x"));
    script.respond(read, Err(Refusal::OldRevision));
    assert_violates(
        &script.history(),
        "P1",
        &[read],
        &["no state during the call justifies"],
    );
}

#[test]
fn password_change_invalidates_a_jwt() {
    let (mut script, root, alice) = logged_in();
    let change = script.execute("root", 1, Some(root), change_password("alice", "new"));
    let mut correct = script;
    correct.execute("alice", 3, Some(alice), get("/app/x"));
    correct.execute("alice", 3, Some(alice), Op::LeaseGrant { lease: 7, ttl: 9 });
    let call = correct.force_allow("alice", 3, Some(alice), put("/app/x", "2"));
    let words = ["had ended its JWT of auth revision"];
    assert_violates(&correct.history(), "P6", &[call, alice, change], &words);
}

#[test]
fn jwt_must_contain_the_auth_revision_at_the_time_of_login() {
    for off in [-1, 1] {
        let (mut script, ..) = logged_in();
        let wrong = revision(&script).checked_add_signed(off).unwrap();
        let login = script.log_in_with_jwt(1, ("alice", "old"), wrong, TTL_MS);
        let words = ["issued a JWT for alice with auth revision"];
        assert_violates(&script.history(), "P6", &[login], &words);
    }
}

#[test]
fn jwt_lifetime_must_equal_the_ttl_on_the_signing_members_clock() {
    for (lives_ms, property) in [(TTL_MS - 1_100, "P7"), (TTL_MS + 100, "P17")] {
        let (mut script, ..) = logged_in();
        let now = revision(&script);
        let login = script.log_in_with_jwt(1, ("alice", "old"), now, lives_ms);
        assert_violates(
            &script.history(),
            property,
            &[login],
            &["the token TTL is 10 s"],
        );
    }
    let (mut script, ..) = logged_in();
    set_clock(&mut script, 1, 3_000);
    let now = revision(&script);
    script.log_in_with_jwt(1, ("alice", "old"), now, TTL_MS + 2_500);
    assert_passes(&script.history());
}

/// Makes the wall clock of `member` run `ahead_ms` milliseconds ahead of the simulated time, from this point of the
/// history on.
fn set_clock(script: &mut TestHistoryBuilder, member: u64, ahead_ms: i64) {
    script.push(HistoryEventKind::Clock {
        member,
        ahead_us: ahead_ms * 1_000,
        drift_ppm: 0,
    });
}

#[test]
fn jwt_expires_according_to_each_members_own_clock() {
    let (mut script, _, alice) = logged_in();
    set_clock(&mut script, 3, TTL_MS);
    script.execute("alice", 2, Some(alice), put("/app/x", "1"));
    let early = script.invoke("alice", 3, Some(alice), put("/app/x", "2"));
    script.respond(early, Err(Refusal::InvalidToken));
    let mut wrong = script.clone().history();
    assert_passes(&wrong);
    // The same error is a violation on a member whose clock is correct.
    for event in &mut wrong.events {
        if let HistoryEventKind::Invoke { call, member, .. } = &mut event.what
            && *call == early
        {
            *member = 2;
        }
    }
    assert_violates(&wrong, "P7", &[early, alice], &["nothing had ended it"]);

    script.wait_ms(TTL_MS.unsigned_abs());
    let late = script.force_allow("alice", 2, Some(alice), put("/app/x", "3"));
    assert_violates(&script.history(), "P17", &[late, alice], &["had expired"]);
}

#[test]
fn externally_signed_jwt_is_valid_for_the_user_it_names() {
    let (mut script, root, _) = logged_in();
    let now = revision(&script);
    let minted = script.sign_externally("alice", now, TTL_MS);
    script.execute("alice", 3, Some(minted), put("/app/x", "1"));
    // A JWT is invalid if it claims a future auth revision, or one from before the user's last password change.
    let future = script.sign_externally("alice", now + 2, TTL_MS);
    let call = script.invoke("alice", 3, Some(future), put("/app/x", "2"));
    script.respond(call, Err(Refusal::InvalidToken));
    script.execute("root", 1, Some(root), change_password("alice", "new"));
    let old = script.invoke("alice", 3, Some(minted), get("/app/x"));
    script.respond(old, Err(Refusal::InvalidToken));
    assert_passes(&script.history());
}

#[test]
fn jwt_signing_error_is_allowed_only_from_a_member_without_a_signing_key() {
    let (mut script, ..) = logged_in();
    let login = script.invoke("alice", 3, None, login("alice", "old"));
    script.respond(login, Err(Refusal::VerifyOnly));
    assert_passes(&script.history());

    for (member, password) in [(1, "old"), (3, "wrong")] {
        let (mut script, ..) = logged_in();
        let login = script.invoke(
            "alice",
            member,
            None,
            super::script::login("alice", password),
        );
        script.respond(login, Err(Refusal::VerifyOnly));
        assert_violates(
            &script.history(),
            "P1",
            &[login],
            &["no state during the call justifies"],
        );
    }
}

#[test]
fn jwt_identifies_its_user_even_while_auth_is_disabled() {
    // The write is sent before auth is enabled and is committed afterwards.
    let late_write = |is_named| {
        let mut script = TestHistoryBuilder::new();
        script.signed = Some(ClusterJwtSettings {
            ttl_s: 10,
            verify_only: Vec::new(),
        });
        let setup = setup();
        for op in &setup[..6] {
            script.execute("root", 1, None, op.clone());
        }
        let now = revision(&script);
        let alice = script.sign_externally("alice", now, TTL_MS);
        let write = script.invoke("alice", 2, Some(alice), put("/app/x", "1"));
        script.execute("root", 1, None, setup[6].clone());
        let request = script.propose(write);
        let answer = script.commit_from(request, now, is_named);
        script.respond(write, answer);
        (script.history(), write)
    };
    assert_passes(&late_write(true).0);
    let (history, write) = late_write(false);
    assert_violates(&history, "P8", &[write], &["names no user"]);
}

#[test]
fn lagging_member_may_accept_a_jwt_before_applying_the_login() {
    let (mut script, ..) = logged_in();
    let before = script.index();
    let now = revision(&script);
    let alice = script.log_in_with_jwt(1, ("alice", "old"), now, TTL_MS);
    let read = script.invoke("alice", 2, Some(alice), local_get("/app/x"));
    script.push(HistoryEventKind::Served {
        member: 2,
        call: read,
        index: before,
    });
    let found = script.model().keys().look_up(&local_get("/app/x"));
    script.respond(read, Ok(found));
    assert_passes(&script.history());
}

#[test]
fn serializable_read_may_check_a_jwt_against_stale_auth_state() {
    let (mut script, root, alice) = logged_in();
    script.execute("root", 1, Some(root), user_add("bob", "b"));
    let old = script.index();
    script.execute("root", 1, Some(root), change_password("alice", "new"));
    // The member has applied the password change, but still serves reads from the state before it.
    let read = script.invoke("alice", 2, Some(alice), local_get("/app/x"));
    script.push(HistoryEventKind::Served {
        member: 2,
        call: read,
        index: old,
    });
    script.respond(read, Err(Refusal::OldRevision));
    assert_passes(&script.history());
}

#[test]
fn expired_jwt_must_fail_with_invalid_token_rather_than_empty_user_name() {
    // The JWT has expired, and the member that handles the call has not yet applied AuthEnable.
    let ignored = |error| {
        let (mut script, _, alice) = logged_in();
        let now = revision(&script);
        script.wait_ms(TTL_MS.unsigned_abs());
        let write = script.invoke("alice", 3, Some(alice), put("/app/x", "1"));
        let request = script.propose(write);
        let decided = script.commit_from(request, now, false);
        assert_eq!(decided, Err(Refusal::UserEmpty));
        let outcome = refused(error);
        script.push(HistoryEventKind::Return {
            call: write,
            outcome,
        });
        (script.history(), write)
    };
    assert_passes(&ignored(Refusal::InvalidToken).0);
    let (history, write) = ignored(Refusal::UserEmpty);
    assert_violates(
        &history,
        "P1",
        &[write],
        &["but returned `etcdserver: user name is empty`"],
    );
}

#[test]
fn idle_watch_must_end_when_the_key_of_its_jwt_is_removed() {
    let watch_after_removal = |open_ms, left| {
        let (mut script, _, alice) = logged_in();
        let load = |key| HistoryEventKind::KeysLoaded {
            member: 2,
            oldest_key: key,
            newest_key: key,
            signing_key: key,
        };
        script.push(HistoryEventKind::Role {
            member: 1,
            term: 1,
            leader: true,
        });
        script.push(load(1));
        script.push(HistoryEventKind::SignedWith {
            call: alice,
            signing_key: 1,
        });
        let op = Op::Watch(WatchRequest {
            key: "/app/x".into(),
            range_end: "".into(),
            start_revision: 0,
            for_ms: 9_000,
            options: Default::default(),
        });
        let watch = script.invoke("alice", 2, Some(alice), op);
        let index = script.applied(2);
        let mut reply = script.serve(watch, index).unwrap();
        script.wait_ms(3_000);
        script.push(load(2));
        script.wait_ms(open_ms);
        reply.watched = Some(Box::new(WatchCallResult {
            left,
            ..WatchCallResult::default()
        }));
        script.respond(watch, Ok(reply));
        (script.history(), [watch, alice])
    };
    assert_passes(&watch_after_removal(1_000, true).0);
    assert_passes(&watch_after_removal(3_000, false).0);
    let (history, calls) = watch_after_removal(3_000, true);
    assert_violates(
        &history,
        "P13",
        &calls,
        &["was still open", "removed key 1"],
    );
}

#[test]
fn call_with_an_expired_jwt_must_not_fail_for_another_reason() {
    let (mut script, _, alice) = logged_in();
    script.execute("alice", 2, Some(alice), put("/other", "1"));
    assert_passes(&script.clone().history());
    script.wait_ms(TTL_MS.unsigned_abs() + 100);
    let late = script.execute("alice", 2, Some(alice), put("/other", "2"));
    let words = ["passed authentication", "had expired"];
    assert_violates(&script.history(), "P17", &[late, alice], &words);
}
