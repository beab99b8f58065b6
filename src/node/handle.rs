//! The handle through which the rest of the server uses a running member.

use super::conf_change::{LeaderCheck, ProposalRejection};
use super::event::EventLoopInput;
use super::proposal::send_state::ProposalSendState;
use super::proposal::{Proposal, ProposalOutcome, WritePermits};
use super::shared::SharedNodeState;
use super::startup::{StartupCatchUpTracker, is_restore_complete};
use super::versions::{needs_newer_cluster, required_cluster_version};
use super::{NodeStatus, OpenWatches, ReadView};
use crate::config::{Config, REQUEST_BYTES_MAX};
#[cfg(simulated)]
use crate::hold::{self, HoldPoint};
use crate::metrics::MemberMetrics;
use crate::observer::Observer;
use crate::platform::{BackgroundPool, WatchChannelReceiver};
use crate::preemption;
use crate::state::{Alarm, AlarmChange, Caller, Command, MemberOp, Op, State, Version};
use crate::storage::BackupStream;
use crate::wire::entry;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, oneshot, watch};
use tokio::time::Instant;

/// Maximum number of proposals that may wait for their result on one member. Each waiting proposal keeps its log entry
/// in memory. Further proposals wait for their turn.
const PROPOSALS_WAITING_MAX: usize = 10_000;

/// Maximum number of callers that wait for a ReadIndex on one member.
const READS_WAITING_MAX: usize = 50_000;

/// Places in the event loop's queue that proposals and reads leave free, because a full queue drops raft's messages.
const EVENTS_RESERVED: usize = 1024;

/// Interval at which the first waiting call looks for room in the event loop's queue.
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A handle to the running member. Clones refer to the same member.
#[derive(Clone)]
pub struct Node {
    inner: Arc<NodeInner>,
}

struct NodeInner {
    config: Config,
    observer: Arc<dyn Observer>,
    events: mpsc::Sender<EventLoopInput>,
    view: WatchChannelReceiver<Arc<ReadView>>,
    status: watch::Receiver<NodeStatus>,
    common: SharedNodeState,
    startup: StartupCatchUpTracker,
    proposals: Semaphore,
    reads: Semaphore,
    /// Orders the calls that wait for room in `events`.
    queue_turn: Semaphore,
}

/// Reason why a member could not return a result for a request, such as a timeout or the lack of a leader.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// No leader was known. If the request was a proposal, it was definitely not submitted to raft.
    #[error("no leader")]
    NoLeader,
    /// The request timed out. This error is also returned for a proposal if the member installs a raft snapshot that
    /// may include the proposed entry.
    ///
    /// If the request was a proposal, its outcome is unknown. It may have been applied already, it may be applied
    /// later, or it may never be applied.
    #[error("request timed out")]
    Timeout,
    /// The request had to wait until this member applied a certain log index, and the deadline passed first.
    #[error("request timed out, waiting for the applied index took too long")]
    WaitTimeout,
    /// The member is shutting down. If the request was a proposal, it may still be applied.
    #[error("server stopped")]
    Stopped,
    /// Too many requests are pending on this member. If the request was a proposal, it was definitely not submitted to
    /// raft.
    #[error("too many requests")]
    TooManyRequests,
    /// The proposal was rejected for a temporary reason, before it was appended to the raft log. Either it is a
    /// membership change that is unsafe at the moment, or it needs a newer cluster version. The proposal will
    /// definitely not be applied.
    #[error(transparent)]
    Hindered(#[from] ProposalRejection),
    /// The log entry for the request would be larger than `max_request_bytes`. The request was definitely not proposed.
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
        events: mpsc::Sender<EventLoopInput>,
        view: WatchChannelReceiver<Arc<ReadView>>,
        status: watch::Receiver<NodeStatus>,
        common: SharedNodeState,
        startup: StartupCatchUpTracker,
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
                queue_turn: Semaphore::new(1),
            }),
        }
    }

    /// Returns the member's configuration.
    pub fn config(&self) -> &Config {
        &self.inner.config
    }

    /// Returns the member's `Observer`. The observer is a hook that is notified of events on this member, for example
    /// each time a log entry is applied.
    pub fn observer(&self) -> &dyn Observer {
        self.inner.observer.as_ref()
    }

    /// Returns the member's raft id.
    pub fn member_id(&self) -> u64 {
        self.inner.config.member_id
    }

    /// Returns the Gatehouse version of this member. The version of the cluster as a whole may be lower; that version
    /// is kept in the replicated state.
    pub fn version(&self) -> Version {
        self.inner.common.version
    }

    /// Returns a read-only snapshot of the state that this member has applied so far. The snapshot may be stale,
    /// because the member may lag behind the cluster.
    pub fn view(&self) -> Arc<ReadView> {
        preemption::around(self.member_id(), || self.inner.view.get())
    }

    /// Like [`Node::view`], for a caller that holds a mutex, and so must not be preempted in a simulation.
    pub(crate) fn view_under_lock(&self) -> Arc<ReadView> {
        self.inner.view.get()
    }

    /// Returns the member's current status, such as its raft term and the size of its store. The method never waits.
    pub fn status(&self) -> NodeStatus {
        preemption::around(self.member_id(), || *self.inner.status.borrow())
    }

    pub(crate) fn metrics(&self) -> &MemberMetrics {
        &self.inner.common.metrics
    }

    /// Returns a boolean that is true while the store is being defragmented. Callers can wait for the boolean to
    /// change.
    pub fn defragments(&self) -> &WatchChannelReceiver<bool> {
        &self.inner.common.is_defragmenting
    }

    /// Returns a new request id. The id is unique in the whole cluster, even across restarts of members.
    pub fn next_request_id(&self) -> u64 {
        self.inner.common.request_ids.next()
    }

    /// Asks the member to check that its in-memory state equals the state that a restart would derive from the store.
    /// The member reports the result to its `Observer` hook. This method exists only in simulation builds.
    #[cfg(simulated)]
    pub fn compare_derived(&self) {
        // The comparison is skipped if the member is overloaded or stopping.
        let _ = self.submit(EventLoopInput::CompareStateWithStore);
    }

    pub(super) fn shared(&self) -> &SharedNodeState {
        &self.inner.common
    }

    /// Returns the registry of the member's open watches.
    pub fn watches(&self) -> &Arc<OpenWatches> {
        &self.inner.common.watches
    }

    /// Returns the time until lease `id` expires, according to this member's clock. Returns `None` if the member does
    /// not know the lease.
    pub fn lease_time_left(&self, id: i64) -> Option<Duration> {
        self.lease_times(id).map(|(_, left)| left)
    }

    /// Returns the granted TTL of lease `id` in seconds, and its remaining time.
    pub(super) fn lease_times(&self, id: i64) -> Option<(i64, Duration)> {
        let deadlines = &self.inner.common.lease_clock;
        preemption::around(self.member_id(), || deadlines.ttl_and_remaining_time(id))
    }

    /// Acts as a read barrier: returns a snapshot of the state that contains every write that was acknowledged before
    /// this call.
    ///
    /// The method gets the commit index through a ReadIndex request, which concurrent callers share. It then waits
    /// until this member has applied the log up to that commit index.
    ///
    /// # Errors
    /// Returns the errors of [`Node::read_index`], or [`NodeError::WaitTimeout`] if the commit index is not applied in
    /// time.
    pub async fn barrier(&self, deadline: Instant) -> Result<Arc<ReadView>, NodeError> {
        let last_barrier = &self.shared().last_barrier;
        let began = last_barrier.now();
        let index = self.read_index(deadline).await?;
        let view = self.wait_applied(index, deadline).await?;
        last_barrier.record(began);
        if is_restore_complete(&view) {
            self.inner.startup.finish();
        }
        Ok(view)
    }

    /// Returns a snapshot of the state that is recent enough for a linearizable read.
    ///
    /// Unlike [`Node::barrier`], this method makes no ReadIndex request in a single-member cluster. None is needed
    /// there, because no other member can acknowledge writes. As a consequence, the method can succeed even if the
    /// event loop is stuck, so health checks must not use it.
    pub(crate) async fn linearizable_view(
        &self,
        deadline: Instant,
    ) -> Result<Arc<ReadView>, NodeError> {
        let index = self
            .inner
            .common
            .single_member_read_index
            .load(Ordering::Acquire);
        if index == 0 || self.inner.events.is_closed() {
            return self.barrier(deadline).await;
        }
        self.wait_applied(index, deadline).await
    }

    /// Whether this member has caught up with the cluster far enough to serve requests from its local state.
    /// [`StartupCatchUpTracker`] defines the condition. The result is false right after the member starts. Once it is true, it
    /// stays true.
    pub(crate) fn has_caught_up(&self) -> bool {
        let startup = &self.inner.startup;
        if !startup.is_finished()
            && startup.is_undisputed.get()
            && startup.has_replayed(&self.view(), self.config())
        {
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
        let replayed = async {
            (self.wait_for_view(|view| startup.has_replayed(view, self.config()))).await?;
            startup.is_undisputed.wait_for(|it| *it).await.map(drop)
        };
        tokio::select! {
            biased;
            replayed = replayed => replayed.ok_or(NodeError::Stopped)?,
            view = self.barrier(deadline) => drop(view?),
        };
        let revised = timeout_at(deadline, self.wait_for_view(is_restore_complete)).await;
        let view = revised.ok_or(NodeError::Timeout)?;
        view.ok_or(NodeError::Stopped)?;
        startup.finish();
        Ok(())
    }

    /// Returns the cluster's commit index, as it was at some moment during this call. The index comes from a ReadIndex
    /// request, which concurrent callers share. The method does not wait until this member has applied the log up to
    /// that index.
    ///
    /// # Errors
    /// Returns [`NodeError::NoLeader`] or [`NodeError::Timeout`] at the deadline, [`NodeError::TooManyRequests`] on
    /// overload, and [`NodeError::Stopped`] if the member stops.
    pub async fn read_index(&self, deadline: Instant) -> Result<u64, NodeError> {
        #[cfg(simulated)]
        hold::pass(self.member_id(), HoldPoint::Barrier(None)).await;
        let permit = self.inner.reads.try_acquire();
        let _permit = permit.map_err(|_| NodeError::TooManyRequests)?;
        self.wait_for_queue(deadline).await?;
        let (caller, index) = oneshot::channel();
        self.submit(EventLoopInput::ReadIndex(caller))?;
        if let Some(index) = timeout_at(deadline, index).await {
            return index.map_err(|_| NodeError::Stopped);
        }
        self.metrics().failed_reads.add(1);
        Err(match self.status().leader {
            0 => NodeError::NoLeader,
            _ => NodeError::Timeout,
        })
    }

    /// Waits until this member has applied the log entry at `index`. Returns a snapshot of the state that includes that
    /// entry, and possibly later ones.
    ///
    /// # Errors
    /// Returns [`NodeError::WaitTimeout`] at the deadline, and [`NodeError::Stopped`] if the member stops.
    pub async fn wait_applied(
        &self,
        index: u64,
        deadline: Instant,
    ) -> Result<Arc<ReadView>, NodeError> {
        #[cfg(simulated)]
        hold::pass(self.member_id(), HoldPoint::Barrier(Some(index))).await;
        let reached = self.wait_for_view(|view| view.applied_index() >= index);
        match timeout_at(deadline, reached).await {
            Some(Some(view)) => Ok(view),
            Some(None) => Err(NodeError::Stopped),
            None => Err(NodeError::WaitTimeout),
        }
    }

    /// Waits until `predicate` returns true for a read-only snapshot of the member's state, and returns that snapshot.
    /// The predicate is first called with the current state, and then again whenever the state changes. Returns `None`
    /// if the member stops first.
    pub async fn wait_for_view(
        &self,
        mut predicate: impl FnMut(&ReadView) -> bool,
    ) -> Option<Arc<ReadView>> {
        preemption::point(self.member_id());
        let view = self.inner.view.wait_for(|view| predicate(view)).await;
        preemption::point(self.member_id());
        view
    }

    /// Returns the member's current state, together with a stream that produces a backup of that state. The stream is
    /// prepared on the `background` thread pool.
    ///
    /// As long as the stream exists, the store cannot reuse the space of overwritten or deleted data.
    ///
    /// # Errors
    /// Returns [`NodeError::Timeout`] if the deadline passes. Returns [`NodeError::Stopped`] if the member stops. A
    /// failure to read the store also stops the member.
    pub async fn backup(
        &self,
        deadline: Instant,
        background: &BackgroundPool,
    ) -> Result<(State, BackupStream), NodeError> {
        let (caller, snapshot) = oneshot::channel();
        self.submit(EventLoopInput::Backup(caller))?;
        let snapshot = timeout_at(deadline, snapshot)
            .await
            .ok_or(NodeError::Timeout)?;
        let (state, snapshot) = snapshot.map_err(|_| NodeError::Stopped)?;
        let backup = background.run(|| BackupStream::new(snapshot)).await;
        let backup = backup.map_err(|_| NodeError::Stopped)?;
        Ok((state, backup.map_err(|_| NodeError::Stopped)?))
    }

    /// Raises `alarm` for the member with the id `id`. The alarm is proposed as a raft log entry, so that all members
    /// learn of it.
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

    /// Defragments the store in order to shrink its file. The call has no timeout. The member keeps serving meanwhile.
    ///
    /// # Errors
    /// Returns [`NodeError::NotDefragmented`] if defragmentation fails, [`NodeError::TooManyRequests`] on overload, and
    /// [`NodeError::Stopped`] if the member stops.
    pub async fn defragment(&self) -> Result<(), NodeError> {
        let (caller, done) = oneshot::channel();
        self.submit(EventLoopInput::Defragment(caller))?;
        match done.await {
            Ok(true) => Ok(()),
            Ok(false) => Err(NodeError::NotDefragmented),
            Err(_) => Err(NodeError::Stopped),
        }
    }

    /// Proposes `command` to raft, and waits until this member has applied it. If this member is not the leader, the
    /// proposal is forwarded to the leader. The method retries the proposal only if it is certain that the earlier
    /// attempt was not applied and never will be.
    ///
    /// # Errors
    /// The documentation of each [`NodeError`] variant says whether the command may still be applied after that error.
    /// This method never returns [`NodeError::WaitTimeout`].
    pub async fn propose(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<ProposalOutcome, NodeError> {
        self.propose_holding(None, &command, deadline).await
    }

    /// Like [`Node::propose`]. Once the proposal is sent, `permits` are held until it is applied or `deadline` passes,
    /// even if the future is dropped.
    pub(crate) async fn propose_holding(
        &self,
        permits: Option<WritePermits>,
        command: &Command,
        deadline: Instant,
    ) -> Result<ProposalOutcome, NodeError> {
        let _permit = permit(&self.inner.proposals, deadline).await?;
        let entry = entry::encode(command);
        let bytes_max = match command.op {
            // The transport has already limited the size of a v2 request.
            Op::V2(_) => REQUEST_BYTES_MAX,
            _ => self.inner.config.max_request_bytes,
        };
        if entry.len() > bytes_max {
            return Err(NodeError::TooLarge);
        }
        let required_version = self.await_version(command, &entry, deadline).await?;
        self.wait_for_queue(deadline).await?;
        let stage = Arc::new(ProposalSendState::default());
        let (answer, outcome) = oneshot::channel();
        self.submit(EventLoopInput::Propose(Proposal {
            request_id: command.request_id,
            entry,
            leader_check: LeaderCheck::of(command),
            required_version,
            deadline,
            stage: Arc::clone(&stage),
            answer,
            permits,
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

    /// Returns the minimum cluster version that `command` requires. If the cluster's version is still lower, the method
    /// first waits for it to rise, for at most one election timeout.
    ///
    /// One election timeout is enough for a new cluster, which raises its version right after it starts. It is not
    /// enough for a rolling upgrade to finish.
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

    /// Returns the hash (digest) that the replicated state had after the log entry at `index` was applied. Returns
    /// `None` unless this member applied that entry recently.
    pub(super) fn digest_at(&self, index: u64) -> Option<u64> {
        self.inner.common.digests.at(index)
    }

    /// Waits until the event loop's queue has room for a proposal or a read. The call polls, because the waiters of the
    /// channel itself would take every place that becomes free, and leave none for the messages of peers.
    async fn wait_for_queue(&self, deadline: Instant) -> Result<(), NodeError> {
        let events = &self.inner.events;
        let has_room = || events.capacity() > EVENTS_RESERVED || events.is_closed();
        if has_room() {
            return Ok(());
        }
        let room = async {
            let _turn = self.inner.queue_turn.acquire().await;
            while !has_room() {
                tokio::time::sleep(QUEUE_POLL_INTERVAL).await;
            }
        };
        let room = Box::pin(timeout_at(deadline, room)).await;
        room.ok_or(NodeError::TooManyRequests)
    }

    pub(super) fn submit(&self, event: EventLoopInput) -> Result<(), NodeError> {
        self.inner
            .events
            .try_send(event)
            .map_err(|error| match error {
                mpsc::error::TrySendError::Full(_) => NodeError::TooManyRequests,
                mpsc::error::TrySendError::Closed(_) => NodeError::Stopped,
            })
    }
}

async fn permit(
    semaphore: &Semaphore,
    deadline: Instant,
) -> Result<SemaphorePermit<'_>, NodeError> {
    if let Ok(permit) = semaphore.try_acquire() {
        return Ok(permit);
    }
    let permit = Box::pin(timeout_at(deadline, semaphore.acquire())).await;
    let permit = permit.and_then(Result::ok);
    permit.ok_or(NodeError::TooManyRequests)
}

/// Awaits `future` until `deadline`, and returns `None` if the deadline passes first. This function replaces
/// `tokio::time::timeout_at`, which the simulator's replacement for tokio does not provide.
pub(crate) async fn timeout_at<T>(deadline: Instant, future: impl Future<Output = T>) -> Option<T> {
    let left = deadline.saturating_duration_since(Instant::now());
    tokio::time::timeout(left, future).await.ok()
}
