//! Checks for the rows of `docs/differences.md` about watches and leases.

use super::EtcdDifferenceTest;
use super::fixture::{AuthFixture, describe};
use gatehouse::pb::etcdserverpb as pb;
use pb::watch_request::RequestUnion;

pub(super) static ROWS: &[EtcdDifferenceTest] = &[
    EtcdDifferenceTest {
        id: "lease-anonymous",
        run: |guarded| {
            Box::pin(async {
                let grant = pb::LeaseGrantRequest { id: 0, ttl: 60 };
                let of_nobody = pb::LeaseTimeToLiveRequest { id: 1, keys: false };
                let leases = pb::LeaseLeasesRequest {};
                common_result([
                    describe(guarded.anonymous.lease_grant(grant).await),
                    describe(guarded.anonymous.lease_time_to_live(of_nobody).await),
                    describe(guarded.anonymous.lease_leases(leases).await),
                ])
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "cluster-anonymous",
        run: |guarded| {
            Box::pin(async {
                let members = pb::MemberListRequest::default();
                let alarms = pb::AlarmRequest::default();
                common_result([
                    describe(guarded.anonymous.member_list(members).await),
                    describe(guarded.anonymous.alarm(alarms).await),
                ])
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "hash-without-rights",
        run: |guarded| Box::pin(async { describe(guarded.alice.hash(pb::HashRequest {}).await) }),
        explains: None,
    },
    EtcdDifferenceTest {
        id: "lease-order",
        run: |guarded| Box::pin(lease_order(guarded)),
        explains: None,
    },
    EtcdDifferenceTest {
        id: "watch-from-minus-one",
        run: |guarded| {
            Box::pin(async {
                let create = pb::WatchCreateRequest {
                    start_revision: -1,
                    ..watch_request("a")
                };
                let answer = guarded.alice.watch(create).await.unwrap();
                let is_open = if answer.canceled { "cancelled" } else { "open" };
                is_open.to_owned()
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "progress-of-nothing",
        run: |guarded| {
            Box::pin(async {
                let progress = RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
                let create = RequestUnion::CreateRequest(watch_request("a"));
                let asked = guarded.alice.watch_responses(vec![progress, create], 1);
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
    EtcdDifferenceTest {
        id: "compacted-header",
        run: |guarded| Box::pin(compacted_header(guarded)),
        explains: None,
    },
];

/// Asserts that all results are equal, and returns that result.
fn common_result<const N: usize>(results: [String; N]) -> String {
    assert!(results.iter().all(|one| *one == results[0]), "{results:?}");
    results[0].clone()
}

fn watch_request(key: &'static str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest {
        key: key.into(),
        ..Default::default()
    }
}

async fn lease_order(fixture: &AuthFixture) -> String {
    for (id, ttl) in [(71, 900), (72, 600)] {
        let grant = pb::LeaseGrantRequest { id, ttl };
        fixture.root.lease_grant(grant).await.unwrap();
    }
    let all = fixture.root.lease_leases(pb::LeaseLeasesRequest {}).await;
    let ids = all.unwrap().leases.into_iter().map(|lease| lease.id);
    let ids: Vec<i64> = ids.filter(|id| [71, 72].contains(id)).collect();
    for id in [71, 72] {
        let revoke = pb::LeaseRevokeRequest { id };
        fixture.root.lease_revoke(revoke).await.unwrap();
    }
    format!("{ids:?}")
}

async fn compacted_header(fixture: &AuthFixture) -> String {
    let put = fixture.root.set("a", "1").await.unwrap();
    let revision = put.header.unwrap().revision;
    let compaction = pb::CompactionRequest {
        revision,
        physical: false,
    };
    fixture.root.compact(compaction).await.unwrap();
    let create = RequestUnion::CreateRequest(pb::WatchCreateRequest {
        start_revision: revision - 1,
        ..watch_request("a")
    });
    let responses = fixture.alice.watch_responses(vec![create], 2);
    let cancelled = responses.await.unwrap().remove(1);
    assert!(
        cancelled.canceled && cancelled.compact_revision > 0,
        "{cancelled:?}"
    );
    let has_revision = cancelled.header.is_some_and(|header| header.revision > 0);
    if has_revision { "a revision" } else { "none" }.to_owned()
}
