//! Corrects the lease deadlines that may be too late, using the deadlines of the other members.
//!
//! A member that restarts or catches up does not know when a lease was renewed, and assumes the latest possible time.
//! The earliest deadline for the same renewal is therefore the most accurate one.

use super::peer::timeouts::PeerTimeouts;
use super::{Node, timeout_at};
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::pb::gatehousepb::{DigestRequest, DigestResponse};
use crate::platform::addresses_in;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Longest time between two attempts while some peer does not answer.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);

/// Size of a peer's answer. It has room for more leases than the default quota.
const REPORT_BYTES_MAX: usize = 1 << 30;

impl Node {
    /// Corrects the deadlines whenever some may be too late, so that they are right before a peer restarts too. The future
    /// never ends.
    pub(crate) async fn correct_lease_deadlines(self) {
        let (deadlines, config) = (&self.shared().lease_clock, self.config());
        loop {
            deadlines.wait_for_late().await;
            let mut time = config.election / 2;
            let is_needed = || !deadlines.late().0.is_empty();
            while is_needed() && self.view().state.members().count() > 1 {
                let deadline = Instant::now() + config.request_timeout();
                if self.barrier(deadline).await.is_ok() {
                    let time = time.min(config.request_timeout());
                    self.ask_for_deadlines(time, is_needed).await;
                }
                if is_needed() {
                    sleep(time).await;
                    time = time.saturating_mul(2).min(RETRY_DELAY_MAX);
                }
            }
        }
    }

    /// Returns the granted TTL of lease `id` in seconds, and its remaining time. If this member's deadline may be too
    /// late, it first asks the peers for up to half an election timeout.
    pub(crate) async fn corrected_lease_times(&self, id: i64) -> Option<(i64, Duration)> {
        let is_late = || self.shared().lease_clock.is_late(id);
        if is_late() {
            let time = self.config().election / 2;
            Box::pin(self.ask_for_deadlines(time, is_late)).await;
        }
        self.lease_times(id)
    }

    /// Corrects all late deadlines by the answers that arrive within `time`, if that `is_needed` when its turn comes. A
    /// deadline stays late if no peer has an accurate one and some peer does not answer. A peer without a connection is
    /// not asked, because every call would wait for it as long as it is down.
    async fn ask_for_deadlines(&self, time: Duration, is_needed: impl Fn() -> bool) {
        let (shared, end) = (self.shared(), Instant::now() + time);
        let turn = timeout_at(end, shared.lease_clock.correction.acquire()).await;
        if turn.is_none() || !is_needed() {
            return;
        }
        let (late, index) = shared.lease_clock.late();
        let (view, leader) = (self.view(), self.status().leader);
        let index = index.max(view.applied_index());
        let term = view.state.meta().applied_term;
        let peers: Vec<_> = (view.state.members())
            .filter(|(peer, member)| *peer != self.member_id() && !member.name.is_empty())
            .map(|(peer, member)| (peer, addresses_in(&member.peer_urls)))
            .filter(|(_, addresses)| !addresses.is_empty())
            .collect();
        drop(view);
        let mut unanswered = peers.len();
        let is_connected =
            |peer| (shared.metrics.peers.get(peer)).is_some_and(|it| it.is_connected());
        let mut calls: FuturesUnordered<_> = (peers.into_iter())
            .filter(|(peer, _)| *peer == leader || is_connected(*peer))
            .map(|(peer, addresses)| async move { (peer, self.ask_peer(addresses, index).await) })
            .collect();
        let mut confirmed = BTreeSet::new();
        while let Some(Some((peer, result))) = timeout_at(end, calls.next()).await {
            let Ok(report) = result else { continue };
            unanswered -= 1;
            let Some(accurate) = shared.lease_clock.adopt(index, term, &report) else {
                return;
            };
            let accurate = BTreeSet::from_iter(accurate);
            // A follower may have learnt of a commit late, but the leader has not.
            let is_final = peer == leader && late.is_subset(&accurate);
            confirmed.extend(accurate);
            if is_final {
                break;
            }
        }
        let confirmed = if unanswered == 0 { &late } else { &confirmed };
        shared.lease_clock.confirm(confirmed, index);
    }

    /// Returns the deadlines of the peer at `addresses`, once it has applied `index`.
    async fn ask_peer(
        &self,
        addresses: Vec<String>,
        index: u64,
    ) -> Result<DigestResponse, tonic::Status> {
        let (shared, config) = (self.shared(), self.config());
        let mut request = tonic::Request::new(DigestRequest {
            cluster_id: config.cluster_id,
            index,
            wants_leases: true,
        });
        shared.histories.attach(request.metadata_mut());
        let channel = PeerTimeouts::new(config).channel(addresses, shared.peer_tls.clone());
        let mut peer = PeerClient::new(channel).max_decoding_message_size(REPORT_BYTES_MAX);
        Ok(peer.digest(request).await?.into_inner())
    }
}
