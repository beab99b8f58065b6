//! Requirements on the other side's certificate, beyond a valid signature from a trusted CA.

use std::path::PathBuf;

/// Requirements on the certificate that the other side of a connection presents. They apply only if a CA is configured.
/// The default adds no requirement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CertificatePolicy {
    /// Path of a file with certificate revocation lists (CRLs).
    pub crl_file: Option<PathBuf>,
    /// Allowed common names. An empty list allows all.
    pub common_names: Vec<String>,
    /// Host names or IP addresses, for one of which the certificate must be valid. An empty list allows all.
    pub hostnames: Vec<String>,
    /// Handling of a client that connects from an address which its certificate does not list.
    pub address_check: AddressCheck,
}

/// Handling of a client that connects from an address which its certificate does not list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum AddressCheck {
    /// The address is not checked.
    #[default]
    Skip,
    /// The client is served, and a warning is logged.
    Warn,
    /// The client is rejected.
    Enforce,
}
