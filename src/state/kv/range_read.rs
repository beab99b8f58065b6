//! Range reads, following etcd's `server/etcdserver/txn/range.go`: select, filter, sort, limit, then fetch values. The
//! count covers the whole range, regardless of filters and limit.

use super::super::command::{Range, SortOrder, SortTarget};
use super::super::outcome::{ApplyError, KeyValue, RangeResult};
use super::super::values::{
    ByteUse, KEY_BYTES, KvReadRejectionOrFailure, KvValueReadError, KvValueSource, load,
};
use super::index::{KvIndex, ReadRevision};
use super::version::LiveKeyMetadata;
use bytes::Bytes;
use std::cmp::Ordering;
use std::ops::ControlFlow;

/// Executes a standalone range read, outside any write transaction. It sees only revisions that are completely applied.
///
/// # Errors
/// Returns [`ApplyError::FutureRevision`] or [`ApplyError::Compacted`] for an unavailable revision, and
/// [`KvReadRejectionOrFailure::Value`] if the store fails.
pub(in crate::state) fn read_range(
    kv: &KvIndex,
    range: &Range,
    values: &dyn KvValueSource,
) -> Result<RangeResult, KvReadRejectionOrFailure> {
    match read_at(range) {
        ReadRevision::Revision(revision) if revision > kv.revision => {
            Err(ApplyError::FutureRevision.into())
        }
        ReadRevision::Revision(revision) if kv.is_gone(revision) => {
            Err(ApplyError::Compacted.into())
        }
        read @ (ReadRevision::Revision(_) | ReadRevision::Newest) => {
            Ok(select(kv, range, read, values)?)
        }
    }
}

/// Returns an upper bound on the size of what a read of `range` keeps, without loading a value. It may stop counting
/// beyond `limit`. A read that fails counts as empty.
pub(in crate::state) fn read_bytes(
    kv: &KvIndex,
    range: &Range,
    values: &dyn KvValueSource,
    limit: usize,
) -> usize {
    // A future revision may exist when a write is applied.
    let read = match range.revision.min(kv.revision) {
        _ if range.count_only => return 0,
        ..=0 => ReadRevision::Newest,
        revision if kv.is_gone(revision) => return 0,
        revision => ReadRevision::Revision(revision),
    };
    let sorts_values = matches!(range.sort, Some((SortTarget::Value, _)));
    let page = usize::try_from(range.limit).ok();
    let page = page.filter(|page| *page > 0 && !sorts_values);
    let page = page.unwrap_or(usize::MAX);
    let [
        mut keys,
        mut key_bytes,
        mut value_bytes,
        mut longest,
        mut bytes,
    ] = [0; 5];
    kv.visit(&range.range, read, |key, meta| {
        if passes_filters(range, meta) {
            let is_loaded = sorts_values || !range.keys_only;
            let len = is_loaded.then(|| values.value_len(meta.at).unwrap_or(0));
            keys += 1;
            key_bytes += KEY_BYTES + key.len();
            value_bytes += len.unwrap_or(0);
            longest = len.unwrap_or(0).max(longest);
            bytes = key_bytes + value_bytes.min(page.saturating_mul(longest));
        }
        if bytes > limit || range.sort.is_none() && keys == page {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    bytes
}

/// Checks the revision of a read that is part of a transaction. The revision must exist and must not have been
/// compacted.
///
/// Inside a transaction, a negative revision counts as a very old revision, so the read fails once there has been a
/// compaction. Outside a transaction, a negative revision means the latest revision. etcd makes the same distinction
/// (`checkRange` in `server/etcdserver/txn/txn.go`).
pub(super) fn check_revision(kv: &KvIndex, range: &Range) -> Result<(), ApplyError> {
    match range.revision {
        0 => Ok(()),
        revision if revision > kv.revision => Err(ApplyError::FutureRevision),
        revision if kv.is_gone(revision) => Err(ApplyError::Compacted),
        _ => Ok(()),
    }
}

/// Returns the revision at which the request `range` reads. If the request's revision is zero or negative, it reads the
/// latest revision.
pub(super) fn read_at(range: &Range) -> ReadRevision {
    if range.revision > 0 {
        ReadRevision::Revision(range.revision)
    } else {
        ReadRevision::Newest
    }
}

/// Executes the range request `range` at the revision given by `read`. The calling code must already have checked that
/// this revision exists and has not been compacted.
pub(super) fn select(
    kv: &KvIndex,
    range: &Range,
    read: ReadRevision,
    values: &dyn KvValueSource,
) -> Result<RangeResult, KvValueReadError> {
    let limit = usize::try_from(range.limit).ok().filter(|limit| *limit > 0);
    // In key order, finding one key beyond the limit is enough to know that there are more.
    let in_key_order = range.sort.is_none();
    let kept_max = limit
        .filter(|_| in_key_order)
        .map_or(usize::MAX, |limit| limit.saturating_add(1));
    if range.count_only {
        return Ok(RangeResult {
            kvs: Vec::new(),
            more: false,
            count: count_as_i64(kv.count(&range.range, read)),
        });
    }
    let (mut seen, mut stopped_early) = (0, false);
    let mut kept: Vec<KeyMatchedByRange> = Vec::new();
    let mut counted = Ok(());
    kv.visit(&range.range, read, |key, meta| {
        if kept.len() == kept_max {
            stopped_early = true;
            return ControlFlow::Break(());
        }
        seen += 1;
        let mut usage = ByteUse::Examined;
        if passes_filters(range, meta) {
            usage = ByteUse::Kept;
            kept.push(KeyMatchedByRange {
                key: Bytes::copy_from_slice(key),
                meta,
                value: None,
            });
        }
        counted = values.count(KEY_BYTES + key.len(), usage);
        match counted {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    });
    counted?;
    let count = count_as_i64(if stopped_early {
        kv.count(&range.range, read)
    } else {
        seen
    });
    if let Some((target, order)) = range.sort {
        if target == SortTarget::Value {
            for selected in &mut kept {
                selected.value = Some(load(values, selected.meta.at, ByteUse::Kept)?);
            }
        }
        kept.sort_by(|a, b| apply_order(order, compare(target, a, b)));
    }
    let more = limit.is_some_and(|limit| kept.len() > limit);
    kept.truncate(limit.unwrap_or(usize::MAX));
    let to_key_value = |KeyMatchedByRange { key, meta, value }| match value {
        _ if range.keys_only => Ok(key_value(key, meta, Bytes::new())),
        Some(value) => Ok(key_value(key, meta, value)),
        None => Ok(key_value(key, meta, load(values, meta.at, ByteUse::Kept)?)),
    };
    let kvs = kept
        .into_iter()
        .map(to_key_value)
        .collect::<Result<_, KvValueReadError>>()?;
    Ok(RangeResult { kvs, more, count })
}

fn count_as_i64(keys: usize) -> i64 {
    i64::try_from(keys).expect("the number of keys fits in an i64")
}

/// Builds the key-value pair that clients see for one version of a key.
pub(super) fn key_value(key: Bytes, meta: LiveKeyMetadata, value: Bytes) -> KeyValue {
    let LiveKeyMetadata {
        at,
        create_revision,
        version,
        lease,
    } = meta;
    KeyValue {
        key,
        value,
        create_revision,
        mod_revision: at.main,
        version,
        lease,
    }
}

/// A key selected by a range read. Its value is loaded only when it is needed.
struct KeyMatchedByRange {
    key: Bytes,
    meta: LiveKeyMetadata,
    value: Option<Bytes>,
}

fn passes_filters(range: &Range, meta: LiveKeyMetadata) -> bool {
    let within = |(lowest, highest): (i64, i64), revision: i64| {
        (lowest == 0 || revision >= lowest) && (highest == 0 || revision <= highest)
    };
    within(range.mod_revision, meta.at.main) && within(range.create_revision, meta.create_revision)
}

fn compare(target: SortTarget, a: &KeyMatchedByRange, b: &KeyMatchedByRange) -> Ordering {
    match target {
        SortTarget::Key => a.key.cmp(&b.key),
        SortTarget::Version => a.meta.version.cmp(&b.meta.version),
        SortTarget::Create => a.meta.create_revision.cmp(&b.meta.create_revision),
        SortTarget::Mod => a.meta.at.main.cmp(&b.meta.at.main),
        SortTarget::Value => a.value.cmp(&b.value),
    }
}

fn apply_order(order: SortOrder, ordering: Ordering) -> Ordering {
    match order {
        SortOrder::Ascend => ordering,
        SortOrder::Descend => ordering.reverse(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::*;
    use std::collections::BTreeMap;

    /// A store that fails every read.
    struct FailingStore;

    impl KvValueSource for FailingStore {
        fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError> {
            Err(KvValueReadError {
                at,
                cause: "broken".to_owned(),
            })
        }
    }

    /// Returns a state whose history has been compacted at revision 3. Its only key, `a`, was put at revisions 2 and 4.
    /// The compaction has kept the version from revision 2, because that version was still the current one at revision
    /// 3.
    fn compacted() -> State {
        let record = |version| KvRecord {
            key: "a".into(),
            create_revision: 2,
            version,
            ..KvRecord::default()
        };
        let at = |main| KvRevision { main, sub: 0 };
        State::restore(PersistedStateRecords {
            meta: StateMeta {
                kv_revision: 4,
                compact_revision: 3,
                ..StateMeta::default()
            },
            history: BTreeMap::from([(at(2), record(1)), (at(4), record(2))]),
            ..PersistedStateRecords::default()
        })
    }

    fn keys_at(state: &State, revision: i64) -> Result<RangeResult, KvReadRejectionOrFailure> {
        let range = KeyAndRangeEnd {
            key: "a".into(),
            range_end: Bytes::new(),
        };
        let range = Range {
            range,
            revision,
            keys_only: true,
            ..Range::default()
        };
        state.range(&Caller::ANONYMOUS, &range, &FailingStore)
    }

    #[test]
    fn reads_at_compacted_or_future_revisions_are_rejected() {
        let state = compacted();
        assert_eq!(
            keys_at(&state, 2),
            Err(KvReadRejectionOrFailure::Refused(ApplyError::Compacted))
        );
        assert_eq!(keys_at(&state, 3).unwrap().kvs[0].mod_revision, 2);
        assert_eq!(keys_at(&state, 4).unwrap().kvs[0].mod_revision, 4);
        assert_eq!(
            keys_at(&state, 5),
            Err(KvReadRejectionOrFailure::Refused(
                ApplyError::FutureRevision
            ))
        );
        assert_eq!(
            state.kv_hash(2, &FailingStore),
            Err(KvReadRejectionOrFailure::Refused(ApplyError::Compacted))
        );
        assert_eq!(
            state.kv_hash(5, &FailingStore),
            Err(KvReadRejectionOrFailure::Refused(
                ApplyError::FutureRevision
            ))
        );
    }

    #[test]
    fn unreadable_value_is_reported_as_a_store_failure() {
        let mut state = compacted();
        let broken = |main| KvValueReadError {
            at: KvRevision { main, sub: 0 },
            cause: "broken".to_owned(),
        };
        let range = Range {
            range: KeyAndRangeEnd {
                key: "a".into(),
                range_end: Bytes::new(),
            },
            ..Range::default()
        };
        let read = state.range(&Caller::ANONYMOUS, &range, &FailingStore);
        assert_eq!(read, Err(KvReadRejectionOrFailure::Value(broken(4))));
        assert_eq!(
            state.kv_hash(3, &FailingStore),
            Err(KvReadRejectionOrFailure::Value(broken(2)))
        );
        let put = Put {
            key: "a".into(),
            prev_kv: true,
            ..Put::default()
        };
        let command = Command {
            request_id: 1,
            caller: Caller::ANONYMOUS,
            op: Op::Put(put),
        };
        assert_eq!(
            state.apply(1, 1, Some(command), &FailingStore),
            Err(broken(4))
        );
    }

    #[test]
    fn keys_only_read_does_not_load_values() {
        let found = keys_at(&compacted(), 0).unwrap();
        assert_eq!((found.count, found.kvs.len()), (1, 1));
        assert!(found.kvs[0].value.is_empty());
    }
}
