//! Snapshot transfer between members, on the leader's and the follower's side. Also restores a store from a backup and
//! creates a backup from a stopped member's store.

pub(in crate::node) mod inbox;
pub(in crate::node) mod offers;
pub(in crate::node) mod offline_backup;
pub(in crate::node) mod restore;
pub(in crate::node) mod sender;
pub(in crate::node) mod stored_state;
