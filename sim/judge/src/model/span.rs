//! Key ranges, and the check whether a list of granted permissions covers a key range. The check simply sorts and scans
//! the permissions, and deliberately avoids the data structures of a fast implementation.

use crate::record::{Grant, GrantKind};

/// The special value of `range_end` with which an etcd request selects every key that is greater than or equal to its
/// `key`.
const OPEN_END: &str = "\0";

/// A range of keys that includes its first key and excludes its end. The range may also have no end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    first: Vec<u8>,
    /// Exclusive end of the range, or `None` if it is unbounded.
    end: Option<Vec<u8>>,
}

impl KeyRange {
    /// Creates the key range that `key` and `range_end` denote in an etcd request or permission.
    pub fn new(key: &str, range_end: &str) -> KeyRange {
        let first = key.as_bytes().to_vec();
        let end = match range_end {
            // The successor of a key is the key followed by a zero byte.
            "" => Some([key.as_bytes(), &[0]].concat()),
            OPEN_END => None,
            end => Some(end.as_bytes().to_vec()),
        };
        KeyRange { first, end }
    }

    /// Returns whether the range is empty, which is the case if its end is not greater than its first key.
    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.first)
    }

    /// Whether the range contains `key`.
    pub fn contains(&self, key: &str) -> bool {
        key.as_bytes() >= self.first.as_slice() && !self.ends_before(key)
    }

    /// Returns whether the range has no end, so that it contains every key from its first key onwards.
    pub fn is_open(&self) -> bool {
        self.end.is_none()
    }

    /// Whether the range contains every key of `other`.
    pub fn covers(&self, other: &KeyRange) -> bool {
        let reaches = match (&self.end, &other.end) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(end), Some(other_end)) => other_end <= end,
        };
        self.first <= other.first && reaches
    }

    /// Whether the two ranges overlap or are adjacent.
    pub fn touches(&self, other: &KeyRange) -> bool {
        let reaches = |one: &KeyRange, other: &KeyRange| match &one.end {
            None => true,
            Some(end) => other.first <= *end,
        };
        reaches(self, other) && reaches(other, self)
    }

    /// Whether the range begins before `key`.
    pub(crate) fn has_key_before(&self, key: &str) -> bool {
        self.first.as_slice() < key.as_bytes()
    }

    /// Returns whether the whole range lies before `key`. This is the case if the range's exclusive end is less than or
    /// equal to `key`.
    pub(crate) fn ends_before(&self, key: &str) -> bool {
        self.end
            .as_ref()
            .is_some_and(|end| key.as_bytes() >= end.as_slice())
    }
}

/// Whether `key` and `range_end` form a key range on which a permission can be granted.
pub(super) fn may_be_granted(key: &str, range_end: &str) -> bool {
    !key.is_empty() && !KeyRange::new(key, range_end).is_empty()
}

/// Returns the first key in `span` that none of `grants` covers. If `to_write` is true, each key needs write permission.
/// Otherwise each key needs read permission.
pub(super) fn first_uncovered<'a>(
    grants: impl Iterator<Item = &'a Grant>,
    to_write: bool,
    span: &KeyRange,
) -> Option<Vec<u8>> {
    let unwanted = if to_write {
        GrantKind::Read
    } else {
        GrantKind::Write
    };
    let mut pieces: Vec<KeyRange> = grants
        .filter(|grant| grant.kind != unwanted)
        .map(|grant| KeyRange::new(&grant.key, &grant.range_end))
        .collect();
    pieces.sort_by(|a, b| a.first.cmp(&b.first));
    // For an empty range, the permission on its start key decides.
    let first_key = KeyRange {
        first: span.first.clone(),
        end: Some([&span.first[..], &[0]].concat()),
    };
    let span = if span.is_empty() { &first_key } else { span };
    let mut reached = span.first.clone();
    for piece in pieces {
        if piece.first > reached {
            break;
        }
        reached = reached.max(piece.end?);
        if span.end.as_ref().is_some_and(|end| reached >= *end) {
            return None;
        }
    }
    Some(reached)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(grants: &[(&str, &str)], requested: (&str, &str), expected: bool) {
        let grants: Vec<Grant> = grants
            .iter()
            .map(|(key, end)| Grant {
                kind: GrantKind::Read,
                key: (*key).into(),
                range_end: (*end).into(),
            })
            .collect();
        let span = KeyRange::new(requested.0, requested.1);
        assert_eq!(
            first_uncovered(grants.iter(), false, &span).is_none(),
            expected,
            "{grants:?} {requested:?}"
        );
        assert!(
            first_uncovered(grants.iter(), true, &span).is_some(),
            "a read grant must not permit writing"
        );
    }

    #[test]
    fn permissions_must_cover_every_key_of_the_requested_range() {
        check(&[("a", "")], ("a", ""), true);
        check(&[("a", "")], ("b", ""), false);
        check(&[("a", "")], ("a", "b"), false);
        check(&[("a", "c")], ("b", ""), true);
        check(&[("a", "c")], ("c", ""), false);
        check(&[("a", "c"), ("c", "e")], ("b", "d"), true);
        check(&[("c", "e"), ("a", "b")], ("a", "d"), false);
        check(&[("a", "c")], ("a", "\0"), false);
        check(&[("b", "\0")], ("c", "\0"), true);
        check(&[("b", "\0")], ("a", ""), false);
        check(&[("a", ""), ("a\0", "b")], ("a", "b"), true);
        check(&[("a", "z"), ("b", "c")], ("d", "y"), true);
        check(&[("a", "z")], ("c", "b"), true);
        check(&[("a", "c")], ("c", "c"), false);
    }

    #[test]
    fn key_range_methods_detect_touching_and_covering_ranges() {
        let span = |(key, end)| KeyRange::new(key, end);
        for (one, other, touch, cover) in [
            (("a", "c"), ("b", ""), true, true),
            (("a", "c"), ("c", ""), true, false),
            (("a", "c"), ("c", "d"), true, false),
            (("a", "c"), ("ca", "d"), false, false),
            (("a", "c"), ("b", "\0"), true, false),
            (("a", "\0"), ("b", "\0"), true, true),
            (("a", ""), ("a\0", ""), true, false),
            (("a", ""), ("b", ""), false, false),
        ] {
            let (one, other) = (span(one), span(other));
            assert_eq!(one.touches(&other), touch, "{one:?} {other:?}");
            assert_eq!(other.touches(&one), touch, "{one:?} {other:?}");
            assert_eq!(one.covers(&other), cover, "{one:?} {other:?}");
        }
    }

    #[test]
    fn permission_cannot_be_granted_on_an_empty_key_or_an_empty_range() {
        assert!(may_be_granted("a", ""));
        assert!(may_be_granted("a", "\0"));
        assert!(may_be_granted("\0", "\0"));
        assert!(may_be_granted("a", "b"));
        assert!(!may_be_granted("", ""));
        assert!(!may_be_granted("", "\0"));
        assert!(!may_be_granted("b", "b"));
        assert!(!may_be_granted("b", "a"));
    }
}
