//! Byte streams and the glue that hyper needs, so that the same HTTP/2 stack runs on real and on simulated sockets.

mod abortable_stream;
mod channel;
mod client_address;
mod connection_limit;
mod deadline;
mod dial;
mod extra_call;
mod first_bytes;
mod idle_timeout;
mod io;
mod keepalive;
mod listener;
mod log_limit;
mod protocol_errors;
mod response_body;
mod router;
mod runtime;
mod serve;
mod sockets;
mod tls;
mod unsent_status;

pub use channel::Channel;
pub(crate) use client_address::{ClientAddress, ConnectionId};
pub(crate) use connection_limit::ConnectionLimit;
pub(crate) use deadline::CallTimeout;
pub use deadline::{grpc_timeout, with_deadline};
pub use dial::ChannelOptions;
pub(crate) use dial::has_failed_after_connecting;
pub(crate) use extra_call::ExtraCall;
pub use extra_call::MAX_CONCURRENT_STREAMS;
pub use io::RedundantFlushSkippingStream;
pub use keepalive::Keepalive;
pub(crate) use listener::bind_unix;
pub use listener::{Listener, bind};
pub(crate) use log_limit::WarningRateLimiter;
pub use protocol_errors::protocol_error_layer;
pub use response_body::ResponseBody;
pub use router::RequestRouter;
pub use runtime::{HyperExecutor, HyperTimer};
pub use serve::{SHUTDOWN_GRACE, ServeOptions, serve, serve_for_now};
pub(crate) use tls::NamelessCertificate;
#[cfg(simulated)]
pub use tls::TlsPemData;
pub use tls::{CertificatePolicy, ClientAddressCheck, TlsSide};
pub use tls::{ClientTls, CommonName, ServerTls, TlsError, TlsFiles, TlsVersionsAndCipherSuites};
pub use unsent_status::{UNSENT, is_unsent};
