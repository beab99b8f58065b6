//! Forwards proposals to the leader, in batches, as separate RPCs on the main connection.

use super::PeerTransport;
use crate::message_hooks::{self, MessageDeliveryDecision, RaftMessageRpcId, RaftMessageSummary};
use crate::node::conf_change::ProposalAppendOutcome;
use crate::node::event::EventLoopInput;
use crate::node::histories::attach_history;
use crate::node::metadata::{MEMBER_ID_KEY, attach_id};
use crate::node::proposal::{OutgoingProposal, ProposalTracker};
use crate::pb::gatehousepb::ForwardRequest;
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::platform::{Channel, is_unsent};
use crate::tuning;
use tokio::time::Instant;

impl PeerTransport {
    /// Forwards the unsent `proposals` to `leader`, which may append them to its log only if its current term is `term`.
    /// They stay unsent if the leader's address is unknown, as it may be on a member that lags behind.
    ///
    /// The event loop receives an [`EventLoopInput::NotAppended`] for each proposal that the leader has definitely not
    /// appended. It receives no event for the other proposals, even if the leader's response is lost. Their outcome
    /// shows when this member applies the log.
    pub(in crate::node) fn forward(
        &mut self,
        leader: u64,
        term: u64,
        proposals: &mut ProposalTracker,
    ) {
        let Some(link) = self.links.get(&leader) else {
            return;
        };
        let channel = link.main.channel.clone();
        let mut batch = Vec::new();
        let mut bytes = 0;
        for proposal in proposals.send(term) {
            self.count_bulk(leader, proposal.entry.len());
            bytes += proposal.entry.len();
            if bytes > tuning::frame_bytes() && !batch.is_empty() {
                self.forward_batch(&channel, leader, term, std::mem::take(&mut batch));
                bytes = proposal.entry.len();
            }
            batch.push(proposal);
        }
        assert!(
            !cfg!(simulated) || bytes == batch_bytes(&batch),
            "the running size must be that of the open batch"
        );
        if !batch.is_empty() {
            self.forward_batch(&channel, leader, term, batch);
        }
    }

    /// Forwards all `proposals` to the leader in a single RPC. The proposals are batched because the overhead of one
    /// RPC is higher than the cost of executing one write.
    fn forward_batch(
        &self,
        channel: &Channel,
        leader: u64,
        term: u64,
        proposals: Vec<OutgoingProposal>,
    ) {
        assert!(
            !cfg!(simulated) || fits_one_call(&proposals),
            "a forwarded batch must be a single proposal, or several that fit into a frame"
        );
        let mut client = PeerClient::new(channel.clone());
        let events = self.events.clone();
        let (cluster_id, member_id) = (self.cluster_id, self.member_id);
        let history = self.histories.own();
        let fate = message_hooks::fate(self.member_id, leader);
        let message_id = message_hooks::sent(fate, || RaftMessageSummary {
            from: self.member_id,
            to: leader,
            kind: "prop",
            term,
            index: 0,
            entries: proposals.len() as u64,
            commit: 0,
        });
        if let Some(first) = proposals.first() {
            message_id.sent_as_rpc(leader, RaftMessageRpcId::Proposal(first.request_id));
        }
        tokio::spawn(async move {
            let fail = || {
                for proposal in &proposals {
                    proposal.stage.mark_forward_failed();
                }
            };
            match fate {
                // An RPC is sent once and cannot be duplicated.
                MessageDeliveryDecision::Sent | MessageDeliveryDecision::Twice(_) => {}
                MessageDeliveryDecision::Lost => return fail(),
                MessageDeliveryDecision::Late(delay) => tokio::time::sleep(delay).await,
            }
            let mut request = request(cluster_id, member_id, term, &proposals);
            attach_history(history, request.metadata_mut());
            let appended: Vec<ProposalAppendOutcome> = match client.propose(request).await {
                Ok(response) => {
                    let entries = response.into_inner().entries;
                    entries
                        .into_iter()
                        .map(ProposalAppendOutcome::from)
                        .collect()
                }
                Err(status) if is_unsent(&status) => {
                    vec![ProposalAppendOutcome::Dropped; proposals.len()]
                }
                Err(_) => return fail(),
            };
            for (proposal, appended) in proposals.iter().zip(appended) {
                let rejection = match appended {
                    ProposalAppendOutcome::Accepted => continue,
                    ProposalAppendOutcome::Dropped => None,
                    ProposalAppendOutcome::Rejected(rejection) => Some(rejection),
                };
                let event = EventLoopInput::NotAppended {
                    request_id: proposal.request_id,
                    term,
                    rejection,
                };
                // Fails only when the member has stopped.
                let _ = events.send(event).await;
            }
        });
    }
}

fn request(
    cluster_id: u64,
    sender: u64,
    term: u64,
    proposals: &[OutgoingProposal],
) -> tonic::Request<ForwardRequest> {
    let entries = proposals
        .iter()
        .map(|queued| queued.entry.clone())
        .collect();
    let mut request = tonic::Request::new(ForwardRequest {
        cluster_id,
        term,
        entries,
    });
    attach_id(MEMBER_ID_KEY, sender, request.metadata_mut());
    // Use the latest deadline. Callers with an earlier one time out without waiting for the leader's response.
    if let Some(last) = proposals.iter().map(|queued| queued.deadline).max() {
        request.set_timeout(last.saturating_duration_since(Instant::now()));
    }
    request
}

fn batch_bytes(proposals: &[OutgoingProposal]) -> usize {
    proposals.iter().map(|queued| queued.entry.len()).sum()
}

fn fits_one_call(proposals: &[OutgoingProposal]) -> bool {
    match proposals.len() {
        0 => false,
        1 => true,
        _ => batch_bytes(proposals) <= tuning::frame_bytes(),
    }
}
