//! Tests of listen URLs: Unix sockets, ports shared by TLS and plaintext, wildcard addresses and socket options. All
//! connections stay on this machine.

use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, GatehouseMember, eventually, free_port, run_to_exit};
use crate::tls::certificates::{TLS_DIR, client_tls_flags, tls_flags};
use crate::transport::http::client::curl;
use crate::transport::http::http_request;
use gatehouse::internal::platform::bind;
use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener, TcpStream};
use std::path::Path;
use std::time::Duration;

/// Runs `curl` with the CA and a client certificate.
fn curl_with_certificate(arguments: &[&str]) -> String {
    let files = ["ca.crt", "nameless.crt", "nameless.key"].map(|file| format!("{TLS_DIR}/{file}"));
    let [ca, certificate, key] = files.each_ref().map(String::as_str);
    let flags = ["--cacert", ca, "--cert", certificate, "--key", key];
    curl(&[&flags, arguments].concat())
}

fn start(member: &mut GatehouseMember, flags: &[String]) {
    member.flags.extend_from_slice(flags);
    member.start();
    member.wait_until_ready(1);
}

/// Returns the flags that make a member listen on, and advertise, the URLs `client` and `peer`.
fn url_flags(client: &str, peer: &str) -> [String; 4] {
    [
        format!("--listen-client-urls={client}"),
        format!("--advertise-client-urls={client}"),
        format!("--listen-peer-urls={peer}"),
        format!("--initial-advertise-peer-urls={peer}"),
    ]
}

#[test]
fn members_and_clients_connect_over_unix_sockets() {
    for scheme in ["unix", "unixs"] {
        let mut cluster = GatehouseCluster::prepare(2, &[]);
        let directory = cluster.directory().display().to_string();
        // The file name is the host name that the certificate must contain.
        let url = |port: usize| format!("{scheme}://{directory}/localhost:{port}");
        let client = |at: usize| format!("unix://{directory}/client{at}");
        let all = format!("m0={},m1={}", url(0), url(1));
        for (at, member) in cluster.members.iter_mut().enumerate() {
            let clients = format!("{},{}", client(at), url(10 + at));
            member.flags.extend(url_flags(&clients, &url(at)));
            if scheme == "unixs" {
                let certificate = format!("{TLS_DIR}/member.crt");
                member.flags.extend(tls_flags(Path::new(&certificate)));
            }
            member.set_initial_cluster("new", &all);
            member.start();
        }
        for member in &mut cluster.members {
            member.wait_until_ready(1);
            assert!(!member.log().contains("may reject"));
        }
        let socket = |name: &str| format!("{directory}/{name}");
        let put = r#"{"key":"Zm9v","value":"YmFy"}"#;
        let (first, to_put) = (socket("client0"), "http://localhost/v3/kv/put");
        curl(&["--unix-socket", &first, to_put, "-d", put]);
        let call = |path: &str, body: &str| {
            let url = format!("{}://localhost/v3/{path}", scheme.replace("unix", "http"));
            curl_with_certificate(&["--unix-socket", &socket("localhost:11"), &url, "-d", body])
        };
        assert!(call("kv/range", r#"{"key":"Zm9v"}"#).contains("YmFy"));
        // This client sends the path of the socket as the host name.
        let etcdctl = EtcdctlRunner::anonymous(&client(1));
        etcdctl.run("get foo").assert_stdout("foo\nbar\n");
        let members = call("cluster/member/list", "{}");
        assert!(members.contains(&format!("[\"{}\"]", url(0))), "{members}");
    }
}

#[test]
fn member_can_join_over_a_unix_socket_only_after_a_cluster_version_upgrade() {
    let mut cluster = GatehouseCluster::prepare(2, &[]);
    let url = format!("unix://{}/peer@1", cluster.directory().display());
    let [first, second] = &mut cluster.members[..] else {
        unreachable!()
    };
    let alone = format!("m0={}", first.peer_url());
    first.set_initial_cluster("new", &alone);
    start(first, &["--emulated-version=0.4".to_owned()]);
    let etcdctl = EtcdctlRunner::anonymous(&first.address());
    let add = format!(r#"{{"peerURLs":["{url}"]}}"#);
    let address = first.address();
    let add = || http_request(&address, "POST /v3/cluster/member/add", &[], &add).status;
    assert_eq!(add(), 400);
    first.kill();
    first.flags.pop();
    first.start();
    first.wait_until_ready(2);
    eventually("the member to be added", || (add() == 200).then_some(()));
    second.set_initial_cluster("existing", &format!("{alone},m1={url}"));
    start(second, &url_flags(&second.client_url(), &url));
    etcdctl.run("put foo bar").assert_stdout("OK\n");
}

#[test]
fn unix_listener_replaces_an_existing_file_only_if_it_is_a_stale_socket() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let path = cluster.directory().join("metrics.sock");
    let flag = format!("--listen-metrics-urls=unix:{}", path.display());
    let other = GatehouseCluster::prepare(1, &[&flag]);
    let assert_refused = |reason: &str| {
        let output = run_to_exit(other.members[0].command());
        let expected = format!("listen on {}: {reason}", path.display());
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(log.contains(&expected), "{log}");
    };
    let member = &mut cluster.members[0];
    start(member, std::slice::from_ref(&flag));
    member.kill();
    member.start();
    member.wait_until_ready(2);
    assert_refused("address in use");
    let health = curl(&["--unix-socket", path.to_str().unwrap(), "http://m/health"]);
    assert!(health.contains("true"), "{health}");
    assert!(member.terminate().success());
    assert!(!path.exists());
    fs::write(&path, "data").unwrap();
    assert_refused("the file exists and is not a socket");
    assert_eq!(fs::read_to_string(&path).unwrap(), "data");
}

#[test]
fn every_kind_of_plain_listener_beside_a_ca_file_gets_a_warning() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let directory = cluster.directory().display().to_string();
    let member = &mut cluster.members[0];
    let (secure, http) = (member.address(), format!("127.0.0.1:{}", free_port()));
    member.flags.extend(client_tls_flags());
    let urls = [
        format!("--listen-client-urls=https://{secure},unix://{directory}/grpc"),
        format!("--listen-client-http-urls=http://{http},unix://{directory}/http"),
    ];
    start(member, &urls);
    let log = member.log();
    let is_named = |address: &str| {
        (log.lines()).any(|line| line.contains("a listener without TLS") && line.contains(address))
    };
    assert_eq!(
        [&secure, &http, "/grpc", "/http"].map(is_named),
        [false, true, true, true],
        "{log}"
    );
}

#[test]
fn one_port_serves_http_and_https() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    let address = member.address();
    member.flags.extend(client_tls_flags());
    let urls = format!("--listen-client-urls=http://{address},https://{address}");
    start(member, &[urls]);
    assert!(member.log().contains("a listener without TLS accepts"));
    let _silent = TcpStream::connect(&address).unwrap();
    let plain = EtcdctlRunner::anonymous(&address);
    plain.run("put foo bar").assert_stdout("OK\n");
    let flags =
        format!("--cacert={TLS_DIR}/ca.crt --cert={TLS_DIR}/alice.crt --key={TLS_DIR}/alice.key");
    let secure = EtcdctlRunner::anonymous(&format!("https://{address}")).with_flags(&flags);
    secure.run("get foo").assert_stdout("foo\nbar\n");
    assert_eq!(http_request(&address, "GET /health", &[], "").status, 200);
    assert!(member.terminate().success());
}

#[test]
fn metrics_may_use_https_while_clients_use_http() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    let metrics = format!("https://127.0.0.1:{}", free_port());
    let flags = [
        format!("--listen-metrics-urls={metrics}"),
        format!("--cert-file={TLS_DIR}/member.crt"),
        format!("--key-file={TLS_DIR}/member.key"),
    ];
    start(member, &flags);
    let page = curl_with_certificate(&[&format!("{metrics}/metrics")]);
    assert!(page.contains("etcd_server_has_leader 1"), "{page}");
    let etcdctl = EtcdctlRunner::anonymous(&member.address());
    etcdctl.run("put foo bar").assert_stdout("OK\n");
}

#[test]
fn sole_member_can_use_port_zero_in_its_urls() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let (member, url) = (&mut cluster.members[0], "http://127.0.0.1:0");
    member.set_initial_cluster("new", &format!("m0={url}"));
    start(member, &url_flags(url, url));
    // The listener for clients is bound last.
    let log = member.log();
    let (_, rest) = log.rsplit_once("listening address=").expect(&log);
    let etcdctl = EtcdctlRunner::anonymous(rest.lines().next().unwrap());
    etcdctl.run("member list").assert_contains(url);
}

#[tokio::test]
async fn listener_on_ipv4_wildcard_address_also_accepts_ipv6_connections() {
    let Ok(taken) = TcpListener::bind((Ipv6Addr::LOCALHOST, free_port())) else {
        return eprintln!("this machine has no IPv6; skipping the test");
    };
    let port = free_port();
    let _both = bind((Ipv4Addr::UNSPECIFIED, port).into()).await.unwrap();
    TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    TcpStream::connect((Ipv6Addr::LOCALHOST, port)).unwrap();
    let port = taken.local_addr().unwrap().port();
    let _ipv4 = bind((Ipv4Addr::UNSPECIFIED, port).into()).await.unwrap();
    TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
}

#[tokio::test]
async fn accept_queue_holds_a_burst_of_connections() {
    let limit = fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    let burst = limit.trim().parse::<usize>().unwrap().min(2_000);
    let listener = bind((Ipv4Addr::LOCALHOST, 0).into()).await.unwrap();
    for _ in 0..burst {
        // A connection stays in the queue after the client has closed it.
        TcpStream::connect_timeout(&listener.local_addr(), Duration::from_secs(10)).unwrap();
    }
}

#[test]
fn accepted_connections_use_tcp_keepalive() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    eventually("a keepalive timer on the server's socket", || {
        let stream = TcpStream::connect(cluster.members[0].address()).unwrap();
        // Connections are accepted in order, so the first one has been accepted once this one is answered.
        http_request(&cluster.members[0].address(), "GET /version", &[], "");
        let [server, client] =
            [stream.peer_addr(), stream.local_addr()].map(|end| end.unwrap().port());
        let ends = format!(":{server:04X} 0100007F:{client:04X} ");
        let sockets = fs::read_to_string("/proc/net/tcp").unwrap();
        let (_, rest) = sockets.split_once(&ends)?;
        // In `/proc/net/tcp`, the addresses are followed by the state, the queue sizes and the type of the running
        // timer. Type 2 is the keepalive timer.
        rest.split(' ').nth(2)?.starts_with("02:").then_some(())
    });
}
