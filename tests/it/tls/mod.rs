//! Tests of TLS and certificates.

/// Tests of TLS and of client certificate authentication.
pub(crate) mod certificates;
/// Tests of open connections whose certificate ends, and of broken files.
mod open_connections;

/// Tests that each supported kind of certificate is accepted, and rejected when it is invalid.
mod certificate_kinds;

/// Differential test: Gatehouse and Go must give the same verdict on generated certificate chains.
mod certificate_chains;

/// Tests of the flags that restrict which certificate names and peer addresses a member accepts, and of the warnings
/// that it logs about certificates.
mod certificate_policy;
