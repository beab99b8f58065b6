//! Injects the plan's delays at the server's delay windows, which are named points between two steps of the server. It
//! also counts how often each window is reached, and reports the counts as coverage of the run.

use crate::run::recorder::HistoryRecorder;
use gatehouse::window::{DelayWindow, set_delay_fn};
use gatehouse_clients::plan::Plan;
use gatehouse_clients::rng::{Rng, RngPurpose};
use gatehouse_judge::marks::CoverageCounts;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Longest injected delay that is not recorded as a fault in the history, in milliseconds. The checker's time limits
/// for a fault-free cluster have two seconds of slack (`sim/judge/src/checker/disturbances.rs`), so they still hold
/// with such a delay.
const UNRECORDED_DELAY_MS_MAX: u64 = 1_000;

/// Counts how often the server reaches each delay window (a point where the simulator can add a delay), and tracks when
/// long delays end. Clones share the same state.
#[derive(Clone)]
pub(crate) struct DelayWindowTracker(Arc<Mutex<DelayWindowStats>>);

#[derive(Default)]
struct DelayWindowStats {
    counts: [u64; DelayWindow::ALL.len()],
    /// Time by which all long injected delays that stall a whole member will have ended.
    held_until: Option<Instant>,
}

impl DelayWindowTracker {
    /// Makes the simulation on the current thread inject the delays that the plan sets for the server's delay windows.
    pub(crate) fn install(plan: &Plan, seed: u64, recorder: HistoryRecorder) -> DelayWindowTracker {
        let tracker = DelayWindowTracker(Arc::default());
        let counter = tracker.clone();
        let mut rng = Rng::new(seed, RngPurpose::Windows);
        let held: Vec<_> = plan.windows.clone();
        set_delay_fn(Some(Box::new(move |window, member| {
            counter.count(window);
            let applies = |held: &&gatehouse_clients::plan::DelayWindow| {
                held.name == window.name() && held.member.is_none_or(|only| only == member)
            };
            let Some(held) = held.iter().find(applies) else {
                return Duration::ZERO;
            };
            // Always generate both random values, so that the decision for one pass does not shift the RNG for later
            // passes.
            let (hold, ms) = (
                rng.chance(held.chance),
                rng.between(held.ms.low, held.ms.high),
            );
            let delay = Duration::from_millis(if hold { ms } else { 0 });
            if hold && ms > UNRECORDED_DELAY_MS_MAX {
                recorder.fault(format!("hold n{member} in {} for {ms} ms", window.name()));
                // The remaining windows delay only a single request, which the liveness check need not wait for.
                if matches!(
                    window,
                    DelayWindow::CommitToPublish | DelayWindow::SnapshotPartToNext
                ) {
                    let mut stats = counter.stats();
                    stats.held_until = stats.held_until.max(Some(Instant::now() + delay));
                }
            }
            delay
        })));
        tracker
    }

    /// Stops injecting delays, then waits until no member is stalled by a long delay. The time limits of the liveness
    /// check assume that no member is stalled. The tracker keeps counting how often each delay window is reached.
    pub(crate) async fn heal(&self) {
        let counter = self.clone();
        set_delay_fn(Some(Box::new(move |window, _| {
            counter.count(window);
            Duration::ZERO
        })));
        let held_until = self.stats().held_until;
        if let Some(end) = held_until {
            sleep_until(end).await;
        }
    }

    fn stats(&self) -> MutexGuard<'_, DelayWindowStats> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, window: DelayWindow) {
        let at = DelayWindow::ALL
            .iter()
            .position(|known| *known == window)
            .expect("DelayWindow::ALL lists every delay window");
        self.stats().counts[at] += 1;
    }

    /// Returns how often each delay window has been reached so far, keyed by the window's name.
    pub(crate) fn hit_counts(&self) -> CoverageCounts {
        let counts = self.stats().counts;
        DelayWindow::ALL
            .iter()
            .zip(counts.iter())
            .map(|(window, count)| (window.name().to_owned(), *count))
            .collect()
    }
}
