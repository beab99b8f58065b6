//! Model of users, roles, the auth revision and whether auth is enabled, with the preconditions and effects of each
//! auth change.

use super::fingerprint::FingerprintHasher;
use super::refusal::Refusal;
use super::span::{KeyRange, first_uncovered, may_be_granted};
use crate::record::{Grant, GrantKind, Op, PasswordForm};
use crate::text::Text;
use imbl::OrdMap;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The name `root`. It is the name of the role that has all permissions. It is also the name of the user that must have
/// this role while auth is enabled.
const ROOT: &str = "root";

/// Password of a user who was created with the option `no_password`. No login can present this id.
const CREATED_WITHOUT_PASSWORD: &str = "@no-password:";

/// Password of a user after a change to neither a password nor a hash. No login can present this id.
const REMOVED_PASSWORD: &str = "@hash:";

/// A user in the reference model. It stores the user's password, the user's roles, and the auth revision at which the
/// password was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UserAccount {
    /// The user's password as the history records it. The model only compares it for equality.
    pub password: Text,
    roles: BTreeSet<Text>,
    /// Auth revision just after the user's current password was set. The password was set either when the user was
    /// created or by the last password change.
    pub password_revision: u64,
}

/// The part of the reference model that holds the users, the roles, the auth revision and whether auth is enabled.
/// Tokens are stored elsewhere. Clones share their data, so cloning is cheap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AuthAccounts {
    enabled: bool,
    revision: u64,
    generation: u64,
    epoch_floor: u64,
    users: OrdMap<Text, Arc<UserAccount>>,
    roles: OrdMap<Text, Arc<Vec<Grant>>>,
    /// XOR of the hashes of all users and roles.
    entries_hash: u128,
}

impl Default for AuthAccounts {
    fn default() -> Self {
        AuthAccounts {
            enabled: false,
            revision: 1,
            generation: 0,
            epoch_floor: 0,
            users: OrdMap::new(),
            roles: OrdMap::new(),
            entries_hash: 0,
        }
    }
}

impl AuthAccounts {
    /// Returns a state in which only the user `name` exists and holds `roles`, and each role has its `grants`.
    pub(crate) fn of_user<'r>(
        name: &str,
        roles: impl Iterator<Item = &'r str>,
        grants: impl Iterator<Item = (&'r str, Grant)>,
    ) -> AuthAccounts {
        let mut accounts = AuthAccounts::default();
        let user = UserAccount {
            password: Text::default(),
            roles: roles.map(Into::into).collect(),
            password_revision: 0,
        };
        accounts.users.insert(name.into(), Arc::new(user));
        for (role, grant) in grants {
            Arc::make_mut(accounts.roles.entry(role.into()).or_default()).push(grant);
        }
        accounts
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Returns etcd's auth revision. It starts at 1 and increases with each auth change except AuthEnable.
    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns a counter that increases with every auth change. Unlike the auth revision, it also increases on
    /// AuthEnable.
    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// Returns the auth revision below which all tokens are invalid: a valid token was issued at this auth revision or
    /// a later one. AuthDisable and `--force-new-cluster` raise this value, because they invalidate the tokens of all
    /// users.
    pub(crate) fn epoch_floor(&self) -> u64 {
        self.epoch_floor
    }

    /// Sets the auth revision to `revision`, and invalidates every token that was issued at a lower auth revision.
    /// `--force-new-cluster` has this effect.
    pub(super) fn start_epoch_at(&mut self, revision: u64) {
        self.generation += 1;
        (self.revision, self.epoch_floor) = (revision, revision);
    }

    /// Returns a hash of the auth state. Collisions are negligible.
    ///
    /// The hash leaves out one detail: the auth revision at which each user's tokens were last invalidated. Two states
    /// that differ only in this detail get the same hash. Code that compares hashes must therefore track the validity
    /// of tokens separately.
    pub(crate) fn fingerprint(&self) -> u128 {
        let mut hasher = FingerprintHasher::of("accounts");
        hasher.number(u64::from(self.enabled));
        hasher.number(self.revision);
        hasher.number(self.generation);
        self.entries_hash ^ hasher.finish()
    }

    pub(crate) fn user(&self, name: &str) -> Option<&UserAccount> {
        self.users.get(name).map(Arc::as_ref)
    }

    /// Whether user `name` exists and has the password `password`.
    pub(crate) fn is_password(&self, name: &str, password: &str) -> bool {
        self.user(name)
            .is_some_and(|user| password_matches(&user.password, password))
    }

    /// Returns the error for a login of the user `name` with `password`, or `None` if the login is correct.
    pub(crate) fn login_error(&self, name: &str, password: &str) -> Option<Refusal> {
        if !self.enabled {
            Some(Refusal::NotEnabled)
        } else if self.is_created_without_password(name) {
            Some(Refusal::NoPasswordUser)
        } else {
            (!self.is_password(name, password)).then_some(Refusal::AuthFailed)
        }
    }

    fn is_created_without_password(&self, name: &str) -> bool {
        self.is_password(name, CREATED_WITHOUT_PASSWORD)
    }

    /// Returns the user's current credential epoch, or `None` if the user does not exist.
    ///
    /// A new epoch begins when the user is created, when the user's password changes, and when auth is disabled. The
    /// epoch is identified by the auth revision just after that change. Tokens from an earlier epoch are invalid.
    pub(crate) fn epoch(&self, name: &str) -> Option<u64> {
        self.user(name)
            .map(|user| user.password_revision.max(self.epoch_floor))
    }

    pub(crate) fn role_exists(&self, name: &str) -> bool {
        self.roles.contains_key(name)
    }

    /// Whether the user holds the role `root`.
    pub(crate) fn is_admin(&self, name: &str) -> bool {
        self.holds(name, ROOT)
    }

    pub(crate) fn holds(&self, name: &str, role: &str) -> bool {
        self.user(name)
            .is_some_and(|user| user.roles.contains(role))
    }

    /// Whether the user `name` has permission for every key in the key range `span`. The method checks write permission
    /// if `to_write` is true, and read permission otherwise.
    pub(crate) fn allows(&self, name: &str, to_write: bool, span: &KeyRange) -> bool {
        let Some(user) = self.user(name) else {
            return false;
        };
        let grants = user
            .roles
            .iter()
            .filter_map(|role| self.roles.get(role.as_str()));
        self.is_admin(name)
            || first_uncovered(grants.flat_map(|held| held.iter()), to_write, span).is_none()
    }

    /// Returns the first key in `span` that no permission of the user covers.
    pub(crate) fn first_uncovered(
        &self,
        name: &str,
        to_write: bool,
        span: &KeyRange,
    ) -> Option<String> {
        let key = first_uncovered(self.grants_of(name).into_iter(), to_write, span)?;
        Some(String::from_utf8_lossy(&key).into_owned())
    }

    /// Returns every permission that the user holds through a role.
    pub(crate) fn grants_of(&self, name: &str) -> Vec<&Grant> {
        let roles = self.user(name).into_iter().flat_map(|user| &user.roles);
        roles
            .filter_map(|role| self.roles.get(role))
            .flat_map(|grants| grants.iter())
            .collect()
    }

    pub(crate) fn holders_of(&self, role: &str) -> Vec<Text> {
        let holds = |user: &&Text| self.holds(user, role);
        self.users.keys().filter(holds).cloned().collect()
    }

    /// Whether the cluster can be administered: auth is disabled, or user `root` exists and holds the role `root`.
    pub(crate) fn is_administrable(&self) -> bool {
        !self.enabled || self.is_admin(ROOT)
    }

    /// Returns the user's roles, sorted by name.
    pub(crate) fn roles_of(&self, name: &str) -> Vec<Text> {
        self.user(name)
            .map(|user| user.roles.iter().cloned().collect())
            .unwrap_or_default()
    }

    /// Returns all user names, sorted.
    pub(crate) fn user_names(&self) -> Vec<Text> {
        self.users.keys().cloned().collect()
    }

    /// Returns all role names, sorted.
    pub(crate) fn role_names(&self) -> Vec<Text> {
        self.roles.keys().cloned().collect()
    }

    /// Returns the role's permissions. The role `root` always reports access to all keys, as in etcd 3.6.
    pub(crate) fn permissions_of(&self, role: &str) -> Vec<Grant> {
        if role == ROOT {
            let range_end = Text::from("\0");
            let kind = GrantKind::Readwrite;
            return vec![Grant {
                kind,
                key: Text::default(),
                range_end,
            }];
        }
        self.grants(role)
    }

    /// Checks the preconditions of a call to etcd's Auth API, for example that the named user exists. The caller's
    /// permission must already have been checked.
    pub(crate) fn check(&self, op: &Op) -> Result<(), Refusal> {
        let protected = |name: &str| self.enabled && name == ROOT;
        refuse_if(sets_too_long_password(op), Refusal::PasswordTooLong)?;
        match op {
            Op::AuthEnable {} => self.check_enable(),
            Op::UserAdd { user, .. } => {
                refuse_if(user.is_empty(), Refusal::UserEmpty)?;
                refuse_if(self.users.contains_key(user.as_str()), Refusal::UserExists)
            }
            Op::UserDelete { user } => {
                refuse_if(protected(user), Refusal::InvalidManagement)?;
                self.check_user(user)
            }
            Op::UserGet { user } => self.check_user(user),
            Op::ChangePassword { user, password } => {
                self.check_user(user)?;
                let is_malformed = PasswordForm::of(password) == PasswordForm::MalformedHash;
                let is_ignored = self.is_created_without_password(user);
                refuse_if(is_malformed && !is_ignored, Refusal::NoPasswordUser)
            }
            Op::GrantRole { user, role } => {
                self.check_user(user)?;
                if role == ROOT {
                    return Ok(()); // The root role can be granted even if it does not exist.
                }
                self.check_role(role)
            }
            Op::RevokeRole { user, role } => {
                refuse_if(protected(user) && role == ROOT, Refusal::InvalidManagement)?;
                self.check_user(user)?;
                refuse_if(!self.holds(user, role), Refusal::RoleNotGranted)
            }
            Op::RoleAdd { role } => {
                refuse_if(role.is_empty(), Refusal::RoleEmpty)?;
                refuse_if(self.roles.contains_key(role.as_str()), Refusal::RoleExists)
            }
            Op::RoleDelete { role } => {
                refuse_if(protected(role), Refusal::InvalidManagement)?;
                self.check_role(role)
            }
            Op::RoleGet { role } => self.check_role(role),
            Op::GrantPermission { role, grant } => {
                let is_range = may_be_granted(&grant.key, &grant.range_end);
                refuse_if(!is_range, Refusal::InvalidManagement)?;
                self.check_role(role)
            }
            Op::RevokePermission {
                role,
                key,
                range_end,
            } => {
                self.check_role(role)?;
                let named = |grant: &Grant| grant.key == *key && grant.range_end == *range_end;
                let held = self.roles.get(role.as_str());
                let held = held.is_some_and(|grants| grants.iter().any(named));
                refuse_if(!held, Refusal::PermissionNotGranted)
            }
            _ => Ok(()),
        }
    }

    fn check_enable(&self) -> Result<(), Refusal> {
        // AuthEnable has no effect while auth is enabled, so it has no preconditions then.
        if self.enabled {
            return Ok(());
        }
        refuse_if(!self.users.contains_key(ROOT), Refusal::NoRootUser)?;
        refuse_if(!self.is_admin(ROOT), Refusal::NoRootRole)
    }

    fn check_user(&self, name: &str) -> Result<(), Refusal> {
        refuse_if(!self.users.contains_key(name), Refusal::UserNotFound)
    }

    fn check_role(&self, name: &str) -> Result<(), Refusal> {
        refuse_if(!self.roles.contains_key(name), Refusal::RoleNotFound)
    }

    /// Applies an auth change that [`AuthAccounts::check`] has accepted.
    pub(crate) fn perform(&mut self, op: &Op) {
        match op {
            Op::AuthEnable {} if self.enabled => {}
            Op::AuthEnable {} => {
                self.enabled = true;
                self.generation += 1; // AuthEnable does not change the auth revision.
            }
            Op::AuthDisable {} if !self.enabled => {}
            Op::AuthDisable {} => {
                self.enabled = false;
                self.epoch_floor = self.advance();
            }
            // Granting a held role is accepted and changes nothing.
            Op::GrantRole { user, role } if self.holds(user, role) => {}
            Op::UserAdd { user, password } => {
                let added = UserAccount {
                    password: match PasswordForm::of(password) {
                        PasswordForm::NoPassword(_) => CREATED_WITHOUT_PASSWORD.into(),
                        _ => password.clone(),
                    },
                    roles: BTreeSet::new(),
                    password_revision: self.advance(),
                };
                self.set_user(user, Some(added));
            }
            Op::UserDelete { user } => {
                self.advance();
                self.set_user(user, None);
            }
            Op::ChangePassword { user, password } => {
                let password_revision = self.advance();
                let password = match PasswordForm::of(password) {
                    _ if self.is_created_without_password(user) => CREATED_WITHOUT_PASSWORD,
                    PasswordForm::Empty | PasswordForm::BinaryHash => REMOVED_PASSWORD,
                    PasswordForm::Hash(id) => id,
                    _ => password.as_str(),
                };
                self.change_user(user, |user| {
                    user.password = password.into();
                    user.password_revision = password_revision;
                });
            }
            Op::GrantRole { user, role } => {
                self.advance();
                self.change_user(user, |user| {
                    user.roles.insert(role.clone());
                });
            }
            Op::RevokeRole { user, role } => {
                self.advance();
                self.change_user(user, |user| {
                    user.roles.remove(role);
                });
            }
            _ => self.perform_on_role(op),
        }
    }

    fn perform_on_role(&mut self, op: &Op) {
        match op {
            Op::RoleAdd { role } => {
                self.advance();
                self.set_role(role, Some(Vec::new()));
            }
            Op::RoleDelete { role } => {
                self.advance();
                self.set_role(role, None);
                for user in self.user_names() {
                    if self.holds(&user, role) {
                        self.change_user(&user, |user| {
                            user.roles.remove(role);
                        });
                    }
                }
            }
            Op::GrantPermission { role, grant } => {
                self.advance();
                let mut grants = self.grants(role);
                grants.retain(|held| !(held.key == grant.key && held.range_end == grant.range_end));
                grants.push(grant.clone());
                self.set_role(role, Some(grants));
            }
            Op::RevokePermission {
                role,
                key,
                range_end,
            } => {
                self.advance();
                let mut grants = self.grants(role);
                grants.retain(|held| !(held.key == *key && held.range_end == *range_end));
                self.set_role(role, Some(grants));
            }
            _ => {}
        }
    }

    /// Grants a permission as etcd does: only the role's first permission with the same first key can be replaced.
    /// `grant-again` in `docs/differences.md` shows the effect.
    pub(super) fn grant_as_etcd(&mut self, role: &str, grant: &Grant) {
        self.advance();
        let mut grants = self.grants(role);
        let first = grants.iter_mut().find(|held| held.key == grant.key);
        match first.filter(|held| held.range_end == grant.range_end) {
            Some(held) => held.kind = grant.kind,
            None => grants.push(grant.clone()),
        }
        self.set_role(role, Some(grants));
    }

    /// Returns the permissions that have been granted to `role`, in the order of their grants.
    pub(crate) fn grants(&self, role: &str) -> Vec<Grant> {
        self.roles
            .get(role)
            .map(|grants| grants.to_vec())
            .unwrap_or_default()
    }

    fn change_user(&mut self, name: &str, change: impl FnOnce(&mut UserAccount)) {
        if let Some(mut user) = self.user(name).cloned() {
            change(&mut user);
            self.set_user(name, Some(user));
        }
    }

    /// Inserts or replaces the user `name`, or removes it if `user` is `None`.
    fn set_user(&mut self, name: &str, user: Option<UserAccount>) {
        if let Some(old) = self.users.get(name) {
            self.entries_hash ^= user_fingerprint(name, old);
        }
        match user {
            Some(user) => {
                self.entries_hash ^= user_fingerprint(name, &user);
                self.users.insert(name.into(), Arc::new(user));
            }
            None => {
                self.users.remove(name);
            }
        }
    }

    /// Inserts or replaces the role `name`, or removes it if `grants` is `None`.
    fn set_role(&mut self, name: &str, grants: Option<Vec<Grant>>) {
        if let Some(old) = self.roles.get(name) {
            self.entries_hash ^= role_fingerprint(name, old);
        }
        match grants {
            Some(grants) => {
                self.entries_hash ^= role_fingerprint(name, &grants);
                self.roles.insert(name.into(), Arc::new(grants));
            }
            None => {
                self.roles.remove(name);
            }
        }
    }

    /// Increments the auth revision after an auth change, and returns the new value. Also increments the counter that
    /// [`AuthAccounts::generation`] returns.
    fn advance(&mut self) -> u64 {
        self.generation += 1;
        self.revision += 1;
        self.revision
    }
}

/// Whether a login with the password `presented` matches the `stored` one. Only the first 72 bytes are compared.
pub(super) fn password_matches(stored: &str, presented: &str) -> bool {
    match PasswordForm::of(presented) {
        PasswordForm::TooLong(id) => PasswordForm::of(stored) == PasswordForm::Longest(id),
        _ => stored == presented,
    }
}

/// Whether `op` tries to give a user a password of more than 72 bytes.
pub(crate) fn sets_too_long_password(op: &Op) -> bool {
    matches!(op, Op::UserAdd { password, .. } | Op::ChangePassword { password, .. }
        if matches!(PasswordForm::of(password), PasswordForm::TooLong(_)))
}

fn refuse_if(condition: bool, refusal: Refusal) -> Result<(), Refusal> {
    if condition { Err(refusal) } else { Ok(()) }
}

fn user_fingerprint(name: &str, user: &UserAccount) -> u128 {
    let mut hasher = FingerprintHasher::of("user");
    hasher.text(name);
    hasher.text(&user.password);
    for role in &user.roles {
        hasher.text(role);
    }
    hasher.finish()
}

fn role_fingerprint(name: &str, grants: &[Grant]) -> u128 {
    let mut hasher = FingerprintHasher::of("role");
    hasher.text(name);
    // Sort the grants, because etcd's rules do not define their order.
    let mut sorted: Vec<&Grant> = grants.iter().collect();
    sorted.sort();
    for grant in sorted {
        hasher.number(grant.kind as u64);
        hasher.text(&grant.key);
        hasher.text(&grant.range_end);
    }
    hasher.finish()
}
