//! Injects the plan's delays at the server's delay windows, and counts how often each window is passed. The counts are
//! reported as coverage points of the run.

use crate::run::recorder::Recorder;
use gatehouse::window::{Window, stretch};
use gatehouse_clients::chance::{Purpose, Rng};
use gatehouse_clients::plan::Plan;
use gatehouse_judge::marks::Marks;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Longest delay that is not recorded as a fault in the history. Such a delay fits into the two seconds of slack that
/// the checker allows a fault-free cluster (`sim/judge/src/checker/calm.rs`), so the checker's time limits still apply.
const SHORT_MS_MAX: u64 = 1_000;

/// Counts how often each delay window is passed, and tracks long delays. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Passages(Arc<Mutex<Passed>>);

#[derive(Default)]
struct Passed {
    counts: [u64; Window::ALL.len()],
    /// Time at which the last long delay that stalls a member ends.
    held_until: Option<Instant>,
}

impl Passages {
    /// Installs the plan's delay windows in the simulation on the current thread.
    pub(crate) fn install(plan: &Plan, seed: u64, recorder: Recorder) -> Passages {
        let passages = Passages(Arc::default());
        let counted = passages.clone();
        let mut rng = Rng::new(seed, Purpose::Windows);
        let held: Vec<_> = plan.windows.clone();
        stretch(Some(Box::new(move |window, member| {
            counted.count(window);
            let mine = |held: &&gatehouse_clients::plan::Window| {
                held.name == window.name() && held.member.is_none_or(|only| only == member)
            };
            let Some(held) = held.iter().find(mine) else {
                return Duration::ZERO;
            };
            // Always generate both random values, so that the decision for one pass does not shift the RNG for later
            // passes.
            let (hold, ms) = (
                rng.chance(held.chance),
                rng.between(held.ms.low, held.ms.high),
            );
            let open = Duration::from_millis(if hold { ms } else { 0 });
            if hold && ms > SHORT_MS_MAX {
                recorder.fault(format!("hold n{member} in {} for {ms} ms", window.name()));
                // The remaining windows delay only a single request, which the liveness check need not wait for.
                if matches!(window, Window::CommitToPublish | Window::SnapshotPartToNext) {
                    let mut passed = counted.passed();
                    passed.held_until = passed.held_until.max(Some(Instant::now() + open));
                }
            }
            open
        })));
        passages
    }

    /// Stops injecting delays, then waits for the end of any long delay that stalls a member, since the time limits of
    /// the liveness check assume that there is none. Passes through the windows are still counted.
    pub(crate) async fn heal(&self) {
        let counted = self.clone();
        stretch(Some(Box::new(move |window, _| {
            counted.count(window);
            Duration::ZERO
        })));
        let held_until = self.passed().held_until;
        if let Some(end) = held_until {
            sleep_until(end).await;
        }
    }

    fn passed(&self) -> MutexGuard<'_, Passed> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, window: Window) {
        let at = Window::ALL
            .iter()
            .position(|known| *known == window)
            .expect("ALL holds every window");
        self.passed().counts[at] += 1;
    }

    /// Returns the number of passes so far for each delay window, keyed by window name.
    pub(crate) fn marks(&self) -> Marks {
        let counts = self.passed().counts;
        Window::ALL
            .iter()
            .zip(counts.iter())
            .map(|(window, count)| (window.name().to_owned(), *count))
            .collect()
    }
}
