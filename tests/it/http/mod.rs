//! Tests of the HTTP endpoints that clients use without gRPC.

pub(crate) mod ask;
mod gateway;
mod health;
mod hostile;
mod metrics;
mod sockets;
mod streams;

pub(crate) use ask::ask;
