//! Corruption checks, as described under "Data Corruption" in etcd's documentation: members compare their states at one
//! applied index. The leader checks periodically and raises the CORRUPT alarm for members that differ from the quorum.
//! A starting member can also check before it serves clients, and stops if it differs.
//!
//! The check compares state hashes (digests) that each member computes anyway while it applies entries. It therefore
//! costs one small RPC per member and reads no data. Damage on the disk does not change a digest, so each member also
//! reads a part of its stored values.

mod stored_values;

use super::event::EventLoopInput;
use super::{Node, NodeError, ReadView};
use crate::config::CorruptionCheckConfig;
use crate::node::peer::timeouts::PeerTimeouts;
use crate::pb::gatehousepb::DigestRequest;
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::platform::{ClientTls, WatchChannelSender, addresses_in};
use crate::state::{Alarm, MemberRecord, MemberRole};
use crate::tuning;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use std::collections::{BTreeMap, BTreeSet};
use stored_values::StoredValueScan;
use tokio::time::{Instant, sleep};

/// Background task that detects corruption by comparing a hash of this member's state with the hashes of its peers.
#[derive(Clone)]
pub struct CorruptionChecker {
    node: Node,
    peer_tls: Option<ClientTls>,
}

/// The responses that one corruption check has collected. Each response is a hash (digest) of one member's state. All
/// hashes were computed at the same applied index.
struct CorruptionCheckResponses {
    index: u64,
    /// State hash (digest) of each member that responded, keyed by member id. The map includes the hash of the local
    /// member.
    digests: BTreeMap<u64, u64>,
    /// Ids of the voters that count towards a quorum.
    voters: BTreeSet<u64>,
}

impl CorruptionChecker {
    pub(super) fn new(node: Node, peer_tls: Option<ClientTls>) -> CorruptionChecker {
        CorruptionChecker { node, peer_tls }
    }

    /// Runs the configured corruption checks for as long as the member runs.
    ///
    /// If the check at startup is enabled, it runs first. When that check passes, `verified` is set to true. If it
    /// fails, `verified` is not changed and the member stops.
    pub async fn run(self, verified: WatchChannelSender<bool>) {
        let CorruptionCheckConfig { at_start, every } = self.node.config().comparisons;
        let mut values = StoredValueScan::default();
        if at_start {
            if !values.advance(&self.node, usize::MAX).await || !self.run_startup_check().await {
                return;
            }
            verified.set(true);
        }
        let mut was_inconclusive = false;
        while !every.is_zero() {
            sleep(every).await;
            was_inconclusive =
                self.node.check_leads().is_ok() && self.run_periodic_check(was_inconclusive).await;
            values
                .advance(&self.node, tuning::corruption_check_batches())
                .await;
        }
    }

    /// Runs one periodic corruption check, and raises the CORRUPT alarm for each member whose state differs from the
    /// quorum's.
    ///
    /// A check is inconclusive if the states differ, but too few members responded to show which state is correct. The
    /// method then acts on `was_inconclusive`, its own result from the previous check:
    /// - If false, it raises no alarm and returns true.
    /// - If true, it raises the alarm for every member that responded.
    async fn run_periodic_check(&self, was_inconclusive: bool) -> bool {
        let view = self.node.view();
        let Some(reports) = self.collect_digests(&view, |_| false).await else {
            return false;
        };
        if reports.is_inconclusive() && !was_inconclusive {
            tracing::warn!(
                index = reports.index,
                "corruption check is inconclusive: members reported different data, and too few members responded \
                 to tell which data is correct"
            );
            return true;
        }
        for id in reports.suspects() {
            let alarm = Alarm::Corrupt;
            let member = view.state.member(id);
            if member.is_none_or(|member| member.alarms.contains(&alarm)) {
                continue;
            }
            tracing::error!(
                member = format!("{id:016x}"),
                index = reports.index,
                "raising the CORRUPT alarm for a member whose data differs from the data of other members"
            );
            let deadline = Instant::now() + self.node.config().request_timeout();
            if let Err(reason) = self.node.raise_alarm(id, alarm, deadline).await {
                tracing::warn!(%reason, "failed to raise the CORRUPT alarm; will retry at the next corruption check");
            }
        }
        false
    }

    /// Runs the corruption check at startup, and repeats it until the result is conclusive:
    /// - If a quorum reports the same state as this member, returns true.
    /// - If too many voters report a different state for such a quorum to exist, stops the member and returns false.
    async fn run_startup_check(&self) -> bool {
        let own = self.node.member_id();
        let has_quorum = |reports: &CorruptionCheckResponses| {
            reports.status_of(own) == CorruptionCheckResult::Consistent
        };
        loop {
            let deadline = Instant::now() + self.node.config().request_timeout();
            // Catch up first, because peers that are far ahead may no longer have the digest at this member's index.
            match self.node.barrier(deadline).await {
                Ok(view) => {
                    let Some(reports) = self.collect_digests(&view, has_quorum).await else {
                        continue;
                    };
                    match reports.status_of(own) {
                        CorruptionCheckResult::Consistent => return true,
                        CorruptionCheckResult::Unknown => {
                            tracing::warn!(
                                answered = reports.digests.len(),
                                voters = reports.voters.len(),
                                "not ready: waiting for a quorum to respond to the initial corruption check"
                            );
                        }
                        CorruptionCheckResult::Diverged(others) => {
                            let index = reports.index;
                            // If the event queue is full, the next iteration sends the event again. Once the event has
                            // stopped the member, the next call of `barrier` fails.
                            let _ = self.node.submit(EventLoopInput::Diverged { index, others });
                        }
                    }
                }
                Err(NodeError::Stopped) => return false,
                Err(reason) => {
                    tracing::warn!(%reason, "not ready: waiting for a majority of the members");
                }
            }
            sleep(self.node.config().heartbeat).await;
        }
    }

    /// Asks the other members for the hash of their state at the applied index of `view`. Members that were added to
    /// the cluster but have never started are skipped.
    ///
    /// Each member has three election timeouts to accept the connection and to apply its log up to that index. The wait
    /// ends early once `is_enough` accepts the responses. Returns `None` if the local member no longer has its own hash
    /// for that index.
    async fn collect_digests(
        &self,
        view: &ReadView,
        is_enough: impl Fn(&CorruptionCheckResponses) -> bool,
    ) -> Option<CorruptionCheckResponses> {
        let (own, index) = (self.node.member_id(), view.applied_index());
        let started = |(_, member): &(u64, &MemberRecord)| !member.name.is_empty();
        let others = view.state.members().filter(started);
        let others: Vec<(u64, &MemberRecord)> = others.filter(|(id, _)| *id != own).collect();
        let own_record = view.state.member(own).map(|member| (own, member));
        let voters = others.iter().chain(&own_record);
        let voters = voters.filter(|(_, member)| member.role == MemberRole::Voter);
        let voters = voters.map(|(id, _)| *id).collect();
        let mut requests: FuturesUnordered<_> = others
            .into_iter()
            .map(|(id, member)| (id, addresses_in(&member.peer_urls)))
            .filter(|(_, addresses)| !addresses.is_empty())
            .map(|(id, addresses)| async move { (id, self.request_digest(addresses, index).await) })
            .collect();
        let mut reports = CorruptionCheckResponses {
            index,
            digests: BTreeMap::from([(own, self.node.digest_at(index)?)]),
            voters,
        };
        while !is_enough(&reports)
            && let Some((id, digest)) = requests.next().await
        {
            reports.digests.extend(digest.map(|digest| (id, digest)));
        }
        Some(reports)
    }

    /// Asks the peer at `addresses` for the hash that its state had at log index `index`. Returns `None` if the request
    /// fails, or if the peer no longer has that hash.
    async fn request_digest(&self, addresses: Vec<String>, index: u64) -> Option<u64> {
        let config = self.node.config();
        let mut request = tonic::Request::new(DigestRequest {
            wants_leases: false,
            cluster_id: config.cluster_id,
            index,
        });
        let timeouts = PeerTimeouts::new(config);
        request.set_timeout(timeouts.first_response);
        self.node.shared().histories.attach(request.metadata_mut());
        let mut client = PeerClient::new(timeouts.channel(addresses, self.peer_tls.clone()));
        let answer = client.digest(request).await.ok()?.into_inner();
        answer.known.then_some(answer.digest)
    }
}

#[derive(Debug, PartialEq, Eq)]
enum CorruptionCheckResult {
    /// The checked member has the same state as a quorum of the voters.
    Consistent,
    /// The result is unknown, because too few voters responded to show whether the member's state is corrupt.
    Unknown,
    /// The checked member has diverged from the cluster. So many voters reported a different state that no quorum can
    /// agree with the member. The field holds the ids of those voters.
    Diverged(Vec<u64>),
}

impl CorruptionCheckResponses {
    fn is_majority(&self, voters: usize) -> bool {
        voters > self.voters.len() / 2
    }

    /// Returns the number of voters that reported `digest` as the hash of their state.
    fn votes(&self, digest: u64) -> usize {
        let reported = self.digests.iter();
        reported
            .filter(|(id, reported)| **reported == digest && self.voters.contains(id))
            .count()
    }

    /// Returns the state hash (digest) that a quorum of the voters reported, or `None` if no hash has a quorum.
    fn quorum_digest(&self) -> Option<u64> {
        let mut all = self.digests.values().copied();
        all.find(|digest| self.is_majority(self.votes(*digest)))
    }

    fn differ(&self) -> bool {
        let all = self.digests.values();
        all.collect::<BTreeSet<_>>().len() > 1
    }

    /// Whether the corruption check is inconclusive. That is the case if all of the following hold:
    ///
    /// - The members reported different state hashes.
    /// - No single hash was reported by a quorum.
    /// - Some voters have not responded.
    fn is_inconclusive(&self) -> bool {
        let mut voters = self.voters.iter();
        let is_silent = voters.any(|id| !self.digests.contains_key(id));
        self.differ() && self.quorum_digest().is_none() && is_silent
    }

    /// Returns the ids of the members that may be corrupt, judging by the state hashes that the members reported:
    /// - If all hashes are equal, the result is empty.
    /// - If a quorum agrees on one hash, the result lists the members with a different hash.
    /// - Otherwise, the result lists every member that responded.
    fn suspects(&self) -> Vec<u64> {
        let (differ, quorum_digest) = (self.differ(), self.quorum_digest());
        let is_suspect = |digest: u64| {
            differ && quorum_digest.is_none_or(|quorum_digest| quorum_digest != digest)
        };
        let reported = self.digests.iter();
        reported
            .filter(|(_, digest)| is_suspect(**digest))
            .map(|(id, _)| *id)
            .collect()
    }

    fn status_of(&self, own: u64) -> CorruptionCheckResult {
        let digest = self.digests[&own];
        if self.is_majority(self.votes(digest)) {
            return CorruptionCheckResult::Consistent;
        }
        let others = self.digests.iter();
        let others =
            others.filter(|(id, reported)| **reported != digest && self.voters.contains(id));
        let others: Vec<u64> = others.map(|(id, _)| *id).collect();
        if self.is_majority(self.voters.len() - others.len()) {
            CorruptionCheckResult::Unknown
        } else {
            CorruptionCheckResult::Diverged(others)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds the responses of a corruption check for a test. `digests[0]` is the state hash that member 1 reports,
    /// `digests[1]` is the hash of member 2, and so on. A hash of 0 means that the member did not respond. The members
    /// with the ids 1 to `voters` are voters.
    fn digest_reports(voters: u64, digests: &[u64]) -> CorruptionCheckResponses {
        let digests = (1..).zip(digests.iter().copied());
        CorruptionCheckResponses {
            index: 9,
            digests: digests.filter(|(_, digest)| *digest > 0).collect(),
            voters: (1..=voters).collect(),
        }
    }

    #[test]
    fn member_is_suspected_of_corruption_when_a_quorum_has_a_different_state_hash() {
        for (voters, digests, suspects, is_inconclusive) in [
            (1, &[7][..], &[][..], false),
            (3, &[7, 7, 7], &[], false),
            (3, &[7, 0, 0], &[], false),
            (3, &[7, 7, 8], &[3], false),
            // The member that runs the check can be a suspect too.
            (3, &[8, 7, 7], &[1], false),
            // Without a quorum, every member that responded is a suspect.
            (3, &[7, 8, 0], &[1, 2], true),
            (3, &[7, 8, 9], &[1, 2, 3], false),
            (2, &[7, 8], &[1, 2], false),
            // A learner is checked but does not count towards the quorum.
            (1, &[7, 8], &[2], false),
        ] {
            let reports = digest_reports(voters, digests);
            assert_eq!(reports.suspects(), suspects, "{digests:?}");
            assert_eq!(reports.is_inconclusive(), is_inconclusive, "{digests:?}");
        }
    }

    #[test]
    fn startup_corruption_check_passes_only_if_a_quorum_has_the_same_state() {
        for (voters, digests, status) in [
            (1, &[7][..], CorruptionCheckResult::Consistent),
            (3, &[7, 7, 0], CorruptionCheckResult::Consistent),
            (3, &[7, 7, 8], CorruptionCheckResult::Consistent),
            (3, &[7, 0, 0], CorruptionCheckResult::Unknown),
            (3, &[7, 8, 0], CorruptionCheckResult::Unknown),
            (3, &[7, 8, 8], CorruptionCheckResult::Diverged(vec![2, 3])),
            (3, &[7, 8, 9], CorruptionCheckResult::Diverged(vec![2, 3])),
            (2, &[7, 8], CorruptionCheckResult::Diverged(vec![2])),
        ] {
            assert_eq!(
                digest_reports(voters, digests).status_of(1),
                status,
                "{digests:?}"
            );
        }
    }
}
