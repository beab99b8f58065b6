//! A map for keys that are mostly consecutive, such as call numbers and log indices.
//!
//! For a valid history, the map is a vector. An outlying key, which only a malformed file contains, costs one tree node
//! instead of an allocation proportional to the key.

use std::collections::BTreeMap;

/// Extra length that the vector of values may have. The vector may grow until its length is twice the number of stored
/// values plus this constant.
const SLACK: u64 = 1024;

/// An ordered map with `u64` keys, optimised for consecutive keys.
#[derive(Clone, Debug)]
pub(crate) struct DenseMap<T> {
    /// Values of the small keys. The value of key `k` is at index `k`.
    dense: Vec<Option<T>>,
    /// Values whose keys are too large for the vector `dense`.
    sparse: BTreeMap<u64, T>,
    /// Total number of values.
    count: u64,
}

impl<T> Default for DenseMap<T> {
    fn default() -> Self {
        DenseMap {
            dense: Vec::new(),
            sparse: BTreeMap::new(),
            count: 0,
        }
    }
}

impl<T> DenseMap<T> {
    pub(crate) fn get(&self, number: &u64) -> Option<&T> {
        match self.dense_index(*number) {
            Some(slot) => self.dense[slot].as_ref(),
            None => self.sparse.get(number),
        }
    }

    /// Returns a mutable reference to the value for a key.
    pub(crate) fn get_mut(&mut self, number: &u64) -> Option<&mut T> {
        match self.dense_index(*number) {
            Some(slot) => self.dense[slot].as_mut(),
            None => self.sparse.get_mut(number),
        }
    }

    pub(crate) fn contains_key(&self, number: &u64) -> bool {
        self.get(number).is_some()
    }

    /// Inserts a value and returns the key's previous value.
    pub(crate) fn insert(&mut self, number: u64, value: T) -> Option<T> {
        self.grow_to(number);
        let old = match self.dense_index(number) {
            Some(slot) => self.dense[slot].replace(value),
            None => self.sparse.insert(number, value),
        };
        self.count += u64::from(old.is_none());
        old
    }

    /// Iterates over keys and values in key order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        let near = (0..).zip(&self.dense);
        let near = near.filter_map(|(number, value)| value.as_ref().map(|value| (number, value)));
        near.chain(self.sparse.iter().map(|(number, value)| (*number, value)))
    }

    /// Iterates over the values in key order.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.iter().map(|(_, value)| value)
    }

    fn dense_index(&self, number: u64) -> Option<usize> {
        let slot = usize::try_from(number).ok()?;
        (slot < self.dense.len()).then_some(slot)
    }

    /// Grows the dense vector so that `number` is a valid index, unless the vector would then be mostly empty.
    fn grow_to(&mut self, number: u64) {
        let Some(length) = usize::try_from(number).ok().and_then(|n| n.checked_add(1)) else {
            return;
        };
        if length <= self.dense.len() || number >= 2 * self.count + SLACK {
            return;
        }
        self.dense.resize_with(length, || None);
        while let Some(first) = self.sparse.first_entry() {
            if *first.key() > number {
                break;
            }
            let (number, value) = first.remove_entry();
            let slot = usize::try_from(number)
                .expect("a key that is small enough for the dense vector fits in usize");
            self.dense[slot] = Some(value);
        }
    }
}

impl<T> std::ops::Index<&u64> for DenseMap<T> {
    type Output = T;

    /// Returns the value for a key. Panics if the key is absent.
    fn index(&self, number: &u64) -> &T {
        self.get(number)
            .expect("the caller looks up only keys that it has inserted")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Inserts the keys in order, and compares the map with a `BTreeMap` after each insertion.
    fn check(numbers: impl IntoIterator<Item = u64>) -> DenseMap<u64> {
        let (mut ours, mut plain) = (DenseMap::default(), BTreeMap::new());
        for (value, number) in (0..).zip(numbers) {
            assert_eq!(ours.get(&number), plain.get(&number));
            assert_eq!(ours.insert(number, value), plain.insert(number, value));
            assert!(ours.contains_key(&number));
            *ours.get_mut(&number).unwrap() += 1;
            *plain.get_mut(&number).unwrap() += 1;
            assert_eq!(ours[&number], plain[&number]);
        }
        let pairs: Vec<_> = plain
            .iter()
            .map(|(number, value)| (*number, value))
            .collect();
        assert_eq!(ours.iter().collect::<Vec<_>>(), pairs);
        assert_eq!(ours.values().count(), plain.len());
        ours
    }

    #[test]
    fn map_behaves_like_a_btree_map() {
        check(1..5000);
        check((1..5000).rev());
        check([7, 7, u64::MAX, 0, u64::MAX, 1 << 40, 3]);
        // These keys start in the sparse part and move to the vector as the map fills.
        check([4000, 3000, 5000].into_iter().chain(0..2500));
        let mixed = (0..5000_u64).map(|number| number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 51);
        check(mixed);
    }

    #[test]
    fn very_large_keys_do_not_grow_the_dense_vector() {
        let few = check([u64::MAX, 1 << 50, 1 << 30, 1]);
        assert!(few.dense.len() <= 2);
        let many = check((0..1000).map(|number| number * 1000));
        assert!(many.dense.len() <= 4000);
    }
}
