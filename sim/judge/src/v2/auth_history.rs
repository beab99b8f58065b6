//! Earlier states of the v2 users and roles, on which a stale member may still decide.
//!
//! Each etcd member decides on its own copy, which includes at least the changes that the member has answered itself. A
//! change also rewrites a whole user or role as it was read just before, so it can undo a concurrent change.

use super::auth::V2Auth;
use super::call::CompletedChanges;
use crate::text::Text;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// All earlier states of the v2 users and roles.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct AuthHistory {
    snapshots: Vec<AuthSnapshot>,
    /// Grants that may or may not exist, because their user or role was changed concurrently.
    uncertain: BTreeSet<GrantEntry>,
}

/// A single grant: a user and one of its roles, or a role and one of its key patterns.
type GrantEntry = (GrantHolder, Text, Text);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum GrantHolder {
    User,
    Role,
}

/// The auth state before one change.
#[derive(Clone, Debug)]
struct AuthSnapshot {
    /// Number of the call that made the change.
    change: u64,
    auth: Arc<V2Auth>,
}

/// Comparing call numbers is enough, because the same changes in the same order produce the same states.
impl PartialEq for AuthSnapshot {
    fn eq(&self, other: &AuthSnapshot) -> bool {
        self.change == other.change
    }
}

impl Hash for AuthSnapshot {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.change.hash(state);
    }
}

impl AuthHistory {
    /// Records that a call changed the auth state from `before` to `after`.
    pub(super) fn add(&mut self, before: &V2Auth, after: &V2Auth, context: &CompletedChanges) {
        let own = differences(before, after);
        let touched: BTreeSet<_> = own.iter().map(|(kind, name, _)| (*kind, name)).collect();
        let mut uncertain = BTreeSet::new();
        let mut next = before;
        for snapshot in self.snapshots.iter().rev() {
            // A change that had not completed when this call was sent is concurrent, and may be overwritten.
            if !context.anywhere.contains(&snapshot.change) {
                let lost = differences(&snapshot.auth, next).into_iter();
                uncertain.extend(lost.filter(|(kind, name, _)| touched.contains(&(*kind, name))));
            }
            next = &snapshot.auth;
        }
        self.uncertain.retain(|grant| !own.contains(grant));
        self.uncertain.extend(uncertain);
        self.snapshots.push(AuthSnapshot {
            change: context.call,
            auth: Arc::new(before.clone()),
        });
    }

    /// Returns the earlier states that the call's member may still hold, oldest first.
    pub(super) fn stale_states(&self, context: &CompletedChanges) -> impl Iterator<Item = &V2Auth> {
        let mut moments = self.snapshots.iter();
        let known = moments.rposition(|snapshot| context.on_member.contains(&snapshot.change));
        let from = known.map_or(0, |known| known + 1);
        self.snapshots[from..]
            .iter()
            .map(|snapshot| &*snapshot.auth)
    }

    /// Returns the auth state with all uncertain grants added (if `has_all` is true) or removed. Returns `None` if no
    /// grant is uncertain.
    pub(super) fn with_uncertain_grants(&self, now: &V2Auth, has_all: bool) -> Option<V2Auth> {
        let mut auth = (!self.uncertain.is_empty()).then(|| now.clone())?;
        for (kind, name, item) in &self.uncertain {
            let lists = match kind {
                GrantHolder::User => [auth.users.get_mut(name).map(|user| &mut user.roles), None],
                GrantHolder::Role => match auth.roles.get_mut(name) {
                    Some(role) => [Some(&mut role.read), Some(&mut role.write)],
                    None => [None, None],
                },
            };
            for list in lists.into_iter().flatten() {
                match has_all {
                    true => list.insert(item.clone()),
                    false => list.remove(item),
                };
            }
        }
        Some(auth)
    }
}

/// Returns the grants that exist in exactly one of the two states.
fn differences(one: &V2Auth, other: &V2Auth) -> BTreeSet<GrantEntry> {
    let items = |auth: &V2Auth| -> BTreeSet<GrantEntry> {
        let users = auth.users.iter().flat_map(|(name, user)| {
            let roles = user.roles.iter();
            roles.map(|role| (GrantHolder::User, name.clone(), role.clone()))
        });
        let roles = auth.roles.iter().flat_map(|(name, role)| {
            let patterns = role.read.union(&role.write);
            patterns.map(|pattern| (GrantHolder::Role, name.clone(), pattern.clone()))
        });
        users.chain(roles).collect()
    };
    items(one)
        .symmetric_difference(&items(other))
        .cloned()
        .collect()
}
