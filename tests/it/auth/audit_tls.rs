//! Tests of the audit records about TLS handshakes and certificates.

use crate::auth::audit::{log_path, matching, only, parse, start, stop_and_read};
use crate::etcdctl::set_up_auth_with;
use crate::harness::GatehouseCluster;
use crate::tls::certificates::{TLS_DIR, etcdctl_with_cert, tls_flags};
use serde_json::json;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;

fn start_member() -> GatehouseCluster {
    let mut cluster = GatehouseCluster::prepare_tls(1, &[]);
    let member = &mut cluster.members[0];
    let audit = format!("--audit-log={}", log_path(member).display());
    member.flags.push(audit);
    member
        .flags
        .extend(tls_flags(&Path::new(TLS_DIR).join("member.crt")));
    start(cluster)
}

#[test]
fn refused_handshakes_are_recorded_within_a_rate() {
    let mut cluster = start_member();
    let member = &mut cluster.members[0];
    let send = |address: &str, bytes: &[u8]| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(bytes).unwrap();
        // The member closes the connection, perhaps with a reset.
        let _ = stream.read_to_end(&mut Vec::new());
        stream
            .local_addr()
            .map(|address| address.to_string())
            .unwrap()
    };
    let plain = b"GET / HTTP/1.1\r\n\r\n";
    let clients = Vec::from_iter((0..30).map(|_| send(&member.address(), plain)));
    // An empty ClientHello fails for another reason.
    send(&member.address(), b"\x16\x03\x01\x00\x04\x01\x00\x00\x00");
    send(&format!("127.0.0.1:{}", member.peer_port), plain);
    let records = parse(&stop_and_read(member));
    let refusal = json!({"event": "handshake", "decision": "denied"});
    assert_eq!(matching(&records, &refusal).len(), 3, "{records:#?}");
    let first = only(&records, &json!({"port": "client", "suppressed": 0}));
    assert!(clients.iter().any(|it| first["client"] == *it), "{first}");
    // A connection closes just before it is counted, so a later one can overtake it.
    let second = matching(&records, &json!({"port": "client"}))[1];
    let suppressed = second["suppressed"].as_u64().unwrap();
    assert!((20..30).contains(&suppressed), "{records:#?}");
    assert_ne!(first["reason"], second["reason"]);
    only(&records, &json!({"port": "peer"}));
}

#[test]
fn denial_says_whether_the_user_of_the_certificate_exists() {
    let mut cluster = start_member();
    let (root, _) = set_up_auth_with(&etcdctl_with_cert(&cluster, "nameless"));
    let alice = etcdctl_with_cert(&cluster, "alice");
    let denied = "etcdserver: permission denied";
    alice.run("get other").assert_error(1, denied);
    root.run("user delete alice").assert_contains("deleted");
    alice.run("get foo").assert_error(1, denied);
    alice.run("put foo 1").assert_error(1, denied);
    let records = parse(&stop_and_read(&mut cluster.members[0]));
    let denials = matching(&records, &json!({"user": "alice", "decision": "denied"}));
    let flags = Vec::from_iter(denials.iter().map(|it| it["unknown_user"].as_bool()));
    assert_eq!(flags, [None, Some(true), Some(true)]);
}
