//! Tests of tokens on lagging members, and of the limit on calls that wait for such a member to catch up.

use super::test_cluster::{error_code_and_text, simulate};
use std::time::Duration;
use tokio::time::{Instant, sleep};

#[test]
fn call_with_a_new_token_waits_for_a_lagging_member_to_catch_up() {
    for seed in 0..5 {
        simulate(seed, None, |cluster| async move {
            cluster.enable_auth().await;
            cluster.isolate(2);
            // Retry, because the isolated member may have been the leader.
            let token = loop {
                match cluster.client(0).login("alice", "alicepw").await {
                    Ok(token) => break token,
                    Err(_) => sleep(Duration::from_millis(100)).await,
                }
            };
            let start = Instant::now();
            let client = cluster.client(2).with("token", &token);
            let reader = client.clone();
            let read = tokio::spawn(async move { reader.get("foo", true).await });
            let write = tokio::spawn(async move { client.set("foo", "late").await });
            sleep(Duration::from_secs(1)).await;
            cluster.heal(2);
            read.await.unwrap().unwrap();
            write.await.unwrap().unwrap();
            assert!(
                start.elapsed() >= Duration::from_secs(1),
                "the calls returned before the member was reconnected"
            );
        });
    }
}

#[test]
fn unverifiable_token_gets_status_unavailable_on_an_isolated_member() {
    simulate(1, None, |cluster| async move {
        cluster.enable_auth().await;
        cluster.isolate(2);
        let token = loop {
            match cluster.client(0).login("alice", "alicepw").await {
                Ok(token) => break token,
                Err(_) => sleep(Duration::from_millis(100)).await,
            }
        };
        let client = cluster.client(2).with("token", &token);
        let read = client.get("foo", true).await;
        assert_eq!(
            error_code_and_text(&read).map(|(code, _)| code),
            Some(14),
            "{read:?}"
        );
        let write = client.set("foo", "lost").await;
        assert_eq!(
            error_code_and_text(&write).map(|(code, _)| code),
            Some(14),
            "{write:?}"
        );
    });
}

#[test]
fn lagging_member_serves_a_burst_of_calls_with_a_token_that_it_has_yet_to_apply() {
    simulate(1, None, |cluster| async move {
        cluster.enable_auth().await;
        cluster.isolate(2);
        tokio::time::sleep(std::time::Duration::from_secs(5)).await;
        let token = cluster.client(0).login("root", "rootpw").await.unwrap();
        let mut calls = Vec::new();
        for _ in 0..3 {
            let client = cluster.client(2).with("token", &token);
            for _ in 0..1_000 {
                let client = client.clone();
                calls.push(tokio::spawn(async move { client.get("foo", true).await }));
            }
        }
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        cluster.heal(2);
        for call in calls {
            assert_eq!(error_code_and_text(&call.await.unwrap()), None);
        }
    });
}
