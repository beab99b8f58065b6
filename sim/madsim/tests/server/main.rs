//! Tests of complete members in a simulation, driven through their gRPC services. They reproduce races that would occur
//! only rarely in real time.

#![expect(
    clippy::unwrap_used,
    reason = "a test should fail when one of its steps fails"
)]

extern crate simulated_tokio as tokio;

mod health;
mod http;
mod leases;
mod limits;
mod logins;
mod observer;
mod password_changes;
mod queues;
mod range_stream;
#[path = "../../../../src/platform/tests/simulate.rs"]
mod simulate;
mod start_and_stop;
mod test_cluster;
mod token_expiry;
mod tokens;
mod watches;

use gatehouse_madsim::syscall_shim;
