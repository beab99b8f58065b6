//! Random requests for etcd. They use only a few keys, leases, users and roles, so that many requests reach etcd's
//! write-ahead log and then fail when they are applied. Requests whose outcome depends on etcd's patch release are left
//! out.

use crate::client::GrpcTestClient;
use crate::rng::Rng;
use bytes::Bytes;
use gatehouse::pb::{authpb, etcdserverpb as pb};
use pb::compare::TargetUnion;
use pb::request_op::Request;
use tonic::Status;

/// Passwords that the test's users can have. The user `root` always has the first one.
pub(super) const PASSWORDS: [&str; 3] = ["rootpw", "second", "third"];

const KEYS: [&str; 6] = ["ra", "rb", "rc", "rd", "re", "rf"];
const USERS: [&str; 3] = ["alice", "bob", "carol"];
const ROLES: [&str; 3] = ["one", "two", "three"];

/// Creates the user `root`, enables authentication, and logs in.
pub(super) async fn enable_auth(address: &str) -> GrpcTestClient {
    let client = GrpcTestClient::anonymous(address);
    client
        .user_add(user_add("root", PASSWORDS[0]))
        .await
        .unwrap();
    let grant = pb::AuthUserGrantRoleRequest {
        user: "root".into(),
        role: "root".into(),
    };
    client.user_grant_role(grant).await.unwrap();
    client.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    client.logged_in("root", PASSWORDS[0]).await
}

pub(super) fn user_add(name: &str, password: &str) -> pb::AuthUserAddRequest {
    pb::AuthUserAddRequest {
        name: name.into(),
        password: password.into(),
        ..Default::default()
    }
}

pub(super) fn change_password(name: &str, password: &str) -> pb::AuthUserChangePasswordRequest {
    pb::AuthUserChangePasswordRequest {
        name: name.into(),
        password: password.into(),
        ..Default::default()
    }
}

/// Generates random requests and sends them to etcd, to fill its write-ahead log with many kinds of entry.
pub(super) struct EtcdWorkloadGenerator {
    pub(super) rng: Rng,
    /// A client that is logged in as `root`.
    pub(super) root: GrpcTestClient,
    /// Whether to restrict the workload, so that every request is sent as `root` and no request deletes the user
    /// `root`.
    pub(super) only_root: bool,
    /// Revision of a recent write. Generated compactions and transaction compares use revisions close to this one.
    revision: i64,
}

impl EtcdWorkloadGenerator {
    pub(super) fn new(seed: u64, root: GrpcTestClient) -> EtcdWorkloadGenerator {
        EtcdWorkloadGenerator {
            rng: Rng::new(seed),
            root,
            only_root: false,
            revision: 1,
        }
    }

    /// Sends one request, and returns whether it succeeded.
    pub(super) async fn step(&mut self) -> bool {
        let mut client = self.root.clone();
        let is_root = self.rng.chance(70) || self.only_root;
        if !is_root {
            let user = self.rng.pick(&USERS);
            client = client.with_token("token", &self.token_of(user).await);
        }
        let answer = match self.rng.below(10) {
            0..=5 => self.write(&client, is_root).await,
            6 => self.lease_or_compaction(&client).await,
            _ => self.auth_change(&client).await,
        };
        answer.is_ok()
    }

    async fn token_of(&self, user: &str) -> String {
        for password in PASSWORDS {
            if let Ok(token) = self.root.login(user, password).await {
                return token;
            }
        }
        "none".to_owned()
    }

    async fn write(&mut self, client: &GrpcTestClient, is_root: bool) -> Result<(), Status> {
        let header = match self.rng.below(6) {
            0..=2 => client.put(self.put()).await?.header,
            3 => client.delete_range(self.delete()).await?.header,
            _ => client.txn(self.txn(is_root, true)).await?.header,
        };
        self.revision = header.unwrap().revision;
        Ok(())
    }

    async fn lease_or_compaction(&mut self, client: &GrpcTestClient) -> Result<(), Status> {
        let id = self.number(1, 3);
        match self.rng.below(8) {
            0..=4 => client
                .lease_grant(pb::LeaseGrantRequest {
                    id,
                    ttl: self.number(5000, 9),
                })
                .await
                .map(drop),
            5 | 6 => client
                .lease_revoke(pb::LeaseRevokeRequest { id })
                .await
                .map(drop),
            _ => {
                let revision = self
                    .rng
                    .pick(&[self.revision / 3, self.revision / 2, 1 << 40])
                    .max(1);
                self.root
                    .compact(pb::CompactionRequest {
                        revision,
                        physical: false,
                    })
                    .await
                    .map(drop)
            }
        }
    }

    async fn auth_change(&mut self, client: &GrpcTestClient) -> Result<(), Status> {
        let (name, role) = (
            self.rng.pick(&USERS).to_owned(),
            self.rng.pick(&ROLES).to_owned(),
        );
        let password = self.rng.pick(&PASSWORDS);
        let (key, range_end) = self.range();
        match self.rng.below(24) {
            0..=3 => client.user_add(user_add(&name, password)).await.map(drop),
            4 => client
                .user_delete(pb::AuthUserDeleteRequest { name })
                .await
                .map(drop),
            5 | 6 => client
                .user_change_password(change_password(&name, password))
                .await
                .map(drop),
            7..=10 => client
                .user_grant_role(pb::AuthUserGrantRoleRequest { user: name, role })
                .await
                .map(drop),
            11 => client
                .user_revoke_role(pb::AuthUserRevokeRoleRequest { name, role })
                .await
                .map(drop),
            12..=14 => client
                .role_add(pb::AuthRoleAddRequest { name: role })
                .await
                .map(drop),
            15 => client
                .role_delete(pb::AuthRoleDeleteRequest { role })
                .await
                .map(drop),
            16 if !self.only_root => client
                .user_delete(pb::AuthUserDeleteRequest {
                    name: "root".into(),
                })
                .await
                .map(drop),
            17 | 18 => {
                let revoke = pb::AuthRoleRevokePermissionRequest {
                    role,
                    key,
                    range_end,
                };
                client.role_revoke_permission(revoke).await.map(drop)
            }
            _ => {
                let perm = Some(authpb::Permission {
                    perm_type: self.rng.pick(&[0, 1, 2, 2]),
                    key,
                    range_end,
                });
                let grant = pb::AuthRoleGrantPermissionRequest { name: role, perm };
                client.role_grant_permission(grant).await.map(drop)
            }
        }
    }

    fn number(&mut self, first: i64, count: usize) -> i64 {
        first + i64::try_from(self.rng.below(count)).unwrap()
    }

    fn value(&mut self) -> Bytes {
        self.rng.pick(&["x", "y", "z"]).into()
    }

    /// Returns a random key range, as a key and a range end. The bounds never form an empty interval.
    fn range(&mut self) -> (Bytes, Bytes) {
        let first = self.rng.below(KEYS.len());
        let end = KEYS.get(first + 1 + self.rng.below(3)).unwrap_or(&"\0");
        (
            KEYS[first].into(),
            if self.rng.chance(50) { "" } else { *end }.into(),
        )
    }

    fn put(&mut self) -> pb::PutRequest {
        let (ignore_value, ignore_lease) = (self.rng.chance(15), self.rng.chance(15));
        pb::PutRequest {
            key: self.rng.pick(&KEYS).into(),
            value: if ignore_value {
                Bytes::new()
            } else {
                self.value()
            },
            lease: if ignore_lease || self.rng.chance(60) {
                0
            } else {
                self.number(1, 3)
            },
            prev_kv: self.rng.chance(20),
            ignore_value,
            ignore_lease,
        }
    }

    /// Returns a random DeleteRange request. Its range covers only this generator's own keys, so that it deletes no key
    /// that another client of the test wrote.
    fn delete(&mut self) -> pb::DeleteRangeRequest {
        let (key, range_end) = self.range();
        let range_end = if range_end == "\0" {
            "s".into()
        } else {
            range_end
        };
        pb::DeleteRangeRequest {
            key,
            range_end,
            prev_kv: self.rng.chance(20),
        }
    }

    fn txn(&mut self, is_root: bool, may_nest: bool) -> pb::TxnRequest {
        let compare = (0..self.rng.below(3)).map(|_| self.compare()).collect();
        let [success, failure] = [(); 2].map(|()| {
            let ops = (0..=self.rng.below(2)).map(|_| match self.rng.below(5) {
                0 => Request::RequestDeleteRange(self.delete()),
                1 if is_root && may_nest => Request::RequestTxn(self.txn(true, false)),
                _ if is_root => Request::RequestPut(self.put()),
                _ => Request::RequestPut(pb::PutRequest {
                    lease: 0,
                    prev_kv: false,
                    ..self.put()
                }),
            });
            ops.map(|op| pb::RequestOp { request: Some(op) }).collect()
        });
        pb::TxnRequest {
            compare,
            success,
            failure,
        }
    }

    fn compare(&mut self) -> pb::Compare {
        let (key, range_end) = self.range();
        let (target, operand) = match self.rng.below(5) {
            0 => (0, TargetUnion::Version(self.number(0, 3))),
            1 => (
                1,
                TargetUnion::CreateRevision(self.number(self.revision - 9, 9)),
            ),
            2 => (
                2,
                TargetUnion::ModRevision(self.number(self.revision - 4, 5)),
            ),
            3 => (3, TargetUnion::Value(self.value())),
            _ => (4, TargetUnion::Lease(self.number(0, 3))),
        };
        pb::Compare {
            result: self.rng.pick(&[0, 1, 2, 3]),
            target,
            key,
            range_end,
            target_union: Some(operand),
        }
    }
}
