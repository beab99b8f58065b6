//! Parses X.509 certificates and revocation lists, and verifies certificate chains by the rules of Go's `crypto/x509`,
//! which etcd uses. It must never accept a chain that Go rejects; `tests/it/tls/certificate_chains/` compares the two.
//!
//! No library has these rules. webpki ignores the validity, usage and CA flag of a trusted certificate, and rejects
//! version 1, pinned certificates, critical policies, and URI and e-mail constraints. Verifiers that follow RFC 5280
//! accept chains that Go rejects, for example because they compare names without regard to case.

mod certificate;
mod crl;
mod der;
mod extensions;
mod name_constraints;
mod names;
mod path;
mod policies;
mod public_key;
mod rejection;

pub(super) use certificate::Certificate;
pub(super) use crl::RevocationList;
pub(super) use extensions::Usage;
pub(super) use path::ChainRules;
pub(super) use public_key::RSA_BITS_MIN;
pub(super) use rejection::Rejection;
