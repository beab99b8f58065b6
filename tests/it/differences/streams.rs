//! Checks for the rows of `docs/differences.md` about watches and leases.

use super::Row;
use super::guarded::{Guarded, shown};
use gatehouse::pb::etcdserverpb as pb;
use pb::watch_request::RequestUnion;

pub(super) static ROWS: &[Row] = &[
    Row {
        id: "lease-anonymous",
        shows: |guarded| {
            Box::pin(async {
                let grant = pb::LeaseGrantRequest { id: 0, ttl: 60 };
                let of_nobody = pb::LeaseTimeToLiveRequest { id: 1, keys: false };
                let leases = pb::LeaseLeasesRequest {};
                same([
                    shown(guarded.anyone.lease_grant(grant).await),
                    shown(guarded.anyone.lease_time_to_live(of_nobody).await),
                    shown(guarded.anyone.lease_leases(leases).await),
                ])
            })
        },
        explains: None,
    },
    Row {
        id: "cluster-anonymous",
        shows: |guarded| {
            Box::pin(async {
                let members = pb::MemberListRequest::default();
                let alarms = pb::AlarmRequest::default();
                same([
                    shown(guarded.anyone.member_list(members).await),
                    shown(guarded.anyone.alarm(alarms).await),
                ])
            })
        },
        explains: None,
    },
    Row {
        id: "hash-without-rights",
        shows: |guarded| Box::pin(async { shown(guarded.alice.hash(pb::HashRequest {}).await) }),
        explains: None,
    },
    Row {
        id: "lease-order",
        shows: |guarded| Box::pin(lease_order(guarded)),
        explains: None,
    },
    Row {
        id: "watch-from-minus-one",
        shows: |guarded| {
            Box::pin(async {
                let create = pb::WatchCreateRequest {
                    start_revision: -1,
                    ..watch_of("a")
                };
                let answer = guarded.alice.watch(create).await.unwrap();
                let is_open = if answer.canceled { "cancelled" } else { "open" };
                is_open.to_owned()
            })
        },
        explains: None,
    },
    Row {
        id: "progress-of-nothing",
        shows: |guarded| {
            Box::pin(async {
                let progress = RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
                let create = RequestUnion::CreateRequest(watch_of("a"));
                let asked = guarded.alice.ask_on_one_stream(vec![progress, create], 1);
                let first = &asked.await.unwrap()[0];
                let what = if first.created {
                    "no answer"
                } else {
                    "an answer"
                };
                what.to_owned()
            })
        },
        explains: None,
    },
    Row {
        id: "compacted-header",
        shows: |guarded| Box::pin(compacted_header(guarded)),
        explains: None,
    },
];

/// Asserts that all results are equal, and returns that result.
fn same<const N: usize>(shown: [String; N]) -> String {
    assert!(shown.iter().all(|one| *one == shown[0]), "{shown:?}");
    shown[0].clone()
}

fn watch_of(key: &'static str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest {
        key: key.into(),
        ..Default::default()
    }
}

async fn lease_order(guarded: &Guarded) -> String {
    for (id, ttl) in [(71, 900), (72, 600)] {
        let grant = pb::LeaseGrantRequest { id, ttl };
        guarded.root.lease_grant(grant).await.unwrap();
    }
    let all = guarded.root.lease_leases(pb::LeaseLeasesRequest {}).await;
    let ids = all.unwrap().leases.into_iter().map(|lease| lease.id);
    let ids: Vec<i64> = ids.filter(|id| [71, 72].contains(id)).collect();
    for id in [71, 72] {
        let revoke = pb::LeaseRevokeRequest { id };
        guarded.root.lease_revoke(revoke).await.unwrap();
    }
    format!("{ids:?}")
}

async fn compacted_header(guarded: &Guarded) -> String {
    let put = guarded.root.set("a", "1").await.unwrap();
    let revision = put.header.unwrap().revision;
    let compaction = pb::CompactionRequest {
        revision,
        physical: false,
    };
    guarded.root.compact(compaction).await.unwrap();
    let create = RequestUnion::CreateRequest(pb::WatchCreateRequest {
        start_revision: revision - 1,
        ..watch_of("a")
    });
    let answers = guarded.alice.ask_on_one_stream(vec![create], 2);
    let ended = answers.await.unwrap().remove(1);
    assert!(ended.canceled && ended.compact_revision > 0, "{ended:?}");
    let has_revision = ended.header.is_some_and(|header| header.revision > 0);
    if has_revision { "a revision" } else { "none" }.to_owned()
}
