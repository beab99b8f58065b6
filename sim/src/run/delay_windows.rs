//! Injects the plan's delays at the server's delay windows, and counts how often each window is passed. The counts are
//! reported as coverage points of the run.

use crate::run::recorder::Recorder;
use gatehouse::window::{DelayWindow, set_delay_fn};
use gatehouse_clients::plan::Plan;
use gatehouse_clients::rng::{Rng, RngPurpose};
use gatehouse_judge::marks::Marks;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Longest delay that is not recorded as a fault in the history. Such a delay fits into the two seconds of slack that
/// the checker allows a fault-free cluster (`sim/judge/src/checker/disturbances.rs`), so the checker's time limits still apply.
const UNRECORDED_DELAY_MS_MAX: u64 = 1_000;

/// Counts how often each delay window is passed, and tracks long delays. Clones share the same state.
#[derive(Clone)]
pub(crate) struct DelayWindowTracker(Arc<Mutex<DelayWindowStats>>);

#[derive(Default)]
struct DelayWindowStats {
    counts: [u64; DelayWindow::ALL.len()],
    /// Time at which the last long delay that stalls a member ends.
    held_until: Option<Instant>,
}

impl DelayWindowTracker {
    /// Installs the plan's delay windows in the simulation on the current thread.
    pub(crate) fn install(plan: &Plan, seed: u64, recorder: Recorder) -> DelayWindowTracker {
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

    /// Stops injecting delays, then waits for the end of any long delay that stalls a member, since the time limits of
    /// the liveness check assume that there is none. Passes through the windows are still counted.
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

    /// Returns the number of passes so far for each delay window, keyed by window name.
    pub(crate) fn marks(&self) -> Marks {
        let counts = self.stats().counts;
        DelayWindow::ALL
            .iter()
            .zip(counts.iter())
            .map(|(window, count)| (window.name().to_owned(), *count))
            .collect()
    }
}
