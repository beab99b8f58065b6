//! What the rest of the server holds of a member.

use super::conf_change::{Hindrance, conf_change};
use super::digests::Digests;
use super::event::Event;
use super::lease::LeaseClock;
use super::proposal::stage::Stage;
use super::proposal::{Outcome, Proposal, RequestIds};
use super::startup::Startup;
use super::token::uses::TokenUses;
use super::versions::{is_early, needed};
use super::{NodeStatus, View, Watches};
use crate::config::{Config, REQUEST_BYTES_MAX};
use crate::metrics::MemberMetrics;
use crate::observer::Observer;
use crate::platform::{Background, Clock, Watched};
use crate::state::{
    Alarm, AlarmChange, Caller, Command, MemberOp, MemberPublish, Op, State, TokenKey, Version,
};
use crate::storage::Backup;
use crate::wire::entry;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, oneshot, watch};
use tokio::time::Instant;

/// Proposals that may wait at one member. Each holds its entry in memory.
const PROPOSALS_WAITING_MAX: usize = 10_000;

/// Callers that may wait for a ReadIndex at one member.
const READS_WAITING_MAX: usize = 50_000;

/// A handle on the running member; clones share it.
#[derive(Clone)]
pub struct Node {
    shared: Arc<Shared>,
}

struct Shared {
    config: Config,
    observer: Arc<dyn Observer>,
    events: mpsc::Sender<Event>,
    view: Watched<Arc<View>>,
    status: watch::Receiver<NodeStatus>,
    common: Common,
    startup: Startup,
    proposals: Semaphore,
    reads: Semaphore,
}

/// What calls share with the event loop, without asking it.
#[derive(Clone)]
pub(super) struct Common {
    pub(super) request_ids: Arc<RequestIds>,
    pub(super) token_uses: Arc<TokenUses>,
    pub(super) lease_clock: Arc<LeaseClock>,
    pub(super) watches: Arc<Watches>,
    pub(super) digests: Arc<Digests>,
    pub(super) metrics: Arc<MemberMetrics>,
    /// What this member understands.
    pub(super) version: Version,
    /// Whether the store is being built anew.
    pub(super) defragments: Watched<bool>,
    /// The applied index while this member leads a cluster that has no other, and has applied an entry of its term; else 0.
    pub(super) sole_index: Arc<AtomicU64>,
}

impl Common {
    /// What begins with the `first` view of a member. `boot_nonce` tells its lives apart.
    pub(super) fn new(
        config: &Config,
        version: Version,
        first: Arc<View>,
        boot_nonce: u64,
        clock: &Clock,
        defragments: Watched<bool>,
    ) -> Common {
        let state = &first.state;
        Common {
            request_ids: Arc::new(RequestIds::from(boot_nonce)),
            token_uses: Arc::default(),
            lease_clock: Arc::new(LeaseClock::new(clock.clone(), state)),
            digests: Arc::new(Digests::new(&state.meta())),
            watches: Arc::new(Watches::new(first, config.watch.rechecks)),
            metrics: Arc::default(),
            version,
            defragments,
            sole_index: Arc::default(),
        }
    }
}

/// Why the member could not say what became of a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// No leader was known; a proposal has definitely not been proposed.
    #[error("no leader")]
    NoLeader,
    /// The time is over, or this member got a snapshot in place of the entry; a proposal may have been applied, or may be
    /// yet.
    #[error("request timed out")]
    Timeout,
    /// The member did not reach an index in time.
    #[error("request timed out, waiting for the applied index took too long")]
    WaitTimeout,
    /// The member is stopping; a proposal may still be applied.
    #[error("server stopped")]
    Stopped,
    /// More proposals wait than the member takes; definitely not proposed.
    #[error("too many requests")]
    TooManyRequests,
    /// Something speaks against a change of the members, or against an entry that not all would understand; definitely not proposed.
    #[error(transparent)]
    Hindered(#[from] Hindrance),
    /// The entry is larger than `max_request_bytes`; definitely not proposed.
    #[error("request is too large")]
    TooLarge,
    /// Another member leads, or none.
    #[error("not leader")]
    NotLeader,
    /// The store could not be built anew, and is as before.
    #[error("the store could not be built anew")]
    NotDefragmented,
    /// The successor did not lead in time; it may do so yet.
    #[error("request timed out, leader transfer took too long")]
    TransferTimeout,
}

impl Node {
    pub(super) fn new(
        config: Config,
        observer: Arc<dyn Observer>,
        events: mpsc::Sender<Event>,
        view: Watched<Arc<View>>,
        status: watch::Receiver<NodeStatus>,
        common: Common,
        startup: Startup,
    ) -> Node {
        Node {
            shared: Arc::new(Shared {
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

    /// How the member runs.
    pub fn config(&self) -> &Config {
        &self.shared.config
    }

    /// Who watches the member.
    pub fn observer(&self) -> &dyn Observer {
        self.shared.observer.as_ref()
    }

    /// The member's raft id.
    pub fn member_id(&self) -> u64 {
        self.shared.config.member_id
    }

    /// The version that it stands for. The cluster's, which may be lower, is part of the state.
    pub fn version(&self) -> Version {
        self.shared.common.version
    }

    /// The newest published view.
    pub fn view(&self) -> Arc<View> {
        self.shared.view.get()
    }

    /// For Status; never waits.
    pub fn status(&self) -> NodeStatus {
        *self.shared.status.borrow()
    }

    /// What the member counts.
    pub(crate) fn metrics(&self) -> &MemberMetrics {
        &self.shared.common.metrics
    }

    /// Whether the store is being built anew, during which the member does nothing else.
    pub fn defragments(&self) -> &Watched<bool> {
        &self.shared.common.defragments
    }

    /// A request id that no member and no restart repeats.
    pub fn next_request_id(&self) -> u64 {
        self.shared.common.request_ids.next()
    }

    /// Asks the member to compare what it derived from the stored state with what a start would derive, and to tell its
    /// observer. For simulations.
    #[cfg(simulated)]
    pub fn compare_derived(&self) {
        // A member that is too busy, or stopping, is not worth waiting for.
        let _ = self.submit(Event::CompareDerived);
    }

    /// A call has presented a token that is alive here: its use is reported through the log, so that it lives on.
    pub fn token_used(&self, key: TokenKey) {
        self.shared.common.token_uses.note(key);
    }

    /// Where watches are opened.
    pub fn watches(&self) -> &Arc<Watches> {
        &self.shared.common.watches
    }

    /// How long a lease lives on without a renewal, by this member's clock; `None` if it knows of no such lease.
    pub fn lease_time_left(&self, id: i64) -> Option<Duration> {
        self.shared.common.lease_clock.left(id)
    }

    /// A view that holds everything acknowledged before the call: one shared ReadIndex, then a wait until it is applied.
    ///
    /// # Errors
    /// Those of [`Node::read_index`], and [`NodeError::WaitTimeout`].
    pub async fn barrier(&self, deadline: Instant) -> Result<Arc<View>, NodeError> {
        let index = self.read_index(deadline).await?;
        let view = self.wait_applied(index, deadline).await?;
        self.shared.startup.finish();
        Ok(view)
    }

    /// As [`Node::barrier`], but the only member of a cluster does not wake its event loop: nobody else can have acknowledged
    /// anything. So this is no proof that the event loop works, which health checks need.
    pub(crate) async fn linearizable_view(
        &self,
        deadline: Instant,
    ) -> Result<Arc<View>, NodeError> {
        let index = self.shared.common.sole_index.load(Ordering::Acquire);
        if index == 0 || self.shared.events.is_closed() {
            return self.barrier(deadline).await;
        }
        self.wait_applied(index, deadline).await
    }

    /// Whether the member may answer from its own state (see [`Startup`]). Once true, it stays true.
    pub(crate) fn has_caught_up(&self) -> bool {
        let startup = &self.shared.startup;
        if !startup.is_finished() && startup.has_replayed(&self.view(), self.config()) {
            startup.finish();
        }
        startup.is_finished()
    }

    /// Waits until [`Node::has_caught_up`].
    ///
    /// # Errors
    /// Those of [`Node::barrier`].
    pub(crate) async fn wait_until_caught_up(&self, deadline: Instant) -> Result<(), NodeError> {
        let startup = &self.shared.startup;
        let replayed = self.view_that(|view| startup.has_replayed(view, self.config()));
        tokio::select! {
            biased;
            view = replayed => view.ok_or(NodeError::Stopped)?,
            view = self.barrier(deadline) => view?,
        };
        startup.finish();
        Ok(())
    }

    /// One shared ReadIndex, without the wait: the cluster's commit index at some moment during the call.
    ///
    /// # Errors
    /// [`NodeError::NoLeader`], [`NodeError::Timeout`], [`NodeError::TooManyRequests`], [`NodeError::Stopped`].
    pub async fn read_index(&self, deadline: Instant) -> Result<u64, NodeError> {
        let _permit = permit(&self.shared.reads)?;
        let (caller, index) = oneshot::channel();
        self.submit(Event::ReadIndex(caller))?;
        if let Some(index) = within(deadline, index).await {
            return index.map_err(|_| NodeError::Stopped);
        }
        self.metrics().failed_reads.add(1);
        Err(match self.status().leader {
            0 => NodeError::NoLeader,
            _ => NodeError::Timeout,
        })
    }

    /// A view at `index` or later.
    ///
    /// # Errors
    /// [`NodeError::WaitTimeout`], [`NodeError::Stopped`].
    pub async fn wait_applied(
        &self,
        index: u64,
        deadline: Instant,
    ) -> Result<Arc<View>, NodeError> {
        let reached = self
            .shared
            .view
            .wait_for(|view| view.applied_index() >= index);
        match within(deadline, reached).await {
            Some(Some(view)) => Ok(view),
            Some(None) => Err(NodeError::Stopped),
            None => Err(NodeError::WaitTimeout),
        }
    }

    /// The first view, from now on, that is `enough`; `None` if the member stops before.
    pub async fn view_that(&self, mut enough: impl FnMut(&View) -> bool) -> Option<Arc<View>> {
        self.shared.view.wait_for(|view| enough(view)).await
    }

    /// The state as it is now, and a backup of it, read in the `background`. While that is held, the store cannot reuse the space of
    /// what changes.
    ///
    /// # Errors
    /// [`NodeError::Timeout`], [`NodeError::Stopped`], also where the store cannot be read: the member then ends.
    pub async fn backup(
        &self,
        deadline: Instant,
        background: &Background,
    ) -> Result<(State, Backup), NodeError> {
        let (caller, snapshot) = oneshot::channel();
        self.submit(Event::Backup(caller))?;
        let snapshot = within(deadline, snapshot).await.ok_or(NodeError::Timeout)?;
        let (state, snapshot) = snapshot.map_err(|_| NodeError::Stopped)?;
        let backup = background.run(|| Backup::new(snapshot)).await;
        let backup = backup.map_err(|_| NodeError::Stopped)?;
        Ok((state, backup.map_err(|_| NodeError::Stopped)?))
    }

    /// Lets the cluster know that something is wrong with member `id`.
    ///
    /// # Errors
    /// As [`Node::propose`].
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

    /// # Errors
    /// [`NodeError::NotLeader`] unless this member leads, as far as it knows.
    pub fn check_leads(&self) -> Result<(), NodeError> {
        let leads = self.status().leader == self.member_id();
        leads.then_some(()).ok_or(NodeError::NotLeader)
    }

    /// Hands leadership over to member `to`, and waits until this member knows that it leads. raft gives up after an election's
    /// time; proposals wait meanwhile.
    ///
    /// # Errors
    /// [`NodeError::TransferTimeout`], [`NodeError::Stopped`], [`NodeError::TooManyRequests`].
    pub async fn move_leader(&self, to: u64, deadline: Instant) -> Result<(), NodeError> {
        self.submit(Event::MoveLeader(to))?;
        self.await_leader(|leader| leader == to, deadline).await
    }

    /// Hands leadership over to another voter before this member stops, if it leads and there is one. Waits for at most an
    /// election's time.
    ///
    /// # Errors
    /// Those of [`Node::move_leader`].
    pub async fn hand_over(&self) -> Result<(), NodeError> {
        let (caller, successor) = oneshot::channel();
        self.submit(Event::HandOver(caller))?;
        let has_successor = successor.await.map_err(|_| NodeError::Stopped)?;
        if !has_successor {
            return Ok(());
        }
        let deadline = Instant::now() + self.config().election;
        let is_other = |leader| leader != self.member_id();
        self.await_leader(is_other, deadline).await
    }

    /// Waits until this member knows the leader that is wanted.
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

    /// Builds the store anew, so that the file is as small as what it holds, however long that takes. The member does nothing else
    /// meanwhile; one that leads may lose that to another.
    ///
    /// # Errors
    /// [`NodeError::NotDefragmented`], [`NodeError::Stopped`], [`NodeError::TooManyRequests`].
    pub async fn defragment(&self) -> Result<(), NodeError> {
        let (caller, done) = oneshot::channel();
        self.submit(Event::Defragment(caller))?;
        match done.await {
            Ok(true) => Ok(()),
            Ok(false) => Err(NodeError::NotDefragmented),
            Err(_) => Err(NodeError::Stopped),
        }
    }

    /// Waits until this member has caught up with a quorum, and makes known what it is called and where clients reach it,
    /// unless the cluster knows.
    ///
    /// # Errors
    /// Those of [`Node::barrier`] and [`Node::propose`].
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

    /// Proposes, at this member or through the leader, and waits until this member has applied the entry. Proposed again
    /// only while it is certain that the entry has not been, and will not be, applied.
    ///
    /// # Errors
    /// Any but [`NodeError::WaitTimeout`].
    pub async fn propose(&self, command: Command, deadline: Instant) -> Result<Outcome, NodeError> {
        let _permit = permit(&self.shared.proposals)?;
        let entry = entry::encode(&command);
        let bytes_max = match command.op {
            // As much as came in, which its transport has limited.
            Op::V2(_) => REQUEST_BYTES_MAX,
            _ => self.shared.config.max_request_bytes,
        };
        if entry.len() > bytes_max {
            return Err(NodeError::TooLarge);
        }
        let needs = self.await_version(&command, &entry, deadline).await?;
        let stage = Arc::new(Stage::default());
        let (answer, outcome) = oneshot::channel();
        self.submit(Event::Propose(Proposal {
            request_id: command.request_id,
            entry,
            is_conf_change: conf_change(&command.op).is_some(),
            needs,
            deadline,
            stage: Arc::clone(&stage),
            answer,
        }))?;
        let pending = self.metrics().proposals.begin();
        match within(deadline, outcome).await {
            Some(Ok(answer)) => {
                pending.answered();
                Ok(answer?)
            }
            Some(Err(_)) if stage.is_overtaken() => Err(NodeError::Timeout),
            Some(Err(_)) => Err(NodeError::Stopped),
            None if stage.abandon() && self.status().leader == 0 => Err(NodeError::NoLeader),
            None => Err(NodeError::Timeout),
        }
    }

    /// Gives the version that the cluster must have for an entry. A new cluster gets it in a moment, so that is waited for; whoever
    /// upgrades one takes longer.
    async fn await_version(
        &self,
        command: &Command,
        entry: &Bytes,
        deadline: Instant,
    ) -> Result<Version, NodeError> {
        let view = self.view();
        let needs = needed(&view.state, command, entry);
        if !is_early(needs, &view.state) {
            return Ok(needs);
        }
        drop(view);
        let soon = deadline.min(Instant::now() + self.config().election);
        let risen = self.view_that(|view| view.state.version() >= needs);
        match within(soon, risen).await {
            Some(Some(_)) => Ok(needs),
            Some(None) => Err(NodeError::Stopped),
            None => Err(Hindrance::OlderMembers.into()),
        }
    }

    /// The digest of the log up to `index`, if that was applied here not long ago.
    pub(super) fn digest_at(&self, index: u64) -> Option<u64> {
        self.shared.common.digests.at(index)
    }

    pub(super) fn submit(&self, event: Event) -> Result<(), NodeError> {
        self.shared
            .events
            .try_send(event)
            .map_err(|refused| match refused {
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

/// Awaits `future`, but not beyond `deadline`. (The simulated tokio has no `timeout_at`.)
async fn within<T>(deadline: Instant, future: impl Future<Output = T>) -> Option<T> {
    let left = deadline.saturating_duration_since(Instant::now());
    tokio::time::timeout(left, future).await.ok()
}
