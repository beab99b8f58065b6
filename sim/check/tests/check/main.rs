//! Tests of `gatehouse-check`, and the oracles of the model `auth`.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

mod all_orders;
mod command_line;
mod delays;
mod doubts;
mod evidence;
mod growth;
mod logs;
mod own_histories;
mod rounding;
mod store;
mod untested;
mod verdicts;
mod workload;

use gatehouse_check::jepsen::{AuthReport, CheckOptions, JepsenHistory, TimeUnit};
use gatehouse_judge::verdict::Verdict;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Linearizable,
    Stale(Duration),
    Cached(Duration),
}

fn read(text: &str, level: Level) -> JepsenHistory {
    let mut options = CheckOptions::default();
    match level {
        Level::Linearizable => {}
        Level::Stale(bound) => options.staleness = Some(bound),
        Level::Cached(bound) => options.max_staleness = Some(bound),
    }
    options.time_unit = text.starts_with('{').then_some(TimeUnit::Nanoseconds);
    JepsenHistory::read_with_options("file".as_ref(), text.as_bytes(), &options).unwrap()
}

fn report(text: &str, level: Level) -> AuthReport {
    read(text, level).auth_report().unwrap()
}

fn verdict(text: &str, staleness: Option<Duration>) -> Verdict {
    read(text, staleness.map_or(Level::Linearizable, Level::Stale)).judge()
}

/// Returns Jepsen's text for calls that run one after the other. A call that ends with an error code fails.
fn sequential(calls: &[&str]) -> String {
    String::from_iter(calls.iter().map(|call| match call.split_once("} :") {
        Some((request, _)) => format!("0 :invoke :{request}}}\n0 :fail :{call}\n"),
        None => format!("0 :invoke :{call}\n0 :ok :{call}\n"),
    }))
}

/// Whether `verdict` is `undecided` only because the calls, which are correct, did not test a change.
fn lacks_evidence(verdict: &Verdict) -> bool {
    let causes = [
        "was not tested",
        "revocations that matched no grant",
        "always failed or timed out",
    ];
    causes.iter().any(|it| verdict.sentence.contains(it))
}

fn thorough<T>(few: T, many: T) -> T {
    std::env::var_os("GATEHOUSE_THOROUGH").map_or(few, |_| many)
}
