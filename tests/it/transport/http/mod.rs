//! Tests of the HTTP endpoints that clients use without gRPC.

pub(crate) mod client;
mod early_responses;
mod gateway;
mod health;
mod hostile;
mod metrics;
mod streams;
mod websockets;

pub(crate) use client::http_request;
