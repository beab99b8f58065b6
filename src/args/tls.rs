//! TLS flags for client and peer connections.

use super::error::ArgsError;
use super::url::{HttpUrl, joined};
use clap::ValueEnum;
use gatehouse::platform::{
    CertificatePolicy, ClientAddressCheck, TlsFiles, TlsVersionsAndCipherSuites,
};
use std::path::PathBuf;

/// Maximum `--self-signed-cert-validity`, in years.
const SELF_SIGNED_YEARS_MAX: i64 = 100;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateSource {
    /// The certificate and key are read from files.
    Files(TlsFiles),
    /// The member generates a self-signed certificate.
    SelfSigned {
        /// Host names and IP addresses to include in the certificate.
        hosts: Vec<String>,
        /// Time for which the generated certificate is valid, in years.
        years: u32,
        /// Path of the file with the CA certificates. They are used to verify the certificate that the other end of a
        /// connection presents.
        authority: Option<PathBuf>,
    },
}

/// Flags that configure TLS. They name the certificate and key files, which are in PEM format, and they select the TLS
/// versions and cipher suites.
#[derive(clap::Args, Clone, Debug, PartialEq, Eq)]
pub(crate) struct TlsArgs {
    /// Server certificate for clients, with intermediate certificates; a renewed file is read without a restart.
    #[arg(long, env = "ETCD_CERT_FILE", value_name = "FILE")]
    cert_file: Option<PathBuf>,

    /// Private key for --cert-file.
    #[arg(long, env = "ETCD_KEY_FILE", value_name = "FILE")]
    key_file: Option<PathBuf>,

    /// CA certificates that must have signed the certificates of clients.
    #[arg(long, env = "ETCD_TRUSTED_CA_FILE", value_name = "FILE")]
    trusted_ca_file: Option<PathBuf>,

    /// Revocation lists for client certificates: a PEM file with one or more lists, or a DER file with one; reloaded
    /// when the file changes.
    #[arg(long, env = "ETCD_CLIENT_CRL_FILE", value_name = "FILE")]
    client_crl_file: Option<PathBuf>,

    /// Common names, comma-separated, one of which a client's certificate must have.
    #[arg(
        long,
        env = "ETCD_CLIENT_CERT_ALLOWED_CN",
        value_name = "NAMES",
        value_delimiter = ','
    )]
    client_cert_allowed_cn: Vec<String>,

    /// Host names or IP addresses, comma-separated, for one of which a client's certificate must be valid.
    #[arg(
        long,
        env = "ETCD_CLIENT_CERT_ALLOWED_HOSTNAME",
        value_name = "HOSTS",
        value_delimiter = ','
    )]
    client_cert_allowed_hostname: Vec<String>,

    /// If --cert-file is not given, generate a self-signed certificate for client connections in the data directory. It
    /// encrypts connections but does not prove the member's identity.
    #[arg(long, env = "ETCD_AUTO_TLS", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    auto_tls: bool,

    /// Authenticate a client that sends no token as the user named by the common name (CN) of its certificate.
    #[arg(long, env = "ETCD_CLIENT_CERT_AUTH", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    pub(crate) client_cert_auth: bool,

    /// Certificate that this member uses with other members, as client and as server.
    #[arg(long, env = "ETCD_PEER_CERT_FILE", value_name = "FILE")]
    peer_cert_file: Option<PathBuf>,

    /// Private key for --peer-cert-file.
    #[arg(long, env = "ETCD_PEER_KEY_FILE", value_name = "FILE")]
    peer_key_file: Option<PathBuf>,

    /// Certificate that this member presents when it connects to other members [default: --peer-cert-file].
    #[arg(long, env = "ETCD_PEER_CLIENT_CERT_FILE", value_name = "FILE")]
    peer_client_cert_file: Option<PathBuf>,

    /// Private key for --peer-client-cert-file.
    #[arg(long, env = "ETCD_PEER_CLIENT_KEY_FILE", value_name = "FILE")]
    peer_client_key_file: Option<PathBuf>,

    /// CA certificates that must have signed the certificates of other members.
    #[arg(long, env = "ETCD_PEER_TRUSTED_CA_FILE", value_name = "FILE")]
    peer_trusted_ca_file: Option<PathBuf>,

    /// Revocation lists for peer certificates: a PEM file with one or more lists, or a DER file with one; reloaded when
    /// the file changes.
    #[arg(long, env = "ETCD_PEER_CRL_FILE", value_name = "FILE")]
    peer_crl_file: Option<PathBuf>,

    /// Common names, comma-separated, one of which the certificates of other members must have.
    #[arg(
        long,
        env = "ETCD_PEER_CERT_ALLOWED_CN",
        value_name = "NAMES",
        value_delimiter = ','
    )]
    peer_cert_allowed_cn: Vec<String>,

    /// Host names or IP addresses, comma-separated, for one of which the certificates of other members must be valid.
    #[arg(
        long,
        env = "ETCD_PEER_CERT_ALLOWED_HOSTNAME",
        value_name = "HOSTS",
        value_delimiter = ','
    )]
    peer_cert_allowed_hostname: Vec<String>,

    /// Accept a member that connects from an address which its certificate does not list.
    #[arg(long, env = "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION", value_name = "BOOL", num_args = 0..=1,
          require_equals = true, default_value_t = false, default_missing_value = "true",
          action = clap::ArgAction::Set)]
    peer_skip_client_san_verification: bool,

    /// Require --peer-trusted-ca-file, with which members always check each other's certificates.
    #[arg(long, env = "ETCD_PEER_CLIENT_CERT_AUTH", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    peer_client_cert_auth: bool,

    /// Generate a self-signed peer certificate. Members then accept any certificate, so anyone who reaches the peer port counts
    /// as a member.
    #[arg(long, env = "ETCD_PEER_AUTO_TLS", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    peer_auto_tls: bool,

    /// Validity of generated self-signed certificates, in years; an expired certificate is replaced at the next start.
    #[arg(long, env = "ETCD_SELF_SIGNED_CERT_VALIDITY", value_name = "YEARS", default_value_t = 1,
          value_parser = clap::value_parser!(u32).range(1..=SELF_SIGNED_YEARS_MAX))]
    self_signed_cert_validity: u32,

    /// Lowest version of TLS, for clients and for other members.
    #[arg(
        long,
        env = "ETCD_TLS_MIN_VERSION",
        value_name = "VERSION",
        default_value = "TLS1.2"
    )]
    tls_min_version: TlsVersion,

    /// Highest version of TLS.
    #[arg(
        long,
        env = "ETCD_TLS_MAX_VERSION",
        value_name = "VERSION",
        default_value = "TLS1.3"
    )]
    tls_max_version: TlsVersion,

    /// Cipher suites of TLS 1.2, comma-separated [default: all supported ones, which have forward secrecy and
    /// authenticated encryption].
    #[arg(
        long,
        env = "ETCD_CIPHER_SUITES",
        value_name = "SUITES",
        value_delimiter = ','
    )]
    cipher_suites: Vec<String>,
}

/// A TLS protocol version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum TlsVersion {
    #[value(name = "TLS1.2")]
    V1_2,
    #[value(name = "TLS1.3")]
    V1_3,
}

impl TlsArgs {
    /// Determines where the certificate for client connections comes from. `urls` are the member's client URLs. `https`
    /// is true if clients connect over TLS.
    ///
    /// # Errors
    /// Returns an error if a required flag is missing.
    pub(super) fn client_certificate_source(
        &self,
        https: bool,
        urls: &[HttpUrl],
    ) -> Result<Option<CertificateSource>, ArgsError> {
        if self.client_cert_auth && self.trusted_ca_file.is_none() && https {
            let reason = "needs --trusted-ca-file";
            return Err(ArgsError::new("client-cert-auth", true, reason));
        }
        if self.client_crl_file.is_some() && self.trusted_ca_file.is_none() && https {
            let reason =
                "needs --trusted-ca-file, without which client certificates are not checked";
            return Err(file_flag_error(
                "client-crl-file",
                &self.client_crl_file,
                reason,
            ));
        }
        if https && self.auto_tls && self.cert_file.is_none() {
            return Ok(Some(self.self_signed(urls, self.trusted_ca_file.clone())));
        }
        let certificate = ("cert-file", &self.cert_file);
        files(
            https,
            certificate,
            ("key-file", &self.key_file),
            &self.trusted_ca_file,
        )
    }

    /// Determines where the certificate for peer connections comes from. As in etcd, a CA is optional.
    ///
    /// # Errors
    /// Returns an error if a required flag is missing or two flags conflict.
    pub(super) fn peer_certificate_source(
        &self,
        https: bool,
        urls: &[HttpUrl],
    ) -> Result<Option<CertificateSource>, ArgsError> {
        if https && self.peer_auto_tls && self.peer_cert_file.is_none() {
            if self.peer_trusted_ca_file.is_some() {
                let reason = "cannot be used with --peer-trusted-ca-file, because self-signed certificates have no CA";
                return Err(ArgsError::new("peer-auto-tls", true, reason));
            }
            if self.peer_crl_file.is_some() {
                let reason = "cannot be used with --peer-auto-tls, because self-signed certificates have no CA that could revoke them";
                return Err(file_flag_error(
                    "peer-crl-file",
                    &self.peer_crl_file,
                    reason,
                ));
            }
            if self.peer_client_cert_auth {
                let reason = "cannot be used with --peer-auto-tls, which accepts any certificate";
                return Err(ArgsError::new("peer-client-cert-auth", true, reason));
            }
            return Ok(Some(self.self_signed(urls, None)));
        }
        if https && self.peer_trusted_ca_file.is_none() {
            let reason =
                "needs --peer-trusted-ca-file, without which peer certificates are not checked";
            if self.peer_client_cert_auth {
                return Err(ArgsError::new("peer-client-cert-auth", true, reason));
            }
            if self.peer_crl_file.is_some() {
                return Err(file_flag_error(
                    "peer-crl-file",
                    &self.peer_crl_file,
                    reason,
                ));
            }
        }
        let certificate = ("peer-cert-file", &self.peer_cert_file);
        let key = ("peer-key-file", &self.peer_key_file);
        files(https, certificate, key, &self.peer_trusted_ca_file)
    }

    /// Returns two certificate policies: one for the certificates that clients present, and one for those that peers
    /// present. `sources` says where this member's own certificates for client and for peer connections come from.
    ///
    /// # Errors
    /// Returns an error if two flags conflict, or if a requirement cannot be checked because there is no CA.
    pub(super) fn policies(
        &self,
        sources: &[Option<CertificateSource>; 2],
    ) -> Result<[CertificatePolicy; 2], ArgsError> {
        let lacks_client_ca = sources[0].is_some() && self.trusted_ca_file.is_none();
        let mut clients = allowed_names(
            ("client-cert-allowed-cn", &self.client_cert_allowed_cn),
            (
                "client-cert-allowed-hostname",
                &self.client_cert_allowed_hostname,
            ),
            lacks_client_ca.then_some("--trusted-ca-file"),
        )?;
        clients.crl_file.clone_from(&self.client_crl_file);
        let lacks_peer_ca = sources[1].is_some() && self.peer_trusted_ca_file.is_none();
        let mut peers = allowed_names(
            ("peer-cert-allowed-cn", &self.peer_cert_allowed_cn),
            (
                "peer-cert-allowed-hostname",
                &self.peer_cert_allowed_hostname,
            ),
            lacks_peer_ca.then_some("--peer-trusted-ca-file"),
        )?;
        peers.crl_file.clone_from(&self.peer_crl_file);
        peers.address_check = match self.peer_skip_client_san_verification {
            true => ClientAddressCheck::Skip,
            false => ClientAddressCheck::Enforce,
        };
        Ok([clients, peers])
    }

    /// Returns the paths of the certificate and key for connections to other members, if they are set separately.
    ///
    /// # Errors
    /// Returns an error if only one of the two is given.
    pub(super) fn peer_client_files(&self) -> Result<Option<(PathBuf, PathBuf)>, ArgsError> {
        let (certificate, key) = (&self.peer_client_cert_file, &self.peer_client_key_file);
        match (certificate, key) {
            (Some(_), None) => Err(file_flag_error(
                "peer-client-cert-file",
                certificate,
                "needs --peer-client-key-file",
            )),
            (None, Some(_)) => Err(file_flag_error(
                "peer-client-key-file",
                key,
                "needs --peer-client-cert-file",
            )),
            _ => Ok(certificate.clone().zip(key.clone())),
        }
    }

    /// Returns the TLS versions and the cipher suites that the flags allow. They apply to both client connections and
    /// peer connections.
    ///
    /// # Errors
    /// Returns an error if `--tls-min-version` is higher than `--tls-max-version`.
    pub(super) fn rules(&self) -> Result<TlsVersionsAndCipherSuites, ArgsError> {
        let (min, max) = (self.tls_min_version, self.tls_max_version);
        if min > max {
            return Err(ArgsError::new(
                "tls-min-version",
                "TLS1.3",
                "is higher than --tls-max-version",
            ));
        }
        Ok(TlsVersionsAndCipherSuites {
            without_1_2: min > TlsVersion::V1_2,
            without_1_3: max < TlsVersion::V1_3,
            suites: self.cipher_suites.clone(),
        })
    }

    /// Checks that no flag requires certificates of clients or peers if none of their listen URLs has TLS. `clients` and
    /// `peers` are those URLs.
    ///
    /// # Errors
    /// Returns an error that names the first such flag.
    pub(super) fn check_requirements(
        &self,
        clients: &[HttpUrl],
        peers: &[HttpUrl],
    ) -> Result<(), ArgsError> {
        #[rustfmt::skip]
        let of_clients = [
            ("client-cert-auth", self.client_cert_auth),
            ("trusted-ca-file", self.trusted_ca_file.is_some()),
            ("client-crl-file", self.client_crl_file.is_some()),
            ("client-cert-allowed-cn", !self.client_cert_allowed_cn.is_empty()),
            ("client-cert-allowed-hostname", !self.client_cert_allowed_hostname.is_empty()),
        ];
        #[rustfmt::skip]
        let of_peers = [
            ("peer-client-cert-auth", self.peer_client_cert_auth),
            ("peer-trusted-ca-file", self.peer_trusted_ca_file.is_some()),
            ("peer-crl-file", self.peer_crl_file.is_some()),
            ("peer-cert-allowed-cn", !self.peer_cert_allowed_cn.is_empty()),
            ("peer-cert-allowed-hostname", !self.peer_cert_allowed_hostname.is_empty()),
        ];
        for (listen_flag, urls, flags) in [
            ("listen-client-urls", clients, of_clients),
            ("listen-peer-urls", peers, of_peers),
        ] {
            if let Some((flag, _)) = flags.into_iter().find(|(_, is_given)| *is_given)
                && !urls.iter().any(|url| url.secure)
            {
                let reason = format!(
                    "no URL has TLS, so --{flag} would check no certificate; use https://, or remove that flag"
                );
                return Err(ArgsError::new(listen_flag, joined(urls), reason));
            }
        }
        Ok(())
    }

    /// Returns the names of the flags for the member's own certificates that were given but have no effect. `clients` and
    /// `peers` say whether those connections use TLS.
    pub(super) fn unused_flags(&self, clients: bool, peers: bool) -> Vec<&'static str> {
        #[rustfmt::skip]
        let flags = [
            (clients, "cert-file", self.cert_file.is_some()),
            (clients, "key-file", self.key_file.is_some()),
            (clients, "auto-tls", self.auto_tls),
            (peers, "peer-cert-file", self.peer_cert_file.is_some()),
            (peers, "peer-key-file", self.peer_key_file.is_some()),
            (peers, "peer-auto-tls", self.peer_auto_tls),
            (peers, "peer-client-cert-file", self.peer_client_cert_file.is_some()),
            (peers, "peer-client-key-file", self.peer_client_key_file.is_some()),
        ];
        let unused = flags.into_iter().filter(|(used, _, given)| !used && *given);
        unused.map(|(_, flag, _)| flag).collect()
    }

    fn self_signed(&self, urls: &[HttpUrl], authority: Option<PathBuf>) -> CertificateSource {
        let host = |url: &HttpUrl| url.host.trim_matches(['[', ']']).to_owned();
        let mut hosts: Vec<String> = urls.iter().map(host).collect();
        hosts.sort_unstable();
        hosts.dedup();
        CertificateSource::SelfSigned {
            hosts,
            years: self.self_signed_cert_validity,
            authority,
        }
    }
}

/// Builds the policy that restricts which names a certificate may have.
///
/// - `common_names` and `hostnames` each hold the name of a flag and the values given for that flag.
/// - `missing_ca` is set if TLS is used without a CA. It holds the name of the CA flag, for the error message.
fn allowed_names(
    common_names: (&'static str, &[String]),
    hostnames: (&'static str, &[String]),
    missing_ca: Option<&str>,
) -> Result<CertificatePolicy, ArgsError> {
    let invalid = |(flag, names): (&'static str, &[String]), reason: String| {
        Err(ArgsError::new(flag, names.join(","), reason))
    };
    let mut given = [common_names, hostnames]
        .into_iter()
        .filter(|(_, names)| !names.is_empty());
    match (given.next(), given.next(), missing_ca) {
        (Some(first), Some((second, _)), _) => {
            return invalid(first, format!("cannot be used with --{second}"));
        }
        (Some(flag), None, Some(ca)) => {
            return invalid(
                flag,
                format!("needs {ca}, without which certificates are not checked"),
            );
        }
        _ => {}
    }
    let mut policy = CertificatePolicy::default();
    policy.common_names = common_names.1.to_vec();
    policy.hostnames = hostnames.1.to_vec();
    Ok(policy)
}

/// Builds the error for an invalid flag whose value is a file path. The error names the flag, the path and the reason.
fn file_flag_error(flag: &'static str, file: &Option<PathBuf>, reason: &'static str) -> ArgsError {
    let file = file.as_ref().map(|file| file.display().to_string());
    ArgsError::new(flag, file.unwrap_or_default(), reason)
}

/// Returns the certificate files to use for client connections or for peer connections. Returns `None` if `https` is
/// false.
///
/// `certificate` and `key` are each a pair of a flag's name and that flag's value. The name is only used in error
/// messages.
fn files(
    https: bool,
    certificate: (&'static str, &Option<PathBuf>),
    key: (&'static str, &Option<PathBuf>),
    authority: &Option<PathBuf>,
) -> Result<Option<CertificateSource>, ArgsError> {
    if !https {
        // As in etcd, certificate flags are ignored unless a URL uses `https://`.
        return Ok(None);
    }
    let needed = |(flag, path): (&'static str, &Option<PathBuf>)| {
        let path = path.clone();
        path.ok_or_else(|| ArgsError::new(flag, "", "is needed for https://"))
    };
    Ok(Some(CertificateSource::Files(TlsFiles {
        certificate: needed(certificate)?,
        key: needed(key)?,
        authority: authority.clone(),
        rules: TlsVersionsAndCipherSuites::default(),
    })))
}
