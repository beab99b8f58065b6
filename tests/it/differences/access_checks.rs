//! Checks for the rows of `docs/differences.md` in which older etcd releases allow a request that newer releases and
//! Gatehouse reject.

use super::fixture::describe;
use super::predicates::{has_nested_txn, has_put_with_prev_kv, is_empty_range};
use super::requests::{grant, put, txn};
use super::{ActionToResynchroniseServers, DifferingResponses, EtcdDifferenceTest};
use crate::differential::request::Request;
use gatehouse::pb::etcdserverpb as pb;
use pb::request_op::Request as Op;

const DENIED: &str = "PermissionDenied: permission denied";
const USER_EMPTY: &str = "InvalidArgument: user name is empty";

pub(super) static ROWS: &[EtcdDifferenceTest] = &[
    EtcdDifferenceTest {
        id: "compact-by-anybody",
        run: |guarded| {
            Box::pin(async {
                let revision = guarded
                    .root
                    .set("z", "1")
                    .await
                    .unwrap()
                    .header
                    .unwrap()
                    .revision;
                let request = pb::CompactionRequest {
                    revision,
                    physical: false,
                };
                describe(guarded.alice.compact(request).await)
            })
        },
        explains: Some(|difference| {
            let asked = matches!(difference.step.request, Request::Compact(_));
            (asked
                && is_denied_only_by_gatehouse(difference)
                && difference.is_before("3.4.42/3.5.28/3.6.9"))
            .then_some(ActionToResynchroniseServers::RetryOnGatehouse)
        }),
    },
    EtcdDifferenceTest {
        id: "nested-txn",
        run: |guarded| {
            Box::pin(async {
                let inner = Op::RequestTxn(txn(vec![put("z", false)]));
                describe(guarded.alice.txn(txn(vec![inner])).await)
            })
        },
        explains: Some(|difference| {
            let nests = has_nested_txn(&difference.step.request);
            (nests
                && is_denied_only_by_gatehouse(difference)
                && difference.is_before("3.4.42/3.5.28/3.6.9"))
            .then_some(ActionToResynchroniseServers::RetryOnGatehouse)
        }),
    },
    EtcdDifferenceTest {
        id: "prev-kv-in-txn",
        run: |guarded| {
            Box::pin(async {
                let role = grant("app", 1, "w", "");
                guarded.root.role_grant_permission(role).await.unwrap();
                describe(guarded.alice.txn(txn(vec![put("w", true)])).await)
            })
        },
        explains: Some(|difference| {
            let asks = has_put_with_prev_kv(&difference.step.request);
            (asks
                && is_denied_only_by_gatehouse(difference)
                && difference.is_before("3.4.44/3.5.30/3.6.11"))
            .then_some(ActionToResynchroniseServers::RetryOnGatehouse)
        }),
    },
    EtcdDifferenceTest {
        id: "grant-without-keys",
        run: |guarded| {
            Box::pin(async {
                describe(
                    guarded
                        .root
                        .role_grant_permission(grant("app", 2, "b", "a"))
                        .await,
                )
            })
        },
        explains: Some(explain_empty_grant),
    },
    EtcdDifferenceTest {
        id: "status-anonymous",
        run: |guarded| {
            Box::pin(async { describe(guarded.anonymous.status(pb::StatusRequest {}).await) })
        },
        explains: None,
    },
];

/// Whether Gatehouse rejected the call with an access error that etcd did not return.
fn is_denied_only_by_gatehouse(difference: &DifferingResponses<'_>) -> bool {
    let denied = |error| difference.ours.failed_with(error) && !difference.etcd.failed_with(error);
    denied(DENIED) || denied(USER_EMPTY)
}

/// Checks whether `difference` is the one that `docs/differences.md` calls `grant-without-keys`. In that case, etcd has
/// accepted a permission for an empty key range, while Gatehouse has rejected it.
///
/// The returned action revokes that permission on etcd, so that both servers have the same state again. If the role
/// does not exist, etcd has stored no permission, so the returned action does nothing.
fn explain_empty_grant(
    difference: &DifferingResponses<'_>,
) -> Option<ActionToResynchroniseServers> {
    let Request::RoleGrantPermission(grant) = &difference.step.request else {
        return None;
    };
    let perm = grant.perm.as_ref()?;
    let covers_no_key = perm.key.is_empty() || is_empty_range(&perm.key, &perm.range_end);
    let rejected = difference
        .ours
        .failed_with("InvalidArgument: invalid auth management");
    if !covers_no_key || !rejected || !difference.is_before("3.4.25/3.5.8/3.6.0") {
        return None;
    }
    if difference.etcd.outcome.is_err() {
        let unknown = difference
            .etcd
            .failed_with("FailedPrecondition: role name not found");
        return unknown.then_some(ActionToResynchroniseServers::Nothing);
    }
    Some(ActionToResynchroniseServers::RunOnEtcd(vec![
        Request::from(pb::AuthRoleRevokePermissionRequest {
            role: grant.name.clone(),
            key: perm.key.clone(),
            range_end: perm.range_end.clone(),
        }),
    ]))
}
