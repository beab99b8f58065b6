//! Test fixture: a simulated network with one server and one client.

use super::probe::{CallCountingTestService, ProbeClient};
use crate::platform::{Channel, ChannelOptions, Keepalive, ServeOptions, bind, serve};
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::sync::watch;

pub(super) const ADDRESS: &str = "10.0.0.1:2379";

/// Keepalive settings for the tests that use pings.
pub(super) const PINGS: Keepalive = Keepalive {
    interval: Duration::from_millis(500),
    timeout: Duration::from_millis(500),
};

/// Time within which keepalive pings must detect a broken connection. It is the sum of the ping interval, the ping
/// timeout and a margin for network latency.
pub(super) const DETECTION_TIME: Duration = Duration::from_millis(1_100);

/// Runs `test` in a simulation whose network drops the fraction `loss` of all packets.
pub(super) fn simulate<T, F, Fut>(seed: u64, loss: f64, test: F) -> T
where
    T: Send + 'static,
    F: FnOnce() -> Fut + Send + 'static,
    Fut: Future<Output = T> + Send + 'static,
{
    let mut config = madsim::Config::default();
    config.net.packet_loss_rate = loss;
    config.net.send_latency = Duration::from_millis(1)..Duration::from_millis(10);
    // The main node has no address, so run the test on a client node.
    super::simulate(seed, config, Some(("client", "10.0.0.9")), test)
}

/// A simulated server that a test can kill, restart or cut off from the network. It runs the test gRPC service. A test
/// can read how many RPC handlers of that service have started, finished or been cancelled.
pub(super) struct TestServer {
    pub(super) probe: CallCountingTestService,
    pub(super) node: NodeHandle,
    stop: watch::Sender<bool>,
    /// Number of times that the server's accept loop has returned.
    stopped: watch::Receiver<u64>,
}

impl TestServer {
    pub(super) async fn new(server_pings: Option<Keepalive>) -> TestServer {
        let probe = CallCountingTestService::default();
        let (stop, stop_signal) = watch::channel(false);
        let (stops, stopped) = watch::channel(0);
        let options = ServeOptions {
            keepalive: server_pings,
            ..ServeOptions::default()
        };
        let served = probe.clone();
        let server = Handle::current()
            .create_node()
            .name("server")
            .ip("10.0.0.1".parse().unwrap())
            .init(move || {
                run_server(
                    served.clone(),
                    options.clone(),
                    stop_signal.clone(),
                    stops.clone(),
                )
            })
            .build();
        tokio::time::sleep(Duration::from_millis(1)).await;
        TestServer {
            probe,
            node: server,
            stop,
            stopped,
        }
    }

    pub(super) fn kill(&self) {
        Handle::current().kill(self.node.id());
    }

    pub(super) async fn restart(&self) {
        Handle::current().restart(self.node.id());
        tokio::time::sleep(Duration::from_millis(1)).await;
    }

    /// Stops the server gracefully, waits for it, and starts it again. Returns how long the stop took.
    pub(super) async fn stop_and_listen_again(&mut self) -> Duration {
        let start = tokio::time::Instant::now();
        self.stopped.mark_unchanged();
        self.stop.send_replace(true);
        self.stopped.changed().await.unwrap();
        let took = start.elapsed();
        self.stop.send_replace(false);
        tokio::time::sleep(Duration::from_millis(1)).await;
        took
    }

    pub(super) fn break_link(&self, fault: UnresponsiveServerFault) {
        let (net, id) = (NetSim::current(), self.node.id());
        match fault {
            UnresponsiveServerFault::Partition => net.clog_node(id),
            UnresponsiveServerFault::RequestsLost => net.clog_node_in(id),
            UnresponsiveServerFault::ResponsesLost => net.clog_node_out(id),
            UnresponsiveServerFault::Pause => Handle::current().pause(id),
        }
    }

    pub(super) fn heal(&self, fault: UnresponsiveServerFault) {
        let (net, id) = (NetSim::current(), self.node.id());
        match fault {
            UnresponsiveServerFault::Partition => net.unclog_node(id),
            UnresponsiveServerFault::RequestsLost => net.unclog_node_in(id),
            UnresponsiveServerFault::ResponsesLost => net.unclog_node_out(id),
            UnresponsiveServerFault::Pause => Handle::current().resume(id),
        }
    }
}

/// A fault that makes the server unreachable without closing any connection.
#[derive(Clone, Copy, Debug)]
pub(super) enum UnresponsiveServerFault {
    Partition,
    RequestsLost,
    ResponsesLost,
    Pause,
}

impl UnresponsiveServerFault {
    pub(super) const ALL: [UnresponsiveServerFault; 4] = [
        UnresponsiveServerFault::Partition,
        UnresponsiveServerFault::RequestsLost,
        UnresponsiveServerFault::ResponsesLost,
        UnresponsiveServerFault::Pause,
    ];
}

async fn run_server(
    probe: CallCountingTestService,
    options: ServeOptions,
    mut stop: watch::Receiver<bool>,
    stops: watch::Sender<u64>,
) {
    let address: SocketAddr = ADDRESS.parse().unwrap();
    loop {
        let listener = bind(address).await.unwrap();
        serve(listener, probe.router(), options.clone(), stop.clone()).await;
        stops.send_modify(|count| *count += 1);
        if stop.wait_for(|stop| !stop).await.is_err() {
            return;
        }
    }
}

pub(super) fn channel(keepalive: Option<Keepalive>) -> Channel {
    let options = ChannelOptions {
        keepalive,
        ..ChannelOptions::default()
    };
    Channel::new(ADDRESS, options)
}

/// Creates a client with its own channel to the test server.
pub(super) fn client(keepalive: Option<Keepalive>) -> ProbeClient<Channel> {
    ProbeClient::new(channel(keepalive))
}

pub(super) async fn sleep_ms(millis: u64) {
    tokio::time::sleep(Duration::from_millis(millis)).await;
}
