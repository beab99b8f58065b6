//! Configurations of the beam search, and the rules that decide which of them to keep. A configuration summarises one
//! valid order of the calls so far.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::ops::{BitAnd, BitOr, Sub};
use std::rc::Rc;
use xxhash_rust::xxh3::Xxh3;

/// Cost, in the ranking of configurations, of using up a blind write with an unknown outcome. It exceeds
/// [`CONDITIONAL_COST`] because a blind write can explain a later response in any state.
const WRITE_COST: usize = 3;

/// Cost, in the ranking of configurations, of using up a call that has an unknown outcome and whose effect depends on
/// the state, such as a compare-and-set.
const CONDITIONAL_COST: usize = 2;

/// Number of counters in `Configuration::used` that count as one step or one stored state in the search budget.
const COUNTERS_PER_UNIT: usize = 32;

/// Number of comparisons between two configurations that are charged to the budget as one step.
const COMPARISONS_PER_STEP: usize = 4;

/// Summary of one valid order of the calls up to some point of a history. It holds all that matters for extending the
/// order: the object's state, and the calls that must or may still be appended.
#[derive(Clone)]
pub(super) struct Configuration<S> {
    pub(super) state: S,
    state_hash: u128,
    /// Calls in progress that must be appended to the order before they return.
    pub(super) required: SlotSet,
    /// Calls in progress that may be appended to the order, apart from reads. A blind write can be in this set without
    /// being in `required`: it may already have taken effect unnoticed, just before another blind write.
    pub(super) available: SlotSet,
    /// Whether the order ends with a blind write or a call with an unknown outcome, with no read after it. Appending a
    /// blind write is then pointless, because it would erase the effect of that last call.
    pub(super) is_last_call_unobserved: bool,
    /// For each group of identical calls with an unknown outcome, the number of its calls that are in the order.
    used: Rc<[usize]>,
    /// Total cost of the calls with an unknown outcome that are in the order. The search prefers a low cost.
    cost: usize,
}

impl<S: Hash> Configuration<S> {
    /// Creates the configuration of the empty order. `groups` is the number of groups of identical calls with an
    /// unknown outcome.
    pub(super) fn initial(state: S, groups: usize) -> Self {
        Configuration {
            state_hash: hash(&state),
            state,
            required: SlotSet::default(),
            available: SlotSet::default(),
            is_last_call_unobserved: false,
            used: vec![0; groups].into(),
            cost: 0,
        }
    }

    /// Returns a copy of this configuration in which the object has the state `state`.
    pub(super) fn with_state(&self, state: S) -> Self {
        Configuration {
            state_hash: hash(&state),
            state,
            used: Rc::clone(&self.used),
            ..*self
        }
    }
}

impl<S> Configuration<S> {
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

    /// Returns the approximate memory use of this configuration, in the unit of `Budget::states`.
    pub(super) fn size(&self) -> usize {
        1 + self.used.len() / COUNTERS_PER_UNIT
    }

    /// Returns whether this configuration makes `other` redundant, which must have the same state. It does if every
    /// call that it requires is also required by `other`, and every call that `other` can append is also open to it.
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

/// A set of configurations in which none makes another one redundant.
pub(super) struct ConfigurationSet<S> {
    /// Slots of the calls that are neither read-only nor blind writes. One configuration can make another redundant
    /// only if both still require the same of these calls.
    updates: SlotSet,
    /// The configurations, by the hash of their state and by the slots in `updates` that they require.
    buckets: BTreeMap<(u128, SlotSet), Vec<Configuration<S>>>,
    size: usize,
}

impl<S> ConfigurationSet<S> {
    /// Creates an empty set. `updates` holds the slots of the calls that are neither read-only nor blind writes.
    pub(super) fn new(updates: SlotSet) -> Self {
        ConfigurationSet {
            updates,
            buckets: BTreeMap::new(),
            size: 0,
        }
    }

    /// Adds the configuration `new`, unless a member of the set makes it redundant, and returns whether it was added.
    /// The work is added to the step counter `steps`.
    pub(super) fn insert(&mut self, new: Configuration<S>, steps: &mut u64) -> bool {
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

    pub(super) fn into_vec(self) -> Vec<Configuration<S>> {
        self.buckets.into_values().flatten().collect()
    }
}

/// Keeps the `width` most promising of `configurations`, and returns whether all were kept. `writes` holds the slots of
/// the blind writes.
pub(super) fn keep_best<S>(
    configurations: &mut Vec<Configuration<S>>,
    width: usize,
    writes: SlotSet,
) -> bool {
    if configurations.len() <= width {
        return true;
    }
    // A required call that depends on the state may yet need a call with an unknown outcome to become valid.
    let penalty = |one: &Configuration<S>| one.cost + (one.required - writes).len();
    configurations.sort_by_key(|one| (penalty(one), std::cmp::Reverse(one.available.len())));
    // Configurations that differ only in the used calls with an unknown outcome must not crowd out all others, so each
    // such variant ranks lower than the one before it.
    let mut variants: BTreeMap<_, usize> = BTreeMap::new();
    let mut ranked = Vec::from_iter(configurations.drain(..).map(|one| {
        let earlier = variants
            .entry((one.state_hash, one.required, one.available))
            .or_default();
        *earlier += 1;
        (penalty(&one) + *earlier * WRITE_COST, one)
    }));
    ranked.sort_by_key(|(rank, _)| *rank);
    configurations.extend(ranked.into_iter().take(width).map(|(_, one)| one));
    false
}

/// A set of calls in progress, as a bit set. Each call is identified by its slot, a small number that is reused after
/// the call has returned.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SlotSet(u128);

impl SlotSet {
    /// Number of slots, and so the largest number of concurrent calls that the beam search supports.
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

impl BitAnd for SlotSet {
    type Output = SlotSet;

    fn bitand(self, other: SlotSet) -> SlotSet {
        SlotSet(self.0 & other.0)
    }
}

impl BitOr for SlotSet {
    type Output = SlotSet;

    fn bitor(self, other: SlotSet) -> SlotSet {
        SlotSet(self.0 | other.0)
    }
}

impl Sub for SlotSet {
    type Output = SlotSet;

    fn sub(self, other: SlotSet) -> SlotSet {
        SlotSet(self.0 & !other.0)
    }
}
