//! Tests of client TLS, peer TLS and client certificate authentication.

use crate::etcdctl::{Etcdctl, guard_as};
use crate::harness::{Cluster, free_port, gatehouse, run_to_end};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, RootCertStore, SupportedProtocolVersion};
use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

/// Directory with test-only certificates: a CA, one member certificate and two client certificates.
pub(crate) const TLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/testdata/tls");

/// Returns the flags that enable client and peer TLS on a member, with `certificate` for both.
pub(crate) fn member_flags(certificate: &Path) -> Vec<String> {
    let certificate = certificate.display();
    let clients = format!("--cert-file={certificate} --key-file={TLS}/member.key");
    let peers = format!("--peer-cert-file={certificate} --peer-key-file={TLS}/member.key");
    let authority = format!("--trusted-ca-file={TLS}/ca.crt --peer-trusted-ca-file={TLS}/ca.crt");
    let all = format!("{clients} {peers} {authority} --client-cert-auth --bcrypt-cost=4");
    all.split(' ').map(ToOwned::to_owned).collect()
}

fn secured(size: usize, certificate: &Path) -> Cluster {
    Cluster::start_secured(size, &member_flags(certificate))
}

/// Returns an `etcdctl` wrapper that connects to `cluster` with the client certificate `name`.
pub(crate) fn with(cluster: &Cluster, name: &str) -> Etcdctl {
    let flags = format!("--cacert={TLS}/ca.crt --cert={TLS}/{name}.crt --key={TLS}/{name}.key");
    Etcdctl::anonymous(&cluster.client_urls()).with_flags(&flags)
}

#[test]
fn a_certificate_is_an_identity_where_there_is_no_token() {
    let cluster = secured(3, Path::new(&format!("{TLS}/member.crt")));
    let alice = with(&cluster, "alice");
    alice.run("put foo bar").says("OK\n");
    let (root, _) = guard_as(&with(&cluster, "nameless"));
    alice.run("get foo").says("foo\nbar\n");
    alice
        .run("put foo bar")
        .refuses(1, "etcdserver: permission denied");
    with(&cluster, "nameless")
        .run("get foo")
        .refuses(1, "etcdserver: user name is empty");
    root.run("put foo baz").says("OK\n");
    let stranger = Etcdctl::anonymous(&format!("https://{}", cluster.members[0].address()));
    let refused = stranger.with_flags(&format!(
        "--cacert={TLS}/ca.crt --dial-timeout=1s --command-timeout=2s"
    ));
    assert_eq!(refused.run("get foo").code, 1);
}

#[test]
fn a_renewed_certificate_is_served_without_a_restart() {
    let directory = tempfile::TempDir::new().unwrap();
    let certificate = directory.path().join("member.crt");
    fs::copy(format!("{TLS}/member.crt"), &certificate).unwrap();
    let cluster = secured(1, &certificate);
    let alice = with(&cluster, "alice");
    alice.run("put foo bar").says("OK\n");
    // While the file is only partly written, the member keeps serving the previous certificate.
    fs::write(&certificate, "half a certif").unwrap();
    alice.run("get foo").says("foo\nbar\n");
    let log = cluster.members[0].log();
    assert!(log.contains("certificates cannot be read again"), "{log}");
}

#[test]
fn a_certificate_that_was_taken_back_is_refused_from_then_on() {
    let directory = tempfile::TempDir::new().unwrap();
    let list = directory.path().join("revoked.crl");
    let renew = |name: &str| fs::copy(format!("{TLS}/{name}.crl"), &list).unwrap();
    renew("nobody-revoked");
    let mut flags = member_flags(Path::new(&format!("{TLS}/member.crt")));
    let named = |flag: &str| format!("--{flag}={}", list.display());
    flags.extend(["client-crl-file", "peer-crl-file"].map(named));
    let cluster = Cluster::start_secured(3, &flags);
    let alice = with(&cluster, "alice").with_flags("--dial-timeout=1s --command-timeout=2s");
    alice.run("put foo bar").says("OK\n");
    renew("alice-revoked");
    assert_eq!(alice.run("get foo").code, 1);
    with(&cluster, "nameless").run("get foo").says("foo\nbar\n");
    renew("nobody-revoked");
    alice.run("get foo").says("foo\nbar\n");
}

#[test]
fn a_member_whose_certificate_was_taken_back_finds_no_cluster() {
    let directory = tempfile::TempDir::new().unwrap();
    let list = directory.path().join("revoked.crl");
    fs::copy(format!("{TLS}/nobody-revoked.crl"), &list).unwrap();
    let mut flags = member_flags(Path::new(&format!("{TLS}/member.crt")));
    flags.push(format!("--peer-crl-file={}", list.display()));
    let mut cluster = Cluster::start_secured(3, &flags);
    fs::copy(format!("{TLS}/member-revoked.crl"), &list).unwrap();
    for member in &mut cluster.members {
        member.kill();
        member.start();
    }
    let alice = with(&cluster, "alice").with_flags("--command-timeout=2s");
    assert_eq!(alice.run("put foo bar").code, 1, "no two members talk");
}

#[test]
fn certificates_that_cannot_work_are_named() {
    let port = free_port();
    let urls = format!(
        "--listen-client-urls=https://127.0.0.1:{port} --advertise-client-urls=https://127.0.0.1:{port}"
    );
    for (flags, text) in [
        (urls.clone(), "'--cert-file': is needed for https://"),
        (
            format!("{urls} --cert-file=/nowhere --key-file={TLS}/member.key"),
            "/nowhere: ",
        ),
        (
            format!("{urls} --cert-file={TLS}/member.key --key-file={TLS}/member.key"),
            "no certificate in it",
        ),
        (
            format!("{urls} --cert-file={TLS}/alice.crt --key-file={TLS}/member.key"),
            "alice.crt: ",
        ),
        (
            format!(
                "{urls} --cert-file={TLS}/member.crt --key-file={TLS}/member.key --cipher-suites=TLS_RSA_WITH_RC4_128_SHA"
            ),
            "none of the cipher suites is supported: TLS_RSA_WITH_RC4_128_SHA",
        ),
        (
            "--tls-min-version=TLS1.3 --tls-max-version=TLS1.2".to_owned(),
            "invalid value 'TLS1.3' for '--tls-min-version': is higher than --tls-max-version",
        ),
        (
            format!("{urls} --auto-tls --client-cert-auth"),
            "needs --trusted-ca-file",
        ),
        (
            format!("{urls} --auto-tls --client-crl-file=x"),
            "invalid value 'x' for '--client-crl-file': needs --trusted-ca-file",
        ),
        (
            format!(
                "{urls} --cert-file={TLS}/member.crt --key-file={TLS}/member.key --trusted-ca-file={TLS}/ca.crt --client-crl-file={TLS}/ca.key"
            ),
            "ca.key: ",
        ),
    ] {
        let mut command = gatehouse();
        command.args(flags.split(' '));
        let output = run_to_end(command);
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{flags}: {stderr}");
        assert!(stderr.contains(text), "{flags}: {stderr}");
    }
}

#[test]
fn members_make_certificates_for_themselves_where_they_are_asked_to() {
    let flags = ["--auto-tls", "--peer-auto-tls", "--bcrypt-cost=4"].map(ToOwned::to_owned);
    let mut cluster = Cluster::start_secured(3, &flags);
    let certificate = |cluster: &Cluster| {
        let directory = cluster.members[0].data_dir.join("fixtures/client");
        fs::read_to_string(directory.join("cert.pem")).unwrap()
    };
    let made = certificate(&cluster);
    let path = cluster.members[0].data_dir.join("fixtures/client/cert.pem");
    let believing = Etcdctl::anonymous(&cluster.members[0].client_url())
        .with_flags(&format!("--cacert={}", path.display()));
    believing.run("put foo bar").says("OK\n");
    let careless = Etcdctl::anonymous(&cluster.client_urls());
    let careless = careless.with_flags("--insecure-transport=false --insecure-skip-tls-verify");
    careless.run("get foo").says("foo\nbar\n");
    cluster.members[0].kill();
    cluster.members[0].start();
    cluster.members[0].serves(2);
    assert_eq!(certificate(&cluster), made, "clients may have stored it");
    believing.run("get foo").says("foo\nbar\n");
}

/// Returns the cipher suite negotiated with a client that offers only `version`, or `None` if the handshake fails.
#[expect(
    deprecated,
    reason = "the server uses no post-quantum key exchange either"
)]
fn suite(address: &str, version: &'static SupportedProtocolVersion) -> Option<String> {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_file(format!("{TLS}/ca.crt")).unwrap();
    roots.add(authority).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider);
    let config = config.with_protocol_versions(&[version]).unwrap();
    let mut config = config.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let host = "127.0.0.1".try_into().unwrap();
    let mut client = ClientConnection::new(Arc::new(config), host).unwrap();
    let mut stream = TcpStream::connect(address).unwrap();
    while client.is_handshaking() {
        client.complete_io(&mut stream).ok()?;
    }
    let suite = client.negotiated_cipher_suite().unwrap().suite();
    suite.as_str().map(ToOwned::to_owned)
}

#[test]
fn only_the_versions_and_suites_are_spoken_that_flags_allow() {
    let weaker = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
    let suites = format!("--cipher-suites=TLS_RSA_WITH_AES_128_CBC_SHA,{weaker}");
    for (flag, [with_1_2, with_1_3]) in [
        (
            "--tls-min-version=TLS1.2",
            [Some("AES_256_GCM_SHA384"), Some("AES_256_GCM_SHA384")],
        ),
        (
            "--tls-min-version=TLS1.3",
            [None, Some("AES_256_GCM_SHA384")],
        ),
        (
            "--tls-max-version=TLS1.2",
            [Some("AES_256_GCM_SHA384"), None],
        ),
        (
            &suites,
            [Some("AES_128_GCM_SHA256"), Some("AES_256_GCM_SHA384")],
        ),
    ] {
        let files = format!(
            "--cert-file={TLS}/member.crt --key-file={TLS}/member.key --peer-auto-tls {flag}"
        );
        let flags: Vec<String> = files.split(' ').map(ToOwned::to_owned).collect();
        let cluster = Cluster::start_secured(1, &flags);
        let address = cluster.members[0].address();
        for (version, expected) in [(&TLS12, with_1_2), (&TLS13, with_1_3)] {
            let found = suite(&address, version);
            let found = found
                .as_deref()
                .map(|name| &name[name.len() - expected.map_or(0, str::len)..]);
            assert_eq!(found, expected, "{flag} {version:?}");
        }
    }
}

#[test]
fn a_user_without_a_password_is_known_by_its_certificate() {
    let cluster = secured(1, Path::new(&format!("{TLS}/member.crt")));
    let anyone = with(&cluster, "nameless");
    anyone
        .run("user add alice --no-password")
        .says("User alice created\n");
    anyone
        .run("user add root:rootpw")
        .says("User root created\n");
    anyone.run("role add reader").says("Role reader created\n");
    anyone
        .run("role grant-permission reader read foo")
        .says("Role reader updated\n");
    anyone
        .run("user grant-role alice reader")
        .says("Role reader is granted to user alice\n");
    anyone.run("auth enable").says("Authentication Enabled\n");
    let alice = with(&cluster, "alice");
    alice.run("get foo").says("");
    alice
        .run("get other")
        .refuses(1, "etcdserver: permission denied");
    let text = "password was given for no password user";
    let refused = anyone.clone().named("alice:guess").run("get foo");
    assert!(refused.stderr.contains(text), "{refused:?}");
    // A token takes precedence over the certificate.
    alice.named("root:rootpw").run("put other 1").says("OK\n");
}

#[test]
fn the_port_for_members_is_for_members() {
    let cluster = secured(1, Path::new(&format!("{TLS}/member.crt")));
    let port = cluster.members[0].peer_url();
    let hurried = "--dial-timeout=1s --command-timeout=1s";
    let stranger = Etcdctl::anonymous(&port)
        .with_flags(&format!("--cacert={TLS}/ca.crt {hurried}"))
        .run("get foo");
    assert!(
        stranger
            .stderr
            .ends_with("Error: context deadline exceeded\n"),
        "{stranger:?}"
    );
    // With a valid certificate the connection succeeds, but the peer listener has no client services.
    let known = with(&cluster, "alice").at(&port).with_flags(hurried);
    let answer = known.run("get foo");
    assert!(answer.stderr.contains("Unimplemented"), "{answer:?}");
}
