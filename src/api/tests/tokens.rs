//! Tests of tokens on lagging members, and of the limit on calls that wait for such a member to catch up.

use super::test_cluster::{error_code_and_text, simulate};
use crate::api::service::limits::TOKEN_WAITERS_MAX;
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
fn lagging_member_rejects_calls_when_too_many_await_token_validation() {
    simulate(1, None, |cluster| async move {
        cluster.enable_auth().await;
        cluster.isolate(2);
        let mut calls = Vec::new();
        for _ in 0..3 {
            let client = cluster.client(2).with("token", "aaaaaaaaaaaaaaaa.1000000");
            for _ in 0..1_000 {
                let client = client.clone();
                calls.push(tokio::spawn(async move { client.get("foo", true).await }));
            }
        }
        let (mut waited, mut rejected) = (0, 0);
        for call in calls {
            match error_code_and_text(&call.await.unwrap()) {
                Some((2, "etcdserver: too many requests")) => rejected += 1,
                Some((14, _)) => waited += 1,
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(waited + rejected, 3_000);
        // The connections leave room for the calls of another one.
        assert!(
            (1_000..TOKEN_WAITERS_MAX - 100).contains(&waited),
            "{waited}"
        );
    });
}
