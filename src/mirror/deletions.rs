//! Recent deletions in the destination. A deleted key has no mod revision, so only the destination's history shows that
//! another client has deleted a key which the mirror is about to create.

use super::error::MirrorError;
use super::position::RestoringLeases;
use super::remote::{CALL_TIMEOUT, ClusterClient};
use crate::pb::etcdserverpb as pb;
use bytes::Bytes;
use pb::watch_create_request::FilterType;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// Interval between progress requests. etcd ignores such a request while a watch is still reading history.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// The latest deletion of one key.
#[derive(Clone, Copy)]
pub(super) struct Deletion {
    pub(super) revision: i64,
    /// Mod revision of the deleted key, or 0 if a compaction has removed that version.
    pub(super) written: i64,
    /// Lease of the deleted key, or 0 if it had none or the lease is unknown.
    pub(super) lease: i64,
}

/// Deletions that may be newer than a source change which is still to be copied.
pub(super) struct RecentDeletions {
    by_key: BTreeMap<Bytes, Deletion>,
    /// Destination revision up to which the history has been read.
    pub(super) read_until: i64,
    /// Destination revision at which this attempt has granted each lease.
    grants: BTreeMap<i64, i64>,
    /// The leases that an earlier attempt may have granted again, and a destination revision after these grants.
    earlier_grants: (RestoringLeases, i64),
}

impl RecentDeletions {
    pub(super) fn after(revision: i64, earlier_grants: (RestoringLeases, i64)) -> RecentDeletions {
        RecentDeletions {
            by_key: BTreeMap::new(),
            read_until: revision,
            grants: BTreeMap::new(),
            earlier_grants,
        }
    }

    /// Returns the latest deletion of `key`. One at the compacted revision counts as compacted too, because nothing tells
    /// whether it was an expiry.
    pub(super) fn of(&self, key: &Bytes) -> Option<Deletion> {
        self.by_key.get(key).copied().filter(|it| it.written != 0)
    }

    pub(super) fn record_grant(&mut self, lease: i64, revision: i64) {
        self.grants.insert(lease, revision);
    }

    /// Whether this attempt has granted `lease` since `revision`, so that its keys of that revision no longer exist.
    pub(super) fn has_grant_since(&self, lease: i64, revision: i64) -> bool {
        self.grants.get(&lease).is_some_and(|at| *at >= revision)
    }

    /// Whether the mirror may have granted the lease of the deleted key after `deletion`. The lease may then have
    /// expired although it exists.
    pub(super) fn may_precede_grant(&self, deletion: Deletion) -> bool {
        let (leases, until) = &self.earlier_grants;
        let earlier = leases.contains(deletion.lease).then_some(until);
        let granted = self.grants.get(&deletion.lease).or(earlier);
        granted.is_some_and(|granted| deletion.revision <= *granted)
    }

    pub(super) fn forget_until(&mut self, revision: i64) {
        self.by_key.retain(|_, deleted| deleted.revision > revision);
        self.grants.retain(|_, granted| *granted > revision);
        self.read_until = self.read_until.max(revision);
    }

    /// Reads the deletions in the range of `keys` up to revision `newest`, as far as they have not been compacted.
    pub(super) async fn read(
        &mut self,
        to: &ClusterClient,
        keys: &pb::RangeRequest,
        newest: i64,
    ) -> Result<(), MirrorError> {
        while self.read_until < newest {
            let read = timeout(CALL_TIMEOUT, self.watch(to, keys, newest)).await;
            let text = "timed out reading the recent deletions";
            read.map_err(|_| MirrorError::Transient(to.with_endpoint(text)))??;
        }
        Ok(())
    }

    async fn watch(
        &mut self,
        to: &ClusterClient,
        keys: &pb::RangeRequest,
        newest: i64,
    ) -> Result<(), MirrorError> {
        let create = pb::WatchCreateRequest {
            key: keys.key.clone(),
            range_end: keys.range_end.clone(),
            start_revision: self.read_until + 1,
            filters: vec![FilterType::Noput.into()],
            prev_kv: true,
            ..Default::default()
        };
        let mut watch = to.watch(create).await?;
        while self.read_until < newest {
            let Ok(response) = timeout(PROGRESS_INTERVAL, watch.next()).await else {
                watch.request_progress();
                continue;
            };
            let response = response?;
            if response.canceled {
                self.read_until = self.read_until.max(response.compact_revision - 1);
                break;
            } else if response.created {
                watch.request_progress();
            } else if response.events.is_empty() {
                self.read_until = response.header.unwrap_or_default().revision;
            }
            for event in response.events {
                let (kv, before) = (event.kv.unwrap_or_default(), event.prev_kv);
                let (written, lease) = before.map_or((0, 0), |kv| (kv.mod_revision, kv.lease));
                self.read_until = kv.mod_revision;
                let deletion = Deletion {
                    revision: kv.mod_revision,
                    written,
                    lease,
                };
                // The copy frees the response, which contains the deleted values.
                self.by_key
                    .insert(Bytes::copy_from_slice(&kv.key), deletion);
            }
        }
        Ok(())
    }
}
