//! Tests of client TLS, peer TLS and client certificate authentication.

use crate::etcdctl::{EtcdctlRunner, set_up_auth_with};
use crate::harness::{GatehouseCluster, free_port, gatehouse, run_to_exit};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, RootCertStore, SupportedProtocolVersion};
use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

/// Directory with test-only certificates: a CA, one member certificate and two client certificates.
pub(crate) const TLS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/testdata/tls");

/// Returns the flags that enable TLS on a member, for both client and peer connections. Both kinds of connection use
/// `certificate`.
pub(crate) fn tls_flags(certificate: &Path) -> Vec<String> {
    let certificate = certificate.display();
    let clients = format!("--cert-file={certificate} --key-file={TLS_DIR}/member.key");
    let peers = format!("--peer-cert-file={certificate} --peer-key-file={TLS_DIR}/member.key");
    let authority =
        format!("--trusted-ca-file={TLS_DIR}/ca.crt --peer-trusted-ca-file={TLS_DIR}/ca.crt");
    let all = format!("{clients} {peers} {authority} --client-cert-auth --bcrypt-cost=4");
    all.split(' ').map(ToOwned::to_owned).collect()
}

/// Returns the flags for a member that has TLS only for its clients.
pub(crate) fn client_tls_flags() -> Vec<String> {
    let mut flags = tls_flags(Path::new(&format!("{TLS_DIR}/member.crt")));
    flags.retain(|flag| !flag.starts_with("--peer-"));
    flags
}

fn start_tls_cluster(size: usize, certificate: &Path) -> GatehouseCluster {
    GatehouseCluster::start_tls(size, &tls_flags(certificate))
}

/// Returns an `etcdctl` wrapper that connects to `cluster` with the client certificate `name`.
pub(crate) fn etcdctl_with_cert(cluster: &GatehouseCluster, name: &str) -> EtcdctlRunner {
    let flags =
        format!("--cacert={TLS_DIR}/ca.crt --cert={TLS_DIR}/{name}.crt --key={TLS_DIR}/{name}.key");
    EtcdctlRunner::anonymous(&cluster.client_urls()).with_flags(&flags)
}

#[test]
fn caller_without_token_is_identified_by_common_name_of_its_certificate() {
    let cluster = start_tls_cluster(3, Path::new(&format!("{TLS_DIR}/member.crt")));
    let alice = etcdctl_with_cert(&cluster, "alice");
    alice.run("put foo bar").assert_stdout("OK\n");
    let (root, _) = set_up_auth_with(&etcdctl_with_cert(&cluster, "nameless"));
    alice.run("get foo").assert_stdout("foo\nbar\n");
    alice
        .run("put foo bar")
        .assert_error(1, "etcdserver: permission denied");
    etcdctl_with_cert(&cluster, "nameless")
        .run("get foo")
        .assert_error(1, "etcdserver: user name is empty");
    root.run("put foo baz").assert_stdout("OK\n");
    let no_certificate =
        EtcdctlRunner::anonymous(&format!("https://{}", cluster.members[0].address()));
    let refused = no_certificate.with_flags(&format!(
        "--cacert={TLS_DIR}/ca.crt --dial-timeout=1s --command-timeout=2s"
    ));
    assert_eq!(refused.run("get foo").code, 1);
}

#[test]
fn denied_certificate_of_an_unknown_user_is_named_once_in_the_log() {
    let cluster = start_tls_cluster(1, Path::new(&format!("{TLS_DIR}/member.crt")));
    let (root, _) = set_up_auth_with(&etcdctl_with_cert(&cluster, "nameless"));
    let alice = etcdctl_with_cert(&cluster, "alice");
    let warnings_after_denials = || {
        for line in ["get other", "put other 1", "user list"] {
            assert_eq!(alice.run(line).code, 1);
        }
        let log = cluster.members[0].log();
        let lines = log
            .lines()
            .filter(|it| it.contains("no user has the common name"));
        Vec::from_iter(lines.map(|it| it.contains("WARN") && it.contains("alice")))
    };
    assert_eq!(warnings_after_denials(), [false; 0]);
    root.run("user delete alice").assert_contains("deleted");
    assert_eq!(warnings_after_denials(), [true]);
}

#[test]
fn certificate_without_common_name_passes_only_the_health_probe() {
    let cluster = start_tls_cluster(1, Path::new(&format!("{TLS_DIR}/member.crt")));
    let nameless = etcdctl_with_cert(&cluster, "nameless");
    set_up_auth_with(&nameless);
    let health = nameless.run("endpoint health");
    assert_eq!(health.code, 0, "{health:?}");
    // Later releases of `etcdctl` also list the alarms in that command.
    nameless.run("alarm list").assert_stdout("");
    nameless
        .run("get health")
        .assert_error(1, "etcdserver: permission denied");
    for line in ["get health --prefix", "put health 1", "member list"] {
        nameless
            .run(line)
            .assert_error(1, "etcdserver: user name is empty");
    }
}

#[test]
fn renewed_certificate_is_served_without_restart() {
    let directory = tempfile::TempDir::new().unwrap();
    let certificate = directory.path().join("member.crt");
    fs::copy(format!("{TLS_DIR}/member.crt"), &certificate).unwrap();
    let cluster = start_tls_cluster(1, &certificate);
    let alice = etcdctl_with_cert(&cluster, "alice");
    alice.run("put foo bar").assert_stdout("OK\n");
    // While the file is only partly written, the member keeps serving the previous certificate.
    fs::write(&certificate, "half a certif").unwrap();
    alice.run("get foo").assert_stdout("foo\nbar\n");
    let log = cluster.members[0].log();
    assert!(log.contains("cannot reload the TLS certificates"), "{log}");
}

#[test]
fn certificate_can_come_from_a_named_pipe() {
    let directory = tempfile::TempDir::new().unwrap();
    let pipe = directory.path().join("member.crt");
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );
    let (path, text) = (
        pipe.clone(),
        fs::read(format!("{TLS_DIR}/member.crt")).unwrap(),
    );
    let writer = std::thread::spawn(move || fs::write(path, text).unwrap());
    let cluster = start_tls_cluster(1, &pipe);
    writer.join().unwrap();
    etcdctl_with_cert(&cluster, "alice")
        .run("put foo bar")
        .assert_stdout("OK\n");
}

/// The PEM parsers' own errors quote the file, as text or as a list of bytes.
#[test]
fn errors_do_not_quote_a_damaged_key_file() {
    let directory = tempfile::TempDir::new().unwrap();
    let path = directory.path().join("damaged.pem");
    let (file, url) = (path.display(), format!("https://127.0.0.1:{}", free_port()));
    let key = fs::read_to_string(format!("{TLS_DIR}/member.key")).unwrap();
    let secret = &key.lines().nth(1).unwrap()[40..60];
    let as_numbers = format!("{:?}", secret.as_bytes());
    let tls = format!("--listen-client-urls={url} --advertise-client-urls={url} --key-file={file}");
    for damaged in [
        key.replace('\n', "\\n"),
        key.replace('\n', " "),
        key.replace("-----END", "\n-----END"),
        key.replacen("KEY-----", "KEY", 1) + &key,
    ] {
        fs::write(&path, damaged).unwrap();
        for flags in [
            format!("{tls} --cert-file={file}"),
            format!("{tls} --cert-file={TLS_DIR}/alice.crt"),
            format!("--auth-token=jwt,sign-method=RS256,priv-key={file}"),
            format!("--auth-token=jwt,sign-method=RS256,pub-key={file}"),
            format!("--auth-token=jwt,jwks={file}"),
        ] {
            let mut command = gatehouse();
            command.args(flags.split(' '));
            let stderr = String::from_utf8(run_to_exit(command).stderr).unwrap();
            let quotes = [secret, as_numbers.trim_matches(['[', ']'])];
            assert!(stderr.contains("damaged.pem"), "{flags}: {stderr}");
            assert!(
                !quotes.iter().any(|quote| stderr.contains(quote)),
                "{stderr}"
            );
        }
    }
}

#[test]
fn revoked_client_certificate_is_rejected_without_restart() {
    let directory = tempfile::TempDir::new().unwrap();
    let crl = directory.path().join("revoked.crl");
    let install_crl = |name: &str| fs::copy(format!("{TLS_DIR}/{name}.crl"), &crl).unwrap();
    install_crl("nobody-revoked");
    let certificate = directory.path().join("member.crt");
    fs::copy(format!("{TLS_DIR}/member.crt"), &certificate).unwrap();
    let mut flags = tls_flags(&certificate);
    let crl_flag = |flag: &str| format!("--{flag}={}", crl.display());
    flags.extend(["client-crl-file", "peer-crl-file"].map(crl_flag));
    let cluster = GatehouseCluster::start_tls(3, &flags);
    let alice =
        etcdctl_with_cert(&cluster, "alice").with_flags("--dial-timeout=1s --command-timeout=2s");
    alice.run("put foo bar").assert_stdout("OK\n");
    // An unfinished renewal must not hold back the revocation.
    fs::write(&certificate, "half a certif").unwrap();
    install_crl("alice-revoked");
    assert_eq!(alice.run("get foo").code, 1);
    etcdctl_with_cert(&cluster, "nameless")
        .run("get foo")
        .assert_stdout("foo\nbar\n");
    install_crl("nobody-revoked");
    alice.run("get foo").assert_stdout("foo\nbar\n");
}

#[test]
fn members_with_revoked_peer_certificate_cannot_form_quorum() {
    let directory = tempfile::TempDir::new().unwrap();
    let crl = directory.path().join("revoked.crl");
    fs::copy(format!("{TLS_DIR}/nobody-revoked.crl"), &crl).unwrap();
    let mut flags = tls_flags(Path::new(&format!("{TLS_DIR}/member.crt")));
    flags.push(format!("--peer-crl-file={}", crl.display()));
    let mut cluster = GatehouseCluster::start_tls(3, &flags);
    fs::copy(format!("{TLS_DIR}/member-revoked.crl"), &crl).unwrap();
    for member in &mut cluster.members {
        member.kill();
        member.start();
    }
    let alice = etcdctl_with_cert(&cluster, "alice").with_flags("--command-timeout=2s");
    assert_eq!(
        alice.run("put foo bar").code,
        1,
        "members with revoked certificates must not reach a quorum"
    );
}

#[test]
fn invalid_tls_flags_are_reported_at_startup() {
    let port = free_port();
    let urls = format!(
        "--listen-client-urls=https://127.0.0.1:{port} --advertise-client-urls=https://127.0.0.1:{port}"
    );
    for (flags, text) in [
        (urls.clone(), "'--cert-file': is needed for https://"),
        (
            format!("{urls} --cert-file=/nowhere --key-file={TLS_DIR}/member.key"),
            "/nowhere: ",
        ),
        (
            format!("{urls} --cert-file={TLS_DIR}/member.key --key-file={TLS_DIR}/member.key"),
            "the file contains no certificate",
        ),
        (
            format!("{urls} --cert-file={TLS_DIR}/alice.crt --key-file={TLS_DIR}/member.key"),
            "alice.crt: ",
        ),
        (
            format!(
                "{urls} --cert-file={TLS_DIR}/member.crt --key-file={TLS_DIR}/member.key --cipher-suites=TLS_RSA_WITH_RC4_128_SHA"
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
                "{urls} --cert-file={TLS_DIR}/member.crt --key-file={TLS_DIR}/member.key --trusted-ca-file={TLS_DIR}/ca.crt --client-crl-file={TLS_DIR}/ca.key"
            ),
            "ca.key: ",
        ),
    ] {
        let mut command = gatehouse();
        command.args(flags.split(' '));
        let output = run_to_exit(command);
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{flags}: {stderr}");
        assert!(stderr.contains(text), "{flags}: {stderr}");
    }
}

#[test]
fn auto_tls_generates_certificates_that_survive_restart() {
    let flags = ["--auto-tls", "--peer-auto-tls", "--bcrypt-cost=4"].map(ToOwned::to_owned);
    let mut cluster = GatehouseCluster::start_tls(3, &flags);
    let certificate = |cluster: &GatehouseCluster| {
        let directory = cluster.members[0].data_dir.join("fixtures/client");
        fs::read_to_string(directory.join("cert.pem")).unwrap()
    };
    let generated = certificate(&cluster);
    let path = cluster.members[0].data_dir.join("fixtures/client/cert.pem");
    let verifying = EtcdctlRunner::anonymous(&cluster.members[0].client_url())
        .with_flags(&format!("--cacert={}", path.display()));
    verifying.run("put foo bar").assert_stdout("OK\n");
    let insecure = EtcdctlRunner::anonymous(&cluster.client_urls());
    let insecure = insecure.with_flags("--insecure-transport=false --insecure-skip-tls-verify");
    insecure.run("get foo").assert_stdout("foo\nbar\n");
    cluster.members[0].kill();
    cluster.members[0].start();
    cluster.members[0].wait_until_ready(2);
    assert_eq!(
        certificate(&cluster),
        generated,
        "the certificate must not change on restart, because clients may have pinned it"
    );
    verifying.run("get foo").assert_stdout("foo\nbar\n");
}

/// Performs a TLS handshake as a client that supports only the TLS version `version`. Returns the negotiated cipher
/// suite, or `None` if the handshake fails.
#[expect(
    deprecated,
    reason = "like the server, this test client does not use post-quantum key exchange"
)]
fn negotiated_suite(address: &str, version: &'static SupportedProtocolVersion) -> Option<String> {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_file(format!("{TLS_DIR}/ca.crt")).unwrap();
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
fn only_configured_tls_versions_and_cipher_suites_are_negotiated() {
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
            "--cert-file={TLS_DIR}/member.crt --key-file={TLS_DIR}/member.key --peer-auto-tls {flag}"
        );
        let flags: Vec<String> = files.split(' ').map(ToOwned::to_owned).collect();
        let cluster = GatehouseCluster::start_tls(1, &flags);
        let (address, log) = (cluster.members[0].address(), cluster.members[0].log());
        assert!(
            log.contains("--peer-auto-tls checks no certificate"),
            "{log}"
        );
        let ignored = log.matches("a name in --cipher-suites is ignored").count();
        assert_eq!(ignored, usize::from(flag == suites), "{log}");
        for (version, expected) in [(&TLS12, with_1_2), (&TLS13, with_1_3)] {
            let found = negotiated_suite(&address, version);
            let found = found
                .as_deref()
                .map(|name| &name[name.len() - expected.map_or(0, str::len)..]);
            assert_eq!(found, expected, "{flag} {version:?}");
        }
    }
}

#[test]
fn passwordless_user_authenticates_by_certificate() {
    let cluster = start_tls_cluster(1, Path::new(&format!("{TLS_DIR}/member.crt")));
    let anonymous = etcdctl_with_cert(&cluster, "nameless");
    anonymous
        .run("user add alice --no-password")
        .assert_stdout("User alice created\n");
    anonymous
        .run("user add root:rootpw")
        .assert_stdout("User root created\n");
    anonymous
        .run("role add reader")
        .assert_stdout("Role reader created\n");
    anonymous
        .run("role grant-permission reader read foo")
        .assert_stdout("Role reader updated\n");
    anonymous
        .run("user grant-role alice reader")
        .assert_stdout("Role reader is granted to user alice\n");
    anonymous
        .run("auth enable")
        .assert_stdout("Authentication Enabled\n");
    let alice = etcdctl_with_cert(&cluster, "alice");
    alice.run("get foo").assert_stdout("");
    alice
        .run("get other")
        .assert_error(1, "etcdserver: permission denied");
    let text = "password was given for no password user";
    let refused = anonymous.clone().with_user("alice:guess").run("get foo");
    assert!(refused.stderr.contains(text), "{refused:?}");
    // A token takes precedence over the certificate.
    alice
        .with_user("root:rootpw")
        .run("put other 1")
        .assert_stdout("OK\n");
}

#[test]
fn peer_port_does_not_serve_clients() {
    let cluster = start_tls_cluster(1, Path::new(&format!("{TLS_DIR}/member.crt")));
    let port = cluster.members[0].peer_url();
    let short_timeouts = "--dial-timeout=1s --command-timeout=1s";
    let no_certificate = EtcdctlRunner::anonymous(&port)
        .with_flags(&format!("--cacert={TLS_DIR}/ca.crt {short_timeouts}"))
        .run("get foo");
    assert!(
        no_certificate
            .stderr
            .ends_with("Error: context deadline exceeded\n"),
        "{no_certificate:?}"
    );
    // With a valid certificate the connection succeeds, but the peer listener has no client services.
    let with_certificate = etcdctl_with_cert(&cluster, "alice")
        .with_endpoints(&port)
        .with_flags(short_timeouts);
    let output = with_certificate.run("get foo");
    assert!(output.stderr.contains("Unimplemented"), "{output:?}");
}
