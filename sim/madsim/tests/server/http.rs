//! Tests of HTTP/1.1 requests to a member's gRPC port.

use super::test_cluster::simulate;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::sleep;

/// Sends one HTTP GET request for the path `target` to the member with index `at`, on a new connection. Returns the
/// status code and the body of the response.
pub(super) async fn http_get(at: usize, target: &str) -> (u16, String) {
    let address = format!("10.0.0.{}:2379", at + 1);
    let mut stream = TcpStream::connect(&address).await.unwrap();
    let request = format!("GET {target} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    let response = String::from_utf8(response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap();
    (status.parse().unwrap(), body.to_owned())
}

#[test]
fn isolated_member_passes_liveness_check_but_fails_readiness_check() {
    simulate(1, None, |cluster| async move {
        cluster.enable_auth().await;
        let healthy = r#"{"health":"true","reason":""}"#;
        for at in 0..3 {
            assert_eq!(http_get(at, "/health").await, (200, healthy.to_owned()));
            assert_eq!(http_get(at, "/readyz").await, (200, "ok\n".to_owned()));
        }
        cluster.isolate(1);
        // Wait until the member has no leader. If it was the leader, it steps down.
        sleep(Duration::from_secs(5)).await;
        let lost = r#"{"health":"false","reason":"RAFT NO LEADER"}"#;
        assert_eq!(http_get(1, "/health").await, (503, lost.to_owned()));
        let serializable = http_get(1, "/health?serializable=true").await;
        assert_eq!(serializable, (200, healthy.to_owned()));
        assert_eq!(http_get(1, "/livez").await, (200, "ok\n".to_owned()));
        let (status, checks) = http_get(1, "/readyz").await;
        assert_eq!(status, 503);
        assert!(checks.contains("[-]linearizable_read failed: "), "{checks}");
        assert!(checks.contains("[+]serializable_read ok\n"), "{checks}");
        let others = http_get(1, "/readyz?exclude=linearizable_read").await;
        assert_eq!(others, (200, "ok\n".to_owned()));
        cluster.heal(1);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(http_get(1, "/health").await, (200, healthy.to_owned()));
    });
}
