//! Tests of watches that read from the store while it changes. The simulator cannot cover this, because no other
//! task runs there between the steps of one read.

use crate::client::{GrpcTestClient, block_on};
use crate::data::watch_cancellation::{WatchSession, create};
use crate::harness::GatehouseCluster;
use gatehouse::pb::etcdserverpb as pb;
use pb::watch_request::RequestUnion;

#[test]
fn many_resumed_watches_catch_up_while_another_key_is_written() {
    const WATCHES: i64 = 5_000;
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.addresses();
    block_on(async {
        let client = GrpcTestClient::anonymous(&address);
        let write = async {
            loop {
                client.set("other", "v").await.unwrap();
            }
        };
        let resume = async {
            let mut session = WatchSession::open(&address, None).await;
            for id in 1..=WATCHES {
                session.send(create(id, 1));
            }
            for _ in 1..=WATCHES {
                assert!(session.next().await.created);
            }
            // The response comes only when no watch is behind.
            session.send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
            session.next().await
        };
        tokio::select! {
            biased;
            progress = resume => assert_eq!(progress.watch_id, -1),
            () = write => {}
        }
    });
}
