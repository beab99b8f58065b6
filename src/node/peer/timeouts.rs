//! Timeouts and flow control of connections between members. The election timeout is the operator's statement of how slow the
//! network is, so every timeout grows with it. Transfers have no time limit: they go on for as long as bytes arrive.

use crate::config::Config;
use crate::planted::{Bug, planted};
use crate::platform::{Channel, ChannelOptions, ClientTls, Keepalive, ServeOptions};
use std::time::Duration;

/// Pings on connections between members, from both ends, for election timeouts of up to a second; longer ones stretch both times.
/// A partition is silent, and without pings a connection needs seven seconds to recover from it.
pub const PEER_KEEPALIVE: Keepalive = Keepalive {
    interval: Duration::from_millis(500),
    timeout: Duration::from_secs(1),
};

/// Lower limit of the timeouts for connecting and for a first response.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// HTTP/2 window of one call, bytes: enough for 160 MB/s at a round trip of 100 ms.
const WINDOW_BYTES: u32 = 16 << 20;

/// Lower limit of [`PeerTimeouts::election_ticks`].
const ELECTION_TICKS_MIN: u32 = 10;

/// Timeouts between members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerTimeouts {
    /// Time limit for the TCP and TLS handshakes together.
    connect: Duration,
    /// Time limit for connecting and the first response on the new connection.
    pub(in crate::node) first_response: Duration,
    /// The election timeout in ticks, and at least ten.
    pub(in crate::node) election_ticks: u32,
    /// Whether a connection lives for as long as bytes arrive. Only a planted bug switches it off.
    pub(in crate::node) counts_progress: bool,
    keepalive: Keepalive,
}

impl PeerTimeouts {
    pub(crate) fn new(config: &Config) -> PeerTimeouts {
        let is_fixed = planted(Bug::FixedPeerTimeouts);
        let election = if is_fixed {
            Duration::ZERO
        } else {
            config.election
        };
        let ticks = election.as_nanos() / config.heartbeat.as_nanos().max(1);
        PeerTimeouts {
            connect: TIMEOUT_MIN.max(2 * election),
            first_response: TIMEOUT_MIN.max(3 * election),
            election_ticks: ELECTION_TICKS_MIN.max(u32::try_from(ticks).unwrap_or(u32::MAX)),
            counts_progress: !is_fixed,
            keepalive: Keepalive {
                interval: PEER_KEEPALIVE.interval.max(election / 2),
                timeout: PEER_KEEPALIVE.timeout.max(election),
            },
        }
    }

    /// Interval at which the receiver of a stream signals that it is alive. It is shorter than that of pings, which it replaces.
    pub(in crate::node) fn progress_interval(self) -> Duration {
        self.keepalive.interval * 9 / 10
    }

    /// A channel to the member at `addresses`, of which there is at least one.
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

    /// Options of a peer listener, without TLS.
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
