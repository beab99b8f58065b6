//! Reads everything that a server holds, as lines that can be compared between etcd and Gatehouse.

use super::workload::PASSWORDS;
use crate::client::{GrpcTestClient, block_on, grpc_error};
use gatehouse::pb::etcdserverpb as pb;
use std::collections::BTreeSet;

/// Dump of a server's keys, leases, users and roles, as lines of text that can be compared between etcd and Gatehouse.
/// The server must have auth enabled.
pub(super) struct ServerDataDump {
    pub(super) lines: BTreeSet<String>,
    /// The auth revision, which etcd 3.4 does not report.
    auth_revision: Option<u64>,
}

impl ServerDataDump {
    pub(super) fn read(address: &str) -> ServerDataDump {
        block_on(async {
            let anonymous = GrpcTestClient::anonymous(address);
            assert!(anonymous.get("any").await.is_err(), "authentication is on");
            let root = anonymous.logged_in("root", PASSWORDS[0]).await;
            let mut lines = keys_and_leases(&root).await;
            lines.extend(users_and_roles(&root).await);
            let status = root.auth_status(pb::AuthStatusRequest {}).await;
            ServerDataDump {
                lines,
                auth_revision: status.ok().map(|status| status.auth_revision),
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
        if let Some(revision) = etcd.auth_revision {
            assert_eq!(self.auth_revision, Some(revision + (1 << 32)));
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
    let mut lines = BTreeSet::from([format!(
        "{} {} at {}",
        header.cluster_id, header.member_id, header.revision
    )]);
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

async fn users_and_roles(root: &GrpcTestClient) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for name in root
        .user_list(pb::AuthUserListRequest {})
        .await
        .unwrap()
        .users
    {
        let user = root
            .user_get(pb::AuthUserGetRequest { name: name.clone() })
            .await
            .unwrap();
        lines.insert(format!("user {name} has roles {:?}", user.roles));
        for password in PASSWORDS {
            if root.login(&name, password).await.is_ok() {
                lines.insert(format!("user {name} has password {password}"));
            }
        }
    }
    for role in root
        .role_list(pb::AuthRoleListRequest {})
        .await
        .unwrap()
        .roles
    {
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
        lines.insert(format!("role {role}"));
    }
    lines
}
