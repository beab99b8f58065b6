//! Finds the puts and appends from which a value that was read can have been built.
//!
//! A search for substrings would find too many: `a1` occurs in `a12`, but no append explains the `2` that is left.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The strings that calls of one kind wrote.
#[derive(Default)]
pub(super) struct Pieces<'h> {
    /// Whether each string is part of a value that was read.
    is_observed: BTreeMap<Cow<'h, str>, bool>,
    lengths: BTreeSet<usize>,
}

impl<'h> Pieces<'h> {
    pub(super) fn insert(&mut self, piece: Cow<'h, str>) {
        self.lengths.insert(piece.len());
        self.is_observed.insert(piece, false);
    }

    pub(super) fn is_observed(&self, piece: &str) -> bool {
        self.is_observed[piece]
    }

    /// Marks the pieces of every way to split `value` into at most one put and any number of appends.
    pub(super) fn mark_observed(value: &str, puts: &mut Self, appends: &mut Self) {
        // Backwards, find the positions from which appends lead to the end of the value.
        let (mut ends, mut ranges) = (BTreeSet::from([value.len()]), Vec::new());
        let mut reached = BTreeSet::from([0]);
        while let Some(end) = ends.pop_last() {
            if puts.mark(&value[..end]) {
                reached.insert(end);
            }
            for length in appends.lengths.range(1..end + 1) {
                let piece = value.get(end - length..end);
                if piece.is_some_and(|it| appends.is_observed.contains_key(it)) {
                    ends.insert(end - length);
                    ranges.push(end - length..end);
                }
            }
        }
        // Forwards, keep the appends that can follow a put or the initial value.
        for range in ranges.into_iter().rev() {
            if reached.contains(&range.start) {
                reached.insert(range.end);
                appends.mark(&value[range]);
            }
        }
    }

    /// Marks `piece`, and returns whether a call wrote it.
    fn mark(&mut self, piece: &str) -> bool {
        let is_observed = self.is_observed.get_mut(piece);
        is_observed.map(|it| *it = true).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::Pieces;

    #[test]
    fn only_pieces_of_a_complete_split_are_observed() {
        for (value, expected) in [
            ("p12,112,", "p 112, 12,"),
            ("p112,", "p 112,"),
            ("112,é", "112, é"),
            ("pq", "pq"),
            ("p12,?", ""),
        ] {
            let mut kinds = [Pieces::default(), Pieces::default()];
            for (pieces, texts) in kinds.iter_mut().zip(["p pq", "12, 112, 11 é"]) {
                texts.split(' ').for_each(|it| pieces.insert(it.into()));
            }
            let [puts, appends] = &mut kinds;
            Pieces::mark_observed(value, puts, appends);
            let all = kinds.iter().flat_map(|it| &it.is_observed);
            let observed = Vec::from_iter(all.filter(|it| *it.1).map(|it| it.0.as_ref()));
            assert_eq!(observed.join(" "), expected, "{value}");
        }
    }
}
