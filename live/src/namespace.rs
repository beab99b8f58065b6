//! Prefixes the keys, users and roles of a test plan, and moves its lease IDs, so that they cannot collide with other
//! data in the cluster.

use gatehouse::platform::random_u64;
use gatehouse_judge::record::{Compare, Grant, Op, Reply, ReturnedKeyValue, WatchRequest};
use gatehouse_judge::text::Text;
use gatehouse_plans::fuzz::LIVE_LEASE_IDS;
use gatehouse_plans::plan::Plan;

/// Name of the root user and the root role. Both are shared by the whole cluster and are never prefixed.
pub(crate) const ROOT: &str = "root";

/// The prefixes that separate one test plan's keys, users and roles from other data in the cluster.
#[derive(Clone, Debug)]
pub(crate) struct PlanNamespace {
    /// Prefix of every key. Ends with `/`.
    key_prefix: String,
    /// Prefix of every user and role name.
    name_prefix: String,
    /// Random offset that is added to the test plan's lease IDs, so that they do not collide with other leases in the
    /// cluster. It is a multiple of 16.
    lease_base: i64,
    /// Whether a key range without an upper bound is sent to the cluster without one. If false, the range is cut off
    /// after the last key that has the test plan's prefix.
    has_open_ranges: bool,
    /// Whether the role `root` belongs to the plan. A cluster may have it beforehand, because `etcdctl auth enable` adds it.
    has_root_role: bool,
}

/// Prefix that starts every key, user name and role name that `gatehouse-live` creates, apart from `root`.
pub(crate) const RUN_PREFIX: &str = "gatehouse-live/";

impl PlanNamespace {
    /// Returns the namespace that covers the data of every plan that `gatehouse-live` has ever run.
    pub(crate) fn all_runs() -> PlanNamespace {
        PlanNamespace {
            key_prefix: RUN_PREFIX.to_owned(),
            name_prefix: RUN_PREFIX.to_owned(),
            lease_base: random_lease_base(),
            has_open_ranges: false,
            has_root_role: false,
        }
    }

    /// Returns the namespace of one plan, with `name` as its prefix.
    pub(crate) fn new(name: &str) -> PlanNamespace {
        PlanNamespace {
            key_prefix: format!("{name}/"),
            name_prefix: format!("{name}:"),
            lease_base: random_lease_base(),
            has_open_ranges: false,
            has_root_role: false,
        }
    }

    /// Lets open-ended ranges reach beyond the namespace. This is safe only in a cluster that holds no other keys.
    pub(crate) fn with_open_ranges(self) -> PlanNamespace {
        PlanNamespace {
            has_open_ranges: true,
            ..self
        }
    }

    /// Includes the role `root` if `plan` adds it.
    pub(crate) fn with_roles_of(self, plan: &Plan) -> PlanNamespace {
        let clients = plan.clients.iter().flat_map(|client| &client.steps);
        let mut steps = plan.setup.iter().chain(clients);
        PlanNamespace {
            has_root_role: steps
                .any(|step| matches!(&step.op, Op::RoleAdd { role } if role == ROOT)),
            ..self
        }
    }

    /// Converts a lease ID in the plan to the lease ID that is sent to the cluster. The ID 0 stands for no lease, and
    /// stays 0.
    pub(crate) fn lease(&self, lease: i64) -> i64 {
        match lease {
            0 => 0,
            lease => self.lease_base | (lease & LIVE_LEASE_IDS.end()),
        }
    }

    /// Returns the start and the exclusive end of the namespace's key range.
    pub(crate) fn range(&self) -> (String, String) {
        (self.key_prefix.clone(), self.end())
    }

    pub(crate) fn has_key(&self, key: &[u8]) -> bool {
        key.starts_with(self.key_prefix.as_bytes())
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        name.starts_with(&self.name_prefix)
    }

    fn end(&self) -> String {
        let stem = self.key_prefix.trim_end_matches('/');
        format!("{stem}0")
    }

    fn key(&self, key: &Text) -> Text {
        match key.as_str() {
            // Keep an empty key empty, so that the request still fails.
            "" => Text::default(),
            key => self.prefixed(key),
        }
    }

    fn prefixed(&self, key: &str) -> Text {
        format!("{}{key}", self.key_prefix).into()
    }

    fn range_end(&self, end: &Text) -> Text {
        match end.as_str() {
            "" => Text::default(),
            "\0" if self.has_open_ranges => end.clone(),
            "\0" => self.end().into(),
            end => self.prefixed(end),
        }
    }

    fn name(&self, name: &Text) -> Text {
        match name.as_str() {
            "" | ROOT => name.clone(),
            name => format!("{}{name}", self.name_prefix).into(),
        }
    }

    /// Returns a copy of `op` with the namespace's prefixes added.
    pub(crate) fn add_prefixes(&self, op: &Op) -> Op {
        let mut op = op.clone();
        self.rename(&mut op);
        op
    }

    fn rename(&self, op: &mut Op) {
        match op {
            Op::Login { user, .. }
            | Op::UserAdd { user, .. }
            | Op::UserDelete { user }
            | Op::UserGet { user }
            | Op::ChangePassword { user, .. } => *user = self.name(user),
            Op::GrantRole { user, role } | Op::RevokeRole { user, role } => {
                (*user, *role) = (self.name(user), self.name(role));
            }
            Op::RoleAdd { role } | Op::RoleDelete { role } | Op::RoleGet { role } => {
                *role = self.name(role);
            }
            Op::GrantPermission { role, grant } => {
                *role = self.name(role);
                (grant.key, grant.range_end) =
                    (self.key(&grant.key), self.range_end(&grant.range_end));
            }
            Op::RevokePermission {
                role,
                key,
                range_end,
            } => {
                *role = self.name(role);
                (*key, *range_end) = (self.key(key), self.range_end(range_end));
            }
            Op::Put { key, lease, .. } => (*key, *lease) = (self.key(key), self.lease(*lease)),
            Op::Get { key, range_end, .. }
            | Op::Delete { key, range_end, .. }
            | Op::Watch(WatchRequest { key, range_end, .. }) => {
                (*key, *range_end) = (self.key(key), self.range_end(range_end));
            }
            Op::LeaseGrant { lease, .. }
            | Op::LeaseRevoke { lease }
            | Op::LeaseKeepAlive { lease }
            | Op::LeaseTimeToLive { lease, .. } => *lease = self.lease(*lease),
            Op::Lock { name, lease }
            | Op::Unlock { name, lease }
            | Op::Campaign { name, lease, .. }
            | Op::Proclaim { name, lease, .. }
            | Op::Resign { name, lease, .. } => {
                (*name, *lease) = (self.prefixed(name), self.lease(*lease))
            }
            Op::Leader { name } | Op::Observe { name, .. } => *name = self.prefixed(name),
            Op::Txn {
                compare,
                success,
                failure,
            } => {
                for Compare { key, .. } in compare {
                    *key = self.key(key);
                }
                for op in success.iter_mut().chain(failure) {
                    self.rename(op);
                }
            }
            // No other operation that `gatehouse_plans::fuzz::adapt_to_cluster` keeps has a key, a name or a lease.
            _ => {}
        }
    }

    /// Strips the namespace's prefixes from the reply to `op`, and drops users and roles outside the namespace.
    pub(crate) fn strip_prefixes(&self, op: &Op, mut reply: Reply) -> Reply {
        for ReturnedKeyValue { key, .. } in &mut reply.kvs {
            *key = self.strip_key_prefix(key);
        }
        for change in reply
            .watched
            .iter_mut()
            .flat_map(|watched| &mut watched.changes)
        {
            change.key = self.strip_key_prefix(&change.key);
        }
        for Grant { key, range_end, .. } in &mut reply.permissions {
            *key = self.strip_key_prefix(key);
            *range_end = match range_end.as_str() == self.end() {
                true => "\0".into(),
                false => self.strip_key_prefix(range_end),
            };
        }
        let responses = std::mem::take(&mut reply.responses).into_iter();
        reply.responses = responses
            .map(|reply| self.strip_prefixes(op, reply))
            .collect();
        reply.names = match op {
            Op::UserList {} | Op::RoleList {} | Op::UserGet { .. } => {
                let ours = reply.names.iter().filter_map(|name| match name.as_str() {
                    ROOT if matches!(op, Op::RoleList {}) && !self.has_root_role => None,
                    ROOT => Some(name.clone()),
                    name => name.strip_prefix(&self.name_prefix).map(Into::into),
                });
                // Stripping the prefix changes the position of `root` in the order, so sort again.
                let mut ours: Vec<Text> = ours.collect();
                ours.sort();
                ours
            }
            Op::LeaseTimeToLive { .. } => reply
                .names
                .iter()
                .map(|key| self.strip_key_prefix(key))
                .collect(),
            _ => Vec::new(),
        };
        reply
    }

    /// Converts a key in the cluster to the key that the test plan uses, by removing the plan's key prefix.
    ///
    /// The key of a lock or an election needs a second conversion. It ends with the cluster's lease ID in hexadecimal,
    /// and that ID is replaced with the plan's lease ID.
    fn strip_key_prefix(&self, key: &Text) -> Text {
        let key = key.strip_prefix(&self.key_prefix).unwrap_or(key);
        key.replace(&format!("/{:x}", self.lease_base >> 4), "/")
            .into()
    }
}

/// Returns a random offset for a test plan's lease IDs. The offset is a positive multiple of 16. It has 58 random bits,
/// so a collision with another client's lease ID is very unlikely.
fn random_lease_base() -> i64 {
    ((random_u64() >> 6 << 4) | (1 << 62)).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::record::place_key;

    #[test]
    fn namespace_confines_a_plan_to_its_own_keys_and_roles() {
        let names = PlanNamespace::new("live/x/1");
        let everything = |key: &str| Op::Delete {
            key: key.into(),
            range_end: "\0".into(),
            prev_kv: true,
        };
        for key in ["\0", "a"] {
            let Op::Delete { key, range_end, .. } = names.add_prefixes(&everything(key)) else {
                panic!("prefixing keeps the kind of operation");
            };
            assert!(names.has_key(key.as_bytes()) && range_end == "live/x/10");
            assert!(!names.has_key(range_end.as_bytes()) && *key < *range_end);
        }
        let listed = Reply {
            names: ["live/x/1:writer", "live/x/11:alice", "other", "root"]
                .map(Into::into)
                .to_vec(),
            ..Reply::default()
        };
        let list = |names: &PlanNamespace, op| names.strip_prefixes(&op, listed.clone()).names;
        assert_eq!(list(&names, Op::RoleList {}), [Text::from("writer")]);
        let both = ["root", "writer"].map(Text::from);
        assert_eq!(list(&names, Op::UserList {}), both);
        let names = PlanNamespace {
            has_root_role: true,
            ..names
        };
        assert_eq!(list(&names, Op::RoleList {}), both);
    }

    #[test]
    fn open_ended_watch_is_limited_to_the_namespace_by_default() {
        let watch = Op::Watch(WatchRequest {
            key: "a".into(),
            range_end: "\0".into(),
            start_revision: 0,
            for_ms: 1,
            options: Default::default(),
        });
        let names = PlanNamespace::new("live/x/1");
        for (names, expected) in [
            (names.clone(), "live/x/10"),
            (names.with_open_ranges(), "\0"),
        ] {
            let Op::Watch(WatchRequest { key, range_end, .. }) = names.add_prefixes(&watch) else {
                panic!("prefixing keeps the kind of operation");
            };
            assert_eq!((&*key, &*range_end), ("live/x/1/a", expected));
        }
    }

    #[test]
    fn lease_id_in_a_lock_key_is_translated_between_plan_and_cluster() {
        let names = PlanNamespace::new("live/x/1");
        let Op::Lock { name, lease } = names.add_prefixes(&Op::Lock {
            name: "a".into(),
            lease: 11,
        }) else {
            panic!("prefixing keeps the kind of operation");
        };
        assert_ne!(lease, PlanNamespace::new("live/x/2").lease(11));
        let reply = Reply {
            names: vec![place_key(&name, lease).into()],
            ..Reply::default()
        };
        let reply = names.strip_prefixes(
            &Op::LeaseTimeToLive {
                lease: 11,
                keys: true,
            },
            reply,
        );
        assert_eq!(reply.names, ["a/b"]);
    }

    #[test]
    fn namespace_prefixes_are_stripped_from_replies() {
        let names = PlanNamespace::new("live/x/1");
        let grant = Grant {
            kind: gatehouse_judge::record::GrantKind::Read,
            key: "b".into(),
            range_end: "\0".into(),
        };
        let request = Op::GrantPermission {
            role: "reader".into(),
            grant: grant.clone(),
        };
        let Op::GrantPermission { role, grant: sent } = names.add_prefixes(&request) else {
            panic!("prefixing keeps the kind of operation");
        };
        assert_eq!((&*role, &*sent.key), ("live/x/1:reader", "live/x/1/b"));
        let reply = Reply {
            permissions: vec![sent],
            ..Reply::default()
        };
        let reply = names.strip_prefixes(
            &Op::RoleGet {
                role: "reader".into(),
            },
            reply,
        );
        assert_eq!(reply.permissions, [grant]);
    }
}
