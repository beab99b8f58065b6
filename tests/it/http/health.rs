//! Tests of the health and version endpoints, on the client port and on dedicated ports.

use super::ask::{ask, curl, send};
use crate::certificates::{TLS, member_flags};
use crate::etcd::{Etcd, Version};
use crate::etcdctl::{Etcdctl, guard};
use crate::harness::{Cluster, free_port};
use std::path::Path;

const WELL: &str = r#"{"health":"true","reason":""}"#;

/// The health endpoints serve anonymous callers even while auth is enabled.
#[test]
fn health_needs_no_token() {
    let cluster = Cluster::start_in_memory(&["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    guard(&address);
    let body = |target: &str| ask(&address, &format!("GET {target}"), &[], "").body;
    assert_eq!(body("/health"), WELL);
    assert_eq!(body("/livez"), "ok\n");
    assert_eq!(body("/livez/serializable_read"), "ok\n");
    assert_eq!(
        body("/readyz?verbose&exclude=non_learner"),
        "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner excluded: ok\nok\n"
    );
    let unknown = ask(&address, "GET /livez/linearizable_read", &[], "");
    assert_eq!(unknown.status, 404);
}

#[test]
fn an_alarm_is_named_and_can_be_left_out() {
    let cluster = Cluster::start_in_memory(&["--quota-backend-bytes=1000"]);
    let address = cluster.members[0].address();
    let etcdctl = Etcdctl::anonymous(&address);
    let full = "x".repeat(1_000);
    etcdctl.run(&format!("put a {full}")).says("OK\n");
    assert_eq!(etcdctl.run("put b c").code, 1);
    let health = |target: &str| ask(&address, &format!("GET {target}"), &[], "");
    let answer = health("/health");
    let expected = r#"{"health":"false","reason":"ALARM NOSPACE"}"#;
    assert_eq!((answer.status, answer.body.as_str()), (503, expected));
    assert_eq!(health("/health?exclude=CORRUPT").status, 503);
    assert_eq!(health("/health?exclude=CORRUPT&exclude=NOSPACE").body, WELL);
    assert_eq!(health("/readyz").status, 200);
}

/// The version must be the one that `etcdctl endpoint status` prints.
#[test]
fn the_version_is_the_one_that_clients_of_grpc_are_told() {
    let cluster = Cluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let versions = ask(&address, "GET /version", &[], "").json();
    let version = versions["etcdserver"].as_str().unwrap();
    assert_eq!(versions["etcdcluster"], version);
    assert!(Version::parse(version).is_some(), "{version}");
    let status = Etcdctl::anonymous(&address).run("endpoint status");
    let told = format!(", {version}, ");
    assert!(status.stdout.contains(&told), "{}", status.stdout);
}

#[test]
fn questions_about_the_member_are_refused_as_in_etcd() {
    if Version::installed().is_none() {
        return;
    }
    let (etcd, cluster) = (Etcd::start(), Cluster::start_in_memory(&[]));
    for what in [
        "POST /health",
        "HEAD /version",
        "PUT /version",
        "GET /nothing",
        "GET /",
        "GET /v2/keys",
        "DELETE /health?x=y",
    ] {
        let refused = |address: &str| {
            let answer = ask(address, what, &[], "");
            let allow = answer.header("allow").map(str::to_owned);
            (answer.status, answer.body, allow)
        };
        let own = refused(&cluster.members[0].address());
        assert_eq!(own, refused(&etcd.address()), "{what}");
    }
}

#[test]
fn ports_for_metrics_and_for_http_answer_nothing_else() {
    let (metrics, http) = (free_port(), free_port());
    let flags = [
        format!("--listen-metrics-urls=http://127.0.0.1:{metrics}"),
        format!("--listen-client-http-urls=http://127.0.0.1:{http}"),
    ];
    let cluster = Cluster::start(1, &flags.each_ref().map(String::as_str));
    let (metrics, http) = (format!("127.0.0.1:{metrics}"), format!("127.0.0.1:{http}"));
    let clients = cluster.members[0].address();
    let status = |address: &str, target| ask(address, target, &[], "").status;
    assert_eq!(status(&metrics, "GET /health?serializable=true"), 200);
    assert_eq!(status(&metrics, "GET /version"), 404);
    assert_eq!(status(&http, "GET /health"), 200);
    assert_eq!(status(&http, "GET /version"), 200);
    // With a separate HTTP port, the client port serves only gRPC.
    assert_eq!(send(&clients, b"GET /health HTTP/1.0\r\n\r\n"), "");
    Etcdctl::anonymous(&clients).run("put a b").says("OK\n");
    let elsewhere = Etcdctl::anonymous(&http).with_flags("--command-timeout=2s");
    assert_eq!(elsewhere.run("put a b").code, 1);
}

#[test]
fn one_port_speaks_every_http_with_tls_too() {
    let plain = Cluster::start_in_memory(&[]);
    let certificate = format!("{TLS}/member.crt");
    let secured = Cluster::start_secured(1, &member_flags(Path::new(&certificate)));
    let plain = format!("{}/health", plain.members[0].client_url());
    let secured = format!("{}/health", secured.members[0].client_url());
    let [authority, own, key] =
        ["ca.crt", "alice.crt", "alice.key"].map(|name| format!("{TLS}/{name}"));
    let keys = ["--cacert", &authority, "--cert", &own, "--key", &key];
    for (http, url) in [
        ("--http1.1", &plain),
        ("--http2-prior-knowledge", &plain),
        ("--http1.1", &secured),
        ("--http2", &secured),
    ] {
        assert_eq!(
            curl(&[&keys[..], &[http, url]].concat()),
            WELL,
            "{http} {url}"
        );
    }
}
