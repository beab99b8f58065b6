//! Random requests for etcd. They use only a few keys, leases, users and roles, so that many requests reach etcd's
//! write-ahead log and then fail when they are applied. Requests that early and current patch releases decide
//! differently are sent only to current ones, because Gatehouse follows those (`src/storage/snapshot/backup/etcd_dir/`).

use crate::client::GrpcTestClient;
use crate::etcd::EtcdVersion;
use crate::rng::Rng;
use bytes::Bytes;
use gatehouse::pb::{authpb, etcdserverpb as pb};
use pb::alarm_request::AlarmAction;
use pb::compare::TargetUnion;
use pb::request_op::Request;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as _;
use tonic::Status;

/// Passwords that the test's users can have. The user `root` always has the first one.
pub(super) const PASSWORDS: [&str; 3] = ["rootpw", "second", "third"];

const KEYS: [&str; 6] = ["ra", "rb", "rc", "rd", "re", "rf"];
const USERS: [&str; 3] = ["alice", "bob", "carol"];
const ROLES: [&str; 3] = ["one", "two", "three"];

/// Patch releases that are known to check requests as Gatehouse's replay does.
const CURRENT_RELEASES: [EtcdVersion; 3] = [
    EtcdVersion([3, 5, 36]),
    EtcdVersion([3, 6, 17]),
    EtcdVersion([3, 7, 0]),
];

/// Creates the user `root` unless it exists, enables authentication, and logs in.
pub(super) async fn enable_auth(address: &str) -> GrpcTestClient {
    let client = GrpcTestClient::anonymous(address);
    add_root(&client).await.unwrap();
    client.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    client.logged_in("root", PASSWORDS[0]).await
}

async fn add_root(client: &GrpcTestClient) -> Result<(), Status> {
    // This fails if the user exists.
    client.user_add(user_add("root", PASSWORDS[0])).await.ok();
    let (user, role) = ("root".into(), "root".into());
    client
        .user_grant_role(pb::AuthUserGrantRoleRequest { user, role })
        .await
        .map(drop)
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
    /// Number of etcd's responses by error message, or `ok`.
    pub(super) answers: BTreeMap<String, usize>,
    pub(super) version: EtcdVersion,
    /// The active alarms, as member ids and kinds.
    alarms: BTreeSet<(u64, i32)>,
    /// Revision of a recent write. Generated compactions and transaction compares use revisions close to this one.
    revision: i64,
}

impl EtcdWorkloadGenerator {
    pub(super) fn new(
        seed: u64,
        root: GrpcTestClient,
        version: EtcdVersion,
    ) -> EtcdWorkloadGenerator {
        EtcdWorkloadGenerator {
            rng: Rng::new(seed),
            root,
            answers: BTreeMap::new(),
            version,
            alarms: BTreeSet::new(),
            revision: 1,
        }
    }

    /// Gives each user a role with a permission, so that some of their requests succeed.
    pub(super) async fn add_users(&mut self) {
        let root = self.root.clone();
        for (user, role) in USERS.into_iter().zip(ROLES) {
            let perm = Some(authpb::Permission {
                perm_type: self.rng.pick(&[1, 2, 2]),
                key: self.rng.pick(&KEYS[..2]).into(),
                range_end: self.rng.pick(&KEYS[3..]).into(),
            });
            root.user_add(user_add(user, PASSWORDS[0])).await.unwrap();
            root.role_add(pb::AuthRoleAddRequest { name: role.into() })
                .await
                .unwrap();
            let grant = pb::AuthRoleGrantPermissionRequest {
                name: role.into(),
                perm,
            };
            root.role_grant_permission(grant).await.unwrap();
            let (user, role) = (user.into(), role.into());
            root.user_grant_role(pb::AuthUserGrantRoleRequest { user, role })
                .await
                .unwrap();
        }
    }

    /// Sends one request about keys, leases, users or roles.
    pub(super) async fn step(&mut self) {
        let mut client = self.root.clone();
        let is_current = self.is_current();
        let is_root = self.rng.chance(65) || !is_current && !self.alarms.is_empty();
        if !is_root {
            let user = self.rng.pick(&USERS);
            client = self.client_of(user).await;
        }
        let answer = match self.rng.below(10) {
            0..=4 => self.write(&client, is_root).await,
            5 => self.lease_or_compaction(&client).await,
            6 | 7 => self.user_change(&client).await,
            _ => self.role_change(&client).await,
        };
        self.count(answer);
    }

    /// Raises or clears an alarm, or tries to enable or disable authentication.
    pub(super) async fn change_alarm_or_auth(&mut self) {
        let root = self.root.clone();
        let answer = match self.rng.below(12) {
            0 => {
                let answer = root.auth_disable(pb::AuthDisableRequest {}).await;
                self.log_in().await;
                answer.map(drop)
            }
            1..=3 => {
                if self.rng.chance(70) {
                    add_root(&root).await.unwrap();
                }
                let answer = root.auth_enable(pb::AuthEnableRequest {}).await;
                self.log_in().await;
                answer.map(drop)
            }
            4..=8 if !self.alarms.is_empty() => {
                let alarms: Vec<_> = self.alarms.iter().copied().collect();
                let alarm = self.rng.pick(&alarms);
                self.alarm(AlarmAction::Deactivate, alarm).await
            }
            _ => {
                let alarm = (
                    self.rng.pick(&[1, 1, 2]),
                    self.rng.pick(&[0, 1, 1, 1, 2, 2]),
                );
                let actions = [
                    AlarmAction::Activate,
                    AlarmAction::Activate,
                    AlarmAction::Deactivate,
                ];
                let action = self.rng.pick(&actions);
                self.alarm(action, alarm).await
            }
        };
        self.count(answer);
    }

    pub(super) async fn clear_alarms(&mut self) {
        for alarm in self.alarms.clone() {
            self.alarm(AlarmAction::Deactivate, alarm).await.unwrap();
        }
    }

    /// Gets a new token for `root`. If authentication is off, drops the token, because etcd 3.4 would reject it.
    pub(super) async fn log_in(&mut self) {
        self.root = self.client_of("root").await;
    }

    /// Adds `answer` to `answers`.
    pub(super) fn count(&mut self, answer: Result<(), Status>) {
        let text = match answer {
            Ok(()) => "ok".to_owned(),
            Err(error) if error.source().is_some() => "no answer".to_owned(),
            Err(error) => error.message().to_owned(),
        };
        *self.answers.entry(text).or_default() += 1;
    }

    fn is_current(&self) -> bool {
        !self.version.is_before(&CURRENT_RELEASES)
    }

    async fn alarm(
        &mut self,
        action: AlarmAction,
        (member_id, alarm): (u64, i32),
    ) -> Result<(), Status> {
        match action {
            AlarmAction::Activate if alarm != 0 => self.alarms.insert((member_id, alarm)),
            _ => self.alarms.remove(&(member_id, alarm)),
        };
        let action = action.into();
        self.root
            .alarm(pb::AlarmRequest {
                action,
                member_id,
                alarm,
            })
            .await
            .map(drop)
    }

    /// Returns a client that is logged in as `user`, or an anonymous one if the login fails.
    async fn client_of(&self, user: &str) -> GrpcTestClient {
        // etcd ignores metadata with an unknown key.
        let anonymous = self.root.with_token("unknown", "none");
        for password in PASSWORDS {
            if let Ok(token) = anonymous.login(user, password).await {
                return anonymous.with_token("token", &token);
            }
        }
        anonymous
    }

    async fn write(&mut self, client: &GrpcTestClient, is_root: bool) -> Result<(), Status> {
        let header = match self.rng.below(6) {
            0..=2 => client.put(self.put()).await?.header,
            3 => client.delete_range(self.delete(true)).await?.header,
            _ => client.txn(self.txn(is_root, 0)).await?.header,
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
                    ttl: self.rng.pick(&[5000, 5001, 5002, 9_000_000_001]),
                })
                .await
                .map(drop),
            5 | 6 => client
                .lease_revoke(pb::LeaseRevokeRequest { id })
                .await
                .map(drop),
            _ => {
                let revision = self.rng.pick(&[
                    0,
                    self.revision / 2,
                    self.revision - 5,
                    self.revision,
                    1 << 40,
                ]);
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

    async fn user_change(&mut self, client: &GrpcTestClient) -> Result<(), Status> {
        let (name, role) = (self.name(&USERS), self.name(&ROLES));
        // The test needs to know the password of `root`.
        let password = if name == "root" {
            PASSWORDS[0]
        } else {
            self.rng.pick(&PASSWORDS)
        };
        match self.rng.below(14) {
            0..=3 => {
                let no_password = self.rng.chance(15) && name != "root";
                let options = no_password.then_some(authpb::UserAddOptions { no_password });
                let add = pb::AuthUserAddRequest {
                    options,
                    ..user_add(&name, password)
                };
                client.user_add(add).await.map(drop)
            }
            4 => client
                .user_delete(pb::AuthUserDeleteRequest { name })
                .await
                .map(drop),
            // A password change would end the token of `root`.
            5 | 6 if name != "root" => {
                let mut change = change_password(&name, password);
                if self.rng.chance(20) && self.version >= EtcdVersion([3, 5, 0]) {
                    (change.password, change.hashed_password) =
                        (String::new(), "not base64".into());
                }
                client.user_change_password(change).await.map(drop)
            }
            7 | 8 => client
                .user_revoke_role(pb::AuthUserRevokeRoleRequest { name, role })
                .await
                .map(drop),
            _ => client
                .user_grant_role(pb::AuthUserGrantRoleRequest { user: name, role })
                .await
                .map(drop),
        }
    }

    async fn role_change(&mut self, client: &GrpcTestClient) -> Result<(), Status> {
        let role = self.name(&ROLES);
        let (key, range_end) = self.range(self.is_current());
        match self.rng.below(12) {
            0..=2 => client
                .role_add(pb::AuthRoleAddRequest { name: role })
                .await
                .map(drop),
            3 => client
                .role_delete(pb::AuthRoleDeleteRequest { role })
                .await
                .map(drop),
            4 | 5 => {
                let revoke = pb::AuthRoleRevokePermissionRequest {
                    role,
                    key,
                    range_end,
                };
                client.role_revoke_permission(revoke).await.map(drop)
            }
            _ => {
                let perm_type = self.rng.pick(&[0, 1, 2, 2, 2, 2, 9]);
                let perm = Some(authpb::Permission {
                    perm_type,
                    key,
                    range_end,
                });
                let perm = perm.filter(|_| self.rng.chance(95) || !self.is_current());
                let grant = pb::AuthRoleGrantPermissionRequest { name: role, perm };
                client.role_grant_permission(grant).await.map(drop)
            }
        }
    }

    /// Returns one of `names`, or sometimes `root` or an empty name.
    fn name(&mut self, names: &[&str]) -> String {
        let names = if self.rng.chance(85) {
            names
        } else {
            &["root", "root", ""]
        };
        self.rng.pick(names).to_owned()
    }

    fn number(&mut self, first: i64, count: usize) -> i64 {
        first + i64::try_from(self.rng.below(count)).unwrap()
    }

    fn value(&mut self) -> Bytes {
        self.rng.pick(&["x", "y", "z"]).into()
    }

    /// Returns a random key range, as a key and a range end. If `may_be_empty`, the end may be at or before the key.
    fn range(&mut self, may_be_empty: bool) -> (Bytes, Bytes) {
        let first = self.rng.below(KEYS.len());
        let end = match self.rng.below(20) {
            0 | 1 if may_be_empty => self.rng.pick(&KEYS[..=first]),
            0..=9 => "",
            _ => KEYS.get(first + 1 + self.rng.below(3)).unwrap_or(&"\0"),
        };
        (KEYS[first].into(), end.into())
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

    /// Returns a random DeleteRange request. The keys of the test's other clients sort before its range.
    fn delete(&mut self, may_be_empty: bool) -> pb::DeleteRangeRequest {
        let (key, range_end) = self.range(may_be_empty);
        pb::DeleteRangeRequest {
            key,
            range_end,
            prev_kv: self.rng.chance(20),
        }
    }

    /// Returns a random transaction. Only `root` gets reversed ranges, because Gatehouse reports the outcome for other
    /// users as unknown.
    fn txn(&mut self, is_root: bool, depth: usize) -> pb::TxnRequest {
        // Early patch releases check neither nested transactions nor the options of puts.
        let is_unrestricted = is_root || self.is_current();
        // If etcd before 3.7 has rejected a transaction for a read at its top level, it applies that transaction at a
        // restart (etcd issue 18667). Gatehouse keeps the answer that the client got.
        let read_may_fail = depth > 0 || self.version >= EtcdVersion([3, 7, 0]);
        let may_nest =
            is_unrestricted && depth < 2 && (self.is_current() || self.alarms.is_empty());
        let compare = (0..self.rng.below(3))
            .map(|_| self.compare(is_root))
            .collect();
        let [success, failure] = [(); 2].map(|()| {
            let ops = (0..=self.rng.below(2)).map(|_| match self.rng.below(6) {
                0 => {
                    // With an explicit end, etcd compares the range with the keys of the transaction's puts.
                    let mut delete = self.delete(is_root);
                    if delete.range_end == "\0" {
                        delete.range_end = "s".into();
                    }
                    Request::RequestDeleteRange(delete)
                }
                1 if may_nest => Request::RequestTxn(self.txn(is_root, depth + 1)),
                2 if is_root || read_may_fail => {
                    Request::RequestRange(self.read(read_may_fail, is_root))
                }
                _ if is_unrestricted => Request::RequestPut(self.put()),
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

    /// Returns a read for a transaction. If `may_fail`, its revision may be compacted or in the future.
    fn read(&mut self, may_fail: bool, may_be_empty: bool) -> pb::RangeRequest {
        let (key, range_end) = self.range(may_be_empty);
        let revision = self.rng.pick(&[0, 0, -1, 1, self.revision, 1 << 40]);
        pb::RangeRequest {
            key,
            range_end,
            revision: if may_fail { revision } else { 0 },
            ..Default::default()
        }
    }

    fn compare(&mut self, may_be_empty: bool) -> pb::Compare {
        let (key, range_end) = self.range(may_be_empty);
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
