//! The candidate orders of the beam search, and the rules that decide which of them to keep. A candidate order is one
//! valid order of the calls so far, of which only a summary is stored.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::ops::{BitAnd, BitOr, Sub};
use std::rc::Rc;
use xxhash_rust::xxh3::Xxh3;

/// Penalty in the beam search's ranking for a candidate order that includes a blind write with an unknown outcome. A
/// blind write does not depend on the previous state.
///
/// An order can include each such write only once. While the write is unused, it can explain a later response in any
/// state. Using it therefore costs more than [`CONDITIONAL_COST`].
const WRITE_COST: usize = 3;

/// Penalty in the beam search's ranking for a candidate order that includes a conditional call with an unknown outcome.
/// The penalty is added once per call. A call is conditional if its effect depends on the state, like a
/// compare-and-set.
const CONDITIONAL_COST: usize = 2;

/// Number of elements of `PartialLinearization::used` that are charged to the search budget as one search step or one stored
/// state. Large candidate orders thus use up more of the budget than small ones.
const COUNTERS_PER_UNIT: usize = 32;

/// Number of comparisons that count as one step of the search budget. Each comparison tests whether one candidate order
/// makes another redundant.
const COMPARISONS_PER_STEP: usize = 4;

/// One valid order of the calls up to some point of a history, which the beam search tries to extend to a
/// linearization. Only what matters for extending the order is stored: the object's state, and the calls that must or
/// may still be appended.
#[derive(Clone)]
pub(super) struct PartialLinearization<S> {
    pub(super) state: S,
    state_hash: u128,
    /// Calls in progress that must be appended to the order before they return.
    pub(super) required: InProgressCallBitSet,
    /// The calls in progress that may still be appended to the order. Reads are never in this set.
    ///
    /// Most of these calls are also in `required`, the set of calls that must be appended. The exception is a blind
    /// write (a write that ignores the previous state) that may have been overwritten unseen by another blind write.
    /// Such a write is in this set only.
    pub(super) available: InProgressCallBitSet,
    /// Whether the last call in the order is a blind write, or a call with an unknown outcome, that no read has
    /// observed. A blind write ignores the previous state. Appending one now is pointless, because it would erase the
    /// effect of the unobserved call.
    pub(super) is_last_call_unobserved: bool,
    /// For each group of identical calls with an unknown outcome, the number of its calls that are in the order.
    used: Rc<[usize]>,
    /// Total penalty for the calls with an unknown outcome that this order includes. The beam search prefers orders
    /// with a low penalty, because they leave more of these calls available to explain later responses.
    cost: usize,
}

impl<S: Hash> PartialLinearization<S> {
    /// Creates an empty candidate order, in which the object has the state `state`. Identical calls with an unknown
    /// outcome form a group, and `groups` is the number of these groups.
    pub(super) fn initial(state: S, groups: usize) -> Self {
        PartialLinearization {
            state_hash: hash(&state),
            state,
            required: InProgressCallBitSet::default(),
            available: InProgressCallBitSet::default(),
            is_last_call_unobserved: false,
            used: vec![0; groups].into(),
            cost: 0,
        }
    }

    /// Returns a copy of this candidate order in which the object has the state `state`.
    pub(super) fn with_state(&self, state: S) -> Self {
        PartialLinearization {
            state_hash: hash(&state),
            state,
            used: Rc::clone(&self.used),
            ..*self
        }
    }
}

impl<S> PartialLinearization<S> {
    /// Returns how many calls of `group`, a group of identical calls with an unknown outcome, are in the order.
    pub(super) fn used_in_group(&self, group: usize) -> usize {
        self.used[group]
    }

    /// Records that the order includes one more call of `group`, a group of identical calls with an unknown outcome.
    pub(super) fn use_optional(&mut self, group: usize, is_write: bool) {
        Rc::make_mut(&mut self.used)[group] += 1;
        self.cost += if is_write {
            WRITE_COST
        } else {
            CONDITIONAL_COST
        };
    }

    /// Returns the approximate memory use of this candidate order, in the unit of `Budget::states`.
    pub(super) fn size(&self) -> usize {
        1 + self.used.len() / COUNTERS_PER_UNIT
    }

    /// Returns whether this candidate order makes `other` redundant. Both must lead to the same state of the object.
    ///
    /// `other` is redundant if all these conditions hold:
    ///
    /// - Every call that is still required in `self` is also required in `other`.
    /// - Every call that is still available in `other` is also available in `self`.
    /// - From each group of identical calls with an unknown outcome, `self` has used no more calls than `other`.
    /// - The penalty of `self` is not higher than that of `other`.
    fn dominates(&self, other: &Self) -> bool {
        let mut counters = self.used.iter().zip(other.used.iter());
        self.cost <= other.cost
            && (self.required - other.required).is_empty()
            && (other.available - self.available).is_empty()
            && (Rc::ptr_eq(&self.used, &other.used) || counters.all(|(own, other)| own <= other))
    }
}

fn hash(state: &impl Hash) -> u128 {
    let mut hasher = Xxh3::new();
    state.hash(&mut hasher);
    hasher.digest128()
}

/// A set of candidate orders for the beam search, without redundant ones. An order A is redundant if the set has an
/// order B that allows every continuation that A allows.
pub(super) struct PartialLinearizationSet<S> {
    /// The calls in progress that both read and change the state, such as a compare-and-set. One candidate order can
    /// make another redundant only if both still have to append the same calls from this set.
    updates: InProgressCallBitSet,
    /// The candidate orders, in groups. An order can be made redundant only by an order in the same group. The key of a
    /// group has two parts:
    ///
    /// - the hash of the object's state after the order;
    /// - the read-modify-write calls (see `updates`) that must still be appended to the order.
    buckets: BTreeMap<(u128, InProgressCallBitSet), Vec<PartialLinearization<S>>>,
    size: usize,
}

impl<S> PartialLinearizationSet<S> {
    /// Creates an empty set. `updates` holds the calls in progress that are neither read-only nor blind writes.
    pub(super) fn new(updates: InProgressCallBitSet) -> Self {
        PartialLinearizationSet {
            updates,
            buckets: BTreeMap::new(),
            size: 0,
        }
    }

    /// Adds the candidate order `new`, unless an order in the set makes it redundant. Returns whether `new` was added.
    /// Increases the search's step counter `steps` by the cost of the comparisons.
    pub(super) fn insert(&mut self, new: PartialLinearization<S>, steps: &mut u64) -> bool {
        let key = (new.state_hash, new.required & self.updates);
        let bucket = self.buckets.entry(key).or_default();
        *steps += (1 + bucket.len() * new.size() / COMPARISONS_PER_STEP) as u64;
        if bucket.iter().any(|old| old.dominates(&new)) {
            return false;
        }
        bucket.retain(|old| !new.dominates(old));
        self.size += new.size();
        bucket.push(new);
        true
    }

    /// Returns an upper bound on the memory use of the set, in the unit of `Budget::states`.
    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn into_vec(self) -> Vec<PartialLinearization<S>> {
        self.buckets.into_values().flatten().collect()
    }
}

/// Keeps only the `width` most promising candidate orders in `candidates`. Returns `true` if none had to be
/// dropped. `writes` holds the calls in progress that are blind writes.
pub(super) fn keep_best<S>(
    candidates: &mut Vec<PartialLinearization<S>>,
    width: usize,
    writes: InProgressCallBitSet,
) -> bool {
    if candidates.len() <= width {
        return true;
    }
    // A required call that depends on the state may yet need a call with an unknown outcome to become valid.
    let penalty = |one: &PartialLinearization<S>| one.cost + (one.required - writes).len();
    candidates.sort_by_key(|one| (penalty(one), std::cmp::Reverse(one.available.len())));
    // Many candidate orders can differ only in which calls of unknown outcome they include. They must not crowd out all
    // other orders, so each further one of them gets an extra penalty.
    let mut variants: BTreeMap<_, usize> = BTreeMap::new();
    let mut ranked = Vec::from_iter(candidates.drain(..).map(|one| {
        let earlier = variants
            .entry((one.state_hash, one.required, one.available))
            .or_default();
        *earlier += 1;
        (penalty(&one) + *earlier * WRITE_COST, one)
    }));
    ranked.sort_by_key(|(rank, _)| *rank);
    candidates.extend(ranked.into_iter().take(width).map(|(_, one)| one));
    false
}

/// A set of calls in progress, as a bit set. Each call is identified by its slot, a small number that is reused after
/// the call has returned.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct InProgressCallBitSet(u128);

impl InProgressCallBitSet {
    /// Maximum number of calls in the set. The beam search supports at most this many concurrent calls.
    pub(super) const CAPACITY: usize = u128::BITS as usize;

    pub(super) fn insert(&mut self, slot: usize) {
        self.0 |= 1 << slot;
    }

    pub(super) fn remove(&mut self, slot: usize) {
        self.0 &= !(1 << slot);
    }

    pub(super) fn contains(self, slot: usize) -> bool {
        self.0 & (1 << slot) != 0
    }

    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Returns the lowest slot that is not in the set.
    pub(super) fn first_absent(self) -> usize {
        self.0.trailing_ones() as usize
    }

    /// Iterates over the slots in the set, in ascending order.
    pub(super) fn iter(mut self) -> impl Iterator<Item = usize> {
        std::iter::from_fn(move || {
            let slot = (!self.is_empty()).then_some(self.0.trailing_zeros() as usize)?;
            self.remove(slot);
            Some(slot)
        })
    }
}

impl BitAnd for InProgressCallBitSet {
    type Output = InProgressCallBitSet;

    fn bitand(self, other: InProgressCallBitSet) -> InProgressCallBitSet {
        InProgressCallBitSet(self.0 & other.0)
    }
}

impl BitOr for InProgressCallBitSet {
    type Output = InProgressCallBitSet;

    fn bitor(self, other: InProgressCallBitSet) -> InProgressCallBitSet {
        InProgressCallBitSet(self.0 | other.0)
    }
}

impl Sub for InProgressCallBitSet {
    type Output = InProgressCallBitSet;

    fn sub(self, other: InProgressCallBitSet) -> InProgressCallBitSet {
        InProgressCallBitSet(self.0 & !other.0)
    }
}
