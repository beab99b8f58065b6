//! Applies changes of the source to the destination, unless they would undo what another client has done there.
//!
//! The mirror reads the keys, decides about each change, and writes on condition that the keys are still the same.
//!
//! In these cases, the mirror cannot tell what a client of the destination has done:
//!
//! - A client moves before `0 revisions behind`, and deletes a key whose creation has not been copied yet. The mirror
//!   may still create the key. It sees only an uncompacted deletion that precedes its read, of an existing key without
//!   a lease that has ended since. An etcd 3.4 destination may hide even that.
//! - A key expires in the new cluster while the mirror is interrupted, and loses its lease in the old one. The mirror
//!   cannot tell the expiry from a client's deletion. It does not copy the key, and reports a conflict.
//! - A client deletes a key whose lease is still renewed in the old cluster. The mirror may restore the key after an
//!   interruption, or after a compaction of the new cluster or the expiry of that lease there.
//! - Both clusters have compacted the history that tells who wrote a key. This needs a position from an earlier
//!   release, or so many writes in both clusters that the mirror's record of about 500 changes of writer overflows. The
//!   mirror keeps the key, and reports a conflict.

use super::change::{KeyChange, KeyChangeBatch, has_same_contents};
use super::copied_ranges::CopiedRanges;
use super::error::{MirrorError, unless_compacted};
use super::leases::observe;
use super::position::{MirrorPosition, PositionRecord, RestoringLeases};
use super::session::{MirrorSession, range_request};
use super::writers::Writer;
use crate::pb::mvccpb::KeyValue;
use crate::planted::{Bug, planted};
use bytes::Bytes;
use futures_util::future::try_join_all;
use std::collections::BTreeSet;

/// Number of single keys whose values the mirror reads at once.
pub(super) const CONCURRENT_READS: usize = 64;

/// Action for one change of the source.
#[derive(Clone, Copy, PartialEq)]
enum Decision {
    Copy,
    /// The destination already has the result of the change.
    Redundant,
    /// The destination keeps what another client has written or deleted.
    Conflict,
    /// The key is not deleted, but ends with this lease of the destination.
    LeaveToExpire(i64),
    /// The key is copied once a client renews this lease in the source.
    AwaitRenewal(i64),
}

impl MirrorSession<'_, '_> {
    /// Applies the last `changes` that lead from the source revision `self.copied` to `position`, and stores that
    /// position as finished.
    pub(super) async fn apply_changes(
        &mut self,
        changes: Vec<KeyChange>,
        position: MirrorPosition,
    ) -> Result<(), MirrorError> {
        self.apply(&changes, position, None, false).await?;
        self.copied = position.revision;
        Ok(())
    }

    /// Applies `changes`, with which all keys before `next_key` reach the source's state at `position`.
    pub(super) async fn apply_part(
        &mut self,
        changes: &[KeyChange],
        position: MirrorPosition,
        next_key: &Bytes,
    ) -> Result<(), MirrorError> {
        self.apply(changes, position, Some(next_key), false).await
    }

    /// Renews the leases that are due, and copies missing keys again whose owner still uses the source.
    pub(super) async fn maintain_leases(&mut self) -> Result<(), MirrorError> {
        self.state.leases.renew([self.from, self.to]).await?;
        let missing = self.state.leases.take_restorable();
        // Once a lease exists again, only the stored list tells the next process that no client deleted its keys.
        self.store_restoring_leases().await?;
        let mut batch = KeyChangeBatch::divisible(self.target.keys_per_txn);
        let deleted = self.state.leases.take_deleted_by_clients();
        let keys = Vec::from_iter(BTreeSet::from_iter(missing.into_iter().chain(deleted)));
        for keys in keys.chunks(CONCURRENT_READS) {
            let found =
                try_join_all(keys.iter().map(|key| self.from.get(key, self.copied))).await?;
            for (key, found) in keys.iter().zip(found) {
                let change = vec![found.map_or(KeyChange::Delete(key.clone()), KeyChange::Put)];
                if !batch.has_room(&change) {
                    self.restore(batch.take()).await?;
                    self.renew_if_overdue().await?;
                }
                batch.add(change);
            }
        }
        if !batch.is_empty() {
            self.restore(batch.take()).await?;
        }
        self.store_restoring_leases().await
    }

    /// Keeps the leases alive during a long step.
    pub(super) async fn renew_if_overdue(&mut self) -> Result<(), MirrorError> {
        if self.state.leases.is_round_due() {
            self.state.leases.renew([self.from, self.to]).await?;
        }
        Ok(())
    }

    async fn restore(&mut self, changes: Vec<KeyChange>) -> Result<(), MirrorError> {
        let position = self.target.record.position;
        self.apply(&changes, position, None, true).await
    }

    /// Returns the leases that the position has to list. A lease stays in the list until a comparison has found all its
    /// missing keys, and until its expiry is too old to be read as a deletion.
    fn restoring_leases(&self) -> RestoringLeases {
        let (record, leases) = (&self.target.record, &self.state.leases);
        let kept = match leases.complete && record.settled >= self.target.listed_at {
            true => RestoringLeases::default(),
            false => record.restoring.clone(),
        };
        kept.with(leases.with_missing_keys())
    }

    async fn store_restoring_leases(&mut self) -> Result<(), MirrorError> {
        if self.restoring_leases() == self.target.record.restoring {
            return Ok(());
        }
        self.restore(Vec::new()).await
    }

    /// Applies `changes`, which must be in key order if they need several transactions. `next_key` is the first key that
    /// remains afterwards. `is_restore` says that the changes concern keys whose lease a client has renewed in the source.
    async fn apply(
        &mut self,
        mut changes: &[KeyChange],
        position: MirrorPosition,
        next_key: Option<&Bytes>,
        is_restore: bool,
    ) -> Result<(), MirrorError> {
        // Each repetition follows a write of another client, whose key is then left out of the transaction, the
        // listing of further leases, or an urgent renewal.
        loop {
            let found = self.target.read(changes).await?;
            self.read_deletions(changes, &found).await?;
            let decisions = changes.iter().zip(&found);
            let decisions =
                decisions.map(|(change, found)| self.decide(change, found.as_ref(), is_restore));
            let decisions = try_join_all(decisions).await?;
            let (mut leases, mut awaited) = (BTreeSet::new(), Vec::new());
            for (change, decision) in changes.iter().zip(&decisions) {
                if let Decision::AwaitRenewal(id) = decision {
                    awaited.push(*id);
                } else if *decision == Decision::Copy {
                    leases.extend(change.written().map(|kv| kv.lease).filter(|id| *id != 0));
                }
            }
            if self.list_ended_leases(&leases).await? {
                continue;
            }
            // The others existed a moment ago. If one has ended since, the transaction fails.
            leases.retain(|id| !self.needs_listing(*id));
            let restoring = self.restoring_leases();
            let was_complete = std::mem::take(&mut self.state.leases.complete);
            let leases = Vec::from_iter(leases);
            for (id, revision) in self
                .state
                .leases
                .grant([self.from, self.to], leases)
                .await?
            {
                self.deletions.record_grant(id, revision);
            }
            awaited.extend(self.state.leases.with_missing_keys());
            let restoring = restoring.with(awaited);
            let mut decided = decisions.into_iter().zip(found);
            let is_done = loop {
                let (part, rest) = changes.split_at(changes.len().min(self.target.keys_per_txn));
                let next_key = rest.first().map(KeyChange::key).or(next_key);
                let record = self.record_at(position, next_key, restoring.clone());
                let decided = decided.by_ref().take(part.len()).collect();
                if !self.write_decided(part, decided, record).await? {
                    break false;
                }
                changes = rest;
                // A pause repeats the preparation, which takes longer than a last, partial transaction.
                let may_pause = changes.len() >= self.target.keys_per_txn;
                if changes.is_empty() || (may_pause && self.state.leases.is_urgent()) {
                    break changes.is_empty();
                }
            };
            self.state.leases.complete = was_complete;
            if is_done {
                return Ok(());
            }
            self.renew_if_overdue().await?;
        }
    }

    /// Returns the record which says that the keys before `next_key`, or all keys, have reached `position`.
    fn record_at(
        &self,
        position: MirrorPosition,
        next_key: Option<&Bytes>,
        restoring: RestoringLeases,
    ) -> PositionRecord {
        let mut record = PositionRecord {
            position,
            restoring,
            ..self.target.record.clone()
        };
        match next_key.filter(|_| position.unfinished) {
            Some(key) => record.copied_ranges.add(key, position.revision),
            None => {
                record.position.unfinished = false;
                record.copied_ranges = CopiedRanges::default();
            }
        }
        record
    }

    /// Sends one transaction. `decided` has the decision for each change, and the destination's key on which it rests.
    /// Returns `false` if one of the keys to be written has changed since.
    async fn write_decided(
        &mut self,
        changes: &[KeyChange],
        decided: Vec<(Decision, Option<KeyValue>)>,
        mut record: PositionRecord,
    ) -> Result<bool, MirrorError> {
        let mut writes = Vec::new();
        for (change, (decision, found)) in changes.iter().zip(&decided) {
            if *decision == Decision::Conflict {
                record.conflicts = record.conflicts.saturating_add(1);
            } else if *decision == Decision::Copy {
                let revision = found.as_ref().map_or(0, |kv| kv.mod_revision);
                writes.push((change.clone(), revision));
            }
        }
        let is_written = self.target.write(writes, record).await?;
        if is_written {
            for (change, (decision, _)) in changes.iter().zip(decided) {
                self.record_decision(change, decision);
            }
        }
        Ok(is_written)
    }

    /// Whether lease `id` has to be stored in the position before it may be granted.
    fn needs_listing(&self, id: i64) -> bool {
        self.state.leases.may_have_lost_keys(id) && !self.target.record.restoring.contains(id)
    }

    /// Stores those of the leases `ids` that need listing and have ended in the destination. Returns whether there were
    /// any, so that a transaction was sent.
    async fn list_ended_leases(&mut self, ids: &BTreeSet<i64>) -> Result<bool, MirrorError> {
        let ids = Vec::from_iter(ids.iter().copied().filter(|id| self.needs_listing(*id)));
        let seen = observe(self.to, &ids).await?.into_iter();
        let ended = Vec::from_iter(seen.filter_map(|(id, seen)| seen.is_none().then_some(id)));
        if ended.is_empty() {
            return Ok(false);
        }
        let mut record = self.target.record.clone();
        record.restoring = record.restoring.with(ended);
        self.target.write(Vec::new(), record).await?;
        Ok(true)
    }

    fn record_decision(&mut self, change: &KeyChange, decision: Decision) {
        let (key, leases) = (change.key(), &mut self.state.leases);
        match decision {
            Decision::Copy | Decision::Redundant => {
                leases.attach(key, change.written().map_or(0, |kv| kv.lease));
                self.state.progress.changes += u64::from(decision == Decision::Copy);
            }
            Decision::Conflict => {
                leases.attach(key, 0);
                self.state.report_conflict(key.clone());
            }
            Decision::LeaveToExpire(id) => leases.leave_to_expire(key, id),
            Decision::AwaitRenewal(id) => leases.attach_missing(key, id),
        }
    }

    /// Reads the recent deletions of the destination, if another client may have deleted a key that `changes` puts.
    async fn read_deletions(
        &mut self,
        changes: &[KeyChange],
        found: &[Option<KeyValue>],
    ) -> Result<(), MirrorError> {
        let (writers, newest) = (&self.target.record.writers, self.target.newest);
        let mut pairs = changes.iter().zip(found);
        if !writers.has_others_after(self.deletions.read_until, newest)
            || planted(Bug::MirrorMissesDeletion)
        {
            self.deletions.read_until = newest;
        } else if pairs.any(|(change, found)| change.written().is_some() && found.is_none()) {
            let keys = range_request(self.settings, 0);
            self.deletions.read(self.to, &keys, newest).await?;
        }
        Ok(())
    }

    /// Decides about `change`, whose key is `found` in the destination.
    async fn decide(
        &self,
        change: &KeyChange,
        found: Option<&KeyValue>,
        is_restore: bool,
    ) -> Result<Decision, MirrorError> {
        let (leases, written) = (&self.state.leases, change.written());
        let decision = match (written, found) {
            (None, None) => Decision::Redundant,
            (Some(kv), None) => self.decide_absent(kv, is_restore).await?,
            (_, Some(found)) if self.last_writer(found).await? != Writer::Mirror => {
                match written.is_some_and(|kv| has_same_contents(kv, found)) {
                    true => Decision::Redundant,
                    false => Decision::Conflict,
                }
            }
            // The first comparison deletes the keys that existed before it, whatever their lease.
            (None, Some(found))
                if self.copied == 0 && found.mod_revision <= self.target.record.settled =>
            {
                Decision::Copy
            }
            (None, Some(KeyValue { lease, .. }))
                if *lease != 0 && leases.may_have_expired(self.from, *lease).await? =>
            {
                Decision::LeaveToExpire(*lease)
            }
            (_, Some(_)) => Decision::Copy,
        };
        Ok(match written {
            Some(kv) if decision == Decision::Copy && !is_restore && leases.is_lost(kv.lease) => {
                Decision::AwaitRenewal(kv.lease)
            }
            _ => decision,
        })
    }

    /// Returns who wrote the destination's key `found`. If the destination no longer tells that, the key counts as the
    /// mirror's if it equals the source's key at the last copied revision.
    pub(super) async fn last_writer(&self, found: &KeyValue) -> Result<Writer, MirrorError> {
        let writer = self.target.writer_of(found.mod_revision).await?;
        if writer != Writer::Unrecorded {
            return Ok(writer);
        }
        // An unfinished first comparison has copied no revision completely.
        let revision = match self.copied_revision(&found.key) {
            0 => self.target.record.position.revision,
            copied => copied,
        };
        Ok(
            match unless_compacted(self.from.get(&found.key, revision).await)? {
                None => Writer::Unrecorded,
                Some(Some(copied)) if has_same_contents(&copied, found) => Writer::Mirror,
                Some(_) => Writer::OtherClient,
            },
        )
    }

    /// Decides about the put of `kv`, which the destination lacks. The key is new, has expired in the destination, or
    /// was deleted there by another client.
    async fn decide_absent(
        &self,
        kv: &KeyValue,
        is_restore: bool,
    ) -> Result<Decision, MirrorError> {
        let mut ended_lease = None;
        if let Some(deletion) = self.deletions.of(&kv.key)
            && self.target.writer_of(deletion.revision).await? == Writer::OtherClient
        {
            let may_have_expired = deletion.lease != 0
                && self.target.writer_of(deletion.written).await? != Writer::OtherClient
                && (self.state.leases.is_missing(&kv.key)
                    || self.deletions.may_precede_grant(deletion)
                    || self.to.lease(deletion.lease).await?.is_none());
            if !may_have_expired {
                return Ok(Decision::Conflict);
            }
            ended_lease = Some(deletion.lease);
        }
        let is_new = kv.create_revision > self.copied_revision(&kv.key);
        let has_expired = ended_lease.is_some()
            || self.state.leases.is_missing(&kv.key)
            || self.may_be_granted_again(kv.lease);
        Ok(match ended_lease {
            _ if is_restore => Decision::Copy,
            // A client may have revoked the lease.
            Some(id) if id == kv.lease => Decision::AwaitRenewal(id),
            _ if is_new
                || self
                    .state
                    .leases
                    .is_put_while_missing(&kv.key, kv.mod_revision) =>
            {
                Decision::Copy
            }
            // What looks like an expiry may be a moved client's deletion, or may hide one that has been compacted.
            _ if kv.lease != 0 && (has_expired || !self.had_lease_that_exists(kv).await?) => {
                Decision::AwaitRenewal(kv.lease)
            }
            _ => Decision::Conflict,
        })
    }

    /// Whether the lease of `kv` exists in the destination and was the key's lease at the last copied revision. The key
    /// cannot have expired then.
    async fn had_lease_that_exists(&self, kv: &KeyValue) -> Result<bool, MirrorError> {
        let copied = self.copied_revision(&kv.key);
        let before = unless_compacted(self.from.get(&kv.key, copied).await)?;
        Ok(before
            .flatten()
            .is_some_and(|before| before.lease == kv.lease)
            && self.to.lease(kv.lease).await?.is_some())
    }
}
