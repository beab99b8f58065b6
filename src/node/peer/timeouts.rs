//! Timeouts and flow control of peer connections. The election timeout expresses how slow the operator expects the
//! network to be, so every timeout scales with it. Transfers have no time limit and continue for as long as bytes
//! arrive.

use crate::config::Config;
use crate::planted::{Bug, planted};
use crate::platform::{Channel, ChannelOptions, ClientTls, Keepalive, ServeOptions};
use std::time::Duration;

/// Keepalive settings for both ends of a peer connection. They apply to election timeouts of up to one second, and are
/// scaled up for longer ones. Pings are needed because a network partition causes no error: without them, a connection
/// takes seven seconds to recover from one.
pub const PEER_KEEPALIVE: Keepalive = Keepalive {
    interval: Duration::from_millis(500),
    timeout: Duration::from_secs(1),
};

/// Lower bound of two peer timeouts: the one for connecting and the one for the first response on a new connection.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// HTTP/2 flow-control window of one call, in bytes: enough for 160 MB/s at a round trip of 100 ms.
const WINDOW_BYTES: u32 = 16 << 20;

/// Lower limit of [`PeerTimeouts::election_ticks`].
const ELECTION_TICKS_MIN: u32 = 10;

/// Timeouts of peer connections, derived from the election timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerTimeouts {
    /// Time limit for the TCP and TLS handshakes together.
    connect: Duration,
    /// Total time limit for connecting to a peer and receiving the first response on the new connection.
    pub(in crate::node) first_response: Duration,
    /// The election timeout in ticks, raised to ten if it is lower.
    pub(in crate::node) election_ticks: u32,
    /// Whether any received byte keeps a connection alive, even if a ping acknowledgement is late. It is false only
    /// under a planted bug.
    pub(in crate::node) counts_progress: bool,
    keepalive: Keepalive,
}

impl PeerTimeouts {
    pub(crate) fn new(config: &Config) -> PeerTimeouts {
        let planted_fixed_timeouts = planted(Bug::FixedPeerTimeouts);
        let election = if planted_fixed_timeouts {
            Duration::ZERO
        } else {
            config.election
        };
        let ticks = election.as_nanos() / config.heartbeat.as_nanos().max(1);
        PeerTimeouts {
            connect: TIMEOUT_MIN.max(2 * election),
            first_response: TIMEOUT_MIN.max(3 * election),
            election_ticks: ELECTION_TICKS_MIN.max(u32::try_from(ticks).unwrap_or(u32::MAX)),
            counts_progress: !planted_fixed_timeouts,
            keepalive: Keepalive {
                interval: PEER_KEEPALIVE.interval.max(election / 2),
                timeout: PEER_KEEPALIVE.timeout.max(election),
            },
        }
    }

    /// Returns the interval at which the receiver of a stream sends empty keepalive frames. It is shorter than the
    /// HTTP/2 ping interval, because these frames take the place of pings.
    pub(in crate::node) fn keepalive_frame_interval(self) -> Duration {
        self.keepalive.interval * 9 / 10
    }

    /// Returns a channel to the member at `addresses`, which must not be empty.
    pub(in crate::node) fn channel(
        self,
        addresses: Vec<String>,
        tls: Option<ClientTls>,
    ) -> Channel {
        let options = ChannelOptions {
            connect_timeout: self.connect,
            keepalive: Some(self.keepalive),
        };
        Channel::with_progress(addresses, options, self.counts_progress, tls)
    }

    /// Returns the options of a peer listener, without TLS.
    pub(crate) fn serve_options(self) -> ServeOptions {
        let default = ServeOptions::default();
        ServeOptions {
            keepalive: Some(self.keepalive),
            counts_progress: self.counts_progress,
            handshake_timeout: default.handshake_timeout.max(self.connect),
            window_bytes: WINDOW_BYTES,
            ..default
        }
    }
}
