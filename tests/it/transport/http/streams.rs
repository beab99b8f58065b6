//! Tests of streaming calls on the JSON gateway, which sends each response as one line as soon as it is ready.

use super::client::http_request;
use crate::harness::{GatehouseCluster, WAIT_TIMEOUT};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

/// Sends an HTTP POST request and leaves the connection open. Returns the connection, so that the caller can read the
/// streamed response.
fn open(address: &str, path: &str, body: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let length = body.len();
    write!(
        stream,
        "POST {path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .unwrap();
    BufReader::new(stream)
}

/// Returns the next line that contains a JSON response, skipping headers and chunk sizes.
fn next_json_line(stream: &mut BufReader<TcpStream>) -> String {
    loop {
        let mut line = String::new();
        assert!(stream.read_line(&mut line).unwrap() > 0, "the stream ended");
        if line.starts_with('{') {
            return line;
        }
    }
}

#[test]
fn json_watch_streams_each_event_as_it_happens() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let mut watch = open(
        &address,
        "/v3/watch",
        r#"{"create_request":{"key":"Zm9v"}}"#,
    );
    let created = next_json_line(&mut watch);
    assert!(created.contains(r#""created":true"#), "{created}");
    for value in ["MQ==", "Mg=="] {
        let put = format!(r#"{{"key":"Zm9v","value":"{value}"}}"#);
        assert_eq!(
            http_request(&address, "POST /v3/kv/put", &[], &put).status,
            200
        );
        let event = next_json_line(&mut watch);
        assert!(event.starts_with(r#"{"result":{"#), "{event}");
        assert!(event.contains(&format!(r#""value":"{value}""#)), "{event}");
    }
}

#[test]
fn concatenated_json_requests_in_one_body_are_answered_in_order() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    for id in [1, 2] {
        let grant = format!(r#"{{"ID":{id},"TTL":600}}"#);
        assert_eq!(
            http_request(&address, "POST /v3/lease/grant", &[], &grant).status,
            200
        );
    }
    let renewals = r#"{"ID":1}{"ID":"2"}{"ID":{}}"#;
    let response = http_request(&address, "POST /v3/lease/keepalive", &[], renewals);
    let lines: Vec<&str> = response.body.lines().collect();
    assert_eq!((response.status, lines.len()), (200, 3), "{response:?}");
    assert!(lines[0].contains(r#""ID":"1","TTL":"600""#), "{response:?}");
    assert!(lines[1].contains(r#""ID":"2","TTL":"600""#), "{response:?}");
    assert!(lines[2].starts_with(r#"{"error":{"#), "{response:?}");
}
