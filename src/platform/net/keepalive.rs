//! Keepalive settings, which decide when a silent connection counts as broken.

use std::time::Duration;

/// Settings for HTTP/2 keepalive pings, which either side of a connection may send.
///
/// A network partition produces no error. Without pings, a call waits for its response at least as long as the
/// partition lasts. With pings, it fails after `interval + timeout` at the latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    /// Idle time after which a ping is sent.
    pub interval: Duration,
    /// Time to wait for a ping acknowledgement before closing the connection.
    pub timeout: Duration,
}
