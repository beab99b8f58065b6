//! Tests that a connection ends with the other side's certificate, and that a broken file hides no revocation.

use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, eventually};
use crate::pki::{LOOPBACK, P256, TestCertificateAuthority, wait_for_log};
use std::fs;
use std::io::Read as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, UNIX_EPOCH};

const CLOSED: &str = "closed a connection whose certificate is no longer valid";

/// A `curl` that watches a key.
struct Watcher(Child);

impl Watcher {
    fn open(pki: &TestCertificateAuthority, url: &str, name: &str, protocol: &str) -> Watcher {
        let own = pki.path(name);
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--insecure",
            "--no-buffer",
            "--noproxy",
            "*",
            protocol,
        ])
        .args([
            "--cert",
            &format!("{own}.crt"),
            "--key",
            &format!("{own}.key"),
        ])
        .args(["--data", r#"{"create_request":{"key":"aw=="}}"#])
        .arg(format!("{url}/v3/watch"));
        let mut watcher = Watcher(curl.stdout(Stdio::piped()).spawn().unwrap());
        let created = watcher.0.stdout.as_mut().unwrap().read_exact(&mut [0]);
        created.expect("the watch is created");
        watcher
    }

    fn is_open(&mut self) -> bool {
        self.0.try_wait().unwrap().is_none()
    }

    fn wait_until_closed(&mut self) {
        eventually("the end of the watch", || (!self.is_open()).then_some(()));
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Creates a CA with the certificates `names` and an empty list `crl`.
fn pki(names: &[&str]) -> TestCertificateAuthority {
    let pki = TestCertificateAuthority::new(P256, "sha256");
    names.iter().for_each(|name| pki.issue(name, LOOPBACK));
    pki.ca("-gencrl -out crl");
    pki
}

fn revoke(pki: &TestCertificateAuthority, name: &str) {
    pki.ca(&format!("-revoke {name}.crt"));
    pki.ca("-gencrl -out next");
    fs::rename(pki.path("next"), pki.path("crl")).unwrap();
}

#[test]
fn connection_of_a_client_closes_when_its_certificate_ends() {
    let (pki, other) = (pki(&["member", "revoked", "kept"]), pki(&["foreign"]));
    let own_ca = fs::read_to_string(pki.path("ca.crt")).unwrap();
    let other_ca = fs::read_to_string(other.path("ca.crt")).unwrap();
    fs::write(pki.path("ca.crt"), own_ca.clone() + &other_ca).unwrap();
    // The CAs have the same name, so their serial numbers must differ.
    other.issue("unused", "");
    other.issue("foreign", "");
    let cluster = pki.start(
        "member",
        &[&format!("--client-crl-file={}", pki.path("crl"))],
    );
    let url = cluster.client_urls();
    let end = UNIX_EPOCH.elapsed().unwrap() + Duration::from_secs(8);
    let end = x509_cert::der::DateTime::from_unix_duration(end).unwrap();
    let end = end.to_string().replace(['-', ':', 'T'], "");
    pki.issue_with("brief", "brief", "", &format!("-enddate {end}"));
    let mut brief = Watcher::open(&pki, &url, "brief", "--http2");
    let mut kept = Watcher::open(&pki, &url, "kept", "--http2");
    let mut foreign = Watcher::open(&other, &url, "foreign", "--http2");
    let mut revoked = ["--http2", "--http1.1"].map(|it| Watcher::open(&pki, &url, "revoked", it));
    revoke(&pki, "revoked");
    revoked.iter_mut().for_each(Watcher::wait_until_closed);
    assert!(foreign.is_open());
    fs::write(pki.path("ca.crt"), own_ca).unwrap();
    foreign.wait_until_closed();
    brief.wait_until_closed();
    assert!(kept.is_open());
    wait_for_log(&cluster.members[0], &[CLOSED, "expired"]);
}

#[test]
fn broken_file_refuses_new_connections_and_hides_no_revocation() {
    let pki = pki(&["member", "revoked", "kept"]);
    let cluster = pki.start(
        "member",
        &[&format!("--client-crl-file={}", pki.path("crl"))],
    );
    let url = cluster.client_urls();
    let [mut kept, mut revoked] =
        ["kept", "revoked"].map(|it| Watcher::open(&pki, &url, it, "--http2"));
    pki.ca("-revoke revoked.crt");
    pki.ca("-gencrl -out next");
    for name in ["crl", "ca.crt"] {
        let text = fs::read(pki.path(name)).unwrap();
        for length in [0, text.len() / 2] {
            fs::write(pki.path(name), &text[..length]).unwrap();
            assert!(!pki.is_served(&url, "kept", &[]), "{name} {length}");
        }
        if name == "ca.crt" {
            fs::rename(pki.path("next"), pki.path("crl")).unwrap();
            revoked.wait_until_closed();
        } else {
            std::thread::sleep(Duration::from_secs(1));
        }
        fs::write(pki.path(name), text).unwrap();
        assert!(pki.is_served(&url, "kept", &[]) && kept.is_open(), "{name}");
    }
}

#[test]
fn connections_to_and_from_a_peer_close_when_its_certificate_is_revoked() {
    let pki = pki(&["a", "b"]);
    let mut cluster = GatehouseCluster::prepare_tls(2, &[]);
    let crl = format!("--peer-crl-file={}", pki.path("crl"));
    cluster.members[0].flags.extend(pki.flags("a", &[&crl]));
    cluster.members[1].flags.extend(pki.flags("b", &[]));
    cluster.members.iter_mut().for_each(|member| member.start());
    (cluster.members.iter_mut()).for_each(|member| member.wait_until_ready(1));
    revoke(&pki, "b");
    // Each member dials again only after it has lost its connection.
    for message in ["rejected connection", "TLS handshake failed"] {
        wait_for_log(&cluster.members[0], &[message, "revoked"]);
    }
    let (ca, own) = (pki.path("ca.crt"), pki.path("a"));
    let flags = format!("--cacert={ca} --cert={own}.crt --key={own}.key --command-timeout=1s");
    let etcdctl = EtcdctlRunner::anonymous(&cluster.client_urls()).with_flags(&flags);
    assert_eq!(etcdctl.run("put k v").code, 1);
}
