//! Passes pending proposals to raft, or forwards them to the leader.

use super::EventLoop;
use crate::node::conf_change::{LeaderCheck, ProposalAppendOutcome, ProposalRejection};
use crate::node::event::ForwardedProposal;
use crate::node::versions::needs_newer_cluster;
use crate::tuning;
use crate::wire::entry::decode;
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{INVALID_ID, StateRole};
use tokio::sync::oneshot;

impl EventLoop {
    /// Passes all pending proposals to raft if this member is the leader, and otherwise forwards them to the leader.
    pub(super) fn propose(&mut self) {
        let term = self.raft.raft.term;
        if self.raft.raft.state == StateRole::Leader {
            self.append(term);
            return;
        }
        assert_eq!(
            self.leader_term, None,
            "a former leader must drop its expiries before it forwards proposals"
        );
        for ForwardedProposal { answer, .. } in self.forwarded.drain(..) {
            let _ = answer.send(ProposalAppendOutcome::Dropped);
        }
        let leader = self.raft.raft.leader_id;
        if leader != INVALID_ID {
            self.peers.forward(leader, term, &mut self.proposals);
        }
    }

    /// Appends the pending proposals to the log. This member must be the leader of `term`. The pending proposals
    /// include this member's own and those that peers have forwarded. They are passed to raft in as few messages as the
    /// size limit allows.
    fn append(&mut self, term: u64) {
        assert_eq!(
            self.raft.raft.state,
            StateRole::Leader,
            "only a leader appends proposals"
        );
        let mut batch = ProposalBatch::default();
        for proposal in self.proposals.send(term) {
            let origin = ProposalOrigin::Local(proposal.request_id);
            let (entry, check) = (proposal.entry, proposal.leader_check);
            if self.is_leaving(self.raft.raft.id) {
                self.report_append_result(origin, ProposalAppendOutcome::Dropped, term);
            } else if needs_newer_cluster(proposal.required_version, &self.applier.state) {
                self.report_append_result(
                    origin,
                    ProposalAppendOutcome::Rejected(ProposalRejection::OlderMembers),
                    term,
                );
            } else {
                self.append_to(&mut batch, entry, check, origin, term);
            }
        }
        for ForwardedProposal {
            sender,
            term: expected,
            entry,
            leader_check,
            required_version,
            answer,
        } in std::mem::take(&mut self.forwarded)
        {
            if sender.is_some_and(|sender| self.is_leaving(sender)) {
                let _ = answer.send(ProposalAppendOutcome::Dropped);
            } else if expected == term && needs_newer_cluster(required_version, &self.applier.state)
            {
                let _ = answer.send(ProposalAppendOutcome::Rejected(
                    ProposalRejection::OlderMembers,
                ));
            } else if expected == term {
                self.append_to(
                    &mut batch,
                    entry,
                    leader_check,
                    ProposalOrigin::Peer(answer),
                    term,
                );
            } else {
                let _ = answer.send(ProposalAppendOutcome::Dropped);
            }
        }
        self.append_batch(batch, term);
    }

    fn append_to(
        &mut self,
        batch: &mut ProposalBatch,
        entry: bytes::Bytes,
        leader_check: LeaderCheck,
        origin: ProposalOrigin,
        term: u64,
    ) {
        if let LeaderCheck::Command = leader_check {
            self.append_batch(std::mem::take(batch), term);
            let command = decode(&entry).expect("a proposed log entry can always be decoded");
            let outcome = match command.quota_checked_at() {
                None => Some(self.append_membership_change(&command, &entry)),
                Some(index) if self.is_quota_check_current(index) => None,
                Some(_) => Some(ProposalAppendOutcome::Rejected(
                    ProposalRejection::Unhealthy,
                )),
            };
            if let Some(outcome) = outcome {
                return self.report_append_result(origin, outcome, term);
            }
        }
        if batch.bytes + entry.len() > tuning::append_bytes() {
            self.append_batch(std::mem::take(batch), term);
        }
        if let LeaderCheck::Quota(growth) = leader_check {
            let index = self.raft.raft.raft_log.last_index() + batch.entries.len() as u64 + 1;
            if let Some(outcome) = self.reserve_space(growth, &entry, index) {
                return self.report_append_result(origin, outcome, term);
            }
        }
        batch.bytes += entry.len();
        batch.entries.push(Entry {
            data: entry,
            ..Entry::default()
        });
        batch.origins.push(origin);
    }

    fn append_batch(&mut self, batch: ProposalBatch, term: u64) {
        assert!(
            !cfg!(simulated)
                || batch.origins.len() == batch.entries.len()
                    && batch.bytes
                        == batch
                            .entries
                            .iter()
                            .map(|entry| entry.data.len())
                            .sum::<usize>()
                    && (batch.entries.len() == 1 || batch.bytes <= tuning::append_bytes()),
            "only a single proposal may exceed the size of a batch"
        );
        if batch.entries.is_empty() {
            return;
        }
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.set_entries(batch.entries.into());
        // Raft drops the whole batch if too much is uncommitted, so none of it was appended.
        let appended = match self.raft.step(message) {
            Ok(()) => ProposalAppendOutcome::Accepted,
            Err(_) => {
                self.release_dropped_space();
                ProposalAppendOutcome::Dropped
            }
        };
        for origin in batch.origins {
            self.report_append_result(origin, appended, term);
        }
    }

    /// Tells the source of a proposal, `origin`, whether the proposal was appended to the log in `term`.
    fn report_append_result(
        &mut self,
        origin: ProposalOrigin,
        appended: ProposalAppendOutcome,
        term: u64,
    ) {
        match (origin, appended) {
            (ProposalOrigin::Local(_), ProposalAppendOutcome::Accepted) => {}
            (ProposalOrigin::Local(request_id), ProposalAppendOutcome::Dropped) => {
                self.proposals.mark_dropped(request_id, term)
            }
            (ProposalOrigin::Local(request_id), ProposalAppendOutcome::Rejected(hindrance)) => {
                self.proposals.reject(request_id, term, hindrance);
            }
            (ProposalOrigin::Peer(answer), appended) => {
                let _ = answer.send(appended);
            }
        }
    }
}

#[derive(Default)]
struct ProposalBatch {
    entries: Vec<Entry>,
    origins: Vec<ProposalOrigin>,
    bytes: usize,
}

/// The source of a proposal: a request on this member, or a peer. After trying to append the proposal to the log, the
/// leader reports the result to that source.
enum ProposalOrigin {
    /// The proposal comes from a request that this member handles itself. The value is the request id.
    Local(u64),
    /// The proposal was forwarded by a peer. The peer waits on this channel to learn whether the proposal was appended.
    Peer(oneshot::Sender<ProposalAppendOutcome>),
}
