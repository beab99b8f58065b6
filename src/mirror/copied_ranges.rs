//! Records how far an update that takes several transactions has got. Without this record, a key that an interrupted
//! update has copied and a client has since deleted would look like a new key, and would be copied again.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

/// Limits on the number of ranges and on the length of their ends, which keep the position key small. Beyond them, some
/// keys count as copied at an earlier revision than they were.
const RANGES_MAX: usize = 16;
const END_BYTES_MAX: usize = 1024;

/// All keys before `end` have been copied as they were at `revision` of the source.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CopiedRange {
    end: Vec<u8>,
    revision: i64,
}

/// The progress of an unfinished update, which proceeds in key order. After an interruption it starts again at the first
/// key, with a later revision. So each range has a later revision and an earlier end than the one before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CopiedRanges(Vec<CopiedRange>);

impl CopiedRanges {
    /// Records that all keys before `end` have been copied at `revision`, which is not older than any recorded one.
    pub(super) fn add(&mut self, end: &[u8], revision: i64) {
        let end = end[..end.len().min(END_BYTES_MAX)].to_vec();
        self.0.retain(|range| range.end > end);
        if self.0.last().is_some_and(|last| last.revision == revision) {
            return;
        }
        self.0.truncate(RANGES_MAX - 1);
        self.0.push(CopiedRange { end, revision });
    }

    /// Returns the latest revision at which the update has copied `key`.
    pub(super) fn revision_of(&self, key: &[u8]) -> Option<i64> {
        let range = self.0.iter().rfind(|range| key < range.end.as_slice())?;
        Some(range.revision)
    }

    pub(super) fn to_json(&self) -> Value {
        let encode =
            |range: &CopiedRange| json!([BASE64_STANDARD.encode(&range.end), range.revision]);
        self.0.iter().map(encode).collect()
    }

    /// Decodes the output of [`CopiedRanges::to_json`]. A position of an earlier release has `null` instead.
    pub(super) fn from_json(value: &Value) -> Option<CopiedRanges> {
        if value.is_null() {
            return Some(CopiedRanges::default());
        }
        let ranges = value.as_array()?.iter().map(|range| {
            Some(CopiedRange {
                end: BASE64_STANDARD.decode(range[0].as_str()?).ok()?,
                revision: range[1].as_i64().filter(|revision| *revision > 0)?,
            })
        });
        ranges.collect::<Option<_>>().map(CopiedRanges)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn mirror_never_overstates_the_revision_at_which_a_key_was_copied(
            steps in prop::collection::vec((any::<u8>(), 0..2_i64), 0..60),
            is_descending: bool,
            padding in prop::sample::select(vec![0, END_BYTES_MAX - 1, END_BYTES_MAX]),
        ) {
            let key = |last: u8| [vec![b'k'; padding], vec![last]].concat();
            let mut steps = steps;
            if is_descending {
                steps.sort_by(|one, other| other.cmp(one));
            }
            let (mut ranges, mut exact, mut revision) = (CopiedRanges::default(), [None; 256], 1);
            for (end, advance) in steps {
                revision += advance;
                ranges.add(&key(end), revision);
                exact[..usize::from(end)].fill(Some(revision));
            }
            prop_assert!(ranges.0.len() <= RANGES_MAX);
            prop_assert_eq!(CopiedRanges::from_json(&ranges.to_json()), Some(ranges.clone()));
            let is_within_limits = padding < END_BYTES_MAX && revision <= i64::try_from(RANGES_MAX).unwrap();
            for (last, exact) in (0..=u8::MAX).zip(exact) {
                let recorded = ranges.revision_of(&key(last));
                prop_assert!(recorded == exact || (!is_within_limits && recorded < exact));
            }
        }
    }
}
