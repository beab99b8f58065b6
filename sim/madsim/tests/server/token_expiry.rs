//! Tests of simple token expiry. Any call on any member counts as a use of the token.

use super::test_cluster::{TestCluster, error_code_and_text, simulate_with};
use std::time::Duration;
use tokio::time::sleep;

const TTL: Duration = Duration::from_secs(2);

/// Time after which an unused token is certain to have expired. It is a little more than 1.5 times the token TTL.
const EXPIRED_IDLE_TIME: Duration = Duration::from_millis(3_200);

const INVALID: Option<(i32, &str)> = Some((16, "etcdserver: invalid auth token"));

/// Logs in twice to get two tokens. Keeps using the first token for about five times the token TTL, on each member in
/// turn, and leaves the second token unused. Returns whether the unused token is still accepted afterwards.
async fn idle_token_works(cluster: TestCluster) -> bool {
    cluster.enable_auth().await;
    let used = cluster.client(0).login("alice", "alicepw").await.unwrap();
    let idle = cluster.client(1).login("alice", "alicepw").await.unwrap();
    for round in 0..6 {
        sleep(TTL * 4 / 5).await;
        let client = cluster.client(round % 3).with("token", &used);
        client.get("foo", round % 2 == 0).await.unwrap();
    }
    sleep(EXPIRED_IDLE_TIME - TTL * 4 / 5).await;
    let response = cluster
        .client(2)
        .with("token", &idle)
        .get("foo", false)
        .await;
    if response.is_err() {
        assert_eq!(error_code_and_text(&response), INVALID);
    }
    response.is_ok()
}

#[test]
fn token_expires_only_if_unused_on_every_member() {
    for seed in 0..4 {
        assert!(!simulate_with(TTL, seed, None, idle_token_works));
    }
}

#[cfg(feature = "all-bugs")]
#[test]
fn planted_expiry_bug_keeps_an_idle_token_valid() {
    let bug = Some(gatehouse::planted::Bug::named("token-lifetime/b")[0]);
    assert!(simulate_with(TTL, 0, bug, idle_token_works));
}

#[test]
fn using_a_token_extends_its_lifetime_even_if_the_call_fails() {
    simulate_with(TTL, 1, None, |cluster| async move {
        let root = cluster.enable_auth().await;
        let token = cluster.client(0).login("alice", "alicepw").await.unwrap();
        let alice = cluster.client(1).with("token", &token);
        // Root's token stays idle during this loop.
        for _ in 0..4 {
            sleep(TTL * 4 / 5).await;
            let rejected = alice.change_hash("nobody", "hash").await;
            assert_eq!(
                error_code_and_text(&rejected),
                Some((9, "etcdserver: user name not found"))
            );
        }
        assert_eq!(error_code_and_text(&root.get("foo", false).await), INVALID);
        alice.get("foo", false).await.unwrap();
    });
}
