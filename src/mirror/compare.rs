//! Compares all keys of both clusters, to find the source's changes without a watch, and to learn the keys' leases.

use super::apply::CONCURRENT_READS;
use super::change::{KeyChange, KeyChangeBatch, has_same_contents};
use super::compared_part::ComparedPart;
use super::error::MirrorError;
use super::leases::{CONCURRENT_CALLS, observe};
use super::pages::RangePager;
use super::position::{MirrorPosition, revision_fingerprint};
use super::report::{MirrorPhase, MirrorReport};
use super::session::{MirrorSession, keys_written_at, range_request, source_header};
use super::writers::Writer;
use crate::pb::{etcdserverpb as pb, mvccpb::KeyValue};
use bytes::Bytes;
use futures_util::future::{try_join, try_join_all};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// Number of compared keys after which the mirror reports its progress and renews leases.
const KEYS_PER_REPORT: u64 = 1000;

/// Number of compactions after which the mirror warns that its comparison gets no further.
const INTERRUPTIONS_PER_WARNING: u32 = 3;

/// One pass over the mirrored range, at the source revision of `position`.
struct Comparison {
    position: MirrorPosition,
    batch: KeyChangeBatch,
    leases: ComparedLeases,
    /// Number of keys that it has passed.
    keys: u64,
}

/// Leases that a comparison has met.
#[derive(Default)]
struct ComparedLeases {
    /// The source's keys that have a lease.
    keys: BTreeSet<Bytes>,
    /// Time before which each lease cannot expire in the destination, or `None` if the destination lacked it.
    valid_until: BTreeMap<i64, Option<Instant>>,
}

impl MirrorSession<'_, '_> {
    /// Prepares to follow the source from the stored position.
    pub(super) async fn resume(&mut self) -> Result<(), MirrorError> {
        let position = self.target.record.position;
        if !position.unfinished && self.state.leases.complete {
            return Ok(());
        }
        // A client may have revoked a lease in the destination meanwhile. The comparison must not copy its keys again.
        self.state.leases.renew([self.from, self.to]).await?;
        match position.unfinished {
            true => self.compare_with_newest().await,
            false => self.compare(position).await,
        }
    }

    /// Follows the source. If that ends with a compaction, the next comparison reads only the values that have changed since
    /// the last copied revision. A full one could take longer than the source keeps its history.
    pub(super) async fn follow_comparison(&mut self, is_late: bool) -> Result<(), MirrorError> {
        let mut compared = std::mem::take(&mut self.state.compared);
        let followed = self.follow(is_late).await;
        if matches!(followed, Err(MirrorError::Compacted)) {
            if self.copied > compared.revision {
                compared.interruptions = 0;
            }
            compared.finish(self.copied);
            self.state.compared = compared;
        }
        followed
    }

    /// Like [`Self::compare_with_newest`], after the source has compacted a revision that the mirror needed.
    pub(super) async fn compare_after_compaction(&mut self) -> Result<(), MirrorError> {
        let interruptions = &mut self.state.compared.interruptions;
        *interruptions = (*interruptions + 1) % INTERRUPTIONS_PER_WARNING;
        if *interruptions == 0 {
            let reason = "the source compacts its history before all keys can be compared";
            (self.state.report)(MirrorReport::TooSlow(reason));
        }
        self.compare_with_newest().await
    }

    /// Applies the differences between the last copied revision of the source and its current revision.
    async fn compare_with_newest(&mut self) -> Result<(), MirrorError> {
        let revision = source_header(self.from, self.settings).await?.revision;
        let written = keys_written_at(self.from, self.settings, revision).await?;
        let position = MirrorPosition {
            revision,
            unfinished: true,
            base: self.copied,
            fingerprint: revision_fingerprint(&written),
            ..self.target.record.position
        };
        self.compare(position).await
    }

    /// Compares the destination with the source at `position.revision`.
    async fn compare(&mut self, position: MirrorPosition) -> Result<(), MirrorError> {
        self.state.leases.complete = false;
        let mut pass = Comparison {
            position,
            batch: KeyChangeBatch::divisible(self.target.keys_per_txn),
            leases: ComparedLeases::default(),
            keys: 0,
        };
        let mut rest = range_request(self.settings, position.revision);
        if let Some(end) = self.state.compared.end(position.revision) {
            let part = pb::RangeRequest {
                range_end: end.clone(),
                keys_only: true,
                ..rest.clone()
            };
            self.compare_range(part, &mut pass).await?;
            rest.key = end;
        } else {
            self.state.compared = ComparedPart::default();
        }
        self.compare_range(rest, &mut pass).await?;
        if position.unfinished || !pass.batch.is_empty() {
            self.apply_changes(pass.batch.take(), position).await?;
            self.report_phase(MirrorPhase::Copying(pass.keys));
        }
        self.state.leases.retain_keys(&pass.leases.keys);
        self.state.leases.complete = true;
        self.state.compared.finish(position.revision);
        Ok(())
    }

    /// Compares the keys in `range`. With `keys_only`, these have been compared before, and only those that may have
    /// changed since are read with their values.
    async fn compare_range(
        &mut self,
        range: pb::RangeRequest,
        pass: &mut Comparison,
    ) -> Result<(), MirrorError> {
        let (is_repeated, position_key) = (range.keys_only, &self.settings.position_key);
        let current = pb::RangeRequest {
            revision: 0,
            ..range.clone()
        };
        let mut source = RangePager::new(self.from, range, position_key);
        let mut destination = RangePager::new(self.to, current, position_key);
        let mut changed = Vec::new();
        loop {
            let (order, key) = match try_join(source.peek(), destination.peek()).await? {
                (None, None) => return self.read_and_compare(changed, pass).await,
                (Some(one), Some(other)) => (one.key.cmp(&other.key), (&one.key).min(&other.key)),
                (Some(one), None) => (Ordering::Less, &one.key),
                (None, Some(other)) => (Ordering::Greater, &other.key),
            };
            let key = key.clone();
            if order.is_lt() && !is_repeated {
                self.look_up_leases(source.fetched(), &mut pass.leases)
                    .await?;
            }
            let kv = order.is_le().then(|| source.advance()).flatten();
            let found = order.is_ge().then(|| destination.advance()).flatten();
            let is_current = |kv: &KeyValue| self.state.compared.is_current(&key, kv.mod_revision);
            if !is_repeated {
                self.compare_key(&key, (kv, found), pass).await?;
            } else if order.is_ne() || !kv.as_ref().is_some_and(is_current) {
                changed.push(key);
            } else if self.state.leases.has_key(&key) {
                pass.leases.keys.insert(Bytes::copy_from_slice(&key));
            }
            if changed.len() == CONCURRENT_READS {
                self.read_and_compare(std::mem::take(&mut changed), pass)
                    .await?;
            }
            pass.keys += 1;
            if pass.keys.is_multiple_of(KEYS_PER_REPORT) || self.state.leases.is_round_due() {
                self.report_phase(MirrorPhase::Copying(pass.keys));
                self.state.leases.renew([self.from, self.to]).await?;
            }
        }
    }

    async fn read_and_compare(
        &mut self,
        keys: Vec<Bytes>,
        pass: &mut Comparison,
    ) -> Result<(), MirrorError> {
        let read = |key| {
            try_join(
                self.from.get(key, pass.position.revision),
                self.to.get(key, 0),
            )
        };
        let pairs = try_join_all(keys.iter().map(read)).await?;
        let missing = pairs.iter().filter(|(_, found)| found.is_none());
        let missing = missing.filter_map(|(kv, _)| kv.as_ref());
        let missing = missing.filter(|kv| self.needs_lease(kv, &pass.leases));
        self.look_up_leases(Vec::from_iter(missing), &mut pass.leases)
            .await?;
        for (key, pair) in keys.iter().zip(pairs) {
            self.compare_key(key, pair, pass).await?;
        }
        Ok(())
    }

    /// Adds the change of `key` to the batch, if there is one. The key is `kv` in the source, and `found` in the destination.
    async fn compare_key(
        &mut self,
        key: &Bytes,
        (kv, found): (Option<KeyValue>, Option<KeyValue>),
        pass: &mut Comparison,
    ) -> Result<(), MirrorError> {
        let change = Vec::from_iter(self.difference(kv, found, &mut pass.leases).await?);
        let revision = pass.position.revision;
        self.state.compared.add(key, revision, !change.is_empty());
        if !change.is_empty() && !pass.batch.has_room(&change) {
            let changes = pass.batch.take();
            self.apply_part(&changes, pass.position, key).await?;
            for change in &changes {
                self.state.compared.unapplied.remove(change.key());
            }
        }
        pass.batch.add(change);
        Ok(())
    }

    /// Returns the change that the source has made to a key since the last copied revision. The key is `kv` in the
    /// source, and `found` in the destination.
    async fn difference(
        &mut self,
        kv: Option<KeyValue>,
        found: Option<KeyValue>,
        leases: &mut ComparedLeases,
    ) -> Result<Option<KeyChange>, MirrorError> {
        let Some(kv) = kv else {
            let Some(found) = found else { return Ok(None) };
            let is_foreign = self.last_writer(&found).await? == Writer::OtherClient;
            return Ok((!is_foreign).then_some(KeyChange::Delete(found.key)));
        };
        if kv.lease != 0 {
            leases.keys.insert(Bytes::copy_from_slice(&kv.key));
        }
        let is_changed = kv.mod_revision > self.copied_revision(&kv.key);
        match found {
            Some(found) if has_same_contents(&kv, &found) => {
                // The lease may have ended since the destination's page was read.
                let leases = &mut self.state.leases;
                match leases.is_lost(kv.lease)
                    || self.deletions.has_grant_since(kv.lease, found.mod_revision)
                {
                    true => leases.attach_missing(&kv.key, kv.lease),
                    false => leases.attach(&kv.key, kv.lease),
                }
            }
            _ if is_changed => return Ok(Some(KeyChange::Put(kv))),
            // The mirror's own key differs if its new lease was lost before the key could be written.
            Some(found) if self.target.writer_of(found.mod_revision).await? == Writer::Mirror => {
                return Ok(Some(KeyChange::Put(kv)));
            }
            None if kv.lease != 0 && self.may_have_ended(kv.lease, leases).await? => {
                self.state.leases.attach_missing(&kv.key, kv.lease);
            }
            // Another client has written or deleted the key.
            _ => {}
        }
        Ok(None)
    }

    /// Prepares [`Self::may_have_ended`] for the first of `next`, which the destination lacks. The following keys are
    /// probably missing too, so their leases are looked up at the same time.
    async fn look_up_leases(
        &self,
        next: impl IntoIterator<Item = &KeyValue>,
        leases: &mut ComparedLeases,
    ) -> Result<(), MirrorError> {
        let mut next = next.into_iter().take(CONCURRENT_CALLS).peekable();
        if !next.peek().is_some_and(|kv| self.needs_lease(kv, leases)) {
            return Ok(());
        }
        let next = next.filter(|kv| self.needs_lease(kv, leases));
        let ids = Vec::from_iter(BTreeSet::from_iter(next.map(|kv| kv.lease)));
        self.observe_leases(&ids, leases).await
    }

    /// Whether the lease of `kv` has yet to be looked up, if the destination lacks that key.
    fn needs_lease(&self, kv: &KeyValue, leases: &ComparedLeases) -> bool {
        kv.lease != 0
            && kv.mod_revision <= self.copied_revision(&kv.key)
            && !leases.valid_until.contains_key(&kv.lease)
    }

    async fn observe_leases(
        &self,
        ids: &[i64],
        leases: &mut ComparedLeases,
    ) -> Result<(), MirrorError> {
        for (id, seen) in observe(self.to, ids).await? {
            // The margin allows for a follower that overestimates the remaining TTL.
            let until = seen.map(|seen| seen.sent + seen.remaining / 2);
            leases.valid_until.insert(id, until);
        }
        Ok(())
    }

    /// Whether lease `id` may have ended in the destination since its keys were copied.
    async fn may_have_ended(
        &self,
        id: i64,
        leases: &mut ComparedLeases,
    ) -> Result<bool, MirrorError> {
        if self.may_be_granted_again(id) {
            return Ok(true);
        }
        let known = leases.valid_until.get(&id);
        if let Some(until) = known.filter(|until| until.is_none_or(|time| Instant::now() < time)) {
            return Ok(until.is_none());
        }
        self.observe_leases(&[id], leases).await?;
        Ok(leases.valid_until[&id].is_none())
    }
}
