//! Connections to the other members: one task and one stream for each of them, and a second for heartbeats where needed ([`lane`]).
//!
//! raft copes with lost messages, so nothing here waits: a full mailbox loses messages and says so, a broken stream loses
//! what was in it and is opened again. Proposals for the leader are calls of their own on the same connection, one for all that wait.

pub(in crate::node) mod guard;
mod lane;
mod letter;
mod repeated_append;
pub(in crate::node) mod service;
mod stream;
pub(in crate::node) mod timeouts;
mod trouble;

use crate::config::Config;
use crate::mail::{self, Call, Fate, Letter, Mark};
use crate::metrics::{MemberMetrics, PeerMetrics};
use crate::node::conf_change::Appended;
use crate::node::event::Event;
use crate::node::handle::Common;
use crate::node::proposal::Outgoing;
use crate::node::snapshot::offers::Offer;
use crate::node::snapshot::sender::Transfer;
use crate::pb::gatehousepb::ForwardRequest;
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::planted::{Bug, planted};
use crate::platform::{Channel, ClientTls, Clock, address_in, addresses_in, is_unsent};
use crate::state::{MemberRecord, Version};
use lane::Lane;
use letter::letter;
use raft::eraftpb::{Message, MessageType};
use repeated_append::{RepeatedAppends, entry_bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use stream::{FRAME_BYTES_SOFT_MAX, NO_VERSION, PeerStream, encode};
use timeouts::PeerTimeouts;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Messages that wait for a member's stream. Twice raft's window of unanswered appends.
const MAILBOX_MESSAGES_MAX: usize = 1024;

/// Bytes for one member within one tick from which heartbeats get a connection of their own.
const BULK_BYTES_PER_TICK: usize = 1 << 10;

/// The other members.
pub(in crate::node) struct Peers {
    cluster_id: u64,
    member_id: u64,
    tls: Option<ClientTls>,
    timeouts: PeerTimeouts,
    /// Where others reach this member.
    own_url: String,
    links: BTreeMap<u64, Link>,
    events: mpsc::Sender<Event>,
    clock: Clock,
    metrics: Arc<MemberMetrics>,
    /// This member's.
    version: Version,
    /// The cluster's, as a number.
    cluster_version: Arc<AtomicU32>,
}

struct Link {
    /// Where the member is reached: at any of these.
    addresses: Vec<String>,
    metrics: Arc<PeerMetrics>,
    main: Outbox,
    /// Exists once the main connection has carried bulk data.
    heartbeats: Option<Outbox>,
    /// Bytes of entries sent since the last tick.
    tick_bytes: usize,
    appends: RepeatedAppends,
    /// When a heartbeat was sent that has not been answered.
    beat: Option<Duration>,
    /// The snapshot on its way, if one is.
    transfer: Option<JoinHandle<()>>,
    /// Ticks since something came from there.
    silent_ticks: u32,
}

/// The sending end of one connection. Its task ends when this is dropped.
struct Outbox {
    mailbox: mpsc::Sender<(Message, Mark)>,
    channel: Channel,
    /// Version that the member reported when this one connected, as a number; [`NO_VERSION`] while they are not connected.
    version: Arc<AtomicU32>,
}

impl Peers {
    /// Nobody so far.
    pub(in crate::node) fn new(
        config: &Config,
        tls: Option<ClientTls>,
        events: mpsc::Sender<Event>,
        clock: &Clock,
        common: &Common,
    ) -> Peers {
        Peers {
            cluster_id: config.cluster_id,
            member_id: config.member_id,
            tls,
            timeouts: PeerTimeouts::new(config),
            own_url: String::new(),
            links: BTreeMap::new(),
            events,
            clock: clock.clone(),
            metrics: Arc::clone(&common.metrics),
            version: common.version,
            cluster_version: Arc::default(),
        }
    }

    /// Has a way to each of `members` but this one, and to nobody else.
    pub(in crate::node) fn follow<'a>(
        &mut self,
        members: impl Iterator<Item = (u64, &'a MemberRecord)>,
    ) {
        let mut addresses = BTreeMap::new();
        for (id, member) in members {
            if id == self.member_id {
                self.own_url = member.peer_urls.first().cloned().unwrap_or_default();
                continue;
            }
            let places = addresses_in(&member.peer_urls);
            if !places.is_empty() {
                addresses.insert(id, places);
            }
        }
        self.links
            .retain(|id, link| addresses.get(id) == Some(&link.addresses));
        for (id, places) in addresses {
            self.connect(id, places);
        }
        self.metrics.peers.keep(|id| self.links.contains_key(&id));
    }

    /// Sends nothing any more to members that do not understand this version.
    pub(in crate::node) fn cluster_has(&self, version: Version) {
        self.cluster_version
            .store(version.number(), Ordering::Relaxed);
    }

    /// The lowest version of `members` but this one, if all are connected.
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

    /// Has a way to a member that is not known here yet, so that it gets answers.
    pub(in crate::node) fn meet(&mut self, id: u64, url: &str) {
        if id != self.member_id
            && let Some(address) = address_in(url)
        {
            self.connect(id, vec![address.to_owned()]);
        }
    }

    /// Starts a task for a member, unless there is one; it ends when its link is dropped.
    fn connect(&mut self, id: u64, addresses: Vec<String>) {
        if self.links.contains_key(&id) {
            return;
        }
        let metrics = self.metrics.peers.meet(id);
        let link = Link {
            main: self.spawn_stream(id, &addresses, Lane::Main, &metrics),
            heartbeats: None,
            tick_bytes: 0,
            appends: RepeatedAppends::default(),
            addresses,
            metrics,
            beat: None,
            transfer: None,
            // Nothing has come yet.
            silent_ticks: u32::MAX,
        };
        self.links.insert(id, link);
    }

    /// Counts bytes for the main connection to a member, and opens the one for heartbeats once they are many.
    fn count_bulk(&mut self, id: u64, bytes: usize) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        link.tick_bytes += bytes;
        let is_shared = planted(Bug::FixedPeerTimeouts) || planted(Bug::HeartbeatsBehindAppends);
        if link.tick_bytes < BULK_BYTES_PER_TICK || link.heartbeats.is_some() || is_shared {
            return;
        }
        let (addresses, metrics) = (link.addresses.clone(), Arc::clone(&link.metrics));
        let outbox = self.spawn_stream(id, &addresses, Lane::Heartbeat, &metrics);
        self.links
            .entry(id)
            .and_modify(|link| link.heartbeats = Some(outbox));
    }

    fn spawn_stream(
        &self,
        id: u64,
        addresses: &[String],
        lane: Lane,
        metrics: &Arc<PeerMetrics>,
    ) -> Outbox {
        let peer_name = format!("{id:x} ({})", addresses.join(", "));
        let channel = self.timeouts.channel(addresses.to_vec(), self.tls.clone());
        let (mailbox, letters) = mpsc::channel(MAILBOX_MESSAGES_MAX);
        let version = Arc::new(AtomicU32::new(NO_VERSION));
        let stream = PeerStream {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            own_url: self.own_url.clone(),
            peer_id: id,
            peer_name,
            lane,
            timeouts: self.timeouts,
            channel: channel.clone(),
            letters,
            events: self.events.clone(),
            metrics: Arc::clone(metrics),
            stream: mail::Stream::default(),
            version: self.version,
            peer_version: Arc::clone(&version),
            cluster_version: Arc::clone(&self.cluster_version),
        };
        tokio::spawn(stream.run());
        Outbox {
            mailbox,
            channel,
            version,
        }
    }

    /// The election timeout in ticks, and at least ten.
    pub(in crate::node) fn election_ticks(&self) -> u32 {
        self.timeouts.election_ticks
    }

    pub(in crate::node) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Something came from a member.
    pub(in crate::node) fn heard(&mut self, message: &Message) {
        let Some(link) = self.links.get_mut(&message.from) else {
            return;
        };
        link.silent_ticks = 0;
        link.appends.received(message);
        if message.get_msg_type() == MessageType::MsgAppend {
            link.metrics.appends_received.add(1);
        }
        if message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && let Some(sent) = link.beat.take()
        {
            let time = self.clock.mono().saturating_sub(sent);
            link.metrics.round_trips.observe(time);
            link.metrics.latency.observe(time);
        }
    }

    /// There is no connection to a member: it is away until it is heard again.
    pub(in crate::node) fn lost(&mut self, id: u64) {
        if let Some(link) = self.links.get_mut(&id) {
            link.silent_ticks = u32::MAX;
            link.appends = RepeatedAppends::default();
            link.beat = None;
        }
    }

    /// A tick.
    pub(in crate::node) fn tick(&mut self) {
        for link in self.links.values_mut() {
            link.silent_ticks = link.silent_ticks.saturating_add(1);
            link.tick_bytes = 0;
        }
    }

    /// Whether a member seems to be away.
    pub(in crate::node) fn is_silent(&self, id: u64) -> bool {
        let link = self.links.get(&id);
        link.is_none_or(|link| link.silent_ticks >= self.timeouts.election_ticks)
    }

    /// Sends what can be sent; the members whose messages were lost come back.
    pub(in crate::node) fn send(&mut self, messages: Vec<Message>) -> BTreeSet<u64> {
        let mut unreachable = BTreeSet::new();
        for mut message in messages {
            let to = message.to;
            self.count_bulk(to, entry_bytes(&message));
            let Some(link) = self.links.get_mut(&to) else {
                continue;
            };
            let is_heartbeat = message.get_msg_type() == MessageType::MsgHeartbeat;
            if is_heartbeat && link.beat.is_none() {
                link.beat = Some(self.clock.mono());
            }
            if message.get_msg_type() == MessageType::MsgAppend {
                link.metrics.appends_sent.add(1);
            }
            link.appends.filter(&mut message);
            let fate = mail::fate(self.member_id, to);
            let mark = mail::sent(fate, || letter(&message));
            match fate {
                Fate::Sent => {}
                Fate::Lost => continue,
                Fate::Late(pause) => {
                    link.send_later(message, mark, pause);
                    continue;
                }
                Fate::Twice(pause) => link.send_later(message.clone(), mark, pause),
            }
            if link.mailbox(&message).try_send((message, mark)).is_err() {
                unreachable.insert(to);
                link.metrics.lost.add(1);
                self.metrics.lost_heartbeats.add(is_heartbeat.into());
            }
        }
        unreachable
    }

    /// Hands a snapshot to the member that `message` is for, in place of any that is on its way there. One
    /// [`Event::SnapshotSent`] follows; false if there is no such member.
    pub(in crate::node) fn send_snapshot(&mut self, message: &Message, offer: Arc<Offer>) -> bool {
        let to = message.to;
        self.count_bulk(to, BULK_BYTES_PER_TICK);
        let Some(link) = self.links.get_mut(&to) else {
            return false;
        };
        let (id, index) = (offer.id, offer.index());
        mail::sent(Fate::Sent, || letter(message)).call(to, Call::Snapshot(id));
        let transfer = Transfer {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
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
                tracing::warn!(peer = to, index, %reason, "the snapshot did not arrive");
            }
            let complete = outcome.is_ok();
            // Fails only when the member has stopped.
            let _ = events.send(Event::SnapshotSent { to, id, complete }).await;
        }));
        true
    }

    /// Ends every transfer of a snapshot; no event follows.
    pub(in crate::node) fn end_transfers(&mut self) {
        self.links.values_mut().for_each(Link::end_transfer);
    }

    /// Hands proposals to `leader`, to be accepted in `term` only. An [`Event::Refused`] follows for each that certainly
    /// was not; anything else, a lost answer included, shows in the log.
    pub(in crate::node) fn forward(&mut self, leader: u64, term: u64, proposals: Vec<Outgoing>) {
        let mut batch = Vec::new();
        let mut bytes = 0;
        for proposal in proposals {
            self.count_bulk(leader, proposal.entry.len());
            bytes += proposal.entry.len();
            if bytes > FRAME_BYTES_SOFT_MAX && !batch.is_empty() {
                self.forward_together(leader, term, std::mem::take(&mut batch));
                bytes = proposal.entry.len();
            }
            batch.push(proposal);
        }
        if !batch.is_empty() {
            self.forward_together(leader, term, batch);
        }
    }

    /// One call for all of `proposals`: one each would take longer than what they ask for.
    fn forward_together(&self, leader: u64, term: u64, proposals: Vec<Outgoing>) {
        let Some(link) = self.links.get(&leader) else {
            return;
        };
        let mut client = PeerClient::new(link.main.channel.clone());
        let events = self.events.clone();
        let cluster_id = self.cluster_id;
        let fate = mail::fate(self.member_id, leader);
        let mark = mail::sent(fate, || Letter {
            from: self.member_id,
            to: leader,
            kind: "prop",
            term,
            index: 0,
            entries: proposals.len() as u64,
            commit: 0,
        });
        if let Some(first) = proposals.first() {
            mark.call(leader, Call::Proposal(first.request_id));
        }
        tokio::spawn(async move {
            match fate {
                // A call is made once: it cannot be doubled.
                Fate::Sent | Fate::Twice(_) => {}
                Fate::Lost => return,
                Fate::Late(pause) => tokio::time::sleep(pause).await,
            }
            let entries = proposals.iter().map(|it| it.entry.clone()).collect();
            let mut request = tonic::Request::new(ForwardRequest {
                cluster_id,
                term,
                entries,
            });
            // Whoever gives up earlier does so without the leader's word.
            if let Some(last) = proposals.iter().map(|it| it.deadline).max() {
                request.set_timeout(last.saturating_duration_since(Instant::now()));
            }
            let appended: Vec<Appended> = match client.propose(request).await {
                Ok(response) => {
                    let entries = response.into_inner().entries;
                    entries.into_iter().map(Appended::from).collect()
                }
                Err(status) if is_unsent(&status) => vec![Appended::No; proposals.len()],
                Err(_) => return,
            };
            for (proposal, appended) in proposals.iter().zip(appended) {
                let hindrance = match appended {
                    Appended::Yes => continue,
                    Appended::No => None,
                    Appended::Hindered(hindrance) => Some(hindrance),
                };
                let refused = Event::Refused {
                    request_id: proposal.request_id,
                    term,
                    hindrance,
                };
                // Fails only when the member has stopped.
                let _ = events.send(refused).await;
            }
        });
    }
}

impl Link {
    /// The mailbox for `message`. The main one takes everything while there is no other connection.
    fn mailbox(&self, message: &Message) -> &mpsc::Sender<(Message, Mark)> {
        let is_usable = |outbox: &&Outbox| {
            Lane::of_message(message) == Lane::Heartbeat
                && outbox.version.load(Ordering::Relaxed) != NO_VERSION
        };
        let heartbeats = self.heartbeats.as_ref().filter(is_usable);
        &heartbeats.unwrap_or(&self.main).mailbox
    }

    /// Sends a message after others that come meanwhile. Only simulations do that.
    fn send_later(&self, message: Message, mark: Mark, pause: Duration) {
        let mailbox = self.mailbox(&message).clone();
        tokio::spawn(async move {
            tokio::time::sleep(pause).await;
            // What does not fit is lost, as always.
            let _ = mailbox.try_send((message, mark));
        });
    }

    fn end_transfer(&mut self) {
        if let Some(transfer) = self.transfer.take() {
            transfer.abort();
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.end_transfer();
    }
}
