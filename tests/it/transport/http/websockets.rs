//! Tests of gateway calls over WebSocket, as browsers make them. One test also runs against etcd.

use super::client::http_request;
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::{EtcdctlRunner, set_up_auth_with};
use crate::harness::{GatehouseCluster, WAIT_TIMEOUT};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

/// First byte of a WebSocket frame that holds a complete text message (the FIN bit and the text opcode).
const TEXT: u8 = 0x81;
/// First byte of a WebSocket close frame.
const CLOSE: u8 = 0x88;

/// Minimal WebSocket client.
struct WebSocketClient {
    stream: BufReader<TcpStream>,
    /// Status line and headers of the handshake response.
    head: String,
}

impl WebSocketClient {
    fn open(address: &str, path: &str, headers: &str) -> WebSocketClient {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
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
        WebSocketClient { stream, head }
    }

    /// Sends `text` in a short WebSocket text frame. The protocol requires clients to mask their frames. This function
    /// uses an all-zero mask, which leaves the payload unchanged.
    fn send_text(&mut self, text: &str) {
        let length = u8::try_from(text.len()).ok().filter(|length| *length < 126);
        let mut frame = vec![
            TEXT,
            0x80 | length.expect("the text is shorter than 126 bytes"),
            0,
            0,
            0,
            0,
        ];
        frame.extend_from_slice(text.as_bytes());
        self.stream.get_mut().write_all(&frame).unwrap();
    }

    /// Returns the next WebSocket message, or `None` when the connection ends. A connection that ends without a close
    /// frame also gives `None`, because not every server sends that frame.
    fn receive(&mut self) -> Option<Value> {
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
fn check_watch_and_range(address: &str) {
    let mut watch = WebSocketClient::open(address, "/v3/watch", "");
    assert!(watch.head.starts_with("HTTP/1.1 101 "), "{}", watch.head);
    watch.send_text(r#"{"create_request":{"key":"Zm9v"}}"#);
    assert_eq!(watch.receive().unwrap()["result"]["created"], true);
    let put = r#"{"key":"Zm9v","value":"MQ=="}"#;
    assert_eq!(
        http_request(address, "POST /v3/kv/put", &[], put).status,
        200
    );
    let event = watch.receive().unwrap();
    assert_eq!(event["result"]["events"][0]["kv"]["value"], "MQ==");
    let mut range = WebSocketClient::open(address, "/v3/kv/range", "");
    range.send_text(r#"{"key":"Zm9v"}"#);
    assert_eq!(range.receive().unwrap()["count"], "1");
    assert_eq!(range.receive(), None);
}

#[test]
fn watch_and_range_work_over_websocket() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    check_watch_and_range(&cluster.members[0].address());
    if EtcdVersion::installed().is_some() {
        check_watch_and_range(&EtcdCluster::start().address());
    }
}

#[test]
fn websocket_token_is_read_from_subprotocol_header() {
    let cluster = GatehouseCluster::start_in_memory(&["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    let anonymous = EtcdctlRunner::anonymous(&address);
    anonymous.run("put foo bar").assert_stdout("OK\n");
    set_up_auth_with(&anonymous);
    let login = r#"{"name":"alice","password":"alicepw"}"#;
    let token = http_request(&address, "POST /v3/auth/authenticate", &[], login).json();
    let token = token["token"].as_str().unwrap();
    for (token, expected) in [
        (token, json!("1")),
        ("nobody.1", json!("etcdserver: invalid auth token")),
    ] {
        let protocol = format!("Sec-WebSocket-Protocol: Bearer, {token}\r\n");
        let mut range = WebSocketClient::open(&address, "/v3/kv/range", &protocol);
        assert!(
            range.head.contains("protocol: Bearer\r\n"),
            "{}",
            range.head
        );
        range.send_text(r#"{"key":"Zm9v","count_only":true}"#);
        let response = range.receive().unwrap();
        assert!(
            response["count"] == expected || response["message"] == expected,
            "{response}"
        );
    }
}

#[test]
fn closing_a_websocket_cancels_the_rpc_running_over_it() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    // A lock waiter's key is deleted when its client disconnects.
    let mut holder = WebSocketClient::open(&address, "/v3/lock/lock", "");
    holder.send_text(r#"{"name":"bA=="}"#);
    assert!(holder.receive().unwrap()["key"].is_string());
    let keys = || {
        let all = r#"{"key":"bA==","range_end":"bQ==","count_only":true}"#;
        http_request(&address, "POST /v3/kv/range", &[], all).json()["count"].clone()
    };
    let mut waiter = WebSocketClient::open(&address, "/v3/lock/lock", "");
    waiter.send_text(r#"{"name":"bA=="}"#);
    crate::harness::eventually("a waiter's key", || (keys() == "2").then_some(()));
    drop(waiter);
    crate::harness::eventually("the deletion of the waiter's key", || {
        (keys() == "1").then_some(())
    });
}

#[test]
fn by_default_websocket_admits_only_the_members_own_address_as_origin() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    for (origin, status) in [(address.as_str(), "101"), ("there.example", "403")] {
        let header = format!("Origin: http://{origin}\r\n");
        let head = WebSocketClient::open(&address, "/v3/watch", &header).head;
        assert_eq!(head.split(' ').nth(1), Some(status), "{origin}");
    }
}

#[test]
fn websocket_endpoint_rejects_invalid_requests_and_disallowed_origins() {
    let cluster = GatehouseCluster::start_in_memory(&["--cors=https://here.example"]);
    let address = cluster.members[0].address();
    let allowed_origin = "Origin: https://here.example\r\n";
    for invalid in ["hello", "[1]"] {
        let mut watch = WebSocketClient::open(&address, "/v3/watch", allowed_origin);
        watch.send_text(invalid);
        let refused = watch.receive().unwrap();
        assert_eq!(refused["error"]["code"], 3, "{refused}");
        assert_eq!(watch.receive(), None);
    }
    // Browsers do not apply CORS to WebSockets, so the server must check the origin itself.
    let other_origin =
        WebSocketClient::open(&address, "/v3/watch", "Origin: https://there.example\r\n");
    assert!(
        other_origin.head.starts_with("HTTP/1.1 403 "),
        "{}",
        other_origin.head
    );
}
