//! The one task that owns raft and the state. Each wake takes everything that waits, so that proposals share a
//! transaction and a sync; then raft's `Ready` is worked off, step by step, in [`EventLoop::work_off`].

mod defragment;
mod members;
mod propose;
mod snapshots;
mod sweep;

pub(super) use propose::APPEND_BYTES_MAX;

use super::apply::{Applier, Done};
use super::barriers::Barriers;
use super::compaction::sweeper::Sweeper;
use super::event::{Event, Forwarded};
use super::failure::MemberError;
use super::lease::LeaseKeeper;
use super::log::Log;
use super::peer::Peers;
use super::peer::guard;
use super::proposal::{Proposal, Proposals};
use super::snapshot::inbox::Inbox;
use super::ticker::Ticker;
use super::token::TokenKeeper;
use super::versions::keeper::VersionKeeper;
use super::versions::needed_by_own;
use super::{NodeStatus, View, Watches};
use crate::metrics::MemberMetrics;
use crate::observer::{Observed, Observer};
use crate::platform::{Setter, charge_rows};
use crate::window::{self, Window};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{INVALID_ID, RawNode, SnapshotStatus, StateRole};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{mpsc, oneshot, watch};

/// Events taken in one wake: enough to share a sync, and few enough that a tick is not late.
const EVENTS_PER_WAKE_MAX: usize = 512;

pub(super) struct EventLoop {
    pub(super) raft: RawNode<Log>,
    pub(super) applier: Applier,
    pub(super) proposals: Proposals,
    pub(super) barriers: Barriers,
    pub(super) inbox: Inbox,
    pub(super) peers: Peers,
    pub(super) ticker: Ticker,
    pub(super) token_keeper: TokenKeeper,
    pub(super) lease_keeper: LeaseKeeper,
    pub(super) version_keeper: VersionKeeper,
    pub(super) watches: Arc<Watches>,
    pub(super) queue: mpsc::Receiver<Event>,
    pub(super) stop: watch::Receiver<bool>,
    pub(super) observer: Arc<dyn Observer>,
    pub(super) view: Setter<Arc<View>>,
    pub(super) status: watch::Sender<NodeStatus>,
    pub(super) metrics: Arc<MemberMetrics>,
    /// Whether the store is being built anew.
    pub(super) defragments: Setter<bool>,
    /// What reads wait for while the cluster has no other member.
    pub(super) sole_index: Arc<AtomicU64>,
    /// Proposals of other members that wait for the end of this wake.
    pub(super) forwarded: Vec<Forwarded>,
    /// The term in which this member led when the observer was last told, if it did.
    pub(super) led: Option<u64>,
    /// Ticks since this member was removed from the cluster.
    pub(super) farewell_ticks: u32,
    /// What raft must be told, but not while a `Ready` is being worked off, and what the store is asked for then.
    pub(super) later: Later,
}

/// raft may not be called between `ready` and `advance`, so some news waits until then.
#[derive(Default)]
pub(super) struct Later {
    /// Members whose messages were lost.
    unreachable: BTreeSet<u64>,
    /// Members whose snapshot cannot be sent.
    pub(super) snapshot_lost: BTreeSet<u64>,
    /// Who leads, or what the leader can answer, has changed: an outstanding ReadIndex round is asked again.
    ask_again: bool,
    /// Whoever waits for the store to be built anew.
    defragment: Vec<oneshot::Sender<bool>>,
    /// The log's entries up to this index are to go.
    outlived: Option<u64>,
    /// Versions that compactions have left to be removed.
    sweeper: Sweeper,
}

impl EventLoop {
    /// Runs until the member is told to stop. Whoever waits for an answer then learns that it has stopped.
    ///
    /// # Errors
    /// Why the member cannot go on.
    pub(super) async fn run(mut self) -> Result<(), MemberError> {
        self.observer
            .recalled(self.raft.raft.term, self.raft.raft.vote);
        if self.raft.store().voters() == [self.raft.raft.id] {
            // Nobody else could answer, so there is nothing to wait for.
            self.raft.campaign()?;
        }
        let mut events = Vec::with_capacity(EVENTS_PER_WAKE_MAX);
        loop {
            self.wait(&mut events).await;
            self.check_readers()?;
            for event in events.drain(..) {
                if let Event::Stop = event {
                    // With the applied index on disk, the next start can serve local reads without a quorum.
                    return self.applier.sync_store().await;
                }
                self.take(event)?;
            }
            self.propose();
            self.ask();
            if self.raft.has_ready() {
                self.work_off().await?;
            }
            if let Some(index) = self.later.outlived.take() {
                let (log, observer) = (self.raft.mut_store(), self.observer.as_ref());
                self.applier.let_go(index, log, observer).await?;
            }
            self.sweep().await?;
            self.defragment().await?;
            self.publish_status();
        }
    }

    /// Waits for events; not at all while raft or a compaction has something to do.
    async fn wait(&mut self, events: &mut Vec<Event>) {
        let busy = self.raft.has_ready() || self.is_sweeping();
        tokio::select! {
            biased;
            // A dropped sender counts as a stop: nobody could ever send one.
            _ = self.stop.wait_for(|stop| *stop) => events.push(Event::Stop),
            // The caller looks.
            () = self.applier.storage.failed() => {}
            () = self.ticker.tick() => events.push(Event::Tick),
            _ = self.queue.recv_many(events, EVENTS_PER_WAKE_MAX) => {}
            () = tokio::task::yield_now(), if busy => {}
        }
        if self.is_sweeping() {
            // If a step takes longer than a heartbeat interval, a tick is always due, and the queue would never have its turn.
            let waiting = std::iter::from_fn(|| self.queue.try_recv().ok());
            events.extend(waiting.take(EVENTS_PER_WAKE_MAX.saturating_sub(events.len())));
        }
    }

    fn take(&mut self, event: Event) -> Result<(), MemberError> {
        match event {
            Event::Tick => self.tick()?,
            Event::Messages(messages) => {
                for message in messages {
                    self.step(message)?;
                }
            }
            Event::Unreachable(peer) => {
                self.peers.lost(peer);
                self.raft.report_unreachable(peer);
            }
            Event::Propose(proposal) => self.proposals.add(proposal),
            Event::Met { id, url } => self.peers.meet(id, &url),
            Event::Removed => return Err(MemberError::Removed),
            Event::Outdated(cluster) => {
                let own = self.applier.version;
                return Err(MemberError::Outdated { own, cluster });
            }
            Event::Apart { index, others } => return Err(MemberError::Apart { index, others }),
            Event::Refused {
                request_id,
                term,
                hindrance,
            } => match hindrance {
                None => self.proposals.refused(request_id, term),
                Some(hindrance) => self.proposals.hindered(request_id, hindrance),
            },
            Event::Forwarded(forwarded) => self.forwarded.extend(forwarded),
            Event::ReadIndex(caller) => self.barriers.join(caller),
            Event::SnapshotPart { part, answer } => self.take_part(part, answer)?,
            Event::SnapshotSent { to, id, complete } => self.snapshot_sent(to, id, complete),
            Event::MoveLeader(to) => {
                // A follower would pass it on to a leader whom nobody has asked.
                if self.raft.raft.state == StateRole::Leader {
                    self.raft.transfer_leader(to);
                }
            }
            Event::HandOver(caller) => {
                let successor = self.successor();
                if let Some(id) = successor {
                    self.raft.transfer_leader(id);
                }
                // Whoever asked may have gone.
                let _ = caller.send(successor.is_some());
            }
            Event::Defragment(caller) => self.later.defragment.push(caller),
            Event::Outlived(index) => self.later.outlived = Some(index),
            Event::AwaitCompaction { revision, caller } => {
                self.later.sweeper.add_waiter(revision, caller);
            }
            Event::Backup(caller) => {
                let snapshot = self.applier.storage.snapshot()?;
                // Whoever asked may have gone.
                let _ = caller.send((self.applier.state.clone(), snapshot));
            }
            #[cfg(simulated)]
            Event::CompareDerived => self.applier.compare_derived(self.observer.as_ref())?,
            // The caller ends the loop instead of coming here.
            Event::Stop => {}
        }
        Ok(())
    }

    fn tick(&mut self) -> Result<(), MemberError> {
        self.raft.tick();
        self.peers.tick();
        if self.applier.state.is_removed(self.raft.raft.id) {
            // A removed member stays for an election timeout, so that the others hear of it: one that led is the only one to know
            // that the change is committed, and without it they might still count on its vote.
            self.farewell_ticks += 1;
            if self.farewell_ticks > self.peers.election_ticks() {
                return Err(MemberError::Removed);
            }
        }
        self.tick_snapshots()?;
        self.proposals.prune();
        self.proposals.try_refused_again();
        if let Some(context) = self.barriers.tick() {
            self.metrics.slow_reads.add(1);
            self.raft.read_index(context);
        }
        let tokens = self.token_keeper.tick(&self.applier.state);
        let leases = self.lease_keeper.tick(&self.applier.state);
        for proposal in tokens.chain(leases) {
            let needs = needed_by_own(&self.applier.state, &proposal.entry);
            self.proposals.add(Proposal { needs, ..proposal });
        }
        let state = &self.applier.state;
        let others = || self.peers.lowest_version(state.members().map(|(id, _)| id));
        if let Some(proposal) = self.version_keeper.tick(state, others) {
            // All members have just said that they understand it.
            self.proposals.add(proposal);
        }
        Ok(())
    }

    fn step(&mut self, mut message: Message) -> Result<(), MemberError> {
        self.peers.heard(&message);
        if guard::admit(&self.raft, &message)? {
            let leads = self.raft.raft.state == StateRole::Leader;
            if leads && message.get_msg_type() == MessageType::MsgReadIndex {
                for question in message.mut_entries().iter_mut() {
                    question.data = self.barriers.stamp(&question.data).into();
                }
            }
            // raft refuses what is stale or unexpected, which on a network is nothing special.
            if let Err(reason) = self.raft.step(message) {
                tracing::debug!(%reason, "raft refused a message");
            }
        }
        self.check_log()
    }

    /// Begins a ReadIndex round if one is due.
    fn ask(&mut self) {
        if let Some(context) = self.barriers.begin() {
            self.raft.read_index(context);
        }
    }

    /// Works off one `Ready`. The order matters.
    async fn work_off(&mut self) -> Result<(), MemberError> {
        let mut ready = self.raft.ready();
        self.check_log()?;
        if let Some(soft_state) = ready.ss() {
            // A new leader need not refuse what the old one refused, and knows nothing of what the old one was asked.
            if soft_state.leader_id != INVALID_ID {
                self.proposals.try_refused_again();
                self.later.ask_again = true;
            }
        }
        self.observe_role();
        for read in ready.take_read_states() {
            self.barriers.answered(&read.request_ctx, read.index);
        }
        // A leader's appends leave before its own disk has them: it counts its own vote only after `advance`, and so the
        // disks of all members work at the same time.
        self.send(ready.take_messages());
        if let Some(snapshot) = self.staged(ready.snapshot())? {
            let hard_state = ready.hs().cloned();
            let (log, proposals) = (self.raft.mut_store(), &mut self.proposals);
            let observer = self.observer.as_ref();
            let applier = &mut self.applier;
            let installed = applier.install(&snapshot, hard_state, log, proposals, observer);
            let done = installed.await?;
            self.later.sweeper.reset();
            self.publish(done).await?;
        }
        // A quorum has these, so whoever waits for them need not wait for the disk again.
        self.apply(&ready.take_committed_entries()).await?;
        let (entries, hard_state) = (ready.take_entries(), ready.hs().cloned());
        let (log, observer) = (self.raft.mut_store(), self.observer.as_ref());
        let appended = self
            .applier
            .append(entries, hard_state, ready.must_sync(), log, observer);
        appended.await?;
        // Votes and acknowledgements promise what is durable only now.
        self.send(ready.take_persisted_messages());
        let mut light = self.raft.advance(ready);
        self.check_log()?;
        self.send(light.take_messages());
        self.apply(&light.take_committed_entries()).await?;
        self.raft.advance_apply();
        self.tell_raft();
        // What a new term gave back, or a freed window lets in, need not wait for the next event.
        self.propose();
        self.ask();
        Ok(())
    }

    fn tell_raft(&mut self) {
        for peer in std::mem::take(&mut self.later.unreachable) {
            self.raft.report_unreachable(peer);
        }
        for peer in std::mem::take(&mut self.later.snapshot_lost) {
            self.raft.report_snapshot(peer, SnapshotStatus::Failure);
        }
        if std::mem::take(&mut self.later.ask_again)
            && let Some(context) = self.barriers.ask_again()
        {
            self.raft.read_index(context);
        }
    }

    async fn apply(&mut self, committed: &[Entry]) -> Result<(), MemberError> {
        let (log, proposals) = (self.raft.mut_store(), &mut self.proposals);
        let observer = self.observer.as_ref();
        let done = self.applier.apply(committed, log, proposals, observer)?;
        let rows = done.happened.iter().map(|entry| entry.writes.len()).sum();
        self.later.sweeper.count_written(&self.applier.state, rows);
        charge_rows(self.raft.raft.id, rows).await;
        self.tell_raft_of(&done.conf_changes)?;
        if cfg!(simulated) && done.members_decided {
            self.compare_members();
        }
        // A caller that has been answered must find its own write in any later view: publish, then answer.
        self.publish(done).await
    }

    async fn publish(&mut self, done: Done) -> Result<(), MemberError> {
        if !done.applied {
            return Ok(());
        }
        let term = self.raft.raft.term;
        self.publish_sole_index();
        self.token_keeper.applied(&self.applier.state);
        self.token_keeper.hand_over(&done.happened).await;
        if done.installed {
            self.lease_keeper.installed(&self.applier.state);
        }
        self.lease_keeper.applied(done.leases);
        if done.members_changed {
            self.peers.follow(self.applier.state.members());
        }
        self.peers.cluster_has(self.applier.state.version());
        window::pass(Window::CommitToPublish, self.raft.raft.id).await;
        let state = self.applier.state.clone();
        let index = state.meta().applied_index;
        let values = self.applier.storage.reader()?;
        let view = Arc::new(View {
            state,
            term,
            values,
        });
        self.watches
            .announce(done.happened, done.installed, view, &self.view);
        self.observer.observe(Observed::Published { index });
        // A caller's next write is held against the quota with this one counted.
        self.publish_status();
        for (answer, outcome) in done.answers {
            // A caller whose time is over has gone.
            let _ = answer.send(Ok(outcome));
        }
        if self.raft.raft.state == StateRole::Leader {
            // What was refused because too much was uncommitted may fit now.
            self.proposals.try_refused_again();
        }
        // Once it has committed in its own term, the leader answers.
        self.later.ask_again |= done.term_began;
        Ok(())
    }

    fn observe_role(&mut self) {
        let raft = &self.raft.raft;
        let leads = (raft.state == StateRole::Leader).then_some(raft.term);
        self.token_keeper.lead(leads);
        self.lease_keeper.lead(leads);
        self.version_keeper.lead(leads);
        if leads == self.led {
            return;
        }
        let (term, leader) = (raft.term, leads.is_some());
        if !leader {
            self.withdraw_snapshots();
        }
        tracing::info!(term, leader, "role changed");
        self.observer.observe(Observed::Role { term, leader });
        self.led = leads;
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
        let messages = self.send_snapshots(messages);
        if !messages.is_empty() {
            self.later
                .unreachable
                .append(&mut self.peers.send(messages));
        }
    }

    /// A store that fails while raft reads from it cannot tell raft, so it is asked here.
    pub(super) fn check_log(&self) -> Result<(), MemberError> {
        self.raft
            .store()
            .take_failure()
            .map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// A reader that finds the store corrupt can refuse its own call only; the next one may be given something wrong.
    fn check_readers(&self) -> Result<(), MemberError> {
        let failure = self.applier.storage.take_failure();
        failure.map_or(Ok(()), |failure| Err(failure.into()))
    }

    fn publish_status(&self) {
        let raft = &self.raft.raft;
        let now = NodeStatus {
            leader: raft.leader_id,
            term: raft.term,
            last_index: raft.raft_log.last_index(),
            applied_index: self.applier.state.meta().applied_index,
            db_size: self.applier.storage.size_bytes(),
            db_size_in_use: self.applier.storage.kept_bytes(),
        };
        self.metrics.committed.raise_to(raft.raft_log.committed);
        let leader_before = self.status.borrow().leader;
        if now.leader == INVALID_ID && leader_before != INVALID_ID {
            tracing::warn!(term = now.term, "lost the leader {leader_before:x}");
        } else if now.leader != leader_before {
            self.metrics.leader_changes.add(1);
            let since = self.peers.clock().unix_nanos();
            self.metrics.leader_since.store(since, Ordering::Relaxed);
            tracing::info!(term = now.term, "the leader is {:x}", now.leader);
        }
        self.status.send_if_modified(|status| {
            let changed = *status != now;
            *status = now;
            changed
        });
    }
}
