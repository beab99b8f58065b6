//! Connects the listeners and connections of one etcd process to the simulated network. All tasks run on the member's
//! machine, so they pause and end with it.

use crate::etcd::process::Input;
use crate::run::delay_points;
use crate::run::recorder::DelaySubject;
use gatehouse::platform::links::{LinkListener, LinkStream};
use gatehouse_madsim::PEER_PORT;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::AbortHandle;
use tokio::time::sleep;

/// Largest number of bytes in one read of a connection.
const READ_BYTES: usize = 16 << 10;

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
}

impl ProcessNetwork {
    /// Returns a network without connections, and the receiver of its events.
    pub(super) fn new() -> (ProcessNetwork, UnboundedReceiver<Input>) {
        let (inputs, receiver) = unbounded_channel();
        let connections = Arc::default();
        (
            ProcessNetwork {
                inputs,
                connections,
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

    pub(super) fn listen(&self, address: &str) {
        let Ok(address) = address.parse() else { return };
        let network = self.clone();
        self.spawn(async move {
            let Ok((listener, local)) = LinkListener::bind(address).await else {
                return;
            };
            while let Ok((stream, remote)) = listener.accept().await {
                // The process numbers the connections that it dials, with even numbers.
                let number = 2 * network.connections().accepted + 1;
                network.connections().accepted += 1;
                network.deliver(Input::Accepted(number, local, remote));
                let writes = network.open(number);
                network.spawn(network.clone().relay(number, stream, writes));
            }
        });
    }

    pub(super) fn dial(&self, number: u64, address: String) {
        let (network, writes) = (self.clone(), self.open(number));
        // madsim would resolve a host name on the real network.
        let is_numeric = address.parse::<SocketAddr>().is_ok();
        self.spawn(async move {
            if is_numeric
                && let Ok(stream) = LinkStream::connect(&address, &number.to_string()).await
            {
                network.deliver(Input::Opened(number, stream.addresses().0));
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
    async fn relay(self, number: u64, stream: LinkStream, mut writes: UnboundedReceiver<Vec<u8>>) {
        let ends = Some(stream.addresses());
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
                }
                // If the other end has closed the connection, `receiving` reports that after the unread bytes.
                let _ = writer.write_all(&data).await;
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
