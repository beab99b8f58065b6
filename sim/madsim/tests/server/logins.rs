//! Tests of logins: a login that races with a password change (also with deliberately planted bugs), and the limit on
//! login retries.

use super::test_cluster::{error_code_and_text, simulate};
use gatehouse::planted::Bug;
use std::time::Duration;
use tokio::time::sleep;

const AUTH_FAILED: (i32, &str) = (
    3,
    "etcdserver: authentication failed, invalid user ID or password",
);

/// Outcome of a login that uses the old password while that password is being changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LoginDuringPasswordChangeOutcome {
    /// The login failed and no token was issued.
    Rejected,
    /// The login returned a token, but the password change invalidated that token.
    IssuedAndRevoked,
    /// The login returned a token, and the token was still valid after the password change. A correct server never
    /// produces this outcome.
    Survived,
}

/// Changes a user's password while a login with the old password is in progress, and returns the outcome of the login.
/// `seed` determines when the login starts.
fn run_login_race(seed: u64, bug: Option<Bug>) -> LoginDuringPasswordChangeOutcome {
    simulate(seed, bug, move |cluster| async move {
        let root = cluster.enable_auth().await;
        let login = tokio::spawn({
            let client = cluster.client(1);
            async move {
                sleep(Duration::from_millis(seed * 5)).await;
                client.login("alice", "alicepw").await
            }
        });
        // Hashing takes as long as verifying. Logins with low seeds finish before the change, and those with high seeds
        // begin before it and finish after it.
        sleep(Duration::from_millis(60)).await;
        root.change_password("alice", "newpw").await.unwrap();
        let Ok(token) = login.await.unwrap() else {
            return LoginDuringPasswordChangeOutcome::Rejected;
        };
        let used = cluster
            .client(2)
            .with("token", &token)
            .get("foo", false)
            .await;
        match error_code_and_text(&used) {
            None => LoginDuringPasswordChangeOutcome::Survived,
            Some(error) => {
                assert_eq!(error, (16, "etcdserver: invalid auth token"));
                LoginDuringPasswordChangeOutcome::IssuedAndRevoked
            }
        }
    })
}

fn distinct_race_outcomes(bug: Option<Bug>) -> Vec<LoginDuringPasswordChangeOutcome> {
    let mut outcomes: Vec<LoginDuringPasswordChangeOutcome> =
        (0..24).map(|seed| run_login_race(seed, bug)).collect();
    outcomes.sort_unstable();
    outcomes.dedup();
    outcomes
}

#[test]
fn login_racing_with_a_password_change_leaves_no_valid_token() {
    assert_eq!(
        distinct_race_outcomes(None),
        [
            LoginDuringPasswordChangeOutcome::Rejected,
            LoginDuringPasswordChangeOutcome::IssuedAndRevoked
        ]
    );
}

#[test]
fn reading_the_password_version_too_late_lets_a_token_survive_a_password_change() {
    assert!(
        distinct_race_outcomes(Some(Bug::AuthnChangepwToctouC))
            .contains(&LoginDuringPasswordChangeOutcome::Survived)
    );
}

#[test]
fn skipping_the_password_version_check_lets_a_token_survive_a_password_change() {
    assert!(
        distinct_race_outcomes(Some(Bug::AuthnChangepwToctouA))
            .contains(&LoginDuringPasswordChangeOutcome::Survived)
    );
}

#[test]
fn login_retries_when_password_changes_during_verification() {
    for seed in 0..5 {
        simulate(seed, None, |cluster| async move {
            let root = cluster.enable_auth().await;
            let change = tokio::spawn(async move { root.change_password("alice", "newpw").await });
            // The new hash is stored 80 to 120 ms after the call. The login starts to verify against the old hash
            // before that.
            sleep(Duration::from_millis(60)).await;
            cluster.client(1).login("alice", "newpw").await.unwrap();
            change.await.unwrap().unwrap();
        });
    }
}

#[test]
fn failed_login_takes_at_least_as_long_as_a_bcrypt_check() {
    simulate(1, None, |cluster| async move {
        cluster.enable_auth().await;
        let client = cluster.client(1);
        for (name, password) in [("alice", "wrong"), ("nobody", "wrong")] {
            let start = tokio::time::Instant::now();
            assert_eq!(
                error_code_and_text(&client.login(name, password).await),
                Some(AUTH_FAILED)
            );
            assert!(
                start.elapsed() >= Duration::from_millis(80),
                "the login of {name} failed too quickly to include a hash comparison"
            );
        }
    });
}

#[test]
fn login_times_out_if_password_keeps_changing() {
    simulate(1, None, |cluster| async move {
        let root = cluster.enable_auth().await;
        let hash = bcrypt::hash("alicepw", 4).unwrap();
        let password_changer = tokio::spawn(async move {
            loop {
                root.change_hash("alice", &hash).await.unwrap();
            }
        });
        let login = cluster.client(1).login("alice", "alicepw").await;
        assert_eq!(
            error_code_and_text(&login),
            Some((14, "etcdserver: request timed out"))
        );
        password_changer.abort();
        // Other users are unaffected, and the user can log in once the password stops changing.
        cluster.client(1).login("root", "rootpw").await.unwrap();
        cluster.client(1).login("alice", "alicepw").await.unwrap();
    });
}

/// Isolates one member, changes a user's password on the other members, and then logs in on the isolated member with
/// the new password. The member is reconnected while the login is in progress. Returns the result of the login.
fn login_on_lagging_member(bug: Option<Bug>) -> Result<String, tonic::Status> {
    simulate(3, bug, |cluster| async move {
        let root = cluster.enable_auth().await;
        cluster.isolate(2);
        // Retry, because the isolated member may have been the leader.
        while root.change_password("alice", "newpw").await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
        let client = cluster.client(2);
        let login = tokio::spawn(async move { client.login("alice", "newpw").await });
        sleep(Duration::from_secs(1)).await;
        cluster.heal(2);
        login.await.unwrap()
    })
}

#[test]
fn lagging_member_accepts_login_with_newly_changed_password() {
    login_on_lagging_member(None).unwrap();
}

#[test]
fn login_without_read_index_rejects_a_new_password_on_a_lagging_member() {
    let login = login_on_lagging_member(Some(Bug::AuthnChangepwToctouB));
    assert_eq!(error_code_and_text(&login), Some(AUTH_FAILED));
}
