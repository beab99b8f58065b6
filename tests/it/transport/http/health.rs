//! Tests of the health and version endpoints, on the client port and on dedicated ports.

use super::client::{curl, http_request, send_raw};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, free_port};
use crate::tls::certificates::{TLS_DIR, tls_flags};
use std::path::Path;

const HEALTHY: &str = r#"{"health":"true","reason":""}"#;

/// The health endpoints serve anonymous callers even while auth is enabled.
#[test]
fn health_endpoints_need_no_token() {
    let cluster = GatehouseCluster::start_in_memory(&["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    set_up_auth(&address);
    let body = |target: &str| http_request(&address, &format!("GET {target}"), &[], "").body;
    assert_eq!(body("/health"), HEALTHY);
    assert_eq!(body("/livez"), "ok\n");
    assert_eq!(body("/livez/serializable_read"), "ok\n");
    assert_eq!(
        body("/readyz?verbose&exclude=non_learner"),
        "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner excluded: ok\nok\n"
    );
    let unknown = http_request(&address, "GET /livez/linearizable_read", &[], "");
    assert_eq!(unknown.status, 404);
}

#[test]
fn health_endpoint_reports_alarm_unless_request_excludes_that_alarm() {
    let cluster = GatehouseCluster::start_in_memory(&["--quota-backend-bytes=1000"]);
    let address = cluster.members[0].address();
    let etcdctl = EtcdctlRunner::anonymous(&address);
    let full = "x".repeat(1_000);
    assert_eq!(etcdctl.run(&format!("put a {full}")).code, 1);
    let health = |target: &str| http_request(&address, &format!("GET {target}"), &[], "");
    let response = health("/health");
    let expected = r#"{"health":"false","reason":"ALARM NOSPACE"}"#;
    assert_eq!((response.status, response.body.as_str()), (503, expected));
    assert_eq!(health("/health?exclude=CORRUPT").status, 503);
    assert_eq!(
        health("/health?exclude=CORRUPT&exclude=NOSPACE").body,
        HEALTHY
    );
    assert_eq!(health("/readyz").status, 200);
}

/// The version in the `/version` response must be the one that `etcdctl endpoint status` prints.
#[test]
fn http_version_endpoint_matches_version_in_grpc_status_response() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let versions = http_request(&address, "GET /version", &[], "").json();
    let version = versions["etcdserver"].as_str().unwrap();
    assert_eq!(versions["etcdcluster"], version);
    assert!(EtcdVersion::parse(version).is_some(), "{version}");
    let status = EtcdctlRunner::anonymous(&address).run("endpoint status");
    let expected = format!(", {version}, ");
    assert!(status.stdout.contains(&expected), "{}", status.stdout);
}

#[test]
fn unsupported_http_methods_and_paths_get_the_same_errors_as_in_etcd() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let (etcd, cluster) = (EtcdCluster::start(), GatehouseCluster::start_in_memory(&[]));
    for request_line in [
        "POST /health",
        "HEAD /version",
        "PUT /version",
        "GET /nothing",
        "GET /",
        "GET /v2/keys",
        "DELETE /health?x=y",
    ] {
        let error_of = |address: &str| {
            let response = http_request(address, request_line, &[], "");
            let allow = response.header("allow").map(str::to_owned);
            (response.status, response.body, allow)
        };
        let own = error_of(&cluster.members[0].address());
        assert_eq!(own, error_of(&etcd.address()), "{request_line}");
    }
}

#[test]
fn metrics_port_and_http_port_each_serve_only_their_own_endpoints() {
    let (metrics, http) = (free_port(), free_port());
    let flags = [
        format!("--listen-metrics-urls=http://127.0.0.1:{metrics}"),
        format!("--listen-client-http-urls=http://127.0.0.1:{http}"),
    ];
    let cluster = GatehouseCluster::start(1, &flags.each_ref().map(String::as_str));
    let (metrics, http) = (format!("127.0.0.1:{metrics}"), format!("127.0.0.1:{http}"));
    let clients = cluster.members[0].address();
    let status = |address: &str, target| http_request(address, target, &[], "").status;
    assert_eq!(status(&metrics, "GET /health?serializable=true"), 200);
    assert_eq!(status(&metrics, "GET /version"), 404);
    assert_eq!(status(&http, "GET /health"), 200);
    assert_eq!(status(&http, "GET /version"), 200);
    // With a separate HTTP port, the client port serves only gRPC.
    assert_eq!(send_raw(&clients, b"GET /health HTTP/1.0\r\n\r\n"), "");
    EtcdctlRunner::anonymous(&clients)
        .run("put a b")
        .assert_stdout("OK\n");
    let elsewhere = EtcdctlRunner::anonymous(&http).with_flags("--command-timeout=2s");
    assert_eq!(elsewhere.run("put a b").code, 1);
}

#[test]
fn client_port_serves_http1_and_http2_with_and_without_tls() {
    let plain = GatehouseCluster::start_in_memory(&[]);
    let certificate = format!("{TLS_DIR}/member.crt");
    let secured = GatehouseCluster::start_tls(1, &tls_flags(Path::new(&certificate)));
    let plain = format!("{}/health", plain.members[0].client_url());
    let secured = format!("{}/health", secured.members[0].client_url());
    let [authority, own, key] =
        ["ca.crt", "alice.crt", "alice.key"].map(|name| format!("{TLS_DIR}/{name}"));
    let keys = ["--cacert", &authority, "--cert", &own, "--key", &key];
    for (http, url) in [
        ("--http1.1", &plain),
        ("--http2-prior-knowledge", &plain),
        ("--http1.1", &secured),
        ("--http2", &secured),
    ] {
        assert_eq!(
            curl(&[&keys[..], &[http, url]].concat()),
            HEALTHY,
            "{http} {url}"
        );
    }
}
