//! TLS handshakes of clients and servers. As in etcd, the certificate files are read again for every handshake, so that
//! a renewed certificate needs no restart. No handshake succeeds while the CA file or the CRL file is invalid, because it may
//! hide a revocation.

mod address_check;
mod cause;
mod material;
mod open_connections;
mod policy;
mod provider;
mod reverse_lookup;
mod rules;
mod verifier;
mod x509;

#[cfg(simulated)]
pub use material::TlsPemData;
pub use material::{TlsError, TlsFiles};
pub use policy::{CertificatePolicy, ClientAddressCheck};
pub use rules::TlsVersionsAndCipherSuites;
pub use verifier::TlsSide;

use super::abortable_stream::AbortableStream;
use super::log_limit::WarningRateLimiter;
use address_check::PeerAddressNotInCertificate;
use cause::explain_io;
use material::{
    TlsMaterial, TrustFiles, anonymous_client, read_identity, read_verifier, system_verifier,
};
use open_connections::OpenConnections;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, CommonState, ServerConfig};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use x509::Certificate;

/// A function that reads the certificate and key files again and builds a TLS configuration from their current
/// contents.
type ConfigLoader<C> = Box<dyn Fn() -> Result<C, TlsError> + Send + Sync>;

/// A TLS configuration that is reloaded from its files for every new connection.
struct ReloadingTlsConfig<C> {
    loader: ConfigLoader<C>,
    /// `None` if the other side's certificate is not verified, and in a simulation.
    open: Option<Arc<OpenConnections>>,
    /// Rate limit for the warnings about connections that use this configuration.
    warnings: WarningRateLimiter,
}

impl<C> ReloadingTlsConfig<C> {
    fn load(
        loader: ConfigLoader<C>,
        open: Option<Arc<OpenConnections>>,
    ) -> Result<Arc<Self>, TlsError> {
        loader()?;
        let warnings = WarningRateLimiter::default();
        Ok(Arc::new(ReloadingTlsConfig {
            loader,
            open,
            warnings,
        }))
    }

    fn current(&self) -> io::Result<Arc<C>> {
        (self.loader)().map(Arc::new).map_err(|error| {
            if self.warnings.admit(error.to_string(), Instant::now()).is_some() {
                tracing::warn!(%error, "cannot reload the CA or CRL file; new connections fail until it is corrected");
            }
            io::Error::other(error)
        })
    }
}

/// Returns the certificates that the other side of `connection` has presented.
fn chain(connection: &CommonState) -> Vec<CertificateDer<'static>> {
    connection.peer_certificates().unwrap_or_default().to_vec()
}

/// Returns the set for the connections whose other `side` is verified against the CA file `authority`, if there is one.
fn open_connections(
    side: TlsSide,
    authority: Option<&Path>,
    policy: &CertificatePolicy,
) -> Result<Option<Arc<OpenConnections>>, TlsError> {
    let open = |path: &Path| {
        let files = Some(TrustFiles::new(path.to_owned()));
        Ok(OpenConnections::new(
            side,
            files,
            read_verifier(path, policy)?,
        ))
    };
    authority.map(open).transpose()
}

/// Returns a function that reads `files` again. It keeps the last valid certificate and key, so that an unfinished renewal
/// neither fails a handshake nor holds back a revocation.
fn material_loader(
    files: &TlsFiles,
    policy: &CertificatePolicy,
) -> Result<ConfigLoader<TlsMaterial>, TlsError> {
    let (files, policy) = (files.clone(), policy.clone());
    let last_valid = Mutex::new(Arc::new(read_identity(&files)?));
    let warnings = WarningRateLimiter::default();
    Ok(Box::new(move || {
        let identity = read_identity(&files);
        let mut last = last_valid.lock().unwrap_or_else(PoisonError::into_inner);
        match identity {
            Ok(identity) => *last = Arc::new(identity),
            Err(error) if warnings.admit(error.to_string(), Instant::now()).is_some() => {
                tracing::warn!(%error, "cannot reload the TLS certificates, using the previous ones");
            }
            Err(_) => {}
        }
        let identity = Arc::clone(&last);
        drop(last);
        TlsMaterial::read(identity, &files, &policy)
    }))
}

/// Receives a refused handshake: the client's address, the cause, and the number of warnings that the rate limit has
/// suppressed since the last one.
type HandshakeWarningHook = Arc<dyn Fn(&str, &io::Error, u64) + Send + Sync>;

/// Server-side TLS configuration, reloaded for every connection. Clones share it.
#[derive(Clone)]
pub struct ServerTls {
    config: Arc<ReloadingTlsConfig<ServerConfig>>,
    address_check: ClientAddressCheck,
    on_warning: Option<HandshakeWarningHook>,
}

impl ServerTls {
    /// Loads the server's TLS configuration from `files`. Unlike [`ServerTls::load_checked`], it takes no certificate
    /// revocation list.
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
        ServerTls::load_with_policy(files, crl_policy(revoked))
    }

    /// Loads the configuration from `files`. The certificates of clients must satisfy `policy`.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    #[doc(hidden)]
    pub fn load_with_policy(
        files: TlsFiles,
        policy: CertificatePolicy,
    ) -> Result<ServerTls, TlsError> {
        let address_check = policy.address_check;
        let material = material_loader(&files, &policy)?;
        let loader = Box::new(move || material()?.server());
        let open = open_connections(TlsSide::Client, files.authority.as_deref(), &policy)?;
        let config = ReloadingTlsConfig::load(loader, open)?;
        Ok(ServerTls {
            config,
            address_check,
            on_warning: None,
        })
    }

    /// Builds the configuration of a simulated listener from in-memory PEM data.
    ///
    /// # Errors
    /// Returns a [`TlsError`] if the data is invalid.
    #[cfg(simulated)]
    pub fn simulated(texts: TlsPemData) -> Result<ServerTls, TlsError> {
        let loader = Box::new(move || TlsMaterial::parse(texts)?.server());
        Ok(ServerTls {
            config: ReloadingTlsConfig::load(loader, None)?,
            address_check: ClientAddressCheck::Skip,
            on_warning: None,
        })
    }

    /// Calls `hook` with each warning about a refused handshake.
    pub(crate) fn report_refusals(&mut self, hook: HandshakeWarningHook) {
        self.on_warning = Some(hook);
    }

    /// Performs the server side of a TLS handshake within `timeout`. Logs a warning if the handshake fails. `peer` is
    /// the client's address, if it has an IP address.
    pub(super) async fn accept<S>(
        &self,
        stream: S,
        peer: Option<SocketAddr>,
        timeout: Duration,
    ) -> io::Result<AbortableStream<server::TlsStream<S>>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = || peer.map_or_else(|| "local".to_owned(), |peer| peer.to_string());
        let handshake = TlsAcceptor::from(self.config.current()?).accept(stream);
        let error = match tokio::time::timeout(timeout, handshake).await {
            Ok(Ok(stream)) => {
                let certificate = stream
                    .get_ref()
                    .1
                    .peer_certificates()
                    .and_then(<[_]>::first);
                let unlisted = self.unlisted_address(certificate, peer);
                match check_address(unlisted, timeout).await {
                    Ok(()) => {
                        let (open, chain) = (self.config.open.as_ref(), chain(stream.get_ref().1));
                        return Ok(OpenConnections::add(open, name(), chain, stream));
                    }
                    Err(cause) => io::Error::other(cause),
                }
            }
            // A port check disconnects without sending anything, which deserves no warning.
            Ok(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => return Err(error),
            Ok(Err(error)) => explain_io(&error).map_or(error, io::Error::other),
            Err(_) => io::Error::other(format!("the TLS handshake did not finish in {timeout:?}")),
        };
        let key = format!("{:?} {error}", peer.map(|peer| peer.ip()));
        if let Some(suppressed) = self.config.warnings.admit(key, Instant::now()) {
            let peer = name();
            tracing::warn!(%peer, %error, suppressed, "rejected connection");
            if let Some(hook) = &self.on_warning {
                hook(&peer, &error, suppressed);
            }
        }
        Err(error)
    }

    fn unlisted_address(
        &self,
        certificate: Option<&CertificateDer<'_>>,
        peer: Option<SocketAddr>,
    ) -> Option<PeerAddressNotInCertificate> {
        let peer = peer.filter(|_| self.address_check != ClientAddressCheck::Skip)?;
        PeerAddressNotInCertificate::find(certificate?, peer.ip())
    }
}

/// Checks that a client's IP address, if its certificate does not list it, belongs to a host name in the certificate.
async fn check_address(
    unlisted: Option<PeerAddressNotInCertificate>,
    timeout: Duration,
) -> Result<(), String> {
    let Some(unlisted) = unlisted else {
        return Ok(());
    };
    let problem = match tokio::time::timeout(timeout, unlisted.matches_by_name()).await {
        Ok(true) => return Ok(()),
        Ok(false) => String::new(),
        Err(_) => format!(", and DNS did not answer in {timeout:?}"),
    };
    Err(format!(
        "{}{problem}; add the address to the certificate, or set --peer-skip-client-san-verification",
        unlisted.explain()
    ))
}

fn crl_policy(crl_file: Option<PathBuf>) -> CertificatePolicy {
    CertificatePolicy {
        crl_file,
        ..CertificatePolicy::default()
    }
}

/// Client-side TLS configuration, reloaded for every connection. Clones share it.
#[derive(Clone)]
pub struct ClientTls(Arc<ReloadingTlsConfig<ClientConfig>>);

impl ClientTls {
    /// Loads the client's TLS configuration from `files`. Unlike [`ClientTls::load_checked`], it takes no certificate
    /// revocation list.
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
        ClientTls::load_with_policy(files, crl_policy(revoked))
    }

    /// Loads the configuration from `files`. The certificates of servers must satisfy `policy`.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    #[doc(hidden)]
    pub fn load_with_policy(
        files: TlsFiles,
        policy: CertificatePolicy,
    ) -> Result<ClientTls, TlsError> {
        let material = material_loader(&files, &policy)?;
        let loader = Box::new(move || material()?.client(true));
        let open = open_connections(TlsSide::Server, files.authority.as_deref(), &policy)?;
        ReloadingTlsConfig::load(loader, open).map(ClientTls)
    }

    /// Loads the configuration from `files`, but verifies servers against the system's CA certificates, which are read
    /// only once.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    #[doc(hidden)]
    pub fn with_system_authorities(files: TlsFiles) -> Result<ClientTls, TlsError> {
        let material = material_loader(&files, &CertificatePolicy::default())?;
        let verifier = system_verifier();
        let open = OpenConnections::new(TlsSide::Server, None, verifier.clone());
        let loader = Box::new(move || material()?.trusting(verifier.clone()).client(true));
        ReloadingTlsConfig::load(loader, Some(open)).map(ClientTls)
    }

    /// Loads a configuration without a client certificate. Servers are verified against the CA file `authority`.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn without_client_cert(authority: PathBuf) -> Result<ClientTls, TlsError> {
        let open = open_connections(TlsSide::Server, Some(&authority), &crl_policy(None))?;
        let loader = Box::new(move || anonymous_client(&authority));
        ReloadingTlsConfig::load(loader, open).map(ClientTls)
    }

    /// Loads a configuration that does not verify server certificates. The connection is encrypted, but the server is
    /// not authenticated.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn insecure_skip_verify(files: TlsFiles) -> Result<ClientTls, TlsError> {
        let material = material_loader(&files, &CertificatePolicy::default())?;
        let loader = Box::new(move || material()?.client(false));
        ReloadingTlsConfig::load(loader, None).map(ClientTls)
    }

    /// Builds a client-side TLS configuration from PEM data that is held in memory. Simulated clients use it, and so do
    /// simulated members when they connect to their peers.
    ///
    /// # Errors
    /// Returns a [`TlsError`] if the data is invalid.
    #[cfg(simulated)]
    pub fn simulated(texts: TlsPemData) -> Result<ClientTls, TlsError> {
        let loader = Box::new(move || TlsMaterial::parse(texts)?.client(true));
        ReloadingTlsConfig::load(loader, None).map(ClientTls)
    }

    /// Performs the client side of a TLS handshake, and logs a warning if it fails. `address` is `host:port`, and the
    /// server's certificate must be valid for the host.
    pub(super) async fn connect<S>(
        &self,
        address: &str,
        stream: S,
    ) -> io::Result<AbortableStream<client::TlsStream<S>>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(host).map_err(io::Error::other)?;
        let connector = TlsConnector::from(self.0.current()?);
        let stream = connector.connect(name, stream).await.map_err(|error| {
            let Some(cause) = explain_io(&error) else {
                return error;
            };
            let key = format!("{address} {cause}");
            if let Some(suppressed) = self.0.warnings.admit(key, Instant::now()) {
                tracing::warn!(peer = %address, error = %cause, suppressed, "TLS handshake failed");
            }
            io::Error::new(error.kind(), cause)
        })?;
        let (open, chain) = (self.0.open.as_ref(), chain(stream.get_ref().1));
        Ok(OpenConnections::add(
            open,
            address.to_owned(),
            chain,
            stream,
        ))
    }
}

/// The common name (CN) in a client's verified certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommonName(pub String);

/// Marks the HTTP/2 requests of a client whose verified certificate has no common name.
#[derive(Clone, Copy)]
pub(crate) struct NamelessCertificate;

/// Returns the CN in the client's certificate, or `None` if there is no certificate or its CN is missing or empty.
pub(super) fn common_name(connection: &rustls::ServerConnection) -> Option<CommonName> {
    let leaf = connection.peer_certificates()?.first()?;
    let name = Certificate::parse(leaf).ok()?.common_name;
    (!name.is_empty()).then_some(CommonName(name))
}
