//! One attempt to mirror keys from the source to the destination. It starts with connections to both clusters and runs
//! until the first error.

use super::change::{KeyChange, KeyChangeBatch};
use super::destination::{MirrorDestination, single_key_request};
use super::error::MirrorError;
use super::leases::MirroredLeases;
use super::pages::RangePager;
use super::position::{MirrorPosition, is_position_key, revision_fingerprint};
use super::progress::{MirrorPhase, ProgressReporter};
use super::remote::ClusterClient;
use crate::args::commands::mirror::MirrorSettings;
use bytes::Bytes;
use gatehouse::pb::etcdserverpb as pb;

/// The state of one attempt to mirror keys from a source cluster to a destination cluster. It holds a client for each
/// cluster, the settings, the replication progress and the mirrored leases.
pub(super) struct MirrorSession<'a> {
    pub(super) from: &'a ClusterClient,
    pub(super) to: &'a ClusterClient,
    pub(super) settings: &'a MirrorSettings,
    /// Start and exclusive end of the key range that is copied.
    pub(super) range: (Bytes, Bytes),
    pub(super) target: MirrorDestination<'a>,
    pub(super) leases: &'a mut MirroredLeases,
    pub(super) progress: &'a mut ProgressReporter,
}

impl MirrorSession<'_> {
    /// Brings the destination up to date, either by resuming from its stored position or with a full copy. Then copies
    /// the source's new changes until an error occurs.
    pub(super) async fn run(&mut self) -> Result<(), MirrorError> {
        let mut position = self.resume_position().await?;
        loop {
            let copied = match position {
                Some(position) => self.resume(position).await,
                None => self.copy_all_keys().await,
            };
            let followed = match copied {
                Ok(position) => self.follow(position).await,
                Err(error) => Err(error),
            };
            match followed {
                // The missed changes are compacted, so compare all keys to find the differences.
                Err(MirrorError::Compacted) => position = None,
                ended => return ended,
            }
        }
    }

    /// Returns the saved position (how far earlier runs have copied) from which the mirror can resume. Returns `None`
    /// if the mirror must copy all keys instead.
    ///
    /// Fails if that full copy would replace data in the destination cluster and `--overwrite` was not given.
    async fn resume_position(&mut self) -> Result<Option<MirrorPosition>, MirrorError> {
        let (cluster, newest) = self.source_id_and_revision().await?;
        let Some(position) = self.target.position() else {
            if !self.settings.overwrite {
                self.check_destination_empty().await?;
            }
            return Ok(None);
        };
        let is_same_source = position.cluster == cluster
            && position.revision <= newest
            && self.source_matches_fingerprint(position).await?;
        let was_reversed = is_same_source && self.was_reversed(position).await?;
        if is_same_source && !was_reversed {
            return Ok((!position.unfinished).then_some(position));
        }
        if self.settings.overwrite {
            return Ok(None);
        }
        let text = if was_reversed {
            "cannot resume: a mirror has run in the opposite direction since the last run, so clients may have written to the destination; use --overwrite to replace its keys with those of --from"
        } else {
            "the destination holds a copy of another cluster, or of a different history of the source (as after a \
             restore from a backup); use --overwrite to start again"
        };
        Err(MirrorError::Permanent(self.to.with_endpoint(text)))
    }

    /// Whether the source cluster still has the history that the mirror copied. The function hashes the keys that the
    /// source wrote at `position.revision`, and compares the result with the hash saved in `position`. The two differ
    /// if the source was restored from a backup and has accepted different writes since.
    async fn source_matches_fingerprint(
        &self,
        position: MirrorPosition,
    ) -> Result<bool, MirrorError> {
        if position.fingerprint == 0 {
            return Ok(true);
        }
        match self.source_fingerprint(position.revision).await {
            Ok(marks) => Ok(marks == position.fingerprint),
            // The revision is compacted and cannot be compared, but later changes may still be available.
            Err(MirrorError::Compacted) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Computes a hash of the keys that the source cluster wrote at `revision`, using `revision_fingerprint`.
    async fn source_fingerprint(&self, revision: i64) -> Result<u64, MirrorError> {
        let written = pb::RangeRequest {
            min_mod_revision: revision,
            max_mod_revision: revision,
            ..self.range_request(revision, true)
        };
        let mut written = self.from.range(written).await?.kvs;
        written.retain(|kv| !is_position_key(&kv.key, &self.settings.position_key));
        Ok(revision_fingerprint(&written))
    }

    /// Whether another mirror has run in the opposite direction since this mirror saved its progress as `position`.
    /// Such a mirror copies from this mirror's destination cluster to its source cluster.
    async fn was_reversed(&self, position: MirrorPosition) -> Result<bool, MirrorError> {
        let key = single_key_request(&self.settings.position_key);
        let found = match self.from.range(key.clone()).await {
            Ok(found) => found.kvs.into_iter().next(),
            // A user that may not read the position key cannot have mirrored anything to the source.
            Err(MirrorError::Permanent(_)) => None,
            Err(error) => return Err(error),
        };
        let Some(source_position) = found.filter(|kv| kv.mod_revision > position.revision) else {
            return Ok(false);
        };
        let target = self.to.range(key).await?.header.unwrap_or_default();
        let copied = MirrorPosition::from_json(&source_position.value, &self.settings.prefix);
        Ok(copied.is_some_and(|copied| copied.cluster == target.cluster_id))
    }

    /// Returns the source's cluster id and current revision.
    pub(super) async fn source_id_and_revision(&self) -> Result<(u64, i64), MirrorError> {
        let any = pb::RangeRequest {
            key: self.range.0.clone(),
            count_only: true,
            ..Default::default()
        };
        let header = self.from.range(any).await?.header.unwrap_or_default();
        Ok((header.cluster_id, header.revision))
    }

    /// Returns an error if the destination already has keys in the mirrored range, which a copy would overwrite.
    async fn check_destination_empty(&self) -> Result<(), MirrorError> {
        let mut existing = RangePager::new(
            self.to,
            self.range_request(0, true),
            &self.settings.position_key,
        );
        match existing.peek().await? {
            None => Ok(()),
            Some(_) => {
                let text = "keys with this prefix already exist; use --overwrite to replace them, which also deletes every \
                 key with this prefix that does not exist in --from";
                Err(MirrorError::Permanent(self.to.with_endpoint(text)))
            }
        }
    }

    /// Builds a request for the whole mirrored range at `revision`, where 0 means the latest revision.
    fn range_request(&self, revision: i64, keys_only: bool) -> pb::RangeRequest {
        let (key, range_end) = self.range.clone();
        pb::RangeRequest {
            key,
            range_end,
            revision,
            keys_only,
            ..Default::default()
        }
    }

    /// Compares all mirrored keys of the source and destination clusters, and updates the destination where they
    /// differ. Afterwards the destination matches a snapshot of the source at a single revision.
    async fn copy_all_keys(&mut self) -> Result<MirrorPosition, MirrorError> {
        let (cluster, revision) = self.source_id_and_revision().await?;
        let mut position = MirrorPosition {
            cluster,
            revision,
            unfinished: true,
            fingerprint: self.source_fingerprint(revision).await?,
        };
        let is_new = self.target.position().is_none();
        self.apply_changes(Vec::new(), position).await?;
        if let Err(error) = self.target.check_distinct_from(self.from).await {
            if is_new {
                self.target.delete_position().await?;
            }
            return Err(error);
        }
        let position_key = &self.settings.position_key;
        let mut source_keys =
            RangePager::new(self.from, self.range_request(revision, false), position_key);
        let mut destination_keys =
            RangePager::new(self.to, self.range_request(0, false), position_key);
        let mut batch = KeyChangeBatch::new(self.settings.max_txn_ops);
        let mut compared = 0;
        loop {
            let change = match (source_keys.peek().await?, destination_keys.peek().await?) {
                (None, None) => break,
                (Some(source_kv), Some(destination_kv)) if source_kv.key == destination_kv.key => {
                    self.leases.attach(&source_kv.key, source_kv.lease);
                    let is_equal = (&source_kv.value, source_kv.lease)
                        == (&destination_kv.value, destination_kv.lease);
                    destination_keys.advance();
                    source_keys
                        .advance()
                        .filter(|_| !is_equal)
                        .map(KeyChange::Put)
                }
                (Some(source_kv), destination_kv)
                    if destination_kv
                        .is_none_or(|destination_kv| source_kv.key < destination_kv.key) =>
                {
                    source_keys.advance().map(KeyChange::Put)
                }
                _ => destination_keys
                    .advance()
                    .map(|kv| KeyChange::Delete(kv.key)),
            };
            compared += 1;
            if let Some(change) = change {
                let change = vec![change];
                if !batch.has_room(&change) {
                    self.apply_changes(batch.take(), position).await?;
                }
                batch.add(change);
            }
            if compared % 1000 == 0 {
                self.progress.report(MirrorPhase::Copying(compared));
                self.renew_due_leases(position).await?;
            }
        }
        position.unfinished = false;
        self.apply_changes(batch.take(), position).await?;
        self.progress.report(MirrorPhase::Copying(compared));
        self.leases.complete = true;
        self.resume(position).await
    }

    /// Prepares to continue mirroring from the saved `position`. First renews all mirrored leases in the destination
    /// cluster. Some leases may have expired there while the mirror was not running, which deleted their keys. This
    /// function writes those keys to the destination again.
    async fn resume(&mut self, position: MirrorPosition) -> Result<MirrorPosition, MirrorError> {
        if !self.leases.complete {
            let all = self.range_request(position.revision, true);
            let mut keys = RangePager::new(self.from, all, &self.settings.position_key);
            while let Some(kv) = keys.peek().await? {
                self.leases.attach(&kv.key, kv.lease);
                keys.advance();
            }
            self.leases.complete = true;
        }
        let expired_keys = self.leases.renew(self.to, true).await?;
        self.restore_keys(expired_keys, position).await?;
        Ok(position)
    }

    /// Renews those leases in the destination cluster that are due for renewal. If a lease has already expired there,
    /// its keys were deleted with it. This function then writes those keys to the destination again.
    pub(super) async fn renew_due_leases(
        &mut self,
        position: MirrorPosition,
    ) -> Result<(), MirrorError> {
        let expired_keys = self.leases.renew(self.to, false).await?;
        self.restore_keys(expired_keys, position).await
    }

    /// Writes `keys` to the destination cluster again. Each key gets the value that it had in the source cluster at the
    /// revision in `position`.
    async fn restore_keys(
        &mut self,
        keys: Vec<Bytes>,
        position: MirrorPosition,
    ) -> Result<(), MirrorError> {
        for key in keys {
            let range = pb::RangeRequest {
                key,
                revision: position.revision,
                ..Default::default()
            };
            let found = self.from.range(range).await?.kvs;
            let changes = found.into_iter().map(KeyChange::Put).collect();
            self.apply_changes(changes, position).await?;
        }
        Ok(())
    }

    /// Writes `changes` to the destination cluster, and saves `position` there as the mirror's new progress. If a
    /// changed key is attached to a lease, that lease is first granted in the destination.
    pub(super) async fn apply_changes(
        &mut self,
        changes: Vec<KeyChange>,
        position: MirrorPosition,
    ) -> Result<(), MirrorError> {
        self.leases.grant(self.from, self.to, &changes).await?;
        // Track the leases before the write, because a write with an unknown outcome may still be applied and its keys
        // must stay alive.
        for change in &changes {
            self.leases.attach(change.key(), change.lease());
        }
        let count = changes.len();
        self.target.write(changes, position).await?;
        self.progress.add_changes(count);
        Ok(())
    }
}
