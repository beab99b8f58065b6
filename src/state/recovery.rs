//! Computes the change to the replicated state for `--force-new-cluster`, which makes one member the only member of a
//! new cluster.

use super::State;
use super::outcome::StoreWrite;
use super::record::{MemberRecord, MemberRole, StateMeta};
use crate::planted::{Bug, planted};

impl State {
    /// Computes the new metadata and the store writes for `--force-new-cluster`. They make three changes:
    ///
    /// - All members except `survivor` are removed, and `survivor` becomes a voter.
    /// - The survivor gets the name in `configured`, which comes from its command-line flags. At its next start, it
    ///   uses that name to verify that the store is its own. It gets the peer URLs in `configured` only if it had been
    ///   removed from the cluster.
    /// - All auth tokens become invalid, because the survivor may have missed log entries that revoked them. Simple
    ///   tokens are deleted. JWTs are invalidated by adding `revision_step` to the auth revision.
    ///
    /// `revision_step` must exceed the number of auth changes that the survivor has missed. Otherwise a JWT that the
    /// former cluster issued after those changes could stay valid.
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
