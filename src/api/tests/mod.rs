//! Tests of complete members in a simulation, driven through their gRPC services. They reproduce races that would occur
//! only rarely in real time.

#![expect(
    clippy::unwrap_used,
    reason = "a test should fail when one of its steps fails"
)]

mod health;
mod http;
mod leases;
mod logins;
mod observer;
mod password_changes;
mod queues;
mod range_stream;
mod test_cluster;
mod token_expiry;
mod tokens;
mod watches;
