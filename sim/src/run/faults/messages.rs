//! Drops, delays or duplicates individual raft messages. Link faults cannot do this, because a connection delivers data
//! at most once and in order.

use gatehouse::mail::{Fate, decide};
use gatehouse_clients::chance::{Purpose, Rng};
use gatehouse_clients::plan::MessageFates;
use std::time::Duration;

/// Starts dropping, duplicating and delaying raft messages at the given rates.
pub(super) fn begin(fates: MessageFates, seed: u64) {
    let mut rng = Rng::new(seed, Purpose::Messages);
    decide(Some(Box::new(move |_, _| {
        let later = Duration::from_millis(rng.between(fates.ms.low, fates.ms.high));
        if rng.chance(fates.lost) {
            Fate::Lost
        } else if rng.chance(fates.twice) {
            Fate::Twice(later)
        } else if rng.chance(fates.late) {
            Fate::Late(later)
        } else {
            Fate::Sent
        }
    })));
}
