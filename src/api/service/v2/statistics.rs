//! Statistics about this member and its followers, for `/v2/stats`.

use crate::api::service::Api;
use crate::platform::rfc3339;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Statistics about this member, for `/v2/stats/self`.
pub(in crate::api) struct V2LocalMemberStats {
    /// Start time of the member, in RFC 3339 format.
    pub(in crate::api) started: String,
    /// Time at which this member learned of the current leader, in RFC 3339 format.
    pub(in crate::api) leader_since: String,
    /// Time since this member learned of the current leader, formatted as a Go duration.
    pub(in crate::api) leader_uptime: String,
    /// Number of raft append messages received from all peers.
    pub(in crate::api) appends_received: u64,
    /// Number of raft append messages sent to all peers.
    pub(in crate::api) appends_sent: u64,
}

/// Statistics about one follower, for `/v2/stats/leader`.
pub(in crate::api) struct V2FollowerStats {
    /// Statistics of the round-trip time of heartbeats to the follower. Each pair holds the name that etcd uses for a
    /// statistic, such as `average`, and its value in milliseconds.
    pub(in crate::api) latency: [(&'static str, f64); 5],
    /// Number of heartbeats that the follower has answered.
    pub(in crate::api) answered: u64,
    /// Number of raft messages for the follower that were dropped.
    pub(in crate::api) lost: u64,
}

impl Api {
    pub(in crate::api) fn v2_self_stats(&self) -> V2LocalMemberStats {
        let metrics = self.node.metrics();
        let since = metrics.leader_since.load(Ordering::Relaxed);
        let time = self.clock.unix_nanos().saturating_sub(since);
        let time = Duration::from_nanos(u64::try_from(time).unwrap_or_default());
        let peers = metrics.peers.all();
        let peers = || peers.iter().map(|(_, peer)| peer);
        V2LocalMemberStats {
            started: rfc3339(self.started),
            leader_since: rfc3339(since),
            leader_uptime: format_go_duration(time),
            appends_received: peers().map(|peer| peer.appends_received.get()).sum(),
            appends_sent: peers().map(|peer| peer.appends_sent.get()).sum(),
        }
    }

    pub(in crate::api) fn v2_follower_stats(&self) -> Vec<(u64, V2FollowerStats)> {
        let peers = self.node.metrics().peers.all().into_iter();
        let stats = peers.map(|(id, peer)| {
            let stats = V2FollowerStats {
                latency: peer.latency.named_values(),
                answered: peer.latency.count(),
                lost: peer.lost.get(),
            };
            (id, stats)
        });
        stats.collect()
    }
}

/// Formats a duration in Go's syntax, such as `1h2m3.5s`.
fn format_go_duration(time: Duration) -> String {
    let (seconds, nanos) = (time.as_secs(), time.subsec_nanos());
    let fraction = format!(".{nanos:09}");
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
    let seconds = seconds % 60;
    match (hours, minutes) {
        (0, 0) => format!("{seconds}{fraction}s"),
        (0, _) => format!("{minutes}m{seconds}{fraction}s"),
        _ => format!("{hours}h{minutes}m{seconds}{fraction}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_in_go_syntax() {
        for (millis, text) in [
            (0, "0s"),
            (1_500, "1.5s"),
            (60_000, "1m0s"),
            (3_723_004, "1h2m3.004s"),
        ] {
            assert_eq!(format_go_duration(Duration::from_millis(millis)), text);
        }
    }
}
