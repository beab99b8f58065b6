//! Timeouts and flow control of peer connections. The election timeout expresses how slow the operator expects the
//! network to be, so every timeout scales with it. Transfers have no time limit and continue for as long as bytes
//! arrive.

use crate::config::Config;
use crate::platform::{Channel, ChannelOptions, ClientTls, Keepalive, ServeOptions};
use std::time::Duration;

/// Keepalive settings for both ends of a connection between peers. They are scaled up if the election timeout is longer
/// than one second.
///
/// A network partition causes no error on a connection, so only keepalive pings reveal it. Without pings, the member
/// would keep the stalled connection, which needs seven seconds to recover after the partition ends.
pub const PEER_KEEPALIVE: Keepalive = Keepalive {
    interval: Duration::from_millis(500),
    timeout: Duration::from_secs(1),
};

/// Lower bound for two timeouts of peer connections: the timeout for connecting, and the timeout for the first response
/// on a new connection.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// Size of the HTTP/2 flow-control window for one call between peers, in bytes. It allows a throughput of 160 MB/s when
/// the round-trip time is 100 ms.
const WINDOW_BYTES: u32 = 16 << 20;

/// Smallest value that [`PeerTimeouts::election_ticks`] can have. A shorter election timeout is raised to this number
/// of raft ticks.
const ELECTION_TICKS_MIN: u32 = 10;

/// Timeouts of peer connections, derived from the election timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerTimeouts {
    /// Time limit for the TCP and TLS handshakes together.
    connect: Duration,
    /// Total time limit for connecting to a peer and receiving the first response on the new connection.
    pub(in crate::node) first_response: Duration,
    /// The raft election timeout in ticks. If the configured timeout is shorter than ten ticks, this value is ten.
    pub(in crate::node) election_ticks: u32,
    keepalive: Keepalive,
}

impl PeerTimeouts {
    pub(crate) fn new(config: &Config) -> PeerTimeouts {
        let (election, ticks) = (config.election, config.election_ticks());
        PeerTimeouts {
            connect: TIMEOUT_MIN.max(2 * election),
            first_response: TIMEOUT_MIN.max(3 * election),
            election_ticks: ELECTION_TICKS_MIN.max(ticks),
            keepalive: Keepalive {
                interval: PEER_KEEPALIVE.interval.max(election / 2),
                timeout: PEER_KEEPALIVE.timeout.max(election),
            },
        }
    }

    /// Returns the interval between keepalive frames. The receiver of a raft message stream sends these empty frames
    /// back to show that the connection is alive. The interval is shorter than the HTTP/2 ping interval, so the other
    /// side gets a frame before it would send a ping.
    pub(in crate::node) fn keepalive_frame_interval(self) -> Duration {
        self.keepalive.interval * 9 / 10
    }

    /// Returns a gRPC channel to the peer that can be reached at `addresses`. The list of addresses must not be empty.
    pub(in crate::node) fn channel(
        self,
        addresses: Vec<String>,
        tls: Option<ClientTls>,
    ) -> Channel {
        let options = ChannelOptions {
            connect_timeout: self.connect,
            keepalive: Some(self.keepalive),
        };
        Channel::with_keepalive_mode(addresses, options, true, tls)
    }

    /// Returns the server options for a listener that accepts connections from peers. The returned options contain no
    /// TLS configuration.
    pub(crate) fn serve_options(self) -> ServeOptions {
        let default = ServeOptions::default();
        ServeOptions {
            keepalive: Some(self.keepalive),
            counts_progress: true,
            handshake_timeout: default.handshake_timeout.max(self.connect),
            window_bytes: WINDOW_BYTES,
            ..default
        }
    }
}
