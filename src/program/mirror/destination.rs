//! Writes to the destination cluster. Each transaction also updates the mirror's position, the record of how far the
//! source has been copied.

use super::change::KeyChange;
use super::error::MirrorError;
use super::position::{MirrorPosition, position_unchanged};
use super::remote::ClusterClient;
use gatehouse::pb::etcdserverpb as pb;
use pb::request_op::Request;

/// The cluster to which a mirror copies keys. This type also remembers the mirror's position (how far it has copied),
/// as last read from or written to that cluster.
pub(super) struct MirrorDestination<'a> {
    remote: &'a ClusterClient,
    /// Key in the destination cluster under which the mirror stores its replication progress (position).
    position_key: &'a str,
    prefix: &'a str,
    /// Mod revision of the destination key that stores the mirror's progress, or 0 if that key does not exist.
    position_revision: i64,
    position: Option<MirrorPosition>,
}

impl<'a> MirrorDestination<'a> {
    /// Reads the mirror's position from the key `key` of the destination cluster `remote`, and returns a handle to that
    /// cluster. The position says how far earlier runs have copied the source cluster.
    pub(super) async fn open(
        remote: &'a ClusterClient,
        key: &'a str,
        prefix: &'a str,
    ) -> Result<MirrorDestination<'a>, MirrorError> {
        let found = remote.range(single_key_request(key)).await?;
        let found = found.kvs.into_iter().next();
        let position = match &found {
            None => None,
            Some(kv) => {
                let invalid_position = || {
                    let text = format!(
                        "the key {key} does not hold a valid position for this mirror, which stores its progress \
                         there; use --position to choose another key"
                    );
                    MirrorError::Permanent(remote.with_endpoint(&text))
                };
                Some(MirrorPosition::from_json(&kv.value, prefix).ok_or_else(invalid_position)?)
            }
        };
        Ok(MirrorDestination {
            remote,
            position_key: key,
            prefix,
            position_revision: found.map_or(0, |kv| kv.mod_revision),
            position,
        })
    }

    /// Returns the replication progress stored in the destination, or `None` if there is none.
    pub(super) fn position(&self) -> Option<MirrorPosition> {
        self.position
    }

    /// Applies `changes` to the destination cluster. The same transaction stores `position`, which records how far the
    /// mirror has copied, in the mirror's progress key.
    ///
    /// The transaction fails if another writer has changed the progress key since this mirror last read or wrote it.
    pub(super) async fn write(
        &mut self,
        changes: Vec<KeyChange>,
        position: MirrorPosition,
    ) -> Result<(), MirrorError> {
        let update_position = Request::RequestPut(pb::PutRequest {
            key: self.position_key.to_owned().into(),
            value: position.to_json(self.prefix).into(),
            ..Default::default()
        });
        let update_position = pb::RequestOp {
            request: Some(update_position),
        };
        let changes = changes.into_iter().map(KeyChange::into_request_op);
        let txn = pb::TxnRequest {
            compare: vec![position_unchanged(
                self.position_key,
                self.position_revision,
            )],
            success: changes.chain([update_position]).collect(),
            ..Default::default()
        };
        let response = self.remote.txn(txn).await?;
        if !response.succeeded {
            // A transaction from an earlier, abandoned attempt of this mirror may have been applied late. The next
            // attempt then reads the position that this transaction wrote.
            let text = "the key that stores the mirror's progress (--position) was changed concurrently; is another mirror \
             copying the same keys?";
            return Err(MirrorError::Transient(self.remote.with_endpoint(text)));
        }
        self.position_revision = response.header.unwrap_or_default().revision;
        self.position = Some(position);
        Ok(())
    }

    /// Whether `value` equals the progress record (a JSON text) that this mirror last wrote to the destination cluster.
    fn is_last_written(&self, value: &[u8]) -> bool {
        let position = self.position;
        position.is_some_and(|position| position.to_json(self.prefix).as_bytes() == value)
    }

    /// Deletes the key that stores the mirror's progress from the destination cluster.
    ///
    /// At its first start, a mirror writes this key and then checks that the source and the destination are different
    /// clusters. It calls this method to undo the write if that check fails.
    pub(super) async fn delete_position(&self) -> Result<(), MirrorError> {
        let delete = Request::RequestDeleteRange(pb::DeleteRangeRequest {
            key: self.position_key.to_owned().into(),
            ..Default::default()
        });
        let delete = pb::RequestOp {
            request: Some(delete),
        };
        let txn = pb::TxnRequest {
            compare: vec![position_unchanged(
                self.position_key,
                self.position_revision,
            )],
            success: vec![delete],
            ..Default::default()
        };
        self.remote.txn(txn).await.map(drop)
    }

    /// Returns an error if `source` is the same cluster as the destination, because mirroring a cluster onto itself
    /// would never finish.
    pub(super) async fn check_distinct_from(
        &self,
        source: &ClusterClient,
    ) -> Result<(), MirrorError> {
        let found = match source.range(single_key_request(self.position_key)).await {
            Ok(found) => found.kvs.into_iter().next(),
            // The mirror has access to this key in the destination. A source that denies reading it must therefore be a
            // different cluster.
            Err(MirrorError::Permanent(_)) => None,
            Err(error) => return Err(error),
        };
        match found {
            Some(kv)
                if kv.mod_revision == self.position_revision && self.is_last_written(&kv.value) =>
            {
                let text = "--from and --to lead to the same cluster";
                Err(MirrorError::Permanent(text.to_owned()))
            }
            _ => Ok(()),
        }
    }
}

/// Builds a range request for a single key.
pub(super) fn single_key_request(key: &str) -> pb::RangeRequest {
    pb::RangeRequest {
        key: key.to_owned().into(),
        ..Default::default()
    }
}
