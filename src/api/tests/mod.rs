//! Tests of complete members in a simulation, driven through their gRPC services. They reproduce races that would occur
//! only rarely in real time.

#![expect(clippy::unwrap_used, reason = "a story that cannot go on fails")]

mod health;
mod http;
mod leases;
mod lifetimes;
mod logins;
mod observed;
mod queues;
mod range_stream;
mod tokens;
mod watches;
mod world;
