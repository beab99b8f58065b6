//! Connects the listeners and connections of one etcd process to the simulated network. All tasks run on the member's
//! machine, so they pause and end with it.

use crate::etcd::process::Input;
use crate::run::delay_points;
use crate::run::recorder::DelaySubject;
use gatehouse_madsim::PEER_PORT;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::AbortHandle;
use tokio::time::sleep;

/// Largest number of bytes in one read of a connection.
const READ_BYTES: usize = 16 << 10;

/// The links between members that are cut, each from one member to another. Writes wait for them here, because madsim
/// would repeat a blocked write at doubling intervals. A plan could then not choose the order in which links recover.
#[derive(Default)]
pub(super) struct CutLinks {
    links: Mutex<BTreeSet<(u64, u64)>>,
    restored: Notify,
}

impl CutLinks {
    fn links(&self) -> MutexGuard<'_, BTreeSet<(u64, u64)>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn cut(&self, from: u64, to: u64) {
        self.links().insert((from, to));
    }

    pub(super) fn restore(&self, from: u64, to: u64) {
        self.links().remove(&(from, to));
        self.restored.notify_waiters();
    }

    async fn wait_until_open(&self, from: u64, to: u64) {
        while self.links().contains(&(from, to)) {
            self.restored.notified().await;
        }
    }
}

#[derive(Default)]
struct Connections {
    /// The queue of unsent writes of each open connection. The process's memory limit bounds them.
    writers: BTreeMap<u64, UnboundedSender<Vec<u8>>>,
    accepted: u64,
    tasks: Vec<AbortHandle>,
}

/// The network of one process. Clones refer to the same network.
#[derive(Clone)]
pub(super) struct ProcessNetwork {
    inputs: UnboundedSender<Input>,
    connections: Arc<Mutex<Connections>>,
    cut_links: Arc<CutLinks>,
}

impl ProcessNetwork {
    /// Returns a network without connections, and the receiver of its events.
    pub(super) fn new(cut_links: Arc<CutLinks>) -> (ProcessNetwork, UnboundedReceiver<Input>) {
        let (inputs, receiver) = unbounded_channel();
        let connections = Arc::default();
        (
            ProcessNetwork {
                inputs,
                connections,
                cut_links,
            },
            receiver,
        )
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.connections
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let task = tokio::spawn(task).abort_handle();
        self.connections().tasks.push(task);
    }

    fn deliver(&self, input: Input) {
        // The send fails only if the process has ended.
        let _ = self.inputs.send(input);
    }

    pub(super) fn listen(&self, address: String) {
        let network = self.clone();
        self.spawn(async move {
            let Ok(listener) = TcpListener::bind(address).await else {
                return;
            };
            while let (Ok((stream, remote)), Ok(local)) =
                (listener.accept().await, listener.local_addr())
            {
                // The process numbers the connections that it dials, with even numbers.
                let number = 2 * network.connections().accepted + 1;
                network.connections().accepted += 1;
                network.deliver(Input::Accepted(number, local, remote));
                let writes = network.open(number);
                network.spawn(network.clone().relay(number, stream, writes));
            }
        });
    }

    pub(super) fn dial(&self, number: u64, address: &str) {
        let (network, writes) = (self.clone(), self.open(number));
        // madsim would resolve a host name on the real network.
        let address = address.parse::<SocketAddr>();
        self.spawn(async move {
            if let Ok(address) = address
                && let Ok(stream) = TcpStream::connect(address).await
                && let Ok(local) = stream.local_addr()
            {
                network.deliver(Input::Opened(number, local));
                network.relay(number, stream, writes).await;
            } else {
                network.deliver(Input::Closed(number));
            }
        });
    }

    fn open(&self, number: u64) -> UnboundedReceiver<Vec<u8>> {
        let (writer, writes) = unbounded_channel();
        self.connections().writers.insert(number, writer);
        writes
    }

    pub(super) fn write(&self, number: u64, data: Vec<u8>) {
        if let Some(writer) = self.connections().writers.get(&number) {
            // The send fails only if the other end has closed the connection.
            let _ = writer.send(data);
        }
    }

    /// Closes a connection after its queued writes.
    pub(super) fn close(&self, number: u64) {
        self.connections().writers.remove(&number);
    }

    /// Closes all listeners and connections.
    pub(super) fn shut_down(&self) {
        let tasks = std::mem::take(&mut self.connections().tasks);
        tasks.iter().for_each(AbortHandle::abort);
    }

    /// Copies bytes in both directions until either end closes the connection. Each write to a peer is a delay point,
    /// and holds back the later writes to its connection.
    async fn relay(self, number: u64, stream: TcpStream, mut writes: UnboundedReceiver<Vec<u8>>) {
        let ends = stream.local_addr().ok().zip(stream.peer_addr().ok());
        let peers =
            ends.filter(|(local, remote)| [local.port(), remote.port()].contains(&PEER_PORT));
        let (mut reader, mut writer) = tokio::io::split(stream);
        let sending = async {
            while let Some(data) = writes.recv().await {
                if let Some((from, to)) = peers {
                    let (from, to) = (machine(from).into(), machine(to).into());
                    let delay = delay_points::pass(|_| DelaySubject::Message { from, to });
                    if !delay.is_zero() {
                        sleep(delay).await;
                    }
                    self.cut_links.wait_until_open(from, to).await;
                }
                // If the other end has closed the connection, `receiving` reports that after the unread bytes.
                let _ = writer.write_all(&data).await;
                let _ = writer.flush().await;
            }
        };
        let receiving = async {
            let mut buffer = vec![0; READ_BYTES];
            while let Ok(count @ 1..) = reader.read(&mut buffer).await {
                self.deliver(Input::Received(number, buffer[..count].to_vec()));
            }
            self.deliver(Input::Closed(number));
        };
        tokio::select! {
            biased;
            () = sending => {}
            () = receiving => {}
        }
    }
}

fn machine(address: SocketAddr) -> u8 {
    match address.ip() {
        IpAddr::V4(address) => address.octets()[3],
        IpAddr::V6(_) => 0,
    }
}
