//! The configuration of a simulated cluster before it starts.

use crate::settings::{client_url, settings};
use gatehouse::config::Config;
use std::net::IpAddr;
use std::time::Duration;

/// Maximum number of members. etcd's documentation also advises against more than 7.
const MEMBERS_MAX: u8 = 7;

/// A builder for a simulated cluster.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(crate) size: u8,
    network: [u8; 3],
    pub(crate) root: Option<String>,
    heartbeat: Duration,
    election: Duration,
}

impl Cluster {
    /// Creates a configuration for a cluster of `members` members, with auth disabled.
    ///
    /// # Panics
    /// Panics unless `members` is from 1 to 7.
    pub fn new(members: u8) -> Cluster {
        assert!(
            (1..=MEMBERS_MAX).contains(&members),
            "a cluster has 1 to {MEMBERS_MAX} members, not {members}"
        );
        Cluster {
            size: members,
            network: [10, 79, 0],
            root: None,
            heartbeat: Duration::from_millis(100),
            election: Duration::from_secs(1),
        }
    }

    /// Enables auth and creates the user `root` with this password. Other users can be added through any etcd client.
    #[must_use]
    pub fn auth(mut self, password: impl Into<String>) -> Cluster {
        self.root = Some(password.into());
        self
    }

    /// Sets the first three octets of the members' IP addresses. The default is `10.79.0`. The last octet of each
    /// address is the member's number. The address that ends in 254 is reserved for the client node that sets up the
    /// cluster.
    #[must_use]
    pub fn network(mut self, network: [u8; 3]) -> Cluster {
        self.network = network;
        self
    }

    /// Sets the heartbeat interval and the election timeout. The defaults are 100 ms and one second.
    ///
    /// # Panics
    /// Panics if `heartbeat` is zero, or `election` is shorter than five heartbeats.
    #[must_use]
    pub fn pace(mut self, heartbeat: Duration, election: Duration) -> Cluster {
        assert!(
            !heartbeat.is_zero() && election >= 5 * heartbeat,
            "the heartbeat must not be zero, and the election timeout must be at least five heartbeats"
        );
        (self.heartbeat, self.election) = (heartbeat, election);
        self
    }

    pub(crate) fn addresses(&self) -> Vec<IpAddr> {
        (1..=self.size).map(|member| self.address(member)).collect()
    }

    pub(crate) fn address(&self, last: u8) -> IpAddr {
        let [a, b, c] = self.network;
        [a, b, c, last].into()
    }

    pub(crate) fn settings(&self, member: (u64, IpAddr)) -> Config {
        Config {
            advertise_client: vec![client_url(member.1)],
            heartbeat: self.heartbeat,
            election: self.election,
            ..settings(member, &self.addresses())
        }
    }
}
