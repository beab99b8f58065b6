//! A certificate authority for one test. It runs `openssl`, so that the certificates are like those that operators
//! create.

use crate::harness::{GatehouseCluster, GatehouseMember, eventually, scratch_dir};
use std::fs;
use std::process::Command;
use tempfile::TempDir;
use x509_cert::der::asn1::BitString;
use x509_cert::der::{Any, Decode as _, Encode as _, Tagged as _};

pub(crate) const P256: &str = "EC -pkeyopt ec_paramgen_curve:P-256";
/// X.509 extension that makes a certificate valid for 127.0.0.1, the address on which test members listen.
pub(crate) const LOOPBACK: &str = "subjectAltName=IP:127.0.0.1";

const CONFIGURATION: &str = "\
[ca]
default_ca = test
[test]
database = index
serial = serial
crlnumber = crlnumber
new_certs_dir = .
unique_subject = no
policy = policy
default_days = 2
default_crl_days = 2
[policy]
commonName = supplied
[only_cas]
issuingDistributionPoint = critical,fullname:URI:file:///crl,onlyCA:TRUE
";

/// Certificate authority (CA) for one test. A temporary directory holds its certificate `ca.crt` and the certificates
/// that it issues. An issued certificate `NAME.crt` has the common name `NAME` and the key file `NAME.key`.
///
/// Every instance uses the same CA name, but has its own CA key.
pub(crate) struct TestCertificateAuthority {
    directory: TempDir,
    /// Type of the private keys to generate, written as the arguments that follow `openssl genpkey -algorithm`.
    key: &'static str,
    digest: &'static str,
}

impl TestCertificateAuthority {
    pub(crate) fn new(key: &'static str, digest: &'static str) -> TestCertificateAuthority {
        let directory = scratch_dir();
        let pki = TestCertificateAuthority {
            directory,
            key,
            digest,
        };
        for (name, text) in [
            ("ca.cnf", CONFIGURATION),
            ("index", ""),
            ("serial", "01"),
            ("crlnumber", "01"),
        ] {
            fs::write(pki.path(name), text).unwrap();
        }
        pki.openssl(&format!("genpkey -algorithm {key} -out ca.key"));
        pki.openssl(&format!(
            "req -x509 -key ca.key -{digest} -subj /CN=ca -addext {LOOPBACK} -out ca.crt"
        ));
        pki
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    pub(crate) fn openssl(&self, arguments: &str) {
        let mut command = Command::new("openssl");
        command
            .args(arguments.split_whitespace())
            .current_dir(self.directory.path());
        let output = command.output().expect("openssl is installed");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "openssl {arguments}: {errors}");
    }

    /// Runs `openssl ca` with this CA.
    pub(crate) fn ca(&self, arguments: &str) {
        let digest = self.digest;
        self.openssl(&format!(
            "ca -batch -config ca.cnf -cert ca.crt -keyfile ca.key -md {digest} {arguments}"
        ));
    }

    /// Issues a certificate with the common name `name`, and writes it to `<name>.crt`. `extensions` holds X.509
    /// extensions in OpenSSL's syntax, one per line. A private key is generated unless `<name>.key` already exists.
    pub(crate) fn issue(&self, name: &str, extensions: &str) {
        self.issue_with(name, name, extensions, "");
    }

    /// Issues the certificate `name` with the common name `subject`, passing `arguments` to `openssl ca`.
    pub(crate) fn issue_with(&self, name: &str, subject: &str, extensions: &str, arguments: &str) {
        if !fs::exists(self.path(&format!("{name}.key"))).unwrap() {
            self.openssl(&format!("genpkey -algorithm {} -out {name}.key", self.key));
        }
        fs::write(
            self.path("extensions"),
            format!("subjectKeyIdentifier=hash\n{extensions}\n"),
        )
        .unwrap();
        self.openssl(&format!(
            "req -new -key {name}.key -subj /CN={subject} -out request"
        ));
        self.ca(&format!(
            "-in request -extfile extensions -notext -out {name}.crt {arguments}"
        ));
    }

    /// Converts the certificate `name` to X.509 version 1, and signs it again. This is done by hand because OpenSSL 3.2
    /// and later cannot issue version 1 certificates.
    pub(crate) fn convert_to_version_1(&self, name: &str) {
        let path = self.path(&format!("{name}.crt"));
        let block = pem::parse(fs::read(&path).unwrap()).unwrap();
        let mut certificate = Vec::<Any>::from_der(block.contents()).unwrap();
        let mut fields: Vec<Any> = certificate[0].decode_as().unwrap();
        // These are the version and the extensions.
        fields.retain(|field| !field.tag().is_context_specific());
        certificate[0] = Any::encode_from(&fields).unwrap();
        fs::write(self.path("signed"), fields.to_der().unwrap()).unwrap();
        self.openssl(&format!(
            "dgst -{} -sign ca.key -out signature signed",
            self.digest
        ));
        let signature = BitString::from_bytes(&fs::read(self.path("signature")).unwrap()).unwrap();
        certificate[2] = Any::encode_from(&signature).unwrap();
        let block = pem::Pem::new("CERTIFICATE", certificate.to_der().unwrap());
        fs::write(path, pem::encode(&block)).unwrap();
    }

    /// Builds a certificate chain by appending the contents of `<issuer>.crt` to `<name>.crt`.
    pub(crate) fn append_issuer(&self, name: &str, issuer: &str) {
        let [chain, issuer] = [name, issuer].map(|name| self.path(&format!("{name}.crt")));
        let text = fs::read_to_string(&chain).unwrap() + &fs::read_to_string(issuer).unwrap();
        fs::write(chain, text).unwrap();
    }

    /// Returns the flags that make a member use mutual TLS on its client and peer ports. The member presents the
    /// certificate `name` and trusts this CA. The flags in `more` are appended.
    pub(crate) fn flags(&self, name: &str, more: &[&str]) -> Vec<String> {
        let (own, ca) = (self.path(name), self.path("ca.crt"));
        let flags = ["--", "--peer-"].into_iter().flat_map(|prefix| {
            [
                format!("{prefix}cert-file={own}.crt"),
                format!("{prefix}key-file={own}.key"),
                format!("{prefix}trusted-ca-file={ca}"),
            ]
        });
        flags.chain(more.iter().map(ToString::to_string)).collect()
    }

    /// Starts a single-member cluster with mutual TLS. The member presents the certificate `name`, trusts this CA, and
    /// gets the extra flags in `more`.
    pub(crate) fn start(&self, name: &str, more: &[&str]) -> GatehouseCluster {
        GatehouseCluster::start_tls(1, &self.flags(name, more))
    }

    /// Returns whether the server at `url` responds to a client that presents the certificate `name`. The client is
    /// `curl` with HTTP/2 and the extra `arguments`. It does not validate the server's certificate, but it does verify
    /// the server's signature in the TLS handshake.
    pub(crate) fn is_served(&self, url: &str, name: &str, arguments: &[&str]) -> bool {
        let own = self.path(name);
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--insecure",
            "--http2",
            "--noproxy",
            "*",
            "--max-time",
            "60",
        ]);
        curl.args([
            "--cert",
            &format!("{own}.crt"),
            "--key",
            &format!("{own}.key"),
        ]);
        let output = curl.args(arguments).arg(format!("{url}/version")).output();
        output.expect("curl is installed").status.success()
    }
}

/// Waits until a line of the member's log contains all of `texts`.
pub(crate) fn wait_for_log(member: &GatehouseMember, texts: &[&str]) {
    eventually(&format!("a log line with {texts:?}"), || {
        let has_all = |line: &str| texts.iter().all(|text| line.contains(text));
        member.log().lines().any(has_all).then_some(())
    });
}

/// Reads an RSA key in PKCS#8 and PEM, for signing JWTs.
pub(crate) fn rsa_signing_key(text: &[u8]) -> jsonwebtoken::EncodingKey {
    let block = pem::parse(text).unwrap();
    let wrapped = p521::pkcs8::PrivateKeyInfoRef::try_from(block.contents()).unwrap();
    jsonwebtoken::EncodingKey::from_rsa_der(wrapped.private_key.as_bytes())
}
