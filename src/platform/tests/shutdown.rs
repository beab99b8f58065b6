//! Tests of graceful shutdown: open calls finish, and later calls reach the next server.

use super::fixture::{TestServer, client, simulate, sleep_ms};
use super::probe::item;
use crate::platform::{SHUTDOWN_GRACE, is_unsent};
use std::time::Duration;
use tonic::Code;

#[test]
fn graceful_stop_lets_open_calls_finish_and_the_client_reconnects_later() {
    for seed in 0..5 {
        simulate(seed, 0.0, || async {
            let mut server = TestServer::new(None).await;
            let mut client = client(None);
            let mut tail = client.tail(item(10, 100)).await.unwrap().into_inner();
            let mut waiting = client.clone();
            let unary = tokio::spawn(async move { waiting.echo(item(3, 500)).await });
            sleep_ms(100).await;

            let reader = tokio::spawn(async move {
                let mut count = 0;
                while tail.message().await.unwrap().is_some() {
                    count += 1;
                }
                count
            });
            let took = server.stop_and_listen_again().await;
            assert!(took >= Duration::from_millis(500), "{took:?}");
            assert!(took < SHUTDOWN_GRACE, "{took:?}");
            assert_eq!(reader.await.unwrap(), 10);
            assert_eq!(unary.await.unwrap().unwrap().into_inner().number, 3);

            client.echo(item(1, 0)).await.unwrap();
        });
    }
}

#[test]
fn unfinished_call_is_aborted_after_the_grace_period() {
    simulate(1, 0.0, || async {
        let mut server = TestServer::new(None).await;
        let mut client = client(None);
        let mut waiting = client.clone();
        let call = tokio::spawn(async move { waiting.echo(item(0, 60_000)).await });
        sleep_ms(100).await;
        let took = server.stop_and_listen_again().await;
        assert!(took >= SHUTDOWN_GRACE, "{took:?}");
        assert!(
            took < SHUTDOWN_GRACE + Duration::from_millis(50),
            "{took:?}"
        );
        let status = call.await.unwrap().unwrap_err();
        assert_eq!(status.code(), Code::Unavailable);
        assert!(!is_unsent(&status));
        sleep_ms(20).await;
        assert_eq!(server.probe.abandoned(), 1);
        client.echo(item(1, 0)).await.unwrap();
    });
}

#[test]
fn calls_reported_as_not_sent_are_never_executed_during_server_shutdown() {
    // Start calls at many points around the stop. Each one succeeds, is reported as unsent, or has an unknown outcome.
    // The server must have started all successful calls, and none of the unsent ones.
    let mut retried_or_refused = 0;
    for seed in 0..20 {
        retried_or_refused += simulate(seed, 0.0, move || async move {
            let mut server = TestServer::new(None).await;
            let mut client = client(None);
            client.echo(item(0, 0)).await.unwrap();
            let calls: Vec<_> = (0..60)
                .map(|number| {
                    let mut client = client.clone();
                    tokio::spawn(async move {
                        tokio::time::sleep(Duration::from_micros(500 * number)).await;
                        client.echo(item(number, 5)).await
                    })
                })
                .collect();
            sleep_ms(5).await;
            server.stop_and_listen_again().await;
            let (mut answered, mut lost, mut unsent) = (1, 0, 0);
            for call in calls {
                match call.await.unwrap() {
                    Ok(_) => answered += 1,
                    Err(status) if is_unsent(&status) => unsent += 1,
                    Err(_) => lost += 1,
                }
            }
            let started = server.probe.started();
            assert!(started >= answered, "{started} {answered}");
            assert!(started <= answered + lost, "{started} {answered} {lost}");
            client.echo(item(1, 0)).await.unwrap();
            unsent
        });
    }
    assert!(
        retried_or_refused > 0,
        "no call overlapped with the stop, so the test proves nothing"
    );
}
