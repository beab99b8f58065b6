//! State that a member's request handlers share with its event loop.

use super::auth_change_subscribers::AuthChangeSubscribers;
use super::digests::StateHashHistory;
use super::freshness::LastBarrier;
use super::histories::PeerHistories;
use super::lease::SharedLeaseDeadlines;
use super::proposal::RequestIdGenerator;
use super::stall::StallTimer;
use super::token::ages::EntryAges;
use super::token::uses::RecentlyUsedTokens;
use super::{OpenWatches, ReadView};
use crate::config::Config;
use crate::metrics::MemberMetrics;
use crate::platform::{ClientTls, Clock, WatchChannelReceiver};
use crate::state::Version;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// State that the request handlers and the event loop both access directly, instead of communicating through the event
/// loop's queue.
#[derive(Clone)]
pub(super) struct SharedNodeState {
    pub(super) request_ids: Arc<RequestIdGenerator>,
    pub(super) token_uses: Arc<RecentlyUsedTokens>,
    pub(super) entry_ages: Arc<EntryAges>,
    pub(super) histories: Arc<PeerHistories>,
    pub(super) last_barrier: Arc<LastBarrier>,
    pub(super) stall: Arc<StallTimer>,
    pub(super) clock: Clock,
    pub(super) lease_clock: Arc<SharedLeaseDeadlines>,
    pub(super) peer_tls: Option<ClientTls>,
    pub(super) watches: Arc<OpenWatches>,
    pub(super) auth_changes: Arc<AuthChangeSubscribers>,
    pub(super) digests: Arc<StateHashHistory>,
    pub(super) metrics: Arc<MemberMetrics>,
    /// Gatehouse version of this member.
    pub(super) version: Version,
    pub(super) is_defragmenting: WatchChannelReceiver<bool>,
    /// Revision of the latest compaction whose obsolete versions have left the store.
    pub(super) swept_revision: WatchChannelReceiver<i64>,
    /// Read index for a cluster that has only one member. Linearizable reads use it instead of making a ReadIndex
    /// request.
    ///
    /// It equals the applied index if this member is the leader of a single-member cluster and has applied an entry
    /// from its current term. In all other cases it is 0, which means that a ReadIndex request is needed.
    pub(super) single_member_read_index: Arc<AtomicU64>,
}

impl SharedNodeState {
    /// Creates the state that the request handlers share with the event loop. `first` is a snapshot of the member's
    /// state at startup.
    /// `boot_nonce` is a random number that is chosen each time the member starts.
    pub(super) fn new(
        config: &Config,
        version: Version,
        (first, histories): (Arc<ReadView>, PeerHistories),
        boot_nonce: u64,
        clock: &Clock,
        (defragments, swept_revision): (WatchChannelReceiver<bool>, WatchChannelReceiver<i64>),
        peer_tls: Option<&ClientTls>,
    ) -> SharedNodeState {
        let state = &first.state;
        SharedNodeState {
            request_ids: Arc::new(RequestIdGenerator::from(boot_nonce)),
            token_uses: Arc::default(),
            histories: Arc::new(histories),
            entry_ages: Arc::new(EntryAges::new(clock.clone(), config.token_ttl)),
            last_barrier: Arc::new(LastBarrier::new(clock.clone())),
            stall: Arc::new(StallTimer::new(clock.clone())),
            clock: clock.clone(),
            lease_clock: Arc::new(SharedLeaseDeadlines::new(clock.clone(), state)),
            peer_tls: peer_tls.cloned(),
            digests: Arc::new(StateHashHistory::new(&state.meta())),
            watches: Arc::new(OpenWatches::new(
                config.member_id,
                first,
                config.watch.rechecks,
            )),
            auth_changes: Arc::default(),
            metrics: Arc::default(),
            version,
            is_defragmenting: defragments,
            swept_revision,
            single_member_read_index: Arc::default(),
        }
    }
}
