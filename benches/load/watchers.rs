//! Opens many watches on one key, each on its own stream. Every watch must receive every change.

use crate::block_on;
use crate::client::GrpcTestClient;
use crate::harness::GatehouseCluster;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions};
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use std::time::Instant;
use tokio_stream::StreamExt as _;
use tonic::Streaming;

const WATCHERS: usize = 1000;

const WATCHERS_PER_CONNECTION: usize = 50;

const CHANGES: usize = 100;

const KEY: &str = "watched";

pub(crate) fn run() -> bool {
    let cluster = GatehouseCluster::start(1, &[]);
    let address = cluster.addresses();
    let (took, complete) = block_on(async {
        let mut watchers = Vec::new();
        for _ in 0..WATCHERS / WATCHERS_PER_CONNECTION {
            let channel = Channel::new(&address, ChannelOptions::default());
            for _ in 0..WATCHERS_PER_CONNECTION {
                watchers.push(open(&channel).await);
            }
        }
        let start = Instant::now();
        let watchers: Vec<_> = watchers
            .into_iter()
            .map(|watch| tokio::spawn(receives_all_changes(watch)))
            .collect();
        let writer = GrpcTestClient::anonymous(&address);
        for value in 0..CHANGES {
            writer.set(KEY, &value.to_string()).await.unwrap();
        }
        let mut complete = 0;
        for watcher in watchers {
            complete += usize::from(watcher.await.unwrap());
        }
        (start.elapsed().as_secs_f64(), complete)
    });
    println!(
        "{complete} of {WATCHERS} watchers of one key received all {CHANGES} changes, in {took:.2} s"
    );
    complete == WATCHERS
}

async fn open(channel: &Channel) -> Streaming<pb::WatchResponse> {
    let create = pb::WatchCreateRequest {
        key: KEY.into(),
        ..Default::default()
    };
    let message = pb::WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(create)),
    };
    let messages = tokio_stream::once(message).chain(tokio_stream::pending());
    let mut client = WatchClient::new(channel.clone());
    let mut responses = client.watch(messages).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    responses
}

/// Returns whether the watch delivers every change exactly once and in order.
async fn receives_all_changes(mut watch: Streaming<pb::WatchResponse>) -> bool {
    let mut expected = 0..CHANGES;
    while !expected.is_empty() {
        let Ok(Some(response)) = watch.message().await else {
            return false;
        };
        for event in response.events {
            let value = event.kv.unwrap_or_default().value;
            if Some(value.as_ref())
                != expected
                    .next()
                    .map(|next| next.to_string())
                    .as_deref()
                    .map(str::as_bytes)
            {
                return false;
            }
        }
    }
    true
}
