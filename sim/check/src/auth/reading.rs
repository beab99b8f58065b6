//! The arithmetic of rounded times. All numbers are nanoseconds.

use std::time::Duration;

/// An interpretation of times that are multiples of a resolution. A resolution of 1 means that they are exact.
#[derive(Clone, Copy)]
pub(crate) enum Reading {
    /// An event precedes another only if it does for all true times. The responses of a log that is coarser than
    /// `finest` are later by the difference.
    Lenient { finest: i128, coarsest: i128 },
    /// An event precedes another if it does for some true times.
    Strict(i128),
}

impl Reading {
    pub(super) const EXACT: Reading = Reading::Lenient {
        finest: 1,
        coarsest: 1,
    };

    /// Returns the multiples of the resolution by which `delay` moves the start and the end of a call.
    pub(super) fn shifts(self, delay: Duration) -> [i128; 2] {
        let (Reading::Lenient { finest: step, .. } | Reading::Strict(step)) = self;
        let delay = delay.as_nanos().cast_signed();
        let [down, up] = [delay, delay + step - 1].map(|it| it - it % step);
        match self {
            Reading::Lenient { .. } => [down, up],
            Reading::Strict(_) => [up, down],
        }
    }

    /// Returns the largest difference of two recorded times that is within `bound`. It may be negative.
    pub(super) fn bound(self, bound: Duration) -> i128 {
        let margin = match self {
            Reading::Lenient { finest, .. } => finest - 1,
            Reading::Strict(resolution) => 1 - resolution,
        };
        bound.as_nanos().cast_signed() + margin
    }

    /// Returns by how much a true delay may be shorter and longer than the recorded one.
    pub(super) fn errors(self) -> [Duration; 2] {
        let steps = match self {
            Reading::Lenient { finest, coarsest } => [finest, coarsest],
            Reading::Strict(resolution) => [resolution; 2],
        };
        steps.map(|step| duration(if step > 1 { step } else { 0 }))
    }
}

pub(super) fn duration(nanoseconds: i128) -> Duration {
    Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(u64::MAX))
}
