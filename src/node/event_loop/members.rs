//! Membership handling in the event loop. Only the leader knows which members are currently reachable, so the leader
//! checks that a membership change is safe before appending it to the log.

use super::EventLoop;
use crate::node::conf_change::{ProposalAppendOutcome, ProposalRejection, conf_change};
use crate::node::failure::MemberError;
use crate::observer::ObservedEvent;
use crate::planted::{Bug, planted};
use crate::state::{Command, MemberOp, MemberRole, Op};
use crate::storage::conf_state;
use bytes::Bytes;
use protobuf::Message as _;
use raft::StateRole;
use raft::eraftpb::{ConfChangeType, ConfChangeV2, Entry, EntryType, Message, MessageType};
use std::cmp::Reverse;
use std::sync::atomic::Ordering;

/// Share of the leader's log that a learner must have replicated before it can be promoted to a voter. The unit is
/// tenths, so 9 means 90 %. etcd uses the same threshold.
const LEARNER_READY_TENTHS: u64 = 9;

impl EventLoop {
    /// Appends a membership change to the leader's log. The change is not appended if an earlier membership change is
    /// still pending. It is also not appended if it is unsafe, either because some members are unreachable or because
    /// the learner to be promoted is too far behind.
    pub(super) fn append_membership_change(
        &mut self,
        command: &Command,
        entry: &Bytes,
    ) -> ProposalAppendOutcome {
        let change = conf_change(&command.op).expect("the caller passes only membership changes");
        // Raft would replace a second pending change with an empty entry. A removed leader must not accept further
        // changes.
        let is_removed = self.applier.state.is_removed(self.raft.raft.id);
        if is_removed || self.raft.raft.has_pending_conf() {
            return ProposalAppendOutcome::Dropped;
        }
        // An unauthorised caller must get the permission error from apply, and learn nothing about the members' health.
        let state = &self.applier.state;
        if state.permit(&command.caller, &command.op).is_ok()
            && let Some(rejection) = self.rejection_reason(&command.op)
        {
            return ProposalAppendOutcome::Rejected(rejection);
        }
        let change = ConfChangeV2 {
            context: entry.clone(),
            ..change
        };
        let mut entry = Entry::default();
        entry.set_entry_type(EntryType::EntryConfChangeV2);
        let data = change.write_to_bytes();
        entry.data = data
            .expect("encoding a small ConfChangeV2 message cannot fail")
            .into();
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.set_entries(vec![entry].into());
        let (appended, raft) = (self.raft.step(message), &self.raft.raft);
        assert!(
            !cfg!(simulated)
                || appended.is_err()
                || raft.pending_conf_index == raft.raft_log.last_index(),
            "an accepted membership change must be in the log"
        );
        match appended {
            Ok(()) => ProposalAppendOutcome::Accepted,
            Err(_) => ProposalAppendOutcome::Dropped,
        }
    }

    /// Passes membership changes to raft after the state machine has accepted them.
    ///
    /// One change is left out: the removal of this member itself. raft-rs requires a leader to be part of its own
    /// configuration. A removed leader therefore keeps using the old configuration, and counts itself towards the
    /// quorum, until it stops. This is safe, because every quorum of the old configuration overlaps every quorum of the
    /// new one.
    pub(super) fn apply_conf_changes(
        &mut self,
        changes: &[ConfChangeV2],
    ) -> Result<(), MemberError> {
        let own = self.raft.raft.id;
        for change in changes {
            let mut parts = change.changes.iter();
            let is_removed = parts.any(|part| {
                part.node_id == own && part.get_change_type() == ConfChangeType::RemoveNode
            });
            if !is_removed {
                self.raft.apply_conf_change(change)?;
            }
        }
        Ok(())
    }

    /// Syncs raft's `HardState`, whose commit index includes every applied entry, to disk. Call this after applying a
    /// membership change.
    ///
    /// Normally, a new commit index reaches the disk only with the next log entries. After a crash before then, the
    /// member would not know that the change is committed, and would use the old membership. It might then wait forever
    /// for the vote of a member that has left the cluster.
    ///
    /// # Errors
    /// Every error is fatal: the member must stop.
    pub(super) async fn sync_commit_index(&mut self) -> Result<(), MemberError> {
        let (log, observer) = (self.raft.mut_store(), self.observer.as_ref());
        self.applier
            .append(Vec::new(), None, true, log, observer)
            .await
    }

    /// Stops this member if it has been removed from the cluster and the remaining members no longer need it. Call this
    /// on every tick.
    ///
    /// - Normally, the member stops one election timeout after applying its own removal. The delay lets it tell the
    ///   others that the removal is committed, which they may not know yet.
    /// - If only one voter remains, this function never stops the member. That voter needs this member's vote to win an
    ///   election until it has applied the removal. It then rejects this member's raft messages, and that rejection
    ///   stops the member.
    ///
    /// # Errors
    /// Returns [`MemberError::Removed`] when the member must stop.
    pub(super) fn stop_if_removed(&mut self) -> Result<(), MemberError> {
        let is_removed = self.applier.state.is_removed(self.raft.raft.id);
        if is_removed && !self.is_needed_by_last_voter() {
            self.ticks_since_removal += 1;
            if self.ticks_since_removal > self.peers.election_ticks() {
                return Err(MemberError::Removed);
            }
        }
        Ok(())
    }

    /// Lets a member that cannot campaign, such as a learner, find out whether it has been removed. Its peers tell it
    /// only in response to a frame, and raft sends none without a leader.
    pub(super) fn probe_peers_if_idle(&self) {
        if !self.raft.raft.promotable() {
            self.peers.probe_if_all_silent();
        }
    }

    /// Whether the last remaining voter may still need this member's vote to win an election. Call it only after this
    /// member has been removed from the cluster. The result is true if the cluster had two voters before the removal,
    /// and this member was one of them.
    fn is_needed_by_last_voter(&self) -> bool {
        let raft = &self.raft.raft;
        let voters = raft.prs().conf().to_conf_state().voters;
        voters.len() == 2 && voters.contains(&raft.id)
    }

    /// Tells the request handlers whether linearizable reads may skip the ReadIndex request, by setting `sole_index`:
    /// - If this member is the only member and the leader, and has applied an entry of its term, the value is its
    ///   applied index. Reads use that index.
    /// - Otherwise the value is 0, and reads need a ReadIndex request.
    ///
    /// Call this before newly applied log entries become visible to reads.
    pub(super) fn publish_sole_member_index(&self) {
        let (raft, state) = (&self.raft.raft, &self.applier.state);
        let meta = state.meta();
        let is_sole = raft.state == StateRole::Leader
            && meta.applied_term == raft.term
            && (state.members().all(|(id, _)| id == raft.id) || planted(Bug::LeaderReadsAlone));
        let index = if is_sole { meta.applied_index } else { 0 };
        self.sole_index.store(index, Ordering::Release);
    }

    /// Compares the membership configuration that raft currently uses with the configuration that this member would
    /// load after a restart. The result goes to the observer, so that a simulation can check that the two are equal.
    /// The comparison is skipped on a member that has been removed from the cluster, because such a member never
    /// restarts.
    pub(super) fn check_raft_membership(&self) {
        if self.applier.state.is_removed(self.raft.raft.id) {
            return;
        }
        let mut raft_conf = self.raft.raft.prs().conf().to_conf_state();
        raft_conf.voters.sort_unstable();
        raft_conf.learners.sort_unstable();
        let equal = raft_conf == conf_state(&self.applier.state.image().members);
        let index = self.applier.state.meta().applied_index;
        if !equal {
            self.observer.state_differs(index, &["raft's members"]);
        }
        self.observer
            .observe(ObservedEvent::Compared { index, equal });
    }

    /// Checks whether the membership change `op` is safe at this moment. Returns the reason if it is unsafe, and `None`
    /// otherwise. The rules follow etcd's `mayAddMember`, `mayRemoveMember` and `isLearnerReady`
    /// (`server/etcdserver/server.go`).
    fn rejection_reason(&self, op: &Op) -> Option<ProposalRejection> {
        let Op::Member(op) = op else { return None };
        if let MemberOp::Promote(id) = op.change()
            && self.lags(*id)
        {
            return Some(ProposalRejection::LearnerLags);
        }
        let is_unreachable = |id: u64| id != self.raft.raft.id && self.peers.is_silent(id);
        let voters = self.applier.state.members();
        let voters = voters.filter(|(_, member)| member.role == MemberRole::Voter);
        let voters: Vec<u64> = voters.map(|(id, _)| id).collect();
        let active = voters.iter().filter(|id| !is_unreachable(**id)).count();
        let is_unhealthy = match op {
            // The reachable voters must form a quorum of the cluster with one more voter. This also applies to adding a
            // learner, because the learner will be promoted later. A single-member cluster is exempt, because it could
            // otherwise never grow.
            MemberOp::Add(_) => voters.len() > 1 && active <= voters.len().div_ceil(2),
            // A learner that has caught up may have failed since. Apply rejects the promotion of any other member.
            MemberOp::Promote(id) => {
                let role = self.applier.state.member(*id).map(|member| member.role);
                let active = active + usize::from(!is_unreachable(*id));
                role == Some(MemberRole::Learner) && active <= voters.len().div_ceil(2)
            }
            // Apply rejects the removal of the last voter, regardless of its health.
            MemberOp::Remove(_) if voters.len() == 1 => false,
            // Removing an unreachable member cannot cost the quorum.
            MemberOp::Remove(id) => {
                voters.contains(id) && !is_unreachable(*id) && active - 1 <= (voters.len() - 1) / 2
            }
            MemberOp::Unchecked(_)
            | MemberOp::Publish(_)
            | MemberOp::Update(..)
            | MemberOp::Alarm(_) => false,
        };
        is_unhealthy.then_some(ProposalRejection::Unhealthy)
    }

    /// Returns the voter that is best suited to take over leadership, or `None` if this member is not the leader or
    /// there is no other voter. A voter that is responding is preferred over one that is not. Among equally responsive
    /// voters, the one that has replicated the most log entries is chosen.
    pub(super) fn best_transferee(&self) -> Option<u64> {
        let raft = &self.raft.raft;
        if raft.state != StateRole::Leader {
            return None;
        }
        let members = self.applier.state.members();
        let others = members
            .filter(|(id, member)| member.role == MemberRole::Voter && *id != raft.id)
            .map(|(id, _)| id);
        others.max_by_key(|id| {
            let matched = raft.prs().get(*id).map(|progress| progress.matched);
            (!self.peers.is_silent(*id), matched, Reverse(*id))
        })
    }

    fn lags(&self, learner: u64) -> bool {
        let members = self.raft.raft.prs();
        let matched = |id| members.get(id).map(|progress| progress.matched);
        let (Some(learner_index), Some(leader_index)) =
            (matched(learner), matched(self.raft.raft.id))
        else {
            return false;
        };
        learner_index * 10 < leader_index * LEARNER_READY_TENTHS
    }
}
