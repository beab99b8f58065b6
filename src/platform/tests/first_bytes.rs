//! Tests of connections that never send the HTTP/2 preface, or that send an unusual first request.

use super::fixture::{ADDRESS, TestServer, client, simulate, sleep_ms};
use super::probe::item;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Connects to the test server and sends `chunks` one second apart. Returns the time from connecting until the server
/// has closed the connection.
async fn closed_after(chunks: &[&[u8]]) -> Duration {
    let start = Instant::now();
    let mut stream = TcpStream::connect(ADDRESS).await.unwrap();
    for chunk in chunks {
        stream.write_all(chunk).await.unwrap();
        stream.flush().await.unwrap();
        sleep_ms(1_000).await;
    }
    let mut response = Vec::new();
    // Both a reset and an end of stream mean that the connection is closed.
    let _ = stream.read_to_end(&mut response).await;
    start.elapsed()
}

#[test]
fn server_closes_connections_that_do_not_complete_the_http2_preface() {
    simulate(1, 0.0, || async {
        let _server = TestServer::new(None).await;
        let preface: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
        let (seconds, slack) = (Duration::from_secs, Duration::from_millis(50));
        for (chunks, expected) in [
            (vec![], seconds(5)),
            (vec![&b"P"[..]], seconds(5)),
            (vec![&preface[..23]], seconds(5)),
            (vec![&b"P"[..], b"R", b"I", b" "], seconds(5)),
            (
                vec![&b"GET / HTTP/1.1\r\nhost: gatehouse\r\n\r\n"[..]],
                seconds(1),
            ),
        ] {
            let took = closed_after(&chunks).await;
            assert!(took >= expected, "{chunks:?}: {took:?}");
            assert!(took < expected + slack, "{chunks:?}: {took:?}");
        }
    });
}

#[test]
fn handshake_timeout_does_not_apply_after_the_http2_preface() {
    simulate(1, 0.0, || async {
        let server = TestServer::new(None).await;
        let mut client = client(None);
        client.echo(item(0, 0)).await.unwrap();
        let start = Instant::now();
        client.echo(item(0, 60_000)).await.unwrap();
        assert!(start.elapsed() >= Duration::from_secs(60));
        assert_eq!(server.probe.finished(), 2);
    });
}

/// Builds a HEADERS frame for a request without a body on the given stream.
fn request(stream: u8, headers: &[u8]) -> Vec<u8> {
    let length = u8::try_from(headers.len()).unwrap();
    [&[0, 0, length, 1, 5, 0, 0, 0, stream], headers].concat()
}

#[test]
fn request_with_full_url_in_http2_authority_header_is_accepted() {
    simulate(1, 0.0, || async {
        let _server = TestServer::new(None).await;
        let mut stream = TcpStream::connect(ADDRESS).await.unwrap();
        let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
        // POST, http, a path, and the Huffman-coded authority `http://127.0.0.1:2379`. The second request refers to it
        // by its HPACK index.
        let url = b"\x9d\x29\xae\xe3\x0c\x04\x4e\xae\x05\xc0\xb8\x6e\x09\x97\x5f";
        let first = request(1, &[&b"\x83\x86\x04\x02/a\x41\x8f"[..], url].concat());
        let second = request(3, b"\x83\x86\x04\x02/a\xbe");
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
        let sent = [&preface[..], &settings, &first, &second].concat();
        stream.write_all(&sent).await.unwrap();
        stream.flush().await.unwrap();
        let mut responses = Vec::new();
        while responses.len() < 2 {
            let mut header = [0; 9];
            stream.read_exact(&mut header).await.unwrap();
            let [_, middle, low, kind, .., id] = header;
            let mut payload = vec![0; usize::from(middle) << 8 | usize::from(low)];
            stream.read_exact(&mut payload).await.unwrap();
            // Skip SETTINGS and WINDOW_UPDATE frames, which use stream 0.
            if id > 0 {
                responses.push((id, kind));
            }
        }
        // The two responses may arrive in either order.
        responses.sort_unstable();
        const HEADERS: u8 = 1;
        assert_eq!(responses, [(1, HEADERS), (3, HEADERS)]);
    });
}
