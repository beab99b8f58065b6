//! Keeps the states that the members publish, for the checks that a history is not enough for. Also checks which
//! maintenance roles are marked as active (P10).

use gatehouse::state::{
    AppliedEntry, Caller, KvRecord, KvRevision, MaintenanceRole, PersistedStateRecords, State,
    StoreWrite,
};
use gatehouse_judge::property::Property;
use gatehouse_judge::subjects::Subjects;
use gatehouse_judge::verdict::Verdict;
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct PublishedStates {
    /// Whether earlier states and values are kept. Only plans with extra checks need them.
    pub(super) is_kept: bool,
    latest_by_member: BTreeMap<u64, State>,
    by_index: BTreeMap<u64, State>,
    /// Every version of every key that a member has applied. A state does not contain the values.
    versions: BTreeMap<KvRevision, KvRecord>,
    /// Highest auth revision whose records have been checked.
    checked_auth_revision: u64,
}

impl PublishedStates {
    /// Keeps `state`, and returns a violation if it is inconsistent.
    pub(super) fn publish(&mut self, member: u64, state: &State) -> Option<Verdict> {
        let meta = state.meta();
        self.latest_by_member.insert(member, state.clone());
        if self.is_kept {
            self.by_index.insert(meta.applied_index, state.clone());
        }
        if meta.auth_revision <= self.checked_auth_revision {
            return None;
        }
        self.checked_auth_revision = meta.auth_revision;
        let sentence = format!("at index {}, {}", meta.applied_index, inconsistency(state)?);
        let subjects = Subjects::at(&[], Some(meta.applied_index));
        Some(Verdict::violation(Property::P10, sentence).about(subjects))
    }

    pub(super) fn apply(&mut self, entry: &AppliedEntry) {
        for write in entry.writes.iter().filter(|_| self.is_kept) {
            if let StoreWrite::Kv(at, record) = write {
                self.versions.insert(*at, record.clone());
            }
        }
    }

    /// Returns the state that `member` published last.
    pub(crate) fn of_member(&self, member: u64) -> Option<&State> {
        self.latest_by_member.get(&member)
    }

    /// Returns the records and values at the applied index `index`, if a member has published that state.
    pub(crate) fn records_at(&self, index: u64) -> Option<PersistedStateRecords> {
        self.by_index
            .get(&index)
            .map(|state| self.records_of(state))
    }

    /// Returns the records of `state`, including the values of its keys.
    pub(crate) fn records_of(&self, state: &State) -> PersistedStateRecords {
        let mut records = state.image();
        for (at, record) in &mut records.history {
            record.value = self
                .versions
                .get(at)
                .map(|applied| applied.value.clone())
                .unwrap_or_default();
        }
        records
    }
}

/// Describes the first maintenance role that is marked as active but does not exist. No response shows such a mark at
/// once, but it decides the cluster version after a restore.
fn inconsistency(state: &State) -> Option<String> {
    let is_stale = |role: &MaintenanceRole| {
        state.meta().maintenance_roles.contains(*role)
            && state
                .role_get(&Caller::INTERNAL, &role.name().into())
                .is_err()
    };
    let name = MaintenanceRole::ALL.into_iter().find(is_stale)?.name();
    Some(format!(
        "the role {name} does not exist, but is marked as active"
    ))
}
