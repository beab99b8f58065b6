//! Calls and responses of the v2 model.

use crate::record::V2Ask;
use crate::text::Text;
use std::collections::BTreeSet;

/// A v2 request with its credentials.
#[derive(PartialEq)]
pub(super) struct V2Call {
    pub(super) user: Text,
    pub(super) password: Text,
    pub(super) request: V2Ask,
    /// Auth changes that completed before the call was sent. Set only while the cause of a violation is being
    /// diagnosed.
    pub(super) context: Option<CompletedChanges>,
}

/// The changes of users and roles that had completed when a call was sent.
#[derive(PartialEq)]
pub(super) struct CompletedChanges {
    /// Number of the call that was sent after these changes had completed.
    pub(super) call: u64,
    /// Call numbers of the auth changes that were acknowledged by the member serving this call. That member must have
    /// applied them.
    pub(super) on_member: BTreeSet<u64>,
    /// Call numbers of the auth changes that any member had acknowledged.
    pub(super) anywhere: BTreeSet<u64>,
}

/// A response of the v2 API.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum V2Response {
    /// The request succeeded without returning a value.
    Done,
    /// The request returned this value.
    Value(Text),
    /// Permission was denied.
    Denied,
    /// The request is invalid in the current state, because something already exists or does not exist.
    Refused,
}
