//! Tests that a response which does not depend on the request body reaches a client that is still sending that body.

use super::client::{HttpResponse, send_raw};
use crate::harness::{GatehouseCluster, WAIT_TIMEOUT};
use bytes::Bytes;
use http_body_util::StreamBody;
use hyper::body::Frame;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Size of a request body that exceeds the request limit, the socket buffers and the HTTP/2 window.
const BODY_BYTES: usize = 16 << 20;

#[test]
fn error_response_reaches_the_client_after_a_huge_request_body() {
    let cluster = GatehouseCluster::start_in_memory(&["--host-whitelist=m"]);
    let body = "A".repeat(BODY_BYTES);
    let sized = format!("Content-Length: {BODY_BYTES}\r\n\r\n{body}");
    let chunked =
        format!("Transfer-Encoding: chunked\r\n\r\n{BODY_BYTES:x}\r\n{body}\r\n0\r\n\r\n");
    for (path, host, rest, status) in [
        ("/v3/kv/put", "m", &sized, 429),
        ("/v3/kv/put", "m", &chunked, 429),
        ("/v3/watch", "m", &sized, 400),
        ("/v3/nothing", "m", &sized, 404),
        ("/health", "m", &sized, 405),
        ("/v3/kv/put", "other", &sized, 421),
    ] {
        let mut stream = TcpStream::connect(cluster.members[0].address()).unwrap();
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let request =
            format!("POST {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{rest}");
        let sent = stream.write_all(request.as_bytes());
        sent.unwrap_or_else(|error| panic!("{path}, {status}: {error}"));
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        assert_eq!(HttpResponse::parse(&response).status, status, "{path}");
    }
}

#[test]
fn rejected_stream_is_answered_at_once_and_its_client_can_finish_sending() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let chunk = |text: &str| format!("{:x}\r\n{text}\r\n", text.len());
    // The first call fails before its response has begun, and the second after that.
    for (path, requests, status) in [
        ("/v3/watch", &["[]"][..], 400),
        ("/v3/lease/keepalive", &[r#"{"ID":7}"#, "[]"], 200),
    ] {
        let mut stream = TcpStream::connect(cluster.members[0].address()).unwrap();
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let head = "Host: m\r\nConnection: close\r\nTransfer-Encoding: chunked";
        write!(stream, "POST {path} HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
        for request in requests {
            stream.write_all(chunk(request).as_bytes()).unwrap();
            stream.peek(&mut [0]).unwrap();
        }
        let rest = chunk(&" ".repeat(BODY_BYTES)) + &chunk("");
        let sent = stream.write_all(rest.as_bytes());
        sent.unwrap_or_else(|error| panic!("{path}: {error}"));
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        assert_eq!(HttpResponse::parse(&response).status, status, "{path}");
    }
}

#[test]
fn oversized_request_is_rejected_without_waiting_for_its_body() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    for expect in ["Expect: 100-continue\r\n", ""] {
        let request = format!(
            "POST /v3/kv/put HTTP/1.1\r\nHost: m\r\nConnection: close\r\n{expect}Content-Length: {BODY_BYTES}\r\n\r\n"
        );
        let response = send_raw(&cluster.members[0].address(), request.as_bytes());
        assert_eq!(HttpResponse::parse(&response).status, 429, "{response}");
    }
}

/// Sends an HTTP/2 POST request to an unknown path, with a body of `parts` chunks of 64 KiB each. Returns the number of
/// chunks that had been sent when the response arrived.
async fn parts_sent_before_response(address: &str, parts: usize) -> usize {
    let io = TokioIo::new(tokio::net::TcpStream::connect(address).await.unwrap());
    let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), io);
    let (mut sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let sent = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&sent);
    let frames = (0..parts).map(move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        Ok::<_, !>(Frame::data(Bytes::from_static(&[0; 64 << 10])))
    });
    let body = StreamBody::new(tokio_stream::iter(frames));
    let request = http::Request::post("http://m/v3/nothing").body(body);
    let response = sender.send_request(request.unwrap()).await.unwrap();
    assert_eq!(response.status(), 404);
    sent.load(Ordering::Relaxed)
}

#[tokio::test]
async fn http2_error_response_waits_for_the_request_body_up_to_a_limit() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    assert_eq!(parts_sent_before_response(&address, 64).await, 64);
    let sent = parts_sent_before_response(&address, usize::MAX).await;
    assert!(sent < 1_024, "the server read {sent} parts");
}
