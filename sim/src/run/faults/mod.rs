//! Injects each fault of a plan at its scheduled time, and undoes the faults that have a duration. Every fault has its
//! own RNG to choose its target and timing. The effects of each fault are recorded in the history.

mod injection;
pub(super) mod key_rotation;
pub(super) mod scheduled_crash;
pub(super) mod stalls;

use crate::run::context::RunContext;
use gatehouse_plans::plan::{Fault, RandomRange};
use gatehouse_plans::rng::{Rng, RngPurpose};
use injection::Injection;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc::Sender;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// Time between the starts of faults that are due at the same moment. Without it, the order of tasks would decide.
const START_SPACING: Duration = Duration::from_micros(5);

/// The shortest sleep of madsim.
const SLEEP_MIN: Duration = Duration::from_millis(1);

/// Whether each fault of the plan has stopped waiting for its labels.
type ReleasedFaults = Arc<[AtomicBool]>;

/// Spawns one task per fault of the plan. Faults that are still active when the tasks are aborted are undone by
/// `SimulatedCluster::heal`. Each task drops its clone of `pending` when its fault is over, or has no end.
pub(crate) fn start(context: &Arc<RunContext>, pending: &Sender<()>) -> Vec<JoinHandle<()>> {
    let released =
        ReleasedFaults::from_iter(context.plan.faults.iter().map(|_| AtomicBool::new(false)));
    let spawn = |number| {
        tokio::spawn(run_fault(
            Arc::clone(context),
            number,
            Arc::clone(&released),
            pending.clone(),
        ))
    };
    (0..context.plan.faults.len()).map(spawn).collect()
}

pub(super) fn kind_name(fault: &Fault) -> String {
    let fields = serde_json::to_value(&fault.kind).unwrap_or_default();
    fields["kind"].as_str().unwrap_or_default().to_owned()
}

async fn run_fault(
    context: Arc<RunContext>,
    number: usize,
    released: ReleasedFaults,
    pending: Sender<()>,
) {
    let (earlier, fault) = (&context.plan.faults[..number], &context.plan.faults[number]);
    // The removal of a fault of another kind, as in shrinking, does not change the random choices of this one.
    let kind = kind_name(fault);
    let rank = earlier.iter().filter(|it| kind_name(it) == kind).count();
    let mut rng = Rng::new(context.seed, RngPurpose::Faults).named(&format!("{kind} {rank}"));
    let (at, duration) = (
        random_duration(&mut rng, fault.when.at_ms),
        fault
            .when
            .for_ms
            .map(|span| random_duration(&mut rng, span)),
    );
    if let Some(label) = &fault.when.wait_for_start {
        context.labels.wait_sent(label).await;
    }
    let mut is_immediate = false;
    if let Some(label) = &fault.when.wait_for {
        is_immediate = at.is_zero() && !context.labels.has_returned(label);
        context.labels.wait_returned(label).await;
    }
    // At one moment, faults first end, and then begin in the order of the plan.
    let offset = match is_immediate {
        true => Duration::ZERO,
        false => START_SPACING.mul_f64(number as f64 + 1.0).min(SLEEP_MIN),
    };
    // The next request would leave during even the shortest sleep, so an immediate fault only yields.
    let comes_first = |(other, is_released): (&Fault, &AtomicBool)| {
        let mut starts = other.when.wait_for_start.iter();
        other.when.wait_for == fault.when.wait_for
            && starts.all(|label| context.labels.is_sent(label))
            && !is_released.load(Ordering::Relaxed)
    };
    while is_immediate && earlier.iter().zip(&*released).any(comes_first) {
        tokio::task::yield_now().await;
    }
    released[number].store(true, Ordering::Relaxed);
    if !is_immediate {
        sleep(at.max(SLEEP_MIN) + offset).await;
    }
    let duration = duration.map(|duration| duration.saturating_sub(offset));
    let injection = Injection {
        context: &context,
        number,
        duration,
        rng,
    };
    injection.run().await;
    drop(pending);
}

fn random_duration(rng: &mut Rng, span: RandomRange) -> Duration {
    Duration::from_millis(rng.between(span.low, span.high))
}
