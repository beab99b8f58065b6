//! Tests of JWTs. The claimed auth revision is checked against the state (P6, P18), and the expiry time against the
//! clock of the member that handles the call (P7, P17).

use super::script::*;
use super::{breaks, passes};
use crate::model::Refusal;
use crate::record::{Op, Outcome, Signed, SignedRules, What};

/// JWT TTL in these tests, in milliseconds.
const TTL_MS: i64 = 10_000;

impl Script {
    /// Performs a login that issues a JWT which claims auth revision `revision` and is valid for `lives_ms`.
    fn log_in_signed(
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

    /// Records a JWT that is signed outside the cluster. Returns the AuthStatus call that supplied its auth revision
    /// and identifies it.
    fn signed_outside(&mut self, user: &str, revision: u64, lives_ms: i64) -> u64 {
        let call = self.read_at("issuer", 1, None, Op::AuthStatus {}, self.index());
        self.sign(call, user, revision, lives_ms);
        let Some(What::Signed(signed)) = self.events.last().map(|event| event.what.clone()) else {
            unreachable!("it was just pushed")
        };
        self.states.iter_mut().for_each(|state| state.know(&signed));
        self.bearers.insert(call, user.to_owned());
        call
    }

    /// Maps a rejection to the error that the client receives. A caller whose token was ignored gets an invalid-token
    /// error.
    pub(in crate::checker::tests) fn told(&self, call: u64, refusal: Refusal) -> Refusal {
        let has_token = |what: &What| matches!(what, What::Invoke { call: number, token: Some(_), .. } if *number == call);
        match refusal {
            Refusal::UserEmpty if self.events.iter().any(|event| has_token(&event.what)) => {
                Refusal::InvalidToken
            }
            refusal => refusal,
        }
    }

    fn sign(&mut self, call: u64, user: &str, revision: u64, lives_ms: i64) {
        let now_us = i64::try_from(self.now_us).unwrap();
        self.push(What::Signed(Box::new(Signed {
            call,
            user: user.into(),
            revision,
            expires_us: now_us + lives_ms * 1_000,
            forged: false,
        })));
    }
}

/// Returns a cluster with auth enabled and JWTs, and root's and alice's logins. Member 3 can only verify JWTs.
fn logged_in() -> (Script, u64, u64) {
    let mut script = Script::new();
    script.signed = Some(SignedRules {
        ttl_s: 10,
        verify_only: vec![3],
    });
    for op in setup() {
        script.done("root", 1, None, op);
    }
    let revision = script.model().accounts().revision();
    let root = script.log_in_signed(1, ("root", "r"), revision, TTL_MS);
    let alice = script.log_in_signed(2, ("alice", "old"), revision, TTL_MS);
    (script, root, alice)
}

fn revision(script: &Script) -> u64 {
    script.model().accounts().revision()
}

#[test]
fn keys_need_the_newest_revision_and_administration_does_not() {
    let (mut script, root, alice) = logged_in();
    script.done("alice", 3, Some(alice), put("/app/x", "1"));
    script.done("root", 1, Some(root), user_add("bob", "b"));
    let refused = script.done("alice", 3, Some(alice), put("/app/x", "2"));
    let read = script.invoke("alice", 2, Some(alice), get("/app/x"));
    script.end(read, Err(Refusal::OldRevision));
    script.done("root", 1, Some(root), user_add("carol", "c"));
    let told = script.events.iter().find_map(|event| match &event.what {
        What::Return { call, outcome } if *call == refused => Some(outcome.clone()),
        _ => None,
    });
    assert!(matches!(told, Some(Outcome::Refused { message, .. }) if message.contains("is old")));
    passes(&script.history());

    let (mut script, root, alice) = logged_in();
    script.done("root", 1, Some(root), user_add("bob", "b"));
    let call = script.forced("alice", 3, Some(alice), put("/app/x", "2"));
    let words = ["should have been refused with `revision of auth store is old`"];
    breaks(&script.history(), "P1", &[call], &words);
}

#[test]
fn nobody_is_refused_as_old_while_nothing_has_changed() {
    let (mut script, _, alice) = logged_in();
    let call = script.denied(
        "alice",
        Some(alice),
        put("/app/x", "1"),
        Refusal::OldRevision,
    );
    breaks(
        &script.history(),
        "P18",
        &[call, alice],
        &["was the newest"],
    );

    let (mut script, _, alice) = logged_in();
    let read = script.invoke("alice", 2, Some(alice), get("/app/x"));
    script.end(read, Err(Refusal::OldRevision));
    breaks(&script.history(), "P1", &[read], &["wrong all the time"]);
}

#[test]
fn what_moves_the_users_epoch_ends_a_signed_token() {
    let (mut script, root, alice) = logged_in();
    let change = script.done("root", 1, Some(root), change_password("alice", "new"));
    let mut right = script;
    right.done("alice", 3, Some(alice), get("/app/x"));
    right.done("alice", 3, Some(alice), Op::LeaseGrant { lease: 7, ttl: 9 });
    let call = right.forced("alice", 3, Some(alice), put("/app/x", "2"));
    let words = ["claims auth revision", "had ended that"];
    breaks(&right.history(), "P6", &[call, alice, change], &words);
}

#[test]
fn a_login_claims_the_revision_of_its_own_entry() {
    for off in [-1, 1] {
        let (mut script, ..) = logged_in();
        let wrong = revision(&script).checked_add_signed(off).unwrap();
        let login = script.log_in_signed(1, ("alice", "old"), wrong, TTL_MS);
        let words = ["gave a token that names alice and claims auth revision"];
        breaks(&script.history(), "P6", &[login], &words);
    }
}

#[test]
fn a_token_lives_as_long_as_the_signers_clock_says() {
    for (lives_ms, property) in [(TTL_MS - 1_100, "P7"), (TTL_MS + 100, "P17")] {
        let (mut script, ..) = logged_in();
        let now = revision(&script);
        let login = script.log_in_signed(1, ("alice", "old"), now, lives_ms);
        breaks(
            &script.history(),
            property,
            &[login],
            &["tokens live for 10 s"],
        );
    }
    let (mut script, ..) = logged_in();
    set_clock(&mut script, 1, 3_000);
    let now = revision(&script);
    script.log_in_signed(1, ("alice", "old"), now, TTL_MS + 2_500);
    passes(&script.history());
}

/// Sets the member's wall clock ahead by `ahead_ms` from now on.
fn set_clock(script: &mut Script, member: u64, ahead_ms: i64) {
    script.push(What::Clock {
        member,
        ahead_us: ahead_ms * 1_000,
        drift_ppm: 0,
    });
}

#[test]
fn a_token_is_over_where_the_clock_says_so_and_nowhere_else() {
    let (mut script, _, alice) = logged_in();
    set_clock(&mut script, 3, TTL_MS);
    script.done("alice", 2, Some(alice), put("/app/x", "1"));
    let early = script.invoke("alice", 3, Some(alice), put("/app/x", "2"));
    script.end(early, Err(Refusal::InvalidToken));
    let mut wrong = script.clone().history();
    passes(&wrong);
    // The same error is a violation on a member whose clock is correct.
    for event in &mut wrong.events {
        if let What::Invoke { call, member, .. } = &mut event.what
            && *call == early
        {
            *member = 2;
        }
    }
    breaks(&wrong, "P7", &[early], &["good all the time"]);

    script.wait_ms(TTL_MS.unsigned_abs());
    let late = script.forced("alice", 2, Some(alice), put("/app/x", "3"));
    breaks(
        &script.history(),
        "P17",
        &[late, alice],
        &["had been over for"],
    );
}

#[test]
fn tokens_signed_outside_are_good_for_whom_they_name() {
    let (mut script, root, _) = logged_in();
    let now = revision(&script);
    let minted = script.signed_outside("alice", now, TTL_MS);
    script.done("alice", 3, Some(minted), put("/app/x", "1"));
    // A JWT is invalid if it claims a future auth revision, or one from before the user's last password change.
    let future = script.signed_outside("alice", now + 2, TTL_MS);
    let call = script.invoke("alice", 3, Some(future), put("/app/x", "2"));
    script.end(call, Err(Refusal::InvalidToken));
    script.done("root", 1, Some(root), change_password("alice", "new"));
    let old = script.invoke("alice", 3, Some(minted), get("/app/x"));
    script.end(old, Err(Refusal::InvalidToken));
    passes(&script.history());
}

#[test]
fn a_member_that_only_verifies_signs_for_nobody() {
    let (mut script, ..) = logged_in();
    let login = script.invoke("alice", 3, None, login("alice", "old"));
    script.end(login, Err(Refusal::VerifyOnly));
    passes(&script.history());

    for (member, password) in [(1, "old"), (3, "wrong")] {
        let (mut script, ..) = logged_in();
        let login = script.invoke(
            "alice",
            member,
            None,
            super::script::login("alice", password),
        );
        script.end(login, Err(Refusal::VerifyOnly));
        breaks(&script.history(), "P1", &[login], &["wrong all the time"]);
    }
}

#[test]
fn a_signed_token_names_its_user_also_where_auth_is_still_off() {
    // The write is sent before auth is enabled and is committed afterwards.
    let late_write = |is_named| {
        let mut script = Script::new();
        script.signed = Some(SignedRules {
            ttl_s: 10,
            verify_only: Vec::new(),
        });
        let setup = setup();
        for op in &setup[..6] {
            script.done("root", 1, None, op.clone());
        }
        let now = revision(&script);
        let alice = script.signed_outside("alice", now, TTL_MS);
        let write = script.invoke("alice", 2, Some(alice), put("/app/x", "1"));
        script.done("root", 1, None, setup[6].clone());
        let request = script.propose(write);
        let answer = script.commit_from(request, now, is_named);
        script.end(write, answer);
        (script.history(), write)
    };
    passes(&late_write(true).0);
    let (history, write) = late_write(false);
    breaks(&history, "P8", &[write], &["names nobody"]);
}

#[test]
fn a_member_that_lacks_the_login_believes_what_the_token_says() {
    let (mut script, ..) = logged_in();
    let before = script.index();
    let now = revision(&script);
    let alice = script.log_in_signed(1, ("alice", "old"), now, TTL_MS);
    let read = script.invoke("alice", 2, Some(alice), local_get("/app/x"));
    script.push(What::Served {
        member: 2,
        call: read,
        index: before,
    });
    let found = script.model().keys().look_up(&local_get("/app/x"));
    script.end(read, Ok(found));
    passes(&script.history());
}

#[test]
fn a_local_read_is_refused_as_old_in_the_state_that_its_member_shows() {
    let (mut script, root, alice) = logged_in();
    script.done("root", 1, Some(root), user_add("bob", "b"));
    let old = script.index();
    script.done("root", 1, Some(root), change_password("alice", "new"));
    // The member has applied the password change, but has not published that view yet.
    let read = script.invoke("alice", 2, Some(alice), local_get("/app/x"));
    script.push(What::Served {
        member: 2,
        call: read,
        index: old,
    });
    script.end(read, Err(Refusal::OldRevision));
    passes(&script.history());
}

#[test]
fn whoever_is_taken_for_nobody_hears_that_the_token_is_no_good() {
    // The JWT has expired, and the member that handles the call has not yet applied AuthEnable.
    let ignored = |told| {
        let (mut script, _, alice) = logged_in();
        let now = revision(&script);
        script.wait_ms(TTL_MS.unsigned_abs());
        let write = script.invoke("alice", 3, Some(alice), put("/app/x", "1"));
        let request = script.propose(write);
        let decided = script.commit_from(request, now, false);
        assert_eq!(decided, Err(Refusal::UserEmpty));
        let outcome = refused(told);
        script.push(What::Return {
            call: write,
            outcome,
        });
        (script.history(), write)
    };
    passes(&ignored(Refusal::InvalidToken).0);
    let (history, write) = ignored(Refusal::UserEmpty);
    breaks(
        &history,
        "P1",
        &[write],
        &["but was told `etcdserver: user name is empty`"],
    );
}
