//! Earlier states of the v2 users and roles, on which a stale member may still decide.
//!
//! Each etcd member decides on its own copy, which includes at least the changes that the member has answered itself. A
//! change also rewrites a whole user or role as it was read just before, so it can undo a concurrent change.

use super::auth::Auth;
use super::call::Seen;
use crate::text::Text;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// All earlier states of the v2 users and roles.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct Past {
    moments: Vec<Moment>,
    /// Grants that may or may not exist, because their user or role was changed concurrently.
    doubts: BTreeSet<Doubt>,
}

/// A single grant: a user and one of its roles, or a role and one of its key patterns.
type Doubt = (Kind, Text, Text);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Kind {
    User,
    Role,
}

/// The auth state before one change.
#[derive(Clone, Debug)]
struct Moment {
    /// Number of the call that made the change.
    change: u64,
    auth: Arc<Auth>,
}

/// Comparing call numbers is enough, because the same changes in the same order produce the same states.
impl PartialEq for Moment {
    fn eq(&self, other: &Moment) -> bool {
        self.change == other.change
    }
}

impl Hash for Moment {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.change.hash(state);
    }
}

impl Past {
    /// Records that a call changed the auth state from `before` to `after`.
    pub(super) fn add(&mut self, before: &Auth, after: &Auth, seen: &Seen) {
        let own = differences(before, after);
        let touched: BTreeSet<_> = own.iter().map(|(kind, name, _)| (*kind, name)).collect();
        let mut doubts = BTreeSet::new();
        let mut next = before;
        for moment in self.moments.iter().rev() {
            // A change that had not completed when this call was sent is concurrent, and may be overwritten.
            if !seen.anywhere.contains(&moment.change) {
                let lost = differences(&moment.auth, next).into_iter();
                doubts.extend(lost.filter(|(kind, name, _)| touched.contains(&(*kind, name))));
            }
            next = &moment.auth;
        }
        self.doubts.retain(|doubt| !own.contains(doubt));
        self.doubts.extend(doubts);
        self.moments.push(Moment {
            change: seen.call,
            auth: Arc::new(before.clone()),
        });
    }

    /// Returns the earlier states that the call's member may still hold, oldest first.
    pub(super) fn believed(&self, seen: &Seen) -> impl Iterator<Item = &Auth> {
        let mut moments = self.moments.iter();
        let known = moments.rposition(|moment| seen.here.contains(&moment.change));
        let from = known.map_or(0, |known| known + 1);
        self.moments[from..].iter().map(|moment| &*moment.auth)
    }

    /// Returns the auth state with all uncertain grants added (if `has_all` is true) or removed. Returns `None` if no
    /// grant is uncertain.
    pub(super) fn doubted(&self, now: &Auth, has_all: bool) -> Option<Auth> {
        let mut auth = (!self.doubts.is_empty()).then(|| now.clone())?;
        for (kind, name, item) in &self.doubts {
            let lists = match kind {
                Kind::User => [auth.users.get_mut(name).map(|user| &mut user.roles), None],
                Kind::Role => match auth.roles.get_mut(name) {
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
fn differences(one: &Auth, other: &Auth) -> BTreeSet<Doubt> {
    let items = |auth: &Auth| -> BTreeSet<Doubt> {
        let users = auth.users.iter().flat_map(|(name, user)| {
            let roles = user.roles.iter();
            roles.map(|role| (Kind::User, name.clone(), role.clone()))
        });
        let roles = auth.roles.iter().flat_map(|(name, role)| {
            let patterns = role.read.union(&role.write);
            patterns.map(|pattern| (Kind::Role, name.clone(), pattern.clone()))
        });
        users.chain(roles).collect()
    };
    items(one)
        .symmetric_difference(&items(other))
        .cloned()
        .collect()
}
