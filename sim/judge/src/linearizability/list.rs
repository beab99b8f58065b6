//! An array-backed doubly linked list of the calls that have not been placed yet. Removing an element and restoring it
//! in reverse order take constant time (Knuth's dancing links, as in Lowe's linearizability testers).

/// Sentinel index before the first element and after the last.
const NONE: usize = usize::MAX;

/// A doubly linked list of distinct indices below a bound, with constant-time removal and undo.
#[derive(Debug)]
pub(crate) struct List {
    after: Vec<usize>,
    before: Vec<usize>,
    member: Vec<bool>,
    first: usize,
}

impl List {
    /// Creates a list of `ids`, which must be distinct and below `bound`.
    pub(crate) fn of(ids: &[usize], bound: usize) -> List {
        let mut list = List {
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

    /// Returns whether the list was created with `id`, even if `id` has been removed since.
    pub(crate) fn holds(&self, id: usize) -> bool {
        self.member[id]
    }

    /// Returns the first element.
    pub(crate) fn first(&self) -> Option<usize> {
        some(self.first)
    }

    /// Returns the element after `id`.
    pub(crate) fn after(&self, id: usize) -> Option<usize> {
        some(self.after[id])
    }

    /// Unlinks `id`. The element keeps its own links, so that it can be restored.
    pub(crate) fn remove(&mut self, id: usize) {
        let (before, after) = (self.before[id], self.after[id]);
        self.join(before, after);
    }

    /// Relinks `id`, which must be the most recently removed element.
    pub(crate) fn restore(&mut self, id: usize) {
        let (before, after) = (self.before[id], self.after[id]);
        self.join(before, id);
        if let Some(after) = some(after) {
            self.before[after] = id;
        }
    }

    fn join(&mut self, before: usize, after: usize) {
        match some(before) {
            Some(before) => self.after[before] = after,
            None => self.first = after,
        }
        if let Some(after) = some(after) {
            self.before[after] = before;
        }
    }
}

fn some(id: usize) -> Option<usize> {
    (id != NONE).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::List;

    fn numbers(list: &List) -> Vec<usize> {
        std::iter::successors(list.first(), |id| list.after(*id)).collect()
    }

    #[test]
    fn what_is_taken_out_can_be_put_back() {
        let mut list = List::of(&[4, 2, 7, 0], 9);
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
        assert!(list.holds(7));
        assert!(!list.holds(1));
    }
}
