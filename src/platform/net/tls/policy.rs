//! Requirements on the other side's certificate, beyond a valid signature from a trusted CA.

use std::path::PathBuf;

/// Requirements on the certificate that the other side of a connection presents. They apply only if a CA is configured.
/// The default adds no requirement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CertificatePolicy {
    /// Path of a file with certificate revocation lists (CRLs).
    pub crl_file: Option<PathBuf>,
    /// The common names (CN) that the other side's certificate may have. An empty list allows any common name.
    pub common_names: Vec<String>,
    /// Allowed host names or IP addresses. The other side's certificate must be valid for at least one of them. An
    /// empty list disables this check.
    pub hostnames: Vec<String>,
    /// Selects what the server does if a client connects from an IP address that the client's certificate does not
    /// list.
    pub address_check: ClientAddressCheck,
}

/// Selects what the server does if a client connects from an IP address that the client's certificate does not list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientAddressCheck {
    /// The server does not compare the client's IP address with the client's certificate.
    #[default]
    Skip,
    /// If the client's IP address does not match its certificate, the server rejects the connection.
    Enforce,
}
