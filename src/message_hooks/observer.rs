//! Reports raft messages and their arrival to the simulator.
//!
//! Sender and receiver run on the same thread, so a message's id reaches the receiver through a thread-local table. The
//! bytes on the network are therefore the same with and without an observer. Outside simulations there is no observer,
//! and these hooks cost nothing.

use super::MessageFate;
#[cfg(simulated)]
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

/// Summary of a raft message for the simulator's message trace, without the contents of its log entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageInfo {
    /// Raft id of the sender.
    pub from: u64,
    /// Raft id of the receiver.
    pub to: u64,
    /// Message type, named as in etcd's raft without the `Msg` prefix, such as `app` or `heartbeat-resp`. The name of a
    /// rejection ends in `-reject`.
    pub kind: &'static str,
    /// The sender's term.
    pub term: u64,
    /// Log index that the message refers to. In an append, it is the index before the first entry. In a response, it is
    /// the last acknowledged index. In a vote request, it is the candidate's last index, and in a snapshot message, the
    /// snapshot's index.
    pub index: u64,
    /// Number of entries in the message.
    pub entries: u64,
    /// The sender's commit index, if the message carries one.
    pub commit: u64,
}

/// Identifies a raft message that is sent as a separate RPC instead of on the long-lived stream to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PeerRpcId {
    /// A batch of proposals forwarded to the leader, identified by the request id of its first entry.
    Proposal(u64),
    /// A snapshot, identified by its id.
    Snapshot(u64),
}

/// Observes the raft messages of one simulation, on the simulation's thread. An implementation must not block or use
/// the random number generator.
pub trait MessageObserver {
    /// Called when a member sends a message, before the message reaches a connection. `fate` is the injected fault, if
    /// any. Returns the id that identifies the message from then on.
    fn sent(&mut self, info: MessageInfo, fate: MessageFate) -> u64;

    /// Called when the receiver gets the message with this id. Called twice for a duplicated message.
    fn arrived(&mut self, number: u64);
}

/// The simulation's current observer of raft messages, and the ids of the messages that are in flight.
#[cfg_attr(
    not(simulated),
    allow(dead_code, reason = "only simulation builds have a message observer")
)]
struct MessageTracker {
    observer: Box<dyn MessageObserver>,
    /// Ids of the messages in flight on each stream, in arrival order.
    streams: Vec<VecDeque<u64>>,
    /// Position in `streams` of the latest stream for each combination of sender id, receiver id and connection number.
    latest_streams: BTreeMap<(u64, u64, u8), usize>,
    /// Message ids of the RPCs in flight, by receiver and RPC.
    rpcs: BTreeMap<(u64, PeerRpcId), u64>,
}

#[cfg(simulated)]
thread_local! {
    static TRACKER: RefCell<Option<MessageTracker>> = const { RefCell::new(None) };
}

/// Sets the message observer for the simulation on this thread. `None` removes it.
#[cfg(simulated)]
pub fn watch(observer: Option<Box<dyn MessageObserver>>) {
    TRACKER.set(observer.map(|observer| MessageTracker {
        observer,
        streams: Vec::new(),
        latest_streams: BTreeMap::new(),
        rpcs: BTreeMap::new(),
    }));
}

#[cfg(simulated)]
fn with_tracker<T>(f: impl FnOnce(&mut MessageTracker) -> T) -> Option<T> {
    TRACKER.with_borrow_mut(|tracker| tracker.as_mut().map(f))
}

#[cfg(not(simulated))]
#[inline(always)]
fn with_tracker<T>(_look: impl FnOnce(&mut MessageTracker) -> T) -> Option<T> {
    None
}

/// Id that the simulator's observer assigned to a raft message; `None` if there is no observer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObservedMessageId(Option<u64>);

/// Reports an outgoing raft message to the simulator's observer, along with whether it is sent, dropped, delayed or
/// duplicated (`fate`). Returns the message's id.
pub(crate) fn sent(fate: MessageFate, info: impl FnOnce() -> MessageInfo) -> ObservedMessageId {
    ObservedMessageId(with_tracker(|tracker| tracker.observer.sent(info(), fate)))
}

impl ObservedMessageId {
    /// Records that the message is sent to member `to` as a separate RPC.
    pub(crate) fn sent_as_rpc(self, to: u64, call: PeerRpcId) {
        if let Some(number) = self.0 {
            with_tracker(|tracker| tracker.rpcs.insert((to, call), number));
        }
    }
}

impl PeerRpcId {
    /// Reports to the simulator's observer that member `to` has received this RPC completely.
    pub(crate) fn arrived(self, to: u64) {
        with_tracker(|tracker| {
            if let Some(number) = tracker.rpcs.remove(&(to, self)) {
                tracker.observer.arrived(number);
            }
        });
    }
}

/// Tracks, for the simulator, the ids of the raft messages on one stream to a peer. The stream delivers them in order
/// and without gaps.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ObservedStream(Option<usize>);

impl ObservedStream {
    /// Registers a new raft message stream between two members, and returns the tracking handle for the sender.
    pub(crate) fn open(from: u64, to: u64, connection: u8) -> ObservedStream {
        ObservedStream(with_tracker(|tracker| {
            tracker.streams.push(VecDeque::new());
            let stream = tracker.streams.len() - 1;
            tracker
                .latest_streams
                .insert((from, to, connection), stream);
            stream
        }))
    }

    /// Returns the receiver's tracking handle for the latest stream from `from` to `to`. The latest stream is the right
    /// one, because a sender opens its streams one at a time and uses a stream only after the receiver has responded on
    /// it.
    pub(crate) fn newest(from: u64, to: u64, connection: u8) -> ObservedStream {
        ObservedStream(
            with_tracker(|tracker| tracker.latest_streams.get(&(from, to, connection)).copied())
                .flatten(),
        )
    }

    /// Records that the message with this id is the next one sent on the stream.
    pub(crate) fn put(self, id: ObservedMessageId) {
        if let (Some(stream), Some(number)) = (self.0, id.0) {
            with_tracker(|tracker| tracker.streams[stream].push_back(number));
        }
    }

    /// Removes the ids of the next `messages` raft messages from the stream. If the receiving member accepted the
    /// messages (`arrived`), their arrival is reported to the simulator's observer.
    pub(crate) fn take(self, messages: usize, arrived: bool) {
        let Some(stream) = self.0 else { return };
        with_tracker(|tracker| {
            let waiting = &mut tracker.streams[stream];
            let received = waiting.drain(..messages.min(waiting.len()));
            if arrived {
                received.for_each(|number| tracker.observer.arrived(number));
            }
        });
    }
}
