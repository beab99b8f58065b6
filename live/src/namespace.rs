//! Prefixes the keys, users and roles of a test plan, so that they cannot collide with other data in the cluster.

use gatehouse_judge::record::{Compare, Grant, Op, Pair, Reply};
use gatehouse_judge::text::Text;

/// Name of the root user and the root role. Both are shared by the whole cluster and are never prefixed.
pub(crate) const ROOT: &str = "root";

/// The prefixes that separate one test plan's keys, users and roles from other data in the cluster.
#[derive(Clone, Debug)]
pub(crate) struct PlanNamespace {
    /// Prefix of every key. Ends with `/`.
    key_prefix: String,
    /// Prefix of every user and role name.
    name_prefix: String,
}

/// Prefix that starts every key, user name and role name that `gatehouse-live` creates, apart from `root`.
pub(crate) const RUN_PREFIX: &str = "gatehouse-live/";

impl PlanNamespace {
    /// Returns the namespace that covers the data of every plan that `gatehouse-live` has ever run.
    pub(crate) fn all_runs() -> PlanNamespace {
        PlanNamespace {
            key_prefix: RUN_PREFIX.to_owned(),
            name_prefix: RUN_PREFIX.to_owned(),
        }
    }

    /// Returns the namespace of one plan, with `name` as its prefix.
    pub(crate) fn new(name: &str) -> PlanNamespace {
        PlanNamespace {
            key_prefix: format!("{name}/"),
            name_prefix: format!("{name}:"),
        }
    }

    /// Returns the start and the exclusive end of the namespace's key range.
    pub(crate) fn range(&self) -> (String, String) {
        (self.key_prefix.clone(), self.end())
    }

    /// Returns whether a key is in the namespace.
    pub(crate) fn has_key(&self, key: &[u8]) -> bool {
        key.starts_with(self.key_prefix.as_bytes())
    }

    /// Returns whether a user or role name is in the namespace.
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
            key => format!("{}{key}", self.key_prefix).into(),
        }
    }

    fn range_end(&self, end: &Text) -> Text {
        match end.as_str() {
            "" => Text::default(),
            "\0" => self.end().into(),
            end => format!("{}{end}", self.key_prefix).into(),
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
            Op::Put { key, .. } => *key = self.key(key),
            Op::Get { key, range_end, .. } | Op::Delete { key, range_end, .. } => {
                (*key, *range_end) = (self.key(key), self.range_end(range_end));
            }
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
            // No other operation is sent to a real cluster: see `gatehouse_clients::fuzz::for_real_members`.
            _ => {}
        }
    }

    /// Strips the namespace's prefixes from the reply to `op`, and drops users and roles outside the namespace.
    pub(crate) fn strip_prefixes(&self, op: &Op, mut reply: Reply) -> Reply {
        for Pair { key, .. } in &mut reply.kvs {
            *key = self.strip_key_prefix(key);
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
                    ROOT => Some(name.clone()),
                    name => name.strip_prefix(&self.name_prefix).map(Into::into),
                });
                // Stripping the prefix changes the position of `root` in the order, so sort again.
                let mut ours: Vec<Text> = ours.collect();
                ours.sort();
                ours
            }
            _ => Vec::new(),
        };
        reply
    }

    fn strip_key_prefix(&self, key: &Text) -> Text {
        key.strip_prefix(&self.key_prefix).unwrap_or(key).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let listed = names.strip_prefixes(&Op::RoleList {}, listed);
        assert_eq!(listed.names, ["root", "writer"].map(Text::from));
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
