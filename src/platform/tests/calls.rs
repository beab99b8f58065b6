//! Tests of unary and streaming calls on a healthy or slightly lossy network.

use super::fixture::{PINGS, TestServer, channel, client, simulate, sleep_ms};
use super::probe::{ProbeClient, item};
use bytes::Bytes;
use madsim::net::NetSim;
use std::time::Duration;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;

#[test]
fn unary_and_streaming_calls_keep_order_on_lossy_network() {
    for seed in 0..5 {
        simulate(seed, 0.05, || async {
            let _server = TestServer::new(Some(PINGS)).await;
            let mut client = client(None);

            let echoed = loop {
                // A packet lost while connecting appears as a refused connection.
                match client.echo(item(7, 0)).await {
                    Ok(response) => break response.into_inner(),
                    Err(status) => assert!(crate::platform::is_unsent(&status), "{status}"),
                }
            };
            assert_eq!(echoed.number, 7);

            let mut tail = client.tail(item(50, 1)).await.unwrap().into_inner();
            let mut numbers = Vec::new();
            while let Some(item) = tail.message().await.unwrap() {
                numbers.push(item.number);
            }
            assert_eq!(numbers, (0..50).collect::<Vec<_>>());

            let (sender, receiver) = tokio::sync::mpsc::channel(4);
            let responses = client.exchange(ReceiverStream::new(receiver)).await;
            let mut responses = responses.unwrap().into_inner();
            for number in 0..50 {
                sender.send(item(number, 0)).await.unwrap();
                assert_eq!(responses.message().await.unwrap().unwrap().number, number);
            }
            drop(sender);
            assert_eq!(
                responses.message().await.unwrap(),
                None,
                "a half-close ends the response stream"
            );
        });
    }
}

#[test]
fn large_bodies_arrive_intact() {
    simulate(1, 0.0, || async {
        let _server = TestServer::new(None).await;
        let data: Vec<u8> = (0..3_000_000_u32).map(|n| n.to_le_bytes()[0]).collect();
        let mut request = item(1, 0);
        request.data = Bytes::from(data);
        let response = client(None).echo(request.clone()).await.unwrap();
        assert_eq!(response.into_inner(), request);
    });
}

#[test]
fn channel_clones_run_calls_concurrently() {
    simulate(2, 0.0, || async {
        let server = TestServer::new(None).await;
        let channel = channel(None);
        let start = Instant::now();
        let calls: Vec<_> = (0..100)
            .map(|number| {
                let mut client = ProbeClient::new(channel.clone());
                tokio::spawn(async move { client.echo(item(number, 1_000)).await })
            })
            .collect();
        for call in calls {
            call.await.unwrap().unwrap();
        }
        assert!(start.elapsed() < Duration::from_millis(1_100));
        assert_eq!(server.probe.finished(), 100);
    });
}

#[test]
fn idle_connection_without_keepalive_sends_nothing() {
    simulate(3, 0.0, || async {
        let _server = TestServer::new(None).await;
        let mut client = client(None);
        client.echo(item(0, 0)).await.unwrap();
        sleep_ms(1_000).await;
        let before = NetSim::current().stat().msg_count;
        sleep_ms(60_000).await;
        assert_eq!(NetSim::current().stat().msg_count, before);
    });
}

#[test]
fn simulation_run_is_determined_by_its_seed() {
    let run = |seed| {
        simulate(seed, 0.01, || async {
            let start = Instant::now();
            let _server = TestServer::new(Some(PINGS)).await;
            let mut client = client(Some(PINGS));
            for number in 0..100 {
                // Refused connections are an expected part of the run.
                let _ = client.echo(item(number, 3)).await;
            }
            (start.elapsed(), NetSim::current().stat().msg_count)
        })
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}
