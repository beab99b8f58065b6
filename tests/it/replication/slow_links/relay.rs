//! TCP relay on loopback that adds latency and limits bandwidth.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// Number of bytes that one connection may send on a bandwidth-limited network link before another connection gets its
/// turn.
const PACKET_BYTES: usize = 4 << 10;

/// Number of bytes that the relay reads at a time if the network link has no bandwidth limit.
const BUFFER_BYTES: usize = 256 << 10;

/// Latency and bandwidth of the emulated network link to a member.
#[derive(Clone, Copy)]
pub(crate) struct NetworkLinkConfig {
    pub(crate) round_trip: Duration,
    /// Bandwidth in each direction, shared by all connections.
    pub(crate) bits_per_second: Option<u32>,
}

impl NetworkLinkConfig {
    pub(crate) fn with_round_trip_ms(ms: u64) -> NetworkLinkConfig {
        NetworkLinkConfig {
            round_trip: Duration::from_millis(ms),
            bits_per_second: None,
        }
    }
}

/// TCP relay that forwards connections to a loopback port until it is dropped.
pub(crate) struct TcpRelay {
    pub(crate) port: u16,
    stopped: Arc<AtomicBool>,
}

impl TcpRelay {
    pub(crate) fn start(target_port: u16, link: NetworkLinkConfig) -> TcpRelay {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let stopped = Arc::new(AtomicBool::new(false));
        let is_stopped = Arc::clone(&stopped);
        let busy_until = [(); 2].map(|()| Arc::new(Mutex::new(Instant::now())));
        spawn(move || {
            for client in listener.incoming().flatten() {
                if is_stopped.load(Ordering::Relaxed) {
                    return;
                }
                let [inbound, outbound] = busy_until.clone();
                let [stops_in, stops_out] = [(); 2].map(|()| Arc::clone(&is_stopped));
                spawn(move || {
                    // Emulate the round trip of the TCP handshake.
                    sleep(link.round_trip);
                    let Ok(server) = TcpStream::connect((Ipv4Addr::LOCALHOST, target_port)) else {
                        return;
                    };
                    let (from, to) = (server.try_clone().unwrap(), client.try_clone().unwrap());
                    spawn(move || forward(from, to, link, &outbound, &stops_out));
                    forward(client, server, link, &inbound, &stops_in);
                });
            }
        });
        TcpRelay { port, stopped }
    }
}

impl Drop for TcpRelay {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        // Connect once to wake the thread that is blocked in `accept`.
        let _ = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port));
    }
}

/// Copies data from the socket `from` to the socket `to`, until either side closes the connection. The data is delayed
/// to emulate the latency and bandwidth in `link`. `busy_until` is the time at which the link finishes sending the data
/// queued so far. Connections share the bandwidth by sharing this value.
fn forward(
    mut from: TcpStream,
    mut to: TcpStream,
    link: NetworkLinkConfig,
    busy_until: &Mutex<Instant>,
    stopped: &AtomicBool,
) {
    let _ = to.set_nodelay(true);
    let (sent, in_transit) = mpsc::channel::<(Instant, Vec<u8>)>();
    spawn(move || {
        for (arrival, bytes) in in_transit {
            sleep(arrival.saturating_duration_since(Instant::now()));
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
    let mut buffer = vec![0; link.bits_per_second.map_or(BUFFER_BYTES, |_| PACKET_BYTES)];
    while let Ok(length @ 1..) = from.read(&mut buffer)
        && !stopped.load(Ordering::Relaxed)
    {
        if let Some(rate) = link.bits_per_second {
            let time = Duration::from_secs(8 * length as u64) / rate;
            let mut busy_until = busy_until.lock().unwrap();
            let end = Instant::now().max(*busy_until) + time;
            *busy_until = end;
            drop(busy_until);
            sleep(end.saturating_duration_since(Instant::now()));
        }
        let arrival = Instant::now() + link.round_trip / 2;
        if sent.send((arrival, buffer[..length].to_vec())).is_err() {
            return;
        }
    }
}
