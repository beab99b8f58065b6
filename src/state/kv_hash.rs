//! Hashes of the keys and values, which the Hash and HashKV RPCs return so that operators can compare members.

use super::fingerprint::StateHasher;
use super::kv::ReadRevision;
use super::{ApplyError, KvRecord, RawRange, ReadError, State, ValueSource, Version};
use bytes::Bytes;
use std::ops::ControlFlow;

impl State {
    /// Returns a hash of the keys that exist at `revision`, with their values and metadata. No compaction changes it.
    /// A `revision` of 0 means the latest revision. With a negative `revision`, the hash covers every version of every
    /// key that has not been compacted.
    ///
    /// Members before 0.5 always hash every version up to `revision`. This member does the same until the cluster
    /// version is 0.5, so that the hashes of all members are comparable during a rolling upgrade.
    ///
    /// # Errors
    /// Returns [`ApplyError::FutureRevision`] or [`ApplyError::Compacted`] for an unavailable revision, and
    /// [`ReadError::Value`] if the store fails.
    pub fn kv_hash(&self, revision: i64, values: &dyn ValueSource) -> Result<u32, ReadError> {
        if revision > self.kv.revision {
            return Err(ApplyError::FutureRevision.into());
        }
        if revision > 0 && revision < self.kv.compact_revision {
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

    fn hash_history(&self, last: i64, values: &dyn ValueSource) -> Result<u64, ReadError> {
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

    fn hash_live_keys(&self, revision: i64, values: &dyn ValueSource) -> Result<u64, ReadError> {
        let all_keys = RawRange {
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
