//! Checks for the rows of `docs/differences.md` in which Gatehouse differs from etcd on purpose.

use super::fixture::describe;
use super::predicates::{has_empty_range, is_empty_txn};
use super::requests::{grant, put, range, txn};
use super::{ActionToResynchroniseServers, DifferingResponses, EtcdDifferenceTest};
use crate::differential::request::{PermissionEntry, Request};
use gatehouse::pb::authpb;
use gatehouse::pb::etcdserverpb as pb;
use pb::request_op::Request as Op;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const USER_EMPTY: &str = "InvalidArgument: user name is empty";
const DENIED: &str = "PermissionDenied: permission denied";

pub(super) static ROWS: &[EtcdDifferenceTest] = &[
    EtcdDifferenceTest {
        id: "empty-txn",
        run: |guarded| Box::pin(async { describe(guarded.anonymous.txn(txn(vec![])).await) }),
        explains: Some(|difference| {
            let idle = is_empty_txn(&difference.step.request);
            (idle && difference.ours.failed_with(USER_EMPTY))
                .then_some(ActionToResynchroniseServers::RetryOnGatehouse)
        }),
    },
    EtcdDifferenceTest {
        id: "user-get-nobody",
        run: |guarded| {
            Box::pin(async {
                let request = pb::AuthUserGetRequest::default();
                describe(guarded.anonymous.user_get(request).await)
            })
        },
        explains: Some(|difference| {
            let Request::UserGet(request) = &difference.step.request else {
                return None;
            };
            let refused = difference.ours.failed_with(USER_EMPTY);
            let not_found = "FailedPrecondition: user name not found";
            (request.name.is_empty() && refused && difference.etcd.failed_with(not_found))
                .then_some(ActionToResynchroniseServers::Nothing)
        }),
    },
    EtcdDifferenceTest {
        id: "empty-range",
        run: |guarded| {
            Box::pin(async {
                let second = grant("app", 0, "c", "e");
                guarded.root.role_grant_permission(second).await.unwrap();
                describe(guarded.alice.range(range("d", "a")).await)
            })
        },
        explains: Some(|difference| {
            let empty = has_empty_range(&difference.step.request);
            (empty && difference.etcd.failed_with(DENIED))
                .then_some(ActionToResynchroniseServers::RetryOnEtcd)
        }),
    },
    EtcdDifferenceTest {
        id: "auth-status-bad-token",
        run: |guarded| {
            Box::pin(async {
                let bearer = guarded.anonymous.with_token("token", "garbage");
                describe(bearer.auth_status(pb::AuthStatusRequest {}).await)
            })
        },
        explains: Some(|difference| {
            let asked = matches!(difference.step.request, Request::AuthStatus(_));
            let refused = difference
                .etcd
                .failed_with("Unauthenticated: invalid auth token");
            (asked && refused && difference.ours.outcome.is_ok())
                .then_some(ActionToResynchroniseServers::Nothing)
        }),
    },
    EtcdDifferenceTest {
        id: "grant-again",
        run: |guarded| {
            Box::pin(async {
                for (kind, end) in [(0, ""), (1, "c"), (0, "c")] {
                    let grant = grant("app", kind, "b", end);
                    guarded.root.role_grant_permission(grant).await.unwrap();
                }
                permissions_at(&guarded.root.role_get(role("app")).await.unwrap(), b"b")
            })
        },
        explains: Some(explain_repeated_grant),
    },
    EtcdDifferenceTest {
        id: "grant-order",
        run: |guarded| {
            Box::pin(async {
                for end in ["c", ""] {
                    let grant = grant("app", 0, "b", end);
                    guarded.root.role_grant_permission(grant).await.unwrap();
                }
                permissions_at(&guarded.root.role_get(role("app")).await.unwrap(), b"b")
            })
        },
        explains: Some(|difference| {
            let (etcd, ours) = (
                difference.etcd.sorted_permissions()?,
                difference.ours.sorted_permissions()?,
            );
            (etcd == ours).then_some(ActionToResynchroniseServers::Nothing)
        }),
    },
    EtcdDifferenceTest {
        id: "deep-txn",
        run: |guarded| {
            Box::pin(async {
                let deepest = txn(vec![put("a", false)]);
                let deep = (1..41).fold(deepest, |inner, _| txn(vec![Op::RequestTxn(inner)]));
                describe(guarded.root.txn(deep).await)
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "unknown-comparison",
        run: |guarded| {
            Box::pin(async {
                let compare = pb::Compare {
                    result: 9,
                    key: "a".into(),
                    ..Default::default()
                };
                let request = pb::TxnRequest {
                    compare: vec![compare],
                    ..txn(vec![put("a", false)])
                };
                describe(guarded.root.txn(request).await)
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "sort-without-order",
        run: |guarded| {
            Box::pin(async {
                for key in ["bb", "b", "a"] {
                    guarded.root.set(key, "1").await.unwrap();
                }
                let request = pb::RangeRequest {
                    limit: 1,
                    sort_target: pb::range_request::SortTarget::Create.into(),
                    ..range("a", "c")
                };
                keys(&guarded.root.range(request).await.unwrap())
            })
        },
        explains: Some(|difference| {
            let Request::Range(request) = &difference.step.request else {
                return None;
            };
            let unsaid = request.sort_order == 0 && request.sort_target != 0 && request.limit > 0;
            let both = difference.etcd.outcome.is_ok() && difference.ours.outcome.is_ok();
            (unsaid && both).then_some(ActionToResynchroniseServers::Nothing)
        }),
    },
    EtcdDifferenceTest {
        id: "token-from-the-future",
        run: |guarded| {
            Box::pin(async {
                let bearer = guarded
                    .anonymous
                    .with_token("token", "aaaaaaaaaaaaaaaa.999999999");
                let call = bearer.range(range("a", ""));
                match tokio::time::timeout(Duration::from_secs(1), call).await {
                    Ok(answer) => describe(answer),
                    Err(_) => "no answer".to_owned(),
                }
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "message-beyond-limits",
        run: |guarded| {
            Box::pin(async {
                let request = pb::PutRequest {
                    key: "a".into(),
                    value: vec![b'x'; 3 << 20].into(),
                    ..Default::default()
                };
                let answer = describe(guarded.root.put(request).await);
                answer.split(':').next().unwrap().to_owned()
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "hash-kv-fields",
        run: |guarded| {
            Box::pin(async {
                let hash = guarded.root.hash_kv(pb::HashKvRequest::default()).await;
                match hash.unwrap().auth_hash {
                    0 => "no auth hash".to_owned(),
                    _ => "an auth hash".to_owned(),
                }
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "downgrade",
        run: |guarded| {
            Box::pin(async {
                let question = pb::DowngradeRequest {
                    version: "3.5".to_owned(),
                    ..Default::default()
                };
                describe(guarded.root.downgrade(question).await)
            })
        },
        explains: None,
    },
];

fn role(name: &str) -> pb::AuthRoleGetRequest {
    pb::AuthRoleGetRequest {
        role: name.to_owned(),
    }
}

/// Returns the keys of a range response, in response order and separated by commas.
fn keys(response: &pb::RangeResponse) -> String {
    let key = |kv: &gatehouse::pb::mvccpb::KeyValue| String::from_utf8(kv.key.to_vec()).unwrap();
    response.kvs.iter().map(key).collect::<Vec<_>>().join(", ")
}

/// Formats those permissions in `response` whose key range starts at `key`. An example result is `read b, write b..c`.
fn permissions_at(response: &pb::AuthRoleGetResponse, key: &[u8]) -> String {
    let at_key = response.perm.iter().filter(|perm| perm.key == key);
    let one = |perm: &authpb::Permission| {
        let kind = perm.perm_type().as_str_name().to_lowercase();
        match std::str::from_utf8(&perm.range_end).unwrap() {
            "" => format!("{kind} b"),
            end => format!("{kind} b..{end}"),
        }
    };
    at_key.map(one).collect::<Vec<_>>().join(", ")
}

/// Checks whether `difference` is the one that `docs/differences.md` calls `grant-again`. If a role is granted the same
/// key range twice, etcd lists both grants, while Gatehouse keeps only the last grant.
///
/// The returned action revokes the range on etcd, and then grants it once with the permission type that Gatehouse
/// lists.
fn explain_repeated_grant(
    difference: &DifferingResponses<'_>,
) -> Option<ActionToResynchroniseServers> {
    let etcd = difference.etcd.permissions.as_ref()?;
    let ours = difference.ours.permissions.as_ref()?;
    let Request::RoleGet(pb::AuthRoleGetRequest { role }) = &difference.step.request else {
        return None;
    };
    let mut kinds = BTreeMap::new();
    let mut twice = Vec::new();
    for (kind, key, end) in etcd {
        let range = (key.clone(), end.clone());
        if kinds.insert(range.clone(), *kind).is_some() {
            twice.push(range);
        }
    }
    let last = kinds.into_iter().map(|((key, end), kind)| (kind, key, end));
    let last: BTreeSet<PermissionEntry> = last.collect();
    if twice.is_empty() || last != ours.iter().cloned().collect() {
        return None;
    }
    let mut requests = Vec::new();
    for (key, end) in twice {
        let (kind, ..) = ours.iter().find(|(_, k, e)| *k == key && *e == end)?;
        requests.push(Request::from(pb::AuthRoleRevokePermissionRequest {
            role: role.clone(),
            key: key.clone().into(),
            range_end: end.clone().into(),
        }));
        requests.push(Request::from(pb::AuthRoleGrantPermissionRequest {
            name: role.clone(),
            perm: Some(authpb::Permission {
                perm_type: *kind,
                key: key.into(),
                range_end: end.into(),
            }),
        }));
    }
    Some(ActionToResynchroniseServers::RunOnEtcd(requests))
}
