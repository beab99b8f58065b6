//! State of etcd's v2 API: a tree of keys and directories, with its own users and roles. It is completely separate from
//! the v3 data.
//!
//! In etcd, the member that receives a request authorises it against its local users and roles, and the log entry has
//! no caller. Here, [`V2State::apply`] authorises a request when its log entry is applied, like the rest of
//! [`crate::state`]. With `--v2-auth=receiver`, log entries carry [`Caller::Decided`], which skips that check and gives
//! etcd's behaviour.

mod access;
mod auth;
mod command;
mod error;
mod fingerprint;
mod history;
mod listing;
mod path;
mod quota;
mod record;
mod store;
mod tree;
mod write;

#[cfg(test)]
mod tests;

pub(crate) use access::V2AccessLevel;
pub use access::V2CallerRoleNames;
pub use auth::{AuthChangeResponse, V2AuthWritesAndResponse};
pub use command::*;
pub use error::*;
pub use listing::V2KeyOrDirectoryListing;
pub use path::{Path, V2KeyOrSubtree};
pub use record::*;
pub(in crate::state) use tree::NODE_BYTES;

use super::skip_counter;
use crate::state::version::Version;
use auth::V2AuthStore;
use history::V2EventHistory;
use tree::V2KeyTree;

/// Replicated state of the v2 API at one log index.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct V2State {
    /// The metadata of the v2 state, in the form in which it is stored. Its flag `auth_enabled` is only a copy for the
    /// store; permission checks use the flag in [`V2AuthStore`].
    meta: V2StateMeta,
    tree: V2KeyTree,
    auth: V2AuthStore,
    history: V2EventHistory,
}

/// The response to a v2 command that was applied successfully.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum V2Response {
    /// Response to [`Op::Write`]. The first field is the event that the write produced. The second field says whether
    /// the caller is allowed to see the key's previous value, which that event may contain.
    Written(V2KeyEvent, bool),
    /// Response to [`Op::Change`], which changes a v2 user, changes a v2 role, or enables or disables v2 auth.
    Changed(AuthChangeResponse),
    /// Response to any command that returns no data.
    Done,
}

impl V2State {
    /// Builds the v2 state from its stored form.
    pub(in crate::state) fn restore(image: PersistedV2StateRecords) -> V2State {
        let PersistedV2StateRecords {
            meta,
            nodes,
            users,
            roles,
            events,
        } = image;
        let mut state = V2State {
            meta,
            tree: V2KeyTree::restore(nodes),
            auth: V2AuthStore {
                enabled: meta.auth_enabled,
                bytes: 0,
                users: users.into_iter().collect(),
                roles: roles.into_iter().collect(),
            },
            history: V2EventHistory::restore(events),
        };
        state.count_auth_bytes();
        state
    }

    /// Returns the v2 state in its stored form.
    pub(in crate::state) fn image(&self) -> PersistedV2StateRecords {
        PersistedV2StateRecords {
            meta: self.meta,
            nodes: self.tree.nodes(),
            users: self.auth.users.clone().into_iter().collect(),
            roles: self.auth.roles.clone().into_iter().collect(),
            events: self.history.events(),
        }
    }

    /// Authorises and executes a command, and appends the writes for the store to `rows`. A rejected command appends
    /// nothing.
    ///
    /// # Errors
    /// Returns a [`V2Rejection`] if the caller is not authorised or the command is not valid in this state.
    pub(in crate::state) fn apply(
        &mut self,
        command: Command,
        version: Version,
        rows: &mut Vec<V2Row>,
    ) -> Result<V2Response, V2Rejection> {
        let Command { caller, op } = command;
        let before = self.meta;
        let result = match op {
            Op::Write(write) => self.write_as(&caller, &write, rows)?,
            Op::Expire(now) => {
                self.expire(now, rows);
                V2Response::Done
            }
            Op::Change(change) => {
                self.auth.check_admin(&caller)?;
                let V2AuthWritesAndResponse { writes, answer } = self.auth.plan(&change)?;
                self.apply_auth_writes(writes, version, rows)?;
                V2Response::Changed(answer)
            }
            Op::Store(_) if caller != Caller::Decided => return Err(V2Rejection::Denied),
            Op::Store(writes) => {
                self.apply_auth_writes(writes, version, rows)?;
                V2Response::Done
            }
        };
        if self.meta != before {
            rows.push(V2Row::Meta(self.meta));
        }
        Ok(result)
    }

    /// Continues at the index `floor` or above, and clears the event history, so that every watcher reads its keys again.
    /// Returns the writes for the store.
    pub(in crate::state) fn skip_indexes(&mut self, floor: i64) -> Vec<V2Row> {
        self.meta.index = skip_counter(self.meta.index, floor);
        self.meta.told_from = self.meta.index + 1;
        let events = std::mem::take(&mut self.history).events().into_keys();
        let removals = events.map(|index| V2Row::Event(index, None));
        removals.chain([V2Row::Meta(self.meta)]).collect()
    }

    fn write_as(
        &mut self,
        caller: &Caller,
        write: &KeyWrite,
        rows: &mut Vec<V2Row>,
    ) -> Result<V2Response, V2Rejection> {
        let access = self.auth.access(caller)?;
        if !self.may_write(&access, write) {
            return Err(V2Rejection::Denied);
        }
        let scope = V2KeyOrSubtree {
            recursive: false,
            ..write.scope()
        };
        let can_read = self.may_read(&access, &scope);
        let event = self.write(write, rows).map_err(|mut error| {
            // The details of a failed comparison would reveal the current value.
            if !can_read && error.fault == KeyErrorKind::CompareFailed {
                error.cause = write.path.to_string();
            }
            error
        })?;
        Ok(V2Response::Written(event, can_read))
    }

    /// Returns the earliest expiry time of any v2 key or directory, in nanoseconds since the Unix epoch.
    pub fn next_expiry(&self) -> Option<i64> {
        self.tree.next_expiry().map(|(expiry, _)| *expiry)
    }

    /// Returns the v2 index: the sequence number of the last change.
    pub fn index(&self) -> u64 {
        self.meta.index
    }

    pub(in crate::state) fn has_users(&self) -> bool {
        !self.auth.users.is_empty()
    }

    /// Whether v2 auth is enabled.
    pub fn auth_enabled(&self) -> bool {
        self.auth.enabled
    }
}
