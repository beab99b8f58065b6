//! Tests that valid patterns of DATA frames do not close a connection.

use super::connection::{DATA, END_HEADERS, END_STREAM, HEADERS, Http2Connection, frame};
use crate::harness::GatehouseCluster;

#[test]
fn empty_frame_in_each_request_does_not_close_the_connection() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let mut connection = Http2Connection::open(&cluster.client_urls());
    let headers = b"\x83\x86\x04\x20/etcdserverpb.Maintenance/Status\x0f\x10\x10application/grpc";
    for stream in (1..300).step_by(2) {
        let frames = [
            frame(HEADERS, END_HEADERS, stream, headers),
            frame(DATA, 0, stream, &[0; 5]),
            frame(DATA, 0, stream, &[]),
            frame(DATA, END_STREAM, stream, &[]),
        ];
        connection.send(&frames.concat());
        assert!(!connection.response(stream).unwrap().is_empty());
    }
}
