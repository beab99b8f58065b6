//! The TCP relay that carries all traffic between the members of a local cluster, and can block or delay it.
//!
//! Each member advertises a port of the relay as its peer URL. A blocked link keeps its connections open and delivers
//! the data when the fault ends, as TCP does after a real partition.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, sleep_until};

/// Maximum number of bytes that the relay reads from a connection at once.
const CHUNK_BYTES: usize = 16 << 10;

/// Maximum number of chunks that wait for delivery in one direction of a connection. At this limit, the relay stops
/// reading from the sender.
const QUEUED_CHUNKS_MAX: usize = 1_024;

/// Delay after a failure to accept a connection, such as a lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The effect of a network fault on the data that one member sends to another.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LinkFaultEffect {
    /// No data is delivered until the fault ends.
    Block,
    /// All data is delivered late by this duration.
    Delay(Duration),
}

/// A network fault between members.
#[derive(Clone, Debug)]
pub(crate) struct LinkFault {
    /// The affected links, as pairs of the sender's and the receiver's member number.
    pub(crate) links: Vec<(u64, u64)>,
    pub(crate) effect: LinkFaultEffect,
}

/// The active network faults, keyed by the number of the fault in its plan.
pub(super) type ActiveLinkFaults = BTreeMap<u64, LinkFault>;

/// Function that takes the source port of a connection, and returns the number of the member that opened it. It may
/// block.
pub(super) type CallerLookup = Arc<dyn Fn(u16) -> Option<u64> + Send + Sync>;

/// A TCP proxy that forwards peer connections to one member, and can block or delay their data.
#[derive(Clone)]
pub(super) struct FaultInjectingPeerProxy {
    pub(super) member: u64,
    /// Address at which the member listens for its peers.
    pub(super) address: SocketAddr,
    pub(super) find_caller: CallerLookup,
    pub(super) faults: watch::Receiver<ActiveLinkFaults>,
}

impl FaultInjectingPeerProxy {
    /// Forwards every connection that `listener` accepts. Dropping the future closes all connections.
    pub(super) async fn serve(self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            match listener.accept().await {
                Ok((incoming, source)) => {
                    connections.spawn(self.clone().forward(incoming, source.port()));
                }
                Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
            }
            while connections.try_join_next().is_some() {}
        }
    }

    /// Forwards one connection from a peer to this relay's member, until either side closes it. The connection is
    /// closed at once if the relay's member is down, or if it was opened by a process that is not a member.
    async fn forward(self, mut incoming: TcpStream, source_port: u16) -> Option<()> {
        let mut outgoing = TcpStream::connect(self.address).await.ok()?;
        let find_caller = Arc::clone(&self.find_caller);
        let caller = spawn_blocking(move || find_caller(source_port));
        let caller = caller.await.ok()??;
        incoming.set_nodelay(true).ok()?;
        outgoing.set_nodelay(true).ok()?;
        let (from_caller, to_caller) = incoming.split();
        let (from_member, to_member) = outgoing.split();
        tokio::select! {
            biased;
            () = self.copy(from_caller, to_member, (caller, self.member)) => {}
            () = self.copy(from_member, to_caller, (self.member, caller)) => {}
        }
        Some(())
    }

    /// Copies one direction of a connection, and applies the faults of `link` to it.
    async fn copy(&self, mut reader: ReadHalf<'_>, mut writer: WriteHalf<'_>, link: (u64, u64)) {
        let (queue, mut queued) = mpsc::channel(QUEUED_CHUNKS_MAX);
        let read = async move {
            let mut buffer = vec![0; CHUNK_BYTES];
            while let Ok(length @ 1..) = reader.read(&mut buffer).await {
                let delay = link_delay(&self.faults.borrow(), link);
                let due = (!delay.is_zero()).then(|| Instant::now() + delay);
                if queue.send((due, buffer[..length].to_vec())).await.is_err() {
                    break;
                }
            }
        };
        let mut faults = self.faults.clone();
        let write = async move {
            while let Some((due, chunk)) = queued.recv().await {
                if let Some(due) = due {
                    sleep_until(due).await;
                }
                let is_open = |faults: &ActiveLinkFaults| !is_blocked(faults, link);
                let has_ended = faults.wait_for(is_open).await.is_err();
                if has_ended || writer.write_all(&chunk).await.is_err() {
                    break;
                }
            }
        };
        tokio::join!(read, write);
    }
}

fn effects(faults: &ActiveLinkFaults, link: (u64, u64)) -> impl Iterator<Item = LinkFaultEffect> {
    let on_link = faults.values().filter(move |f| f.links.contains(&link));
    on_link.map(|fault| fault.effect)
}

fn is_blocked(faults: &ActiveLinkFaults, link: (u64, u64)) -> bool {
    effects(faults, link).any(|effect| matches!(effect, LinkFaultEffect::Block))
}

fn link_delay(faults: &ActiveLinkFaults, link: (u64, u64)) -> Duration {
    let delays = effects(faults, link).filter_map(|effect| match effect {
        LinkFaultEffect::Delay(delay) => Some(delay),
        LinkFaultEffect::Block => None,
    });
    delays.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    const SHORT: Duration = Duration::from_millis(100);

    /// Connects member 1 to member 2 through a relay that has one fault on the link from 1 to 2. Returns the active
    /// faults and both ends of the connection.
    async fn connect(effect: LinkFaultEffect) -> (watch::Sender<ActiveLinkFaults>, [TcpStream; 2]) {
        let links = vec![(1, 2)];
        let faults = watch::Sender::new([(1, LinkFault { links, effect })].into());
        let member = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let caller = TcpStream::connect(listener.local_addr().unwrap());
        let relay = FaultInjectingPeerProxy {
            member: 2,
            address: member.local_addr().unwrap(),
            find_caller: Arc::new(|_| Some(1)),
            faults: faults.subscribe(),
        };
        tokio::spawn(relay.serve(listener));
        let caller = caller.await.unwrap();
        (faults, [caller, member.accept().await.unwrap().0])
    }

    #[tokio::test]
    async fn blocked_link_holds_data_in_one_direction_until_it_is_healed() {
        let (faults, [mut first, mut second]) = connect(LinkFaultEffect::Block).await;
        first.write_u8(1).await.unwrap();
        second.write_u8(2).await.unwrap();
        assert_eq!(first.read_u8().await.unwrap(), 2);
        assert!(timeout(SHORT, second.read_u8()).await.is_err());
        faults.send_modify(BTreeMap::clear);
        assert_eq!(second.read_u8().await.unwrap(), 1);
    }

    #[tokio::test]
    async fn delayed_link_delivers_data_late_even_after_the_sender_has_closed() {
        let (_faults, [mut first, mut second]) = connect(LinkFaultEffect::Delay(SHORT)).await;
        let start = Instant::now();
        first.write_all(b"abc").await.unwrap();
        drop(first);
        let mut received = Vec::new();
        second.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, b"abc");
        assert!(start.elapsed() >= SHORT);
    }
}
