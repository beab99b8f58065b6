//! Random streams for the timing of a simulation, one for each machine and purpose. madsim's own generator advances with
//! every poll of a task, so any edit of the server and any delay change all numbers that come from it.

use super::seeded_rng::SeededRng;
use super::time::exact_timer;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Arguments;
use std::time::Duration;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Time that a sleeping thread needs to wake up. madsim polls about 130 tasks in it.
const WAKE_UP_TIME: Duration = Duration::from_micros(10);

struct Streams {
    seed: u64,
    by_key: BTreeMap<u64, SeededRng>,
}

impl Streams {
    fn key(&self, purpose: Arguments<'_>) -> u64 {
        let name = format!("{} {purpose}", madsim::plugin::node());
        xxh3_64_with_seed(name.as_bytes(), self.seed)
    }
}

thread_local! {
    static STREAMS: RefCell<Option<Streams>> = const { RefCell::new(None) };
}

/// Enables the streams for the current simulation. Until then, the other functions do nothing.
pub(super) fn install() {
    STREAMS.set(Some(Streams {
        seed: madsim::runtime::Handle::current().seed(),
        by_key: BTreeMap::new(),
    }));
}

/// Returns a new generator from the current machine's stream for `purpose`.
pub(super) fn next(purpose: Arguments<'_>) -> Option<SeededRng> {
    STREAMS.with_borrow_mut(|streams| {
        let streams = streams.as_mut()?;
        let key = streams.key(purpose);
        let stream = streams.by_key.entry(key).or_insert(SeededRng::new(key));
        Some(SeededRng::new(stream.next()))
    })
}

/// Returns the current machine's election timeout for `term`, from `ticks` to just below twice as many.
pub(crate) fn election_timeout(term: u64, ticks: usize) -> Option<usize> {
    STREAMS.with_borrow(|streams| {
        let key = streams.as_ref()?.key(format_args!("election {term}"));
        Some(ticks + usize::try_from(SeededRng::new(key).below(ticks as u64)).ok()?)
    })
}

/// Takes the time that a thread needs to wake up, and returns whether it did. The caller then sees all events of the
/// moment that woke it. Otherwise the order of tasks would decide how they are batched, and so shift the streams.
pub(crate) async fn simulate_wake_up() -> bool {
    let is_installed = STREAMS.with_borrow(Option::is_some);
    if is_installed {
        exact_timer(Instant::now() + WAKE_UP_TIME).await;
    }
    is_installed
}
