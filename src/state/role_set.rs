//! The roles that a user holds, with totals that would otherwise cost a pass over all of them at each change.

use super::name::RoleName;
use imbl::OrdSet;
use std::ops::Deref;
use xxhash_rust::xxh3::xxh3_64;

/// A sorted set of role names. Cloning it is cheap, because clones share their data.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct RoleSet {
    names: OrdSet<RoleName>,
    name_bytes: usize,
    checksum: u64,
}

impl RoleSet {
    /// Adds `role`, and returns whether it is new.
    pub fn insert(&mut self, role: RoleName) -> bool {
        let (bytes, hash) = (role.as_str().len(), hash(&role));
        let is_new = self.names.insert(role).is_none();
        if is_new {
            self.name_bytes += bytes;
            self.checksum = self.checksum.wrapping_add(hash);
        }
        is_new
    }

    /// Removes `role`, and returns whether the set had it.
    pub fn remove(&mut self, role: &RoleName) -> bool {
        let was_held = self.names.remove(role).is_some();
        if was_held {
            self.name_bytes -= role.as_str().len();
            self.checksum = self.checksum.wrapping_sub(hash(role));
        }
        was_held
    }

    /// Returns the total length of the names.
    pub(super) fn name_bytes(&self) -> usize {
        self.name_bytes
    }

    /// Returns the wrapping sum of the names' XXH3 hashes. It is an input of the digest.
    pub(super) fn checksum(&self) -> u64 {
        self.checksum
    }
}

fn hash(role: &RoleName) -> u64 {
    xxh3_64(role.as_str().as_bytes())
}

impl Deref for RoleSet {
    type Target = OrdSet<RoleName>;

    fn deref(&self) -> &OrdSet<RoleName> {
        &self.names
    }
}

impl FromIterator<RoleName> for RoleSet {
    fn from_iter<I: IntoIterator<Item = RoleName>>(roles: I) -> RoleSet {
        let mut set = RoleSet::default();
        for role in roles {
            set.insert(role);
        }
        set
    }
}

impl std::fmt::Debug for RoleSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.names.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_depend_only_on_the_names_that_are_left() {
        let mut set = RoleSet::from_iter(["a", "bb", "ccc", "a"].map(RoleName::from));
        assert!(set.remove(&"bb".into()) && !set.remove(&"bb".into()));
        assert_eq!(set.name_bytes(), 4);
        assert_eq!(set, RoleSet::from_iter(["ccc", "a"].map(RoleName::from)));
    }
}
