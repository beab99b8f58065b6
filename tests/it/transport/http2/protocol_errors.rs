//! Tests that a member logs why it rejected a malformed request.

use super::connection::{DATA, END_HEADERS, END_STREAM, HEADERS, Http2Connection, frame};
use crate::harness::GatehouseCluster;
use crate::pki::wait_for_log;
use crate::transport::http::client::send_raw;
use std::net::TcpStream;

const MESSAGE: &str = "HTTP protocol error";

fn request(stream: u32, block: &[u8]) -> Vec<u8> {
    frame(HEADERS, END_HEADERS | END_STREAM, stream, block)
}

#[test]
fn protocol_error_is_logged_once_with_its_cause_and_without_header_values() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let member = &cluster.members[0];
    drop(TcpStream::connect(
        member.peer_url().trim_start_matches("http://"),
    ));
    let interrupted = [frame(HEADERS, 0, 1, b"\x83"), frame(DATA, 0, 1, b"")];
    let rows = [
        (request(1, b"\x86\x84"), "RST_STREAM", "missing method"),
        (
            request(1, b"\x83\x86\x04\x09/ secret\n"),
            "RST_STREAM",
            "malformed path",
        ),
        (
            request(1, b"\x83\x86\x84\x00\x02te\x06secret"),
            "RST_STREAM",
            "malformed header block",
        ),
        (
            request(1, b"\x83\x86\x84\xbe"),
            "GOAWAY",
            "InvalidTableIndex",
        ),
        (
            request(1, b"\x83\x86\x84\x01\x09secret"),
            "GOAWAY",
            "not valid HPACK",
        ),
        (
            request(2, b"\x83\x86\x84"),
            "GOAWAY",
            "not client initiated",
        ),
        (interrupted.concat(), "GOAWAY", "interrupts a header block"),
        (
            frame(DATA, 0, 1, &[0; 20_000]),
            "GOAWAY",
            "FRAME_SIZE_ERROR",
        ),
    ];
    for (bytes, rejection, cause) in &rows {
        for _ in 0..3 {
            let mut connection = Http2Connection::open(&member.client_url());
            connection.send(bytes);
            assert_eq!(connection.response(1), Err(*rejection), "{cause}");
        }
        wait_for_log(member, &["WARN", MESSAGE, "peer=127.0.0.1:", cause]);
    }
    send_raw(&member.address(), b"\x16\x03\x01 secret\r\n\r\n");
    wait_for_log(member, &[MESSAGE, "invalid HTTP method", "suppressed=2"]);
    assert_eq!(member.log().matches(MESSAGE).count(), rows.len() + 1);
    assert!(!member.log().contains("secret"));
}

#[test]
fn distinct_protocol_errors_do_not_flood_the_log() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    // Each cause names the stream.
    for stream in (2..200).step_by(2) {
        let mut connection = Http2Connection::open(&cluster.client_urls());
        connection.send(&request(stream, b"\x83\x86\x84"));
        assert_eq!(connection.response(stream), Err("GOAWAY"));
    }
    assert_eq!(cluster.members[0].log().matches(MESSAGE).count(), 20);
}
