//! Tests of `gatehouse-check`, and the oracles of the model `auth`.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

mod all_orders;
mod command_line;
mod store;
mod verdicts;
mod workload;

use gatehouse_judge::jepsen::{CheckOptions, JepsenHistory};
use gatehouse_judge::verdict::Verdict;
use std::time::Duration;

fn verdict(text: &str, staleness: Option<Duration>) -> Verdict {
    let mut options = CheckOptions::default();
    options.staleness = staleness;
    let history = JepsenHistory::read_with_options("file".as_ref(), text.as_bytes(), &options);
    history.unwrap().judge()
}

/// Returns Jepsen's text for calls that run one after the other. A call that ends with an error code fails.
fn sequential(calls: &[&str]) -> String {
    String::from_iter(calls.iter().map(|call| match call.split_once("} :") {
        Some((request, _)) => format!("0 :invoke :{request}}}\n0 :fail :{call}\n"),
        None => format!("0 :invoke :{call}\n0 :ok :{call}\n"),
    }))
}

fn thorough<T>(few: T, many: T) -> T {
    std::env::var_os("GATEHOUSE_THOROUGH").map_or(few, |_| many)
}
