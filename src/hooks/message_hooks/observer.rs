//! Reports raft messages and their arrival to the simulator.
//!
//! Sender and receiver run on the same thread, so a message's id reaches the receiver through a thread-local table. The
//! bytes on the network are therefore the same with and without an observer. Outside simulations there is no observer,
//! and these hooks cost nothing.

use super::MessageDeliveryDecision;
#[cfg(simulated)]
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

/// Summary of a raft message, which the simulator records in its trace of messages. The summary omits the contents of
/// the log entries that the message carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RaftMessageSummary {
    /// Raft id of the sender.
    pub from: u64,
    /// Raft id of the member that the message is sent to.
    pub to: u64,
    /// Type of the raft message, such as `app` or `heartbeat-resp`. The names follow etcd's raft library, without the
    /// `Msg` prefix. If the message is a rejection, the name ends in `-reject`.
    pub kind: &'static str,
    /// The sender's term.
    pub term: u64,
    /// Log index that the raft message refers to. Its meaning depends on the type of the message:
    ///
    /// - In an append, it is the index just before the first entry of the message.
    /// - In a response, it is the last index that the sender acknowledges.
    /// - In a vote request, it is the last index in the candidate's log.
    /// - In a snapshot message, it is the index of the snapshot.
    pub index: u64,
    /// Number of log entries in the raft message.
    pub entries: u64,
    /// The sender's commit index. It is meaningful only for the message types that carry a commit index.
    pub commit: u64,
}

/// Identifies an RPC that carries a single raft message to a peer. Most raft messages do not get an RPC of their own,
/// but travel on a long-lived stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RaftMessageRpcId {
    /// An RPC that forwards a batch of proposals to the leader. The field is the request id of the first proposal in
    /// the batch.
    Proposal(u64),
    /// An RPC that transfers a raft snapshot. The field is the id of the snapshot.
    Snapshot(u64),
}

/// Observer that is notified when a raft message is sent or received in a simulation. Its methods are called on the
/// simulation's thread. They must not block, and they must not use the random number generator.
pub trait MessageObserver {
    /// Called when a member sends a raft message, before the message is written to a connection. `fate` says whether
    /// the simulator lets the message through, or drops, delays or duplicates it. Returns an id for the message, by
    /// which later calls refer to it.
    fn sent(&mut self, info: RaftMessageSummary, fate: MessageDeliveryDecision) -> u64;

    /// Called when the raft message with the id `number` arrives at its receiver. If the message was duplicated, the
    /// method is called once for each copy.
    fn arrived(&mut self, number: u64);
}

/// Tracks the raft messages of one simulation. It holds the observer to which the messages are reported, and the ids of
/// the messages that are in flight.
#[cfg_attr(
    not(simulated),
    allow(dead_code, reason = "only simulation builds have a message observer")
)]
struct RaftMessageTracker {
    observer: Box<dyn MessageObserver>,
    /// Ids of the raft messages that are in flight, with one queue for each stream between two members. Each queue
    /// lists the ids in the order in which the messages will arrive.
    streams: Vec<VecDeque<u64>>,
    /// Index into `streams` of the newest stream between two members. The key consists of the sender's id, the
    /// receiver's id, and a number that distinguishes the connections between those two members.
    latest_streams: BTreeMap<(u64, u64, u8), usize>,
    /// Ids of the raft messages that are in flight as separate RPCs. The key is the member id of the receiver and the
    /// id of the RPC.
    rpcs: BTreeMap<(u64, RaftMessageRpcId), u64>,
}

#[cfg(simulated)]
thread_local! {
    static TRACKER: RefCell<Option<RaftMessageTracker>> = const { RefCell::new(None) };
}

/// Installs an observer that is notified of every raft message in the simulation that runs on the current thread.
/// Passing `None` removes the observer.
#[cfg(simulated)]
pub fn watch(observer: Option<Box<dyn MessageObserver>>) {
    TRACKER.set(observer.map(|observer| RaftMessageTracker {
        observer,
        streams: Vec::new(),
        latest_streams: BTreeMap::new(),
        rpcs: BTreeMap::new(),
    }));
}

#[cfg(simulated)]
fn with_tracker<T>(f: impl FnOnce(&mut RaftMessageTracker) -> T) -> Option<T> {
    TRACKER.with_borrow_mut(|tracker| tracker.as_mut().map(f))
}

#[cfg(not(simulated))]
#[inline(always)]
fn with_tracker<T>(_look: impl FnOnce(&mut RaftMessageTracker) -> T) -> Option<T> {
    None
}

/// Id that the simulator's message observer assigned to a raft message. The inner value is `None` if no observer is
/// installed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TrackedRaftMessageId(Option<u64>);

/// Reports to the simulator's message observer that a member is sending a raft message. `fate` says whether the message
/// is sent normally, dropped, delayed or duplicated. Returns the id that the observer has assigned to the message.
pub(crate) fn sent(
    fate: MessageDeliveryDecision,
    info: impl FnOnce() -> RaftMessageSummary,
) -> TrackedRaftMessageId {
    TrackedRaftMessageId(with_tracker(|tracker| tracker.observer.sent(info(), fate)))
}

impl TrackedRaftMessageId {
    /// Records that this raft message is sent to member `to` in an RPC of its own, identified by `call`, rather than on
    /// a stream.
    pub(crate) fn sent_as_rpc(self, to: u64, call: RaftMessageRpcId) {
        if let Some(number) = self.0 {
            with_tracker(|tracker| tracker.rpcs.insert((to, call), number));
        }
    }
}

impl RaftMessageRpcId {
    /// Reports to the simulator's message observer that member `to` has received the whole of this RPC.
    pub(crate) fn arrived(self, to: u64) {
        with_tracker(|tracker| {
            if let Some(number) = tracker.rpcs.remove(&(to, self)) {
                tracker.observer.arrived(number);
            }
        });
    }
}

/// Handle with which the simulator tracks the raft messages on one stream between two members. It records the ids of
/// the messages in the order in which they are sent. That is enough to identify each message on arrival, because a
/// stream neither reorders nor skips messages.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TrackedRaftMessageStream(Option<usize>);

impl TrackedRaftMessageStream {
    /// Registers a new stream of raft messages from member `from` to member `to`. Returns a handle with which the
    /// sender records each message that it sends on the stream.
    pub(crate) fn open(from: u64, to: u64, connection: u8) -> TrackedRaftMessageStream {
        TrackedRaftMessageStream(with_tracker(|tracker| {
            tracker.streams.push(VecDeque::new());
            let stream = tracker.streams.len() - 1;
            tracker
                .latest_streams
                .insert((from, to, connection), stream);
            stream
        }))
    }

    /// Returns a handle for the newest raft message stream from member `from` to member `to`. The receiver calls this
    /// when the first messages arrive on a stream.
    ///
    /// Those messages always come from the newest stream. The sender opens one stream at a time, and sends nothing on
    /// it until the receiver has responded.
    pub(crate) fn newest(from: u64, to: u64, connection: u8) -> TrackedRaftMessageStream {
        TrackedRaftMessageStream(
            with_tracker(|tracker| tracker.latest_streams.get(&(from, to, connection)).copied())
                .flatten(),
        )
    }

    /// Records that the raft message `id` is the next message that is sent on this stream.
    pub(crate) fn record_sent(self, id: TrackedRaftMessageId) {
        if let (Some(stream), Some(number)) = (self.0, id.0) {
            with_tracker(|tracker| tracker.streams[stream].push_back(number));
        }
    }

    /// Records that the receiving member has read the next `messages` raft messages from this stream, and stops
    /// tracking them. `arrived` is true if the member accepted the messages. In that case, their arrival is reported to
    /// the simulator's message observer.
    pub(crate) fn record_received(self, messages: usize, arrived: bool) {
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
