//! TLS handshakes of clients and servers. As in etcd, the certificate files are read again for every handshake, so that
//! a renewed certificate needs no restart.

mod address_check;
mod cause;
mod material;
mod policy;
mod provider;
mod rules;
mod verifier;
mod x509;

#[cfg(simulated)]
pub use material::TlsPemData;
pub use material::{TlsError, TlsFiles};
pub use policy::{CertificatePolicy, ClientAddressCheck};
pub use rules::TlsVersionsAndCipherSuites;
pub use verifier::TlsSide;

use super::log_limit::WarningRateLimiter;
use address_check::PeerAddressNotInCertificate;
use cause::explain_io;
use material::{TlsMaterial, anonymous_client, read_identity, system_verifier};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ServerConfig};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use x509::Certificate;

/// A function that reads the certificate and key files again and builds a TLS configuration from their current
/// contents.
type ConfigLoader<C> = Box<dyn Fn() -> Result<C, TlsError> + Send + Sync>;

/// A TLS configuration that is reloaded from its files for every new connection. If a reload fails, the last valid
/// configuration is used.
struct ReloadingTlsConfig<C> {
    loader: ConfigLoader<C>,
    last_valid: Mutex<Arc<C>>,
    /// Rate limit for the warnings about connections that use this configuration.
    warnings: WarningRateLimiter,
}

impl<C> ReloadingTlsConfig<C> {
    fn load(loader: ConfigLoader<C>) -> Result<Self, TlsError> {
        let last = Mutex::new(Arc::new(loader()?));
        Ok(ReloadingTlsConfig {
            loader,
            last_valid: last,
            warnings: WarningRateLimiter::default(),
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
                if self
                    .warnings
                    .admit(error.to_string(), Instant::now())
                    .is_some()
                {
                    tracing::warn!(%error, "cannot reload the TLS certificates, using the previous ones");
                }
            }
        }
        Arc::clone(&last)
    }
}

/// Returns a function that reads `files` again. The certificate and its key are reloaded on their own, so that an
/// unfinished renewal does not hold back a revocation.
fn material_loader(
    files: TlsFiles,
    policy: CertificatePolicy,
) -> Result<ConfigLoader<TlsMaterial>, TlsError> {
    let own = files.clone();
    let identity = ReloadingTlsConfig::load(Box::new(move || read_identity(&own)))?;
    Ok(Box::new(move || {
        TlsMaterial::read(identity.current(), &files, &policy)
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
        let material = material_loader(files, policy)?;
        let loader = Box::new(move || material()?.server());
        let config = Arc::new(ReloadingTlsConfig::load(loader)?);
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
            config: Arc::new(ReloadingTlsConfig::load(loader)?),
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
    ) -> io::Result<server::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let handshake = TlsAcceptor::from(self.config.current()).accept(stream);
        let error = match tokio::time::timeout(timeout, handshake).await {
            Ok(Ok(stream)) => {
                let certificate = stream
                    .get_ref()
                    .1
                    .peer_certificates()
                    .and_then(<[_]>::first);
                let unlisted = self.unlisted_address(certificate, peer);
                match check_address(unlisted, timeout).await {
                    Ok(()) => return Ok(stream),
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
            let peer = peer.map_or_else(|| "local".to_owned(), |peer| peer.to_string());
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
        let material = material_loader(files, policy)?;
        let loader = Box::new(move || material()?.client(true));
        ReloadingTlsConfig::load(loader).map(|loaded| ClientTls(Arc::new(loaded)))
    }

    /// Loads the configuration from `files`, but verifies servers against the system's CA certificates, which are read
    /// only once.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    #[doc(hidden)]
    pub fn with_system_authorities(files: TlsFiles) -> Result<ClientTls, TlsError> {
        let material = material_loader(files, CertificatePolicy::default())?;
        let verifier = system_verifier();
        let loader = Box::new(move || material()?.trusting(verifier.clone()).client(true));
        ReloadingTlsConfig::load(loader).map(|loaded| ClientTls(Arc::new(loaded)))
    }

    /// Loads a configuration without a client certificate. Servers are verified against the CA file `authority`.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn without_client_cert(authority: PathBuf) -> Result<ClientTls, TlsError> {
        let loader = Box::new(move || anonymous_client(&authority));
        ReloadingTlsConfig::load(loader).map(|loaded| ClientTls(Arc::new(loaded)))
    }

    /// Loads a configuration that does not verify server certificates. The connection is encrypted, but the server is
    /// not authenticated.
    ///
    /// # Errors
    /// Returns a [`TlsError`] that names the unusable file.
    pub fn insecure_skip_verify(files: TlsFiles) -> Result<ClientTls, TlsError> {
        let material = material_loader(files, CertificatePolicy::default())?;
        let loader = Box::new(move || material()?.client(false));
        ReloadingTlsConfig::load(loader).map(|loaded| ClientTls(Arc::new(loaded)))
    }

    /// Builds a client-side TLS configuration from PEM data that is held in memory. Simulated clients use it, and so do
    /// simulated members when they connect to their peers.
    ///
    /// # Errors
    /// Returns a [`TlsError`] if the data is invalid.
    #[cfg(simulated)]
    pub fn simulated(texts: TlsPemData) -> Result<ClientTls, TlsError> {
        let loader = Box::new(move || TlsMaterial::parse(texts)?.client(true));
        ReloadingTlsConfig::load(loader).map(|loaded| ClientTls(Arc::new(loaded)))
    }

    /// Performs the client side of a TLS handshake, and logs a warning if it fails. `address` is `host:port`, and the
    /// server's certificate must be valid for the host.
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
        connector.connect(name, stream).await.map_err(|error| {
            let Some(cause) = explain_io(&error) else {
                return error;
            };
            let key = format!("{address} {cause}");
            if let Some(suppressed) = self.0.warnings.admit(key, Instant::now()) {
                tracing::warn!(peer = %address, error = %cause, suppressed, "TLS handshake failed");
            }
            io::Error::new(error.kind(), cause)
        })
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
