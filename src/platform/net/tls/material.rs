//! Reads certificates, keys and revocation lists, and builds rustls configurations from them.

use super::cause::{explain, explain_rejection};
use super::policy::CertificatePolicy;
use super::provider::{provider, signing_key};
use super::rules::TlsVersionsAndCipherSuites;
use super::verifier::{CertificateVerifier, ServerVerifier, TlsSide, check_hosts, parse};
use super::x509::{Certificate, Rejection, RevocationList};
use crate::platform::key_file::read_file_or_pipe;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, ServerConfig};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// ALPN protocol id of HTTP/2, which members and gRPC clients use.
const HTTP_2: &[u8] = b"h2";
/// ALPN protocol id of HTTP/1.1. It is used by clients that do not speak HTTP/2.
const HTTP_1: &[u8] = b"http/1.1";

/// An invalid TLS configuration. The message names the file and the reason, and never includes file contents.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TlsError(String);

fn file_error(path: &Path, cause: impl Display) -> TlsError {
    TlsError(format!("{}: {cause}", path.display()))
}

/// The TLS settings for one side of a connection: the paths of the PEM files, and the allowed protocol versions and
/// cipher suites.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// Path of the certificate file, which may also hold intermediate certificates after the certificate itself.
    pub certificate: PathBuf,
    /// Path of the certificate's private key.
    pub key: PathBuf,
    /// Path of the file with the CA certificates that are used to verify the other side of the connection. If this is
    /// `None` on a server, the server does not ask clients for a certificate.
    pub authority: Option<PathBuf>,
    /// The allowed TLS versions and cipher suites.
    pub rules: TlsVersionsAndCipherSuites,
}

impl TlsFiles {
    /// Checks this side's own certificate, to find problems before a peer or client rejects it. Returns one message for
    /// each problem.
    ///
    /// `role` says whether the certificate is used by a server or a client. It must be valid for each of `hosts`. The
    /// check assumes that the other side uses the same CA file and `policy`. Without a CA file, the issuer is not
    /// checked.
    #[doc(hidden)]
    pub fn self_check(
        &self,
        policy: &CertificatePolicy,
        role: TlsSide,
        hosts: &[String],
    ) -> Vec<String> {
        let read = |identity| TlsMaterial::read(Arc::new(identity), self, policy);
        let material = match read_identity(self).and_then(read) {
            Ok(material) => material,
            Err(error) => return vec![error.to_string()],
        };
        let Some((certificate, intermediates)) = material.identity.cert.split_first() else {
            return Vec::new();
        };
        let verify = |verifier: CertificateVerifier| {
            verifier.verify(certificate, intermediates, role, UnixTime::now())
        };
        let verified = match material.verifier {
            Some(verifier) => verify(verifier),
            // Validity and usage are checked before the search for the issuer.
            None => match verify(CertificateVerifier::default()) {
                Err(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => Ok(()),
                other => other,
            },
        };
        let names = hosts
            .chunks(1)
            .map(|host| check_hosts(&parse(certificate)?, host));
        let errors = [verified].into_iter().chain(names).filter_map(Result::err);
        errors.map(|error| explain(&error)).collect()
    }
}

impl CertificatePolicy {
    /// Checks the CA file `authority`. Returns one message for each certificate in it that cannot sign certificates for
    /// all of `roles`.
    #[doc(hidden)]
    pub fn unusable_authorities(&self, authority: &Path, roles: &[TlsSide]) -> Vec<String> {
        let findings = || -> Result<Vec<String>, TlsError> {
            let verifier = read_verifier(authority, self)?;
            let mut findings = verifier.unusable_authorities(roles, UnixTime::now());
            let text = read(authority)?;
            let begun = String::from_utf8_lossy(&text)
                .matches("-----BEGIN CERTIFICATE-----")
                .count();
            let skipped = begun.saturating_sub(certificates(authority, &text)?.len());
            findings.extend((skipped > 0).then(|| {
                format!(
                    "{skipped} of the {begun} certificates are ignored, as in etcd, because BEGIN CERTIFICATE does not \
                     start a line; look for a byte order mark or a missing line break"
                )
            }));
            Ok(findings)
        };
        findings().unwrap_or_else(|error| vec![error.to_string()])
    }
}

/// Certificates and a key in PEM format, held in memory. A simulation reads no real files, so it uses this type instead
/// of [`TlsFiles`].
#[cfg(simulated)]
#[derive(Clone, Copy)]
pub struct TlsPemData {
    /// The certificate, in PEM format.
    pub certificate: &'static [u8],
    /// The private key of the certificate.
    pub key: &'static [u8],
    /// The CA certificates, in PEM format, that are used to verify the other side of the connection.
    pub authority: &'static [u8],
}

/// The parsed certificates, key and settings for one side of a TLS connection.
pub(super) struct TlsMaterial {
    identity: Arc<CertifiedKey>,
    /// Verifier for the other side's certificate, if a CA is configured.
    verifier: Option<CertificateVerifier>,
    /// Path of the certificate file, for error messages.
    error_path: PathBuf,
    rules: TlsVersionsAndCipherSuites,
}

impl TlsMaterial {
    /// Reads the CA and CRL files. `identity` is the result of [`read_identity`].
    pub(super) fn read(
        identity: Arc<CertifiedKey>,
        files: &TlsFiles,
        policy: &CertificatePolicy,
    ) -> Result<TlsMaterial, TlsError> {
        let authority = files.authority.as_deref();
        let verifier = authority
            .map(|path| read_verifier(path, policy))
            .transpose()?;
        Ok(TlsMaterial {
            identity,
            verifier,
            error_path: files.certificate.clone(),
            rules: files.rules.clone(),
        })
    }

    #[cfg(simulated)]
    pub(super) fn parse(data: TlsPemData) -> Result<TlsMaterial, TlsError> {
        let path = Path::new("simulated");
        let verifier = CertificateVerifier::new(certificates(path, data.authority)?);
        let (chain, key) = (
            certificates(path, data.certificate)?,
            private_key(path, data.key)?,
        );
        Ok(TlsMaterial {
            identity: Arc::new(identity(chain, key, path, path)?),
            verifier: Some(verifier.map_err(|cause| file_error(path, cause))?),
            error_path: path.to_owned(),
            rules: TlsVersionsAndCipherSuites::default(),
        })
    }

    /// Replaces the verifier for the other side's certificate.
    pub(super) fn trusting(self, verifier: CertificateVerifier) -> TlsMaterial {
        let verifier = Some(verifier);
        TlsMaterial { verifier, ..self }
    }

    fn provider(&self) -> Result<Arc<CryptoProvider>, TlsError> {
        let all = provider();
        if !self.rules.is_supported_by(&all) {
            let wanted = self.rules.suites.join(", ");
            return Err(TlsError(format!(
                "none of the cipher suites is supported: {wanted}"
            )));
        }
        Ok(self.rules.restrict(&all))
    }

    pub(super) fn server(self) -> Result<ServerConfig, TlsError> {
        let builder = ServerConfig::builder_with_provider(self.provider()?)
            .with_protocol_versions(&self.rules.versions())
            .map_err(|cause| file_error(&self.error_path, cause))?;
        let builder = match self.verifier {
            None => builder.with_no_client_auth(),
            Some(verifier) => builder.with_client_cert_verifier(Arc::new(verifier)),
        };
        let mut config =
            builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(self.identity)));
        config.alpn_protocols = vec![HTTP_2.to_vec(), HTTP_1.to_vec()];
        Ok(config)
    }

    /// Builds the client configuration. If `verify_server` is set, the server's certificate must be signed by the CA.
    pub(super) fn client(self, verify_server: bool) -> Result<ClientConfig, TlsError> {
        let failed = |cause: &dyn Display| file_error(&self.error_path, cause);
        let builder = ClientConfig::builder_with_provider(self.provider()?)
            .with_protocol_versions(&self.rules.versions())
            .map_err(|cause| failed(&cause))?;
        let verifier = match (verify_server, self.verifier) {
            (true, Some(verifier)) => ServerVerifier::Trusted(Box::new(verifier)),
            (true, None) => {
                return Err(failed(&"no CA certificate is configured to verify servers"));
            }
            (false, _) => ServerVerifier::AcceptAny,
        };
        let builder = builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config =
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(self.identity)));
        config.alpn_protocols = vec![HTTP_2.to_vec()];
        Ok(config)
    }
}

/// Builds the configuration of a client that has no certificate, and verifies servers against the CA file `authority`.
pub(super) fn anonymous_client(authority: &Path) -> Result<ClientConfig, TlsError> {
    let verifier = ServerVerifier::Trusted(Box::new(read_verifier(
        authority,
        &CertificatePolicy::default(),
    )?));
    let builder = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_safe_default_protocol_versions()
        .map_err(|cause| file_error(authority, cause))?;
    let builder = builder
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = builder.with_no_client_auth();
    config.alpn_protocols = vec![HTTP_2.to_vec()];
    Ok(config)
}

impl TlsFiles {
    /// Whether the certificate has a common name.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    #[doc(hidden)]
    pub fn has_common_name(&self) -> Result<bool, TlsError> {
        let identity = read_identity(self)?;
        Ok(Certificate::parse(&identity.cert[0]).is_ok_and(|leaf| !leaf.common_name.is_empty()))
    }
}

/// Reads the certificate and key files.
pub(super) fn read_identity(files: &TlsFiles) -> Result<CertifiedKey, TlsError> {
    let chain = certificates(&files.certificate, &read(&files.certificate)?)?;
    let key = private_key(&files.key, &read(&files.key)?)?;
    identity(chain, key, &files.certificate, &files.key)
}

/// Pairs a certificate chain, which must not be empty, with its private key. The paths are for error messages.
fn identity(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    chain_path: &Path,
    key_path: &Path,
) -> Result<CertifiedKey, TlsError> {
    let invalid = |cause| file_error(chain_path, explain_rejection(cause));
    let certified = Certificate::parse(&chain[0]).map_err(invalid)?.key;
    if let Some(bits) = certified.short_rsa_bits() {
        return Err(invalid(Rejection::ShortKey(bits)));
    }
    let unsupported = "the private key is malformed or unsupported; use RSA with 2048, 3072 or 4096 bits, Ed25519, or \
                       ECDSA with P-256, P-384 or P-521 and its uncompressed public point";
    let key = signing_key(key).ok_or_else(|| file_error(key_path, unsupported))?;
    if key
        .public_key()
        .is_some_and(|key| *key != *certified.encoded)
    {
        let cause = format!(
            "the first certificate does not match the private key in {}",
            key_path.display()
        );
        return Err(file_error(chain_path, cause));
    }
    Ok(CertifiedKey::new(chain, key))
}

/// Reads the file at `path`, and removes a leading UTF-8 byte order mark, which some editors add.
fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    let bytes = read_file_or_pipe(path).map_err(|cause| file_error(path, cause))?;
    Ok(bytes
        .strip_prefix("\u{feff}".as_bytes())
        .map(<[u8]>::to_vec)
        .unwrap_or(bytes))
}

fn pem_blocks<T: PemObject>(path: &Path, text: &[u8]) -> Result<Vec<T>, TlsError> {
    let blocks: Result<Vec<T>, pem::Error> = T::pem_slice_iter(text).collect();
    blocks.map_err(|cause| match cause {
        pem::Error::MissingSectionEnd { .. } => {
            file_error(path, "the file ends in the middle of a PEM block")
        }
        // The parser's own messages can quote the file, which may also hold a private key.
        _ => file_error(path, "the file has a malformed PEM block"),
    })
}

fn certificates(path: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates = pem_blocks(path, text)?;
    if certificates.is_empty() {
        return Err(file_error(path, "the file contains no certificate"));
    }
    Ok(certificates)
}

fn private_key(path: &Path, text: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    // The parser's own messages can quote a line of the file.
    let cause = "the file contains no unencrypted private key in PEM format";
    PrivateKeyDer::from_pem_slice(text).map_err(|_| file_error(path, cause))
}

/// Reads the CA file `authority`, and the CRL file of `policy`.
pub(super) fn read_verifier(
    authority: &Path,
    policy: &CertificatePolicy,
) -> Result<CertificateVerifier, TlsError> {
    let mut verifier = parse_authorities(authority, &read(authority)?)?;
    if let Some(path) = &policy.crl_file {
        verifier.crls = parse_crls(path, &read(path)?)?;
    }
    verifier.policy = policy.clone();
    Ok(verifier)
}

fn parse_authorities(path: &Path, text: &[u8]) -> Result<CertificateVerifier, TlsError> {
    CertificateVerifier::new(certificates(path, text)?).map_err(|cause| file_error(path, cause))
}

/// The CA file and the CRL file of a verifier, with their contents at the last reading.
pub(super) struct TrustFiles {
    authority: PathBuf,
    contents: [Vec<u8>; 2],
}

impl TrustFiles {
    pub(super) fn new(authority: PathBuf) -> TrustFiles {
        let contents = Default::default();
        TrustFiles {
            authority,
            contents,
        }
    }

    /// Loads each file that has changed into `verifier`, and returns whether there was one. An invalid file is left out, and
    /// does not hold back the other.
    pub(super) fn update(&mut self, verifier: &mut CertificateVerifier) -> bool {
        let mut has_changed = false;
        let mut read_changed = |at: usize, path: &Path| {
            let text = read(path).ok().filter(|text| *text != self.contents[at])?;
            self.contents[at].clone_from(&text);
            has_changed = true;
            Some(text)
        };
        if let Some(text) = read_changed(0, &self.authority)
            && let Ok(trusting) = parse_authorities(&self.authority, &text)
        {
            let before = std::mem::replace(verifier, trusting);
            (verifier.crls, verifier.policy) = (before.crls, before.policy);
        }
        if let Some(path) = &verifier.policy.crl_file
            && let Some(Ok(crls)) = read_changed(1, path).map(|text| parse_crls(path, &text))
        {
            verifier.crls = crls;
        }
        has_changed
    }
}

/// Returns a verifier that trusts the system's CA certificates. As in Go, unreadable files and malformed certificates
/// are skipped, and a system without any trusts no server.
pub(super) fn system_verifier() -> CertificateVerifier {
    let mut authorities = rustls_native_certs::load_native_certs().certs;
    authorities.retain(|it| Certificate::parse(it).is_ok());
    if authorities.is_empty() {
        tracing::warn!(
            "found no CA certificate of the system, so no peer is trusted; check SSL_CERT_FILE and SSL_CERT_DIR"
        );
    }
    CertificateVerifier::new(authorities).expect("every remaining certificate can be parsed")
}

/// Parses the CRLs in a file, which holds either PEM blocks or a single DER-encoded list.
fn parse_crls(path: &Path, bytes: &[u8]) -> Result<Vec<RevocationList>, TlsError> {
    // The PEM parser skips a block whose first line is not exactly its marker, which would ignore revocations.
    let text = String::from_utf8_lossy(bytes).replace("-----BEGIN ", "\n-----BEGIN ");
    let text = text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let mut lists: Vec<CertificateRevocationListDer<'_>> = pem_blocks(path, text.as_bytes())?;
    if lists.is_empty() {
        lists.push(bytes.into());
    } else if bytes.contains(&0) {
        let cause = "the file has binary data beside its PEM blocks, such as a list in DER or UTF-16; convert it to PEM";
        return Err(file_error(path, cause));
    }
    let parsed: Option<_> = lists.iter().map(|der| RevocationList::parse(der)).collect();
    parsed.ok_or_else(|| {
        file_error(
            path,
            "the CRL cannot be parsed; it must be in PEM or DER format",
        )
    })
}
