//! Tests of calls while the server is killed, restarted, partitioned or paused.

use super::fixture::{
    DETECTION_TIME, PINGS, TestServer, UnresponsiveServerFault, channel, client, simulate, sleep_ms,
};
use super::probe::{ProbeClient, item};
use crate::platform::{UNSENT, is_unsent};
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;

#[test]
fn calls_fail_when_the_server_is_killed_and_succeed_after_its_restart() {
    for seed in 0..5 {
        simulate(seed, 0.0, || async {
            let server = TestServer::new(None).await;
            let client = client(None);
            let mut unary_client = client.clone();
            let unary = tokio::spawn(async move { unary_client.echo(item(0, 60_000)).await });
            let mut tail = client.clone().tail(item(100, 1_000)).await.unwrap();
            let (sender, receiver) = tokio::sync::mpsc::channel(4);
            sender.send(item(0, 0)).await.unwrap();
            let requests = ReceiverStream::new(receiver);
            let mut exchange = client.clone().exchange(requests).await.unwrap();
            assert!(tail.get_mut().message().await.unwrap().is_some());
            assert!(exchange.get_mut().message().await.unwrap().is_some());
            sleep_ms(50).await;

            let start = Instant::now();
            server.kill();
            for status in [
                unary.await.unwrap().unwrap_err(),
                tail.get_mut().message().await.unwrap_err(),
                exchange.get_mut().message().await.unwrap_err(),
            ] {
                assert_eq!(status.code(), Code::Unavailable, "{status}");
                assert!(!is_unsent(&status), "it may have been executed: {status}");
            }
            assert!(start.elapsed() < Duration::from_millis(50));

            let refused = client.clone().echo(item(0, 0)).await.unwrap_err();
            assert_eq!(refused.code(), Code::Unavailable);
            assert!(is_unsent(&refused));
            assert!(refused.message().starts_with(UNSENT), "{refused}");

            server.restart().await;
            client.clone().echo(item(1, 0)).await.unwrap();
        });
    }
}

#[test]
fn keepalive_detects_an_unresponsive_server_and_the_client_reconnects_later() {
    for fault in UnresponsiveServerFault::ALL {
        for seed in 0..5 {
            simulate(seed, 0.0, move || async move {
                let server = TestServer::new(None).await;
                let mut client = client(Some(PINGS));
                client.echo(item(0, 0)).await.unwrap();
                let mut waiting = client.clone();
                let call = tokio::spawn(async move { waiting.echo(item(0, 60_000)).await });
                let mut tail = client.tail(item(1_000, 100)).await.unwrap().into_inner();
                sleep_ms(100).await;

                let start = Instant::now();
                server.break_link(fault);
                let status = call.await.unwrap().unwrap_err();
                assert_eq!(status.code(), Code::Unavailable, "{fault:?}: {status}");
                assert!(!is_unsent(&status), "{fault:?}: {status}");
                let broken = loop {
                    if let Err(status) = tail.message().await {
                        break status;
                    }
                };
                assert_eq!(broken.code(), Code::Unavailable, "{fault:?}: {broken}");
                assert!(
                    start.elapsed() < DETECTION_TIME,
                    "{fault:?}: {:?}",
                    start.elapsed()
                );

                sleep_ms(20_000).await;
                server.heal(fault);
                let start = Instant::now();
                client.echo(item(1, 0)).await.unwrap();
                assert!(start.elapsed() < Duration::from_millis(100), "{fault:?}");
            });
        }
    }
}

#[test]
fn call_to_an_unresponsive_server_hangs_if_keepalive_is_disabled() {
    for fault in UnresponsiveServerFault::ALL {
        simulate(1, 0.0, move || async move {
            let server = TestServer::new(None).await;
            let channel = channel(None);
            let mut client = ProbeClient::new(channel.clone());
            client.echo(item(0, 0)).await.unwrap();
            server.break_link(fault);
            let mut waiting = client.clone();
            let mut call = tokio::spawn(async move { waiting.echo(item(0, 10)).await });
            let waited = timeout(Duration::from_secs(60), &mut call).await;
            assert!(
                waited.is_err(),
                "{fault:?}: the call must hang without keepalive"
            );

            channel.reset();
            let start = Instant::now();
            let status = call.await.unwrap().unwrap_err();
            assert_eq!(status.code(), Code::Unavailable, "{fault:?}: {status}");
            assert!(!is_unsent(&status), "{fault:?}: {status}");
            assert!(start.elapsed() < Duration::from_millis(1), "{fault:?}");

            server.heal(fault);
            client.echo(item(1, 0)).await.unwrap();
        });
    }
}

#[test]
fn server_cancels_calls_when_keepalive_finds_the_client_unreachable() {
    for fault in [
        UnresponsiveServerFault::Partition,
        UnresponsiveServerFault::RequestsLost,
        UnresponsiveServerFault::ResponsesLost,
    ] {
        simulate(1, 0.0, move || async move {
            let server = TestServer::new(Some(PINGS)).await;
            let mut client = client(None);
            tokio::spawn(async move { client.echo(item(0, 60_000)).await });
            sleep_ms(100).await;
            assert_eq!(server.probe.started(), 1);
            server.break_link(fault);
            tokio::time::sleep(DETECTION_TIME).await;
            assert_eq!(server.probe.abandoned(), 1, "{fault:?}");
        });
    }
}

#[test]
fn cancelling_a_call_stops_the_server_handler_but_keeps_the_connection_open() {
    simulate(1, 0.0, || async {
        let server = TestServer::new(None).await;
        let mut client = client(None);
        let mut other = client.clone();
        let other = tokio::spawn(async move { other.echo(item(0, 1_000)).await });
        let timed_out = timeout(Duration::from_millis(100), client.echo(item(0, 60_000))).await;
        assert!(timed_out.is_err());
        let mut tail = client.tail(item(1_000, 1_000)).await.unwrap().into_inner();
        assert!(tail.message().await.unwrap().is_some());
        drop(tail);
        sleep_ms(20).await;
        assert_eq!(server.probe.abandoned(), 2);
        other.await.unwrap().unwrap();
    });
}

#[test]
fn response_stream_keeps_working_after_its_channel_is_dropped() {
    simulate(1, 0.0, || async {
        let _server = TestServer::new(None).await;
        let mut tail = client(None).tail(item(10, 100)).await.unwrap().into_inner();
        let mut count = 0;
        while tail.message().await.unwrap().is_some() {
            count += 1;
        }
        assert_eq!(count, 10);
    });
}

#[test]
fn concurrent_calls_share_one_failed_connection_attempt() {
    simulate(1, 0.0, || async {
        let server = TestServer::new(None).await;
        server.kill();
        let client = client(None);
        let calls: Vec<_> = (0..20)
            .map(|number| {
                let mut client = client.clone();
                tokio::spawn(async move { client.echo(item(number, 0)).await })
            })
            .collect();
        for call in calls {
            assert!(is_unsent(&call.await.unwrap().unwrap_err()));
        }
        server.restart().await;
        client.clone().echo(item(0, 0)).await.unwrap();
    });
}

#[test]
fn call_to_a_malformed_address_fails_with_invalid_argument() {
    simulate(1, 0.0, || async {
        let channel = crate::platform::Channel::new("no such host", Default::default());
        let status = ProbeClient::new(channel)
            .echo(item(0, 0))
            .await
            .unwrap_err();
        assert_eq!(status.code(), Code::InvalidArgument);
        assert!(is_unsent(&status));
    });
}
