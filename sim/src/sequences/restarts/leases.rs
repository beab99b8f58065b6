//! The age of a lease across restarts and partitions.

use super::{CHECKPOINT_INTERVAL, LEASE, LEASE_TTL, RestartSequence};
use crate::sequences::checked::Checked;
use crate::sequences::client::call;
use crate::sequences::cluster::set_latency;
use crate::support::session::Session;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::gatehousepb::{DigestRequest, peer_client::PeerClient};
use gatehouse_plans::rng::Rng;
use madsim::net::NetSim;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

impl RestartSequence<'_> {
    /// Returns the time that has passed of the lease's TTL, according to the cluster.
    pub(super) async fn lease_age(session: &Session) -> Checked<Duration> {
        let request = pb::LeaseTimeToLiveRequest {
            id: LEASE,
            keys: false,
        };
        let left = call!(
            session,
            lease_client::LeaseClient,
            lease_time_to_live,
            request
        )
        .await?
        .ttl;
        Ok(Duration::from_secs(LEASE_TTL.abs_diff(left)))
    }

    /// Returns the lease's age by the deadline that a member reports to its peers.
    async fn uncorrected_lease_age(&mut self, at: usize) -> Checked<Duration> {
        let member = self.member(at);
        let request = DigestRequest {
            cluster_id: member.config.cluster_id,
            index: 0,
            wants_leases: true,
        };
        let response = PeerClient::new(member.connect_as_peer())
            .digest(request)
            .await;
        let leases = response
            .map_err(|status| status.to_string())?
            .into_inner()
            .leases;
        let deadline = (leases.iter().find(|lease| lease.id == LEASE))
            .ok_or("the member reports no deadline to its peers")?;
        let ttl = Duration::from_secs(LEASE_TTL.unsigned_abs());
        Ok(ttl.abs_diff(Duration::from_nanos(deadline.remaining_nanos)))
    }

    /// Renews the lease while a member is down or cut off, and lets the member return only after the next checkpoint.
    pub(super) async fn miss_renewal(&mut self, at: usize, stops: bool) -> Checked {
        let absence = if stops { "down" } else { "cut off" };
        self.cluster.step(format_args!(
            "renew the lease while n{} is {absence}",
            at + 1
        ));
        if stops {
            self.member(at).stop().await?;
        } else {
            NetSim::current().clog_node(self.member(at).machine.node());
        }
        self.lease_started = Instant::now();
        self.log_in(at + 1).await?.renew(LEASE).await?;
        sleep(CHECKPOINT_INTERVAL + 2 * self.election).await;
        if stops {
            self.start([at]).await?;
        } else {
            NetSim::current().unclog_node(self.member(at).machine.node());
            sleep(2 * self.election).await;
        }
        let session = self.log_in(at).await?;
        session.read_all(false).await?;
        // A client's call would make the member correct its deadline by those of its peers.
        let own_age = self.uncorrected_lease_age(at).await?;
        match own_age.min(Self::lease_age(&session).await?) {
            age if age + self.election < CHECKPOINT_INTERVAL => {
                Err(format!("the lease is only {} s old there", age.as_secs()))
            }
            _ => Ok(()),
        }
    }

    /// No member then has a peer that knows the deadline, and only their logs have the checkpoint.
    pub(super) async fn crash_all_after_checkpoint(&mut self, at: usize) -> Checked {
        self.cluster
            .step("cut the power of all members after a checkpoint of the lease");
        self.lease_started = Instant::now();
        self.log_in(at).await?.renew(LEASE).await?;
        sleep(CHECKPOINT_INTERVAL + 2 * self.election).await;
        (0..3).for_each(|at| self.member(at).crash());
        self.start(0..3).await?;
        match Self::lease_age(&self.log_in(at).await?).await? {
            age if age + self.election < CHECKPOINT_INTERVAL => {
                Err(format!("the lease is only {} s old", age.as_secs()))
            }
            _ => Ok(()),
        }
    }

    /// Renews the lease, and does so again over a slow network when its checkpoint is about to be written.
    pub(super) async fn renew_near_checkpoint(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster
            .step("renew the lease just before its checkpoint");
        self.log_in(at).await?.renew(LEASE).await?;
        let checkpoint = Instant::now() + CHECKPOINT_INTERVAL;
        sleep_until(checkpoint - Duration::from_millis(rng.between(1_000, 4_000))).await;
        let session = self.log_in(at).await?;
        set_latency(Some(Duration::from_secs(1)));
        self.lease_started = Instant::now();
        session.renew(LEASE).await?;
        set_latency(None);
        sleep(self.election / 4).await;
        Ok(())
    }
}
