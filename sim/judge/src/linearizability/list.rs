//! An array-backed doubly linked list, used for the calls that are not yet in the linearization. Removing elements, and
//! restoring them in reverse order, takes constant time per element (Knuth's dancing links, as in Lowe's
//! linearizability testers).

/// Link value which means that there is no neighbour. It is stored as the predecessor of the first element and as the
/// successor of the last element.
const NONE: usize = usize::MAX;

/// A doubly linked list of distinct `usize` indices. All indices are below a bound that is fixed when the list is
/// created. Removing an element takes constant time, and so does undoing the removal.
#[derive(Debug)]
pub(crate) struct UndoableLinkedList {
    after: Vec<usize>,
    before: Vec<usize>,
    member: Vec<bool>,
    first: usize,
}

impl UndoableLinkedList {
    /// Creates a list of `ids`, which must be distinct and below `bound`.
    pub(crate) fn of(ids: &[usize], bound: usize) -> UndoableLinkedList {
        let mut list = UndoableLinkedList {
            after: vec![NONE; bound],
            before: vec![NONE; bound],
            member: vec![false; bound],
            first: ids.first().copied().unwrap_or(NONE),
        };
        for pair in ids.windows(2) {
            list.after[pair[0]] = pair[1];
            list.before[pair[1]] = pair[0];
        }
        for id in ids {
            list.member[*id] = true;
        }
        list
    }

    /// Returns whether `id` was one of the list's initial elements. The result stays `true` after `id` has been
    /// removed.
    pub(crate) fn was_created_with(&self, id: usize) -> bool {
        self.member[id]
    }

    pub(crate) fn first(&self) -> Option<usize> {
        to_option(self.first)
    }

    pub(crate) fn after(&self, id: usize) -> Option<usize> {
        to_option(self.after[id])
    }

    /// Removes `id` from the list. The removed element still remembers its neighbours, so that it can be restored
    /// later. Does nothing if the list was not created with `id`.
    pub(crate) fn remove(&mut self, id: usize) {
        if !self.member[id] {
            return;
        }
        let (before, after) = (self.before[id], self.after[id]);
        self.join(before, after);
    }

    /// Puts `id` back into the list at its old position. `id` must be the most recently removed element,
    /// unless the list was not created with it.
    pub(crate) fn restore(&mut self, id: usize) {
        if !self.member[id] {
            return;
        }
        let (before, after) = (self.before[id], self.after[id]);
        self.join(before, id);
        if let Some(after) = to_option(after) {
            self.before[after] = id;
        }
    }

    fn join(&mut self, before: usize, after: usize) {
        match to_option(before) {
            Some(before) => self.after[before] = after,
            None => self.first = after,
        }
        if let Some(after) = to_option(after) {
            self.before[after] = before;
        }
    }
}

fn to_option(id: usize) -> Option<usize> {
    (id != NONE).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::UndoableLinkedList;

    fn numbers(list: &UndoableLinkedList) -> Vec<usize> {
        std::iter::successors(list.first(), |id| list.after(*id)).collect()
    }

    #[test]
    fn removed_elements_can_be_restored_in_reverse_order() {
        let mut list = UndoableLinkedList::of(&[4, 2, 7, 0], 9);
        for (taken, left) in [(4, [2, 7, 0].as_slice()), (7, &[2, 0]), (0, &[2]), (2, &[])] {
            list.remove(taken);
            assert_eq!(numbers(&list), left);
        }
        for (put, then) in [
            (2, [2].as_slice()),
            (0, &[2, 0]),
            (7, &[2, 7, 0]),
            (4, &[4, 2, 7, 0]),
        ] {
            list.restore(put);
            assert_eq!(numbers(&list), then);
        }
        assert!(list.was_created_with(7));
        assert!(!list.was_created_with(1));
    }
}
