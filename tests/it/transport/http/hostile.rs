//! Tests of malformed, oversized and stalled HTTP requests, and of the CORS and host checks.

use super::client::{HttpResponse, http_request, send_raw};
use crate::client::{GrpcTestClient, block_on};
use crate::harness::{GatehouseCluster, WAIT_TIMEOUT};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

#[test]
fn malformed_json_bodies_are_rejected_promptly() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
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
        let refused = http_request(&address, &format!("POST /v3/{path}"), &[], body);
        assert_eq!(refused.status, 400, "{path} {refused:?}");
        assert!(refused.body.contains(r#""code":3"#), "{path} {refused:?}");
        assert!(start.elapsed() < WAIT_TIMEOUT / 4, "{path}");
    }
    let announced = "POST /v3/kv/put HTTP/1.0\r\nContent-Length: 100000000000\r\n\r\n";
    let refused = HttpResponse::parse(&send_raw(&address, announced.as_bytes()));
    assert_eq!(refused.status, 429, "{refused:?}");
}

#[test]
fn stalled_requests_do_not_block_other_clients() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let partial_requests = [
        "POST /v3/kv/put HTTP/1.1\r\nContent-Length: 1000\r\n\r\n{",
        "GET /health HTTP/1.1\r\nX: ",
        "P",
    ];
    let open: Vec<TcpStream> = (0..300)
        .map(|at| {
            let mut stream = TcpStream::connect(&address).unwrap();
            stream
                .write_all(partial_requests[at % 3].as_bytes())
                .unwrap();
            stream
        })
        .collect();
    assert_eq!(http_request(&address, "GET /health", &[], "").status, 200);
    drop(open);
}

/// Maximum number of bytes by which a member's memory use may grow, regardless of the input that the test sends.
const GROWTH_BYTES_MAX: u64 = 256 << 20;

#[test]
fn oversized_or_malformed_http_requests_are_rejected_without_using_much_memory() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let (member, address) = (&cluster.members[0], cluster.members[0].address());
    let before = member.memory_bytes("VmRSS");
    let put = "POST /v3/kv/put HTTP/1.1\r\nHost: m\r\nConnection: close\r\n";
    let value = "A".repeat(100_000_000);
    let with_length = format!("{put}Content-Length: 100000000\r\n\r\n{value}");
    let chunked = format!("{put}Transfer-Encoding: chunked\r\n\r\n5F5E100\r\n{value}\r\n0\r\n\r\n");
    let headers = format!("{put}X: {value}\r\n\r\n");
    let many = format!("{put}{}\r\n", "X: 1\r\n".repeat(1_000_000));
    let lengths = format!("{put}Content-Length: 5\r\nContent-Length: 6\r\n\r\n{{}}    ");
    let both = format!(
        "{put}Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{{}}\r\n0\r\n\r\n"
    );
    for (what, request, expected) in [
        ("a body that is too long", &with_length, &[429][..]),
        ("a chunked body that is too long", &chunked, &[429]),
        ("a header that is too long", &headers, &[431]),
        ("too many headers", &many, &[431]),
        ("two Content-Length headers", &lengths, &[400]),
        (
            "Content-Length together with chunked encoding",
            &both,
            &[400],
        ),
    ] {
        let start = Instant::now();
        let response = send_raw(&address, request.as_bytes());
        // A client that is still sending may see the connection close before it can read the error.
        if !response.is_empty() {
            let response = HttpResponse::parse(&response);
            assert!(expected.contains(&response.status), "{what}: {response:?}");
        }
        assert!(start.elapsed() < WAIT_TIMEOUT / 4, "{what}");
        assert_eq!(
            http_request(&address, "GET /health", &[], "").status,
            200,
            "{what}"
        );
    }
    let peak = member.memory_bytes("VmHWM");
    assert!(peak < before + GROWTH_BYTES_MAX, "{before} {peak}");
}

#[test]
fn ten_thousand_idle_connections_do_not_slow_other_clients() {
    const CONNECTIONS: usize = 10_000;
    // The test needs a file descriptor for the client end of each connection. The server has its own limit.
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    let cluster = GatehouseCluster::start_in_memory(&[]);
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
    assert_eq!(
        http_request(&address, "POST /v3/kv/put", &[], put).status,
        200
    );
    assert!(
        start.elapsed() < Duration::from_secs(5),
        "{:?}",
        start.elapsed()
    );
    let peak = member.memory_bytes("VmHWM");
    assert!(peak < before + GROWTH_BYTES_MAX, "{before} {peak}");
    eprintln!(
        "{} bytes for each of {} connections",
        (peak - before) / CONNECTIONS as u64,
        idle.len()
    );
}

#[test]
fn cors_and_host_whitelist_flags_are_enforced() {
    let flags = [
        "--cors=https://here.example",
        "--host-whitelist=127.0.0.1,db.example",
    ];
    let cluster = GatehouseCluster::start_in_memory(&flags);
    let address = cluster.members[0].address();
    let health = |headers: &[&str]| {
        let response = http_request(&address, "GET /health", headers, "");
        let allowed = response.header("access-control-allow-origin");
        (response.status, allowed.map(str::to_owned))
    };
    let allowed_origin = Some("https://here.example".to_owned());
    assert_eq!(
        health(&["Origin: https://here.example"]),
        (200, allowed_origin)
    );
    assert_eq!(health(&["Origin: https://there.example"]), (403, None));
    let with_host = |host: &str| {
        let request = format!("GET /health HTTP/1.0\r\nHost: {host}\r\n\r\n");
        HttpResponse::parse(&send_raw(&address, request.as_bytes()))
    };
    assert_eq!(with_host("db.example:2379").status, 200);
    let refused = with_host("rebound.example:2379");
    assert_eq!(refused.status, 421);
    assert!(refused.body.contains("CVE-2018-5702"), "{refused:?}");
}

#[test]
fn by_default_only_a_browser_is_limited_to_addresses_that_no_site_can_rebind() {
    let statuses = |flags: &[&str]| {
        let cluster = GatehouseCluster::start_in_memory(flags);
        let requests = [
            "a.example:1\r\nAccept-Language: en",
            "a.example:1\r\nReferer: http://a.example:1/",
            "a.example:1\r\nAccept-Language: *\r\nSec-Fetch-Mode: cors",
            "a.example:1\r\nUser-Agent: Mozilla/5.0 PowerShell/7",
            "localhost:1\r\nAccept-Language: en",
            "[::1]:1\r\nAccept-Language: en",
        ];
        requests.map(|rest| {
            let request = format!("GET /version HTTP/1.0\r\nHost: {rest}\r\n\r\n");
            HttpResponse::parse(&send_raw(&cluster.addresses(), request.as_bytes())).status
        })
    };
    assert_eq!(statuses(&[]), [421, 421, 200, 200, 200, 200]);
    assert_eq!(statuses(&["--host-whitelist=*"]), [200; 6]);
}

#[test]
fn by_default_no_web_page_can_send_a_request() {
    let put = |flags: &[&str], origins: &[&str]| {
        let cluster = GatehouseCluster::start_in_memory(flags);
        let address = cluster.members[0].address();
        let is_served = |origin: &&str| {
            let origin = origin.replace("OWN", &address);
            let header = format!("Origin: {origin}");
            let json = http_request(&address, "POST /v3/kv/put", &[&header], r#"{"key":"aw=="}"#);
            let client = GrpcTestClient::anonymous(&address).with_token("origin", &origin);
            let is_served = block_on(client.set("k", "v")).is_ok();
            assert_eq!(json.status, if is_served { 200 } else { 403 }, "{origin}");
            is_served
        };
        let rebound =
            "POST /v3/kv/put HTTP/1.0\r\nHost: a.example:1\r\nOrigin: http://a.example:1\r\n\r\n";
        let rebound = HttpResponse::parse(&send_raw(&address, rebound.as_bytes()));
        assert_eq!(rebound.status == 403, flags.is_empty());
        Vec::from_iter(origins.iter().map(is_served))
    };
    let origins = [
        "http://OWN",
        "https://a.example",
        "null",
        "http://127.0.0.1:1",
    ];
    assert_eq!(put(&[], &origins), [true, false, false, false]);
    assert_eq!(put(&["--cors=*"], &origins), [true; 4]);
}

#[test]
fn json_calls_return_404_when_the_json_gateway_is_disabled() {
    let cluster = GatehouseCluster::start_in_memory(&["--enable-grpc-gateway=false"]);
    let address = cluster.members[0].address();
    let response = http_request(&address, "POST /v3/kv/range", &[], r#"{"key":"Zm9v"}"#);
    assert_eq!(response.status, 404);
    assert_eq!(http_request(&address, "GET /health", &[], "").status, 200);
}
