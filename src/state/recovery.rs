//! The change to the replicated state with which one member becomes a cluster of its own (`--force-new-cluster`).

use super::State;
use super::outcome::StoreWrite;
use super::record::{MemberRecord, MemberRole, StateMeta};
use crate::planted::{Bug, planted};

impl State {
    /// Returns the metadata and the writes that turn this state into that of a new cluster, whose only member is the
    /// voter `survivor`. `configured` supplies the survivor's name, by which its next start recognises the store. It
    /// also supplies the peer URLs if the survivor had been removed.
    ///
    /// Every token becomes invalid, because the former cluster may have revoked any of them in entries that the
    /// survivor lacks. The former cluster may also have signed JWTs for later auth revisions than the survivor's, so
    /// the auth revision rises by `revision_step`, which must exceed the number of such auth changes.
    pub(crate) fn force_new_cluster(
        &self,
        survivor: u64,
        configured: MemberRecord,
        revision_step: u64,
    ) -> (StateMeta, Vec<StoreWrite>) {
        let removed = MemberRecord {
            role: MemberRole::Removed,
            ..MemberRecord::default()
        };
        let others = self.members().filter(|(id, _)| *id != survivor);
        let mut writes: Vec<StoreWrite> = others
            .map(|(id, _)| StoreWrite::Member(id, removed.clone()))
            .collect();
        let own = MemberRecord {
            name: configured.name.clone(),
            role: MemberRole::Voter,
            ..self.member(survivor).cloned().unwrap_or(configured)
        };
        writes.push(StoreWrite::Member(survivor, own));
        let before = self.meta();
        if planted(Bug::RecoveryKeepsTokensA) {
            return (before, writes);
        }
        let tokens = self.auth.tokens().into_keys();
        writes.extend(tokens.map(|key| StoreWrite::Token(key, None)));
        let step = match planted(Bug::RecoveryKeepsTokensB) {
            true => 1,
            false => revision_step,
        };
        let auth_revision = before.auth_revision.saturating_add(step);
        let meta = StateMeta {
            auth_revision,
            epoch_floor: auth_revision,
            generation: before.generation + 1,
            ..before
        };
        (meta, writes)
    }
}
