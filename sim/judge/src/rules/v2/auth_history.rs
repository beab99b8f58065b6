//! Earlier states of the v2 users and roles, which a lagging member may still use to authorise calls.
//!
//! Each etcd member authorises calls with its own copy of the users and roles. That copy includes at least the changes
//! that the member itself has acknowledged. In addition, a change reads a whole user or role and writes it back, so it
//! can undo a concurrent change.

use super::auth::V2AuthState;
use super::call::AuthChangesCompletedBeforeCall;
use crate::text::Text;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// Record of all earlier states of the v2 API's users and roles. A lagging member may still be using one of these
/// states.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct V2AuthHistory {
    snapshots: Vec<V2AuthStateBeforeChange>,
    /// Grants that may or may not exist. A concurrent change to the same user or role may have overwritten each of
    /// them.
    uncertain: BTreeSet<GrantEntry>,
}

/// One grant in the v2 API: either a role that is granted to a user, or a key pattern that is granted to a role. The
/// tuple holds the kind of the recipient (user or role), the recipient's name, and the granted role or pattern.
type GrantEntry = (GrantRecipientKind, Text, Text);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum GrantRecipientKind {
    User,
    Role,
}

/// The users and roles of the v2 API as they were just before one call changed them.
#[derive(Clone, Debug)]
struct V2AuthStateBeforeChange {
    /// Number of the call that made the change.
    change: u64,
    auth: Arc<V2AuthState>,
}

/// Compares only `change`, the number of the call that made the change, and ignores `auth`.
///
/// This is enough because these values are only compared as elements of complete lists of changes. Two lists with the
/// same call numbers describe the same changes in the same order. Their auth states are therefore equal too.
impl PartialEq for V2AuthStateBeforeChange {
    fn eq(&self, other: &V2AuthStateBeforeChange) -> bool {
        self.change == other.change
    }
}

impl Hash for V2AuthStateBeforeChange {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.change.hash(state);
    }
}

impl V2AuthHistory {
    /// Records that a call changed the auth state from `before` to `after`.
    pub(super) fn add(
        &mut self,
        before: &V2AuthState,
        after: &V2AuthState,
        context: &AuthChangesCompletedBeforeCall,
    ) {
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
        self.snapshots.push(V2AuthStateBeforeChange {
            change: context.call,
            auth: Arc::new(before.clone()),
        });
    }

    /// Returns the outdated auth states that a lagging member may still be using when it serves a call. The oldest
    /// state is first.
    ///
    /// `context` lists the changes that the member is known to have applied. States from before those changes are not
    /// returned.
    pub(super) fn stale_states(
        &self,
        context: &AuthChangesCompletedBeforeCall,
    ) -> impl Iterator<Item = &V2AuthState> {
        let mut moments = self.snapshots.iter();
        let known = moments.rposition(|snapshot| context.on_member.contains(&snapshot.change));
        let from = known.map_or(0, |known| known + 1);
        self.snapshots[from..]
            .iter()
            .map(|snapshot| &*snapshot.auth)
    }

    /// Returns a copy of the v2 auth state `now` with either all or none of the uncertain grants. A grant is uncertain
    /// if a concurrent change to the same user or role may have overwritten it.
    ///
    /// The copy has all of these grants if `has_all` is true. Returns `None` if no grant is uncertain.
    pub(super) fn with_uncertain_grants(
        &self,
        now: &V2AuthState,
        has_all: bool,
    ) -> Option<V2AuthState> {
        let mut auth = (!self.uncertain.is_empty()).then(|| now.clone())?;
        for (kind, name, item) in &self.uncertain {
            let lists = match kind {
                GrantRecipientKind::User => {
                    [auth.users.get_mut(name).map(|user| &mut user.roles), None]
                }
                GrantRecipientKind::Role => match auth.roles.get_mut(name) {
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

/// Returns the grants in which two auth states differ. Each returned grant exists in either `one` or `other`, but not
/// in both.
fn differences(one: &V2AuthState, other: &V2AuthState) -> BTreeSet<GrantEntry> {
    let items = |auth: &V2AuthState| -> BTreeSet<GrantEntry> {
        let users = auth.users.iter().flat_map(|(name, user)| {
            let roles = user.roles.iter();
            roles.map(|role| (GrantRecipientKind::User, name.clone(), role.clone()))
        });
        let roles = auth.roles.iter().flat_map(|(name, role)| {
            let patterns = role.read.union(&role.write);
            patterns.map(|pattern| (GrantRecipientKind::Role, name.clone(), pattern.clone()))
        });
        users.chain(roles).collect()
    };
    items(one)
        .symmetric_difference(&items(other))
        .cloned()
        .collect()
}
