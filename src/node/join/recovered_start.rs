//! First start of a restored or forced member. It asks every peer that its flags or its data name, and refuses to begin its
//! history beside another one that can serve. Peers that do not answer count as lost.
//!
//! A member answers from before its first question until it serves. Of two that start together, one therefore sees the other.
//! A member that has seen another recovery of its data stores that fact, because the other one may be down at its next start.

use super::{fetch_members, members_router};
use crate::config::{Config, Member as ConfigMember};
use crate::node::conf_change::command_in;
use crate::node::failure::MemberError;
use crate::node::histories::{attach_history, history_of};
use crate::node::member_report::{LastEntry, MemberReport, describe_peer};
use crate::node::metadata::{MEMBER_ID_KEY, attach_id, id_of};
use crate::node::peer::timeouts::PeerTimeouts;
use crate::node::recovery::{ENTRY_BATCH_BYTES_MAX, is_forced_now};
use crate::pb::gatehousepb::MembersResponse;
use crate::platform::{ClientTls, address_in, blocking, has_failed_after_connecting, random_u64};
use crate::state::{ClusterHistory, HistoryId, MemberOp, MemberRecord, MemberRole, Op, Version};
use crate::storage::{LoadedStore, Storage};
use crate::wire::member_record_to_pb;
use axum::Router;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use tokio::time::{Instant, sleep};
use tonic::metadata::MetadataMap;
use tonic::{Response, Status};

/// gRPC metadata key for a random number by which a member recognises its own answer. Its data may name its new address.
const NONCE_KEY: &str = "gatehouse-nonce";

/// The answer of a member that is about to force a new cluster.
const BEING_FORCED: &str = "the member is forcing a new cluster";

/// Number of election timeouts within which a peer notices that its leader has stopped.
const LEADER_LOSS_ELECTION_TIMEOUTS: u32 = 3;

const ADVICE_IF_FORCED: &str = "If that side has the right data, do not force this member. Otherwise stop those peers, and move \
    their data directories aside";

const ADVICE_IF_RESTORED: &str = "If you have restored several members for one cluster, restore them again, and give \
    `gatehouse restore` the --initial-cluster of all. Otherwise stop the side with the wrong data, and move its data \
    directories aside";

const ADVICE_FOR_TLS: &str =
    "Start this member with its usual flags for peer TLS, or stop that peer";

/// A member that is about to begin a history from a backup or with `--force-new-cluster`.
#[derive(Clone)]
pub(crate) struct RecoveredMember {
    is_forced: bool,
    cluster_id: u64,
    member_id: u64,
    history: ClusterHistory,
    last_entry: LastEntry,
    /// The members at the end of the log.
    members: BTreeMap<u64, MemberRecord>,
    /// The members, and the other peers in the flags.
    peers: Vec<ConfigMember>,
    nonce: u64,
    /// Whether an earlier start has met another recovery of this data.
    has_met_recovery: bool,
}

/// The reason why a member must not begin its history.
pub(crate) struct Refusal {
    pub(crate) error: MemberError,
    /// Whether the peers have recovered the same data, so that stopping them does not settle which side counts.
    pub(crate) is_lasting: bool,
}

/// The answer of a peer that has data.
struct PeerAnswer<'a> {
    peer: &'a ConfigMember,
    member_id: u64,
    history: ClusterHistory,
    report: Option<MemberReport>,
    /// The peer's cluster, or `None` if the peer is being forced.
    cluster: Option<MembersResponse>,
}

impl RecoveredMember {
    /// Returns `None` if the member with this store begins no history, or has no peer to ask.
    pub(in crate::node) fn find(
        config: &Config,
        has_force_flag: bool,
        storage: &Storage,
        loaded: &LoadedStore,
    ) -> Result<Option<RecoveredMember>, MemberError> {
        let history = loaded.image.meta.history;
        let is_forced = has_force_flag && is_forced_now(storage, loaded)?;
        let is_restored = history.origin != 0 && history.id == HistoryId::Pending;
        if !is_forced && !is_restored {
            return Ok(None);
        }
        let members = blocking(|| members_after_log(storage, loaded))?;
        let peers = named_peers(config, loaded.member_id, &members);
        let has_met_recovery = storage.recovery_met_at()? == Some(loaded.last_index);
        let must_ask = !peers.is_empty() || has_met_recovery;
        Ok(must_ask.then(|| RecoveredMember {
            has_met_recovery,
            is_forced,
            cluster_id: loaded.cluster_id,
            member_id: loaded.member_id,
            history,
            last_entry: LastEntry {
                index: loaded.last_index,
                term: loaded.terms.last().map_or(0, |(_, term)| *term),
            },
            members,
            peers,
            nonce: random_u64(),
        }))
    }

    /// Returns the router for the peer port until the member has started.
    pub(crate) fn router(&self) -> Router {
        let own = self.clone();
        members_router(move || {
            // A member without data must not conclude from a list that it has never run.
            if own.is_forced {
                let mut rejection = Status::failed_precondition(BEING_FORCED);
                own.introduce(rejection.metadata_mut());
                return Err(rejection);
            }
            let members = own.members.iter();
            let mut response = Response::new(MembersResponse {
                cluster_id: own.cluster_id,
                members: Vec::from_iter(members.map(|(id, it)| member_record_to_pb(*id, it))),
            });
            own.introduce(response.metadata_mut());
            Ok(response)
        })
    }

    fn introduce(&self, metadata: &mut MetadataMap) {
        attach_id(NONCE_KEY, self.nonce, metadata);
        attach_id(MEMBER_ID_KEY, self.member_id, metadata);
        attach_history(self.history, metadata);
        let report = MemberReport {
            last_entry: self.last_entry,
            ..MemberReport::default()
        };
        report.attach(metadata);
    }

    /// Asks the peers until all have answered, or for one election timeout.
    ///
    /// # Errors
    /// Returns the refusal if this member must not begin its history.
    pub(crate) async fn ask_peers(
        &self,
        config: &Config,
        tls: Option<&ClientTls>,
    ) -> Result<(), Refusal> {
        let began = Instant::now();
        let mut urls = self.members.values().flat_map(|member| &member.peer_urls);
        let needs_tls = tls.is_some() || urls.any(|url| url.starts_with("https:"));
        // The peers that have accepted a connection, and then failed, in every round.
        let mut is_rejecting = vec![needs_tls; self.peers.len()];
        loop {
            // The emulated version would keep the members of an upgraded cluster from answering.
            let ask = |peer| fetch_members(peer, Version::CURRENT, PeerTimeouts::new(config), tls);
            let responses = join_all(self.peers.iter().map(ask)).await;
            let mut failures = Vec::new();
            for ((peer, response), rejects) in
                self.peers.iter().zip(&responses).zip(&mut is_rejecting)
            {
                let failure = response.as_ref().err();
                *rejects &= failure.is_some_and(has_failed_after_connecting);
                failures.extend(failure.map(|it| (peer, it.message().to_owned(), *rejects)));
            }
            let answers = self.peers.iter().zip(responses);
            let answers = answers.filter_map(|(peer, response)| self.read_answer(peer, response));
            let others = Vec::from_iter(answers.filter(|it| !self.begins_with(it)));
            if let Some(reason) = others.iter().find_map(|it| self.objection(it, &others)) {
                return Err(self.refusal(reason, &others));
            }
            let waited = began.elapsed();
            match others.iter().find(|it| it.has_leader()) {
                Some(led) if waited >= LEADER_LOSS_ELECTION_TIMEOUTS * config.election => {
                    return Err(self.refusal(format!("{} has a leader", led.describe()), &others));
                }
                None if failures.is_empty() || waited >= config.election => {
                    return self.conclude(&failures);
                }
                _ => sleep(config.heartbeat).await,
            }
        }
    }

    /// Decides once no answer has objected. `failures` has each peer without an answer, the error, and whether the peer
    /// runs but cannot be asked.
    fn conclude(&self, failures: &[(&ConfigMember, String, bool)]) -> Result<(), Refusal> {
        if self.has_met_recovery {
            let reason = "an earlier start has met a peer that had recovered the same data";
            let advice = "If that peer's cluster is the right one, move this data directory aside, and add the member to it";
            return Err(self.advised_refusal(reason.to_owned(), advice));
        }
        for (peer, error, is_rejecting) in failures {
            let peer = &peer.peer_address;
            if *is_rejecting {
                let reason = format!("the peer at {peer} runs, but cannot be asked ({error})");
                return Err(self.advised_refusal(reason, ADVICE_FOR_TLS));
            }
            tracing::warn!(peer, error, "a peer does not answer, and counts as lost");
        }
        Ok(())
    }

    fn refusal(&self, reason: String, others: &[PeerAnswer<'_>]) -> Refusal {
        let advice = if self.is_forced {
            ADVICE_IF_FORCED
        } else {
            ADVICE_IF_RESTORED
        };
        Refusal {
            is_lasting: others.iter().any(|it| self.is_other_recovery(it)),
            ..self.advised_refusal(reason, advice)
        }
    }

    fn advised_refusal(&self, reason: String, advice: &'static str) -> Refusal {
        let own = self.last_entry;
        Refusal {
            error: MemberError::PeersAreRunning {
                own,
                reason,
                advice,
            },
            is_lasting: false,
        }
    }

    /// Whether the peer of `answer` has been forced out of this member's cluster, or restored from this member's backup.
    fn is_other_recovery(&self, answer: &PeerAnswer<'_>) -> bool {
        let Some(cluster_id) = answer.cluster_id() else {
            return false;
        };
        if self.is_forced {
            cluster_id != self.cluster_id && self.members.contains_key(&answer.member_id)
        } else {
            answer.history.origin == self.history.origin
        }
    }

    /// Returns `None` for a peer that is silent, has no data, or is this member itself.
    fn read_answer<'a>(
        &self,
        peer: &'a ConfigMember,
        response: Result<Response<MembersResponse>, Status>,
    ) -> Option<PeerAnswer<'a>> {
        let (metadata, cluster) = match response.map(Response::into_parts) {
            Ok((metadata, cluster, _)) if !cluster.members.is_empty() => (metadata, Some(cluster)),
            Err(status) if status.message() == BEING_FORCED => (status.metadata().clone(), None),
            _ => return None,
        };
        (id_of(NONCE_KEY, &metadata) != Some(self.nonce)).then(|| PeerAnswer {
            peer,
            member_id: id_of(MEMBER_ID_KEY, &metadata).unwrap_or(peer.id),
            history: history_of(&metadata),
            report: MemberReport::of(&metadata),
            cluster,
        })
    }

    /// Whether the peer of `answer` was restored as another member of this member's cluster.
    fn begins_with(&self, answer: &PeerAnswer<'_>) -> bool {
        !self.is_forced
            && answer.cluster_id() == Some(self.cluster_id)
            && self.history.admits(answer.history)
            && answer.member_id != self.member_id
    }

    /// Returns the reason why `answer`, one of the answers from `others` histories, forbids this one.
    fn objection(&self, answer: &PeerAnswer<'_>, others: &[PeerAnswer<'_>]) -> Option<String> {
        let Some(cluster) = &answer.cluster else {
            return Some(format!("{} is being forced", answer.describe()));
        };
        if self.is_forced && self.is_other_recovery(answer) {
            return Some(format!("{} has been forced", answer.describe()));
        }
        // A member that was added but has never started has no name.
        let voters = cluster.members.iter();
        let voters = Vec::from_iter(voters.filter(|it| !it.is_learner && !it.name.is_empty()));
        let running = voters.iter().filter_map(|voter| {
            others.iter().find(|other| {
                other.member_id == voter.id
                    && other.cluster_id() == answer.cluster_id()
                    && other.history.admits(answer.history)
            })
        });
        let running = Vec::from_iter(running.map(PeerAnswer::describe));
        if 2 * running.len() > voters.len() {
            return Some(format!(
                "another cluster has a quorum: {}",
                running.join(" and ")
            ));
        }
        let is_ahead = self.is_forced
            && cluster.cluster_id == self.cluster_id
            && self.history.admits(answer.history)
            && answer
                .report
                .is_some_and(|it| it.committed > self.last_entry.index);
        is_ahead.then(|| {
            format!(
                "{} has committed entries that this member lacks",
                answer.describe()
            )
        })
    }
}

impl PeerAnswer<'_> {
    fn cluster_id(&self) -> Option<u64> {
        self.cluster.as_ref().map(|cluster| cluster.cluster_id)
    }

    fn has_leader(&self) -> bool {
        self.report.is_some_and(|report| report.has_leader)
    }

    fn describe(&self) -> String {
        let name = format!("the peer at {}", self.peer.peer_address);
        describe_peer(&name, self.report)
    }
}

/// Returns the stored members, with the changes that are only in the log.
fn members_after_log(
    storage: &Storage,
    loaded: &LoadedStore,
) -> Result<BTreeMap<u64, MemberRecord>, MemberError> {
    let mut members = loaded.image.members.clone();
    let mut next = loaded.image.meta.applied_index + 1;
    while next <= loaded.last_index {
        for entry in storage.entries(next, loaded.last_index + 1, ENTRY_BATCH_BYTES_MAX)? {
            next = entry.index + 1;
            // A removal is left out, because it may have been rejected.
            if let Ok(Some(command)) = command_in(&entry)
                && let Op::Member(op) = &command.op
            {
                let (id, urls) = match op.change() {
                    MemberOp::Add(added) => (added.id, &added.peer_urls),
                    MemberOp::Update(id, urls) => (*id, urls),
                    _ => continue,
                };
                members
                    .entry(id)
                    .or_default()
                    .peer_urls
                    .extend_from_slice(urls);
            }
        }
    }
    members.retain(|_, member| member.role != MemberRole::Removed);
    Ok(members)
}

/// Returns one peer for each address in `members` or in the flags, except those of this member.
fn named_peers(
    config: &Config,
    member_id: u64,
    members: &BTreeMap<u64, MemberRecord>,
) -> Vec<ConfigMember> {
    let mut ids = BTreeMap::new();
    for member in config.members.iter().filter(|it| it.name != config.name) {
        ids.extend(member.peer_addresses().map(|address| (address, member.id)));
    }
    for (id, member) in members.iter().filter(|(id, _)| **id != member_id) {
        let addresses = member.peer_urls.iter().filter_map(|url| address_in(url));
        ids.extend(addresses.map(|address| (address, *id)));
    }
    let peer = |(address, id): (&str, u64)| ConfigMember {
        id,
        name: String::new(),
        peer_address: address.to_owned(),
    };
    ids.into_iter().map(peer).collect()
}
