//! Measures watches: the events delivered per second, and the delay from the start of a put to the delivery of its
//! event.

use crate::client::GrpcTestClient;
use crate::server::MeasuredServer;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions};
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio_stream::StreamExt as _;
use tonic::Streaming;

const STREAMS_PER_CONNECTION: usize = 50;

/// One case of the watch benchmark. It sets the number of watches, the keys that they watch, and the number of puts.
struct WatchWorkload {
    name: &'static str,
    streams: usize,
    watches_per_stream: usize,
    /// Whether each watch has its own key. Otherwise all watches share one key.
    own_keys: bool,
    writers: usize,
    puts: usize,
}

const CASES: [WatchWorkload; 2] = [
    WatchWorkload {
        name: "1,000 of one key",
        streams: 1_000,
        watches_per_stream: 1,
        own_keys: false,
        writers: 1,
        puts: 300,
    },
    WatchWorkload {
        name: "10,000 of different keys",
        streams: 100,
        watches_per_stream: 100,
        own_keys: true,
        writers: 16,
        puts: 40_000,
    },
];

pub(crate) fn measure() {
    println!(
        "{:<26} {:<10} {:>12} {:>10} {:>10}",
        "watches", "server", "events/s", "p50 ms", "p99 ms"
    );
    let servers = MeasuredServer::start_both();
    for case in &CASES {
        for server in &servers {
            let runtime = tokio::runtime::Runtime::new().unwrap();
            let (rate, mut delays) = runtime.block_on(run(case, server));
            delays.sort_unstable();
            let at = |percent: usize| delays[delays.len() * percent / 100].as_secs_f64() * 1e3;
            let (name, server) = (case.name, server.name());
            println!(
                "{name:<26} {server:<10} {rate:>12.0} {:>10.1} {:>10.1}",
                at(50),
                at(99)
            );
        }
    }
}

/// Runs the watch workload `case` on `server`. Returns the number of watch events delivered per second, and the delay
/// of each event. A delay runs from the start of a put to the delivery of its event.
async fn run(case: &'static WatchWorkload, server: &MeasuredServer) -> (f64, Vec<Duration>) {
    let start = Instant::now();
    let mut streams = Vec::new();
    let mut channel = Channel::new(server.address(), ChannelOptions::default());
    for stream in 0..case.streams {
        if stream % STREAMS_PER_CONNECTION == 0 {
            channel = Channel::new(server.address(), ChannelOptions::default());
        }
        streams.push(open(case, stream, &channel).await);
    }
    let total = match case.own_keys {
        true => case.puts,
        false => case.puts * case.streams,
    };
    let began = Instant::now();
    let per_stream = total / case.streams;
    let mut watching = JoinSet::new();
    for stream in streams {
        watching.spawn(event_delays(stream, per_stream, start));
    }
    let mut writing = JoinSet::new();
    for writer in 0..case.writers {
        writing.spawn(write(server.client(), case, writer, start));
    }
    writing.join_all().await;
    let delays = watching.join_all().await.concat();
    (total as f64 / began.elapsed().as_secs_f64(), delays)
}

fn key(case: &WatchWorkload, number: usize) -> String {
    match case.own_keys {
        true => format!("{}/{number:06}", case.name),
        false => case.name.to_owned(),
    }
}

async fn open(
    case: &WatchWorkload,
    stream: usize,
    channel: &Channel,
) -> Streaming<pb::WatchResponse> {
    let first = stream * case.watches_per_stream;
    let watches = first..first + case.watches_per_stream;
    let messages = watches.map(|number| pb::WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: key(case, number).into(),
            ..Default::default()
        })),
    });
    let messages: Vec<_> = messages.collect();
    let messages = tokio_stream::iter(messages).chain(tokio_stream::pending());
    let mut client = WatchClient::new(channel.clone());
    let mut responses = client.watch(messages).await.unwrap().into_inner();
    for _ in 0..case.watches_per_stream {
        assert!(responses.message().await.unwrap().unwrap().created);
    }
    responses
}

/// Sends one writer's share of the puts, going through the watched keys in turn. The value of each put is the time at
/// which the put began, in microseconds since `start`.
async fn write(
    client: GrpcTestClient,
    case: &'static WatchWorkload,
    writer: usize,
    start: Instant,
) {
    let watches = case.streams * case.watches_per_stream;
    for number in (writer..case.puts).step_by(case.writers) {
        let now = start.elapsed().as_micros().to_string();
        client
            .set(&key(case, number % watches), &now)
            .await
            .unwrap();
    }
}

async fn event_delays(
    mut stream: Streaming<pb::WatchResponse>,
    events: usize,
    start: Instant,
) -> Vec<Duration> {
    let mut delays = Vec::with_capacity(events);
    while delays.len() < events {
        let response = stream.message().await.unwrap().unwrap();
        let now = start.elapsed();
        for event in response.events {
            let value = event.kv.unwrap_or_default().value;
            let sent = std::str::from_utf8(&value).unwrap().parse().unwrap();
            delays.push(now.saturating_sub(Duration::from_micros(sent)));
        }
    }
    delays
}
