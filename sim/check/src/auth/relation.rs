//! A persistent set of pairs that can be looked up from either side.

use imbl::{OrdMap, OrdSet};

#[derive(Clone, PartialEq, Hash)]
pub(super) struct Relation<H: Ord, I: Ord> {
    items: OrdMap<H, OrdSet<I>>,
    holders: OrdMap<I, OrdSet<H>>,
}

impl<H: Ord, I: Ord> Default for Relation<H, I> {
    fn default() -> Self {
        Relation {
            items: OrdMap::new(),
            holders: OrdMap::new(),
        }
    }
}

impl<H: Ord + Clone, I: Ord + Clone> Relation<H, I> {
    pub(super) fn insert(&mut self, holder: &H, item: &I) {
        let items = self.items.entry(holder.clone()).or_default();
        items.insert(item.clone());
        let holders = self.holders.entry(item.clone()).or_default();
        holders.insert(holder.clone());
    }

    pub(super) fn remove(&mut self, holder: &H, item: &I) {
        self.items.entry(holder.clone()).or_default().remove(item);
        self.holders.entry(item.clone()).or_default().remove(holder);
    }

    pub(super) fn remove_holder(&mut self, holder: &H) {
        for item in &self.held_by(holder) {
            self.remove(holder, item);
        }
    }

    pub(super) fn held_by(&self, holder: &H) -> OrdSet<I> {
        self.items.get(holder).cloned().unwrap_or_default()
    }

    pub(super) fn holders_of(&self, item: &I) -> OrdSet<H> {
        self.holders.get(item).cloned().unwrap_or_default()
    }

    pub(super) fn pairs(&self) -> impl Iterator<Item = (&H, &I)> {
        let items = self.items.iter();
        items.flat_map(|(holder, items)| items.iter().map(move |item| (holder, item)))
    }
}

/// Returns the intersection of two sets, in time that depends on the smaller one.
pub(super) fn common<'s, T: Ord>(
    one: &'s OrdSet<T>,
    other: &'s OrdSet<T>,
) -> impl Iterator<Item = &'s T> {
    let mut sets = [one, other];
    sets.sort_by_key(|set| set.len());
    sets[0].iter().filter(move |item| sets[1].contains(*item))
}
