//! Passes pending proposals to raft, or forwards them to the leader.

use super::EventLoop;
use crate::node::conf_change::{Appended, Hindrance};
use crate::node::event::Forwarded;
use crate::node::versions::is_early;
use crate::planted::{Bug, planted};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{INVALID_ID, StateRole};
use tokio::sync::oneshot;

/// Maximum size of the entries proposed to raft in one message, in bytes. Each message becomes one append to each
/// follower.
pub(in crate::node) const APPEND_BYTES_MAX: usize = 1 << 20;

impl EventLoop {
    /// Passes all pending proposals to raft if this member is the leader, and otherwise forwards them to the leader.
    pub(super) fn propose(&mut self) {
        let term = self.raft.raft.term;
        if self.raft.raft.state == StateRole::Leader {
            self.append(term);
            return;
        }
        for Forwarded { answer, .. } in self.forwarded.drain(..) {
            let _ = answer.send(Appended::No);
        }
        let leader = self.raft.raft.leader_id;
        if leader != INVALID_ID {
            self.peers.forward(leader, term, self.proposals.send(term));
        }
    }

    /// Appends local and forwarded proposals as leader of `term`, in as few raft messages as their size allows.
    fn append(&mut self, term: u64) {
        let mut batch = Batch::default();
        for proposal in self.proposals.send(term) {
            let origin = Origin::Own(proposal.request_id);
            let (entry, alone) = (proposal.entry, proposal.is_conf_change);
            if is_early(proposal.needs, &self.applier.state) {
                self.tell(origin, Appended::Hindered(Hindrance::OlderMembers), term);
            } else {
                self.append_to(&mut batch, entry, alone, origin, term);
            }
        }
        for Forwarded {
            term: expected,
            entry,
            is_conf_change,
            needs,
            answer,
        } in std::mem::take(&mut self.forwarded)
        {
            if expected == term && is_early(needs, &self.applier.state) {
                let _ = answer.send(Appended::Hindered(Hindrance::OlderMembers));
            } else if expected == term || planted(Bug::ForwardedInAnyTerm) {
                self.append_to(
                    &mut batch,
                    entry,
                    is_conf_change,
                    Origin::Peer(answer),
                    term,
                );
            } else {
                let _ = answer.send(Appended::No);
            }
        }
        self.append_batch(batch, term);
    }

    fn append_to(
        &mut self,
        batch: &mut Batch,
        entry: bytes::Bytes,
        is_conf_change: bool,
        origin: Origin,
        term: u64,
    ) {
        if is_conf_change {
            self.append_batch(std::mem::take(batch), term);
            let appended = self.append_change(&entry);
            self.tell(origin, appended, term);
            return;
        }
        if batch.bytes + entry.len() > APPEND_BYTES_MAX {
            self.append_batch(std::mem::take(batch), term);
        }
        batch.bytes += entry.len();
        batch.entries.push(Entry {
            data: entry,
            ..Entry::default()
        });
        batch.origins.push(origin);
    }

    fn append_batch(&mut self, batch: Batch, term: u64) {
        if batch.entries.is_empty() {
            return;
        }
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.raft.raft.id;
        message.set_entries(batch.entries.into());
        // Raft drops the whole batch if too much is uncommitted, so none of it was appended.
        let appended = match self.raft.step(message) {
            Ok(()) => Appended::Yes,
            Err(_) => Appended::No,
        };
        for origin in batch.origins {
            self.tell(origin, appended, term);
        }
    }

    /// Reports to the proposer whether its entry was appended in `term`.
    fn tell(&mut self, origin: Origin, appended: Appended, term: u64) {
        match (origin, appended) {
            (Origin::Own(_), Appended::Yes) => {}
            (Origin::Own(request_id), Appended::No) => self.proposals.refused(request_id, term),
            (Origin::Own(request_id), Appended::Hindered(hindrance)) => {
                self.proposals.hindered(request_id, hindrance);
            }
            (Origin::Peer(answer), appended) => {
                let _ = answer.send(appended);
            }
        }
    }
}

/// Proposals that are passed to raft in one message.
#[derive(Default)]
struct Batch {
    entries: Vec<Entry>,
    origins: Vec<Origin>,
    bytes: usize,
}

/// Source of a proposal, which receives its result.
enum Origin {
    /// A local call, identified by its request id.
    Own(u64),
    /// A peer that forwarded the proposal and waits for the result.
    Peer(oneshot::Sender<Appended>),
}
