//! Tells how long ago a token's login or last refresh was committed, at the least.
//!
//! No time is stored for a token. The state orders tokens by the log index of their login or last refresh, so a few samples
//! of (time, applied index) identify the idle ones. Every member takes samples, so they survive a leader change. A member
//! sends them to each peer that connects to it, so they also survive a restart.

use crate::node::freshness::LastBarrier;
use crate::platform::Clock;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tonic::metadata::MetadataMap;

/// A token can expire late by its lifetime divided by this number.
const SAMPLES_PER_LIFETIME: u32 = 64;

/// gRPC metadata key for the samples. Each is an age in milliseconds and an index, as in `4000:17,250:31`.
const AGES_KEY: &str = "gatehouse-entry-ages";

pub(in crate::node) struct EntryAges {
    clock: Clock,
    lifetime: Duration,
    samples: Mutex<Samples>,
}

impl EntryAges {
    pub(in crate::node) fn new(clock: Clock, lifetime: Duration) -> EntryAges {
        let samples = Mutex::new(Samples::new(lifetime));
        EntryAges {
            clock,
            lifetime,
            samples,
        }
    }

    /// Returns the age at which the leader expires a token. The extra quarter covers the uses that members do not report.
    pub(super) fn expiry_age(&self) -> Duration {
        self.lifetime.saturating_add(self.lifetime / 4)
    }

    /// Returns the age by which the leader should have expired a token.
    pub(in crate::node) fn overdue_age(&self) -> Duration {
        self.expiry_age().saturating_add(self.lifetime / 8)
    }

    /// Records that the entries up to `index` have been committed.
    pub(super) fn applied(&self, index: u64) {
        self.samples().push(self.now(), index);
    }

    /// Returns the last index that is known to be at least `age` old, or 0.
    pub(in crate::node) fn older_than(&self, age: Duration) -> u64 {
        self.samples().index_at(self.now().saturating_sub(age))
    }

    /// Adds the samples to a response to a peer.
    pub(in crate::node) fn attach(&self, metadata: &mut MetadataMap) {
        let text = self.samples().encode(self.now());
        if let (false, Ok(value)) = (text.is_empty(), text.parse()) {
            metadata.insert(AGES_KEY, value);
        }
    }

    /// Adds the samples in a peer's response.
    pub(in crate::node) fn merge(&self, metadata: &MetadataMap) {
        if let Some(Ok(text)) = metadata.get(AGES_KEY).map(|value| value.to_str()) {
            self.samples().merge(self.now(), text);
        }
    }

    /// Limits the peers' samples to `applied_index` once a later barrier has passed. A sample beyond it comes from a former
    /// cluster with the same id, and would expire all future tokens.
    pub(super) fn confirm(&self, last_barrier: &LastBarrier, applied_index: u64) {
        let mut samples = self.samples();
        if samples
            .merged_at
            .take_if(|at| last_barrier.is_within(self.now().saturating_sub(*at)))
            .is_some()
        {
            samples.rebuild(applied_index);
        }
    }

    /// The offset leaves room for samples from before this member's start.
    fn now(&self) -> Duration {
        self.clock.mono().saturating_add(self.overdue_age())
    }

    fn samples(&self) -> MutexGuard<'_, Samples> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Samples {
    spacing: Duration,
    /// Only one older sample is kept.
    age_max: Duration,
    /// Pairs of a time and an index that was committed by then. Both increase.
    samples: VecDeque<(Duration, u64)>,
    /// When a peer's samples were last added, unless they have been confirmed since.
    merged_at: Option<Duration>,
}

impl Samples {
    fn new(lifetime: Duration) -> Samples {
        Samples {
            spacing: lifetime / SAMPLES_PER_LIFETIME,
            age_max: lifetime.saturating_add(lifetime / 2),
            samples: VecDeque::new(),
            merged_at: None,
        }
    }

    fn push(&mut self, time: Duration, index: u64) {
        if self
            .samples
            .back()
            .is_some_and(|(_, known)| index <= *known)
        {
            return;
        }
        let age = |sample: &(Duration, u64)| time.saturating_sub(sample.0);
        // Replace the last sample until it is far enough from the one before it.
        if (self.samples.iter().nth_back(1)).is_some_and(|it| age(it) < self.spacing) {
            self.samples.pop_back();
        }
        while self.samples.get(1).is_some_and(|it| age(it) > self.age_max) {
            self.samples.pop_front();
        }
        self.samples.push_back((time, index));
    }

    fn index_at(&self, time: Duration) -> u64 {
        let earlier = self.samples.iter().take_while(|(when, _)| *when <= time);
        earlier.last().map_or(0, |(_, index)| *index)
    }

    fn encode(&self, now: Duration) -> String {
        let samples = self.samples.iter();
        let texts = samples
            .map(|(when, index)| format!("{}:{index}", now.saturating_sub(*when).as_millis()));
        Vec::from_iter(texts).join(",")
    }

    fn merge(&mut self, now: Duration, text: &str) {
        let decode = |sample: &str| {
            let (ms, index) = sample.split_once(':')?;
            Some((
                now.saturating_sub(Duration::from_millis(ms.parse().ok()?)),
                index.parse().ok()?,
            ))
        };
        self.samples.extend(text.split(',').filter_map(decode));
        self.merged_at = Some(now);
        self.rebuild(u64::MAX);
    }

    fn rebuild(&mut self, last_index: u64) {
        let mut all = Vec::from_iter(self.samples.drain(..));
        all.sort_unstable();
        for (time, index) in all {
            self.push(time, index.min(last_index));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIFETIME: Duration = Duration::from_secs(8);

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn samples_are_few_and_never_overstate_an_age() {
        let mut samples = Samples::new(LIFETIME);
        // One entry is applied per millisecond, with the time as its index.
        for now in 1..=30_000_u64 {
            samples.push(ms(now), now);
            let exact = now.saturating_sub(11_000);
            assert!((exact.saturating_sub(125)..=exact).contains(&samples.index_at(ms(exact))));
        }
        assert!(samples.samples.len() <= 100);
    }

    #[test]
    fn merge_keeps_the_greater_age_of_each_entry_in_the_log() {
        let (mut own, mut peer) = (Samples::new(LIFETIME), Samples::new(LIFETIME));
        own.push(ms(15_000), 3);
        own.push(ms(20_000), 7);
        peer.push(ms(1_000), 7);
        peer.push(ms(3_000), 99);
        own.merge(ms(20_000), &(peer.encode(ms(4_000)) + ",x:1,,-1:2"));
        assert_eq!(own.index_at(ms(19_000)), 99);
        own.rebuild(9);
        assert_eq!(
            own.samples,
            [(ms(15_000), 3), (ms(17_000), 7), (ms(19_000), 9)]
        );
    }
}
