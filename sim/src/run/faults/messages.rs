//! Drops, delays or duplicates individual raft messages. Faults of the network cannot do this, because a connection
//! delivers data at most once and in order.

use crate::run::delay_points::set_message_faults;
use gatehouse::message_hooks::MessageDeliveryDecision;
use gatehouse_clients::plan::MessageFaultRates;
use gatehouse_clients::rng::{Rng, RngPurpose};
use std::time::Duration;

/// Starts dropping, duplicating and delaying raft messages at the given rates.
pub(super) fn begin(rates: MessageFaultRates, seed: u64) {
    let mut rng = Rng::new(seed, RngPurpose::Messages);
    set_message_faults(Some(Box::new(move |_, _| {
        let delay = Duration::from_millis(rng.between(rates.ms.low, rates.ms.high));
        if rng.chance(rates.lost) {
            MessageDeliveryDecision::Lost
        } else if rng.chance(rates.twice) {
            MessageDeliveryDecision::Twice(delay)
        } else if rng.chance(rates.late) {
            MessageDeliveryDecision::Late(delay)
        } else {
            MessageDeliveryDecision::Sent
        }
    })));
}
