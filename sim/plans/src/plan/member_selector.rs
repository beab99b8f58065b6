//! The ways in which a step or a fault names a member.

use serde::{Deserialize, Serialize};

/// Selects the member that a call or fault targets: `2`, `[1, 3]` (round-robin), `"any"`, `"leader"`, `"follower"`,
/// `"last-follower"` or `{ fault = 1 }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "expected a member's number, a list of numbers, \"any\", \"leader\", \"follower\", \"last-follower\" or { fault = N }"
)]
pub enum MemberSelector {
    /// The member with this number.
    One(u64),
    /// Selects the listed members in turn (round-robin).
    Rotate(Vec<u64>),
    /// Selects the member by its raft role at the time of the call or fault, for example the current leader.
    Named(MemberRole),
    /// The member that a fault hits. It is chosen once, when the fault or a reference to it first needs it.
    HitBy {
        /// Position of the fault in the plan, from 1.
        fault: usize,
    },
    /// The name of a client. Only the groups of a `partition` or a `slow-link` can have one.
    Client(String),
}

impl Default for MemberSelector {
    fn default() -> MemberSelector {
        MemberSelector::Named(MemberRole::Any)
    }
}

/// Selects a member by its raft role at the time of a call or fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberRole {
    /// Any member, chosen at random each time.
    Any,
    /// The member that most recently became leader.
    Leader,
    /// Any member except the leader, chosen at random each time.
    Follower,
    /// The follower with the highest member number. This choice is not random, so a fault and a client can both use it
    /// to target the same follower.
    LastFollower,
}
