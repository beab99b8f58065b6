//! Tests of users without a password, of passwords that are empty, too long or hashed, and of the errors of logins.

use super::script::*;
use super::{VerdictKind, assert_passes, assert_violates, verdict_of};
use crate::model::Refusal;
use crate::record::{HistoryEventKind, Op, Outcome, Reply};

/// Builds a history in which root makes `change`, and then `user` logs in with `password`. The login ends with
/// `refusal`, or succeeds if that is `None`. Returns the history builder and the login's call number.
fn login_after(
    change: Op,
    (user, password): (&str, &str),
    refusal: Option<Refusal>,
) -> (TestHistoryBuilder, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    script.execute("root", 1, Some(root), change);
    let call = script.invoke("client", 2, None, login(user, password));
    let answer = match refusal {
        Some(refusal) => Err(refusal),
        None => {
            let request = script.propose(call);
            script.commit_as(request, 0, Ok(Reply::default()))
        }
    };
    script.respond(call, answer);
    (script, call)
}

#[test]
fn login_outcome_follows_from_the_form_of_the_password() {
    use Refusal::{AuthFailed, NoPasswordUser, NotEnabled};
    let change = |id| change_password("alice", id);
    let outcomes = [None, Some(AuthFailed), Some(NoPasswordUser)];
    for (op, credentials, expected) in [
        (user_add("bob", "@empty"), ("bob", "@empty"), None),
        (change("@empty"), ("alice", "@empty"), Some(AuthFailed)),
        (change("@longest:a"), ("alice", "@too-long:a"), None),
        (
            change("@longest:a"),
            ("alice", "@too-long:b"),
            Some(AuthFailed),
        ),
        (change("@hash:new"), ("alice", "new"), None),
        (change("@hash:new"), ("alice", "old"), Some(AuthFailed)),
        (
            user_add("bob", "@no-password:b"),
            ("bob", "b"),
            Some(NoPasswordUser),
        ),
        (Op::AuthDisable {}, ("alice", "wrong"), Some(NotEnabled)),
    ] {
        for outcome in outcomes.into_iter().chain([Some(NotEnabled)]) {
            let (script, call) = login_after(op.clone(), credentials, outcome);
            match outcome == expected {
                true => assert_passes(&script.history()),
                false => {
                    let verdict = verdict_of(&script.history());
                    assert_eq!(
                        (verdict.kind, verdict.property.as_deref(), verdict.calls[0]),
                        (VerdictKind::Violation, Some("P5"), call)
                    );
                }
            }
        }
    }
}

#[test]
fn too_long_password_and_malformed_hash_must_be_rejected() {
    for id in ["@too-long:new", "@malformed-hash"] {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let call = script.force_allow("root", 1, Some(root), change_password("alice", id));
        assert_violates(&script.history(), "P1", &[call], &[]);
    }
}

#[test]
fn login_must_not_time_out_before_its_deadline_unless_the_password_keeps_changing() {
    for (duration_ms, changes, is_correct) in [
        (6_000, 0, true),
        (100, 0, false),
        (100, 7, false),
        (100, 8, true),
    ] {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let call = script.invoke("client", 2, None, login("alice", "wrong"));
        for _ in 0..changes {
            script.execute("root", 1, Some(root), change_password("alice", "new"));
        }
        script.wait_ms(duration_ms);
        let outcome = Outcome::Unknown {
            code: "Unavailable".into(),
            message: "etcdserver: request timed out".into(),
        };
        script.push(HistoryEventKind::Return { call, outcome });
        match is_correct {
            true => assert_passes(&script.history()),
            false => assert_violates(&script.history(), "P17", &[call], &["before its deadline"]),
        }
    }
}
