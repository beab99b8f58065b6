//! Compares the digest and the auth hash with their second implementation (P9).

use crate::support::reference_hashes;
use gatehouse::state::{AppliedEntry, Caller, State, StateMeta};
use gatehouse_judge::property::Property;
use gatehouse_judge::subjects::Subjects;
use gatehouse_judge::verdict::Verdict;
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct DigestCheck {
    /// Metadata after the last entry of each member, unless the member has restarted since.
    previous: BTreeMap<u64, StateMeta>,
    /// Highest index whose entry has been checked. The checker compares the digests of the other members with it.
    checked_index: u64,
    /// Highest auth generation whose auth hash has been checked.
    checked_generation: u64,
}

impl DigestCheck {
    pub(super) fn forget(&mut self, member: u64) {
        self.previous.remove(&member);
    }

    pub(super) fn check(
        &mut self,
        member: u64,
        entry: &AppliedEntry,
        meta: &StateMeta,
    ) -> Option<Verdict> {
        let before = self.previous.insert(member, *meta);
        let is_new = |before: &StateMeta| {
            before.applied_index + 1 == entry.index && entry.index > self.checked_index
        };
        let before = before.filter(is_new)?;
        self.checked_index = entry.index;
        // `ARCHITECTURE.md`: the generation "increases with the auth revision and when auth is switched on".
        let changes = meta.auth_revision.wrapping_sub(before.auth_revision)
            + u64::from(meta.auth_enabled && !before.auth_enabled);
        if meta.generation != before.generation.wrapping_add(changes) {
            return Some(wrong("auth generation", entry.index));
        }
        (meta.digest != reference_hashes::digest(before.digest, entry, meta))
            .then(|| wrong("digest", entry.index))
    }

    pub(super) fn check_auth_hash(&mut self, state: &State) -> Option<Verdict> {
        let meta = state.meta();
        if meta.generation <= self.checked_generation {
            return None;
        }
        self.checked_generation = meta.generation;
        let (records, roles) = (state.image(), state.role_list(&Caller::INTERNAL));
        let has_one_row_each = roles.is_ok_and(|roles| records.roles.keys().eq(&roles));
        (has_one_row_each && state.auth_hash() != reference_hashes::auth_hash(&records))
            .then(|| wrong("auth hash", meta.applied_index))
    }
}

fn wrong(what: &str, index: u64) -> Verdict {
    let sentence =
        format!("the {what} at index {index} is not the one that the store's format defines");
    Verdict::violation(Property::P9, sentence).about(Subjects::at(&[], Some(index)))
}
