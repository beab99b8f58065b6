//! Sequences of random steps, in which every response has one right value (P34).
//!
//! A sequence follows a plan's run, in a simulation of its own with the same seed, tuning values and planted bug. It has
//! its own cluster with random flags, and one client whose calls never overlap, so a small sequential model predicts
//! each response. That covers the calls, flags and operator's actions which a history cannot express.

mod alarms;
mod client;
mod cluster;
mod files;
mod jwt;
mod jwt_model;
mod key_model;
mod keys;
mod restarts;
mod v2;
mod v2_model;
mod watches;

use super::extra_checks::server_log::CapturedLog;
use super::failures::panic_verdict;
use super::recorder::HistoryRecorder;
use super::{RunOptions, apply_server_settings, run_on_new_thread};
use cluster::SequenceCluster;
use gatehouse::planted::Bug;
use gatehouse_clients::plan::{ExtraCheck, Plan};
use gatehouse_clients::rng::{Rng, RngPurpose};
use gatehouse_judge::verdict::Verdict;
use madsim::runtime::Runtime;
use std::fmt::Debug;
use std::sync::Arc;

pub(super) const SEQUENCES: &str = "P34";

/// The result of a step. An error describes the wrong response.
type Checked<T = ()> = Result<T, String>;

/// Runs the sequences that `plan` lists, and returns the first failure.
pub(super) fn run(
    plan: &Arc<Plan>,
    (seed, bug): (u64, Option<Bug>),
    options: &RunOptions,
    recorder: &HistoryRecorder,
) -> Option<Verdict> {
    let mut listed = plan.checks.iter().filter(|check| check.is_sequence());
    listed.find_map(|&check| {
        let (own_plan, log) = (Arc::clone(plan), options.log.clone());
        let simulation = move || {
            apply_server_settings(&own_plan, bug);
            let captured = CapturedLog::default();
            let log = match check {
                ExtraCheck::JwtSequence => Some(captured.subscriber(log)),
                _ => log,
            };
            let _guard = log.as_ref().map(tracing::dispatcher::set_default);
            simulate(check, seed, captured)
        };
        match run_on_new_thread(seed, options, recorder, simulation) {
            Ok((checked, last_random)) => {
                recorder.add_to_trace(&[last_random]);
                Some(Verdict::violation(SEQUENCES, checked.err()?, Vec::new()))
            }
            Err(payload) => Some(panic_verdict(plan, payload.as_ref())),
        }
    })
}

/// Returns the result of one sequence, and a random number that depends on everything that happened in it.
fn simulate(check: ExtraCheck, seed: u64, log: CapturedLog) -> (Checked, u64) {
    let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
    let (handle, node) = (runtime.handle().clone(), runtime.create_node());
    let client = node.name("client").ip([10, 0, 1, 1].into()).build();
    let sequence = client.spawn(async move {
        let cluster = &mut SequenceCluster::default();
        let rng = &mut Rng::new(seed, RngPurpose::Sequence);
        let checked = match check {
            ExtraCheck::KeySequence => keys::run(cluster, rng).await,
            ExtraCheck::V2Sequence => v2::run(cluster, rng).await,
            ExtraCheck::AlarmSequence => alarms::run(cluster, rng).await,
            ExtraCheck::RestartSequence => restarts::run(cluster, rng).await,
            ExtraCheck::FileSequence => files::run(cluster, rng).await,
            ExtraCheck::JwtSequence => jwt::run(cluster, rng, &log).await,
            other => unreachable!("{other:?} is not a sequence"),
        };
        cluster.finish(checked).await
    });
    runtime.block_on(async {
        // The task is never aborted, and its panic ends the simulation.
        let checked = sequence.await.unwrap_or(Ok(()));
        handle.kill(client.id());
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        (checked, madsim::rand::random())
    })
}

/// Checks that `actual`, which `what` names, equals `expected`.
fn expect<T: PartialEq + Debug>(what: &str, actual: T, expected: T) -> Checked {
    if actual == expected {
        return Ok(());
    }
    let [actual, expected] = [actual, expected].map(|value| format!("{value:?}"));
    // A long value is shown around its first difference.
    let same = actual.chars().zip(expected.chars());
    let skipped = same.take_while(|(a, b)| a == b).count().saturating_sub(120);
    let excerpt = |text: &str| -> String {
        let ellipsis = (skipped > 0).then_some('…');
        let shown = text.chars().skip(skipped).take(240);
        ellipsis.into_iter().chain(shown).collect()
    };
    let (actual, expected) = (excerpt(&actual), excerpt(&expected));
    Err(format!("{what} is {actual}, but must be {expected}"))
}

/// Checks that a call failed with one of `errors`, or succeeded if there are none. Returns the response of a success.
fn expect_errors<T>(result: Checked<T>, errors: &[&str]) -> Checked<Option<T>> {
    match result {
        Ok(response) if errors.is_empty() => Ok(Some(response)),
        Err(error) if errors.iter().any(|expected| error.contains(expected)) => Ok(None),
        Ok(_) => Err(format!("there is no error, but it must be {errors:?}")),
        Err(error) if errors.is_empty() => Err(format!("the error \"{error}\" is unexpected")),
        Err(error) => Err(format!("the error is \"{error}\", but must be {errors:?}")),
    }
}

/// Returns a random number from `low` to `high` inclusive.
fn between(rng: &mut Rng, low: i64, high: i64) -> i64 {
    low.saturating_add_unsigned(rng.between(0, high.abs_diff(low)))
}

/// Returns a random text of 1 to `max` letters.
fn random_text(rng: &mut Rng, max: u64) -> String {
    let letter = rng.one_of(&['u', 'v', 'w', 'x', 'y', 'z']);
    (0..rng.between(1, max)).map(|_| letter).collect()
}
