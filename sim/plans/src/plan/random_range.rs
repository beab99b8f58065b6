//! Ranges of random numbers, and their notation in plan files.

use serde::{Deserialize, Serialize};

/// An inclusive range from which a random number is picked. Written as `[low, high]` or as a single number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "RandomRangeTomlValue", into = "RandomRangeTomlValue")]
pub struct RandomRange {
    /// Lowest possible value.
    pub low: u64,
    /// Highest possible value.
    pub high: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a number or [lowest, highest]")]
enum RandomRangeTomlValue {
    Exact(u64),
    Between([u64; 2]),
}

impl From<RandomRangeTomlValue> for RandomRange {
    fn from(form: RandomRangeTomlValue) -> RandomRange {
        match form {
            RandomRangeTomlValue::Exact(exact) => RandomRange {
                low: exact,
                high: exact,
            },
            RandomRangeTomlValue::Between([low, high]) => RandomRange { low, high },
        }
    }
}

impl From<RandomRange> for RandomRangeTomlValue {
    fn from(span: RandomRange) -> RandomRangeTomlValue {
        if span.low == span.high {
            RandomRangeTomlValue::Exact(span.low)
        } else {
            RandomRangeTomlValue::Between([span.low, span.high])
        }
    }
}
