//! Tests of gRPC and HTTP, of malformed requests, and of the limits on one client.

/// Tests of the HTTP endpoints: JSON gateway, WebSockets, health checks and metrics.
pub(crate) mod http;

/// Tests of unusual and malformed HTTP/2 requests.
mod http2;

/// Tests of the gRPC status codes and messages for bad tokens, bad passwords and malformed requests.
mod protocol;

/// Fuzz tests that send malformed gRPC messages and tokens.
mod hostile;

/// Tests of the limits on one client.
mod client_limits;

/// Tests of the memory for responses, and of the cost of a log entry.
mod response_budget;
