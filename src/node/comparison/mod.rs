//! Corruption checks, as described under "Data Corruption" in etcd's documentation: members compare their states at one
//! applied index. The leader checks periodically and raises the CORRUPT alarm for members that differ from the quorum.
//! A starting member can also check before it serves clients, and stops if it differs.
//!
//! The check compares digests that apply computes anyway, so it costs one small RPC per member and reads no data.

use super::event::Event;
use super::{Node, NodeError, View};
use crate::config::Comparisons;
use crate::node::peer::timeouts::PeerTimeouts;
use crate::pb::gatehousepb::DigestRequest;
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::platform::{ClientTls, Setter, addresses_in};
use crate::state::{Alarm, MemberRecord, MemberRole};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, sleep};

/// Background task that detects corruption by comparing this member's state digest with those of its peers.
#[derive(Clone)]
pub struct Comparison {
    node: Node,
    to_peers: Option<ClientTls>,
}

/// State digests that the members reported for one applied index.
struct Said {
    index: u64,
    /// Digest of each member that responded, including this one, by id.
    digests: BTreeMap<u64, u64>,
    /// Ids of the voters that count towards a quorum.
    voters: BTreeSet<u64>,
}

impl Comparison {
    pub(super) fn new(node: Node, to_peers: Option<ClientTls>) -> Comparison {
        Comparison { node, to_peers }
    }

    /// Runs the configured corruption checks for as long as the member runs. If the startup check is enabled, `sound`
    /// is set once it passes. If it fails, `sound` stays unset and the member stops.
    pub async fn run(self, sound: Setter<bool>) {
        let Comparisons { at_start, every } = self.node.config().comparisons;
        if at_start {
            if !self.is_sound().await {
                return;
            }
            sound.set(true);
        }
        let mut was_open = false;
        while !every.is_zero() {
            sleep(every).await;
            was_open = self.node.check_leads().is_ok() && self.look_after_others(was_open).await;
        }
    }

    /// Runs one periodic check and raises the CORRUPT alarm for members with a divergent state. If missing responses
    /// make the check inconclusive, returns true without an alarm, unless the previous check was inconclusive too.
    async fn look_after_others(&self, was_open: bool) -> bool {
        let view = self.node.view();
        let Some(said) = self.ask(&view).await else {
            return false;
        };
        if said.is_open() && !was_open {
            tracing::warn!(
                index = said.index,
                "members have different data, and too few have answered to say who is right"
            );
            return true;
        }
        for id in said.suspects() {
            let alarm = Alarm::Corrupt;
            let member = view.state.member(id);
            if member.is_none_or(|member| member.alarms.contains(&alarm)) {
                continue;
            }
            tracing::error!(
                member = format!("{id:016x}"),
                index = said.index,
                "its data differs from that of other members: raising the CORRUPT alarm"
            );
            let deadline = Instant::now() + self.node.config().request_timeout();
            if let Err(reason) = self.node.raise_alarm(id, alarm, deadline).await {
                tracing::warn!(%reason, "the alarm may be lost: it is raised again with the next comparison");
            }
        }
        false
    }

    /// Repeats the check until a quorum has the same state as this member, and then returns true. If no quorum can have
    /// that state, stops the member and returns false.
    async fn is_sound(&self) -> bool {
        loop {
            let deadline = Instant::now() + self.node.config().request_timeout();
            // Catch up first, because peers that are far ahead may no longer have the digest at this member's index.
            match self.node.barrier(deadline).await {
                Ok(view) => {
                    let Some(said) = self.ask(&view).await else {
                        continue;
                    };
                    match said.standing(self.node.member_id()) {
                        Standing::Sound => return true,
                        Standing::Unknown => {
                            tracing::warn!(
                                answered = said.digests.len(),
                                voters = said.voters.len(),
                                "not ready: waiting for a majority to compare data with"
                            );
                        }
                        Standing::Apart(others) => {
                            let index = said.index;
                            // If the queue is full, the next iteration sends the event again. Once the member stops,
                            // the next barrier fails.
                            let _ = self.node.submit(Event::Apart { index, others });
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

    /// Requests the digest at the index of `view` from all started members, allowing three election timeouts to connect
    /// and reach that index. Returns `None` if this member no longer has its own digest for the index.
    async fn ask(&self, view: &View) -> Option<Said> {
        let (own, index) = (self.node.member_id(), view.applied_index());
        let started = |(_, member): &(u64, &MemberRecord)| !member.name.is_empty();
        let others = view.state.members().filter(started);
        let others: Vec<(u64, &MemberRecord)> = others.filter(|(id, _)| *id != own).collect();
        let voters = others.iter();
        let voters = voters.filter(|(_, member)| member.role == MemberRole::Voter);
        let voters = voters.map(|(id, _)| *id).chain([own]).collect();
        let asked: Vec<_> = others
            .into_iter()
            .map(|(id, member)| (id, addresses_in(&member.peer_urls)))
            .filter(|(_, addresses)| !addresses.is_empty())
            .map(|(id, addresses)| (id, tokio::spawn(self.clone().digest(addresses, index))))
            .collect();
        let mut digests = BTreeMap::from([(own, self.node.digest_at(index)?)]);
        for (id, answer) in asked {
            if let Ok(Some(digest)) = answer.await {
                digests.insert(id, digest);
            }
        }
        Some(Said {
            index,
            digests,
            voters,
        })
    }

    /// Requests the digest at `index` from the member at `addresses`. Returns `None` if the request fails or the member
    /// no longer has the digest.
    async fn digest(self, addresses: Vec<String>, index: u64) -> Option<u64> {
        let config = self.node.config();
        let mut request = tonic::Request::new(DigestRequest {
            cluster_id: config.cluster_id,
            index,
        });
        let timeouts = PeerTimeouts::new(config);
        request.set_timeout(timeouts.first_response);
        let mut client = PeerClient::new(timeouts.channel(addresses, self.to_peers.clone()));
        let answer = client.digest(request).await.ok()?.into_inner();
        answer.known.then_some(answer.digest)
    }
}

/// Result of a corruption check for one member.
#[derive(Debug, PartialEq, Eq)]
enum Standing {
    /// A quorum has the same state as the member.
    Sound,
    /// Too few voters responded to decide.
    Unknown,
    /// No quorum can have the member's state, because these voters have a different one.
    Apart(Vec<u64>),
}

impl Said {
    fn is_majority(&self, voters: usize) -> bool {
        voters > self.voters.len() / 2
    }

    /// Returns the number of voters that reported `digest`.
    fn votes(&self, digest: u64) -> usize {
        let said = self.digests.iter();
        said.filter(|(id, said)| **said == digest && self.voters.contains(id))
            .count()
    }

    /// Returns the digest that a quorum reported, if there is one.
    fn right(&self) -> Option<u64> {
        let mut all = self.digests.values().copied();
        all.find(|digest| self.is_majority(self.votes(*digest)))
    }

    fn differ(&self) -> bool {
        let all = self.digests.values();
        all.collect::<BTreeSet<_>>().len() > 1
    }

    /// Whether the digests differ without a quorum for any of them, and voters that did not respond could still decide
    /// it.
    fn is_open(&self) -> bool {
        let mut voters = self.voters.iter();
        let is_silent = voters.any(|id| !self.digests.contains_key(id));
        self.differ() && self.right().is_none() && is_silent
    }

    /// Returns the members whose digest differs from the quorum's. If the digests differ and none has a quorum, returns
    /// every member that responded.
    fn suspects(&self) -> Vec<u64> {
        let (differ, right) = (self.differ(), self.right());
        let is_suspect = |digest: u64| differ && right.is_none_or(|right| right != digest);
        let said = self.digests.iter();
        said.filter(|(_, digest)| is_suspect(**digest))
            .map(|(id, _)| *id)
            .collect()
    }

    fn standing(&self, own: u64) -> Standing {
        let digest = self.digests[&own];
        if self.is_majority(self.votes(digest)) {
            return Standing::Sound;
        }
        let others = self.digests.iter();
        let others = others.filter(|(id, said)| **said != digest && self.voters.contains(id));
        let others: Vec<u64> = others.map(|(id, _)| *id).collect();
        if self.is_majority(self.voters.len() - others.len()) {
            Standing::Unknown
        } else {
            Standing::Apart(others)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds the reports of members 1, 2 and so on. The first `voters` members are voters, and a digest of 0 means no
    /// response.
    fn said(voters: u64, digests: &[u64]) -> Said {
        let digests = (1..).zip(digests.iter().copied());
        Said {
            index: 9,
            digests: digests.filter(|(_, digest)| *digest > 0).collect(),
            voters: (1..=voters).collect(),
        }
    }

    #[test]
    fn whoever_is_not_of_the_majority_is_suspect() {
        for (voters, digests, suspects, is_open) in [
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
            let said = said(voters, digests);
            assert_eq!(said.suspects(), suspects, "{digests:?}");
            assert_eq!(said.is_open(), is_open, "{digests:?}");
        }
    }

    #[test]
    fn a_member_serves_with_a_majority_of_its_mind_and_ends_if_there_can_be_none() {
        for (voters, digests, standing) in [
            (1, &[7][..], Standing::Sound),
            (3, &[7, 7, 0], Standing::Sound),
            (3, &[7, 7, 8], Standing::Sound),
            (3, &[7, 0, 0], Standing::Unknown),
            (3, &[7, 8, 0], Standing::Unknown),
            (3, &[7, 8, 8], Standing::Apart(vec![2, 3])),
            (3, &[7, 8, 9], Standing::Apart(vec![2, 3])),
            (2, &[7, 8], Standing::Apart(vec![2])),
        ] {
            assert_eq!(said(voters, digests).standing(1), standing, "{digests:?}");
        }
    }
}
