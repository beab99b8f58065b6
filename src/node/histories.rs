//! Keeps the members of different [histories](ClusterHistory) apart. Every request and every raft stream names the history of its
//! sender, and the response to a stream that of its receiver.
//!
//! A member without an id is admitted by all members with its origin, unless they know that it has run. A member stores the id
//! before it publishes its client URLs, so such a member has lost its data, or has been restored again. Likewise, a member
//! with data of an earlier release belongs to no history in which it has never run.
//!
//! A cluster from `--force-new-cluster` keeps the id, but has another cluster id. Its members tell those that it has removed.

use super::failure::MemberError;
use super::member_report::{LastEntry, MemberReport, describe_peer};
use crate::pb::gatehousepb as pb;
use crate::platform::{WatchChannelReceiver, WatchChannelSender, watched};
use crate::state::{ClusterHistory, HistoryId, MemberRole, State};
use crate::wire::{history_from_pb, history_to_pb};
use prost::Message as _;
use raft::RawNode;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};

/// gRPC metadata key for a `gatehousepb.History`.
const HISTORY_KEY: &str = "gatehouse-history-bin";

/// Error message for a peer of another history.
pub(super) const OTHER_HISTORY: &str = "the two members belong to different histories: one was restored from a backup \
    or started without data, and the other has data from before that, or from another backup";

/// Error message for a peer that a forced new cluster has left out.
pub(super) const FORCED_WITHOUT_SENDER: &str =
    "the receiver has forced a new cluster without the sender";

/// Error message for a stream between a restored member and a history that may be that of an earlier restore.
const EARLIER_RESTORE: &str = "one of the two members was restored after the other's cluster began, and joins it only \
    while it has a leader; start the other members";

/// Number of election timeouts without a leader after which a cluster no longer counts as serving.
const SERVING_ELECTION_TIMEOUTS: u32 = 5;

/// This member's history, and what it has learned about the histories of its peers.
pub(super) struct PeerHistories {
    member_id: u64,
    /// Whether this member publishes client URLs, by which its peers know that it has run.
    is_recognisable: bool,
    known: Mutex<Known>,
    is_undisputed: WatchChannelSender<bool>,
}

#[derive(Default)]
struct Known {
    own: ClusterHistory,
    members: BTreeSet<u64>,
    have_run: BTreeSet<u64>,
    /// The id in the latest frame of each peer.
    reported: BTreeMap<u64, HistoryId>,
    /// The peers that this member has not finished dialling once since it started.
    untried: BTreeSet<u64>,
    /// The peers that had another history when they were last dialled.
    foreign: BTreeMap<u64, ForeignPeer>,
    has_met_foreign: bool,
    /// Whether this member has founded its cluster a second time, after it lost its data.
    has_lost_data: bool,
    progress: RaftProgress,
    /// Ticks since this member or a peer last knew a leader, or `None` if that is too long ago.
    leaderless_ticks: Option<u32>,
}

struct ForeignPeer {
    /// Whether it has forced a new cluster without this member.
    has_forced: bool,
    report: Option<MemberReport>,
}

/// The part of raft's state that decides between histories.
#[derive(Clone, Copy, Default)]
pub(super) struct RaftProgress {
    term: u64,
    last_entry: LastEntry,
    committed: u64,
    has_entries: bool,
    has_leader: bool,
    revision: u64,
    skips_revisions: bool,
}

impl RaftProgress {
    pub(super) fn of(node: &RawNode<impl raft::Storage>, state: &State) -> RaftProgress {
        let log = &node.raft.raft_log;
        RaftProgress {
            term: node.raft.term,
            last_entry: LastEntry {
                index: log.last_index(),
                term: log.last_term(),
            },
            committed: log.committed,
            has_entries: log.first_index() <= log.last_index(),
            has_leader: node.raft.leader_id != raft::INVALID_ID,
            revision: state.meta().kv_revision.unsigned_abs(),
            skips_revisions: state.skips_revisions(),
        }
    }
}

/// A member's knowledge when it began to open a raft stream. The response can be judged only by that: meanwhile, either member
/// may have got its id.
pub(super) struct Dial {
    peer: u64,
    pub(super) own: ClusterHistory,
    peer_run: PeerRun,
}

/// Whether a peer has run in this member's history.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PeerRun {
    Yes,
    /// It is a member that had not, when this member last caught up.
    No,
    Unclear,
}

impl Known {
    fn report(&self) -> MemberReport {
        MemberReport {
            last_entry: self.progress.last_entry,
            committed: self.progress.committed,
            revision: self.progress.revision,
            has_leader: self.progress.has_leader,
            is_serving: self.leaderless_ticks.is_some(),
        }
    }

    /// Whether this member is newly restored, and must not help the peer with `metadata` to a quorum. That peer may be left
    /// from an earlier restore of the same backup, unless it has a leader or its cluster began after this restore. The
    /// clock of a restore sets the term, and the clock of a cluster's first entry the revision (`state/revision_skip.rs`).
    /// A cluster that skips no revisions does not show when it began.
    fn suspects_earlier_restore(&self, metadata: &MetadataMap) -> bool {
        let is_newly_restored =
            self.own.origin != 0 && self.own.id == HistoryId::Pending && !self.progress.has_entries;
        is_newly_restored
            && self.progress.skips_revisions
            && matches!(history_of(metadata).id, HistoryId::Drawn(_))
            && MemberReport::of(metadata)
                .is_some_and(|peer| !peer.has_leader && peer.revision <= self.progress.term)
    }

    fn run_of(&self, peer: u64, own: u64) -> PeerRun {
        if self.have_run.contains(&peer) {
            PeerRun::Yes
        } else if self.have_run.contains(&own) && self.members.contains(&peer) {
            PeerRun::No
        } else {
            PeerRun::Unclear
        }
    }
}

impl PeerHistories {
    /// `published` has the members whose client URLs are in the part of the log that `state` lacks.
    pub(super) fn new(
        (member_id, is_recognisable): (u64, bool),
        state: &State,
        published: impl Iterator<Item = u64>,
        progress: RaftProgress,
    ) -> PeerHistories {
        let peers = state.members().filter(|(id, member)| {
            *id != member_id && member.role == MemberRole::Voter && !member.peer_urls.is_empty()
        });
        let known = Known {
            have_run: published.collect(),
            untried: peers.map(|(id, _)| id).collect(),
            progress,
            ..Known::default()
        };
        let histories = PeerHistories {
            member_id,
            is_recognisable,
            is_undisputed: watched(known.untried.is_empty()).0,
            known: Mutex::new(known),
        };
        histories.applied(state, true);
        histories
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        // Poisoning is ignored: the value is valid after a panic in any of its updates.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Follows the applied `state`. Returns whether its id is new, and must be stored before the state is published.
    pub(super) fn applied(&self, state: &State, members_changed: bool) -> bool {
        let mut known = self.known();
        if members_changed {
            known.members = state.members().map(|(id, _)| id).collect();
            let have_run = state.members().filter(|(_, it)| !it.client_urls.is_empty());
            known.have_run.extend(have_run.map(|(id, _)| id));
            known.reported.retain(|id, _| state.member(*id).is_some());
        }
        std::mem::replace(&mut known.own, state.history()) != state.history()
            && self.is_recognisable
    }

    pub(super) fn own(&self) -> ClusterHistory {
        self.known().own
    }

    /// Adds this member's history to a request or a response.
    pub(super) fn attach(&self, metadata: &mut MetadataMap) {
        attach_history(self.own(), metadata);
    }

    pub(super) fn attach_report(&self, metadata: &mut MetadataMap) {
        self.known().report().attach(metadata);
    }

    /// Rejects a request from a member of another history.
    pub(super) fn check_request(&self, metadata: &MetadataMap) -> Result<(), Status> {
        admit(self.own().admits(history_of(metadata)))
    }

    /// Rejects the raft stream that `sender` opens, if that member has another history.
    pub(super) fn check_stream(
        &self,
        sender: Option<u64>,
        metadata: &MetadataMap,
    ) -> Result<(), Status> {
        let known = self.known();
        let run = sender.map_or(PeerRun::Unclear, |id| known.run_of(id, self.member_id));
        admit(belong_together(known.own, metadata, run))?;
        if known.suspects_earlier_restore(metadata) {
            return Err(Status::unavailable(EARLIER_RESTORE));
        }
        Ok(())
    }

    /// Takes note of a stream from `sender`, which has this member's cluster id. The flags of a member that has founded a
    /// cluster alone name no peer that it could ask, so only such a stream shows that it has started again without its data.
    pub(super) fn note_caller(&self, sender: u64, metadata: &MetadataMap) {
        let mut known = self.known();
        let report = MemberReport::of(metadata);
        let own_index = known.progress.last_entry.index;
        if known.own.origin == 0
            && known.members.len() == 1
            && !known.own.admits(history_of(metadata))
            && report.is_some_and(|it| it.is_serving && it.last_entry.index > own_index)
        {
            let has_forced = false;
            let peer = ForeignPeer { has_forced, report };
            known.foreign.insert(sender, peer);
            known.has_lost_data = true;
        }
    }

    /// Rejects a frame of an open stream, if either member has meanwhile got an id that the other does not have.
    pub(super) fn check_frame(&self, sender: u64, other: ClusterHistory) -> Result<(), Status> {
        let mut known = self.known();
        admit(known.own.admits(other))?;
        known.reported.insert(sender, other.id);
        Ok(())
    }

    pub(super) fn begin_dial(&self, peer: u64) -> Dial {
        let known = self.known();
        Dial {
            peer,
            own: known.own,
            peer_run: known.run_of(peer, self.member_id),
        }
    }

    /// Records the `response` to a raft stream, which is `None` after a timeout.
    ///
    /// # Errors
    /// Returns the reason if the peer has another history, or may have. Nothing else in such a response may be believed,
    /// because the peer speaks of other members with the same ids.
    pub(super) fn end_dial(
        &self,
        dial: &Dial,
        response: Option<Result<&MetadataMap, &Status>>,
    ) -> Result<(), &'static str> {
        let mut known = self.known();
        let differs = |metadata| !belong_together(dial.own, metadata, dial.peer_run);
        let has_forced =
            matches!(response, Some(Err(status)) if status.message() == FORCED_WITHOUT_SENDER);
        let is_foreign = match response {
            Some(Ok(metadata)) => differs(metadata),
            Some(Err(status)) if status.message() == OTHER_HISTORY => dial.own == known.own,
            Some(Err(status)) if status.code() == Code::FailedPrecondition => {
                has_forced || differs(status.metadata())
            }
            Some(Err(_)) | None => false,
        };
        let metadata = response.map(|it| it.unwrap_or_else(Status::metadata));
        let report = metadata.and_then(MemberReport::of);
        known.foreign.remove(&dial.peer);
        if is_foreign {
            let peer = ForeignPeer { has_forced, report };
            known.foreign.insert(dial.peer, peer);
        } else if matches!(response, Some(Ok(_))) && report.is_some_and(|it| it.is_serving) {
            known.leaderless_ticks.get_or_insert(0);
        }
        known.untried.remove(&dial.peer);
        known.has_met_foreign |= is_foreign;
        let is_undisputed = known.untried.is_empty() && !known.has_met_foreign;
        if is_undisputed != self.is_undisputed().get() {
            self.is_undisputed.set(is_undisputed);
        }
        if has_forced {
            Err(FORCED_WITHOUT_SENDER)
        } else if is_foreign {
            Err(OTHER_HISTORY)
        } else if metadata.is_some_and(|it| known.suspects_earlier_restore(it)) {
            Err(EARLIER_RESTORE)
        } else {
            Ok(())
        }
    }

    /// Returns a value that is true if this member has dialled every voter since it started, and none had another history.
    pub(super) fn is_undisputed(&self) -> WatchChannelReceiver<bool> {
        self.is_undisputed.watched()
    }

    /// Records raft's `progress` at a tick.
    ///
    /// # Errors
    /// Returns [`MemberError::OtherHistory`] if this member must give way: the voters of other histories leave it no quorum,
    /// a former peer has forced a new cluster and this member's own cluster is not serving, or it has lost its data.
    pub(super) fn tick(
        &self,
        state: &State,
        progress: RaftProgress,
        election_ticks: u32,
    ) -> Result<(), MemberError> {
        let mut known = self.known();
        known.progress = progress;
        known.leaderless_ticks = if progress.has_leader {
            Some(0)
        } else {
            let ticks = known.leaderless_ticks.map(|ticks| ticks + 1);
            ticks.filter(|ticks| *ticks < SERVING_ELECTION_TIMEOUTS * election_ticks)
        };
        if known.foreign.is_empty() {
            return Ok(());
        }
        let voters = state.members().filter(|it| it.1.role == MemberRole::Voter);
        let (foreign, own): (Vec<u64>, Vec<u64>) = voters
            .map(|(id, _)| id)
            .partition(|id| known.foreign.contains_key(id));
        let is_outvoted = !foreign.is_empty() && foreign.len() >= own.len();
        let is_replaced = known.foreign.values().any(|peer| peer.has_forced)
            && known.untried.is_empty()
            && known.leaderless_ticks.is_none();
        if !is_outvoted && !is_replaced && !known.has_lost_data {
            return Ok(());
        }
        let describe = |(id, peer): (&u64, &ForeignPeer)| {
            describe_peer(&format!("member {id:016x}"), peer.report)
        };
        Err(MemberError::OtherHistory {
            own: progress.last_entry,
            others: known.foreign.iter().map(describe).collect(),
        })
    }

    /// Returns the request id for the entry that raises the cluster version to 0.6. Members without an id take it as theirs, so it
    /// must be the id that other members have, if any. Otherwise it is `fresh`. Returns `None` while that cannot be told.
    pub(super) fn upgrade_request_id(&self, state: &State, fresh: u64) -> Option<u64> {
        let known = self.known();
        let id_of = |(id, _)| match id == self.member_id {
            true => Some(known.own.id),
            false => known.reported.get(&id).copied(),
        };
        let ids = state.members().map(id_of).collect::<Option<Vec<_>>>()?;
        upgrade_request_id(&ids, fresh)
    }
}

fn upgrade_request_id(ids: &[HistoryId], fresh: u64) -> Option<u64> {
    if !ids.contains(&HistoryId::Unknown) {
        return Some(fresh);
    }
    let drawn = ids.iter().find_map(|id| match id {
        HistoryId::Drawn(id) => Some(*id),
        _ => None,
    });
    drawn.or((!ids.contains(&HistoryId::Pending)).then_some(fresh))
}

fn belong_together(own: ClusterHistory, metadata: &MetadataMap, run: PeerRun) -> bool {
    let other = history_of(metadata);
    let is_foreign = match (own.id, other.id) {
        (_, HistoryId::Pending) => run == PeerRun::Yes,
        // The peer has been upgraded, so it has run under an earlier release.
        (HistoryId::Drawn(_), HistoryId::Unknown) => {
            run == PeerRun::No && metadata.get_bin(HISTORY_KEY).is_some()
        }
        _ => false,
    };
    own.admits(other) && !is_foreign
}

fn admit(is_admitted: bool) -> Result<(), Status> {
    let rejection = || Status::failed_precondition(OTHER_HISTORY);
    is_admitted.then_some(()).ok_or_else(rejection)
}

pub(super) fn attach_history(history: ClusterHistory, metadata: &mut MetadataMap) {
    let encoded = history_to_pb(history).encode_to_vec();
    metadata.insert_bin(HISTORY_KEY, MetadataValue::from_bytes(&encoded));
}

/// Returns the history in `metadata`. Releases before 0.9.0 send none.
pub(super) fn history_of(metadata: &MetadataMap) -> ClusterHistory {
    let decode = || pb::History::decode(metadata.get_bin(HISTORY_KEY)?.to_bytes().ok()?).ok();
    history_from_pb(decode().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::HistoryId::{Drawn, Joining, Pending, Unknown};
    use super::*;

    #[test]
    fn data_of_an_earlier_release_belongs_to_no_history_in_which_it_has_never_run() {
        let [own, old] = [Drawn(1), Unknown].map(|id| ClusterHistory { origin: 0, id });
        let (mut upgraded, not_upgraded) = (MetadataMap::new(), MetadataMap::new());
        attach_history(old, &mut upgraded);
        let runs = [PeerRun::Yes, PeerRun::No, PeerRun::Unclear];
        let admitted = |metadata| runs.map(|run| belong_together(own, metadata, run));
        assert_eq!(admitted(&upgraded), [true, false, true]);
        assert_eq!(admitted(&not_upgraded), [true; 3]);
    }

    #[test]
    fn upgrade_gives_members_without_an_id_the_one_that_others_have() {
        for (ids, expected) in [
            (&[Unknown, Unknown, Joining][..], Some(9)),
            (&[Unknown, Pending, Drawn(4)], Some(4)),
            (&[Unknown, Pending], None),
            (&[Pending, Drawn(4)], Some(9)),
        ] {
            assert_eq!(upgrade_request_id(ids, 9), expected, "{ids:?}");
        }
    }
}
