//! Simulation hooks for individual raft messages. Raft must tolerate lost, delayed, duplicated and reordered messages,
//! but a TCP connection hides these faults, so the simulator injects them per message. Outside simulations, every
//! message is sent normally.
//!
//! The simulator can also observe each message and its arrival. The message's id is passed out of band, so its bytes
//! are unchanged.

mod observer;

#[cfg(simulated)]
pub use observer::watch;
pub use observer::{MessageObserver, RaftMessageSummary};
pub(crate) use observer::{RaftMessageRpcId, TrackedRaftMessageId, TrackedRaftMessageStream, sent};

use std::time::Duration;

/// The simulator's decision to send, drop, delay or duplicate one raft message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageDeliveryDecision {
    /// The message is sent immediately.
    Sent,
    /// The message is dropped.
    Lost,
    /// The message is sent only after this delay. Messages that are sent in the meantime can overtake it.
    Late(Duration),
    /// The message is duplicated. One copy is sent immediately, and the other is sent after this delay.
    Twice(Duration),
}

/// Decides whether the next raft message from member `_from` to member `_to` is sent, dropped, delayed or duplicated.
/// This is the implementation for builds without the simulator, so it always decides to send the message.
#[cfg(not(simulated))]
#[inline(always)]
pub(crate) const fn fate(_from: u64, _to: u64) -> MessageDeliveryDecision {
    MessageDeliveryDecision::Sent
}

#[cfg(simulated)]
pub(crate) use simulated::fate;
#[cfg(simulated)]
pub use simulated::{MessageDeliveryFn, decide};

#[cfg(simulated)]
mod simulated {
    use super::MessageDeliveryDecision;
    use std::cell::RefCell;

    /// Callback that decides whether a raft message is sent, dropped, delayed or duplicated. Its arguments are the
    /// member ids of the message's sender and receiver. It is called once per message, on the simulation's thread.
    pub type MessageDeliveryFn = Box<dyn FnMut(u64, u64) -> MessageDeliveryDecision>;

    thread_local! {
        static FATES: RefCell<Option<MessageDeliveryFn>> = const { RefCell::new(None) };
    }

    /// Installs a callback that decides whether each raft message is sent, dropped, delayed or duplicated. The callback
    /// applies to the simulation that runs on the current thread. Passing `None` removes the callback, so that every
    /// message is sent normally.
    pub fn decide(fates: Option<MessageDeliveryFn>) {
        FATES.set(fates);
    }

    pub(crate) fn fate(from: u64, to: u64) -> MessageDeliveryDecision {
        FATES.with_borrow_mut(|fates| {
            let fates = fates.as_mut();
            fates.map_or(MessageDeliveryDecision::Sent, |decide| decide(from, to))
        })
    }
}
