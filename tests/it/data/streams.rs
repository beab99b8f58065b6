//! Tests of progress notifications and keep-alives on streams that many watches or leases share.

use crate::client::{GrpcTestClient, block_on};
use crate::harness::GatehouseCluster;
use crate::transport::http::client::http_request;
use futures_util::future::try_join_all;
use gatehouse::pb::etcdserverpb as pb;
use pb::watch_request::RequestUnion;

#[test]
fn watch_gets_no_progress_notification_before_its_start_revision_is_reached() {
    let cluster = GatehouseCluster::start_in_memory(&["--watch-progress-notify-interval=100ms"]);
    let create = |watch_id, start_revision| {
        RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: "k".into(),
            watch_id,
            start_revision,
            progress_notify: true,
            ..Default::default()
        })
    };
    let (future, present) = (1, 2);
    let requests = vec![
        create(future, 100),
        create(present, 0),
        RequestUnion::ProgressRequest(pb::WatchProgressRequest {}),
    ];
    let address = cluster.members[0].address();
    let responses = block_on(async {
        GrpcTestClient::anonymous(&address)
            .watch_responses(requests, 5)
            .await
    })
    .unwrap();
    let notified = responses.iter().filter(|response| !response.created);
    let notified: Vec<_> = notified
        .map(|response| (response.watch_id, response.header.unwrap().revision))
        .collect();
    assert_eq!(notified, [(present, 1); 3]);
}

#[test]
fn lease_keep_alives_on_one_stream_are_batched_and_answered_in_order() {
    let cluster = GatehouseCluster::start(1, &[]);
    let address = cluster.members[0].address();
    let syncs = || -> u64 {
        let metrics = http_request(&address, "GET /metrics", &[], "").body;
        let count = metrics
            .lines()
            .find_map(|line| line.strip_prefix("etcd_disk_wal_fsync_duration_seconds_count "));
        count.unwrap().parse().unwrap()
    };
    let leases: Vec<i64> = (1..=600).collect();
    block_on(async {
        let client = GrpcTestClient::anonymous(&address);
        let grants = leases
            .iter()
            .map(|id| client.lease_grant(pb::LeaseGrantRequest { id: *id, ttl: 60 }));
        try_join_all(grants).await.unwrap();
        let before = syncs();
        let mut responses = client.keep_alive_stream(leases.clone()).await.unwrap();
        for id in &leases {
            let response = responses.message().await.unwrap().unwrap();
            assert_eq!((response.id, response.ttl), (*id, 60));
        }
        assert_eq!(responses.message().await.unwrap(), None);
        let syncs = syncs() - before;
        assert!(syncs < 450, "600 renewals took {syncs} syncs");
    });
}
