//! Connections to peers. Each peer has one task that sends raft messages over one gRPC stream. Once a peer receives
//! bulk data, heartbeats get a second task and stream ([`lane`]).
//!
//! Raft tolerates lost messages, so nothing here blocks. If a peer's send queue (mailbox) is full, messages are dropped
//! and the peer is reported as unreachable. A broken stream loses the messages in flight and is reopened.

pub(in crate::node) mod background_heartbeats;
mod connection_log;
mod forward;
pub(in crate::node) mod guard;
mod lane;
pub(in crate::node) mod log_at_start;
mod message_info;
mod repeated_append;
pub(in crate::node) mod service;
mod stream;
pub(in crate::node) mod timeouts;

use crate::config::Config;
use crate::message_hooks::{self, MessageDeliveryDecision, RaftMessageRpcId, TrackedRaftMessageId};
use crate::metrics::{MemberMetrics, PeerMetrics};
use crate::node::event::EventLoopInput;
use crate::node::histories::PeerHistories;
use crate::node::shared::SharedNodeState;
use crate::node::snapshot::offers::OutgoingSnapshot;
use crate::node::snapshot::sender::SnapshotTransfer;
use crate::node::token::ages::EntryAges;
use crate::platform::{
    Channel, ClientTls, Clock, WatchChannelSender, address_in, addresses_in, watched,
};
use crate::state::{ClusterHistory, MemberRecord, State, Version};
use crate::tuning;
use background_heartbeats::{BackgroundHeartbeats, SendQueue, heartbeat};
use lane::MainOrHeartbeatConnection;
use message_info::summarise_message;
use raft::eraftpb::{Message, MessageType};
use repeated_append::{RepeatedMsgAppendFilter, entry_bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use stream::{NO_VERSION, PeerStreamSender, encode};
use timeouts::PeerTimeouts;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;

/// Maximum number of raft messages in the send queue of one connection to a peer. It is twice the number of
/// unacknowledged append messages that raft allows per follower.
const SEND_QUEUE_MESSAGES_MAX: usize = 1024;

/// Outgoing connections to all peers.
pub(in crate::node) struct PeerTransport {
    cluster_id: u64,
    member_id: u64,
    tls: Option<ClientTls>,
    timeouts: PeerTimeouts,
    heartbeat_interval: Duration,
    own_url: WatchChannelSender<String>,
    links: BTreeMap<u64, PeerConnectionState>,
    events: mpsc::Sender<EventLoopInput>,
    clock: Clock,
    metrics: Arc<MemberMetrics>,
    version: Version,
    /// The cluster version (the newest version that all members support), encoded as a number.
    cluster_version: Arc<AtomicU32>,
    entry_ages: Arc<EntryAges>,
    histories: Arc<PeerHistories>,
}

struct PeerConnectionState {
    /// Addresses of the peer. Any of them may be used.
    addresses: Vec<String>,
    /// An address outside `addresses` that the peer has announced since the last failure of the connection. This member
    /// may have missed the update of the peer's URLs. The number is the age of the announcement in ticks.
    announced: Option<(String, u32)>,
    /// The announced address that is dialled in addition to `addresses`.
    fallback: Option<String>,
    metrics: Arc<PeerMetrics>,
    main: PeerOutbox,
    /// A second connection to the peer, which keeps heartbeats from queueing behind log entries. It is opened only
    /// after a large amount of data has been sent on the main connection.
    heartbeats: Option<PeerOutbox>,
    /// Bytes of log entries sent to the peer since the last tick.
    tick_bytes: usize,
    appends: RepeatedMsgAppendFilter,
    /// Send time of the oldest unanswered heartbeat.
    heartbeat_sent_at: Option<Duration>,
    /// Task of the snapshot transfer in progress, if any.
    transfer: Option<JoinHandle<()>>,
    /// Ticks since the last message from the peer.
    silent_ticks: u32,
}

/// The sending end of the message queue for one connection to a peer. Dropping it ends the task that writes the queued
/// messages to the connection.
struct PeerOutbox {
    mailbox: SendQueue,
    probe: Arc<Notify>,
    channel: Channel,
    /// Gatehouse version that the peer reported when this connection was opened, encoded as a number. The value is
    /// [`NO_VERSION`] while the peer is disconnected.
    version: Arc<AtomicU32>,
}

impl PeerTransport {
    pub(in crate::node) fn new(
        config: &Config,
        tls: Option<ClientTls>,
        events: mpsc::Sender<EventLoopInput>,
        clock: &Clock,
        common: &SharedNodeState,
    ) -> PeerTransport {
        PeerTransport {
            cluster_id: config.cluster_id,
            member_id: config.member_id,
            tls,
            timeouts: PeerTimeouts::new(config),
            heartbeat_interval: config.heartbeat,
            own_url: watched(String::new()).0,
            links: BTreeMap::new(),
            events,
            clock: clock.clone(),
            metrics: Arc::clone(&common.metrics),
            version: common.version,
            cluster_version: Arc::default(),
            entry_ages: Arc::clone(&common.entry_ages),
            histories: Arc::clone(&common.histories),
        }
    }

    /// Updates the peer connections to match `members`. Connects to each member other than this one, and disconnects
    /// from peers that are not in the list. Returns the peers whose connections it has closed or replaced. A snapshot
    /// transfer to one of them is aborted without an [`EventLoopInput::SnapshotSent`].
    pub(in crate::node) fn set_members<'a>(
        &mut self,
        members: impl Iterator<Item = (u64, &'a MemberRecord)>,
    ) -> Vec<u64> {
        let mut addresses = BTreeMap::new();
        for (id, member) in members {
            if id == self.member_id {
                self.own_url
                    .set(member.peer_urls.first().cloned().unwrap_or_default());
                continue;
            }
            let peer_addresses = addresses_in(&member.peer_urls);
            if !peer_addresses.is_empty() {
                addresses.insert(id, peer_addresses);
            }
        }
        let is_outdated =
            |id: &u64, link: &mut PeerConnectionState| addresses.get(id) != Some(&link.addresses);
        let closed = self
            .links
            .extract_if(.., is_outdated)
            .map(|(id, _)| id)
            .collect();
        for (id, peer_addresses) in addresses {
            self.connect(id, peer_addresses);
        }
        self.metrics.peers.retain(|id| self.links.contains_key(&id));
        closed
    }

    /// Connects to the members of `state`, or to those of `--initial-cluster` if this member has not received the
    /// membership yet. It may have been removed already, and then no peer contacts it.
    pub(in crate::node) fn connect_at_start(&mut self, config: &Config, state: &State) {
        self.set_members(state.members());
        self.set_cluster_version(state.version());
        if state.members().next().is_some() {
            return;
        }
        for member in config
            .members
            .iter()
            .filter(|member| member.name != config.name)
        {
            self.connect(
                member.id,
                member.peer_addresses().map(str::to_owned).collect(),
            );
        }
    }

    /// Records the cluster version. From then on, no stream is opened to a peer whose version is older than the cluster
    /// version.
    pub(in crate::node) fn set_cluster_version(&self, version: Version) {
        self.cluster_version
            .store(version.number(), Ordering::Relaxed);
    }

    /// Returns the lowest Gatehouse version that this member or any of `members` runs. Returns `None` if this member is
    /// not connected to one of `members`, because that member's version is then unknown.
    pub(in crate::node) fn lowest_version(
        &self,
        members: impl Iterator<Item = u64>,
    ) -> Option<Version> {
        let others = members.filter(|id| *id != self.member_id);
        let mut versions = others.map(|id| {
            let version = self.links.get(&id)?.main.version.load(Ordering::Relaxed);
            (version != NO_VERSION).then(|| Version::from_number(version))
        });
        versions.try_fold(self.version, |lowest, version| Some(lowest.min(version?)))
    }

    /// Records that peer `id` has announced a `url` that is not in this member's list of cluster members. Connects to
    /// the peer if it is unknown, in order to answer it.
    pub(in crate::node) fn url_announced(&mut self, id: u64, url: &str) {
        let Some(address) = address_in(url).map(str::to_owned) else {
            return;
        };
        match self.links.get_mut(&id) {
            Some(link) if link.addresses.contains(&address) => {}
            Some(link) => link.announced = Some((address, 0)),
            None => self.connect(id, vec![address]),
        }
    }

    /// Starts the task that connects to peer `id` and sends raft messages to it. Does nothing if that task is already
    /// running. The task ends when the peer is removed from the map `links`.
    fn connect(&mut self, id: u64, addresses: Vec<String>) {
        if self.links.contains_key(&id) {
            return;
        }
        let metrics = self.metrics.peers.register(id);
        let link = PeerConnectionState {
            main: self.spawn_stream(id, &addresses, MainOrHeartbeatConnection::Main, &metrics),
            heartbeats: None,
            tick_bytes: 0,
            appends: RepeatedMsgAppendFilter::default(),
            addresses,
            announced: None,
            fallback: None,
            metrics,
            heartbeat_sent_at: None,
            transfer: None,
            // The peer counts as silent until its first message.
            silent_ticks: u32::MAX,
        };
        let replaced = self.links.insert(id, link);
        assert!(
            replaced.is_none(),
            "a peer must keep its connection and its snapshot transfer"
        );
    }

    /// Adds `bytes` to the amount of data that has been sent to peer `id` on the main connection during this tick. If
    /// the amount reaches a threshold, opens a separate heartbeat connection to that peer.
    fn count_bulk(&mut self, id: u64, bytes: usize) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        link.tick_bytes += bytes;
        if link.tick_bytes < tuning::bulk_bytes_per_tick() || link.heartbeats.is_some() {
            return;
        }
        let (addresses, metrics) = (link.dialled_addresses(), Arc::clone(&link.metrics));
        let outbox = self.spawn_stream(
            id,
            &addresses,
            MainOrHeartbeatConnection::Heartbeat,
            &metrics,
        );
        self.links
            .entry(id)
            .and_modify(|link| link.heartbeats = Some(outbox));
    }

    fn spawn_stream(
        &self,
        id: u64,
        addresses: &[String],
        lane: MainOrHeartbeatConnection,
        metrics: &Arc<PeerMetrics>,
    ) -> PeerOutbox {
        let peer_name = format!("{id:x} ({})", addresses.join(", "));
        let channel = self.timeouts.channel(addresses.to_vec(), self.tls.clone());
        let channel = channel.named(lane as u8);
        let (mailbox, outgoing) = mpsc::channel(SEND_QUEUE_MESSAGES_MAX);
        let version = Arc::new(AtomicU32::new(NO_VERSION));
        let probe = Arc::new(Notify::new());
        let stream = PeerStreamSender {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            own_url: self.own_url.watched(),
            peer_id: id,
            peer_name,
            lane,
            timeouts: self.timeouts,
            channel: channel.clone(),
            mailbox: outgoing,
            probe: Arc::clone(&probe),
            events: self.events.clone(),
            metrics: Arc::clone(metrics),
            stream: message_hooks::TrackedRaftMessageStream::default(),
            version: self.version,
            peer_version: Arc::clone(&version),
            cluster_version: Arc::clone(&self.cluster_version),
            entry_ages: Arc::clone(&self.entry_ages),
            histories: Arc::clone(&self.histories),
            sent_history: ClusterHistory::default(),
        };
        tokio::spawn(stream.run());
        PeerOutbox {
            mailbox,
            probe,
            channel,
            version,
        }
    }

    /// Returns the election timeout in ticks. The result is never less than ten.
    pub(in crate::node) fn election_ticks(&self) -> u32 {
        self.timeouts.election_ticks
    }

    pub(in crate::node) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Records that `message` has arrived from a peer. This marks the peer as alive and updates the peer's metrics.
    pub(in crate::node) fn record_received(&mut self, message: &Message) {
        let Some(link) = self.links.get_mut(&message.from) else {
            return;
        };
        link.silent_ticks = 0;
        link.appends.received(message);
        if message.get_msg_type() == MessageType::MsgAppend {
            link.metrics.appends_received.add(1);
        }
        if message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && let Some(sent) = link.heartbeat_sent_at.take()
        {
            let time = self.clock.mono().saturating_sub(sent);
            link.metrics.round_trips.observe(time);
            link.metrics.latency.observe(time);
        }
    }

    /// Marks peer `id` as unreachable, because the connection to it has failed. The peer counts as reachable again as
    /// soon as a message from it arrives.
    ///
    /// If the peer has announced another address, that one is dialled too, until the next failure. It does not replace
    /// the known addresses, because a peer that lags behind announces its former address.
    pub(in crate::node) fn mark_unreachable(&mut self, id: u64) {
        let Some(mut link) = self.links.remove(&id) else {
            return;
        };
        link.silent_ticks = u32::MAX;
        link.appends = RepeatedMsgAppendFilter::default();
        link.heartbeat_sent_at = None;
        let announced = link.announced.take().map(|(address, _)| address);
        if link.fallback != announced {
            link.fallback = announced;
            let lane = MainOrHeartbeatConnection::Main;
            link.main = self.spawn_stream(id, &link.dialled_addresses(), lane, &link.metrics);
            link.heartbeats = None;
        }
        self.links.insert(id, link);
        assert!(
            !cfg!(simulated) || self.is_silent(id),
            "an unreachable peer must not count towards a quorum"
        );
    }

    /// Sends a frame without messages to every peer, if all of them are silent.
    pub(in crate::node) fn probe_if_all_silent(&self) {
        if self.links.keys().all(|id| self.is_silent(*id)) {
            self.links
                .values()
                .for_each(|link| link.main.probe.notify_one());
        }
    }

    /// Advances the per-peer counters by one raft tick, and forgets the addresses that peers no longer announce.
    pub(in crate::node) fn tick(&mut self) {
        for link in self.links.values_mut() {
            link.silent_ticks = link.silent_ticks.saturating_add(1);
            link.tick_bytes = 0;
            link.announced.take_if(|(_, age)| {
                *age += 1;
                *age > self.timeouts.election_ticks
            });
        }
        if cfg!(simulated) {
            self.assert_consistent();
        }
    }

    fn assert_consistent(&self) {
        let measured = self.metrics.peers.all();
        assert!(
            measured.iter().map(|(id, _)| id).eq(self.links.keys()),
            "exactly the current peers must have metrics"
        );
        for link in self.links.values() {
            assert_eq!(
                link.metrics.round_trips.count(),
                link.metrics.latency.count(),
                "the metrics and the v2 statistics must count the same heartbeats"
            );
            assert!(
                link.fallback
                    .iter()
                    .all(|address| !link.addresses.contains(address)),
                "a fallback address must differ from the known ones"
            );
        }
    }

    /// Whether peer `id` is disconnected or has sent nothing for an election timeout.
    pub(in crate::node) fn is_silent(&self, id: u64) -> bool {
        let link = self.links.get(&id);
        link.is_none_or(|link| link.silent_ticks >= self.timeouts.election_ticks)
    }

    /// Queues `messages` for sending. If the send queue for a peer is full, the messages to that peer are dropped.
    /// Returns the ids of the peers for which messages were dropped.
    pub(in crate::node) fn send(&mut self, messages: Vec<Message>) -> BTreeSet<u64> {
        let mut unreachable = BTreeSet::new();
        for mut message in messages {
            let to = message.to;
            self.count_bulk(to, entry_bytes(&message));
            let Some(link) = self.links.get_mut(&to) else {
                continue;
            };
            let is_heartbeat = message.get_msg_type() == MessageType::MsgHeartbeat;
            if is_heartbeat && link.heartbeat_sent_at.is_none() {
                link.heartbeat_sent_at = Some(self.clock.mono());
            }
            if message.get_msg_type() == MessageType::MsgAppend {
                link.metrics.appends_sent.add(1);
            }
            link.appends.filter(&mut message);
            let fate = message_hooks::fate(self.member_id, to);
            let message_id = message_hooks::sent(fate, || summarise_message(&message));
            match fate {
                MessageDeliveryDecision::Sent => {}
                MessageDeliveryDecision::Lost => continue,
                MessageDeliveryDecision::Late(delay) => {
                    link.send_later(message, message_id, delay);
                    continue;
                }
                MessageDeliveryDecision::Twice(delay) => {
                    link.send_later(message.clone(), message_id, delay)
                }
            }
            if link
                .send_queue(&message)
                .try_send((message, message_id))
                .is_err()
            {
                unreachable.insert(to);
                link.metrics.lost.add(1);
                self.metrics.lost_heartbeats.add(is_heartbeat.into());
            }
        }
        unreachable
    }

    /// Sends heartbeats from a separate task until the result is dropped. `leader` is the leader of `term`, this
    /// member's current term, or 0 if it is unknown.
    pub(in crate::node) fn send_heartbeats_in_background(
        &self,
        term: u64,
        leader: u64,
    ) -> BackgroundHeartbeats {
        let messages = self.links.iter().filter_map(|(to, link)| {
            let message = heartbeat(self.member_id, *to, term, leader)?;
            let queue = link.send_queue(&message).clone();
            Some((message, queue))
        });
        BackgroundHeartbeats::start(
            messages.collect(),
            self.heartbeat_interval,
            self.election_ticks(),
            self.clock.clone(),
        )
    }

    /// Starts a snapshot transfer to the receiver of `message`, replacing any transfer in progress to that peer. When
    /// the transfer ends, the event loop receives one [`EventLoopInput::SnapshotSent`]. Returns false if the peer is
    /// unknown.
    pub(in crate::node) fn send_snapshot(
        &mut self,
        message: &Message,
        offer: Arc<OutgoingSnapshot>,
    ) -> bool {
        let to = message.to;
        self.count_bulk(to, tuning::bulk_bytes_per_tick());
        let Some(link) = self.links.get_mut(&to) else {
            return false;
        };
        let (id, index) = (offer.id, offer.index());
        message_hooks::sent(MessageDeliveryDecision::Sent, || summarise_message(message))
            .sent_as_rpc(to, RaftMessageRpcId::Snapshot(id));
        let transfer = SnapshotTransfer {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            history: self.histories.own(),
            channel: link.main.channel.clone(),
            message: encode(message),
            offer,
            metrics: Arc::clone(&link.metrics),
        };
        let events = self.events.clone();
        link.end_transfer();
        link.transfer = Some(tokio::spawn(async move {
            tracing::info!(peer = to, index, "sending a snapshot");
            let outcome = transfer.run().await;
            if let Err(reason) = &outcome {
                tracing::warn!(peer = to, index, %reason, "snapshot transfer failed");
            }
            let complete = outcome.is_ok();
            // Fails only when the member has stopped.
            let _ = events
                .send(EventLoopInput::SnapshotSent { to, id, complete })
                .await;
        }));
        true
    }

    /// The result stays true until [`PeerTransport::end_transfers`], even if the transfers have finished.
    pub(in crate::node) fn has_started_transfers(&self) -> bool {
        self.links.values().any(|link| link.transfer.is_some())
    }

    /// Aborts all snapshot transfers. The event loop receives no [`EventLoopInput::SnapshotSent`] for them.
    pub(in crate::node) fn end_transfers(&mut self) {
        self.links
            .values_mut()
            .for_each(PeerConnectionState::end_transfer);
    }
}

impl PeerConnectionState {
    fn dialled_addresses(&self) -> Vec<String> {
        self.addresses
            .iter()
            .chain(&self.fallback)
            .cloned()
            .collect()
    }

    /// Returns the send queue into which `message` must be put. The heartbeat connection and the main connection each
    /// have their own queue. While the heartbeat connection is down, all messages go to the queue of the main
    /// connection.
    fn send_queue(&self, message: &Message) -> &SendQueue {
        let is_usable = |outbox: &&PeerOutbox| {
            MainOrHeartbeatConnection::of_message(message) == MainOrHeartbeatConnection::Heartbeat
                && outbox.version.load(Ordering::Relaxed) != NO_VERSION
        };
        let heartbeats = self.heartbeats.as_ref().filter(is_usable);
        &heartbeats.unwrap_or(&self.main).mailbox
    }

    /// Sends `message` after a delay, so that later messages overtake it. Used only in simulations.
    fn send_later(&self, message: Message, message_id: TrackedRaftMessageId, delay: Duration) {
        let mailbox = self.send_queue(&message).clone();
        tokio::spawn(async move {
            tokio::time::sleep(delay).await;
            // As with any message, a full mailbox drops it.
            let _ = mailbox.try_send((message, message_id));
        });
    }

    fn end_transfer(&mut self) {
        if let Some(transfer) = self.transfer.take() {
            transfer.abort();
        }
    }
}

impl Drop for PeerConnectionState {
    fn drop(&mut self) {
        self.end_transfer();
    }
}
