//! Models how leases affect their attached keys, and determines which keys a call affects through a lease.

use super::keyspace::Keyspace;
use super::leases::ModelLease;
use crate::record::{LeaseExpiryDetails, Op, Reply};
use crate::text::Text;
use std::borrow::Cow;

impl Keyspace {
    /// Returns `op` in the form that permission checks need. If `op` affects keys through a lease, the result contains
    /// an explicit put or get for each of those keys.
    ///
    /// Three operations need write permission on all keys of a lease: attaching a key to the lease, renewing the lease,
    /// and revoking it. The reason is that each of them affects when keys of the lease are deleted.
    pub(crate) fn with_leased_keys<'o>(&self, op: &'o Op) -> Cow<'o, Op> {
        if !op.is_about_leases() {
            return Cow::Borrowed(op);
        }
        let leases = &self.leases;
        let touched = match op {
            Op::LeaseRevoke { lease } | Op::LeaseKeepAlive { lease } => {
                self.puts_of_attached_keys(*lease)
            }
            Op::LeaseTimeToLive { lease, keys: true } => {
                leases.keys(*lease).into_iter().map(get).collect()
            }
            Op::Leases {} => {
                let attached = leases.by_key.keys().cloned();
                attached.map(get).collect()
            }
            _ if matches!(op, Op::Put { .. }) => self.expand_put(op),
            Op::Leader { name } | Op::Observe { name, .. } => vec![get_range(
                format!("{name}/").into(),
                format!("{name}0").into(),
            )],
            Op::Txn {
                compare,
                success,
                failure,
            } => {
                let each =
                    |branch: &[Op]| branch.iter().flat_map(|op| self.expand_put(op)).collect();
                return Cow::Owned(Op::Txn {
                    compare: compare.clone(),
                    success: each(success),
                    failure: each(failure),
                });
            }
            // Granting a lease and reading its TTL need an authenticated caller, but no permission.
            _ => Vec::new(),
        };
        Cow::Owned(Op::Txn {
            compare: Vec::new(),
            success: touched,
            failure: Vec::new(),
        })
    }

    /// Returns the keys that are attached to leases, each with its lease.
    pub(crate) fn attached_keys(&self) -> impl Iterator<Item = (&Text, i64)> {
        self.leases.by_key.iter().map(|(key, lease)| (key, *lease))
    }

    fn expand_put(&self, op: &Op) -> Vec<Op> {
        match *op {
            Op::Put { lease, .. } if lease != 0 => {
                let attached = self.puts_of_attached_keys(lease);
                std::iter::once(op.clone()).chain(attached).collect()
            }
            _ => vec![self.with_leased_keys(op).into_owned()],
        }
    }

    /// Returns one Put operation for each key that is attached to `lease`. The operations are used only to check write
    /// permission on these keys.
    fn puts_of_attached_keys(&self, lease: i64) -> Vec<Op> {
        self.leases.keys(lease).into_iter().map(put).collect()
    }

    /// Executes a LeaseGrant, LeaseRevoke or LeaseKeepAlive call, and returns its response. `index` is the index of the
    /// call's log entry.
    pub(super) fn perform_on_lease(&mut self, index: u64, op: &Op) -> Reply {
        let ttl = match op {
            Op::LeaseGrant { lease, ttl } => {
                let ttl = (*ttl).max(1);
                let granted = ModelLease {
                    ttl,
                    renewed_index: index,
                };
                self.leases.live.insert(*lease, granted);
                Some(ttl)
            }
            Op::LeaseKeepAlive { lease } => {
                let renewed = self.leases.live.get_mut(lease).map(|lease| {
                    lease.renewed_index = index;
                    lease.ttl
                });
                Some(renewed.unwrap_or(0))
            }
            Op::LeaseRevoke { lease } => {
                self.remove_lease(*lease);
                None
            }
            _ => None,
        };
        Reply {
            revision: self.revision(),
            ttl,
            ..Reply::default()
        }
    }

    /// Applies a `lease-expire` log entry. It has no effect if the lease was renewed after the entry was proposed.
    pub(super) fn expire_lease(&mut self, note: &LeaseExpiryDetails) {
        let held = self.leases.live.get(&note.lease);
        if held.is_some_and(|lease| lease.renewed_index == note.renewed_index) {
            self.remove_lease(note.lease);
        }
    }

    /// Removes a lease and deletes its keys, all in one revision.
    fn remove_lease(&mut self, lease: i64) {
        let success = self.leases.keys(lease).into_iter().map(delete).collect();
        self.perform(&Op::Txn {
            compare: Vec::new(),
            success,
            failure: Vec::new(),
        });
        self.leases.live.remove(&lease);
    }

    /// Returns the response to a LeaseTimeToLive or Leases call.
    pub(super) fn look_up_lease(&self, op: &Op) -> Reply {
        let mut reply = Reply {
            revision: self.revision(),
            ..Reply::default()
        };
        match op {
            Op::LeaseTimeToLive { lease, keys } => {
                reply.ttl = Some(self.leases.live.get(lease).map_or(-1, |lease| lease.ttl));
                if *keys {
                    reply.names = self.leases.keys(*lease);
                }
            }
            Op::Leases {} => {
                let ids = self.leases.live.keys();
                reply.names = ids.map(|id| id.to_string().into()).collect();
            }
            _ => {}
        }
        reply
    }
}

fn put(key: Text) -> Op {
    Op::put(key, "")
}

fn get(key: Text) -> Op {
    get_range(key, Text::default())
}

fn get_range(key: Text, range_end: Text) -> Op {
    Op::get(key, range_end, 0)
}

fn delete(key: Text) -> Op {
    Op::delete(key, "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::leases::TTL_MAX;
    use crate::model::{Caller, ReferenceModel, Refusal};
    use crate::record::{Grant, GrantKind};

    const ALICE: Caller = Caller::Bearer { login: 100 };
    const BOB: Caller = Caller::Bearer { login: 101 };
    const ROOT: Caller = Caller::Bearer { login: 102 };

    /// Returns a reference model that has auth enabled. Alice may write the key range `[a, c)` and read the key `a`.
    /// Bob may write the key range `[b, d)`.
    fn model() -> ReferenceModel {
        let mut model = ReferenceModel::default();
        let mut index = 0;
        let mut perform = |model: &mut ReferenceModel, op: &Op| {
            index += 1;
            model.perform(index, op);
        };
        for user in ["alice", "bob", "root"] {
            let (user, password) = (Text::from(user), Text::from("p"));
            perform(
                &mut model,
                &Op::UserAdd {
                    user: user.clone(),
                    password,
                },
            );
            perform(&mut model, &Op::RoleAdd { role: user.clone() });
            perform(
                &mut model,
                &Op::GrantRole {
                    role: user.clone(),
                    user,
                },
            );
        }
        for (role, kind, key, range_end) in [
            ("alice", GrantKind::Write, "a", "c"),
            ("alice", GrantKind::Read, "a", ""),
            ("bob", GrantKind::Write, "b", "d"),
        ] {
            let (key, range_end) = (key.into(), range_end.into());
            let grant = Grant {
                kind,
                key,
                range_end,
            };
            perform(
                &mut model,
                &Op::GrantPermission {
                    role: role.into(),
                    grant,
                },
            );
        }
        perform(&mut model, &Op::AuthEnable {});
        for (login, user) in [(100, "alice"), (101, "bob"), (102, "root")] {
            assert!(model.issue(login, login, user, "p", 0));
        }
        model
    }

    fn grant(lease: i64) -> Op {
        Op::LeaseGrant { lease, ttl: 60 }
    }

    fn put_with(key: &str, lease: i64) -> Op {
        Op::leased_put(key, "1", lease)
    }

    fn in_txn(op: Op) -> Op {
        Op::Txn {
            compare: vec![],
            success: vec![],
            failure: vec![op],
        }
    }

    fn keys_of(lease: i64) -> Op {
        Op::LeaseTimeToLive { lease, keys: true }
    }

    #[test]
    fn lease_calls_need_permission_on_the_attached_keys() {
        let mut model = model();
        let denied = Err(Refusal::PermissionDenied);
        assert_eq!(
            model.decide(Caller::Anonymous, &grant(1)),
            Err(Refusal::UserEmpty)
        );
        model.apply(200, ALICE, &grant(1)).unwrap();
        assert_eq!(
            model.decide(BOB, &Op::LeaseRevoke { lease: 1 }),
            Ok(()),
            "no keys yet"
        );
        model.apply(201, ALICE, &put_with("a", 1)).unwrap();
        let (renew, revoke) = (
            Op::LeaseKeepAlive { lease: 1 },
            Op::LeaseRevoke { lease: 1 },
        );
        for op in [
            &put_with("b", 1),
            &in_txn(put_with("b", 1)),
            &in_txn(in_txn(put_with("b", 1))),
        ] {
            assert_eq!(model.decide(BOB, op), denied);
            assert_eq!(model.decide(ALICE, op), Ok(()));
        }
        for op in [&renew, &revoke, &keys_of(1), &Op::Leases {}] {
            assert_eq!(model.decide(BOB, op), denied);
            assert_eq!(model.decide(ALICE, op), Ok(()));
        }
        model.apply(202, ALICE, &put_with("b", 1)).unwrap();
        assert_eq!(
            model.decide(ALICE, &keys_of(1)),
            denied,
            "alice cannot read b"
        );
        assert_eq!(model.decide(ALICE, &Op::Leases {}), denied);
        assert_eq!(model.decide(ALICE, &revoke), Ok(()));
        let reply = model.read(ROOT, &keys_of(1)).unwrap();
        assert_eq!(
            (reply.ttl, reply.names),
            (Some(60), vec!["a".into(), "b".into()])
        );
        let without = Op::LeaseTimeToLive {
            lease: 1,
            keys: false,
        };
        assert_eq!(model.read(BOB, &without).unwrap().names, [""; 0]);
        assert_eq!(
            model.decide(BOB, &put_with("a", 9)),
            denied,
            "the permission is checked before the lease"
        );
        assert_eq!(
            model.decide(ALICE, &put_with("a", 9)),
            Err(Refusal::LeaseNotFound)
        );
    }

    #[test]
    fn key_is_attached_to_the_lease_of_its_last_put() {
        let mut keys = Keyspace::default();
        keys.perform_on_lease(1, &grant(7));
        keys.perform_on_lease(2, &grant(8));
        for op in [
            put_with("a", 7),
            put_with("b", 7),
            put_with("c", 7),
            put_with("d", 7),
        ] {
            keys.perform(&op);
        }
        keys.perform(&put_with("a", 8));
        keys.perform(&put_with("b", 0));
        keys.perform(&delete("c".into()));
        assert_eq!(keys.look_up_lease(&keys_of(7)).names, ["d"]);
        assert_eq!(
            keys.perform_on_lease(10, &Op::LeaseRevoke { lease: 7 })
                .revision,
            9
        );
        assert!(keys.pair("d").is_none() && keys.pair("a").is_some());
        assert_eq!(keys.check(&put_with("a", 7)), Err(Refusal::LeaseNotFound));
        assert_eq!(keys.look_up_lease(&keys_of(7)).ttl, Some(-1));
        assert_eq!(
            keys.perform_on_lease(11, &Op::LeaseKeepAlive { lease: 7 })
                .ttl,
            Some(0)
        );
        assert_eq!(keys.look_up_lease(&Op::Leases {}).names, ["8"]);
        let (known, long) = (
            grant(8),
            Op::LeaseGrant {
                lease: 8,
                ttl: TTL_MAX + 1,
            },
        );
        assert_eq!(keys.check(&known), Err(Refusal::LeaseExists));
        assert_eq!(keys.check(&long), Err(Refusal::LeaseTooLong));
    }

    #[test]
    fn lease_expiry_proposed_before_a_renewal_has_no_effect() {
        let mut keys = Keyspace::default();
        keys.perform_on_lease(1, &grant(7));
        keys.perform(&put_with("a", 7));
        keys.perform_on_lease(3, &Op::LeaseKeepAlive { lease: 7 });
        let expiry = |renewed_index| LeaseExpiryDetails {
            lease: 7,
            renewed_index,
        };
        keys.expire_lease(&expiry(1));
        assert!(keys.pair("a").is_some());
        let before = keys.fingerprint();
        keys.expire_lease(&expiry(3));
        assert!(keys.pair("a").is_none());
        assert_ne!(keys.fingerprint(), before);
    }
}
