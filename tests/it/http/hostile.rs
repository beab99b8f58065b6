//! Tests of malformed, oversized and stalled HTTP requests, and of the CORS and host checks.

use super::ask::{Answer, ask, send};
use crate::harness::{Cluster, PATIENCE};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

#[test]
fn bad_bodies_are_refused_at_once() {
    let cluster = Cluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let nested = r#"{"success":[{"request_txn":"#.repeat(20_000);
    for (path, body) in [
        ("kv/txn", nested.as_str()),
        ("watch", &nested),
        ("kv/range", "{"),
        ("kv/range", "\u{0}\u{1}"),
        ("kv/range", "[]"),
        ("kv/range", r#"{"key":5}"#),
        ("kv/range", r#"{"key":"%%"}"#),
        ("kv/range", r#"{"limit":"99999999999999999999"}"#),
        ("kv/txn", r#"{"compare":[{"result":"NOTEQUAL"}]}"#),
        (
            "auth/role/grant",
            r#"{"name":"r","perm":{"permType":"WRITEONLY"}}"#,
        ),
        ("watch", "nonsense"),
        ("lease/keepalive", "{]}"),
    ] {
        let start = Instant::now();
        let refused = ask(&address, &format!("POST /v3/{path}"), &[], body);
        assert_eq!(refused.status, 400, "{path} {refused:?}");
        assert!(refused.body.contains(r#""code":3"#), "{path} {refused:?}");
        assert!(start.elapsed() < PATIENCE / 4, "{path}");
    }
    let announced = "POST /v3/kv/put HTTP/1.0\r\nContent-Length: 100000000000\r\n\r\n";
    let refused = Answer::read(&send(&address, announced.as_bytes()));
    assert_eq!(refused.status, 429, "{refused:?}");
}

#[test]
fn requests_that_never_end_hold_up_nobody() {
    let cluster = Cluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let halves = [
        "POST /v3/kv/put HTTP/1.1\r\nContent-Length: 1000\r\n\r\n{",
        "GET /health HTTP/1.1\r\nX: ",
        "P",
    ];
    let open: Vec<TcpStream> = (0..300)
        .map(|at| {
            let mut stream = TcpStream::connect(&address).unwrap();
            stream.write_all(halves[at % 3].as_bytes()).unwrap();
            stream
        })
        .collect();
    assert_eq!(ask(&address, "GET /health", &[], "").status, 200);
    drop(open);
}

/// Maximum growth of a member's memory under any input, in bytes.
const GROWTH_BYTES_MAX: u64 = 256 << 20;

#[test]
fn whatever_does_not_end_is_refused_within_bounds() {
    let cluster = Cluster::start_in_memory(&[]);
    let (member, address) = (&cluster.members[0], cluster.members[0].address());
    let before = member.memory_bytes("VmRSS");
    let put = "POST /v3/kv/put HTTP/1.1\r\nHost: m\r\nConnection: close\r\n";
    let value = "A".repeat(100_000_000);
    let whole = format!("{put}Content-Length: 100000000\r\n\r\n{value}");
    let parts = format!("{put}Transfer-Encoding: chunked\r\n\r\n5F5E100\r\n{value}\r\n0\r\n\r\n");
    let headers = format!("{put}X: {value}\r\n\r\n");
    let many = format!("{put}{}\r\n", "X: 1\r\n".repeat(1_000_000));
    let lengths = format!("{put}Content-Length: 5\r\nContent-Length: 6\r\n\r\n{{}}    ");
    let both = format!(
        "{put}Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{{}}\r\n0\r\n\r\n"
    );
    for (what, request, expected) in [
        ("a body that is too long", &whole, &[429][..]),
        ("one in parts", &parts, &[429]),
        ("a header that is too long", &headers, &[431]),
        ("too many headers", &many, &[431]),
        ("two lengths", &lengths, &[400]),
        ("a length and parts", &both, &[400]),
    ] {
        let start = Instant::now();
        let answer = send(&address, request.as_bytes());
        // A client that is still sending may see the connection close before it can read the error.
        if !answer.is_empty() {
            let answer = Answer::read(&answer);
            assert!(expected.contains(&answer.status), "{what}: {answer:?}");
        }
        assert!(start.elapsed() < PATIENCE / 4, "{what}");
        assert_eq!(ask(&address, "GET /health", &[], "").status, 200, "{what}");
    }
    let most = member.memory_bytes("VmHWM");
    assert!(most < before + GROWTH_BYTES_MAX, "{before} {most}");
}

#[test]
fn ten_thousand_idle_connections_are_in_nobodys_way() {
    const CONNECTIONS: usize = 10_000;
    // The test needs a file descriptor for the client end of each connection. The server has its own limit.
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    let cluster = Cluster::start_in_memory(&[]);
    let (member, address) = (&cluster.members[0], cluster.members[0].address());
    let before = member.memory_bytes("VmRSS");
    let idle: Vec<TcpStream> = (0..CONNECTIONS)
        .map(|_| {
            let mut stream = TcpStream::connect(&address).unwrap();
            stream
                .write_all(b"GET /version HTTP/1.1\r\nHost: m\r\n\r\n")
                .unwrap();
            let mut status = [0; 15];
            stream.read_exact(&mut status).unwrap();
            assert_eq!(&status, b"HTTP/1.1 200 OK");
            stream
        })
        .collect();
    let start = Instant::now();
    let put = r#"{"key":"Zm9v","value":"YmFy"}"#;
    assert_eq!(ask(&address, "POST /v3/kv/put", &[], put).status, 200);
    assert!(
        start.elapsed() < Duration::from_secs(5),
        "{:?}",
        start.elapsed()
    );
    let most = member.memory_bytes("VmHWM");
    assert!(most < before + GROWTH_BYTES_MAX, "{before} {most}");
    eprintln!(
        "{} bytes for each of {} connections",
        (most - before) / CONNECTIONS as u64,
        idle.len()
    );
}

#[test]
fn pages_and_names_are_let_in_as_flags_say() {
    let flags = [
        "--cors=https://here.example",
        "--host-whitelist=127.0.0.1,db.example",
    ];
    let cluster = Cluster::start_in_memory(&flags);
    let address = cluster.members[0].address();
    let health = |headers: &[&str]| {
        let answer = ask(&address, "GET /health", headers, "");
        let allowed = answer.header("access-control-allow-origin");
        (answer.status, allowed.map(str::to_owned))
    };
    let here = Some("https://here.example".to_owned());
    assert_eq!(health(&["Origin: https://here.example"]), (200, here));
    assert_eq!(health(&["Origin: https://there.example"]), (200, None));
    let named = |host: &str| {
        let request = format!("GET /health HTTP/1.0\r\nHost: {host}\r\n\r\n");
        Answer::read(&send(&address, request.as_bytes()))
    };
    assert_eq!(named("db.example:2379").status, 200);
    let refused = named("rebound.example:2379");
    assert_eq!(refused.status, 421);
    assert!(refused.body.contains("CVE-2018-5702"), "{refused:?}");
}

#[test]
fn a_member_without_the_gateway_has_no_calls_as_json() {
    let cluster = Cluster::start_in_memory(&["--enable-grpc-gateway=false"]);
    let address = cluster.members[0].address();
    let answer = ask(&address, "POST /v3/kv/range", &[], r#"{"key":"Zm9v"}"#);
    assert_eq!(answer.status, 404);
    assert_eq!(ask(&address, "GET /health", &[], "").status, 200);
}
