//! Corrects a lease deadline that may be too late, using the deadlines of the other members.
//!
//! A member that restarts or catches up does not know when a lease was renewed, and assumes the latest possible time.
//! The earliest deadline for the same renewal is therefore the most accurate one.

use super::ReadView;
use super::histories::PeerHistories;
use super::lease::SharedLeaseDeadlines;
use super::lease::report::DeadlineReport;
use super::peer::timeouts::PeerTimeouts;
use super::shared::SharedNodeState;
use crate::config::Config;
use crate::metrics::MemberMetrics;
use crate::pb::gatehousepb::DigestRequest;
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::platform::{ClientTls, addresses_in};
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

/// Maximum number of leases for which a member asks at the same time. Each needs a connection to every peer.
const QUERIES_MAX: usize = 16;

pub(super) struct DeadlineCorrector {
    deadlines: Arc<SharedLeaseDeadlines>,
    peer_tls: Option<ClientTls>,
    metrics: Arc<MemberMetrics>,
    histories: Arc<PeerHistories>,
    queries: Semaphore,
    /// Number of queries that have got an accurate deadline without running into their timeout.
    successes: AtomicU64,
}

impl DeadlineCorrector {
    pub(super) fn new(common: &SharedNodeState) -> DeadlineCorrector {
        DeadlineCorrector {
            deadlines: Arc::clone(&common.lease_clock),
            peer_tls: common.peer_tls.clone(),
            metrics: Arc::clone(&common.metrics),
            histories: Arc::clone(&common.histories),
            queries: Semaphore::new(QUERIES_MAX),
            successes: AtomicU64::new(0),
        }
    }

    /// Corrects the deadline of lease `id` if it may be too late. Gives up after half an election timeout in which no
    /// query has succeeded, and at the request timeout. If no peer has an accurate deadline and some peer does not answer,
    /// the next call asks again. A peer without a connection is not asked, because every call would wait for it as long as
    /// it is down.
    pub(super) async fn correct(&self, id: i64, config: &Config, view: &ReadView, leader: u64) {
        if self.late_deadline(id).is_none() {
            return;
        }
        let mut confirmed = None;
        let correction = async {
            let _permit = self.queries.acquire().await;
            let Some((query, index)) = self.late_deadline(id) else {
                return;
            };
            let peers: Vec<_> = (view.state.members())
                .filter(|(peer, member)| *peer != config.member_id && !member.name.is_empty())
                .map(|(peer, member)| (peer, addresses_in(&member.peer_urls)))
                .filter(|(_, addresses)| !addresses.is_empty())
                .collect();
            let mut unanswered = peers.len();
            let mut calls: FuturesUnordered<_> = (peers.into_iter())
                .filter(|(peer, _)| *peer == leader || self.is_connected(*peer))
                .map(|(peer, addresses)| async move {
                    (peer, self.ask(config, addresses, index, query).await)
                })
                .collect();
            while let Some((peer, result)) = calls.next().await {
                unanswered -= usize::from(result.is_ok());
                let Ok(Some(report)) = result else { continue };
                self.deadlines.adopt(id, index, &report);
                if report.set_late_at.is_none() {
                    confirmed = Some(index);
                    // A follower may have learnt of a commit late, but the leader has not.
                    if peer == leader {
                        return;
                    }
                }
            }
            if unanswered == 0 {
                confirmed = Some(index);
            }
        };
        // The answers that have arrived by the timeout are used.
        let has_ended = self.wait_while_queries_succeed(correction, config).await;
        if let Some(index) = confirmed {
            self.deadlines.confirm(id, index);
            (self.successes).fetch_add(u64::from(has_ended), Ordering::Relaxed);
        }
    }

    /// Runs `query` for as long as other queries succeed, and returns whether it has ended. A query in a burst thus waits
    /// for its turn, but not for peers that do not answer.
    async fn wait_while_queries_succeed(
        &self,
        query: impl Future<Output = ()>,
        config: &Config,
    ) -> bool {
        let (mut query, deadline) = (pin!(query), Instant::now() + config.request_timeout());
        let successes = || self.successes.load(Ordering::Relaxed);
        loop {
            let before = successes();
            let has_ended = timeout(config.election / 2, &mut query).await.is_ok();
            if has_ended || successes() == before || Instant::now() >= deadline {
                return has_ended;
            }
        }
    }

    fn is_connected(&self, peer: u64) -> bool {
        let metrics = self.metrics.peers.get(peer);
        metrics.is_some_and(|peer| peer.is_connected())
    }

    /// If the deadline of lease `id` may be too late, returns it with the applied index at which it was set.
    fn late_deadline(&self, id: i64) -> Option<(DeadlineReport, u64)> {
        let own = self.deadlines.report(id)?;
        Some((own, own.set_late_at?))
    }

    /// Returns the deadline that the peer at `addresses` has for the renewal of `query`, once it has applied `index`.
    async fn ask(
        &self,
        config: &Config,
        addresses: Vec<String>,
        index: u64,
        query: DeadlineReport,
    ) -> Result<Option<DeadlineReport>, tonic::Status> {
        let cluster_id = config.cluster_id;
        let mut request = tonic::Request::new(DigestRequest { cluster_id, index });
        query.attach(request.metadata_mut());
        self.histories.attach(request.metadata_mut());
        let channel = PeerTimeouts::new(config).channel(addresses, self.peer_tls.clone());
        let response = PeerClient::new(channel).digest(request).await?;
        let report = DeadlineReport::read(response.metadata());
        Ok(report.filter(|report| report.renewed_index == query.renewed_index))
    }
}
