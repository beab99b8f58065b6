//! Tracks this member's proposals until they are applied here.
//!
//! A proposal is answered when this member applies the log entry with its request id. A proposal sent in term T is
//! appended in term T or never. So if it has not been applied when the first entry of a later term is applied, it never
//! will be. A proposal may be resent only at that point, or after the leader has definitely not appended it. A sent
//! proposal whose outcome is unknown is not resent.

pub(in crate::node) mod internal;
pub(in crate::node) mod send_state;

use crate::audit::CallAuditRecorder;
use crate::node::conf_change::{LeaderCheck, ProposalRejection};
use crate::node::proposal::send_state::ProposalSendState;
use crate::state::{ApplyError, ApplyResponse, Command, ResponseUse, State, Version};
use bytes::Bytes;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::Instant;

/// Generates request ids that are unique across members and restarts. Each member counts up from a random 64-bit number
/// chosen at startup.
#[derive(Debug)]
pub(in crate::node) struct RequestIdGenerator(AtomicU64);

impl RequestIdGenerator {
    pub(in crate::node) fn from(boot_nonce: u64) -> RequestIdGenerator {
        RequestIdGenerator(AtomicU64::new(boot_nonce))
    }

    pub(in crate::node) fn next(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed)
    }
}

/// Log position and result of an applied proposal.
#[derive(Clone, Debug, PartialEq)]
pub struct ProposalOutcome {
    /// Log index of the entry.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
    /// Revision of the key-value store after this log entry has been applied.
    pub revision: i64,
    /// Response of the state machine, or the error with which the state machine rejected the entry.
    pub result: Result<ApplyResponse, ApplyError>,
    /// Auth revision after this log entry has been applied.
    pub(super) auth_revision: u64,
    /// A copy of the replicated state at the moment when the state machine rejected the entry. The audit log uses the
    /// copy to find out which permission the caller lacked. It is `None` if the entry was accepted or the audit log is
    /// disabled.
    pub(super) rejected_in: Option<Box<State>>,
}

impl ProposalOutcome {
    /// Copies this outcome's log index and auth revision into `audit`, the audit record of the RPC that made the
    /// proposal. If the entry was rejected, the state at that moment is copied too.
    pub(crate) fn note_in(&self, audit: &CallAuditRecorder) {
        audit.applied(self.index, self.auth_revision, self.rejected_in.as_deref());
    }
}

/// The reply that the caller of a proposal receives. It is the outcome of applying the proposal's log entry, or the
/// reason why the proposal was not appended to the log.
pub(in crate::node) type ProposalReply = Result<ProposalOutcome, ProposalRejection>;

/// A proposal in the form in which it is submitted to the event loop. It comes either from a client's call or from the
/// member itself.
pub(in crate::node) struct Proposal {
    pub(in crate::node) request_id: u64,
    pub(in crate::node) entry: Bytes,
    pub(in crate::node) leader_check: LeaderCheck,
    /// Lowest cluster version at which this log entry may be appended to the log.
    pub(in crate::node) required_version: Version,
    /// Time at which the caller stops waiting.
    pub(in crate::node) deadline: Instant,
    pub(in crate::node) stage: Arc<ProposalSendState>,
    pub(in crate::node) answer: oneshot::Sender<ProposalReply>,
    pub(in crate::node) permits: Option<WritePermits>,
}

/// A client's share of the limits on writes. The proposal holds it, so that a cancelled write still counts.
pub(crate) type WritePermits = (Option<Arc<OwnedSemaphorePermit>>, [OwnedSemaphorePermit; 2]);

/// A proposal that is ready to be sent. A leader appends it to its own log, and a follower forwards it to the leader.
pub(in crate::node) struct OutgoingProposal {
    pub(in crate::node) request_id: u64,
    pub(in crate::node) entry: Bytes,
    pub(in crate::node) leader_check: LeaderCheck,
    pub(in crate::node) required_version: Version,
    pub(in crate::node) deadline: Instant,
    pub(in crate::node) stage: Arc<ProposalSendState>,
}

struct UnansweredProposal {
    proposal: Proposal,
    /// Term in which the proposal was sent to a leader. It is `None` if the proposal has not been sent yet. It is reset
    /// to `None` once it is certain that the copy that was sent will never be applied.
    sent_in: Option<u64>,
}

impl UnansweredProposal {
    /// Whether the proposal must keep its permits even without a caller, because it is on its way through the log.
    fn counts_towards_limits(&self, now: Instant) -> bool {
        self.proposal.permits.is_some() && self.sent_in.is_some() && now < self.proposal.deadline
    }
}

/// Tracks all proposals that this member has made and whose callers are still waiting for the outcome, and the
/// cancelled writes that may still be applied.
#[derive(Default)]
pub(in crate::node) struct ProposalTracker {
    waiting: BTreeMap<u64, UnansweredProposal>,
    /// Request ids of the proposals to send as soon as there is a leader.
    unsent: VecDeque<u64>,
    /// Request ids of the proposals that the leader dropped without appending them. They are resent later, because an
    /// immediate retry would be dropped too.
    dropped: Vec<u64>,
    ticks_since_catch_up: u32,
}

impl ProposalTracker {
    pub(in crate::node) fn add(&mut self, proposal: Proposal) {
        self.unsent.push_back(proposal.request_id);
        let (request_id, sent_in) = (proposal.request_id, None);
        let replaced = self
            .waiting
            .insert(request_id, UnansweredProposal { proposal, sent_in });
        assert!(replaced.is_none(), "request ids must be unique");
    }

    /// Returns all unsent proposals and marks them as sent in `term`.
    pub(in crate::node) fn send(&mut self, term: u64) -> Vec<OutgoingProposal> {
        let mut outgoing = Vec::with_capacity(self.unsent.len());
        for request_id in self.unsent.drain(..) {
            let Some(waiting) = self.waiting.get_mut(&request_id) else {
                continue;
            };
            assert_eq!(
                waiting.sent_in, None,
                "a proposal that may be applied must not be sent again"
            );
            assert!(
                !cfg!(simulated) || !waiting.proposal.stage.is_sent(),
                "a queued proposal must not count as sent"
            );
            if waiting.proposal.stage.try_mark_sent() {
                waiting.sent_in = Some(term);
                let proposal = &waiting.proposal;
                outgoing.push(OutgoingProposal {
                    request_id,
                    entry: proposal.entry.clone(),
                    leader_check: proposal.leader_check,
                    required_version: proposal.required_version,
                    deadline: proposal.deadline,
                    stage: Arc::clone(&proposal.stage),
                });
            } else {
                self.waiting.remove(&request_id);
            }
        }
        outgoing
    }

    /// Records that a proposal sent in `term` was definitely not appended, so that it can be retried.
    pub(in crate::node) fn mark_dropped(&mut self, request_id: u64, term: u64) {
        // A rejection from an earlier term does not apply to a copy that was sent later.
        if let Some(waiting) = self.waiting.get_mut(&request_id)
            && waiting.sent_in == Some(term)
        {
            waiting.sent_in = None;
            waiting.proposal.stage.mark_retryable();
            self.dropped.push(request_id);
        }
    }

    /// Fails a proposal that the leader of `term` has refused to append to the log, unless a later copy may be applied.
    /// The proposal's caller receives `rejection` as the reason, and the proposal is not retried.
    pub(in crate::node) fn reject(
        &mut self,
        request_id: u64,
        term: u64,
        rejection: ProposalRejection,
    ) {
        if let Entry::Occupied(waiting) = self.waiting.entry(request_id)
            && waiting.get().sent_in == Some(term)
        {
            // The caller may have timed out.
            let _ = waiting.remove().proposal.answer.send(Err(rejection));
        }
    }

    /// Queues all dropped proposals to be sent again. A proposal counts as dropped if the leader did not append it to
    /// the log. This method is called on every tick and when the leader changes. On the leader, it is also called after
    /// entries have been applied.
    pub(in crate::node) fn retry_dropped(&mut self) {
        self.unsent.extend(self.dropped.drain(..));
    }

    /// Queues all pending proposals from terms before `term` to be sent again. Called when this member applies the
    /// first log entry of `term`.
    ///
    /// In a raft log, no entry of an earlier term can follow that entry. A proposal that is still pending was therefore
    /// lost, and sending it again cannot apply it twice.
    pub(in crate::node) fn term_began(&mut self, term: u64) {
        for (request_id, waiting) in &mut self.waiting {
            if waiting.sent_in.is_some_and(|sent_in| sent_in < term) {
                waiting.sent_in = None;
                waiting.proposal.stage.mark_retryable();
                self.unsent.push_back(*request_id);
            }
        }
    }

    /// Records that this member has installed a snapshot. The log entry of a proposal that was already sent may be
    /// included in the snapshot, may follow it, or may have been lost, so the proposal is never sent again. It is still
    /// answered if its entry is applied before [`Self::prune`] fails it.
    pub(in crate::node) fn snapshot_installed(&mut self) {
        self.ticks_since_catch_up = 0;
        for waiting in self.waiting.values() {
            if waiting.sent_in.is_some() {
                waiting.proposal.stage.mark_outcome_unknown();
            }
        }
    }

    /// Records that the leader has committed entries which this member has yet to receive.
    pub(in crate::node) fn lags_behind(&mut self) {
        self.ticks_since_catch_up = 0;
    }

    /// Returns whether this member has proposed the request with id `request_id` and has not applied that request yet.
    pub(in crate::node) fn is_waiting(&self, request_id: u64) -> bool {
        self.waiting.contains_key(&request_id)
    }

    /// Returns whether a caller on this member waits for the result of `command`.
    pub(in crate::node) fn response_to(&self, command: Option<&Command>) -> ResponseUse {
        let waiting = command.and_then(|command| self.waiting.get(&command.request_id));
        match waiting.is_some_and(|waiting| !waiting.proposal.answer.is_closed()) {
            true => ResponseUse::Awaited,
            false => ResponseUse::Unused,
        }
    }

    /// Records that the proposal with id `request_id` has been applied, and stops tracking it. Returns the channel on
    /// which its caller waits for the reply, or `None` if no caller on this member is waiting for that proposal.
    pub(in crate::node) fn applied(
        &mut self,
        request_id: u64,
    ) -> Option<oneshot::Sender<ProposalReply>> {
        Some(self.waiting.remove(&request_id)?.proposal.answer)
    }

    /// Returns the number of sent proposals that this member expects to find in its log.
    pub(in crate::node) fn in_flight(&self) -> usize {
        let waiting = self.waiting.values();
        waiting
            .filter(|waiting| waiting.proposal.stage.is_sent())
            .count()
    }

    /// Returns by how many the proposals that have yet to be sent outnumber those that are queued.
    pub(in crate::node) fn forgotten(&self) -> usize {
        let waiting = self.waiting.values();
        let unsent = waiting.filter(|waiting| waiting.sent_in.is_none()).count();
        unsent.saturating_sub(self.unsent.len() + self.dropped.len())
    }

    pub(in crate::node) fn ticks_since_catch_up(&self) -> u32 {
        self.ticks_since_catch_up
    }

    pub(in crate::node) fn has_dropped(&self) -> bool {
        !self.dropped.is_empty()
    }

    /// Returns the proposals whose callers still wait.
    fn awaited(&self) -> impl Iterator<Item = &Proposal> {
        let proposals = self.waiting.values().map(|waiting| &waiting.proposal);
        proposals.filter(|proposal| !proposal.answer.is_closed())
    }

    pub(in crate::node) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.unsent.is_empty() && self.dropped.is_empty()
    }

    /// Removes the proposals whose callers have stopped waiting, unless they count towards the limits on writes. Fails those
    /// whose entry has not followed a snapshot within an election timeout of catching up. Called on every tick.
    pub(in crate::node) fn prune(&mut self, election_ticks: u32) {
        self.ticks_since_catch_up = self.ticks_since_catch_up.saturating_add(1);
        let is_overdue = self.ticks_since_catch_up > election_ticks;
        let awaited = cfg!(simulated).then(|| self.awaited().count());
        let now = Instant::now();
        self.waiting.retain(|_, waiting| {
            let Proposal { answer, stage, .. } = &waiting.proposal;
            if answer.is_closed() {
                stage.abandon();
                return waiting.counts_towards_limits(now);
            }
            !(is_overdue && stage.is_outcome_unknown())
        });
        assert!(
            awaited.is_none_or(|awaited| is_overdue || self.awaited().count() == awaited),
            "a proposal must be kept as long as its caller waits, unless it is overdue"
        );
        assert!(
            !cfg!(simulated)
                || !is_overdue
                || self
                    .awaited()
                    .all(|proposal| !proposal.stage.is_outcome_unknown()),
            "an overdue proposal must be gone"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(proposals: &mut ProposalTracker, request_id: u64) -> oneshot::Receiver<ProposalReply> {
        let (answer, outcome) = oneshot::channel();
        proposals.add(Proposal {
            leader_check: LeaderCheck::None,
            required_version: Version::OLDEST,
            request_id,
            entry: Bytes::new(),
            deadline: Instant::now(),
            stage: Arc::default(),
            answer,
            permits: None,
        });
        outcome
    }

    fn sent(proposals: &mut ProposalTracker, term: u64) -> Vec<u64> {
        proposals
            .send(term)
            .into_iter()
            .map(|outgoing| outgoing.request_id)
            .collect()
    }

    #[test]
    fn proposal_is_sent_only_once_per_term() {
        let mut proposals = ProposalTracker::default();
        let _caller = add(&mut proposals, 7);
        assert_eq!(sent(&mut proposals, 2), [7]);
        proposals.retry_dropped();
        proposals.term_began(2);
        assert_eq!(sent(&mut proposals, 2), [0_u64; 0]);
    }

    #[test]
    fn proposal_is_resent_in_a_later_term() {
        let mut proposals = ProposalTracker::default();
        let _caller = add(&mut proposals, 7);
        assert_eq!(sent(&mut proposals, 2), [7]);
        proposals.term_began(3);
        assert_eq!(sent(&mut proposals, 3), [7]);
    }

    #[test]
    fn late_rejection_from_an_old_term_does_not_resend_the_proposal() {
        let mut proposals = ProposalTracker::default();
        let _caller = add(&mut proposals, 7);
        assert_eq!(sent(&mut proposals, 2), [7]);
        proposals.term_began(3);
        assert_eq!(sent(&mut proposals, 3), [7]);
        proposals.mark_dropped(7, 2);
        proposals.retry_dropped();
        assert_eq!(sent(&mut proposals, 3), [0_u64; 0]);
    }

    #[test]
    fn only_the_latest_copy_of_a_proposal_can_be_rejected() {
        let mut proposals = ProposalTracker::default();
        let mut caller = add(&mut proposals, 7);
        assert_eq!(sent(&mut proposals, 2), [7]);
        proposals.term_began(3);
        assert_eq!(sent(&mut proposals, 3), [7]);
        proposals.reject(7, 2, ProposalRejection::Unhealthy);
        proposals.reject(7, 3, ProposalRejection::LearnerLags);
        assert_eq!(caller.try_recv(), Ok(Err(ProposalRejection::LearnerLags)));
    }

    #[test]
    fn dropped_proposal_is_not_resent_until_the_next_retry() {
        let mut proposals = ProposalTracker::default();
        let _caller = add(&mut proposals, 7);
        assert_eq!(sent(&mut proposals, 2), [7]);
        proposals.mark_dropped(7, 2);
        assert_eq!(sent(&mut proposals, 2), [0_u64; 0]);
        proposals.retry_dropped();
        assert_eq!(sent(&mut proposals, 2), [7]);
    }

    #[test]
    fn unsent_proposals_survive_a_snapshot_install() {
        let mut proposals = ProposalTracker::default();
        let mut sent_before = add(&mut proposals, 7);
        let _refused = add(&mut proposals, 8);
        assert_eq!(sent(&mut proposals, 2), [7, 8]);
        proposals.mark_dropped(8, 2);
        let _waiting = add(&mut proposals, 9);
        proposals.snapshot_installed();
        proposals.prune(1);
        assert!(proposals.is_waiting(7));
        proposals.prune(1);
        assert_eq!(
            sent_before.try_recv(),
            Err(oneshot::error::TryRecvError::Closed)
        );
        proposals.term_began(3);
        proposals.retry_dropped();
        assert_eq!(sent(&mut proposals, 3), [9, 8]);
    }

    #[test]
    fn proposal_that_a_snapshot_may_include_is_not_resent() {
        let mut proposals = ProposalTracker::default();
        let _caller = add(&mut proposals, 7);
        assert_eq!(sent(&mut proposals, 2), [7]);
        proposals.snapshot_installed();
        proposals.term_began(3);
        assert_eq!(sent(&mut proposals, 3), [0_u64; 0]);
        assert!(proposals.is_idle());
    }

    #[test]
    fn proposal_is_removed_once_its_caller_stops_waiting() {
        let mut proposals = ProposalTracker::default();
        drop(add(&mut proposals, 7));
        proposals.prune(1);
        assert_eq!(sent(&mut proposals, 2), [0_u64; 0]);
        assert!(proposals.applied(7).is_none());
    }
}
