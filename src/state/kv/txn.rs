//! Executes puts, deletions and transactions that have passed the permission check. As in etcd
//! (`server/etcdserver/txn/txn.go`), a transaction is validated completely before its first change. All comparisons,
//! including nested ones, and all preconditions are evaluated on the keys as they were before the transaction. Only
//! one that loads too much is rejected halfway, and its changes are then undone.

use super::super::command::{DeleteRange, Put, Range, Txn, TxnOp};
use super::super::digest::TxnDigest;
use super::super::effects::ApplyEffects;
use super::super::outcome::{ApplyError, DeleteResult, KeyValue, TxnOpResponse, TxnResponse};
use super::super::record::StateMeta;
use super::super::values::{
    KvReadRejectionOrFailure, KvValueReadError, KvValueSource, MeteredValues,
};
use super::super::version::Version;
use super::compare::all_hold;
use super::index::{KvIndex, ReadRevision};
use super::range_read::{check_revision, read_range};
use super::writer::KvWriter;
use bytes::Bytes;
use std::cell::Cell;
use std::ops::ControlFlow;

/// Most bytes that a transaction in the log may compare, read and copy, from cluster version 0.10 on. Every member loads
/// them, and applies nothing else meanwhile.
const LOADED_BYTES_MAX: usize = 256 << 20;

/// Writes one key, and returns the previous key-value pair if it was requested.
///
/// # Errors
/// Returns [`ApplyError::LeaseNotFound`] or [`ApplyError::KeyNotFound`], checked in this order, and
/// [`KvReadRejectionOrFailure::Value`] if the store fails.
pub(in crate::state) fn put(
    kv: &mut KvIndex,
    put: Put,
    values: &dyn KvValueSource,
    effects: &mut ApplyEffects,
) -> Result<Option<KeyValue>, KvReadRejectionOrFailure> {
    check_lease(kv, &put)?;
    check_present(kv, &put)?;
    let mut writer = KvWriter::new(kv, values, effects);
    let previous = writer.put(put)?;
    writer.finish();
    Ok(previous)
}

/// Revokes a lease: deletes the keys attached to it, then the lease itself.
///
/// # Errors
/// Returns [`ApplyError::LeaseNotFound`] if the lease does not exist.
pub(in crate::state) fn revoke_lease(
    kv: &mut KvIndex,
    id: i64,
    values: &dyn KvValueSource,
    effects: &mut ApplyEffects,
) -> Result<(), ApplyError> {
    if kv.leases.get(id).is_none() {
        return Err(ApplyError::LeaseNotFound);
    }
    let keys: Vec<Bytes> = kv.leases.keys(id).cloned().collect();
    let mut writer = KvWriter::new(kv, values, effects);
    writer.delete_sorted(keys);
    writer.finish();
    kv.leases.remove(id, effects);
    Ok(())
}

/// Deletes the keys of a range.
pub(in crate::state) fn delete_range(
    kv: &mut KvIndex,
    delete: &DeleteRange,
    values: &dyn KvValueSource,
    effects: &mut ApplyEffects,
) -> Result<DeleteResult, KvValueReadError> {
    let mut writer = KvWriter::new(kv, values, effects);
    let deleted = writer.delete_range(delete)?;
    writer.finish();
    Ok(deleted)
}

/// Runs a transaction that may write. `index` is that of its entry, and `meta` the metadata before it. The response keeps
/// `room` bytes of the keys that were read, and `effects` gets the hash of the whole response.
///
/// # Errors
/// Fails if an operation of the chosen branch is invalid. Puts are checked first and can fail with
/// [`ApplyError::KeyNotFound`] or [`ApplyError::LeaseNotFound`]. Reads are checked next and can fail with
/// [`ApplyError::FutureRevision`] or [`ApplyError::Compacted`]. Returns [`ApplyError::TxnTooCostly`] beyond
/// [`LOADED_BYTES_MAX`], and [`KvReadRejectionOrFailure::Value`] if the store fails.
pub(in crate::state) fn write_txn(
    kv: &mut KvIndex,
    txn: Txn,
    (index, mut meta): (u64, StateMeta),
    room: usize,
    values: &dyn KvValueSource,
    effects: &mut ApplyEffects,
) -> Result<TxnResponse, KvReadRejectionOrFailure> {
    let is_limited = meta.cluster_version() >= Version::V0_10;
    let loaded = Cell::new(0);
    let has_room = || !is_limited || loaded.get() <= LOADED_BYTES_MAX;
    let admit = |bytes, _| {
        loaded.update(|loaded| loaded + bytes);
        has_room()
    };
    let values = &MeteredValues::new(values, &admit);
    let failure = |error: KvValueReadError| -> KvReadRejectionOrFailure {
        if has_room() {
            error.into()
        } else {
            ApplyError::TxnTooCostly.into()
        }
    };
    let plan = ChosenTxnBranch::new(kv, txn, values).map_err(failure)?;
    plan.check_puts(kv)?;
    plan.check_ranges(kv)?;
    let changes_keys = plan.changes_keys(kv);
    meta.kv_revision += i64::from(changes_keys);
    // The copy makes each changed node of the index cost an allocation, so most transactions do without.
    let before = (changes_keys && plan.loads()).then(|| kv.clone());
    let mut digest = TxnDigest::begin(&meta, index, room);
    let mut writer = KvWriter::new(kv, values, effects);
    match plan.run(&mut writer, &mut digest) {
        Ok(response) => {
            writer.finish();
            effects.txn_digest = Some(digest);
            Ok(response)
        }
        Err(error) => {
            *effects = ApplyEffects::default();
            if let Some(before) = before {
                *kv = before;
            }
            Err(failure(error))
        }
    }
}

/// Runs a read-only transaction.
///
/// # Errors
/// Returns [`ApplyError::FutureRevision`] or [`ApplyError::Compacted`] for an unavailable revision, and
/// [`KvReadRejectionOrFailure::Value`] if the store fails.
///
/// # Panics
/// Panics if the transaction writes or is nested. Such transactions must go through the log, or their writes would be
/// lost.
pub(in crate::state) fn read_txn(
    kv: &KvIndex,
    txn: &Txn,
    values: &dyn KvValueSource,
) -> Result<TxnResponse, KvReadRejectionOrFailure> {
    assert!(
        txn.reads_only(),
        "read_txn requires a read-only transaction"
    );
    let succeeded = all_hold(kv, txn, values)?;
    let branch = txn.branch(succeeded);
    for op in branch {
        check_revision(kv, expect_range(op))?;
    }
    let read = |op: &TxnOp| {
        Ok(TxnOpResponse::Range(read_range(
            kv,
            expect_range(op),
            values,
        )?))
    };
    let responses = branch
        .iter()
        .map(read)
        .collect::<Result<_, KvReadRejectionOrFailure>>()?;
    Ok(TxnResponse {
        succeeded,
        responses,
    })
}

impl Txn {
    /// Whether the transaction is read-only, which means that both of its branches contain only range reads. A nested
    /// transaction counts as a write even if it only reads, because etcd sends nested transactions through the raft
    /// log.
    pub(crate) fn reads_only(&self) -> bool {
        let reads = |op: &TxnOp| match op {
            TxnOp::Range(_) => true,
            TxnOp::Put(_) | TxnOp::DeleteRange(_) | TxnOp::Txn(_) => false,
        };
        self.success.iter().chain(&self.failure).all(reads)
    }

    fn branch(&self, succeeded: bool) -> &[TxnOp] {
        if succeeded {
            &self.success
        } else {
            &self.failure
        }
    }
}

fn expect_range(op: &TxnOp) -> &Range {
    match op {
        TxnOp::Range(range) => range,
        TxnOp::Put(_) | TxnOp::DeleteRange(_) | TxnOp::Txn(_) => {
            unreachable!("a read-only transaction contains only range reads")
        }
    }
}

/// The operations that a transaction will run, after its comparisons have been evaluated.
struct ChosenTxnBranch {
    succeeded: bool,
    steps: Vec<ChosenTxnBranchOp>,
}

enum ChosenTxnBranchOp {
    Range(Range),
    Put(Put),
    DeleteRange(DeleteRange),
    Txn(ChosenTxnBranch),
}

impl ChosenTxnBranch {
    fn new(
        kv: &KvIndex,
        txn: Txn,
        values: &dyn KvValueSource,
    ) -> Result<ChosenTxnBranch, KvValueReadError> {
        let succeeded = all_hold(kv, &txn, values)?;
        let ops = if succeeded { txn.success } else { txn.failure };
        let step = |op| {
            Ok(match op {
                TxnOp::Range(range) => ChosenTxnBranchOp::Range(range),
                TxnOp::Put(put) => ChosenTxnBranchOp::Put(put),
                TxnOp::DeleteRange(delete) => ChosenTxnBranchOp::DeleteRange(delete),
                TxnOp::Txn(txn) => ChosenTxnBranchOp::Txn(ChosenTxnBranch::new(kv, txn, values)?),
            })
        };
        Ok(ChosenTxnBranch {
            succeeded,
            steps: ops
                .into_iter()
                .map(step)
                .collect::<Result<_, KvValueReadError>>()?,
        })
    }

    fn check_puts(&self, kv: &KvIndex) -> Result<(), ApplyError> {
        for step in &self.steps {
            match step {
                ChosenTxnBranchOp::Put(put) => {
                    check_present(kv, put)?;
                    check_lease(kv, put)?;
                }
                ChosenTxnBranchOp::Txn(plan) => plan.check_puts(kv)?,
                ChosenTxnBranchOp::Range(_) | ChosenTxnBranchOp::DeleteRange(_) => {}
            }
        }
        Ok(())
    }

    fn check_ranges(&self, kv: &KvIndex) -> Result<(), ApplyError> {
        for step in &self.steps {
            match step {
                ChosenTxnBranchOp::Range(range) => check_revision(kv, range)?,
                ChosenTxnBranchOp::Txn(plan) => plan.check_ranges(kv)?,
                ChosenTxnBranchOp::Put(_) | ChosenTxnBranchOp::DeleteRange(_) => {}
            }
        }
        Ok(())
    }

    /// Whether running the branch may load keys or values.
    fn loads(&self) -> bool {
        self.steps.iter().any(|step| match step {
            ChosenTxnBranchOp::Range(_) => true,
            ChosenTxnBranchOp::Put(put) => put.prev_kv || put.ignore_value,
            ChosenTxnBranchOp::DeleteRange(delete) => delete.prev_kv,
            ChosenTxnBranchOp::Txn(plan) => plan.loads(),
        })
    }

    /// Whether running the branch creates a revision.
    fn changes_keys(&self, kv: &KvIndex) -> bool {
        self.steps.iter().any(|step| match step {
            ChosenTxnBranchOp::Range(_) => false,
            ChosenTxnBranchOp::Put(_) => true,
            ChosenTxnBranchOp::DeleteRange(delete) => {
                let mut has_key = false;
                kv.visit(&delete.range, ReadRevision::Newest, |_, _| {
                    has_key = true;
                    ControlFlow::Break(())
                });
                has_key
            }
            ChosenTxnBranchOp::Txn(plan) => plan.changes_keys(kv),
        })
    }

    fn run(
        self,
        writer: &mut KvWriter<'_>,
        digest: &mut TxnDigest,
    ) -> Result<TxnResponse, KvValueReadError> {
        digest.branch(self.succeeded, self.steps.len());
        let run = |step| {
            let mut response = match step {
                ChosenTxnBranchOp::Range(range) => TxnOpResponse::Range(writer.range(&range)?),
                ChosenTxnBranchOp::Put(put) => TxnOpResponse::Put(writer.put(put)?),
                ChosenTxnBranchOp::DeleteRange(delete) => {
                    TxnOpResponse::DeleteRange(writer.delete_range(&delete)?)
                }
                ChosenTxnBranchOp::Txn(plan) => {
                    digest.nested();
                    return plan.run(writer, digest).map(TxnOpResponse::Txn);
                }
            };
            digest.operation(&mut response);
            Ok(response)
        };
        let responses = self
            .steps
            .into_iter()
            .map(run)
            .collect::<Result<_, KvValueReadError>>()?;
        Ok(TxnResponse {
            succeeded: self.succeeded,
            responses,
        })
    }
}

fn check_lease(kv: &KvIndex, put: &Put) -> Result<(), ApplyError> {
    if put.lease == 0 || kv.leases.get(put.lease).is_some() {
        Ok(())
    } else {
        Err(ApplyError::LeaseNotFound)
    }
}

fn check_present(kv: &KvIndex, put: &Put) -> Result<(), ApplyError> {
    let needs_key = put.ignore_value || put.ignore_lease;
    if needs_key && kv.newest(&put.key).is_none() {
        return Err(ApplyError::KeyNotFound);
    }
    Ok(())
}
