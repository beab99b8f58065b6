//! Starts members and etcd, and calls them. The benchmarks include some of these files by their path.

/// Harness that starts, kills and restarts members.
pub(crate) mod harness;

/// Wrapper around Debian's `etcdctl`.
pub(crate) mod etcdctl;

/// Wrapper that runs Debian's `etcd` as a child process.
#[expect(dead_code, reason = "the benchmarks use the rest of this module")]
pub(crate) mod etcd;

/// Seeded random number generator.
pub(crate) mod rng;

/// Raw gRPC client for requests that `etcdctl` cannot send.
pub(crate) mod client;

/// Helper that creates a CA and certificates for a test, using `openssl`.
pub(crate) mod pki;
