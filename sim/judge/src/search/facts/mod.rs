//! Infers from responses what each key must have held at each revision.
//!
//! A returned key-value pair includes the revision that wrote it. One read can therefore locate a write whose own
//! response was lost, and rule out writes to the key at other revisions. All facts come from the responses of calls
//! that must be in the linearization. They let the search detect contradictions early.

mod matching;

use super::calls::{CallOutcomeForLinearization, ObservedCall};
use crate::model::{KeyRange, Keyspace};
use crate::record::operations::{executed_branch, leaf_ops};
use crate::record::{Op, Reply, ReturnedKeyValue};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// The key-value revision at which a call executed, and whether the call created the next revision. Both facts are
/// derived from the call's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KvRevisionBeforeCall {
    /// Key-value revision of the store just before the call executed.
    pub(super) revision: i64,
    /// Whether the call changed a key, and thereby created the next key-value revision.
    pub(super) writes: bool,
}

/// Everything that the responses reveal about one key: the values that reads returned, and the revisions at which the
/// key was put or deleted.
#[derive(Debug, Default)]
struct ObservedKeyReadsAndWrites<'h> {
    /// The results of reading this key, keyed by the revision at which it was read. A result is `None` if the key did
    /// not exist at that revision.
    seen: BTreeMap<i64, Option<&'h ReturnedKeyValue>>,
    /// Revisions at which some call is known to have written a value to this key.
    puts: BTreeSet<i64>,
    /// Revisions at which this key may have been deleted. At each of them, an answered call deleted a key range that
    /// may contain the key.
    deletes: BTreeSet<i64>,
}

/// Facts that the clients' responses reveal about all keys: which values each key had, and at which revisions it was
/// written.
#[derive(Debug, Default)]
pub(super) struct InferredKeyFacts<'h> {
    keys: BTreeMap<&'h str, ObservedKeyReadsAndWrites<'h>>,
    /// The revisions that are known to have been created by a particular call, in ascending order.
    writes: Vec<i64>,
    /// For each key-value revision, the index of the call that created it. A revision has no entry if that call is
    /// unknown.
    writers: BTreeMap<i64, usize>,
    /// Whether any call of unknown outcome may write several keys at once. If so, several key writes can share one
    /// revision, and the search cannot assume that each write has a revision of its own.
    has_multi_key_writes: bool,
    /// All key-value pairs that appeared in responses. The outer map's key is the pair's mod revision, and the inner
    /// map's key is the pair's key.
    pairs_by_revision: BTreeMap<i64, BTreeMap<&'h str, &'h ReturnedKeyValue>>,
}

/// Priority with which the linearization search tries a write of unknown outcome as the next call. The variants are
/// declared from the highest priority to the lowest, so smaller values are tried first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IndeterminateWriteSearchPriority {
    /// A later read depends on this write, or on an identical one. The field is the highest revision at which the write
    /// can have happened. The search tries such writes first.
    NeededBy(i64),
    /// No response shows whether the write took effect. The search tries such a write after the writes that a read
    /// depends on.
    Unobserved,
    /// The write conflicts with the next read of the key. If the write took effect now, another write would have to
    /// undo it before that read. The search tries such writes last.
    Conflicting,
}

/// A key-value pair that a read returned but that no call can have written.
#[derive(Clone, Debug)]
pub(super) struct KeyValuePairWithUnknownWriter {
    pub(super) revision: i64,
    pub(super) key: String,
}

impl<'h> InferredKeyFacts<'h> {
    /// Collects the facts that the responses reveal about keys.
    ///
    /// `required` holds the indices of the calls whose responses are used. `optional` holds the indices of the calls of
    /// unknown outcome. `at` has one element for each call: the key-value revision at which the call executed, if that
    /// revision is known.
    pub(super) fn of(
        calls: &[ObservedCall<'h>],
        required: &[usize],
        optional: &[usize],
        at: &[Option<KvRevisionBeforeCall>],
    ) -> InferredKeyFacts<'h> {
        let mut facts = InferredKeyFacts::default();
        for call in calls {
            facts.register_keys(call.op);
        }
        for id in required {
            if let (CallOutcomeForLinearization::Done(reply), Some(at)) =
                (calls[*id].result, at[*id])
            {
                facts.record_reply(calls[*id].op, reply, at);
                if at.writes {
                    facts.writes.push(at.revision.saturating_add(1));
                    facts.writers.insert(at.revision.saturating_add(1), *id);
                }
            }
        }
        facts.writes.sort_unstable();
        facts.has_multi_key_writes = optional.iter().any(|id| writes_several(calls[*id].op));
        let seen = facts.keys.iter().flat_map(|(key, observations)| {
            let pairs = observations.seen.values().flatten();
            pairs.map(move |pair| (pair.mod_revision, *key, *pair))
        });
        for (revision, key, pair) in seen {
            facts
                .pairs_by_revision
                .entry(revision)
                .or_default()
                .insert(key, pair);
        }
        facts
    }

    fn register_keys(&mut self, op: &'h Op) {
        for op in leaf_ops(op) {
            if let Op::Put { key, .. } = op {
                self.keys.entry(key).or_default();
            }
        }
    }

    fn record_reply(&mut self, op: &'h Op, reply: &'h Reply, at: KvRevisionBeforeCall) {
        for pair in &reply.kvs {
            self.keys.entry(&pair.key).or_default();
        }
        match op {
            Op::Get {
                key,
                range_end,
                limit,
                revision,
                count_only,
                ..
            } => {
                let is_complete =
                    !count_only && (*limit == 0 || reply.kvs.len() as i64 == reply.count);
                if is_complete {
                    let read_revision = if *revision > 0 {
                        *revision
                    } else {
                        at.revision
                    };
                    self.record_range(key, range_end, &reply.kvs, read_revision);
                }
            }
            Op::Put { key, prev_kv, .. } => {
                if *prev_kv {
                    self.record_range(key, "", &reply.kvs, at.revision);
                }
                self.note_puts(op, reply, at.revision.saturating_add(1));
            }
            Op::Delete {
                key,
                range_end,
                prev_kv,
            } => {
                if *prev_kv || reply.count == 0 {
                    self.record_range(key, range_end, &reply.kvs, at.revision);
                }
                self.note_deletes(op, at);
            }
            Op::Txn { .. } => {
                let each = executed_branch(op, reply);
                // Use only the reads before the first write, because later reads see the transaction's own changes.
                for (op, reply) in each.take_while(|(op, _)| matches!(op, Op::Get { .. })) {
                    self.record_reply(op, reply, at);
                }
                if at.writes {
                    self.note_puts(op, reply, at.revision.saturating_add(1));
                    self.note_deletes(op, at);
                }
            }
            _ => {}
        }
    }

    fn note_puts(&mut self, op: &'h Op, reply: &Reply, revision: i64) {
        if let Op::Put { key, .. } = op {
            self.keys.entry(key).or_default().puts.insert(revision);
        }
        for (op, reply) in executed_branch(op, reply) {
            self.note_puts(op, reply, revision);
        }
    }

    /// Records, for each key in a range that `op` deletes, that the key may have been deleted at the revision that `op`
    /// created.
    fn note_deletes(&mut self, op: &Op, at: KvRevisionBeforeCall) {
        for op in leaf_ops(op).filter(|_| at.writes) {
            if let Op::Delete { key, range_end, .. } = op {
                let span = KeyRange::new(key, range_end);
                let from = (Bound::Included(key.as_str()), Bound::Unbounded);
                for (name, observations) in self.keys.range_mut::<str, _>(from) {
                    if span.ends_before(name) {
                        break;
                    }
                    observations.deletes.insert(at.revision.saturating_add(1));
                }
            }
        }
    }

    /// Records which revisions were created by unanswered calls, as inferred from later reads. `pinned` maps the index
    /// of each such call to the revision that the call created.
    pub(super) fn record_inferred_writers(
        &mut self,
        calls: &[ObservedCall<'h>],
        pinned: &BTreeMap<usize, i64>,
    ) {
        for (id, revision) in pinned {
            self.writes.push(*revision);
            self.writers.insert(*revision, *id);
            if let Op::Put { key, .. } = calls[*id].op {
                self.keys.entry(key).or_default().puts.insert(*revision);
            }
        }
        self.writes.sort_unstable();
    }

    /// Records that a read of the given key range at `revision` returned `pairs`. Every other known key in the range is
    /// recorded as absent at that revision.
    fn record_range(
        &mut self,
        key: &str,
        range_end: &str,
        pairs: &'h [ReturnedKeyValue],
        revision: i64,
    ) {
        let span = KeyRange::new(key, range_end);
        for (name, observations) in self
            .keys
            .range_mut::<str, _>((Bound::Included(key), Bound::Unbounded))
        {
            if span.ends_before(name) {
                break;
            }
            let found = pairs.iter().find(|pair| pair.key == *name);
            observations.seen.insert(revision, found);
        }
    }

    /// Returns whether the write `op` is consistent with what later reads returned for the keys that it wrote. `after`
    /// is the keyspace just after `op` was executed.
    pub(super) fn is_write_consistent(&self, op: &Op, after: &Keyspace) -> bool {
        let revision = after.revision();
        let made = self.pairs_by_revision.get(&revision).into_iter().flatten();
        for (key, pair) in made {
            if after.pair(key) != Some(*pair) {
                return false;
            }
        }
        let mut fits = true;
        for_each_written(op, &mut |key, range_end| {
            let span = KeyRange::new(key, range_end);
            for (name, observations) in self
                .keys
                .range::<str, _>((Bound::Included(key), Bound::Unbounded))
            {
                if span.ends_before(name) {
                    break;
                }
                let written = after.pair(name);
                let is_new = written.is_none_or(|pair| pair.mod_revision == revision);
                fits &=
                    !is_new || self.is_consistent_with_next_read(observations, written, revision);
            }
        });
        fits
    }

    /// Returns whether a write to a key at `revision` is consistent with the next read of that key. For a put,
    /// `written` is the key-value pair that the put stored. For a deletion, `written` is `None`.
    fn is_consistent_with_next_read(
        &self,
        observations: &ObservedKeyReadsAndWrites<'_>,
        written: Option<&ReturnedKeyValue>,
        revision: i64,
    ) -> bool {
        let Some((_, Some(seen))) = observations.seen.range(revision..).next() else {
            return true;
        };
        if seen.mod_revision <= revision || seen.create_revision > revision {
            return seen.mod_revision >= revision
                && (seen.mod_revision > revision || written == Some(*seen));
        }
        let Some(written) = written else {
            return false; // The key is deleted here, but is later seen with an earlier create revision.
        };
        let missing = self.missing_puts(observations, written, seen);
        written.create_revision == seen.create_revision
            && missing >= 0
            && missing <= self.count_unattributed(revision, seen.mod_revision)
    }

    /// Returns how many times unanswered calls must have put a key between two of its versions. `pair` is the earlier
    /// version, and `seen` is the later one. The result is the difference between their version numbers, minus the
    /// number of puts that are already known to lie between them.
    fn missing_puts(
        &self,
        observations: &ObservedKeyReadsAndWrites<'_>,
        pair: &ReturnedKeyValue,
        seen: &ReturnedKeyValue,
    ) -> i64 {
        if seen.mod_revision <= pair.mod_revision {
            return 0;
        }
        let (from, to) = (
            Bound::Excluded(pair.mod_revision),
            Bound::Included(seen.mod_revision),
        );
        let by_known =
            i64::try_from(observations.puts.range((from, to)).count()).unwrap_or(i64::MAX);
        seen.version
            .saturating_sub(pair.version)
            .saturating_sub(by_known)
    }

    /// Counts the unattributed revisions after `first`, up to and including `last`. A revision is unattributed if the
    /// responses do not show which call created it.
    fn count_unattributed(&self, first: i64, last: i64) -> i64 {
        let upto = |revision: i64| self.writes.partition_point(|made| *made <= revision);
        let made = upto(last) - upto(first);
        last.saturating_sub(first)
            .saturating_sub(i64::try_from(made).unwrap_or(0))
    }

    /// Returns the priority with which the search should try `op` as the next call in `state`. `op` is a write whose
    /// outcome is unknown. Writes with a smaller priority value are tried first.
    pub(super) fn priority(&self, op: &Op, state: &Keyspace) -> IndeterminateWriteSearchPriority {
        let (Op::Put { key, .. } | Op::Delete { key, .. }) = op else {
            return IndeterminateWriteSearchPriority::Unobserved;
        };
        let Some(observations) = self.keys.get(key.as_str()) else {
            return IndeterminateWriteSearchPriority::Unobserved;
        };
        let Some((at, seen)) = observations.seen.range(state.revision()..).next() else {
            return IndeterminateWriteSearchPriority::Unobserved;
        };
        let pair = state.pair(key);
        let is_put = matches!(op, Op::Put { .. });
        match (pair, seen) {
            (Some(pair), Some(seen)) if pair.create_revision == seen.create_revision => {
                if is_put && self.missing_puts(observations, pair, seen) > 0 {
                    return IndeterminateWriteSearchPriority::NeededBy(seen.mod_revision);
                }
                IndeterminateWriteSearchPriority::Unobserved
            }
            // The current pair must be deleted before the next observation.
            (Some(_), _) if !is_put => IndeterminateWriteSearchPriority::NeededBy(*at),
            // A pair that is put now would have to be deleted again.
            (None, _) if is_put => IndeterminateWriteSearchPriority::Conflicting,
            _ => IndeterminateWriteSearchPriority::Unobserved,
        }
    }

    /// Finds the unanswered calls that must have taken effect, because a read returned a key-value pair that no other
    /// call can have written. `optional` holds the indices of the unanswered calls.
    ///
    /// Returns a map from the index of each call that was found to the revision that the call created.
    ///
    /// # Errors
    /// Fails if a read returned a key-value pair that no call at all can have written. The error identifies that pair.
    pub(super) fn infer_writers(
        &self,
        calls: &[ObservedCall<'_>],
        optional: &[usize],
    ) -> Result<BTreeMap<usize, i64>, KeyValuePairWithUnknownWriter> {
        let mut pinned = BTreeMap::new();
        for (revision, pairs) in &self.pairs_by_revision {
            let can_have_written = |id: &usize| {
                let op = calls[*id].op;
                pairs
                    .iter()
                    .all(|(key, pair)| may_write(op, key, &pair.value))
            };
            let orphan = KeyValuePairWithUnknownWriter {
                revision: *revision,
                key: pairs.keys().next().copied().unwrap_or_default().to_owned(),
            };
            if let Some(writer) = self.writers.get(revision) {
                if !can_have_written(writer) {
                    return Err(orphan);
                }
                continue;
            }
            let mut writers = optional.iter().copied().filter(can_have_written);
            match (writers.next(), writers.next()) {
                (None, _) => return Err(orphan),
                // Only puts are pinned. A transaction's branch is unknown, and so are its other writes.
                (Some(id), None) if matches!(calls[id].op, Op::Put { .. }) => {
                    if pinned.insert(id, *revision).is_some() {
                        return Err(orphan); // One put cannot create two revisions.
                    }
                }
                (Some(_), _) => {}
            }
        }
        Ok(pinned)
    }
}

/// Calls the closure `each` once for every key range that `op` may write. The closure's arguments are the first key and
/// the range end.
fn for_each_written(op: &Op, each: &mut dyn FnMut(&str, &str)) {
    for op in leaf_ops(op) {
        match op {
            Op::Put { key, .. } => each(key, ""),
            Op::Delete { key, range_end, .. } => each(key, range_end),
            _ => {}
        }
    }
}

/// Returns whether the operation can write more than one key.
fn writes_several(op: &Op) -> bool {
    let mut written = BTreeSet::new();
    let mut is_range = false;
    for_each_written(op, &mut |key, range_end| {
        is_range |= !range_end.is_empty();
        written.insert(key.to_owned());
    });
    is_range || written.len() > 1
}

/// Returns whether the operation can write `value` to `key`.
fn may_write(op: &Op, key: &str, value: &str) -> bool {
    leaf_ops(op)
        .any(|op| matches!(op, Op::Put { key: to, value: what, .. } if to == key && what == value))
}
