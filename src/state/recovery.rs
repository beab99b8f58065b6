//! The state of a recovered cluster: the change for `--force-new-cluster`, which makes one member the only member of a
//! new cluster, and what a restored cluster has yet to do.

use super::effects::ApplyEffects;
use super::history::ClusterHistory;
use super::name::ROOT;
use super::outcome::StoreWrite;
use super::record::{MemberRecord, MemberRole, StateMeta};
use super::{State, UncommittedTail, Version};
use crate::planted::{Bug, planted};

impl State {
    pub(crate) fn history(&self) -> ClusterHistory {
        self.history
    }

    /// Returns the auth revision in the backup from which the cluster was restored. A restore dates every user at that
    /// revision. If `root` has been created since, the result is one that no other cluster has had.
    pub(crate) fn backup_auth_revision(&self) -> Option<u64> {
        let created = self.auth.created_revision(&ROOT.into());
        created.filter(|_| self.history.origin != 0)
    }

    /// Whether the next command is the first since a restore, and so changes the auth revision.
    pub(crate) fn is_newly_restored(&self) -> bool {
        self.is_newly_restored
    }

    /// Whether the cluster was restored, and has not applied `Op::SkipRevisions` yet.
    pub(crate) fn skips_revisions(&self) -> bool {
        self.skips_revisions
    }

    /// If a recovery has skipped `revision`, returns the revision at which the cluster continued.
    pub(crate) fn end_of_skip(&self, revision: i64) -> Option<i64> {
        self.kv.skips.end_of(revision)
    }

    /// Returns the revision that is `count` revisions before the current one, not counting skipped ones.
    pub(crate) fn revision_before(&self, count: i64) -> i64 {
        self.kv.skips.count_back(self.kv.revision, count)
    }

    /// Returns the revision to compact at for a client that asks for `revision`, which a recovery may have skipped.
    pub(crate) fn compaction_target(&self, revision: i64) -> i64 {
        self.kv.skips.close_gap(revision)
    }

    /// Applies `Op::SkipRevisions`.
    pub(super) fn skip_revisions(&mut self, floor: i64, effects: &mut ApplyEffects) {
        if std::mem::take(&mut self.skips_revisions) {
            self.kv.skip_revisions(floor);
            if self.version >= Version::V0_10 {
                let rows = self.v2.skip_indexes(floor).into_iter();
                effects.writes.extend(rows.map(StoreWrite::V2));
            }
        }
    }

    /// Computes the new metadata and the store writes for `--force-new-cluster`. They make these changes:
    ///
    /// - All members except `survivor` are removed, and `survivor` becomes a voter.
    /// - The survivor gets the name in `configured`, which comes from its command-line flags. At its next start, it
    ///   uses that name to verify that the store is its own. It gets the peer URLs in `configured` only if it had been
    ///   removed from the cluster.
    /// - All auth tokens become invalid, because the survivor may have missed log entries that revoked them. Simple
    ///   tokens are deleted. JWTs are invalidated by adding `revision_step` to the auth revision.
    /// - The key-value revision and the v2 index skip to `revision_floor` or above. The writes of `tail` follow the skip.
    ///
    /// `revision_step` must exceed the number of auth changes that the survivor has missed. Otherwise a JWT that the
    /// former cluster issued after those changes could stay valid.
    pub(crate) fn force_new_cluster(
        &self,
        survivor: u64,
        configured: MemberRecord,
        tail: UncommittedTail,
        revision_step: u64,
        revision_floor: i64,
    ) -> (StateMeta, Vec<StoreWrite>) {
        let removed = MemberRecord {
            role: MemberRole::Removed,
            ..MemberRecord::default()
        };
        let others = self.members().filter(|(id, _)| *id != survivor);
        let (before, mut writes) = tail.skip(self.meta(), revision_floor);
        writes.extend(others.map(|(id, _)| StoreWrite::Member(id, removed.clone())));
        // Members of the oldest version can still join, and cannot store v2 rows.
        if self.version >= Version::V0_2 {
            let rows = self.v2.clone().skip_indexes(revision_floor);
            writes.extend(rows.into_iter().map(StoreWrite::V2));
        }
        let own = MemberRecord {
            name: configured.name.clone(),
            role: MemberRole::Voter,
            ..self.member(survivor).cloned().unwrap_or(configured)
        };
        writes.push(StoreWrite::Member(survivor, own));
        if planted(Bug::RecoveryKeepsTokensA) {
            return (before, writes);
        }
        let tokens = self.auth.tokens().into_keys();
        writes.extend(tokens.map(|key| StoreWrite::Token(key, None)));
        let auth_revision = before.auth_revision.saturating_add(revision_step);
        let meta = StateMeta {
            auth_revision,
            epoch_floor: auth_revision,
            generation: before.generation + 1,
            ..before
        };
        (meta, writes)
    }
}
