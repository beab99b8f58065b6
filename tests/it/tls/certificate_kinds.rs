//! Tests that each kind of certificate works for clients and for servers, and that every check still applies to it.

use crate::harness::{GatehouseCluster, GatehouseMember, run_to_exit};
use crate::pki::{LOOPBACK, P256, TestCertificateAuthority, wait_for_log};
use gatehouse::platform::{
    Channel, ChannelOptions, ClientTls, TlsFiles, TlsVersionsAndCipherSuites,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;
use tower::Service as _;

const P384: &str = "EC -pkeyopt ec_paramgen_curve:P-384";
const P521: &str = "EC -pkeyopt ec_paramgen_curve:P-521";
const IS_CA: &str = "basicConstraints=critical,CA:TRUE";

/// Invalid certificates that a member must reject. Each element holds the certificate's name, and text that the error
/// message must contain.
const DEFECTS: [(&str, &str); 4] = [
    ("expired", "expired at 2020-01-02T00:00:00Z"),
    ("wrong-ca", "not signed by a trusted CA"),
    ("revoked", "is revoked"),
    ("wrong-usage", "extended key usage does not allow"),
];

/// Properties of the certificates that one test issues, such as the key type, the signature digest and the X.509
/// version.
#[derive(Clone, Copy)]
struct TestCertificateProperties {
    key: &'static str,
    digest: &'static str,
    extensions: &'static str,
    /// Value of the `extendedKeyUsage` extension in the issued certificates. The exception is the certificate named
    /// `wrong-usage`, which always gets `codeSigning`.
    usage: &'static str,
    is_version_1: bool,
    is_self_signed: bool,
}

const PLAIN: TestCertificateProperties = TestCertificateProperties {
    key: P256,
    digest: "sha256",
    extensions: "",
    usage: "serverAuth,clientAuth",
    is_version_1: false,
    is_self_signed: false,
};

impl TestCertificateProperties {
    fn issue(self, pki: &TestCertificateAuthority, name: &str, usage: &str, arguments: &str) {
        let extensions = format!("{LOOPBACK}\nextendedKeyUsage={usage}\n{}", self.extensions);
        if self.is_self_signed {
            fs::copy(pki.path("ca.key"), pki.path(&format!("{name}.key"))).unwrap();
        }
        let subject = if self.is_self_signed { "ca" } else { name };
        pki.issue_with(name, subject, &extensions, arguments);
        if self.is_version_1 {
            pki.convert_to_version_1(name);
        }
    }

    /// Creates a CA and issues test certificates with the properties in `self`. The certificate named `valid` is valid,
    /// and the certificates listed in [`DEFECTS`] are invalid. Also writes a certificate revocation list to the file
    /// `crl`.
    fn issue_all(self) -> TestCertificateAuthority {
        let [pki, other] = [(); 2].map(|()| TestCertificateAuthority::new(self.key, self.digest));
        self.issue(&pki, "valid", self.usage, "");
        self.issue(
            &pki,
            "expired",
            self.usage,
            "-startdate 200101000000Z -enddate 200102000000Z",
        );
        self.issue(&pki, "wrong-usage", "codeSigning", "");
        self.issue(&pki, "revoked", self.usage, "");
        pki.ca("-revoke revoked.crt");
        pki.ca("-gencrl -out crl");
        self.issue(&other, "wrong-ca", self.usage, "");
        for file in ["wrong-ca.crt", "wrong-ca.key"] {
            fs::copy(other.path(file), pki.path(file)).unwrap();
        }
        if self.is_self_signed {
            fs::copy(pki.path("valid.crt"), pki.path("ca.crt")).unwrap();
        }
        pki
    }

    fn defects(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        // Version 1 has no extension that could restrict the usage.
        DEFECTS
            .into_iter()
            .filter(move |(name, _)| !self.is_version_1 || *name != "wrong-usage")
    }

    fn check(self) {
        let pki = self.issue_all();
        serve_with(&pki, "valid");
        let crl = format!("--client-crl-file={}", pki.path("crl"));
        let cluster = pki.start(
            "served",
            &[&crl, "--peer-cert-allowed-hostname=other.example"],
        );
        let member = &cluster.members[0];
        self.check_as_client(&pki, member);
        self.check_as_server(&pki, member);
    }

    fn check_as_client(self, pki: &TestCertificateAuthority, member: &GatehouseMember) {
        let url = member.client_url();
        assert!(pki.is_served(&url, "valid", &["--tlsv1.3"]));
        assert!(pki.is_served(&url, "valid", &["--tls-max", "1.2"]));
        for (name, cause) in self.defects() {
            assert!(!pki.is_served(&url, name, &[]), "{name}");
            wait_for_log(member, &["rejected connection", "127.0.0.1:", cause]);
        }
        assert!(!pki.is_served(&member.peer_url(), "valid", &[]));
        wait_for_log(
            member,
            &["rejected connection", "not valid for 'other.example'"],
        );
    }

    fn check_as_server(self, pki: &TestCertificateAuthority, member: &GatehouseMember) {
        let address = member.address();
        for without_1_3 in [false, true] {
            match connect(pki, &address, without_1_3) {
                Err(error) if self.is_version_1 => {
                    assert!(error.contains("no subject alternative name"), "{error}")
                }
                result => assert_eq!((result, self.is_version_1), (Ok(()), false)),
            }
        }
        let error = connect(pki, &address.replace("127.0.0.1", "localhost"), false).unwrap_err();
        assert!(error.contains("not valid for 'localhost'"), "{error}");
        for (name, cause) in self.defects() {
            serve_with(pki, name);
            let error = connect(pki, &address, false).unwrap_err();
            assert!(error.contains(cause), "{name}: {error}");
        }
    }
}

/// Makes the member present the certificate `name`, by copying the certificate and its key over the member's files
/// `served.crt` and `served.key`.
fn serve_with(pki: &TestCertificateAuthority, name: &str) {
    for suffix in ["crt", "key"] {
        fs::copy(
            pki.path(&format!("{name}.{suffix}")),
            pki.path(&format!("served.{suffix}")),
        )
        .unwrap();
    }
}

/// Sends a request to `address` through the TLS client that members use for their peers. The client presents the
/// certificate named `valid`. If `without_1_3` is true, TLS 1.3 is disabled.
fn connect(pki: &TestCertificateAuthority, address: &str, without_1_3: bool) -> Result<(), String> {
    let files = TlsFiles {
        certificate: pki.path("valid.crt").into(),
        key: pki.path("valid.key").into(),
        authority: Some(pki.path("ca.crt").into()),
        rules: TlsVersionsAndCipherSuites {
            without_1_3,
            ..TlsVersionsAndCipherSuites::default()
        },
    };
    let tls = ClientTls::load_checked(files, Some(pki.path("crl").into())).unwrap();
    let options = ChannelOptions {
        connect_timeout: crate::harness::WAIT_TIMEOUT,
        keepalive: None,
    };
    let request = http::Request::get(format!("https://{address}/version"));
    let request = request.body(tonic::body::Body::empty()).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let response = runtime.block_on(async {
        Channel::secured(address, options, Some(tls))
            .call(request)
            .await
    });
    response
        .map(drop)
        .map_err(|status| status.message().to_owned())
}

#[test]
fn x509_v1_certificate_is_accepted_only_if_valid() {
    TestCertificateProperties {
        is_version_1: true,
        ..PLAIN
    }
    .check();
}

#[test]
fn self_signed_ca_certificate_is_accepted_as_leaf_only_if_valid() {
    TestCertificateProperties {
        extensions: IS_CA,
        is_self_signed: true,
        ..PLAIN
    }
    .check();
}

#[test]
fn intermediate_ca_certificate_is_accepted_as_leaf_only_if_valid() {
    TestCertificateProperties {
        extensions: IS_CA,
        ..PLAIN
    }
    .check();
}

#[test]
fn certificate_with_unrestricted_extended_key_usage_is_accepted_only_if_valid() {
    TestCertificateProperties {
        usage: "anyExtendedKeyUsage",
        ..PLAIN
    }
    .check();
}

#[test]
fn certificate_with_p521_key_is_accepted_only_if_valid() {
    for digest in ["sha256", "sha384", "sha512"] {
        TestCertificateProperties {
            key: P521,
            digest,
            ..PLAIN
        }
        .check();
    }
}

#[test]
fn certificate_signed_with_ecdsa_sha512_is_accepted_only_if_valid() {
    for key in [P256, P384] {
        TestCertificateProperties {
            key,
            digest: "sha512",
            ..PLAIN
        }
        .check();
    }
}

#[test]
fn all_members_and_clients_can_share_one_self_signed_certificate() {
    let pki = TestCertificateAuthority::new(P256, "sha256");
    let cluster = GatehouseCluster::start_tls(2, &pki.flags("ca", &["--client-cert-auth"]));
    let ca = pki.path("ca");
    let etcdctl = crate::etcdctl::EtcdctlRunner::anonymous(&cluster.client_urls());
    let etcdctl = etcdctl.with_flags(&format!("--cacert={ca}.crt --cert={ca}.crt --key={ca}.key"));
    etcdctl.run("put k v").assert_stdout("OK\n");
    assert!(!cluster.members[0].log().contains("may reject"));
}

#[test]
fn certificate_chain_validation_also_applies_to_x509_v1_and_ca_certificates() {
    let pki = TestCertificateAuthority::new(P256, "sha256");
    let issue_by = |issuer: &str, name: &str, extensions: &str| {
        pki.issue_with(
            name,
            name,
            extensions,
            &format!("-cert {issuer}.crt -keyfile {issuer}.key"),
        );
        pki.append_issuer(name, issuer);
    };
    pki.issue("version-1", "");
    pki.convert_to_version_1("version-1");
    issue_by("version-1", "below-version-1", "");
    pki.issue(
        "constrained",
        &format!("{IS_CA}\nnameConstraints=permitted;DNS:a.example"),
    );
    issue_by(
        "constrained",
        "inside",
        &format!("{IS_CA}\nsubjectAltName=DNS:a.example"),
    );
    issue_by(
        "constrained",
        "outside",
        &format!("{IS_CA}\nsubjectAltName=DNS:b.example"),
    );
    pki.issue("critical", &format!("{IS_CA}\n1.2.3.4=critical,ASN1:NULL"));
    pki.issue("revoked-ca", IS_CA);
    pki.ca("-revoke revoked-ca.crt");
    pki.ca("-gencrl -crlexts only_cas -out crl");
    let cluster = pki.start("ca", &[&format!("--client-crl-file={}", pki.path("crl"))]);
    let member = &cluster.members[0];
    assert!(pki.is_served(&member.client_url(), "inside", &[]));
    for (name, cause) in [
        ("below-version-1", "nor an intermediate CA of version 3"),
        ("outside", "a name that its CA may not sign"),
        ("critical", "unknown critical extension"),
        ("revoked-ca", "is revoked"),
    ] {
        assert!(!pki.is_served(&member.client_url(), name, &[]), "{name}");
        wait_for_log(member, &["rejected connection", cause]);
    }
}

#[test]
fn chain_that_needs_too_many_name_comparisons_is_rejected() {
    let pki = TestCertificateAuthority::new(P256, "sha256");
    let list = |prefix: &str, count| {
        let names: Vec<_> = (0..count).map(|it| format!("{prefix}DNS:n{it}")).collect();
        names.join(",")
    };
    pki.issue(
        "sub",
        &format!("{IS_CA}\nnameConstraints={}", list("permitted;", 1000)),
    );
    let cluster = pki.start("ca", &[]);
    let member = &cluster.members[0];
    for (name, count, is_served) in [("at-limit", 250, true), ("above-limit", 251, false)] {
        let names = format!("subjectAltName={}", list("", count));
        pki.issue_with(name, name, &names, "-cert sub.crt -keyfile sub.key");
        pki.append_issuer(name, "sub");
        assert_eq!(pki.is_served(&member.client_url(), name, &[]), is_served);
    }
    wait_for_log(
        member,
        &["rejected connection", "too many possible issuers, names"],
    );
}

/// Returns whether the member at `address` responds to a TLS client that presents the certificate `name`. The client
/// signs the handshake with the private key `key`, which need not belong to that certificate.
#[expect(
    deprecated,
    reason = "like the server, this test client does not use post-quantum key exchange"
)]
fn is_served_with_key(
    pki: &TestCertificateAuthority,
    address: &str,
    [name, key]: [&str; 2],
    version: &'static rustls::SupportedProtocolVersion,
) -> bool {
    let certificate =
        |name: &str| CertificateDer::from_pem_file(pki.path(&format!("{name}.crt"))).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let key = PrivateKeyDer::from_pem_file(pki.path(&format!("{key}.key"))).unwrap();
    let key = provider.key_provider.load_private_key(key).unwrap();
    let identity = SingleCertAndKey::from(CertifiedKey::new(vec![certificate(name)], key));
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate("ca")).unwrap();
    let config = rustls::ClientConfig::builder_with_provider(provider);
    let config = config
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(roots);
    let config = Arc::new(config.with_client_cert_resolver(Arc::new(identity)));
    let client = rustls::ClientConnection::new(config, "127.0.0.1".try_into().unwrap()).unwrap();
    let mut stream = rustls::StreamOwned::new(client, TcpStream::connect(address).unwrap());
    let sent = stream.write_all(b"GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n");
    sent.and_then(|()| stream.read_exact(&mut [0])).is_ok()
}

#[test]
fn client_certificate_is_rejected_without_the_matching_private_key() {
    let pki = TestCertificateAuthority::new(P256, "sha256");
    pki.issue("member", LOOPBACK);
    pki.issue("version-1", "");
    pki.convert_to_version_1("version-1");
    let cluster = pki.start("member", &[]);
    let address = cluster.members[0].address();
    for name in ["version-1", "ca"] {
        for version in [&TLS12, &TLS13] {
            assert!(is_served_with_key(&pki, &address, [name, name], version));
            assert!(!is_served_with_key(
                &pki,
                &address,
                [name, "member"],
                version
            ));
        }
    }
}

#[test]
fn short_rsa_key_is_rejected_and_the_error_states_its_size() {
    let pki = TestCertificateAuthority::new(P256, "sha256");
    for name in ["short", "short-ca"] {
        pki.openssl(&format!(
            "genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:1024 -out {name}.key"
        ));
    }
    pki.issue("short", LOOPBACK);
    pki.issue("short-ca", IS_CA);
    pki.issue_with(
        "below",
        "below",
        "",
        "-cert short-ca.crt -keyfile short-ca.key",
    );
    let size = "has an RSA key of 1024 bits, but at least 2048 are required";
    let cluster = pki.start("ca", &[]);
    let member = &cluster.members[0];
    for (name, issuer, owner) in [
        ("short", "ca", "certificate"),
        ("below", "short-ca", "certificate's CA"),
    ] {
        // Use `openssl s_client`, because curl does not load certificates with such short keys. Its exit code is not
        // checked, because it depends on when the server's TLS alert arrives.
        let mut client = Command::new("openssl");
        client.args([
            "s_client",
            "-cipher",
            "DEFAULT@SECLEVEL=0",
            "-connect",
            &member.address(),
        ]);
        client.args(["-cert_chain", &pki.path(&format!("{issuer}.crt"))]);
        client.args([
            "-cert",
            &pki.path(&format!("{name}.crt")),
            "-key",
            &pki.path(&format!("{name}.key")),
        ]);
        client.output().unwrap();
        wait_for_log(
            member,
            &["rejected connection", &format!("the {owner} {size}")],
        );
    }
    let mut unstarted = GatehouseCluster::prepare_tls(1, &[]);
    unstarted.members[0].flags.extend(pki.flags("short", &[]));
    let errors = String::from_utf8(run_to_exit(unstarted.members[0].command()).stderr).unwrap();
    assert!(
        errors.contains(&format!("short.crt: the certificate {size}")),
        "{errors}"
    );
}

/// The PEM files in this test have a byte order mark and CRLF line ends. The private key is in SEC1 format.
#[test]
fn pem_files_in_unusual_formats_are_accepted() {
    let pki = TestCertificateAuthority::new(P521, "sha256");
    pki.openssl("ecparam -genkey -name secp521r1 -out member.key");
    pki.issue("member", LOOPBACK);
    for (from, to) in [
        ("member.crt", "edited.crt"),
        ("member.key", "edited.key"),
        ("ca.crt", "ca.crt"),
    ] {
        let text = fs::read_to_string(pki.path(from))
            .unwrap()
            .replace('\n', "\r\n");
        fs::write(pki.path(to), format!("\u{feff}{text}")).unwrap();
    }
    let cluster = pki.start("edited", &[]);
    assert!(pki.is_served(&cluster.members[0].client_url(), "member", &[]));
}
