//! TLS for clients and servers. It uses the `ring` crate for cryptography, because `ring` is deterministic under
//! simulation. As in etcd, the certificate files are read again for every handshake, so that a renewed certificate
//! needs no restart.

mod rules;

pub use rules::TlsRules;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, ServerName, UnixTime,
};
use rustls::server::{VerifierBuilderError, WebPkiClientVerifier};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use x509_cert::der::Decode as _;
use x509_cert::der::asn1::{PrintableStringRef, Utf8StringRef};

/// ALPN protocol id of HTTP/2, which members and gRPC clients use.
const HTTP_2: &[u8] = b"h2";
/// ALPN protocol id of HTTP/1.1. It is used by clients that do not speak HTTP/2.
const HTTP_1: &[u8] = b"http/1.1";

/// Object identifier of the common name (CN) in a certificate's subject.
const COMMON_NAME: &str = "2.5.4.3";

/// An invalid TLS configuration. The message names the file and the reason, and never includes file contents.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TlsError(String);

fn file_error(path: &Path, cause: impl Display) -> TlsError {
    let cause = cause.to_string();
    // The message from rustls refers to a peer's certificate and suggests no fix.
    let cause = match cause.contains("UnsupportedCertVersion") {
        true => {
            "X.509 version 1 certificates are not supported; use a version 3 certificate (one with extensions)"
        }
        false => &cause,
    };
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
    pub rules: TlsRules,
}

/// The parsed certificates, key and settings for one side of a TLS connection.
struct TlsMaterial {
    certificates: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    authority: Option<RootCertStore>,
    revoked: RevocationLists,
    /// Path of the certificate file, for error messages.
    error_path: PathBuf,
    rules: TlsRules,
}

/// Certificate revocation lists (CRLs).
#[derive(Default)]
struct RevocationLists {
    lists: Vec<CertificateRevocationListDer<'static>>,
    /// Path of the CRL file, for error messages.
    error_path: PathBuf,
}

impl RevocationLists {
    /// Reads the CRLs in a file, which holds either PEM blocks or a single DER-encoded list.
    fn read(path: &Path) -> Result<RevocationLists, TlsError> {
        let bytes = std::fs::read(path).map_err(|cause| file_error(path, cause))?;
        let read = CertificateRevocationListDer::pem_slice_iter(&bytes);
        let read: Result<Vec<_>, pem::Error> = read.collect();
        let mut lists = read.map_err(|cause| file_error(path, cause))?;
        if lists.is_empty() {
            lists.push(bytes.into());
        }
        let error_path = path.to_owned();
        Ok(RevocationLists { lists, error_path })
    }
}

impl TlsFiles {
    /// Reads the certificate, key and CA files. If `revoked` is set, also reads the certificate revocation lists (CRLs)
    /// from that path.
    fn read_with_crls(&self, revoked: Option<&Path>) -> Result<TlsMaterial, TlsError> {
        let revoked = revoked
            .map(RevocationLists::read)
            .transpose()?
            .unwrap_or_default();
        Ok(TlsMaterial {
            revoked,
            ..self.read()?
        })
    }

    fn read(&self) -> Result<TlsMaterial, TlsError> {
        let authority = self.authority.as_deref().map(load_roots).transpose()?;
        Ok(TlsMaterial {
            certificates: certificates(&self.certificate)?,
            key: PrivateKeyDer::from_pem_file(&self.key).map_err(|e| file_error(&self.key, e))?,
            authority,
            revoked: RevocationLists::default(),
            error_path: self.certificate.clone(),
            rules: self.rules.clone(),
        })
    }
}

impl TlsMaterial {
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

    fn server(self) -> Result<ServerConfig, TlsError> {
        let failed = |cause: &dyn Display| file_error(&self.error_path, cause);
        let builder = ServerConfig::builder_with_provider(self.provider()?)
            .with_protocol_versions(&self.rules.versions())
            .map_err(|cause| failed(&cause))?;
        let builder = match self.authority {
            None => builder.with_no_client_auth(),
            Some(roots) => {
                let roots = Arc::new(roots);
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider());
                // Accept certificates whose CA has no CRL.
                let verifier = verifier
                    .with_crls(self.revoked.lists)
                    .allow_unknown_revocation_status();
                let verifier = verifier.build();
                let verifier = verifier.map_err(|cause| {
                    verifier_error(cause, &self.revoked.error_path, &self.error_path)
                })?;
                builder.with_client_cert_verifier(verifier)
            }
        };
        let config = builder.with_single_cert(self.certificates, self.key);
        let mut config = config.map_err(|cause| failed(&cause))?;
        config.alpn_protocols = vec![HTTP_2.to_vec(), HTTP_1.to_vec()];
        Ok(config)
    }

    /// Builds the client configuration. If `verify_server` is set, the server's certificate must be signed by the CA.
    fn client(self, verify_server: bool) -> Result<ClientConfig, TlsError> {
        let failed = |cause: &dyn Display| file_error(&self.error_path, cause);
        let builder = ClientConfig::builder_with_provider(self.provider()?)
            .with_protocol_versions(&self.rules.versions())
            .map_err(|cause| failed(&cause))?;
        let builder = if verify_server {
            let authority = self.authority;
            let missing_ca = || failed(&"no CA certificate is configured to verify servers");
            let roots = Arc::new(authority.ok_or_else(missing_ca)?);
            let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider());
            let verifier = verifier
                .with_crls(self.revoked.lists)
                .allow_unknown_revocation_status();
            let verifier = verifier.build();
            let verifier = verifier.map_err(|cause| {
                verifier_error(cause, &self.revoked.error_path, &self.error_path)
            })?;
            builder.with_webpki_verifier(verifier)
        } else {
            let accept_any = Arc::new(AcceptAnyServerCert(provider()));
            builder
                .dangerous()
                .with_custom_certificate_verifier(accept_any)
        };
        let config = builder.with_client_auth_cert(self.certificates, self.key);
        let mut config = config.map_err(|cause| failed(&cause))?;
        config.alpn_protocols = vec![HTTP_2.to_vec()];
        Ok(config)
    }
}

/// Converts an error from building a certificate verifier into a `TlsError` whose message names the faulty file. If the
/// error is an invalid certificate revocation list, the message names the file at `revoked`. For any other error, it
/// names the certificate file at `error_path`.
fn verifier_error(cause: VerifierBuilderError, revoked: &Path, error_path: &Path) -> TlsError {
    match &cause {
        VerifierBuilderError::InvalidCrl(_) => file_error(
            revoked,
            format!(
                "{cause}; the CRL must have version 2, which `openssl ca` writes if its configuration has a `crlnumber`"
            ),
        ),
        _ => file_error(error_path, cause),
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

#[cfg(simulated)]
impl TlsPemData {
    fn read(self) -> Result<TlsMaterial, TlsError> {
        let error_path = PathBuf::from("simulated");
        let parse = |text| CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>();
        let mut authority = RootCertStore::empty();
        for certificate in parse(self.authority).map_err(|e| file_error(&error_path, e))? {
            authority
                .add(certificate)
                .map_err(|e| file_error(&error_path, e))?;
        }
        Ok(TlsMaterial {
            certificates: parse(self.certificate).map_err(|e| file_error(&error_path, e))?,
            key: PrivateKeyDer::from_pem_slice(self.key).map_err(|e| file_error(&error_path, e))?,
            authority: Some(authority),
            revoked: RevocationLists::default(),
            error_path,
            rules: TlsRules::default(),
        })
    }
}

#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but providers that do use randomness outside the simulation's control"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    let certificates: Vec<_> = read.map_err(|cause| file_error(path, cause))?;
    if certificates.is_empty() {
        return Err(file_error(path, "the file contains no certificate"));
    }
    Ok(certificates)
}

fn load_roots(path: &Path) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path)? {
        roots
            .add(certificate)
            .map_err(|cause| file_error(path, cause))?;
    }
    Ok(roots)
}

/// A certificate verifier that accepts any server certificate. It checks only that the server holds the private key of
/// that certificate.
#[derive(Debug)]
struct AcceptAnyServerCert(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyServerCert {
    fn verify_server_cert(
        &self,
        _certificate: &CertificateDer<'_>,
        _others: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

/// A function that reads the certificate and key files again and builds a TLS configuration from their current
/// contents.
type ConfigLoader<C> = Box<dyn Fn() -> Result<C, TlsError> + Send + Sync>;

/// A TLS configuration that is reloaded from its files for every new connection. If a reload fails, the last valid
/// configuration is used.
struct ReloadingTlsConfig<C> {
    loader: ConfigLoader<C>,
    last_valid: Mutex<Arc<C>>,
}

impl<C> ReloadingTlsConfig<C> {
    fn load(loader: ConfigLoader<C>) -> Result<Self, TlsError> {
        let last = Mutex::new(Arc::new(loader()?));
        Ok(ReloadingTlsConfig {
            loader,
            last_valid: last,
        })
    }

    /// Reloads the TLS configuration from its files and returns it. If reloading fails, for example because the files
    /// are just being replaced, returns the last valid configuration instead.
    fn current(&self) -> Arc<C> {
        let loaded = (self.loader)();
        let mut last = self
            .last_valid
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        match loaded {
            Ok(config) => *last = Arc::new(config),
            Err(error) => {
                tracing::warn!(%error, "cannot reload the TLS certificates, using the previous ones")
            }
        }
        Arc::clone(&last)
    }
}

/// Server-side TLS configuration, reloaded for every connection. Clones share it.
#[derive(Clone)]
pub struct ServerTls(Arc<ReloadingTlsConfig<ServerConfig>>);

impl ServerTls {
    /// Loads the configuration from `files`.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn load(files: TlsFiles) -> Result<ServerTls, TlsError> {
        ServerTls::load_checked(files, None)
    }

    /// Loads the server's TLS configuration from `files`, with a check for revoked certificates. `revoked` is the
    /// optional path of a certificate revocation list (CRL). The server rejects any client certificate that is in that
    /// list.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn load_checked(files: TlsFiles, revoked: Option<PathBuf>) -> Result<ServerTls, TlsError> {
        let loader = Box::new(move || files.read_with_crls(revoked.as_deref())?.server());
        ReloadingTlsConfig::load(loader).map(|loaded| ServerTls(Arc::new(loaded)))
    }

    /// Builds the configuration of a simulated listener from in-memory PEM data.
    ///
    /// # Errors
    /// Returns a [`TlsError`] if the data is invalid.
    #[cfg(simulated)]
    pub fn simulated(texts: TlsPemData) -> Result<ServerTls, TlsError> {
        let loader = Box::new(move || texts.read()?.server());
        ReloadingTlsConfig::load(loader).map(|loaded| ServerTls(Arc::new(loaded)))
    }

    pub(super) async fn accept<S>(&self, stream: S) -> io::Result<server::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        TlsAcceptor::from(self.0.current()).accept(stream).await
    }
}

/// Client-side TLS configuration, reloaded for every connection. Clones share it.
#[derive(Clone)]
pub struct ClientTls(Arc<ReloadingTlsConfig<ClientConfig>>);

impl ClientTls {
    /// Loads the configuration from `files`.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn load(files: TlsFiles) -> Result<ClientTls, TlsError> {
        ClientTls::load_checked(files, None)
    }

    /// Loads the client's TLS configuration from `files`, with a check for revoked certificates. `revoked` is the
    /// optional path of a certificate revocation list (CRL). The client rejects any server certificate that is in that
    /// list.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn load_checked(files: TlsFiles, revoked: Option<PathBuf>) -> Result<ClientTls, TlsError> {
        let loader = Box::new(move || files.read_with_crls(revoked.as_deref())?.client(true));
        ReloadingTlsConfig::load(loader).map(|loaded| ClientTls(Arc::new(loaded)))
    }

    /// Loads a configuration without a client certificate. Servers are verified against the CA file `authority`.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn without_client_cert(authority: PathBuf) -> Result<ClientTls, TlsError> {
        let loader = Box::new(move || {
            let builder = ClientConfig::builder_with_provider(provider())
                .with_safe_default_protocol_versions()
                .map_err(|cause| file_error(&authority, cause))?;
            let builder = builder.with_root_certificates(load_roots(&authority)?);
            let mut config = builder.with_no_client_auth();
            config.alpn_protocols = vec![HTTP_2.to_vec()];
            Ok(config)
        });
        ReloadingTlsConfig::load(loader).map(|loaded| ClientTls(Arc::new(loaded)))
    }

    /// Loads a configuration that does not verify server certificates. The connection is encrypted, but the server is
    /// not authenticated.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn insecure_skip_verify(files: TlsFiles) -> Result<ClientTls, TlsError> {
        let loader = Box::new(move || files.read()?.client(false));
        ReloadingTlsConfig::load(loader).map(|loaded| ClientTls(Arc::new(loaded)))
    }

    /// Builds a client-side TLS configuration from PEM data that is held in memory. Simulated clients use it, and so do
    /// simulated members when they connect to their peers.
    ///
    /// # Errors
    /// Returns a [`TlsError`] if the data is invalid.
    #[cfg(simulated)]
    pub fn simulated(texts: TlsPemData) -> Result<ClientTls, TlsError> {
        let loader = Box::new(move || texts.read()?.client(true));
        ReloadingTlsConfig::load(loader).map(|loaded| ClientTls(Arc::new(loaded)))
    }

    /// Performs the client handshake. `address` is `host:port`, and the server's certificate must be valid for the
    /// host.
    pub(super) async fn connect<S>(
        &self,
        address: &str,
        stream: S,
    ) -> io::Result<client::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(host).map_err(io::Error::other)?;
        let connector = TlsConnector::from(self.0.current());
        connector.connect(name, stream).await
    }
}

/// The common name (CN) in a client's verified certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommonName(pub String);

/// Returns the CN in the client's certificate, or `None` if there is no certificate or its CN is missing or empty.
pub(super) fn common_name(connection: &rustls::ServerConnection) -> Option<CommonName> {
    let leaf = connection.peer_certificates()?.first()?;
    let certificate = x509_cert::Certificate::from_der(leaf).ok()?;
    let subject = certificate.tbs_certificate.subject;
    let parts = subject.0.iter().flat_map(|part| part.0.iter());
    let name = parts.filter(|part| part.oid.to_string() == COMMON_NAME);
    let text = |part: &x509_cert::attr::AttributeTypeAndValue| {
        let utf8 = part.value.decode_as::<Utf8StringRef<'_>>();
        let utf8 = utf8.map(|text| text.as_str().to_owned()).ok();
        utf8.or_else(|| {
            let printable = part.value.decode_as::<PrintableStringRef<'_>>();
            printable.map(|text| text.as_str().to_owned()).ok()
        })
    };
    // If there are several CNs, use the last one, as Go does.
    let name = name.map(text).next_back().flatten();
    name.filter(|name| !name.is_empty()).map(CommonName)
}
