//! The event loop: the single task that owns raft and the state. Each iteration drains the queued events, so that
//! proposals share a transaction and a sync. It then processes raft's `Ready` in [`EventLoop::process_ready`].

mod batches;
mod defragment;
mod members;
mod pending_growth;
mod preconditions;
mod propose;
mod quota;
mod read_index;
mod self_check;
mod snapshots;
mod status;
mod sweep;
mod tick;

use super::apply::{AppliedBatchResults, LogEntryApplier};
use super::auth_change_subscribers::AuthChangeSubscribers;
use super::barriers::ReadIndexBatcher;
use super::compaction::sweeper::CompactedVersionRemover;
use super::conf_change::PendingRemovals;
use super::defragmentation::DefragmentationState;
use super::event::{EventLoopInput, ForwardedProposal};
use super::failure::MemberError;
use super::histories::PeerHistories;
use super::lease::LeaseExpirer;
use super::log::RaftLogStore;
use super::peer::PeerTransport;
use super::peer::background_heartbeats::follower_busy_time;
use super::peer::guard;
use super::proposal::ProposalTracker;
use super::snapshot::inbox::SnapshotInbox;
use super::stall::StallTimer;
use super::ticker::RaftTicker;
use super::token::TokenLifetimeManager;
use super::versions::keeper::ClusterVersionUpgrader;
use super::{NodeStatus, OpenWatches, ReadView};
#[cfg(simulated)]
use crate::hold::{self, HoldPoint};
use crate::metrics::MemberMetrics;
use crate::observer::{ObservedEvent, Observer};
use crate::platform::{WatchChannelSender, charge_apply, drop_in_background, wait_for_reads};
use crate::tuning;
use crate::window::{self, ServerDelayPoint};
use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, RawNode, SnapshotStatus, StateRole};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::{mpsc, watch};

pub(super) struct EventLoop {
    pub(super) raft: RawNode<RaftLogStore>,
    pub(super) applier: LogEntryApplier,
    pub(super) proposals: ProposalTracker,
    pub(super) barriers: ReadIndexBatcher,
    pub(super) inbox: SnapshotInbox,
    pub(super) peers: PeerTransport,
    pub(super) stall: Arc<StallTimer>,
    pub(super) ticker: RaftTicker,
    pub(super) token_keeper: TokenLifetimeManager,
    pub(super) lease_keeper: LeaseExpirer,
    pub(super) version_keeper: ClusterVersionUpgrader,
    pub(super) histories: Arc<PeerHistories>,
    pub(super) watches: Arc<OpenWatches>,
    pub(super) auth_changes: Arc<AuthChangeSubscribers>,
    pub(super) queue: mpsc::Receiver<EventLoopInput>,
    pub(super) stop: watch::Receiver<bool>,
    pub(super) observer: Arc<dyn Observer>,
    pub(super) view: WatchChannelSender<Arc<ReadView>>,
    pub(super) status: watch::Sender<NodeStatus>,
    pub(super) metrics: Arc<MemberMetrics>,
    pub(super) is_defragmenting: WatchChannelSender<bool>,
    pub(super) swept_revision: WatchChannelSender<i64>,
    /// This member's applied index if it is the leader and the sole member of its cluster, and 0 otherwise. If the
    /// value is not 0, linearizable reads use it instead of sending a ReadIndex request.
    pub(super) sole_index: Arc<AtomicU64>,
    /// Proposals that other members have forwarded to this member. They are appended to the log after the event loop
    /// has handled all events of its current iteration.
    pub(super) forwarded: Vec<ForwardedProposal>,
    /// Term in which this member is the leader, or `None` if it is not the leader. This is the value that was last
    /// reported to the observer (the hook through which tests and the simulator watch the member).
    pub(super) leader_term: Option<u64>,
    /// Ticks since this member was removed from the cluster.
    pub(super) ticks_since_removal: u32,
    /// Work that must wait until raft's current `Ready` has been processed. The work consists of calls into raft and of
    /// store maintenance, such as defragmentation.
    pub(super) deferred: DeferredEventLoopWork,
    pub(super) quota_bytes: u64,
}

/// Work that the event loop postpones until it has processed the current `Ready`. The work has to wait because raft
/// must not be called between `ready` and `advance`.
#[derive(Default)]
pub(super) struct DeferredEventLoopWork {
    /// Ids of the peers to which messages could not be sent.
    unreachable: BTreeSet<u64>,
    /// Ids of the peers to which a snapshot could not be sent.
    pub(super) snapshot_lost: BTreeSet<u64>,
    /// Whether the pending ReadIndex request must be sent again. This is set when the leader has changed, or when the
    /// leader has just become able to answer ReadIndex requests.
    retry_read_index: bool,
    defragmentation: DefragmentationState,
    removals: PendingRemovals,
    growth: pending_growth::PendingGrowth,
    /// Log index up to which old entries are to be removed from the raft log, or `None` if no truncation has been
    /// requested.
    truncate_up_to: Option<u64>,
    /// Space that the last defragmentation could not free.
    unreclaimable_bytes: u64,
    /// Background removal of the key versions that compactions made obsolete.
    sweeper: CompactedVersionRemover,
}

impl EventLoop {
    /// Runs the event loop until the member shuts down. Any caller that is still waiting for a response at that point
    /// gets an error saying that the member has stopped.
    pub(super) async fn run(mut self) -> Result<(), MemberError> {
        let ended = self.run_until_stopped().await;
        // The store is synced when it is closed, even after an error. The audit log must be synced before the store.
        if ended.is_err() {
            self.applier.audit.sync_changes().await;
        }
        // A background task would keep the store open.
        let interrupted = self.interrupt_defragmentation().await;
        ended.and(interrupted)
    }

    async fn run_until_stopped(&mut self) -> Result<(), MemberError> {
        self.observer
            .recalled(self.raft.raft.term, self.raft.raft.vote);
        if self.raft.store().voters() == [self.raft.raft.id] {
            // The only voter need not wait for an election timeout.
            self.raft.campaign()?;
        }
        let mut events = Vec::with_capacity(tuning::events_per_wake());
        let mut progress = self.progress();
        loop {
            self.stall.stop();
            self.wait(&mut events).await;
            self.stall.start();
            wait_for_reads(self.raft.raft.id).await;
            self.check_readers()?;
            for event in events.drain(..) {
                if let EventLoopInput::Stop = event {
                    // With the applied index on disk, the next start can serve local reads without a quorum.
                    return self.applier.sync_store().await;
                }
                self.handle_event(event)?;
            }
            // A leader that has just stepped down drops its expiries here, instead of forwarding them.
            self.observe_role();
            self.propose();
            self.begin_read_index();
            if self.raft.has_ready() {
                self.process_ready().await?;
            }
            if let Some(index) = self.deferred.truncate_up_to.take() {
                let (log, observer) = (self.raft.mut_store(), self.observer.as_ref());
                self.applier.truncate_and_sync(index, log, observer).await?;
            }
            self.sweep().await?;
            self.defragment().await?;
            self.publish_status();
            assert!(
                self.forwarded.is_empty(),
                "forwarded proposals must be answered in their iteration"
            );
            if cfg!(simulated) {
                self.assert_consistent(&mut progress);
            }
        }
    }

    /// Waits for the next events and adds them to `events`. Does not wait if raft has work to do, or if a
    /// compaction or a defragmentation has another step to take.
    async fn wait(&mut self, events: &mut Vec<EventLoopInput>) {
        let has_maintenance = self.is_sweeping() || self.deferred.defragmentation.has_step();
        let busy = self.raft.has_ready() || has_maintenance;
        let deferred = &self.deferred;
        assert!(
            !cfg!(simulated)
                || busy
                || self.raft.raft.msgs.is_empty()
                    && !deferred.sweeper.is_running()
                    && (deferred.defragmentation.is_idle() || deferred.defragmentation.has_task()),
            "the event loop must not sleep while it has work"
        );
        #[cfg(simulated)]
        let sleeps = !busy && self.queue.is_empty();
        tokio::select! {
            biased;
            // A dropped sender counts as a stop, because no stop signal could ever arrive.
            _ = self.stop.wait_for(|stop| *stop) => events.push(EventLoopInput::Stop),
            // The caller checks for the storage failure.
            () = self.applier.storage.failed() => {}
            () = self.ticker.tick() => events.push(EventLoopInput::Tick),
            () = self.deferred.defragmentation.background_task_ended() => {}
            _ = self.queue.recv_many(events, tuning::events_per_wake()) => {}
            () = tokio::task::yield_now(), if busy => {}
        }
        // If each iteration takes longer than a heartbeat interval, a tick is always due. It must not starve the queue.
        if let [EventLoopInput::Tick] = events[..] {
            let waiting = std::iter::from_fn(|| self.queue.try_recv().ok());
            events.extend(waiting.take(tuning::events_per_wake()));
        }
        assert!(
            !cfg!(simulated)
                || !matches!(events[..], [EventLoopInput::Tick])
                || self.queue.is_empty(),
            "ticks must not starve the queue"
        );
        #[cfg(simulated)]
        if sleeps && crate::platform::simulate_wake_up().await {
            let room = tuning::events_per_wake().saturating_sub(events.len());
            events.extend(std::iter::from_fn(|| self.queue.try_recv().ok()).take(room));
        }
    }

    fn handle_event(&mut self, event: EventLoopInput) -> Result<(), MemberError> {
        match event {
            EventLoopInput::Tick => self.tick()?,
            EventLoopInput::Messages(messages) => {
                for message in messages {
                    self.step(message)?;
                }
            }
            EventLoopInput::Unreachable(peer) => {
                self.peers.mark_unreachable(peer);
                self.raft.report_unreachable(peer);
            }
            EventLoopInput::Propose(proposal) => self.proposals.add(proposal),
            EventLoopInput::PeerDiscovered { id, url } => self.peers.url_announced(id, &url),
            EventLoopInput::Removed => return Err(MemberError::Removed),
            EventLoopInput::Outdated(cluster) => {
                let own = self.applier.version;
                return Err(MemberError::Outdated { own, cluster });
            }
            EventLoopInput::Diverged { index, others } => {
                return Err(MemberError::Apart { index, others });
            }
            EventLoopInput::NotAppended {
                request_id,
                term,
                rejection,
            } => match rejection {
                None => self.proposals.mark_dropped(request_id, term),
                Some(rejection) => self.proposals.reject(request_id, term, rejection),
            },
            EventLoopInput::Forwarded(forwarded) => self.forwarded.extend(forwarded),
            EventLoopInput::ReadIndex(caller) => self.barriers.join(caller),
            EventLoopInput::SnapshotPart { part, answer } => {
                self.receive_snapshot_part(part, answer)?
            }
            EventLoopInput::SnapshotSent { to, id, complete } => {
                self.snapshot_sent(to, id, complete)
            }
            EventLoopInput::MoveLeader(to) => {
                // A follower would forward the transfer to a leader that did not receive the request.
                if self.raft.raft.state == StateRole::Leader {
                    self.raft.transfer_leader(to);
                }
            }
            EventLoopInput::HandOver(caller) => {
                let successor = self.best_transferee();
                if let Some(id) = successor {
                    self.raft.transfer_leader(id);
                }
                assert!(
                    !cfg!(simulated)
                        || successor.is_none()
                        || successor == self.raft.raft.lead_transferee,
                    "the caller must wait only for a transfer that raft has begun"
                );
                // The caller may have been dropped.
                let _ = caller.send(successor.is_some());
            }
            EventLoopInput::Defragment(caller) => self.deferred.defragmentation.request(caller),
            EventLoopInput::TruncateLog(index) => self.deferred.truncate_up_to = Some(index),
            EventLoopInput::Backup(caller) => {
                let snapshot = self.applier.storage.snapshot()?;
                // The caller may have been dropped.
                let _ = caller.send((self.applier.state.clone(), snapshot));
            }
            #[cfg(simulated)]
            EventLoopInput::CompareStateWithStore => {
                self.applier.compare_derived(self.raft.store())?
            }
            // `run` handles this event itself.
            EventLoopInput::Stop => {}
        }
        Ok(())
    }

    fn step(&mut self, message: Message) -> Result<(), MemberError> {
        self.peers.record_received(&message);
        if let Some(duration) = follower_busy_time(&message) {
            self.lease_keeper.member_was_busy(duration);
        }
        if guard::admit(&self.raft, &message)? {
            if message.get_msg_type() == MessageType::MsgAppend {
                self.lease_keeper.append_received(&message, &self.raft);
                if message.commit > self.raft.raft.raft_log.last_index() {
                    self.proposals.lags_behind();
                }
            }
            let (sender, term) = (message.from, message.term);
            let is_leader = self.raft.raft.state == StateRole::Leader;
            let stepped = if is_leader && message.get_msg_type() == MessageType::MsgReadIndex {
                self.serve_read_index(message)
            } else {
                self.raft.step(message)
            };
            // Raft rejects stale or unexpected messages, which are normal on a network.
            if let Err(reason) = stepped {
                tracing::debug!(%reason, "raft rejected a message");
            }
            if (sender, term) == (self.raft.raft.leader_id, self.raft.raft.term) {
                self.lease_keeper.leader_seen(term);
            }
        }
        self.check_log()
    }

    /// Processes one `Ready`. The order of the steps matters; see `ARCHITECTURE.md`.
    async fn process_ready(&mut self) -> Result<(), MemberError> {
        let mut ready = self.raft.ready();
        self.check_log()?;
        if let Some(soft_state) = ready.ss() {
            // A new leader may accept proposals that the old one dropped, and it has not seen the pending ReadIndex
            // request.
            if soft_state.leader_id != INVALID_ID {
                self.proposals.retry_dropped();
                self.deferred.retry_read_index = true;
            }
        }
        for read in ready.take_read_states() {
            self.barriers.handle_response(&read.request_ctx, read.index);
        }
        // A leader sends appends before it has synced them itself, so that all members write in parallel. This is safe
        // because it counts its own copy towards the quorum only after `advance`.
        self.send(ready.take_messages());
        if let Some(snapshot) = self.snapshot_to_install(ready.snapshot())? {
            // The snapshot replaces whole tables, so a copy of them would be outdated.
            self.interrupt_defragmentation().await?;
            let hard_state = ready.hs().cloned();
            let (log, proposals) = (self.raft.mut_store(), &mut self.proposals);
            let observer = self.observer.as_ref();
            let applier = &mut self.applier;
            let installed = applier.install(&snapshot, hard_state, log, proposals, observer);
            let results = installed.await?;
            charge_apply(self.raft.raft.id, self.applier.state.version_count()).await;
            self.deferred.sweeper.reset();
            self.publish(results).await?;
        }
        // These entries are durable on a quorum, so their callers need not wait for the sync below.
        self.apply(&ready.take_committed_entries()).await?;
        let (entries, hard_state) = (ready.take_entries(), ready.hs().cloned());
        let (log, observer) = (self.raft.mut_store(), self.observer.as_ref());
        let appended = self
            .applier
            .append(entries, hard_state, ready.must_sync(), log, observer);
        appended.await?;
        // Votes and acknowledgements may be sent only now that their data is durable.
        self.send(ready.take_persisted_messages());
        let mut light = self.raft.advance(ready);
        self.check_log()?;
        self.send(light.take_messages());
        self.apply(&light.take_committed_entries()).await?;
        self.raft.advance_apply();
        self.run_deferred_raft_calls();
        // Proposals that a new term made retryable, or that fit again, need not wait for the next event.
        self.propose();
        self.begin_read_index();
        Ok(())
    }

    fn run_deferred_raft_calls(&mut self) {
        for peer in std::mem::take(&mut self.deferred.unreachable) {
            self.raft.report_unreachable(peer);
        }
        for peer in std::mem::take(&mut self.deferred.snapshot_lost) {
            self.raft.report_snapshot(peer, SnapshotStatus::Failure);
        }
        if std::mem::take(&mut self.deferred.retry_read_index)
            && let Some(context) = self.barriers.retry()
        {
            self.raft.read_index(context);
        }
    }

    async fn publish(&mut self, results: AppliedBatchResults) -> Result<(), MemberError> {
        if !results.applied {
            return Ok(());
        }
        let state = &self.applier.state;
        if self.histories.applied(state, results.members_changed) && !results.installed {
            self.applier.sync_store().await?;
        }
        let term = self.raft.raft.term;
        self.publish_sole_member_index();
        self.token_keeper.applied(&self.applier.state);
        if results.installed {
            self.lease_keeper.installed(&self.applier.state);
            if cfg!(simulated) {
                self.assert_started_afresh();
            }
        }
        let index = self.applier.state.meta().applied_index;
        self.lease_keeper.applied(results.leases, index);
        if results.term_began {
            let first = self.status.borrow().applied_index + 1;
            self.lease_keeper
                .term_began(first..=index, results.term_start_index);
        }
        if results.members_changed {
            let closed = self.peers.set_members(self.applier.state.members());
            self.withdraw_snapshots_for(closed);
        }
        self.peers.set_cluster_version(self.applier.state.version());
        window::pass(ServerDelayPoint::CommitToPublish, self.raft.raft.id).await;
        #[cfg(simulated)]
        hold::pass(self.raft.raft.id, HoldPoint::Publication(index)).await;
        let state = self.applier.state.clone();
        let values = self.applier.storage.reader()?;
        let view = Arc::new(ReadView {
            state,
            term,
            values,
        });
        let generation = |view: &ReadView| view.state.meta().generation;
        let skips_auth_changes =
            results.installed && generation(&view) != generation(&self.view.watched().get());
        self.watches.queue_changes_and_publish(
            &results.effects,
            results.installed,
            view,
            &self.view,
        );
        if skips_auth_changes {
            self.auth_changes.publish_snapshot(&self.applier.state);
        }
        self.auth_changes.publish(&results.effects);
        self.observer.observe(ObservedEvent::Published { index });
        self.observer.published_state(&self.applier.state);
        // Update the size first, so that the quota check of the caller's next write includes this write.
        self.publish_status();
        for (answer, outcome) in results.answers {
            assert!(
                !cfg!(simulated) || outcome.index <= self.status.borrow().applied_index,
                "a caller must find its write in the status"
            );
            // The caller may have timed out.
            let _ = answer.send(Ok(outcome));
        }
        if self.raft.raft.state == StateRole::Leader {
            // Proposals dropped because of the limit on uncommitted entries may fit now.
            self.proposals.retry_dropped();
        }
        if results.is_large_deletion {
            drop_in_background(results.effects);
        }
        // A leader answers ReadIndex requests only after it has committed an entry in its own term.
        self.deferred.retry_read_index |= results.term_began;
        Ok(())
    }

    fn observe_role(&mut self) {
        let raft = &self.raft.raft;
        let leader_term = (raft.state == StateRole::Leader).then_some(raft.term);
        self.token_keeper.set_leader(raft.term, raft.leader_id);
        self.lease_keeper.set_leader_term(leader_term);
        self.version_keeper.set_leader_term(leader_term);
        if leader_term == self.leader_term {
            return;
        }
        let (term, leader) = (raft.term, leader_term.is_some());
        if !leader {
            self.withdraw_snapshots();
        }
        tracing::info!(term, leader, "role changed");
        self.observer.observe(ObservedEvent::Role { term, leader });
        self.leader_term = leader_term;
    }

    fn send(&mut self, messages: Vec<Message>) {
        for message in messages.iter().filter(|message| !message.reject) {
            match message.get_msg_type() {
                MessageType::MsgRequestVote => self.observer.voted(message.term, message.from),
                MessageType::MsgRequestVoteResponse => {
                    self.observer.voted(message.term, message.to)
                }
                _ => {}
            }
        }
        if cfg!(simulated) {
            self.observer.messages_sent(messages.len());
        }
        let messages = self.send_snapshots(messages);
        if !messages.is_empty() {
            self.deferred
                .unreachable
                .append(&mut self.peers.send(messages));
        }
    }

    /// Returns an error if the store failed while raft was reading the log. The event loop has to check for this
    /// itself, because raft cannot return such a failure to its caller.
    pub(super) fn check_log(&self) -> Result<(), MemberError> {
        self.raft
            .store()
            .take_failure()
            .map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// Returns an error if a request handler has failed to read from the store. The error stops the member, so that no
    /// other request reads corrupt data. A handler cannot stop the member itself, so the event loop checks on its
    /// behalf.
    fn check_readers(&self) -> Result<(), MemberError> {
        let failure = self.applier.storage.take_failure();
        failure.map_or(Ok(()), |failure| Err(failure.into()))
    }
}
