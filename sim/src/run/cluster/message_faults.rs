//! Drops, delays or duplicates individual raft messages. Faults of the network cannot do this, because a connection
//! delivers data at most once and in order.

use gatehouse::message_hooks::MessageDeliveryDecision;
use gatehouse_judge::record::FaultEvent;
use gatehouse_plans::plan::MessageFaultRates;
use gatehouse_plans::rng::{Rng, RngPurpose};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

pub(crate) struct MessageFaults {
    rates: MessageFaultRates,
    seed: u64,
    rng_by_link: Mutex<BTreeMap<(u64, u64), Rng>>,
    has_hit: AtomicBool,
}

impl MessageFaults {
    pub(crate) fn new(rates: MessageFaultRates, seed: u64) -> Arc<MessageFaults> {
        Arc::new(MessageFaults {
            rates,
            seed,
            rng_by_link: Mutex::default(),
            has_hit: AtomicBool::new(false),
        })
    }

    pub(super) fn start_event(&self) -> FaultEvent<&'static str> {
        FaultEvent::Garble {
            lost: self.rates.lost,
            twice: self.rates.twice,
            late: self.rates.late,
            low_ms: self.rates.ms.low,
            high_ms: self.rates.ms.high,
        }
    }

    /// Returns `None` for a message that is sent normally.
    pub(super) fn fate(&self, from: u64, to: u64) -> Option<MessageDeliveryDecision> {
        let (rates, links) = (self.rates, self.rng_by_link.lock());
        let mut links = links.unwrap_or_else(PoisonError::into_inner);
        let new = || Rng::new(self.seed, RngPurpose::Messages).named(&format!("{from} {to}"));
        let rng = links.entry((from, to)).or_insert_with(new);
        let delay = Duration::from_millis(rng.between(rates.ms.low, rates.ms.high));
        let fates = [
            (rates.lost, MessageDeliveryDecision::Lost),
            (rates.twice, MessageDeliveryDecision::Twice(delay)),
            (rates.late, MessageDeliveryDecision::Late(delay)),
        ];
        let (_, fate) = fates.into_iter().find(|(rate, _)| rng.chance(*rate))?;
        self.has_hit.store(true, Ordering::Relaxed);
        Some(fate)
    }

    pub(super) fn has_hit(&self) -> bool {
        self.has_hit.load(Ordering::Relaxed)
    }
}

/// Returns the fate of a message that two faults have hit. It arrives at most twice, and only the second copy is late.
pub(super) fn combine(
    one: MessageDeliveryDecision,
    other: MessageDeliveryDecision,
) -> MessageDeliveryDecision {
    use MessageDeliveryDecision::{Late, Lost, Sent, Twice};
    match (one, other) {
        (Lost, _) | (_, Lost) => Lost,
        (Sent, fate) | (fate, Sent) => fate,
        (Late(a), Late(b)) => Late(a + b),
        (Late(a) | Twice(a), Late(b) | Twice(b)) => Twice(a + b),
    }
}
