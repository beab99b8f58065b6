//! Tests of allowed names, separate peer client certificates, the address check for peers, and warnings.

use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, run_to_exit};
use crate::pki::{LOOPBACK, P256, TestCertificateAuthority, wait_for_log};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

const MISMATCH: &str = "the peer connects from 127.0.0.1, but its certificate is for '127.0.0.9'";

/// Creates a CA and issues two certificates, `a` and `b`. Both are valid for 127.0.0.1. They are also valid for the
/// host names `a.example` and `b.example` respectively.
fn pki() -> TestCertificateAuthority {
    let pki = TestCertificateAuthority::new(P256, "sha256");
    for name in ["a", "b"] {
        pki.issue(name, &format!("{LOOPBACK},DNS:{name}.example"));
    }
    pki
}

#[test]
fn allowed_certificate_names_are_enforced_separately_on_client_and_peer_ports() {
    let pki = pki();
    for (flags, cause) in [
        (
            ["--peer-cert-allowed-cn=x,a", "--client-cert-allowed-cn=b"],
            "common name 'b' is not allowed",
        ),
        (
            [
                "--peer-cert-allowed-hostname=x,a.example",
                "--client-cert-allowed-hostname=b.example",
            ],
            "not valid for 'x', 'a.example': it lists 'b.example', '127.0.0.1'",
        ),
    ] {
        let cluster = pki.start("a", &flags);
        let member = &cluster.members[0];
        let served = |url: String| ["a", "b"].map(|name| pki.is_served(&url, name, &[]));
        assert_eq!(served(member.peer_url()), [true, false], "{flags:?}");
        assert_eq!(served(member.client_url()), [false, true], "{flags:?}");
        wait_for_log(member, &["rejected connection", cause]);
    }
}

#[test]
fn member_does_not_connect_to_a_peer_with_a_disallowed_certificate_name() {
    let pki = pki();
    let mut cluster = GatehouseCluster::prepare_tls(2, &[]);
    cluster.members[0]
        .flags
        .extend(pki.flags("a", &["--peer-cert-allowed-cn=a"]));
    cluster.members[1].flags.extend(pki.flags("b", &[]));
    cluster.members.iter_mut().for_each(|member| member.start());
    let peer = cluster.members[1].peer_url().replace("https://", "");
    wait_for_log(
        &cluster.members[0],
        &[
            "TLS handshake failed",
            &peer,
            "common name 'b' is not allowed",
        ],
    );
    wait_for_log(
        &cluster.members[1],
        &[
            "rejected connection",
            "the other side rejected our certificate",
        ],
    );
}

#[test]
fn cluster_forms_with_separate_server_and_client_certificates() {
    let pki = TestCertificateAuthority::new(P256, "sha256");
    pki.issue(
        "server",
        &format!("{LOOPBACK}\nextendedKeyUsage=serverAuth"),
    );
    pki.issue("client", "extendedKeyUsage=clientAuth");
    let client = pki.path("client");
    let flags = [
        &format!("--peer-client-cert-file={client}.crt")[..],
        &format!("--peer-client-key-file={client}.key"),
    ];
    let cluster = GatehouseCluster::start_tls(2, &pki.flags("server", &flags));
    let flags = format!(
        "--cacert={} --cert={client}.crt --key={client}.key",
        pki.path("ca.crt")
    );
    let etcdctl = EtcdctlRunner::anonymous(&cluster.client_urls()).with_flags(&flags);
    etcdctl.run("put k v").assert_stdout("OK\n");
    assert!(!cluster.members[0].log().contains("may reject"));
}

#[test]
fn peer_certificate_must_match_the_peer_address_unless_the_check_is_skipped() {
    let pki = pki();
    pki.issue("elsewhere", "subjectAltName=IP:127.0.0.9");
    pki.issue("by-name", "subjectAltName=IP:127.0.0.9,DNS:localhost");
    pki.issue("unnamed", "");
    let flags = [&[][..], &["--peer-skip-client-san-verification"]];
    let clusters = flags.map(|flags| pki.start("a", flags));
    let [enforcing, skipping] = clusters.each_ref().map(|cluster| &cluster.members[0]);
    assert!(pki.is_served(&skipping.peer_url(), "elsewhere", &[]));
    assert!(!pki.is_served(&enforcing.peer_url(), "elsewhere", &[]));
    wait_for_log(enforcing, &["rejected connection", MISMATCH]);
    for name in ["b", "by-name", "unnamed"] {
        assert!(pki.is_served(&enforcing.peer_url(), name, &[]), "{name}");
    }
    assert!(pki.is_served(&enforcing.client_url(), "elsewhere", &[]));
    assert!(!skipping.log().contains(MISMATCH));
}

#[test]
fn unsuitable_member_certificate_causes_a_warning_at_startup() {
    let (pki, other) = (pki(), TestCertificateAuthority::new(P256, "sha256"));
    pki.issue(
        "own",
        "subjectAltName=IP:127.0.0.9\nextendedKeyUsage=serverAuth",
    );
    let mut flags = pki.flags("own", &[]);
    flags.retain(|flag| !flag.starts_with("--trusted-ca-file"));
    flags.push(format!("--trusted-ca-file={}", other.path("ca.crt")));
    let cluster = GatehouseCluster::start_tls(1, &flags);
    for [message, cause] in [
        ["clients may reject", "not signed by a trusted CA"],
        ["clients may reject", "not valid for '127.0.0.1'"],
        [
            "peers may reject this member's server certificate",
            "not valid for '127.0.0.1'",
        ],
        [
            "peers may reject this member's client certificate",
            "clientAuth",
        ],
    ] {
        wait_for_log(&cluster.members[0], &[message, "own.crt", cause]);
    }
}

#[test]
fn trusted_certificate_that_cannot_sign_causes_a_warning_at_startup() {
    const WARNING: &str = "a trusted certificate cannot sign other certificates";
    let pki = pki();
    let expired = "-startdate 200101000000Z -enddate 200102000000Z";
    let rows = [
        ("pinned", "FALSE", "", "lacks CA:TRUE"),
        ("old", "TRUE", expired, "expired at 2020-01-02"),
        ("lists", "TRUE\nkeyUsage=cRLSign", "", "lacks keyCertSign"),
        (
            "web",
            "TRUE\nextendedKeyUsage=serverAuth",
            "",
            "excludes clients",
        ),
        (
            "users",
            "TRUE\nextendedKeyUsage=clientAuth",
            "",
            "excludes servers",
        ),
        (
            "odd",
            "TRUE\n1.2.3.4=critical,ASN1:NULL",
            "",
            "unknown critical",
        ),
        ("lost", "TRUE", "", "is revoked"),
    ];
    for (name, extensions, arguments, _) in rows {
        pki.issue_with(
            name,
            name,
            &format!("basicConstraints=CA:{extensions}"),
            arguments,
        );
    }
    pki.ca("-revoke lost.crt");
    pki.ca("-gencrl -out crl");
    rows.iter().for_each(|row| pki.append_issuer("ca", row.0));
    let cluster = pki.start("a", &[&format!("--peer-crl-file={}", pki.path("crl"))]);
    let member = &cluster.members[0];
    for (number, (name, _, _, cause)) in (2..).zip(rows) {
        let which = format!("certificate {number}, with the common name '{name}'");
        wait_for_log(member, &[WARNING, "ca.crt", &which, cause]);
    }
    // The last row and the one for servers concern only the peer port.
    assert_eq!(member.log().matches(WARNING).count(), 2 * rows.len() - 2);
}

#[test]
fn no_block_of_a_concatenated_file_is_skipped_silently() {
    let pki = pki();
    let read = |name| std::fs::read_to_string(pki.path(name)).unwrap();
    pki.ca("-gencrl -out empty");
    pki.ca("-revoke b.crt");
    pki.ca("-gencrl -out full");
    let (empty, full, ca) = (read("empty"), read("full"), read("ca.crt"));
    std::fs::write(pki.path("crl"), &empty).unwrap();
    std::fs::write(pki.path("ca.crt"), format!("{ca}\u{feff}{ca}")).unwrap();
    let cluster = pki.start("a", &[&format!("--client-crl-file={}", pki.path("crl"))]);
    let (member, url) = (&cluster.members[0], cluster.client_urls());
    wait_for_log(member, &["WARN", "1 of the 2 certificates are ignored"]);
    for second in [
        format!("\n\u{feff}{full}"),
        full.clone(),
        format!("\n  {}", full.replace('\n', "\r\n  ")),
    ] {
        for (rest, is_served) in [("", true), (&second[..], false)] {
            std::fs::write(pki.path("crl"), format!("{}{rest}", empty.trim_end())).unwrap();
            assert_eq!(pki.is_served(&url, "b", &[]), is_served, "{rest:?}");
        }
    }
    std::fs::write(pki.path("crl"), format!("{empty}0\0")).unwrap();
    pki.is_served(&url, "a", &[]);
    wait_for_log(member, &["cannot reload", "binary data"]);
}

#[test]
fn peers_without_a_ca_file_admit_anyone_and_dial_only_servers_that_the_system_trusts() {
    let (pki, other) = (pki(), pki());
    let mut flags = pki.flags("a", &[]);
    flags.retain(|flag| !flag.starts_with("--peer-trusted-ca-file"));
    let start = |system_file: String| {
        let mut cluster = GatehouseCluster::prepare_tls(2, &[]);
        for member in &mut cluster.members {
            member.flags.extend(flags.clone());
            member
                .environment
                .push(("SSL_CERT_FILE", system_file.clone()));
            member.start();
        }
        cluster
    };
    let mut cluster = start(pki.path("ca.crt"));
    let member = &mut cluster.members[0];
    member.wait_until_ready(1);
    wait_for_log(member, &["anyone who can reach the peer port"]);
    assert!(other.is_served(&member.peer_url(), "a", &[]));
    assert!(!other.is_served(&member.client_url(), "a", &[]));
    for system_file in [other.path("ca.crt"), other.path("missing")] {
        let cluster = start(system_file);
        wait_for_log(
            &cluster.members[0],
            &["TLS handshake failed", "not signed by a trusted CA"],
        );
    }
    for flag in ["--peer-client-cert-auth", "--peer-crl-file=crl"] {
        let cluster = GatehouseCluster::prepare_tls(1, &[flag]);
        let mut command = cluster.members[0].command();
        command.args(&flags);
        let output = run_to_exit(command);
        let errors = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{flag}: {errors}");
        assert!(errors.contains("needs --peer-trusted-ca-file"), "{errors}");
    }
}

#[test]
fn repeated_handshake_failure_is_logged_once_and_counted() {
    let pki = pki();
    let cluster = pki.start("a", &["--client-cert-allowed-cn=a"]);
    let member = &cluster.members[0];
    for _ in 0..5 {
        let mut stream = TcpStream::connect(member.address()).unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
        // The member may reset the connection.
        let _ = stream.read_to_end(&mut Vec::new());
    }
    assert!(!pki.is_served(&member.client_url(), "b", &[]));
    wait_for_log(member, &["common name 'b'", "suppressed"]);
    assert_eq!(member.log().matches("does not speak TLS").count(), 1);
}

#[test]
fn incomplete_or_conflicting_certificate_flags_are_rejected_at_startup() {
    for (flags, text) in [
        ("--peer-cert-allowed-cn=a", "needs --peer-trusted-ca-file"),
        (
            "--client-cert-allowed-hostname=a",
            "needs --trusted-ca-file",
        ),
        (
            "--peer-cert-allowed-cn=a --peer-cert-allowed-hostname=a",
            "cannot be used with --peer-cert-allowed-hostname",
        ),
        (
            "--peer-client-cert-auth",
            "cannot be used with --peer-auto-tls",
        ),
        ("--peer-client-cert-file=a", "needs --peer-client-key-file"),
        ("--peer-client-key-file=a", "needs --peer-client-cert-file"),
    ] {
        let cluster = GatehouseCluster::prepare_tls(1, &["--auto-tls", "--peer-auto-tls"]);
        let mut command = cluster.members[0].command();
        command.args(flags.split(' '));
        let output = run_to_exit(command);
        let errors = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{flags}: {errors}");
        assert!(errors.contains(text), "{flags}: {errors}");
    }
}

#[test]
fn member_does_not_start_if_it_requires_certificates_and_has_no_listener_with_tls() {
    for flags in [
        "--client-cert-auth",
        "--trusted-ca-file=a",
        "--trusted-ca-file=a --auto-tls --listen-metrics-urls=https://127.0.0.1:0",
        "--client-crl-file=a",
        "--client-cert-allowed-cn=a",
        "--client-cert-allowed-hostname=a",
        "--peer-client-cert-auth",
        "--peer-trusted-ca-file=a",
        "--peer-crl-file=a",
        "--peer-cert-allowed-cn=a",
        "--peer-cert-allowed-hostname=a",
    ] {
        let cluster = GatehouseCluster::prepare(1, &Vec::from_iter(flags.split(' ')));
        let output = run_to_exit(cluster.members[0].command());
        let errors = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{flags}: {errors}");
        let flag = flags.split('=').next().unwrap();
        let reason = format!("no URL has TLS, so {flag} would check no certificate");
        assert!(errors.contains(&reason), "{flags}: {errors}");
    }
}

#[test]
fn member_with_more_authorities_than_a_handshake_can_name_serves_clients() {
    let pki = pki();
    let own = std::fs::read_to_string(pki.path("ca.crt")).unwrap();
    let name = "x".repeat(60);
    pki.openssl(&format!(
        "req -x509 -key a.key -subj /CN={name} -out other.crt"
    ));
    let other = std::fs::read_to_string(pki.path("other.crt")).unwrap();
    std::fs::write(pki.path("ca.crt"), other.repeat(1_500) + &own).unwrap();
    let cluster = pki.start("a", &[]);
    let url = format!("https://{}", cluster.members[0].address());
    assert!(pki.is_served(&url, "b", &[]));
}
