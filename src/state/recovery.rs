//! Computes the change to the replicated state for `--force-new-cluster`, which makes one member the only member of a
//! new cluster.

use super::State;
use super::outcome::StoreWrite;
use super::record::{MemberRecord, MemberRole, StateMeta};
use crate::planted::{Bug, planted};

impl State {
    /// Computes the change of state for `--force-new-cluster`. Returns the new metadata and the store writes. They
    /// remove all members except the one with the id `survivor`, and make that member a voter.
    ///
    /// `configured` holds the survivor's name and peer URLs from its command-line flags. The name is always stored,
    /// because at its next start the member uses the name to verify that the store is its own. The peer URLs are stored
    /// only if the survivor had been removed from the cluster.
    ///
    /// The change invalidates all tokens, because log entries that the survivor never received may have revoked any of
    /// them. Simple tokens are deleted. JWTs are invalidated by raising the auth revision by `revision_step`. That step
    /// must exceed the number of auth changes that the survivor has missed, because the former cluster may have issued
    /// JWTs after those changes.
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
