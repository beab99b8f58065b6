//! Optional restrictions on TLS versions and cipher suites.

use super::provider::provider;
use rustls::crypto::CryptoProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};
use std::sync::Arc;

/// The allowed TLS versions and cipher suites. The default allows all versions and suites that rustls supports. This is
/// safe, because rustls supports no weak ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsVersionsAndCipherSuites {
    /// Whether TLS 1.2 is disabled.
    pub without_1_2: bool,
    /// Whether TLS 1.3 is disabled.
    pub without_1_3: bool,
    /// The allowed TLS 1.2 cipher suites, by their standard names. An empty list allows all TLS 1.2 suites. The list
    /// does not affect TLS 1.3, whose suites are always allowed, as in Go's TLS library.
    pub suites: Vec<String>,
}

impl TlsVersionsAndCipherSuites {
    /// Returns true if `provider` supports at least one of the configured cipher suites. Also returns true if no cipher
    /// suites are configured.
    pub(super) fn is_supported_by(&self, provider: &CryptoProvider) -> bool {
        let known = |suite: &SupportedCipherSuite| self.lists_suite(suite);
        self.suites.is_empty() || provider.cipher_suites.iter().any(known)
    }

    /// Returns the configured cipher suites that are unknown or not supported.
    #[doc(hidden)]
    pub fn unsupported_suites(&self) -> Vec<&str> {
        let supported = provider().cipher_suites;
        let names = self.suites.iter().map(String::as_str);
        names
            .filter(|name| !supported.iter().any(|suite| is_named(suite, name)))
            .collect()
    }

    /// Returns a copy of `provider` with only the allowed cipher suites.
    pub(super) fn restrict(&self, provider: &CryptoProvider) -> Arc<CryptoProvider> {
        let mut restricted = provider.clone();
        if !self.suites.is_empty() {
            let is_allowed =
                |suite: &SupportedCipherSuite| suite.tls13().is_some() || self.lists_suite(suite);
            restricted.cipher_suites.retain(is_allowed);
        }
        Arc::new(restricted)
    }

    pub(super) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let versions = [(self.without_1_2, &TLS12), (self.without_1_3, &TLS13)];
        let allowed = versions.into_iter().filter(|(without, _)| !without);
        allowed.map(|(_, version)| version).collect()
    }

    fn lists_suite(&self, suite: &SupportedCipherSuite) -> bool {
        self.suites.iter().any(|name| is_named(suite, name))
    }
}

fn is_named(suite: &SupportedCipherSuite, wanted: &str) -> bool {
    // Only rustls prefixes the names of TLS 1.3 suites with `TLS13_`.
    let name = suite.suite().as_str().unwrap_or_default();
    let name = name.replace("TLS13_", "TLS_");
    // Go also accepts names without the hash suffix.
    wanted == name || format!("{wanted}_SHA256") == name
}
