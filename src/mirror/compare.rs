//! Compares all keys of both clusters, to find the source's changes without a watch, and to learn the keys' leases.

use super::change::{KeyChange, KeyChangeBatch, has_same_contents};
use super::error::MirrorError;
use super::leases::{CONCURRENT_CALLS, observe};
use super::pages::RangePager;
use super::position::{MirrorPosition, revision_fingerprint};
use super::report::MirrorPhase;
use super::session::{MirrorSession, keys_written_at, range_request, source_header};
use super::writers::{RevisionWriters, Writer};
use crate::pb::mvccpb::KeyValue;
use crate::planted::{Bug, planted};
use bytes::Bytes;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// Number of compared keys after which the mirror reports its progress and renews leases.
const KEYS_PER_REPORT: u64 = 1000;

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

    /// Applies the differences between the last copied revision of the source and its current revision.
    pub(super) async fn compare_with_newest(&mut self) -> Result<(), MirrorError> {
        if planted(Bug::MirrorRevertsMovedClients) && self.copied != 0 {
            self.target.read(&[]).await?;
            self.target.record.writers = RevisionWriters::starting_at(self.target.newest);
            self.copied = 0;
        }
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
        let (settings, mut leases) = (self.settings, ComparedLeases::default());
        let pager = |cluster, revision| {
            RangePager::new(
                cluster,
                range_request(settings, revision),
                &settings.position_key,
            )
        };
        let (mut source, mut destination) =
            (pager(self.from, position.revision), pager(self.to, 0));
        let mut batch = KeyChangeBatch::divisible(self.target.keys_per_txn);
        let mut compared = 0;
        loop {
            let order = match (source.peek().await?, destination.peek().await?) {
                (None, None) => break,
                (Some(one), Some(other)) => one.key.cmp(&other.key),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
            };
            if order.is_lt() {
                self.look_up_leases(&source, &mut leases).await?;
            }
            let kv = order.is_le().then(|| source.advance()).flatten();
            let found = order.is_ge().then(|| destination.advance()).flatten();
            if let Some(change) = self.difference(kv, found, &mut leases).await? {
                let change = vec![change];
                if !batch.has_room(&change) {
                    self.apply_part(batch.take(), position, change[0].key())
                        .await?;
                }
                batch.add(change);
            }
            compared += 1;
            if compared % KEYS_PER_REPORT == 0 || self.state.leases.is_round_due() {
                self.report_phase(MirrorPhase::Copying(compared));
                self.state.leases.renew([self.from, self.to]).await?;
            }
        }
        if position.unfinished || !batch.is_empty() {
            self.apply_changes(batch.take(), position).await?;
            self.report_phase(MirrorPhase::Copying(compared));
        }
        self.state.leases.retain_keys(&leases.keys);
        self.state.leases.complete = true;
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

    /// Prepares [`Self::may_have_ended`] for the next key of `source`, which the destination lacks. The following keys are
    /// probably missing too, so their leases are looked up at the same time.
    async fn look_up_leases(
        &self,
        source: &RangePager<'_>,
        leases: &mut ComparedLeases,
    ) -> Result<(), MirrorError> {
        let is_unknown = |kv: &&KeyValue| {
            kv.lease != 0
                && kv.mod_revision <= self.copied_revision(&kv.key)
                && !leases.valid_until.contains_key(&kv.lease)
        };
        if source.fetched().next().filter(is_unknown).is_none() {
            return Ok(());
        }
        let next = source.fetched().take(CONCURRENT_CALLS).filter(is_unknown);
        let ids = Vec::from_iter(BTreeSet::from_iter(next.map(|kv| kv.lease)));
        self.observe_leases(&ids, leases).await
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
