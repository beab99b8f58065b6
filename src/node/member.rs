//! Starts a member: opens its store, restores its state and spawns the event loop.

use super::apply::LogEntryApplier;
use super::barriers::ReadIndexBatcher;
use super::compaction::AutoCompactor;
use super::corruption_check::CorruptionChecker;
use super::event_loop::{DeferredEventLoopWork, EventLoop};
use super::failure::MemberError;
use super::histories::{PeerHistories, RaftProgress};
use super::join;
use super::join::recovered_start::RecoveredMember;
use super::lease::LeaseExpirer;
use super::log::RaftLogStore;
use super::open_store::{initial_members, open, open_as};
use super::peer::PeerTransport;
use super::peer::log_at_start::LogAtStart;
use super::proposal::ProposalTracker;
use super::recovery::{self, ForceNewClusterInputs};
use super::self_check::check_synced;
use super::shared::SharedNodeState;
use super::snapshot::inbox::SnapshotInbox;
use super::snapshot::offers::OutgoingSnapshots;
use super::startup::StartupCatchUpTracker;
use super::ticker::RaftTicker;
use super::token::{SharedTokenState, TokenLifetimeManager};
use super::versions::keeper::ClusterVersionUpgrader;
use super::{Node, NodeStatus, PeerService, ReadView};
use crate::audit::AuditLog;
use crate::config::{Config, RollingUpgradeConfig};
use crate::observer::{ObservedEvent, Observer};
use crate::planted::{Bug, planted};
use crate::platform::{
    ClientTls, Clock, Disk, blocking, random_u64, release_memory, spawn_on_own_thread, watched,
};
use crate::state::{MaintenanceRole, MemberRecord, PersistedStateRecords, State, Version};
use crate::storage::{
    CommitDurability, DatabaseCommitCounter, LoadedStore, Storage, StorageError,
    StoreSpaceEstimateInputs,
};
use crate::tuning;
use raft::RawNode;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

/// Maximum number of events in the event loop's input queue. Events pile up in the queue while the loop waits for the
/// disk. Once the queue is nearly full, further proposals and reads wait.
const EVENTS_WAITING_MAX: usize = 8192;

/// Maximum total size of the uncommitted log entries, in bytes. While this size is exceeded, raft drops new proposals
/// until some entries have been committed.
const UNCOMMITTED_BYTES_MAX: u64 = 64 << 20;

/// Options for starting a member that are not part of its [`Config`].
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct StartOptions {
    /// The Gatehouse version that the member advertises to its peers. It may differ from the version of this build.
    pub version_config: RollingUpgradeConfig,
    /// Whether the peers have confirmed that this member has never run before. A member with that confirmation may
    /// create its store if the store is missing.
    pub is_unknown: bool,
    /// Whether a new leader gives leases only one election timeout, instead of up to a minute
    /// (`--experimental-enable-lease-checkpoint`).
    pub lease_checkpoints: bool,
    /// Whether `--force-new-cluster` is set, which makes this member the only member of a new cluster.
    pub force_new_cluster: bool,
}

impl From<(RollingUpgradeConfig, bool)> for StartOptions {
    fn from((version_config, is_unknown): (RollingUpgradeConfig, bool)) -> StartOptions {
        StartOptions {
            version_config,
            is_unknown,
            ..StartOptions::default()
        }
    }
}

/// A member that has been started. It consists of a handle for using the member, the member's services, and the task
/// that runs its event loop.
pub struct RunningMember {
    /// Handle to this member. The rest of the server uses the handle to propose writes and to read the member's state.
    pub node: Node,
    /// The gRPC service that handles requests from the other members of the cluster.
    pub peers: PeerService,
    /// Background task that detects corruption by comparing this member's state with the states of its peers.
    pub comparison: CorruptionChecker,
    /// Background task for automatic compaction. It removes the key history that is older than the configured
    /// retention.
    pub compaction: AutoCompactor,
    /// The event loop task. It ends on shutdown or on a fatal error.
    pub task: JoinHandle<Result<(), MemberError>>,
}

impl RunningMember {
    /// Starts a member: opens its store and spawns its event loop. The loop runs until `stop` becomes `true` or the
    /// sender of `stop` is dropped.
    ///
    /// If the store does not exist, it is created in three cases:
    ///
    /// - The member joins a running cluster, and has fetched its ids from it.
    /// - The member is the only one in its cluster.
    /// - The member advertises no client URLs, so its peers could not recognise it anyway.
    ///
    /// Any other member that has no store must first ask its peers, and must then start with
    /// [`RunningMember::start_as`].
    ///
    /// # Errors
    /// Returns [`MemberError::Blank`] if the peers must be asked first,
    /// and [`MemberError::Removed`] if the member has been removed. Disk, store and raft failures are returned as
    /// [`MemberError::Disk`], [`MemberError::Open`], [`MemberError::Storage`] or [`MemberError::Raft`].
    pub async fn start(
        config: Config,
        disk: Disk,
        clock: Clock,
        observer: Arc<dyn Observer>,
        peer_tls: Option<ClientTls>,
        stop: watch::Receiver<bool>,
    ) -> Result<RunningMember, MemberError> {
        let options = StartOptions::default();
        RunningMember::start_as(options, config, disk, clock, observer, peer_tls, stop).await
    }

    /// Starts a member like [`RunningMember::start`], but with further [`StartOptions`].
    ///
    /// # Errors
    /// Returns the errors of [`RunningMember::start`]. Returns [`MemberError::Outdated`] if the cluster version is
    /// newer than the member's version.
    pub async fn start_as(
        options: impl Into<StartOptions>,
        config: Config,
        disk: Disk,
        clock: Clock,
        observer: Arc<dyn Observer>,
        peer_tls: Option<ClientTls>,
        stop: watch::Receiver<bool>,
    ) -> Result<RunningMember, MemberError> {
        let store = OpenedStore::open(&config, options.into(), peer_tls.is_some(), disk).await?;
        let audit = AuditLog::default();
        RunningMember::start_audited(store, audit, config, clock, observer, peer_tls, stop).await
    }

    /// Starts a member from its `store`. The member writes each auth change that it applies to the audit log `audit`.
    pub(crate) async fn start_audited(
        store: OpenedStore,
        audit: AuditLog,
        mut config: Config,
        clock: Clock,
        observer: Arc<dyn Observer>,
        peer_tls: Option<ClientTls>,
        stop: watch::Receiver<bool>,
    ) -> Result<RunningMember, MemberError> {
        let tls = peer_tls.as_ref();
        let store = prepare_store(store, &mut config, tls, &clock, &*observer, &audit).await?;
        let storage = store.storage;
        let loaded = store.loaded;
        let own = store.options.version_config.version;
        let (id, applied) = (config.member_id, loaded.image.meta.applied_index);
        observer.observe(ObservedEvent::Started { id, applied });
        let boot_nonce = random_u64();
        let raft = start_raft(&config, &storage, &loaded, boot_nonce)?;
        let committed = raft.raft.raft_log.committed;
        let log = LogAtStart::read(&storage, (applied, committed), loaded.last_index)?;
        let (events, queue) = mpsc::channel(EVENTS_WAITING_MAX);
        let state = restore(&storage, id, loaded.image, loaded.created)?;
        let first = first_view(&state, raft.raft.term, &storage)?;
        let (view, views) = watched(Arc::clone(&first));
        let (defragments, swept_revision) = (watched(false).0, watched(0).0);
        let progress = (defragments.watched(), swept_revision.watched());
        let first = (first, peer_histories(&config, &state, &raft, &log));
        let common = SharedNodeState::new(&config, own, first, boot_nonce, &clock, progress, tls);
        let mut peers = PeerTransport::new(&config, tls.cloned(), events.clone(), &clock, &common);
        peers.connect_at_start(&config, &state);
        let status = first_status(&storage, raft.raft.term, loaded.last_index, applied);
        let (status, statuses) = watch::channel(status);
        audit.started(&config.name, id, config.cluster_id, &state.meta());
        let applier = LogEntryApplier {
            storage,
            disk: store.disk,
            commits: store.commits,
            state,
            version: own,
            digests: Arc::clone(&common.digests),
            clock: clock.clone(),
            metrics: Arc::clone(&common.metrics),
            audit,
            observer: Arc::clone(&observer),
        };
        applier.compare_derived(raft.store())?;
        let event_loop = EventLoop {
            raft,
            applier,
            inbox: SnapshotInbox::new(config.member_id),
            proposals: ProposalTracker::default(),
            barriers: ReadIndexBatcher::new(config.member_id, boot_nonce),
            peers,
            stall: Arc::clone(&common.stall),
            ticker: RaftTicker::new(clock.clone(), config.heartbeat),
            token_keeper: token_keeper(&config, &common),
            lease_keeper: lease_keeper(&config, store.options, loaded.last_index, &common),
            version_keeper: ClusterVersionUpgrader::new(own, &config, &common.request_ids),
            histories: Arc::clone(&common.histories),
            watches: Arc::clone(&common.watches),
            auth_changes: Arc::clone(&common.auth_changes),
            queue,
            stop,
            observer: Arc::clone(&observer),
            view,
            status,
            metrics: Arc::clone(&common.metrics),
            is_defragmenting: defragments,
            swept_revision,
            sole_index: Arc::clone(&common.single_member_read_index),
            forwarded: Vec::new(),
            leader_term: None,
            ticks_since_removal: 0,
            deferred: DeferredEventLoopWork::default(),
            quota_bytes: config.quota_bytes,
        };
        let peers = PeerService::new(&config, views.clone(), &common, events.clone(), log);
        let startup =
            StartupCatchUpTracker::new(loaded.last_index, common.histories.is_undisputed());
        let node = Node::new(config, observer, events, views, statuses, common, startup);
        Ok(RunningMember {
            comparison: CorruptionChecker::new(node.clone(), peer_tls),
            compaction: AutoCompactor::new(node.clone(), clock),
            node,
            peers,
            task: spawn_on_own_thread(event_loop.run()),
        })
    }
}

fn peer_histories(
    config: &Config,
    state: &State,
    raft: &RawNode<RaftLogStore>,
    log: &LogAtStart,
) -> PeerHistories {
    PeerHistories::new(
        (config.member_id, !config.advertise_client.is_empty()),
        state,
        log.published.keys().copied(),
        RaftProgress::of(raft, state),
    )
}

/// Returns the status of a member that has just started and knows no leader.
fn first_status(storage: &Storage, term: u64, last_index: u64, applied_index: u64) -> NodeStatus {
    let (db_size, db_size_in_use) = storage.size_and_use(StoreSpaceEstimateInputs::default());
    NodeStatus {
        leader: 0,
        term,
        last_index,
        applied_index,
        db_size,
        db_size_in_use,
        kv_bytes: storage.kv_bytes(),
    }
}

fn lease_keeper(
    config: &Config,
    options: StartOptions,
    log_end: u64,
    common: &SharedNodeState,
) -> LeaseExpirer {
    let (clock, request_ids) = (&common.lease_clock, &common.request_ids);
    LeaseExpirer::new(
        config,
        options.lease_checkpoints,
        log_end,
        clock,
        request_ids,
    )
}

fn token_keeper(config: &Config, common: &SharedNodeState) -> TokenLifetimeManager {
    let shared = SharedTokenState {
        uses: Arc::clone(&common.token_uses),
        ages: Arc::clone(&common.entry_ages),
        last_barrier: Arc::clone(&common.last_barrier),
    };
    TokenLifetimeManager::new(config, common.clock.clone(), shared, &common.request_ids)
}

fn first_view(state: &State, term: u64, storage: &Storage) -> Result<Arc<ReadView>, MemberError> {
    let (state, values) = (state.clone(), storage.reader()?);
    Ok(Arc::new(ReadView {
        state,
        term,
        values,
    }))
}

/// Builds the member's in-memory state from `image`, which holds the records that were loaded from the store. Data that
/// is not stored but derived from those records is rebuilt as well. Fails if the member has been removed.
fn restore(
    storage: &Storage,
    member_id: u64,
    mut image: PersistedStateRecords,
    created: bool,
) -> Result<State, MemberError> {
    if planted(Bug::EnabledFlagLostOnBoot) {
        image.meta.auth_enabled = false;
    }
    if planted(Bug::AuthRevBumpOnBoot) && !created {
        image.meta.auth_revision += 1;
        let transaction = storage.begin(CommitDurability::Synced)?;
        transaction.tables().put_state(&image.meta)?;
        blocking(|| transaction.commit())?;
    }
    let state = State::restore(image);
    if state.is_removed(member_id) {
        return Err(MemberError::Removed);
    }
    // The image used more memory than the state does.
    release_memory();
    for role in MaintenanceRole::ALL {
        if state.is_inactive(role) {
            tracing::warn!("{}", role.inactive_warning());
        }
    }
    Ok(state)
}

/// The store of a member that has not started yet.
pub(crate) struct OpenedStore {
    options: StartOptions,
    disk: Disk,
    storage: Storage,
    loaded: LoadedStore,
    commits: DatabaseCommitCounter,
}

impl OpenedStore {
    /// Opens or creates the store on `disk`.
    pub(crate) async fn open(
        config: &Config,
        options: StartOptions,
        uses_tls: bool,
        disk: Disk,
    ) -> Result<OpenedStore, MemberError> {
        let (storage, loaded, commits) = if options.force_new_cluster {
            // Do not check that the store belongs to the configured member. For the recovery, the store may have been moved
            // to a machine with another name and address.
            match open_as((0, 0), (&[], Version::OLDEST), false, &disk).await {
                Err(MemberError::Open {
                    cause: StorageError::Unclaimed,
                    ..
                }) => return Err(MemberError::NothingToRecover),
                opened => opened?,
            }
        } else {
            let is_unknown = options.is_unknown;
            open_or_create_store(config, options.version_config, uses_tls, &disk, is_unknown)
                .await?
        };
        Ok(OpenedStore {
            options,
            disk,
            storage,
            loaded,
            commits,
        })
    }

    /// Returns the member if it is restored or forced, and must ask its peers before it starts.
    pub(crate) fn recovered_member(
        &self,
        config: &Config,
    ) -> Result<Option<RecoveredMember>, MemberError> {
        let has_force_flag = self.options.force_new_cluster;
        RecoveredMember::find(config, has_force_flag, &self.storage, &self.loaded)
    }

    /// Stores that the member has met another recovery of its data. That holds until its log changes.
    pub(crate) async fn remember_other_recovery(self) -> Result<(), MemberError> {
        let number = blocking(|| self.storage.set_recovery_met(self.loaded.last_index))?;
        self.disk.barrier().await.map_err(MemberError::Disk)?;
        self.commits.record(number).map_err(MemberError::Disk)
    }
}

/// Carries out `--force-new-cluster` if it is set. Then copies the cluster id and the member id from the store into `config`.
async fn prepare_store(
    mut store: OpenedStore,
    config: &mut Config,
    tls: Option<&ClientTls>,
    clock: &Clock,
    observer: &dyn Observer,
    audit: &AuditLog,
) -> Result<OpenedStore, MemberError> {
    let options = store.options;
    let version_config = options.version_config;
    let forced = options.force_new_cluster.then(|| {
        let members = initial_members(&config.members, tls.is_some()).into_iter();
        let mut records = members.map(|(_, record)| record);
        let own = records.find(|record| record.name == config.name);
        ForceNewClusterInputs {
            configured: MemberRecord {
                name: config.name.clone(),
                ..own.unwrap_or_default()
            },
            version: version_config.version,
            unix_nanos: clock.unix_nanos(),
            observer,
            audit,
        }
    });
    let files = (&store.storage, &store.commits, &store.disk);
    store.loaded = recovery::apply_flag(forced, files, store.loaded).await?;
    check_synced("the recovered store", &store.disk, observer);
    let loaded = &store.loaded;
    let (own, cluster) = (version_config.version, loaded.image.meta.cluster_version());
    if own < cluster {
        return Err(MemberError::Outdated { own, cluster });
    }
    (config.cluster_id, config.member_id) = (loaded.cluster_id, loaded.member_id);
    Ok(store)
}

/// Opens the member's store, or creates it if it is missing.
///
/// `is_unknown` is true if the peers have confirmed that this member has never run before.
async fn open_or_create_store(
    config: &Config,
    version_config: RollingUpgradeConfig,
    uses_tls: bool,
    disk: &Disk,
    is_unknown: bool,
) -> Result<(Storage, LoadedStore, DatabaseCommitCounter), MemberError> {
    let may_create = is_unknown || config.joins || !join::is_recognisable_by_peers(config);
    match open(config, version_config, uses_tls, may_create, disk).await {
        Err(MemberError::Open {
            cause: StorageError::Unclaimed,
            ..
        }) if !is_unknown => Err(MemberError::Blank),
        opened => opened,
    }
}

fn start_raft(
    config: &Config,
    storage: &Storage,
    loaded: &LoadedStore,
    boot_nonce: u64,
) -> Result<RawNode<RaftLogStore>, MemberError> {
    let raft_config = raft::Config {
        id: config.member_id,
        heartbeat_tick: 1,
        election_tick: config.election_ticks() as usize,
        applied: loaded.image.meta.applied_index,
        max_size_per_msg: tuning::append_bytes() as u64,
        max_inflight_msgs: tuning::inflight_appends(),
        max_uncommitted_size: UNCOMMITTED_BYTES_MAX,
        max_committed_size_per_ready: tuning::apply_batch_bytes() as u64,
        // A partitioned member must not depose a working leader when it returns, or keep leading without a quorum.
        pre_vote: true,
        check_quorum: true,
        // Lease-based reads would depend on clocks.
        read_only_option: raft::ReadOnlyOption::Safe,
        ..raft::Config::default()
    };
    let offers = OutgoingSnapshots::new(boot_nonce, config.snapshot_part_bytes);
    let silent = slog::Logger::root(slog::Discard, slog::o!());
    Ok(RawNode::new(
        &raft_config,
        RaftLogStore::new(storage.clone(), loaded, config.snapshot_count, offers),
        &silent,
    )?)
}
