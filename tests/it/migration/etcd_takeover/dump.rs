//! Reads everything that a server holds, as lines that can be compared between etcd and Gatehouse.

use super::workload::{PASSWORDS, enable_auth};
use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::harness::WAIT_TIMEOUT;
use gatehouse::pb::etcdserverpb as pb;
use std::collections::BTreeSet;
use std::time::Instant;

/// Dump of a server's keys, leases, users and roles, as lines of text that can be compared between etcd and Gatehouse.
pub(super) struct ServerDataDump {
    pub(super) lines: BTreeSet<String>,
    /// One line for each user with a known password, if the passwords were tried.
    pub(super) passwords: Option<BTreeSet<String>>,
    /// The auth revision, which etcd 3.4 does not report.
    auth_revision: Option<u64>,
    /// The ids of the cluster and of the member.
    pub(super) ids: (u64, u64),
    /// The members, without their client URLs.
    pub(super) members: Vec<pb::Member>,
    pub(super) alarms: BTreeSet<String>,
}

impl ServerDataDump {
    /// Reads the server's data. With `tries_passwords`, finally enables authentication if it is off, and logs in as
    /// each user.
    pub(super) fn read(address: &str, tries_passwords: bool) -> ServerDataDump {
        block_on(async {
            let mut root = GrpcTestClient::anonymous(address);
            let has_auth = root.get("any").await.is_err();
            if has_auth {
                root =
                    root.with_token("token", &log_in(&root, "root", PASSWORDS[0]).await.unwrap());
            }
            let mut lines = keys_and_leases(&root).await;
            lines.insert(format!("authentication: {has_auth}"));
            lines.extend(users_and_roles(&root).await);
            let status = root.auth_status(pb::AuthStatusRequest {}).await;
            let alarms = root
                .alarm(pb::AlarmRequest::default())
                .await
                .unwrap()
                .alarms;
            // etcd 3.4 also stores an alarm of the kind `NONE`, which has no effect.
            let alarms = alarms.iter().filter(|alarm| alarm.alarm != 0).map(|alarm| {
                format!(
                    "{} of member {:x}",
                    alarm.alarm().as_str_name(),
                    alarm.member_id
                )
            });
            let mut list = root
                .member_list(pb::MemberListRequest::default())
                .await
                .unwrap();
            list.members
                .iter_mut()
                .for_each(|member| member.client_ur_ls.clear());
            let header = list.header.unwrap();
            if tries_passwords && !has_auth {
                root = enable_auth(address).await;
            }
            ServerDataDump {
                lines,
                passwords: if tries_passwords {
                    Some(passwords(&root).await)
                } else {
                    None
                },
                auth_revision: status.ok().map(|status| status.auth_revision),
                ids: (header.cluster_id, header.member_id),
                members: list.members,
                alarms: alarms.collect(),
            }
        })
    }

    /// Asserts that `self`, a dump of Gatehouse, holds the same data as the dump `etcd`.
    #[track_caller]
    pub(super) fn assert_same_as(&self, etcd: &ServerDataDump) {
        let missing: Vec<_> = etcd.lines.difference(&self.lines).take(5).collect();
        let extra: Vec<_> = self.lines.difference(&etcd.lines).take(5).collect();
        assert!(
            missing.is_empty() && extra.is_empty(),
            "only in etcd: {missing:#?}\nonly in Gatehouse: {extra:#?}"
        );
        if self.passwords.is_some() {
            assert_eq!(self.passwords, etcd.passwords);
        }
        if let Some(revision) = etcd.auth_revision {
            assert!(self.auth_revision >= Some(revision + (1 << 32)));
        }
    }
}

async fn keys_and_leases(root: &GrpcTestClient) -> BTreeSet<String> {
    let range = |key: &'static str, range_end: &'static str, revision| pb::RangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        revision,
        ..Default::default()
    };
    let all = root.range(range("\0", "\0", 0)).await.unwrap();
    let header = all.header.unwrap();
    let mut lines = BTreeSet::from([format!("revision {}", header.revision)]);
    for kv in all.kvs {
        lines.insert(format!(
            "key {} at {}",
            kv.key.escape_ascii(),
            kv.mod_revision
        ));
        lines.insert(format!("{kv:?}"));
    }
    for revision in (1..header.revision).rev() {
        let past = root.range(range("r", "s", revision)).await;
        lines.insert(format!(
            "at {revision}: {:?}",
            past.as_ref().ok().map(|past| &past.kvs)
        ));
        if let Some((_, error)) = grpc_error(past) {
            lines.insert(error);
            break;
        }
    }
    for pb::LeaseStatus { id } in root
        .lease_leases(pb::LeaseLeasesRequest {})
        .await
        .unwrap()
        .leases
    {
        let mut lease = root
            .lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true })
            .await
            .unwrap();
        lease.keys.sort();
        lines.insert(format!(
            "lease {id} for {} with {:?}",
            lease.granted_ttl, lease.keys
        ));
    }
    lines
}

/// Returns a token, or `None` if the password is wrong. Repeats a login that times out on a busy machine.
async fn log_in(client: &GrpcTestClient, name: &str, password: &str) -> Option<String> {
    let start = Instant::now();
    loop {
        match client.login(name, password).await {
            Ok(token) => return Some(token),
            Err(error) if error.message().contains("authentication failed") => return None,
            Err(error) => assert!(
                error.message().contains("timed out") && start.elapsed() < WAIT_TIMEOUT,
                "login of {name}: {error}"
            ),
        }
    }
}

async fn user_names(root: &GrpcTestClient) -> Vec<String> {
    root.user_list(pb::AuthUserListRequest {})
        .await
        .unwrap()
        .users
}

async fn passwords(root: &GrpcTestClient) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for name in user_names(root).await {
        for password in PASSWORDS {
            if log_in(root, &name, password).await.is_some() {
                lines.insert(format!("user {name} has password {password}"));
                break;
            }
        }
    }
    lines
}

async fn users_and_roles(root: &GrpcTestClient) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for name in user_names(root).await {
        let user = root
            .user_get(pb::AuthUserGetRequest { name: name.clone() })
            .await
            .unwrap();
        lines.insert(format!("user {name} has roles {:?}", user.roles));
    }
    for role in root
        .role_list(pb::AuthRoleListRequest {})
        .await
        .unwrap()
        .roles
    {
        lines.insert(format!("role {role}"));
        // The permissions of `root` have no effect, and only etcd 3.4 reports the stored ones.
        if role == "root" {
            continue;
        }
        // etcd can list the same key range twice for a role, so the dump has separate lines for read and write access.
        for grant in root
            .role_get(pb::AuthRoleGetRequest { role: role.clone() })
            .await
            .unwrap()
            .perm
        {
            for (access, number) in [("read", 0), ("write", 1)] {
                if [number, 2].contains(&grant.perm_type) {
                    lines.insert(format!(
                        "role {role} may {access} {:?} to {:?}",
                        grant.key, grant.range_end
                    ));
                }
            }
        }
    }
    lines
}
