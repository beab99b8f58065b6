//! What clients ask, and what they are told.

use crate::record::V2Ask;
use crate::text::Text;
use std::collections::BTreeSet;

/// A request with who makes it.
#[derive(PartialEq)]
pub(super) struct Call {
    pub(super) user: Text,
    pub(super) password: Text,
    pub(super) ask: V2Ask,
    /// What counts only where something is forgiven.
    pub(super) seen: Option<Seen>,
}

/// What must have been known when a call began.
#[derive(PartialEq)]
pub(super) struct Seen {
    /// The call's number.
    pub(super) call: u64,
    /// The changes of users and roles that had been answered by the member that is asked: it knows of them.
    pub(super) here: BTreeSet<u64>,
    /// Those that had been answered anywhere.
    pub(super) anywhere: BTreeSet<u64>,
}

/// What a client was told.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Answer {
    /// That it is done.
    Done,
    /// A value.
    Value(Text),
    /// That it may not.
    Denied,
    /// That it makes no sense: something is there that should not be, or the other way round.
    Refused,
}
