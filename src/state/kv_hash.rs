//! Hashes of the keys and values, which the Hash and HashKV RPCs return so that operators can compare members.

use super::fingerprint::StateHasher;
use super::kv::ReadRevision;
use super::{
    ApplyError, KeyAndRangeEnd, KvReadRejectionOrFailure, KvRecord, KvValueSource, State, Version,
};
use bytes::Bytes;
use std::ops::ControlFlow;

impl State {
    /// Returns the hash for the Hash and HashKV RPCs. The data that it covers depends on `revision`:
    ///
    /// - Positive: the keys that exist at `revision`, with their values and metadata. Compaction does not affect this
    ///   hash.
    /// - Zero: the keys that exist at the latest revision.
    /// - Negative: all key versions that compaction has not removed.
    ///
    /// While the cluster version is below 0.5, the first two cases hash all uncompacted key versions up to that
    /// revision. Older Gatehouse releases do the same, so hashes stay comparable during a rolling upgrade.
    ///
    /// # Errors
    /// Returns [`ApplyError::FutureRevision`] or [`ApplyError::Compacted`] for an unavailable revision, and
    /// [`KvReadRejectionOrFailure::Value`] if the store fails.
    pub fn kv_hash(
        &self,
        revision: i64,
        values: &dyn KvValueSource,
    ) -> Result<u32, KvReadRejectionOrFailure> {
        if revision > self.kv.revision {
            return Err(ApplyError::FutureRevision.into());
        }
        if revision > 0 && self.kv.is_gone(revision) {
            return Err(ApplyError::Compacted.into());
        }
        let last = if revision > 0 {
            revision
        } else {
            self.kv.revision
        };
        let hash = if revision < 0 || self.version < Version::V0_5 {
            self.hash_history(last, values)?
        } else {
            self.hash_live_keys(last, values)?
        };
        Ok(u32::try_from(hash & u64::from(u32::MAX)).expect("the hash was masked to 32 bits"))
    }

    fn hash_history(
        &self,
        last: i64,
        values: &dyn KvValueSource,
    ) -> Result<u64, KvReadRejectionOrFailure> {
        let mut hasher = StateHasher::default();
        for (at, mut record) in self.kv.records() {
            if at.main > last {
                break;
            }
            if !record.tombstone {
                record.value = values.value(at)?;
            }
            hasher.kv(at, &record);
        }
        Ok(hasher.finish())
    }

    fn hash_live_keys(
        &self,
        revision: i64,
        values: &dyn KvValueSource,
    ) -> Result<u64, KvReadRejectionOrFailure> {
        let all_keys = KeyAndRangeEnd {
            key: Bytes::from_static(b"\0"),
            range_end: Bytes::from_static(b"\0"),
        };
        let mut hasher = StateHasher::default();
        hasher.signed(revision);
        let mut failure = None;
        self.kv
            .visit(&all_keys, ReadRevision::Revision(revision), |key, live| {
                let value = match values.value(live.at) {
                    Ok(value) => value,
                    Err(error) => {
                        failure = Some(error);
                        return ControlFlow::Break(());
                    }
                };
                let record = KvRecord {
                    key: Bytes::copy_from_slice(key),
                    value,
                    create_revision: live.create_revision,
                    version: live.version,
                    lease: live.lease,
                    tombstone: false,
                };
                hasher.kv(live.at, &record);
                ControlFlow::Continue(())
            });
        failure.map_or(Ok(hasher.finish()), |error| Err(error.into()))
    }
}
