//! Tests of progress notifications and keep-alives on streams that many watches or leases share.

use crate::client::{Client, block_on};
use crate::harness::Cluster;
use crate::http::ask::ask;
use futures_util::future::try_join_all;
use gatehouse::pb::etcdserverpb as pb;
use pb::watch_request::RequestUnion;

#[test]
fn no_progress_notification_is_below_the_start_revision() {
    let cluster = Cluster::start_in_memory(&["--watch-progress-notify-interval=100ms"]);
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
    let answers = block_on(async {
        Client::anonymous(&address)
            .ask_on_one_stream(requests, 5)
            .await
    })
    .unwrap();
    let notified = answers.iter().filter(|answer| !answer.created);
    let notified: Vec<_> = notified
        .map(|answer| (answer.watch_id, answer.header.unwrap().revision))
        .collect();
    assert_eq!(notified, [(present, 1); 3]);
}

#[test]
fn renewals_on_one_stream_share_syncs_and_are_answered_in_order() {
    let cluster = Cluster::start(1, &[]);
    let address = cluster.members[0].address();
    let syncs = || -> u64 {
        let metrics = ask(&address, "GET /metrics", &[], "").body;
        let count = metrics
            .lines()
            .find_map(|line| line.strip_prefix("etcd_disk_wal_fsync_duration_seconds_count "));
        count.unwrap().parse().unwrap()
    };
    let leases: Vec<i64> = (1..=600).collect();
    block_on(async {
        let client = Client::anonymous(&address);
        let grants = leases
            .iter()
            .map(|id| client.lease_grant(pb::LeaseGrantRequest { id: *id, ttl: 60 }));
        try_join_all(grants).await.unwrap();
        let before = syncs();
        let mut answers = client.keep_alive_stream(leases.clone()).await.unwrap();
        for id in &leases {
            let answer = answers.message().await.unwrap().unwrap();
            assert_eq!((answer.id, answer.ttl), (*id, 60));
        }
        assert_eq!(answers.message().await.unwrap(), None);
        let syncs = syncs() - before;
        assert!(syncs < 450, "600 renewals took {syncs} syncs");
    });
}
