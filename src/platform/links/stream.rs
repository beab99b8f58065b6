//! TCP streams and listeners that obey the table of links.

use super::pipe::{SharedPipe, lock};
use super::table;
use madsim::task::NodeId;
use madsim::time::TimeHandle;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::io::{Error, ErrorKind, Result};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};

/// The connections that a listener has not accepted yet, each with the address of its client.
type Backlog = Mutex<VecDeque<(SocketAddr, ConnectionEnd)>>;

thread_local! {
    static BACKLOGS: RefCell<BTreeMap<(NodeId, u16), Weak<Backlog>>> = RefCell::default();
}

/// One end of a connection. Dropping it sends the close.
struct ConnectionEnd {
    outgoing: SharedPipe,
    incoming: SharedPipe,
    /// Number of bytes that have arrived, and may be read from madsim.
    readable: usize,
    is_closed_by_peer: bool,
}

impl ConnectionEnd {
    fn new(outgoing: &SharedPipe, incoming: &SharedPipe) -> ConnectionEnd {
        ConnectionEnd {
            outgoing: Arc::clone(outgoing),
            incoming: Arc::clone(incoming),
            readable: 0,
            is_closed_by_peer: false,
        }
    }
}

impl Drop for ConnectionEnd {
    fn drop(&mut self) {
        if TimeHandle::try_current().is_some() && !std::thread::panicking() {
            // madsim's stream closes now. The other end still reads each segment only when it is due.
            lock(&self.outgoing).carry(usize::MAX);
            table::send(&self.outgoing, &[]);
        }
    }
}

/// A simulated TCP stream.
pub struct LinkStream {
    /// `None` without a table of links. It must be dropped before `tcp`.
    end: Option<ConnectionEnd>,
    tcp: Arc<Mutex<TcpStream>>,
}

impl LinkStream {
    fn new(tcp: TcpStream, end: Option<ConnectionEnd>) -> LinkStream {
        let tcp = Arc::new(Mutex::new(tcp));
        if let Some(end) = &end {
            lock(&end.outgoing).sender = Arc::downgrade(&tcp);
        }
        LinkStream { end, tcp }
    }

    /// Connects to `address`, which takes a round trip and hangs while either direction is blocked. `name` selects the
    /// connection's random stream, so connections that a machine opens at the same moment need different names.
    ///
    /// # Errors
    /// Fails if no process listens at `address`.
    pub async fn connect(address: &str, name: &str) -> Result<LinkStream> {
        let open = |address| Some((address, table::open(address, name)?));
        let Some((address, [out, back])) = address.parse().ok().and_then(open) else {
            return Ok(LinkStream::new(TcpStream::connect(address).await?, None));
        };
        let tcp = loop {
            for pipe in [&out, &back] {
                table::send(pipe, &[]);
                poll_fn(|cx| lock(pipe).poll_receive(cx)).await;
            }
            let connected = TcpStream::connect(address).await;
            // A machine that has lost power during the handshake sends no refusal.
            if connected.is_ok() || table::is_open(&back) {
                break connected?;
            }
        };
        // madsim keeps the port of a process that has exited.
        let listener = (lock(&out).link.1, address.port());
        let backlog = BACKLOGS.with_borrow(|backlogs| backlogs.get(&listener)?.upgrade());
        let backlog = backlog.ok_or(ErrorKind::ConnectionRefused)?;
        lock(&backlog).push_back((tcp.local_addr()?, ConnectionEnd::new(&back, &out)));
        Ok(LinkStream::new(tcp, Some(ConnectionEnd::new(&out, &back))))
    }

    /// Returns the local and the remote address.
    pub fn addresses(&self) -> (SocketAddr, SocketAddr) {
        let tcp = lock(&self.tcp);
        let addresses = tcp.local_addr().ok().zip(tcp.peer_addr().ok());
        addresses.expect("madsim stores the addresses in the stream")
    }
}

impl AsyncRead for LinkStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let LinkStream { end, tcp } = self.get_mut();
        let tcp = &mut *lock(tcp);
        let Some(end) = end else {
            return pin!(tcp).poll_read(cx, buffer);
        };
        if end.readable == 0 && !end.is_closed_by_peer {
            end.readable = ready!(lock(&end.incoming).poll_receive(cx));
            end.is_closed_by_peer = end.readable == 0;
        }
        let filled = buffer.filled().len();
        ready!(pin!(tcp.take(end.readable as u64)).poll_read(cx, buffer))?;
        end.readable -= buffer.filled().len() - filled;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for LinkStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<Result<usize>> {
        let Some(end) = &self.end else {
            return pin!(&mut *lock(&self.tcp)).poll_write(cx, data);
        };
        if end.is_closed_by_peer {
            return Poll::Ready(Err(Error::from(ErrorKind::ConnectionReset)));
        }
        if !data.is_empty() {
            table::send(&end.outgoing, data);
        }
        Poll::Ready(Ok(data.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        match self.end {
            Some(_) => Poll::Ready(Ok(())),
            None => pin!(&mut *lock(&self.tcp)).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        pin!(&mut *lock(&self.tcp)).poll_shutdown(cx)
    }
}

/// A simulated TCP listener.
pub struct LinkListener {
    tcp: TcpListener,
    backlog: Arc<Backlog>,
}

impl LinkListener {
    /// Listens at `address`, and also returns the actual address.
    ///
    /// # Errors
    /// Fails if the address is in use, or is not that of this machine.
    pub async fn bind(address: SocketAddr) -> Result<(LinkListener, SocketAddr)> {
        let (tcp, backlog) = (TcpListener::bind(address).await?, Arc::default());
        let bound = tcp.local_addr()?;
        let key = (madsim::plugin::node(), bound.port());
        BACKLOGS.with_borrow_mut(|backlogs| backlogs.insert(key, Arc::downgrade(&backlog)));
        Ok((LinkListener { tcp, backlog }, bound))
    }

    /// Accepts a connection, and returns it with the client's address.
    ///
    /// # Errors
    /// Fails if the machine's network was reset.
    pub async fn accept(&self) -> Result<(LinkStream, SocketAddr)> {
        let (tcp, peer) = self.tcp.accept().await?;
        let end = lock(&self.backlog).pop_front_if(|(client, _)| *client == peer);
        Ok((LinkStream::new(tcp, end.map(|(_, end)| end)), peer))
    }
}
