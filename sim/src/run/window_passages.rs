//! Holds named windows of the server open, as the plan asks, and counts every passage: the coverage marks of a run.

use crate::run::recorder::Recorder;
use gatehouse::window::{Window, stretch};
use gatehouse_clients::chance::{Purpose, Rng};
use gatehouse_clients::plan::Plan;
use gatehouse_judge::marks::Marks;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// A passage that is held for longer is a fault in the history. Shorter ones fit into the two seconds that the judge allows a
/// calm cluster (`sim/judge/src/checker/calm.rs`), so its time limits stay in force beside them.
const SHORT_MS_MAX: u64 = 1_000;

/// Counts passages; clones share the count.
#[derive(Clone)]
pub(crate) struct Passages(Arc<Mutex<Passed>>);

#[derive(Default)]
struct Passed {
    counts: [u64; Window::ALL.len()],
    /// When the last of the long passages that stall a member is over.
    held_until: Option<Instant>,
}

impl Passages {
    /// Installs the plan's windows for the simulation that runs on this thread.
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
            // Both draws are made for each passage, so that a passage more or less held does not shift the others.
            let (hold, ms) = (
                rng.chance(held.chance),
                rng.between(held.ms.low, held.ms.high),
            );
            let open = Duration::from_millis(if hold { ms } else { 0 });
            if hold && ms > SHORT_MS_MAX {
                recorder.fault(format!("hold n{member} in {} for {ms} ms", window.name()));
                // The other windows hold a single request, which the final check does not need.
                if matches!(window, Window::CommitToPublish | Window::SnapshotPartToNext) {
                    let mut passed = counted.passed();
                    passed.held_until = passed.held_until.max(Some(Instant::now() + open));
                }
            }
            open
        })));
        passages
    }

    /// Holds no further passage, and waits for the long ones that stall a member: the time limits of the final check would not
    /// apply beside them. Passages are still counted.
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

    /// What was counted so far.
    pub(crate) fn marks(&self) -> Marks {
        let counts = self.passed().counts;
        Window::ALL
            .iter()
            .zip(counts.iter())
            .map(|(window, count)| (window.name().to_owned(), *count))
            .collect()
    }
}
