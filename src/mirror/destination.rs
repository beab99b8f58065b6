//! Reads and writes in the destination cluster. Each transaction also updates the mirror's position, the record of how
//! far the source has been copied.

use super::change::KeyChange;
use super::copied_ranges::CopiedRanges;
use super::error::{MirrorError, unless_compacted};
use super::position::{MirrorPosition, PositionRecord, RestoringLeases};
use super::remote::ClusterClient;
use super::report::MirrorReport;
use super::settings::MirrorSettings;
use super::writers::{RevisionWriters, Writer};
use crate::pb::{etcdserverpb as pb, mvccpb};
use bytes::Bytes;
use futures_util::future::try_join_all;
use pb::request_op::Request;
use pb::response_op::Response;

/// The cluster to which a mirror copies keys, with the contents of its position key.
pub(super) struct MirrorDestination<'a> {
    remote: &'a ClusterClient,
    position_key: Bytes,
    prefix: &'a str,
    report: &'a dyn Fn(MirrorReport),
    /// Number of keys that one transaction can have beside the position.
    pub(super) keys_per_txn: usize,
    /// Mod revision of the position key, or 0 if that key does not exist.
    pub(super) position_revision: i64,
    /// The record that was last read or written, with the changes that the next transaction will store.
    pub(super) record: PositionRecord,
    /// Latest revision of the destination that the mirror has seen.
    pub(super) newest: i64,
    /// A revision after the latest addition to `record.restoring`, and so after the expiry of the listed leases.
    pub(super) listed_at: i64,
}

impl<'a> MirrorDestination<'a> {
    /// Reads the position key.
    pub(super) async fn open(
        remote: &'a ClusterClient,
        settings: &'a MirrorSettings,
        report: &'a dyn Fn(MirrorReport),
    ) -> Result<MirrorDestination<'a>, MirrorError> {
        let key = &settings.position_key;
        let position_key = Bytes::from(key.clone());
        let mut found = remote.range(single_key_request(&position_key)).await?;
        let (stored, newest) = (found.kvs.pop(), found.header.unwrap_or_default().revision);
        let invalid_position = || {
            let text = format!(
                "the key {key} does not hold a valid position for this mirror, which stores its progress there; use \
                 --position to choose another key"
            );
            MirrorError::Permanent(remote.with_endpoint(&text))
        };
        let record = match &stored {
            None => first_record(&pb::ResponseHeader::default(), newest),
            Some(kv) => {
                PositionRecord::from_stored(kv, &settings.prefix).ok_or_else(invalid_position)?
            }
        };
        Ok(MirrorDestination {
            remote,
            position_key,
            prefix: &settings.prefix,
            report,
            keys_per_txn: settings.max_txn_ops.max(2) - 1,
            position_revision: stored.map_or(0, |kv| kv.mod_revision),
            record,
            newest,
            listed_at: newest,
        })
    }

    /// Returns the position that is stored in the destination, or `None` if there is none.
    pub(super) fn stored_position(&self) -> Option<MirrorPosition> {
        (self.position_revision != 0).then_some(self.record.position)
    }

    /// Stores the position of a first comparison with `source`, which has sent `header`.
    ///
    /// Fails if `source` is the same cluster as the destination, because mirroring a cluster onto itself would never
    /// finish. The position key is then deleted again, unless it existed before.
    pub(super) async fn start_anew(
        &mut self,
        header: &pb::ResponseHeader,
        source: &ClusterClient,
    ) -> Result<(), MirrorError> {
        let is_new = self.stored_position().is_none();
        let record = first_record(header, self.newest);
        let written = record.to_json(self.prefix);
        if !self.write(Vec::new(), record).await? {
            return Err(self.changed_concurrently());
        }
        let error = match source.get(&self.position_key, 0).await {
            Ok(Some(kv)) if kv.mod_revision == self.position_revision && kv.value == written => {
                MirrorError::Permanent("--from and --to lead to the same cluster".to_owned())
            }
            // The mirror has access to this key in the destination. A source that denies reading it must therefore be a
            // different cluster.
            Ok(_) | Err(MirrorError::Permanent(_)) => return Ok(()),
            // The position stays, because clients may rely on it. The next attempt finds it in the source if the
            // clusters are the same, and exits.
            Err(error) => return Err(error),
        };
        if is_new {
            let delete = pb::TxnRequest {
                compare: vec![unchanged(&self.position_key, self.position_revision)],
                success: vec![KeyChange::Delete(self.position_key.clone()).into_request_op()],
                ..Default::default()
            };
            self.remote.txn(delete).await?;
        }
        Err(error)
    }

    /// Stores with the position that the operator has confirmed the source's auth `revision`.
    pub(super) async fn confirm_auth_revision(&mut self, revision: u64) -> Result<(), MirrorError> {
        let record = PositionRecord {
            auth_revision: Some(revision),
            ..self.record.clone()
        };
        if record != self.record && !self.write(Vec::new(), record).await? {
            return Err(self.changed_concurrently());
        }
        Ok(())
    }

    /// Reads the keys of `changes`, and checks that the position key is unchanged.
    pub(super) async fn read(
        &mut self,
        changes: &[KeyChange],
    ) -> Result<Vec<Option<mvccpb::KeyValue>>, MirrorError> {
        let parts = changes.chunks(self.keys_per_txn);
        let parts = parts.chain(changes.is_empty().then_some(changes));
        let mut all = Vec::new();
        for (revision, found) in try_join_all(parts.map(|part| self.read_part(part))).await? {
            self.newest = self.newest.max(revision);
            all.extend(found);
        }
        Ok(all)
    }

    async fn read_part(
        &self,
        changes: &[KeyChange],
    ) -> Result<(i64, Vec<Option<mvccpb::KeyValue>>), MirrorError> {
        let keys = changes.iter().map(KeyChange::key);
        let reads = keys.chain([&self.position_key]).map(|key| pb::RequestOp {
            request: Some(Request::RequestRange(single_key_request(key))),
        });
        let txn = pb::TxnRequest {
            success: reads.collect(),
            ..Default::default()
        };
        let response = self.remote.txn(txn).await?;
        let revision = response.header.unwrap_or_default().revision;
        let found = response.responses.into_iter().map(|op| match op.response {
            Some(Response::ResponseRange(mut range)) => range.kvs.pop(),
            _ => None,
        });
        let mut found: Vec<_> = found.collect();
        let position = found.pop().flatten().map(|kv| kv.mod_revision);
        if position != Some(self.position_revision) || found.len() != changes.len() {
            return Err(self.changed_concurrently());
        }
        Ok((revision, found))
    }

    /// Applies `changes` and stores `record` in one transaction. Each change comes with the mod revision that its key
    /// had when it was read. Returns `false` and changes nothing if a key or the position has been written since.
    pub(super) async fn write(
        &mut self,
        changes: Vec<(KeyChange, i64)>,
        record: PositionRecord,
    ) -> Result<bool, MirrorError> {
        let value = Bytes::from(record.to_json(self.prefix));
        (self.report)(MirrorReport::Write {
            position: value.clone(),
            keys: changes
                .iter()
                .map(|(change, _)| change.key().clone())
                .collect(),
        });
        let position = KeyChange::Put(mvccpb::KeyValue {
            key: self.position_key.clone(),
            value,
            ..Default::default()
        });
        let changes = changes
            .into_iter()
            .chain([(position, self.position_revision)]);
        let (compare, success) = changes
            .map(|(change, revision)| (unchanged(change.key(), revision), change.into_request_op()))
            .unzip();
        let txn = pb::TxnRequest {
            compare,
            success,
            ..Default::default()
        };
        let response = self.remote.txn(txn).await?;
        if response.succeeded {
            self.newest = response.header.unwrap_or_default().revision;
            self.position_revision = self.newest;
            if !self.record.restoring.includes(&record.restoring) {
                self.listed_at = self.newest;
            }
            self.record = record;
            self.record.writers.add_own(self.newest);
        }
        Ok(response.succeeded)
    }

    /// Returns the writer of `revision`. If that is not recorded, the history of the position key tells it, unless it
    /// has been compacted.
    pub(super) async fn writer_of(&self, revision: i64) -> Result<Writer, MirrorError> {
        let recorded = self.record.writers.of(revision);
        if recorded != Writer::Unrecorded {
            return Ok(recorded);
        }
        let position = self.remote.get(&self.position_key, revision).await;
        Ok(match unless_compacted(position)? {
            None => Writer::Unrecorded,
            Some(Some(position)) if position.mod_revision == revision => Writer::Mirror,
            Some(_) => Writer::OtherClient,
        })
    }

    fn changed_concurrently(&self) -> MirrorError {
        // A transaction from an earlier, abandoned attempt of this mirror may have been applied late. The next attempt
        // then reads the position that this transaction wrote.
        let text = "the key that stores the mirror's progress (--position) was changed concurrently; is another \
                    mirror copying the same keys?";
        MirrorError::Transient(self.remote.with_endpoint(text))
    }
}

/// Returns the record with which a first comparison begins, if the destination is at revision `newest`.
fn first_record(source: &pb::ResponseHeader, newest: i64) -> PositionRecord {
    PositionRecord {
        position: MirrorPosition {
            cluster: source.cluster_id,
            revision: source.revision,
            unfinished: true,
            base: 0,
            fingerprint: 0,
        },
        copied_ranges: CopiedRanges::default(),
        writers: RevisionWriters::starting_at(newest),
        settled: newest,
        restoring: RestoringLeases::default(),
        conflicts: 0,
        auth_revision: None,
    }
}

fn single_key_request(key: &Bytes) -> pb::RangeRequest {
    pb::RangeRequest {
        key: key.clone(),
        ..Default::default()
    }
}

/// Returns a condition that holds if `key` still has `mod_revision`. For 0, the key must not exist.
fn unchanged(key: &Bytes, mod_revision: i64) -> pb::Compare {
    pb::Compare {
        result: pb::compare::CompareResult::Equal.into(),
        target: pb::compare::CompareTarget::Mod.into(),
        key: key.clone(),
        target_union: Some(pb::compare::TargetUnion::ModRevision(mod_revision)),
        ..Default::default()
    }
}
