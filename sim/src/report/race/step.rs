//! One step of a race.

use serde::Serialize;

/// Importance of a step, highest first. If there are too many steps, the least important ones are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Importance {
    /// A decision that the verdict blames, a scheduled delay, or a stall of etcd.
    Cause,
    /// The decision of another call, a proposal from a state that may be outdated, or the last change of where the
    /// blamed member's state came from.
    Decision,
    /// The request or the response of the blamed call.
    BlamedMessage,
    /// A fault, a random delay, or a hold in a member.
    Disturbance,
    /// Any other request, response or proposal.
    Message,
    /// A further member applies an entry, with the same result, or a request or response is held.
    Replication,
}

/// One row of the sequence diagram.
#[derive(Clone, Debug, Serialize)]
pub(in crate::report) struct RaceStep {
    pub(in crate::report) at_us: u64,
    /// `request`, `response`, `event`, `check`, `entry`, `delay`, `fault` or `roles`.
    pub(super) kind: &'static str,
    /// The participant that acts. `None` for a fault that concerns the whole cluster.
    pub(super) from: Option<Participant>,
    /// The receiver, if the step is a message.
    pub(super) to: Option<Participant>,
    /// A few words for the diagram itself.
    pub(super) label: String,
    pub(in crate::report) text: String,
    /// Whether the step belongs to the call that the verdict blames.
    pub(super) is_blamed: bool,
    #[serde(skip)]
    pub(in crate::report) call: Option<u64>,
    #[serde(skip)]
    pub(super) importance: Importance,
    #[serde(skip)]
    pub(super) is_clock_fault: bool,
    /// Position of the step's event in the history, which orders steps of the same time.
    #[serde(skip)]
    pub(super) event: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(super) enum Participant {
    Client(String),
    Member(u64),
}
