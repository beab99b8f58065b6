//! Injects the plan's delays at the server's delay windows, which are named points between two steps of the server. It
//! also counts how often each window is reached, and reports the counts as coverage of the run.

use crate::run::recorder::{DelaySubject, HistoryRecorder};
use crate::run::window::{self, Window};
use crate::run::{delay_points, preemption};
use gatehouse::window::ServerDelayPoint;
use gatehouse_judge::marks::CoverageCounts;
use gatehouse_judge::record::FaultEvent;
use gatehouse_plans::plan::{DelayWindow, Plan};
use gatehouse_plans::rng::{Rng, RngPurpose};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Threshold above which an injected delay is recorded as a fault in the history, in milliseconds.
///
/// A shorter delay only extends the checker's deadlines by its length. A longer one can leave a backlog, from which the
/// member must recover.
const UNRECORDED_DELAY_MS_MAX: u64 = 1_000;

/// Period within which the stalls of members add up.
const STALL_PERIOD: Duration = Duration::from_secs(2);

/// Shorter stalls of an event loop do not add up: a request meets only a few of them, and they leave no backlog.
const COUNTED_STALL_MIN: Duration = Duration::from_millis(50);

/// The recent intervals in which any member was stalled, in order and without overlap.
#[derive(Default)]
struct RecentStalls(VecDeque<(Instant, Instant)>);

impl RecentStalls {
    /// Adds a stall that begins now. Returns the stalled time within the [`STALL_PERIOD`] up to its end.
    fn add(&mut self, delay: Duration) -> Duration {
        let (now, end) = (Instant::now(), Instant::now() + delay);
        match self.0.back_mut() {
            Some((_, last_end)) if *last_end >= now => *last_end = end.max(*last_end),
            _ => self.0.push_back((now, end)),
        }
        self.0.retain(|(_, to)| *to + STALL_PERIOD > end);
        let within = |(from, to): &(Instant, Instant)| (*to - *from).min(*to + STALL_PERIOD - end);
        self.0.iter().map(within).sum()
    }
}

/// Tracks the delays that the simulator injects into the server. It counts how often the server reaches each delay
/// window (a point in the code where a delay can be added). It also remembers when the long delays end. Clones share
/// the same state.
#[derive(Clone)]
pub(crate) struct InjectedDelayTracker(Arc<Mutex<InjectedDelayStats>>);

#[derive(Default)]
struct InjectedDelayStats {
    counts: BTreeMap<Window, u64>,
    /// Time at which the last injected stall ends, or `None` if there has been no stall. A stall is a long delay that
    /// blocks a whole member instead of a single request.
    stalled_until: Option<Instant>,
    /// Time at which the last preemption ends. Unlike other delays, it outlasts the timeout of its call.
    preempted_until: Option<Instant>,
    /// Time at which the plan's windows close, once one has been reached.
    open_until: Option<Instant>,
}

impl InjectedDelayTracker {
    /// Starts injecting the delays that `plan` specifies into the simulation on the current thread. Each delay is added
    /// at a delay window, which is a named point in the server's code.
    pub(crate) fn install(
        plan: &Plan,
        seed: u64,
        recorder: HistoryRecorder,
    ) -> InjectedDelayTracker {
        let tracker = InjectedDelayTracker(Arc::default());
        let counter = tracker.clone();
        let mut rngs = BTreeMap::new();
        let held: Vec<_> = plan.windows.clone();
        let lists_preemption = plan.lists_preemption();
        if lists_preemption || plan.variation.preemption.is_some() {
            preemption::enable();
        }
        // Delays can overload a member for as long as clients retry, so the cluster needs time to recover from them.
        let duration = Duration::from_millis(plan.limit_ms / 2);
        let mut stalls = RecentStalls::default();
        window::set_delay_fn(Box::new(move |window, raft_id| {
            counter.count(window);
            let member = recorder.machine(raft_id);
            let subject = DelaySubject::Window(member, window);
            let scheduled = match window {
                Window::SharedRead if !lists_preemption => {
                    delay_points::pass_preemption_point(subject)
                }
                _ => delay_points::pass(|_| subject),
            };
            let applies = |(_, held): &(usize, &DelayWindow)| {
                held.name == window.name() && held.member.is_none_or(|only| only == member)
            };
            let Some((position, held)) = held.iter().enumerate().find(applies) else {
                return scheduled;
            };
            counter
                .stats()
                .open_until
                .get_or_insert(Instant::now() + duration);
            if counter.has_closed() {
                return scheduled;
            }
            let name = window.name();
            let new = || Rng::new(seed, RngPurpose::Windows).named(&format!("{name} {member}"));
            let rng = rngs.entry((name, member)).or_insert_with(new);
            // Always generate both random values, so that the decision for this visit to the window does not change the
            // random values of later visits.
            let (hold, ms) = (
                rng.chance(held.chance),
                rng.between(held.ms.low, held.ms.high),
            );
            if hold {
                recorder.note_window(position);
            }
            let delay = Duration::from_millis(if hold { ms } else { 0 });
            if !delay.is_zero() {
                recorder.note_delay(subject, delay, false);
            }
            if window == Window::SharedRead {
                let mut stats = counter.stats();
                stats.preempted_until = stats.preempted_until.max(Some(Instant::now() + delay));
            }
            // The liveness check need not wait for a single request.
            let is_stall = window.stalls_member();
            let length = match window {
                Window::Server(ServerDelayPoint::CommitToPublish) if delay < COUNTED_STALL_MIN => {
                    delay
                }
                _ if is_stall && hold => stalls.add(delay),
                _ => delay,
            };
            if length > Duration::from_millis(UNRECORDED_DELAY_MS_MAX) {
                recorder.fault(FaultEvent::Hold {
                    member,
                    window: name,
                    ms,
                });
                if is_stall {
                    let mut stats = counter.stats();
                    stats.stalled_until = stats.stalled_until.max(Some(Instant::now() + delay));
                }
            }
            delay + scheduled
        }));
        tracker
    }

    /// Stops injecting delays into the server, and waits until no member is stalled by an earlier delay. The wait is
    /// needed because the liveness check runs next, and its time limits assume that no member is stalled.
    ///
    /// Afterwards, the tracker still counts how often the server reaches each point where a delay could be injected.
    pub(crate) async fn heal(&self) {
        let counter = self.clone();
        window::set_delay_fn(Box::new(move |window, _| {
            counter.count(window);
            Duration::ZERO
        }));
        let held_until = self.stats().stalled_until;
        if let Some(end) = held_until {
            sleep_until(end).await;
        }
    }

    /// Waits until no call is preempted any more, so that each can write its audit record and end.
    pub(crate) async fn wait_for_calls(&self) {
        let preempted_until = self.stats().preempted_until;
        if let Some(end) = preempted_until.filter(|end| *end > Instant::now()) {
            sleep_until(end).await;
        }
    }

    /// Whether the plan's windows delay nothing any more.
    pub(crate) fn has_closed(&self) -> bool {
        self.stats()
            .open_until
            .is_some_and(|end| Instant::now() > end)
    }

    fn stats(&self) -> MutexGuard<'_, InjectedDelayStats> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, window: Window) {
        *self.stats().counts.entry(window).or_default() += 1;
    }

    /// Returns how often the server has reached each delay window (a point where the simulator can add a delay), keyed
    /// by the window's name.
    pub(crate) fn hit_counts(&self) -> CoverageCounts {
        let counts = &self.stats().counts;
        let hits = counts.iter().map(|(window, count)| (window.name(), *count));
        (DelayWindow::names().map(|name| (name, 0)).chain(hits))
            .map(|(name, count)| (name.to_owned(), count))
            .collect()
    }
}
