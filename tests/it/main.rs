//! Integration tests that run the server binary on real sockets and drive it as users do.
//!
//! The simulation build has no sockets, so it contains only the `tidy` checks. Run the other tests with `cargo
//! test-real`.

/// Tests that search the source text for violations of the rules in ARCHITECTURE.md.
mod tidy;

#[cfg(not(simulated))]
mod support;
#[cfg(not(simulated))]
use support::{client, etcd, etcdctl, harness, pki, rng};

#[cfg(not(simulated))]
mod auth;
#[cfg(not(simulated))]
mod data;
#[cfg(not(simulated))]
mod differences;
#[cfg(not(simulated))]
mod differential;
#[cfg(not(simulated))]
mod migration;
#[cfg(not(simulated))]
mod program;
#[cfg(not(simulated))]
mod replication;
#[cfg(not(simulated))]
mod storage;
#[cfg(not(simulated))]
mod tls;
#[cfg(not(simulated))]
mod transport;
#[cfg(not(simulated))]
mod v2;
