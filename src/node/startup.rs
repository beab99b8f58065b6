//! Decides when a starting member may serve from its local state.
//!
//! A member must never serve from an older state than it has served from before, and an empty state must not be
//! mistaken for a cluster with auth disabled. The store does not record the exact applied index at the time of a crash,
//! so the member waits until one of these holds:
//!
//! - It has applied the whole log that it started with. It cannot have applied more than that before the restart,
//!   because only entries that are synced to disk are applied. It must also have dialled every voter once, and found none
//!   with another history.
//! - It has completed a ReadIndex and applied up to it. This is the only option for a member that has never caught up.
//!
//! A restored cluster must also have invalidated the JWTs of earlier clusters, and skipped their revisions.

use super::ReadView;
use crate::config::Config;
use crate::planted::{Bug, planted};
use crate::platform::WatchChannelReceiver;
use std::sync::atomic::{AtomicBool, Ordering};

/// Tracks whether a member that has just started has caught up with the cluster far enough to serve requests from its
/// local state.
pub(super) struct StartupCatchUpTracker {
    /// Index of the last entry that was in the raft log when the member started. It is 0 if the member started without
    /// data.
    log_end: u64,
    has_caught_up: AtomicBool,
    pub(super) is_undisputed: WatchChannelReceiver<bool>,
}

impl StartupCatchUpTracker {
    pub(super) fn new(
        log_end: u64,
        is_undisputed: WatchChannelReceiver<bool>,
    ) -> StartupCatchUpTracker {
        StartupCatchUpTracker {
            log_end,
            is_undisputed,
            has_caught_up: AtomicBool::new(planted(Bug::ServesWhileStartingA) && log_end > 0),
        }
    }

    /// Records that the member has caught up with the cluster since it started. From then on, the member may serve
    /// requests from its local state.
    pub(super) fn finish(&self) {
        self.has_caught_up.store(true, Ordering::Release);
    }

    pub(super) fn is_finished(&self) -> bool {
        self.has_caught_up.load(Ordering::Acquire)
    }

    /// Whether a restarted member whose history is undisputed may serve requests without first making a ReadIndex request.
    ///
    /// Two conditions must hold in `view`, a snapshot of the member's state. First, the member has applied every entry
    /// that was in its log at startup. Second, the member has caught up with the cluster at least once in the past.
    pub(super) fn has_replayed(&self, view: &ReadView, config: &Config) -> bool {
        self.log_end > 0
            && view.applied_index() >= self.log_end
            && has_published(view, config)
            && is_restore_complete(view)
    }
}

/// Whether the state is not that of a restored cluster before its first commands (see `state/incarnation.rs` and
/// `state/revision_skip.rs`).
pub(super) fn is_restore_complete(view: &ReadView) -> bool {
    !(view.state.is_newly_restored() || view.state.skips_revisions())
}

/// Whether this member's name and client URLs appear in the replicated state.
///
/// If they do, the member has caught up with the cluster at least once. It proposes them only after it has completed a
/// ReadIndex request and applied the log up to that index (see [`Node::introduce`](super::Node::introduce)).
fn has_published(view: &ReadView, config: &Config) -> bool {
    view.state.member(config.member_id).is_some_and(|own| {
        !own.name.is_empty() && (!own.client_urls.is_empty() || config.advertise_client.is_empty())
    })
}
