//! Decides when a starting member may serve from its local state.
//!
//! A member must never serve from an older state than it has served from before, and an empty state must not be
//! mistaken for a cluster with auth disabled. The store does not record the exact applied index at the time of a crash,
//! so the member waits until one of these holds:
//!
//! - It has applied the whole log that it started with. It cannot have applied more than that before the restart,
//!   because only entries that are synced to disk are applied.
//! - It has completed a ReadIndex and applied up to it. This is the only option for a member that has never caught up.

use super::ReadView;
use crate::config::Config;
use crate::planted::{Bug, planted};
use std::sync::atomic::{AtomicBool, Ordering};

/// Tracks whether a starting member has caught up enough to serve from its local state.
pub(super) struct StartupCatchUp {
    /// Last log index at start; 0 for a member without data.
    log_end: u64,
    has_caught_up: AtomicBool,
}

impl StartupCatchUp {
    pub(super) fn new(log_end: u64) -> StartupCatchUp {
        let planted_skips_wait = match log_end {
            0 => planted(Bug::ServesWhileStartingB),
            _ => planted(Bug::ServesWhileStartingA),
        };
        StartupCatchUp {
            log_end,
            has_caught_up: AtomicBool::new(planted_skips_wait),
        }
    }

    /// Records that the member has caught up after its start, so that it may serve from its local state from now on.
    pub(super) fn finish(&self) {
        self.has_caught_up.store(true, Ordering::Release);
    }

    pub(super) fn is_finished(&self) -> bool {
        self.has_caught_up.load(Ordering::Acquire)
    }

    /// Whether the state snapshot `view` shows that the member has replayed the whole log that it started with, and had
    /// caught up before. If so, the member may serve without a ReadIndex.
    pub(super) fn has_replayed(&self, view: &ReadView, config: &Config) -> bool {
        self.log_end > 0 && view.applied_index() >= self.log_end && has_published(view, config)
    }
}

/// Whether the replicated state contains this member's name and client URLs. A member proposes them only after its
/// first ReadIndex ([`Node::introduce`](super::Node::introduce)), so their presence proves that it has caught up at
/// least once.
fn has_published(view: &ReadView, config: &Config) -> bool {
    view.state.member(config.member_id).is_some_and(|own| {
        !own.name.is_empty() && (!own.client_urls.is_empty() || config.advertise_client.is_empty())
    })
}
