//! Tests of gateway calls over WebSocket, as browsers make them. One test also runs against etcd.

use super::ask::ask;
use crate::etcd::{Etcd, Version};
use crate::etcdctl::{Etcdctl, guard_as};
use crate::harness::{Cluster, PATIENCE};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

/// First byte of a final WebSocket text frame.
const TEXT: u8 = 0x81;
/// First byte of a WebSocket close frame.
const CLOSE: u8 = 0x88;

/// Minimal WebSocket client.
struct Socket {
    stream: BufReader<TcpStream>,
    /// Status line and headers of the handshake response.
    head: String,
}

impl Socket {
    fn open(address: &str, path: &str, headers: &str) -> Socket {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n{headers}\r\n"
        )
        .unwrap();
        let mut stream = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(stream.read_line(&mut head).unwrap() > 0, "{head}");
        }
        Socket { stream, head }
    }

    /// Sends a short text frame. Clients must mask their frames, so this uses an all-zero mask, which changes nothing.
    fn say(&mut self, text: &str) {
        let length = u8::try_from(text.len()).ok().filter(|length| *length < 126);
        let mut frame = vec![TEXT, 0x80 | length.expect("a short text"), 0, 0, 0, 0];
        frame.extend_from_slice(text.as_bytes());
        self.stream.get_mut().write_all(&frame).unwrap();
    }

    /// Returns the next message, or `None` when the connection ends. Not every server sends a close frame.
    fn hear(&mut self) -> Option<Value> {
        let mut head = [0; 2];
        if self.stream.read_exact(&mut head).is_err() || head[0] == CLOSE {
            return None;
        }
        assert_eq!(head[0], TEXT);
        let length = match head[1] {
            126 => {
                let mut length = [0; 2];
                self.stream.read_exact(&mut length).unwrap();
                u16::from_be_bytes(length)
            }
            length => length.into(),
        };
        let mut text = vec![0; length.into()];
        self.stream.read_exact(&mut text).unwrap();
        Some(serde_json::from_slice(&text).unwrap())
    }
}

/// Checks a streaming call (a watch that sees a put) and a unary call (a range) over WebSocket.
fn talk(address: &str) {
    let mut watch = Socket::open(address, "/v3/watch", "");
    assert!(watch.head.starts_with("HTTP/1.1 101 "), "{}", watch.head);
    watch.say(r#"{"create_request":{"key":"Zm9v"}}"#);
    assert_eq!(watch.hear().unwrap()["result"]["created"], true);
    let put = r#"{"key":"Zm9v","value":"MQ=="}"#;
    assert_eq!(ask(address, "POST /v3/kv/put", &[], put).status, 200);
    let event = watch.hear().unwrap();
    assert_eq!(event["result"]["events"][0]["kv"]["value"], "MQ==");
    let mut range = Socket::open(address, "/v3/kv/range", "");
    range.say(r#"{"key":"Zm9v"}"#);
    assert_eq!(range.hear().unwrap()["count"], "1");
    assert_eq!(range.hear(), None);
}

#[test]
fn a_page_watches_over_a_websocket() {
    let cluster = Cluster::start_in_memory(&[]);
    talk(&cluster.members[0].address());
    if Version::installed().is_some() {
        talk(&Etcd::start().address());
    }
}

#[test]
fn a_page_has_its_token_in_the_protocol() {
    let cluster = Cluster::start_in_memory(&["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    let anyone = Etcdctl::anonymous(&address);
    anyone.run("put foo bar").says("OK\n");
    guard_as(&anyone);
    let login = r#"{"name":"alice","password":"alicepw"}"#;
    let token = ask(&address, "POST /v3/auth/authenticate", &[], login).json();
    let token = token["token"].as_str().unwrap();
    for (token, answer) in [
        (token, json!("1")),
        ("nobody.1", json!("etcdserver: invalid auth token")),
    ] {
        let protocol = format!("Sec-WebSocket-Protocol: Bearer, {token}\r\n");
        let mut range = Socket::open(&address, "/v3/kv/range", &protocol);
        assert!(
            range.head.contains("protocol: Bearer\r\n"),
            "{}",
            range.head
        );
        range.say(r#"{"key":"Zm9v","count_only":true}"#);
        let said = range.hear().unwrap();
        assert!(
            said["count"] == answer || said["message"] == answer,
            "{said}"
        );
    }
}

#[test]
fn a_websocket_that_its_client_leaves_ends_its_call() {
    let cluster = Cluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    // A lock waiter's key is deleted when its client disconnects.
    let mut holder = Socket::open(&address, "/v3/lock/lock", "");
    holder.say(r#"{"name":"bA=="}"#);
    assert!(holder.hear().unwrap()["key"].is_string());
    let keys = || {
        let all = r#"{"key":"bA==","range_end":"bQ==","count_only":true}"#;
        ask(&address, "POST /v3/kv/range", &[], all).json()["count"].clone()
    };
    let mut waiter = Socket::open(&address, "/v3/lock/lock", "");
    waiter.say(r#"{"name":"bA=="}"#);
    crate::harness::eventually("a waiter's key", || (keys() == "2").then_some(()));
    drop(waiter);
    crate::harness::eventually("its end", || (keys() == "1").then_some(()));
}

#[test]
fn a_websocket_ends_with_the_reason_at_what_is_no_request() {
    let cluster = Cluster::start_in_memory(&["--cors=https://here.example"]);
    let address = cluster.members[0].address();
    let here = "Origin: https://here.example\r\n";
    for nonsense in ["hello", "[1]"] {
        let mut watch = Socket::open(&address, "/v3/watch", here);
        watch.say(nonsense);
        let refused = watch.hear().unwrap();
        assert_eq!(refused["error"]["code"], 3, "{refused}");
        assert_eq!(watch.hear(), None);
    }
    // Browsers do not apply CORS to WebSockets, so the server must check the origin itself.
    let there = Socket::open(&address, "/v3/watch", "Origin: https://there.example\r\n");
    assert!(there.head.starts_with("HTTP/1.1 403 "), "{}", there.head);
}
