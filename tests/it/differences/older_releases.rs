//! Checks for the rows of `docs/differences.md` in which older etcd releases lack a feature or respond differently.

use super::fixture::describe;
use super::requests::{range, user_add};
use super::{ActionToResynchroniseServers, EtcdDifferenceTest};
use crate::differential::request::Request;
use crate::differential::step::CallerCredential;
use base64::Engine as _;
use gatehouse::pb::etcdserverpb as pb;

pub(super) static ROWS: &[EtcdDifferenceTest] = &[
    EtcdDifferenceTest {
        id: "bearer",
        run: |guarded| {
            Box::pin(async {
                let token = guarded.anonymous.login("alice", "alicepw").await.unwrap();
                let bearer = guarded
                    .anonymous
                    .with_token("authorization", &format!("Bearer {token}"));
                describe(bearer.range(range("a", "")).await)
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "bad-token-while-off",
        run: |guarded| {
            Box::pin(async {
                guarded
                    .root
                    .auth_disable(pb::AuthDisableRequest {})
                    .await
                    .unwrap();
                let bearer = guarded.anonymous.with_token("token", "garbage");
                describe(bearer.role_list(pb::AuthRoleListRequest {}).await)
            })
        },
        explains: Some(|difference| {
            let refused = difference
                .etcd
                .failed_with("Unauthenticated: invalid auth token");
            let presented = difference.step.caller != CallerCredential::Anonymous;
            (refused
                && presented
                && !difference.auth_on
                && difference.is_before("3.4.28/3.5.10/3.6.0"))
            .then_some(ActionToResynchroniseServers::RetryOnEtcd)
        }),
    },
    EtcdDifferenceTest {
        id: "login-with-bad-token",
        run: |guarded| {
            Box::pin(async {
                let bearer = guarded.anonymous.with_token("token", "garbage");
                describe(bearer.login("alice", "alicepw").await)
            })
        },
        explains: Some(|difference| {
            let logs_in = matches!(difference.step.request, Request::Authenticate(_));
            let refused = difference
                .etcd
                .failed_with("Unauthenticated: invalid auth token");
            (logs_in && refused && difference.is_before("3.5.0"))
                .then_some(ActionToResynchroniseServers::RetryOnEtcd)
        }),
    },
    EtcdDifferenceTest {
        id: "sort-order",
        run: |guarded| {
            Box::pin(async {
                let request = pb::RangeRequest {
                    sort_order: 9,
                    ..range("a", "c")
                };
                describe(guarded.root.range(request).await)
            })
        },
        explains: Some(|difference| {
            let Request::Range(request) = &difference.step.request else {
                return None;
            };
            let refused = difference
                .ours
                .failed_with("InvalidArgument: invalid sort option");
            (request.sort_order == 9 && refused && difference.is_before("3.6.0"))
                .then_some(ActionToResynchroniseServers::Nothing)
        }),
    },
    EtcdDifferenceTest {
        id: "role-get-root",
        run: |guarded| {
            Box::pin(async {
                let role = "root".to_owned();
                let listed = guarded.root.role_get(pb::AuthRoleGetRequest { role }).await;
                match &listed.unwrap().perm[..] {
                    [] => "no permission".to_owned(),
                    [perm] if perm.key.is_empty() && perm.range_end[..] == [0] => {
                        "everything".to_owned()
                    }
                    others => format!("{others:?}"),
                }
            })
        },
        explains: Some(|difference| {
            let Request::RoleGet(request) = &difference.step.request else {
                return None;
            };
            (request.role == "root" && difference.is_before("3.6.0"))
                .then_some(ActionToResynchroniseServers::Nothing)
        }),
    },
    EtcdDifferenceTest {
        id: "auth-status",
        run: |guarded| {
            Box::pin(async {
                let answer = describe(guarded.root.auth_status(pb::AuthStatusRequest {}).await);
                answer.split(':').next().unwrap().to_owned()
            })
        },
        explains: Some(|difference| {
            let asked = matches!(difference.step.request, Request::AuthStatus(_));
            (asked && difference.is_before("3.5.0"))
                .then_some(ActionToResynchroniseServers::Nothing)
        }),
    },
    EtcdDifferenceTest {
        id: "auth-status-anonymous",
        run: |guarded| {
            Box::pin(async {
                describe(
                    guarded
                        .anonymous
                        .auth_status(pb::AuthStatusRequest {})
                        .await,
                )
            })
        },
        explains: Some(|difference| {
            let asked = matches!(difference.step.request, Request::AuthStatus(_));
            (asked && difference.ours.outcome.is_ok() && difference.is_before("3.7.0"))
                .then_some(ActionToResynchroniseServers::Nothing)
        }),
    },
    EtcdDifferenceTest {
        id: "long-password",
        run: |guarded| {
            Box::pin(async {
                describe(
                    guarded
                        .root
                        .user_add(user_add("long", &"x".repeat(73)))
                        .await,
                )
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "sent-hash",
        run: |guarded| {
            Box::pin(async {
                let hash = bcrypt::hash("sent", 4).unwrap();
                let change = pb::AuthUserChangePasswordRequest {
                    name: "alice".to_owned(),
                    hashed_password: base64::engine::general_purpose::STANDARD.encode(hash),
                    ..Default::default()
                };
                guarded.root.user_change_password(change).await.unwrap();
                describe(guarded.anonymous.login("alice", "sent").await)
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "password-changed-to-none",
        run: |guarded| {
            Box::pin(async {
                let change = pb::AuthUserChangePasswordRequest {
                    name: "alice".to_owned(),
                    ..Default::default()
                };
                guarded.root.user_change_password(change).await.unwrap();
                describe(guarded.anonymous.login("alice", "").await)
            })
        },
        explains: None,
    },
];
