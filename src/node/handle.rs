//! The handle through which the rest of the server uses a running member.

use super::conf_change::{ProposalRejection, conf_change};
use super::digests::StateDigestHistory;
use super::event::LoopEvent;
use super::lease::SharedLeaseDeadlines;
use super::proposal::send_state::ProposalSendState;
use super::proposal::{Proposal, ProposalOutcome, RequestIdGenerator};
use super::startup::StartupCatchUp;
use super::token::uses::RecentlyUsedTokens;
use super::versions::{needs_newer_cluster, required_cluster_version};
use super::{NodeStatus, OpenWatches, ReadView};
use crate::config::{Config, REQUEST_BYTES_MAX};
use crate::metrics::MemberMetrics;
use crate::observer::Observer;
use crate::platform::{BackgroundPool, Clock, WatchedValue};
use crate::state::{
    Alarm, AlarmChange, Caller, Command, MemberOp, MemberPublish, Op, State, TokenKey, Version,
};
use crate::storage::BackupStream;
use crate::wire::entry;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, oneshot, watch};
use tokio::time::Instant;

/// Maximum number of pending proposals on one member. Each holds its entry in memory.
const PROPOSALS_WAITING_MAX: usize = 10_000;

/// Maximum number of callers that wait for a ReadIndex on one member.
const READS_WAITING_MAX: usize = 50_000;

/// A handle to the running member. Clones refer to the same member.
#[derive(Clone)]
pub struct Node {
    inner: Arc<NodeInner>,
}

struct NodeInner {
    config: Config,
    observer: Arc<dyn Observer>,
    events: mpsc::Sender<LoopEvent>,
    view: WatchedValue<Arc<ReadView>>,
    status: watch::Receiver<NodeStatus>,
    common: SharedNodeState,
    startup: StartupCatchUp,
    proposals: Semaphore,
    reads: Semaphore,
}

/// State that request handlers and the event loop share directly, without passing events.
#[derive(Clone)]
pub(super) struct SharedNodeState {
    pub(super) request_ids: Arc<RequestIdGenerator>,
    pub(super) token_uses: Arc<RecentlyUsedTokens>,
    pub(super) lease_clock: Arc<SharedLeaseDeadlines>,
    pub(super) watches: Arc<OpenWatches>,
    pub(super) digests: Arc<StateDigestHistory>,
    pub(super) metrics: Arc<MemberMetrics>,
    /// This member's version.
    pub(super) version: Version,
    /// Whether the store is being defragmented.
    pub(super) is_defragmenting: WatchedValue<bool>,
    /// Index that linearizable reads can use without a ReadIndex. It is the applied index if this member leads a
    /// single-member cluster and has applied an entry of its term. Otherwise it is 0.
    pub(super) sole_index: Arc<AtomicU64>,
}

impl SharedNodeState {
    /// Creates the shared state. `first` is the member's initial state snapshot, and `boot_nonce` is a random number
    /// that differs for each start.
    pub(super) fn new(
        config: &Config,
        version: Version,
        first: Arc<ReadView>,
        boot_nonce: u64,
        clock: &Clock,
        defragments: WatchedValue<bool>,
    ) -> SharedNodeState {
        let state = &first.state;
        SharedNodeState {
            request_ids: Arc::new(RequestIdGenerator::from(boot_nonce)),
            token_uses: Arc::default(),
            lease_clock: Arc::new(SharedLeaseDeadlines::new(clock.clone(), state)),
            digests: Arc::new(StateDigestHistory::new(&state.meta())),
            watches: Arc::new(OpenWatches::new(first, config.watch.rechecks)),
            metrics: Arc::default(),
            version,
            is_defragmenting: defragments,
            sole_index: Arc::default(),
        }
    }
}

/// An error that prevents the node from returning the result of a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// No leader was known. If the request was a proposal, it was definitely not submitted to raft.
    #[error("no leader")]
    NoLeader,
    /// The deadline passed, or this member installed a raft snapshot that may include the proposed entry. If the
    /// request was a proposal, its outcome is unknown: it may have been applied, or may be applied later.
    #[error("request timed out")]
    Timeout,
    /// The member did not apply up to the required index before the deadline.
    #[error("request timed out, waiting for the applied index took too long")]
    WaitTimeout,
    /// The member is stopping; a proposal may still be applied.
    #[error("server stopped")]
    Stopped,
    /// Too many requests are pending on this member. If the request was a proposal, it was definitely not submitted to
    /// raft.
    #[error("too many requests")]
    TooManyRequests,
    /// A membership change is unsafe at the moment, or the entry needs a newer cluster version. The entry was
    /// definitely not proposed.
    #[error(transparent)]
    Hindered(#[from] ProposalRejection),
    /// The entry is larger than `max_request_bytes` and was definitely not proposed.
    #[error("request is too large")]
    TooLarge,
    /// This member is not the leader.
    #[error("not leader")]
    NotLeader,
    /// Defragmentation failed, and the store is unchanged.
    #[error("defragmentation failed")]
    NotDefragmented,
    /// The leadership transfer did not finish before the deadline. It may still succeed.
    #[error("request timed out, leader transfer took too long")]
    TransferTimeout,
}

impl Node {
    pub(super) fn new(
        config: Config,
        observer: Arc<dyn Observer>,
        events: mpsc::Sender<LoopEvent>,
        view: WatchedValue<Arc<ReadView>>,
        status: watch::Receiver<NodeStatus>,
        common: SharedNodeState,
        startup: StartupCatchUp,
    ) -> Node {
        Node {
            inner: Arc::new(NodeInner {
                config,
                observer,
                events,
                view,
                status,
                common,
                startup,
                proposals: Semaphore::new(PROPOSALS_WAITING_MAX),
                reads: Semaphore::new(READS_WAITING_MAX),
            }),
        }
    }

    /// Returns the member's configuration.
    pub fn config(&self) -> &Config {
        &self.inner.config
    }

    /// Returns the observer, the hook that is notified of the member's events, such as applied entries.
    pub fn observer(&self) -> &dyn Observer {
        self.inner.observer.as_ref()
    }

    /// Returns the member's raft id.
    pub fn member_id(&self) -> u64 {
        self.inner.config.member_id
    }

    /// Returns this member's version. The cluster version, which may be lower, is part of the replicated state.
    pub fn version(&self) -> Version {
        self.inner.common.version
    }

    /// Returns a read-only snapshot of this member's latest applied state. It may lag behind the cluster.
    pub fn view(&self) -> Arc<ReadView> {
        self.inner.view.get()
    }

    /// Returns the member's current raft and storage status, without waiting.
    pub fn status(&self) -> NodeStatus {
        *self.inner.status.borrow()
    }

    /// Returns the member's metrics.
    pub(crate) fn metrics(&self) -> &MemberMetrics {
        &self.inner.common.metrics
    }

    /// Returns a flag, which callers can wait on, that is true while the store is being defragmented. The member does
    /// no other work during that time.
    pub fn defragments(&self) -> &WatchedValue<bool> {
        &self.inner.common.is_defragmenting
    }

    /// Returns a request id that is unique across members and restarts.
    pub fn next_request_id(&self) -> u64 {
        self.inner.common.request_ids.next()
    }

    /// Makes the member compare its in-memory state with the state that a restart would load from the store, and report
    /// the result to its observer. Available only in simulation builds.
    #[cfg(simulated)]
    pub fn compare_derived(&self) {
        // The comparison is skipped if the member is overloaded or stopping.
        let _ = self.submit(LoopEvent::CompareDerived);
    }

    /// Records that a call presented the valid auth token identified by `key`. The member later reports the use through
    /// the raft log, which extends the token's lifetime.
    pub fn token_used(&self, key: TokenKey) {
        self.inner.common.token_uses.record(key);
    }

    /// Returns the registry of the member's open watches.
    pub fn watches(&self) -> &Arc<OpenWatches> {
        &self.inner.common.watches
    }

    /// Returns the remaining time of lease `id` by this member's clock, or `None` if the member does not know the
    /// lease.
    pub fn lease_time_left(&self, id: i64) -> Option<Duration> {
        self.inner.common.lease_clock.remaining_time(id)
    }

    /// Waits for a linearizable read point, and returns a state snapshot that contains every write acknowledged before
    /// this call. It performs a ReadIndex, shared with concurrent callers, and waits until that index is applied.
    ///
    /// # Errors
    /// Returns the errors of [`Node::read_index`], or [`NodeError::WaitTimeout`] if the index is not applied in time.
    pub async fn barrier(&self, deadline: Instant) -> Result<Arc<ReadView>, NodeError> {
        let index = self.read_index(deadline).await?;
        let view = self.wait_applied(index, deadline).await?;
        self.inner.startup.finish();
        Ok(view)
    }

    /// Returns a state snapshot for a linearizable read. Unlike [`Node::barrier`], it skips the ReadIndex in a
    /// single-member cluster, where no other member can acknowledge writes. Success therefore does not prove that the
    /// event loop is running, so health checks must not use this method.
    pub(crate) async fn linearizable_view(
        &self,
        deadline: Instant,
    ) -> Result<Arc<ReadView>, NodeError> {
        let index = self.inner.common.sole_index.load(Ordering::Acquire);
        if index == 0 || self.inner.events.is_closed() {
            return self.barrier(deadline).await;
        }
        self.wait_applied(index, deadline).await
    }

    /// Whether the member has caught up enough since its start to serve requests from its local state (see
    /// [`StartupCatchUp`]). Once true, it stays true.
    pub(crate) fn has_caught_up(&self) -> bool {
        let startup = &self.inner.startup;
        if !startup.is_finished() && startup.has_replayed(&self.view(), self.config()) {
            startup.finish();
        }
        startup.is_finished()
    }

    /// Waits until [`Node::has_caught_up`] is true.
    ///
    /// # Errors
    /// Returns the errors of [`Node::barrier`].
    pub(crate) async fn wait_until_caught_up(&self, deadline: Instant) -> Result<(), NodeError> {
        let startup = &self.inner.startup;
        let replayed = self.wait_for_view(|view| startup.has_replayed(view, self.config()));
        tokio::select! {
            biased;
            view = replayed => view.ok_or(NodeError::Stopped)?,
            view = self.barrier(deadline) => view?,
        };
        startup.finish();
        Ok(())
    }

    /// Performs a ReadIndex, shared with concurrent callers, and returns the cluster's commit index as of some point
    /// during the call. Does not wait until that index is applied.
    ///
    /// # Errors
    /// Returns [`NodeError::NoLeader`] or [`NodeError::Timeout`] at the deadline, [`NodeError::TooManyRequests`] on
    /// overload, and [`NodeError::Stopped`] if the member stops.
    pub async fn read_index(&self, deadline: Instant) -> Result<u64, NodeError> {
        let _permit = permit(&self.inner.reads)?;
        let (caller, index) = oneshot::channel();
        self.submit(LoopEvent::ReadIndex(caller))?;
        if let Some(index) = timeout_at(deadline, index).await {
            return index.map_err(|_| NodeError::Stopped);
        }
        self.metrics().failed_reads.add(1);
        Err(match self.status().leader {
            0 => NodeError::NoLeader,
            _ => NodeError::Timeout,
        })
    }

    /// Waits until the log entry at `index` is applied, and returns a state snapshot at that index or later.
    ///
    /// # Errors
    /// Returns [`NodeError::WaitTimeout`] at the deadline, and [`NodeError::Stopped`] if the member stops.
    pub async fn wait_applied(
        &self,
        index: u64,
        deadline: Instant,
    ) -> Result<Arc<ReadView>, NodeError> {
        let reached = self
            .inner
            .view
            .wait_for(|view| view.applied_index() >= index);
        match timeout_at(deadline, reached).await {
            Some(Some(view)) => Ok(view),
            Some(None) => Err(NodeError::Stopped),
            None => Err(NodeError::WaitTimeout),
        }
    }

    /// Waits until the member's state snapshot satisfies `predicate`, and returns that snapshot. The current snapshot
    /// is tested first. Returns `None` if the member stops before then.
    pub async fn wait_for_view(
        &self,
        mut predicate: impl FnMut(&ReadView) -> bool,
    ) -> Option<Arc<ReadView>> {
        self.inner.view.wait_for(|view| predicate(view)).await
    }

    /// Returns the current state and a backup of it. The backup is prepared on the `background` thread pool. While the
    /// backup is held, the store cannot reuse the space of data that is overwritten or deleted.
    ///
    /// # Errors
    /// Returns [`NodeError::Timeout`] at the deadline. Returns [`NodeError::Stopped`] if the member stops, which it
    /// also does if the store cannot be read.
    pub async fn backup(
        &self,
        deadline: Instant,
        background: &BackgroundPool,
    ) -> Result<(State, BackupStream), NodeError> {
        let (caller, snapshot) = oneshot::channel();
        self.submit(LoopEvent::Backup(caller))?;
        let snapshot = timeout_at(deadline, snapshot)
            .await
            .ok_or(NodeError::Timeout)?;
        let (state, snapshot) = snapshot.map_err(|_| NodeError::Stopped)?;
        let backup = background.run(|| BackupStream::new(snapshot)).await;
        let backup = backup.map_err(|_| NodeError::Stopped)?;
        Ok((state, backup.map_err(|_| NodeError::Stopped)?))
    }

    /// Raises `alarm` for member `id` by proposing it to raft.
    ///
    /// # Errors
    /// Returns the errors of [`Node::propose`].
    pub async fn raise_alarm(
        &self,
        id: u64,
        alarm: Alarm,
        deadline: Instant,
    ) -> Result<(), NodeError> {
        let active = true;
        let command = Command {
            request_id: self.next_request_id(),
            caller: Caller::INTERNAL,
            op: Op::Member(MemberOp::Alarm(AlarmChange { id, alarm, active })),
        };
        self.propose(command, deadline).await.map(drop)
    }

    /// Checks that this member believes itself to be the leader.
    ///
    /// # Errors
    /// Returns [`NodeError::NotLeader`] if it does not.
    pub fn check_leads(&self) -> Result<(), NodeError> {
        let leads = self.status().leader == self.member_id();
        leads.then_some(()).ok_or(NodeError::NotLeader)
    }

    /// Transfers leadership to member `to` and waits until this member sees `to` as the leader. Raft aborts the
    /// transfer after one election timeout. Proposals wait during the transfer.
    ///
    /// # Errors
    /// Returns [`NodeError::TransferTimeout`] at the deadline, [`NodeError::TooManyRequests`] on overload, and
    /// [`NodeError::Stopped`] if the member has stopped.
    pub async fn move_leader(&self, to: u64, deadline: Instant) -> Result<(), NodeError> {
        self.submit(LoopEvent::MoveLeader(to))?;
        self.await_leader(|leader| leader == to, deadline).await
    }

    /// Transfers leadership to another voter before shutdown, if this member is the leader and another voter exists.
    /// Waits for at most one election timeout.
    ///
    /// # Errors
    /// Returns the errors of [`Node::move_leader`].
    pub async fn hand_over(&self) -> Result<(), NodeError> {
        let (caller, successor) = oneshot::channel();
        self.submit(LoopEvent::HandOver(caller))?;
        let has_successor = successor.await.map_err(|_| NodeError::Stopped)?;
        if !has_successor {
            return Ok(());
        }
        let deadline = Instant::now() + self.config().election;
        let is_other = |leader| leader != self.member_id();
        self.await_leader(is_other, deadline).await
    }

    /// Waits until `is_wanted` returns true for the id of the current leader, as this member knows it.
    async fn await_leader(
        &self,
        is_wanted: impl Fn(u64) -> bool,
        deadline: Instant,
    ) -> Result<(), NodeError> {
        while !is_wanted(self.status().leader) {
            if Instant::now() >= deadline {
                return Err(NodeError::TransferTimeout);
            }
            tokio::time::sleep(self.config().heartbeat).await;
        }
        Ok(())
    }

    /// Defragments the store to shrink its file, without a timeout. The member does no other work meanwhile, so a
    /// leader may lose its leadership.
    ///
    /// # Errors
    /// Returns [`NodeError::NotDefragmented`] if defragmentation fails, [`NodeError::TooManyRequests`] on overload, and
    /// [`NodeError::Stopped`] if the member stops.
    pub async fn defragment(&self) -> Result<(), NodeError> {
        let (caller, done) = oneshot::channel();
        self.submit(LoopEvent::Defragment(caller))?;
        match done.await {
            Ok(true) => Ok(()),
            Ok(false) => Err(NodeError::NotDefragmented),
            Err(_) => Err(NodeError::Stopped),
        }
    }

    /// Announces this member to the cluster. Waits until the member has caught up with a quorum, then proposes its name
    /// and client URLs, unless the cluster has already recorded them.
    ///
    /// # Errors
    /// Returns the errors of [`Node::barrier`] and [`Node::propose`].
    pub async fn introduce(&self, deadline: Instant) -> Result<(), NodeError> {
        let view = self.barrier(deadline).await?;
        let config = self.config();
        let id = config.member_id;
        let own = MemberPublish {
            id,
            name: config.name.clone(),
            client_urls: config.advertise_client.clone(),
        };
        let is_known = view.state.member(id).is_some_and(|known| {
            (&known.name, &known.client_urls) == (&own.name, &own.client_urls)
        });
        if !is_known {
            let command = Command {
                request_id: self.next_request_id(),
                caller: Caller::INTERNAL,
                op: Op::Member(MemberOp::Publish(own)),
            };
            self.propose(command, deadline).await?;
        }
        Ok(())
    }

    /// Proposes `command`, forwarding it to the leader if necessary, and waits until this member has applied it. The
    /// command is proposed again only when it is certain that the earlier attempt was not applied and never will be.
    ///
    /// # Errors
    /// Each [`NodeError`] variant documents whether the command may still be applied. [`NodeError::WaitTimeout`] is
    /// never returned.
    pub async fn propose(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<ProposalOutcome, NodeError> {
        let _permit = permit(&self.inner.proposals)?;
        let entry = entry::encode(&command);
        let bytes_max = match command.op {
            // The transport has already limited the size of a v2 request.
            Op::V2(_) => REQUEST_BYTES_MAX,
            _ => self.inner.config.max_request_bytes,
        };
        if entry.len() > bytes_max {
            return Err(NodeError::TooLarge);
        }
        let required_version = self.await_version(&command, &entry, deadline).await?;
        let stage = Arc::new(ProposalSendState::default());
        let (answer, outcome) = oneshot::channel();
        self.submit(LoopEvent::Propose(Proposal {
            request_id: command.request_id,
            entry,
            is_conf_change: conf_change(&command.op).is_some(),
            required_version,
            deadline,
            stage: Arc::clone(&stage),
            answer,
        }))?;
        let pending = self.metrics().proposals.begin();
        match timeout_at(deadline, outcome).await {
            Some(Ok(answer)) => {
                pending.answered();
                Ok(answer?)
            }
            Some(Err(_)) if stage.is_outcome_unknown() => Err(NodeError::Timeout),
            Some(Err(_)) => Err(NodeError::Stopped),
            None if stage.abandon() && self.status().leader == 0 => Err(NodeError::NoLeader),
            None => Err(NodeError::Timeout),
        }
    }

    /// Returns the cluster version that a proposal requires, after waiting up to one election timeout for the cluster
    /// to reach that version. This is long enough for a new cluster, which raises its version right after startup, but
    /// not for a rolling upgrade to finish.
    async fn await_version(
        &self,
        command: &Command,
        entry: &Bytes,
        deadline: Instant,
    ) -> Result<Version, NodeError> {
        let view = self.view();
        let required_version = required_cluster_version(&view.state, command, entry);
        if !needs_newer_cluster(required_version, &view.state) {
            return Ok(required_version);
        }
        drop(view);
        let wait_deadline = deadline.min(Instant::now() + self.config().election);
        let upgraded = self.wait_for_view(|view| view.state.version() >= required_version);
        match timeout_at(wait_deadline, upgraded).await {
            Some(Some(_)) => Ok(required_version),
            Some(None) => Err(NodeError::Stopped),
            None => Err(ProposalRejection::OlderMembers.into()),
        }
    }

    /// Returns the hash of the replicated state as of log index `index`, if this member applied that entry recently.
    pub(super) fn digest_at(&self, index: u64) -> Option<u64> {
        self.inner.common.digests.at(index)
    }

    pub(super) fn submit(&self, event: LoopEvent) -> Result<(), NodeError> {
        self.inner
            .events
            .try_send(event)
            .map_err(|error| match error {
                mpsc::error::TrySendError::Full(_) => NodeError::TooManyRequests,
                mpsc::error::TrySendError::Closed(_) => NodeError::Stopped,
            })
    }
}

fn permit(semaphore: &Semaphore) -> Result<SemaphorePermit<'_>, NodeError> {
    semaphore
        .try_acquire()
        .map_err(|_| NodeError::TooManyRequests)
}

/// Awaits `future` until `deadline`, and returns `None` on timeout. The simulated tokio has no `timeout_at`.
async fn timeout_at<T>(deadline: Instant, future: impl Future<Output = T>) -> Option<T> {
    let left = deadline.saturating_duration_since(Instant::now());
    tokio::time::timeout(left, future).await.ok()
}
