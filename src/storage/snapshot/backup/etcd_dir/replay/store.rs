//! Runs a replay: loads etcd's state from its buckets, executes the requests, and writes the state back to the buckets.

use super::super::super::error::BackupError;
use super::super::super::etcd::{EtcdBuckets, EtcdRelease, decode_row, encode_revision};
use super::super::messages::{Caller, EtcdMutation, Request};
use super::admission::EtcdPermissionChecks;
use super::alarms::Alarms;
use super::auth::AuthTables;
use super::keys::{KeySpace, KeysNeededForWalReplay};
use super::range::has_reversed_range;
use crate::bolt::BoltDatabase;
use crate::pb::{etcdserverpb as pb, leasepb};
use crate::state::KvRevision;
use prost::Message as _;
use std::collections::BTreeMap;
use std::io::{Read, Seek};

/// Minimum TTL of a lease in seconds, if etcd runs with its default election timeout. etcd raises a shorter TTL to this
/// value.
const LEASE_TTL_MIN: i64 = 2;

/// Longest time to live of a lease that etcd accepts, in seconds.
const LEASE_TTL_MAX: i64 = 9_000_000_000;

/// Applies `requests` from etcd's write-ahead log to the in-memory `buckets`. Each request is paired with its log
/// index.
///
/// etcd's patch releases differ in their permission checks, and the replay follows the current ones. Returns the log
/// indexes of the requests that etcd may have decided differently.
///
/// # Errors
/// Returns a [`BackupError`] if the database is unreadable or damaged.
pub(in super::super) fn replay<F: Read + Seek>(
    database: &mut BoltDatabase<F>,
    buckets: &mut EtcdBuckets,
    requests: Vec<(u64, Request)>,
    bcrypt_cost: u32,
) -> Result<Vec<u64>, BackupError> {
    let mut ambiguous = Vec::new();
    if requests.is_empty() {
        return Ok(ambiguous);
    }
    let mut needed = KeysNeededForWalReplay::default();
    for change in requests
        .iter()
        .filter_map(|(_, request)| request.change.as_ref())
    {
        needed.add(change);
    }
    let leases = buckets.leases.0.values().map(decode_row::<leasepb::Lease>);
    let leases = leases.map(|lease| lease.map(|lease| (lease.id, lease)));
    let mut store = ReplayedEtcdState {
        keys: KeySpace::load(database, &buckets.versions, buckets.compacted()?, &needed)?,
        auth: AuthTables::load(buckets, bcrypt_cost)?,
        leases: leases.collect::<Result<_, _>>()?,
        alarms: Alarms::load(buckets),
    };
    let may_be_early = buckets.release < Some(EtcdRelease(3, 7));
    for (index, Request { caller, change }) in requests {
        let (caller, Some(change)) = (caller.unwrap_or_default(), change) else {
            continue;
        };
        let is_admitted = store.admits(&caller, &change, false);
        // etcd's permission check has no defined result for a reversed range.
        let is_undefined = is_admitted
            && !store.auth.is_admin(&caller)
            && matches!(&change, EtcdMutation::Txn(txn) if has_reversed_range(txn));
        if is_undefined || may_be_early && store.admits(&caller, &change, true) != is_admitted {
            ambiguous.push(index);
        }
        if is_admitted {
            store.execute(&caller, change);
        }
    }
    store.save(buckets);
    Ok(ambiguous)
}

/// The keys, users, roles, leases and alarms of an etcd member, held in memory while its write-ahead log is replayed.
struct ReplayedEtcdState {
    keys: KeySpace,
    auth: AuthTables,
    leases: BTreeMap<i64, leasepb::Lease>,
    alarms: Alarms,
}

impl ReplayedEtcdState {
    fn admits(&self, caller: &Caller, change: &EtcdMutation, early_release: bool) -> bool {
        let ReplayedEtcdState {
            keys, auth, alarms, ..
        } = self;
        EtcdPermissionChecks {
            auth,
            keys,
            alarms,
            caller,
            early_release,
        }
        .admits(change)
    }

    /// Executes `change` as etcd would. The storage quota is not checked, because etcd also applies a write that
    /// exceeds the quota. The resulting alarm has a later log entry of its own.
    fn execute(&mut self, caller: &Caller, change: EtcdMutation) {
        let leases = &mut self.leases;
        match change {
            EtcdMutation::Put(put) => self.keys.put(&put, &|id| leases.contains_key(&id)),
            EtcdMutation::DeleteRange(delete) => self.keys.delete_range(&delete),
            EtcdMutation::Txn(txn) => self.keys.txn(&txn, &|id| leases.contains_key(&id)),
            EtcdMutation::Compact(compact) => self.keys.compact(compact.revision),
            EtcdMutation::LeaseGrant(pb::LeaseGrantRequest { id, ttl }) => {
                if id != 0 && ttl <= LEASE_TTL_MAX {
                    let ttl = ttl.max(LEASE_TTL_MIN);
                    leases.entry(id).or_insert(leasepb::Lease {
                        id,
                        ttl,
                        remaining_ttl: 0,
                    });
                }
            }
            EtcdMutation::LeaseRevoke(revoke) => {
                if leases.remove(&revoke.id).is_some() {
                    self.keys.delete_attached(revoke.id);
                }
            }
            EtcdMutation::LeaseCheckpoint(request) => {
                for checkpoint in request.checkpoints {
                    if let Some(lease) = leases.get_mut(&checkpoint.id) {
                        lease.remaining_ttl = checkpoint.remaining_ttl;
                    }
                }
            }
            EtcdMutation::Alarm(request) => self.alarms.apply(request),
            other => self.auth.apply(caller, other),
        }
    }

    fn save(self, buckets: &mut EtcdBuckets) {
        self.auth.save(buckets);
        let leases = self.leases.into_iter();
        let leases = leases.map(|(id, lease)| {
            (
                id.to_be_bytes().to_vec().into(),
                lease.encode_to_vec().into(),
            )
        });
        buckets.leases.0 = leases.collect();
        self.alarms.save(buckets);
        if self.keys.compacted >= 0 {
            let revision = KvRevision {
                main: self.keys.compacted,
                sub: 0,
            };
            buckets
                .meta
                .set("scheduledCompactRev", &encode_revision(revision));
        }
        buckets.versions.appended = self.keys.rows;
    }
}
