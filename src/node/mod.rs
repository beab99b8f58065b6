//! Drives raft: the event loop, the log store, peer connections, ReadIndex requests, pending proposals and the state
//! snapshots that readers use.
//!
//! A request enters through [`Node`], which passes it to the event loop ([`event_loop`]) and waits for the result. Only
//! the loop touches raft and the state. It publishes two values that other tasks can watch: a read-only state snapshot
//! ([`ReadView`]) and the [`NodeStatus`]. This module makes no authorisation decisions.

mod apply;
mod auth_change_subscribers;
mod auth_changes;
mod barriers;
mod compaction;
mod conf_change;
mod corruption_check;
mod defragment_tasks;
mod defragmentation;
mod digests;
mod event;
mod event_loop;
mod failure;
mod freshness;
mod handle;
mod histories;
mod introduction;
mod join;
mod leadership;
mod lease;
mod lease_correction;
mod left_behind;
mod log;
mod member;
mod member_report;
mod metadata;
mod open_store;
mod peer;
mod proposal;
mod recent_view;
mod recovery;
mod root_password;
mod self_check;
mod shared;
mod snapshot;
mod stall;
mod startup;
mod ticker;
mod token;
mod token_admission;
mod versions;
mod view;
mod watch;

#[cfg(test)]
mod tests;

pub use crate::storage::BackupStream;
pub use crate::wire::entry::EntryDecodeError;
pub(crate) use auth_change_subscribers::AuthChangeSubscription;
pub use compaction::AutoCompactor;
pub use conf_change::ProposalRejection;
pub use corruption_check::CorruptionChecker;
pub use failure::MemberError;
pub(crate) use handle::timeout_at;
pub use handle::{Node, NodeError};
pub(crate) use join::fetch_ids;
pub(crate) use join::first_start::{confirm_first_start, first_start_peer_router};
pub(crate) use join::recovered_start::RecoveredMember;
pub(crate) use member::OpenedStore;
pub use member::{RunningMember, StartOptions};
pub use member_report::LastEntry;
pub use peer::service::PeerService;
pub use peer::timeouts::PEER_KEEPALIVE;
pub(crate) use peer::timeouts::PeerTimeouts;
pub use proposal::ProposalOutcome;
pub(crate) use proposal::WritePermits;
pub(crate) use root_password::reset_root_password;
pub use snapshot::offline_backup::{back_up, back_up_read_only};
#[cfg(not(simulated))]
pub use snapshot::restore::restore_etcd_member;
pub use snapshot::restore::{RestoredMemberConfig, restore};
pub use snapshot::stored_state::stored_state;
pub use view::{NodeStatus, ReadView};
pub use watch::{OpenWatches, WatchStream, WatchUpdate};
