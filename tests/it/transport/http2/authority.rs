//! Generated connections whose requests have any `:authority`, in any encoding and framing.
//!
//! `GATEHOUSE_AUTHORITY_CONNECTIONS` sets the number of connections to each listener.

use super::connection::{
    CONTINUATION, DATA, END_HEADERS, END_STREAM, HEADERS, Http2Connection, frame,
};
use super::encoder::{Field, HeaderEncoder};
use crate::client::{GrpcTestClient, block_on};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::harness::{GatehouseCluster, free_port};
use crate::rng::Rng;
use crate::tls::certificates::client_tls_flags;

const REQUESTS_PER_CONNECTION: u32 = 30;

/// The value of the key `k`, which every request reads.
const VALUE: &str = "the value";

/// Values that real clients send, and values at the limits of the syntax.
const EXAMPLES: [&str; 12] = [
    "127.0.0.1:2379",
    "[::1]:2379",
    "http://127.0.0.1:2379",
    "#initially=[127.0.0.1:2379]",
    "#initially=[https://a:2379;https://b:2379]",
    "/run/etcd.sock",
    "run%2Fetcd.sock",
    "[fe80::1%eth0]:2379",
    "::1:2379",
    "a@",
    "bücher.example",
    "",
];

/// The hosts in `--host-whitelist`. They contain every character that host names and addresses have.
const ALLOWED_HOSTS: [&str; 3] = [
    "abcdefghijklm.nopqrstuvwxyz-0123456789",
    "ABCDEFGHIJKLM_NOPQRSTUVWXYZ",
    "[::1]",
];

fn seeds() -> std::ops::Range<u64> {
    let count = std::env::var("GATEHOUSE_AUTHORITY_CONNECTIONS");
    0..count.map_or(20, |count| count.parse().unwrap())
}

fn authority(rng: &mut Rng, has_controls: bool) -> Vec<u8> {
    let mut value = rng.pick(&EXAMPLES).as_bytes().to_vec();
    let added = match rng.below(20) {
        0 => rng.pick(&[500, 4_054, 4_055, 20_000]),
        1..10 => rng.below(12),
        _ => 0,
    };
    let is_binary = rng.chance(50);
    for _ in 0..added {
        let byte = match is_binary {
            true => u8::try_from(rng.below(256)).unwrap(),
            false => rng.pick(b"az09.-:/@[]%#? "),
        };
        if has_controls || !byte.is_ascii_control() {
            value.insert(rng.below(value.len() + 1), byte);
        }
    }
    value
}

/// Splits a header block into a HEADERS frame, perhaps with padding and a priority, and CONTINUATION frames.
fn header_frames(mut block: &[u8], stream: u32, rng: &mut Rng) -> Vec<u8> {
    let size_max = rng.pick(&[3, 40, 16_000, 16_000]).max(block.len() / 200);
    let mut frames = Vec::new();
    while !block.is_empty() {
        let size = usize::from(frames.is_empty()) + rng.below(size_max);
        let mut payload = block.split_off(..size.min(block.len())).unwrap().to_vec();
        let mut flags = if block.is_empty() { END_HEADERS } else { 0 };
        if !frames.is_empty() {
            frames.extend(frame(CONTINUATION, flags, stream, &payload));
            continue;
        }
        if rng.chance(20) {
            flags |= 0x20;
            payload = [&[0, 0, 0, 0, 15], &payload[..]].concat();
        }
        if rng.chance(20) {
            flags |= 0x08;
            let padding: u8 = rng.pick(&[0, 1, 255]);
            payload = [vec![padding], payload, vec![0; padding.into()]].concat();
        }
        frames = frame(HEADERS, flags, stream, &payload);
    }
    frames
}

/// Sends requests from the generator `request` on one connection, and checks their responses.
fn check_connection(url: &str, seed: u64, mut request: impl FnMut(&mut Rng) -> Request) {
    let (rng, mut encoder) = (&mut Rng::new(seed), HeaderEncoder::new());
    let mut connection = Http2Connection::open(url);
    for stream in (0..REQUESTS_PER_CONNECTION).map(|number| 2 * number + 1) {
        let request = request(rng);
        let mut fields: Vec<Field> = vec![
            (":method", request.method.into()),
            (":scheme", "http".into()),
            (":path", request.path.into()),
        ];
        fields.insert(rng.below(4), (":authority", request.authority.clone()));
        fields.push(("content-type", request.content_type.into()));
        // These fields fill the dynamic table, so that it evicts entries and needs large indexes.
        let others = (0..rng.pick(&[0, 2, 60])).map(|_| ("x", rng.below(90).to_string().into()));
        fields.extend(others);
        let mut bytes = header_frames(&encoder.encode(&fields, rng), stream, rng);
        bytes.extend(frame(DATA, END_STREAM, stream, request.body));
        let (first, second) = bytes.split_at(rng.below(bytes.len()));
        connection.send(first);
        connection.send(second);
        let body = connection.response(stream);
        let body = body.map(|body| String::from_utf8_lossy(&body).into_owned());
        assert!(
            body.as_ref()
                .is_ok_and(|body| body.contains(request.expected)),
            "{url}, seed {seed}, stream {stream}, :authority {}: {body:?}",
            request.authority.escape_ascii()
        );
    }
}

struct Request {
    method: &'static str,
    path: &'static str,
    authority: Vec<u8>,
    content_type: &'static str,
    body: &'static [u8],
    /// Text that the body of the response must contain.
    expected: &'static str,
}

fn check_grpc_calls(url: &str, has_controls: bool) {
    for seed in seeds() {
        // Most clients repeat their value, which lets the encoder refer to its table.
        let mut values = Vec::new();
        check_connection(url, seed, |rng| {
            if values.is_empty() || rng.chance(40) {
                values.push(authority(rng, has_controls));
            }
            let (path, body, expected) = rng.pick(&[
                ("/etcdserverpb.KV/Range", &b"\0\0\0\0\x03\n\x01k"[..], VALUE),
                ("/etcdserverpb.Cluster/MemberList", &[0; 5], "://127.0.0.1:"),
            ]);
            Request {
                method: "POST",
                path,
                authority: values[rng.below(values.len())].clone(),
                content_type: "application/grpc",
                body,
                expected,
            }
        });
    }
}

fn put_value(address: &str) {
    block_on(async { GrpcTestClient::anonymous(address).set("k", VALUE).await }).unwrap();
}

#[test]
fn grpc_calls_with_any_authority_are_served_on_every_kind_of_listener() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let urls = [
        cluster.members[0].client_url(),
        format!("https://127.0.0.1:{}", free_port()),
        format!("unix://{}/client", cluster.directory().display()),
    ];
    let member = &mut cluster.members[0];
    member.flags.extend(client_tls_flags());
    member
        .flags
        .push(format!("--listen-client-urls={}", urls.join(",")));
    member.start();
    member.wait_until_ready(1);
    put_value(&member.address());
    for url in urls {
        check_grpc_calls(&url, true);
    }
    assert!(!member.log().contains("protocol error"));
}

/// Confirms the test's encoder and its expectation. etcd rejects control characters in the value of any header.
#[test]
fn etcd_serves_grpc_calls_with_any_authority_that_has_no_control_character() {
    if EtcdVersion::installed().is_some() {
        let etcd = EtcdCluster::start();
        put_value(&etcd.address());
        check_grpc_calls(&format!("http://{}", etcd.address()), false);
    }
}

#[test]
fn host_whitelist_admits_only_its_hosts_whatever_other_requests_have_sent() {
    let flag = format!("--host-whitelist={}", ALLOWED_HOSTS.join(","));
    let cluster = GatehouseCluster::start_in_memory(&[&flag]);
    for seed in seeds() {
        check_connection(&cluster.client_urls(), seed, |rng| {
            let host = rng.pick(&ALLOWED_HOSTS);
            let (authority, expected) = match rng.below(4) {
                0 => (format!("{host}:2379"), "etcdserver"),
                1 => (host.to_owned(), "etcdserver"),
                2 => (format!("{host}/"), "--host-whitelist"),
                _ => (rng.pick(&EXAMPLES[2..]).to_owned(), "--host-whitelist"),
            };
            Request {
                method: "GET",
                path: "/version",
                authority: authority.into(),
                content_type: "text/plain",
                body: &[],
                expected,
            }
        });
    }
}
