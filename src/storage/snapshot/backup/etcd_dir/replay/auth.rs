//! etcd's users and roles during the replay of its write-ahead log. The auth revision must advance exactly as in etcd,
//! because etcd rejects a write if its caller was authenticated at an earlier auth revision.

use super::super::super::error::BackupError;
use super::super::super::etcd::{EtcdBuckets, EtcdRelease, InMemoryBoltBucket, decode_row};
use super::super::messages::{Caller, EtcdMutation};
use super::range::KeyInterval;
use crate::pb::authpb::{self, permission::Type as Access};
use crate::pb::etcdserverpb as pb;
use base64::Engine as _;
use bytes::Bytes;
use prost::Message;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;

const ROOT: &str = "root";

/// The users and roles of an etcd member.
pub(super) struct AuthTables {
    enabled: bool,
    revision: u64,
    users: BTreeMap<Bytes, authpb::User>,
    roles: BTreeMap<Bytes, authpb::Role>,
    /// Whether the cluster runs etcd 3.4. That release writes passwords to its log in plaintext, and hashes them only
    /// when it applies the log entry.
    logs_plain_passwords: bool,
    bcrypt_cost: u32,
}

impl AuthTables {
    pub(super) fn load(buckets: &EtcdBuckets, bcrypt_cost: u32) -> Result<AuthTables, BackupError> {
        Ok(AuthTables {
            enabled: buckets.auth_enabled(),
            revision: buckets.auth.positive_number("authRevision")?,
            users: decode_rows(&buckets.users)?,
            roles: decode_rows(&buckets.roles)?,
            logs_plain_passwords: buckets.release == Some(EtcdRelease(3, 4)),
            bcrypt_cost,
        })
    }

    pub(super) fn save(self, buckets: &mut EtcdBuckets) {
        buckets.auth.set("authEnabled", &[u8::from(self.enabled)]);
        buckets
            .auth
            .set("authRevision", &self.revision.to_be_bytes());
        buckets.users.0 = encode_rows(self.users);
        buckets.roles.0 = encode_rows(self.roles);
    }

    /// Returns whether `caller` may change users and roles. That is the case if auth is disabled or the caller has the
    /// role `root`. As in etcd, this check accepts a caller with an outdated auth revision.
    pub(super) fn is_admin(&self, caller: &Caller) -> bool {
        !self.enabled || self.users.get(&caller.user).is_some_and(has_root_role)
    }

    /// Whether `caller` has `access` to all keys of `range`.
    pub(super) fn permits(&self, caller: &Caller, access: Access, range: &KeyInterval) -> bool {
        if !self.enabled {
            return true;
        }
        let user = self.users.get(&caller.user);
        let Some(user) = user.filter(|_| caller.auth_revision >= self.revision) else {
            return false;
        };
        let roles = user
            .roles
            .iter()
            .filter_map(|role| self.roles.get(role.as_bytes()));
        let grants = roles.flat_map(|role| &role.key_permission).filter(|grant| {
            [access as i32, Access::Readwrite as i32].contains(&grant.perm_type)
                && !grant.key.is_empty()
        });
        has_root_role(user)
            || range
                .is_covered_by(grants.map(|grant| KeyInterval::new(&grant.key, &grant.range_end)))
    }

    /// Applies a change to the users, the roles or the auth setting. The permissions of `caller` must already have been
    /// checked. Does nothing if etcd would reject the change as invalid.
    pub(super) fn apply(&mut self, caller: &Caller, change: EtcdMutation) {
        let changed = match change {
            // Enabling does not advance the auth revision.
            EtcdMutation::AuthEnable(_) => {
                self.enabled |= self.users.get(ROOT.as_bytes()).is_some_and(has_root_role);
                None
            }
            EtcdMutation::AuthDisable(_) => std::mem::take(&mut self.enabled).then_some(()),
            EtcdMutation::UserAdd(add) => self.add_user(caller, add),
            EtcdMutation::UserDelete(delete) if self.enabled && delete.name == ROOT => None,
            EtcdMutation::UserDelete(delete) => self.users.remove(delete.name.as_bytes()).map(drop),
            EtcdMutation::UserChangePassword(change) => self.change_password(caller, &change),
            EtcdMutation::UserGrantRole(grant) => self.grant_role(grant),
            EtcdMutation::UserRevokeRole(revoke)
                if self.enabled && revoke.name == ROOT && revoke.role == ROOT =>
            {
                None
            }
            EtcdMutation::UserRevokeRole(revoke) => {
                let user = self.users.get_mut(revoke.name.as_bytes());
                user.and_then(|user| remove_where(&mut user.roles, |role| *role == revoke.role))
            }
            EtcdMutation::RoleAdd(add) => self.add_role(add.name.into()),
            EtcdMutation::RoleDelete(delete) => self.delete_role(&delete.role),
            EtcdMutation::RoleGrantPermission(grant) => self.grant_permission(grant),
            EtcdMutation::RoleRevokePermission(revoke) => {
                let is_revoked = |old: &authpb::Permission| {
                    old.key == revoke.key && old.range_end == revoke.range_end
                };
                let role = self.roles.get_mut(revoke.role.as_bytes());
                role.and_then(|role| remove_where(&mut role.key_permission, is_revoked))
            }
            _ => None,
        };
        self.revision += u64::from(changed.is_some());
    }

    // Each of the next functions returns `Some` if it has made a change.

    fn add_user(&mut self, caller: &Caller, add: pb::AuthUserAddRequest) -> Option<()> {
        let name = Bytes::from(add.name);
        if name.is_empty() || self.users.contains_key(&name) {
            return None;
        }
        let options = Some(add.options.unwrap_or_default());
        let mut user = authpb::User {
            name: name.clone(),
            options,
            ..authpb::User::default()
        };
        user.password = self.password_hash(caller, &user, &add.password, &add.hashed_password)?;
        self.users.insert(name, user);
        Some(())
    }

    fn change_password(
        &mut self,
        caller: &Caller,
        change: &pb::AuthUserChangePasswordRequest,
    ) -> Option<()> {
        let user = self.users.get(change.name.as_bytes())?;
        let hash = self.password_hash(caller, user, &change.password, &change.hashed_password)?;
        self.users.get_mut(change.name.as_bytes())?.password = hash;
        Some(())
    }

    fn grant_role(&mut self, grant: pb::AuthUserGrantRoleRequest) -> Option<()> {
        let exists = grant.role == ROOT || self.roles.contains_key(grant.role.as_bytes());
        let user = self
            .users
            .get_mut(grant.user.as_bytes())
            .filter(|_| exists)?;
        let position = user.roles.binary_search(&grant.role).err()?;
        user.roles.insert(position, grant.role);
        Some(())
    }

    fn add_role(&mut self, name: Bytes) -> Option<()> {
        if name.is_empty() || self.roles.contains_key(&name) {
            return None;
        }
        self.roles.insert(
            name.clone(),
            authpb::Role {
                name,
                key_permission: Vec::new(),
            },
        );
        Some(())
    }

    fn delete_role(&mut self, name: &str) -> Option<()> {
        if self.enabled && name == ROOT {
            return None;
        }
        self.roles.remove(name.as_bytes())?;
        for user in self.users.values_mut() {
            user.roles.retain(|role| role != name);
        }
        Some(())
    }

    fn grant_permission(&mut self, grant: pb::AuthRoleGrantPermissionRequest) -> Option<()> {
        let new = grant.perm?;
        let granted = &mut self.roles.get_mut(grant.name.as_bytes())?.key_permission;
        // etcd looks only at the first permission with this key, so a role can list a range twice.
        match granted.iter_mut().find(|old| old.key == new.key) {
            Some(old) if old.range_end == new.range_end => *old = new,
            Some(_) | None => {
                granted.insert(granted.partition_point(|old| old.key <= new.key), new)
            }
        }
        Some(())
    }

    /// Returns the password hash to store for `user` when a request adds the user or changes the password. `plain` is
    /// the request's plaintext password, and `hashed` is its base64-encoded hash. Returns `None` if `hashed` is needed
    /// but is not valid base64.
    fn password_hash(
        &self,
        caller: &Caller,
        user: &authpb::User,
        plain: &str,
        hashed: &str,
    ) -> Option<Bytes> {
        if user.options.is_some_and(|options| options.no_password) {
            return Some(Bytes::new());
        }
        // A request with only a hash can come from a newer member of a cluster that is being upgraded.
        let uses_plain = match self.logs_plain_passwords {
            true => !plain.is_empty() || hashed.is_empty(),
            false => !plain.is_empty() && hashed.is_empty(),
        };
        if !uses_plain {
            return base64::engine::general_purpose::STANDARD
                .decode(hashed)
                .ok()
                .map(Bytes::from);
        }
        // All members that are restored from one directory must get the same hash, so the salt cannot be random. The
        // request id makes it unique: it consists of a member's id, a time and a counter.
        let digest = Sha256::new()
            .chain_update(caller.request_id.to_be_bytes())
            .chain_update(&user.name)
            .finalize();
        let salt = *digest
            .first_chunk()
            .expect("a SHA-256 hash is longer than a salt");
        let hash = bcrypt::hash_with_salt(plain, self.bcrypt_cost, salt)
            .expect("the flags allow only valid costs");
        Some(hash.format_for_version(bcrypt::Version::TwoA).into())
    }
}

fn has_root_role(user: &authpb::User) -> bool {
    user.roles.iter().any(|role| role == ROOT)
}

/// Removes the matching items, and returns `Some` if there were any.
fn remove_where<T>(items: &mut Vec<T>, matches: impl Fn(&T) -> bool) -> Option<()> {
    let before = items.len();
    items.retain(|item| !matches(item));
    (items.len() < before).then_some(())
}

fn decode_rows<M: Message + Default>(
    bucket: &InMemoryBoltBucket,
) -> Result<BTreeMap<Bytes, M>, BackupError> {
    let rows = bucket.0.iter();
    rows.map(|(name, row)| Ok((name.clone(), decode_row(row)?)))
        .collect()
}

fn encode_rows(rows: BTreeMap<Bytes, impl Message>) -> BTreeMap<Bytes, Bytes> {
    rows.into_iter()
        .map(|(name, row)| (name, row.encode_to_vec().into()))
        .collect()
}
