//! The dependencies that a server is started with, and the errors that stop a server.

use crate::credential::jwt::Jwt;
use crate::node::MemberError;
use crate::observer::Observer;
use crate::platform::{ClientTls, Clock, Disk, ServerTls};
use std::io;
use std::sync::Arc;

/// External dependencies that a member is started with: its disk, clock, event observer, JWT keys and TLS certificates.
pub struct MemberDependencies {
    /// Disk that holds all of the member's data.
    pub disk: Disk,
    /// Source of wall-clock and monotonic time.
    pub clock: Clock,
    /// Callback object to which the member reports events, such as applied log entries.
    pub observer: Arc<dyn Observer>,
    /// JWT signer and verifier. If set, logins return JWTs instead of simple tokens.
    pub jwt: Option<Jwt>,
    /// TLS configuration for client and peer connections.
    pub tls: MemberTlsConfig,
}

/// TLS configuration of a member. A field is `None` if those connections do not use TLS.
#[derive(Clone, Default)]
pub struct MemberTlsConfig {
    /// TLS configuration of the client listeners.
    pub clients: Option<ServerTls>,
    /// TLS configuration of the peer listeners.
    pub peers: Option<ServerTls>,
    /// TLS configuration for outgoing connections to peers.
    pub to_peers: Option<ClientTls>,
}

/// An error that prevents a server from starting or makes it stop.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// A listener could not be opened.
    #[error("cannot listen: {0}")]
    Listen(#[source] io::Error),
    /// The member stopped with a fatal error.
    #[error(transparent)]
    Member(#[from] MemberError),
    /// The event loop panicked, which is a bug.
    #[error("the event loop panicked: {0}")]
    Panicked(String),
}

/// Callback that reports why a new member has not started yet. It receives a message that names the peers that the
/// member is waiting for, or an empty string when the wait is over.
pub type WaitCallback<'a> = &'a (dyn Fn(&str) + Send + Sync);
