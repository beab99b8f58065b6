//! Tests that generated plans make useful calls, race them with removals of access, and find races between threads.

use crate::size::thorough;
use gatehouse::planted::Bug;
use gatehouse_clients::fuzz::{self, FuzzProfile};
use gatehouse_judge::record::{History, HistoryEventKind, Op, Outcome};
use gatehouse_sim::run::{FinishedRun, RunOptions, run};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

struct Call<'h> {
    client: &'h str,
    member: u64,
    /// The login that gave the call its token.
    token: Option<u64>,
    op: &'h Op,
    sent_us: u64,
    ended_us: u64,
    outcome: Option<&'h Outcome>,
}

impl Call<'_> {
    fn succeeded(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Ok(_)))
    }
}

/// The calls of one run, without those that members make themselves.
#[derive(Default)]
struct Calls<'h> {
    by_number: BTreeMap<u64, Call<'h>>,
    /// Member, time and call of each log entry that was applied with success.
    applied: Vec<(u64, u64, u64)>,
}

impl<'h> Calls<'h> {
    fn of(history: &'h History) -> Self {
        let (mut calls, mut proposed) = (Self::default(), BTreeMap::new());
        for event in &history.events {
            match &event.what {
                HistoryEventKind::Invoke {
                    call,
                    client,
                    member,
                    token,
                    op,
                } if !client.contains(" by n") => {
                    let sent = Call {
                        client,
                        member: *member,
                        token: *token,
                        op,
                        sent_us: event.at_us,
                        ended_us: u64::MAX,
                        outcome: None,
                    };
                    calls.by_number.insert(*call, sent);
                }
                HistoryEventKind::Return { call, outcome } => {
                    if let Some(call) = calls.by_number.get_mut(call) {
                        (call.ended_us, call.outcome) = (event.at_us, Some(outcome));
                    }
                }
                HistoryEventKind::Proposed {
                    call, request_id, ..
                } => {
                    proposed.insert(*request_id, *call);
                }
                HistoryEventKind::Applied(entry) if &*entry.decision == "ok" => {
                    let call = proposed.get(&entry.request_id);
                    calls
                        .applied
                        .extend(call.map(|call| (entry.member, event.at_us, *call)));
                }
                _ => {}
            }
        }
        calls
    }

    /// Counts the calls that were not sent, stayed unknown, followed a failed login or repeated a rejected token.
    fn wasted(&self) -> usize {
        let (mut without_token, mut rejected_us) = (BTreeSet::new(), BTreeMap::new());
        let is_wasted = |call: &&Call<'h>| {
            if matches!(call.op, Op::Login { .. }) && call.succeeded() {
                without_token.remove(call.client);
            } else if matches!(call.op, Op::Login { .. }) {
                without_token.insert(call.client);
            }
            let message = match call.outcome {
                Some(Outcome::Ok(_)) => return false,
                Some(Outcome::Refused { message, .. }) => message,
                _ => return true,
            };
            if message.contains("invalid auth token") || message.contains("auth store is old") {
                return *rejected_us.entry(call.token).or_insert(call.ended_us) <= call.sent_us;
            }
            message.starts_with("not sent")
                || message.contains("user name is empty") && without_token.contains(call.client)
        };
        self.by_number.values().filter(is_wasted).count()
    }

    fn removes_access(&self, change: &Op, caller: &str) -> bool {
        match change {
            Op::UserDelete { user }
            | Op::ChangePassword { user, .. }
            | Op::RevokeRole { user, .. } => **user == *caller,
            Op::RoleDelete { role: name } | Op::RevokePermission { role: name, .. } => {
                let mut successes = self.by_number.values().filter(|call| call.succeeded());
                successes.any(|call| matches!(call.op, Op::GrantRole { user, role } if **user == *caller && role == name))
            }
            Op::AuthDisable {} => true,
            _ => false,
        }
    }

    /// Counts the calls during which their member applies a removal of their caller's access.
    fn racing(&self) -> usize {
        let op = |number: &u64| Some(self.by_number.get(number)?.op);
        let races = |(number, call): &(&u64, &Call<'h>)| {
            let mut logins = [call.op]
                .into_iter()
                .chain(call.token.as_ref().and_then(op));
            let caller = logins.find_map(|login| match login {
                Op::Login { user, .. } => Some(user),
                _ => None,
            });
            self.applied.iter().any(|(member, at_us, change)| {
                *member == call.member
                    && (call.sent_us..=call.ended_us).contains(at_us)
                    && change != *number
                    && (op(change).zip(caller))
                        .is_some_and(|(change, caller)| self.removes_access(change, caller))
            })
        };
        self.by_number.iter().filter(races).count()
    }
}

/// Runs a generated plan without its further checks.
fn run_seed(profile: FuzzProfile, seed: u64, bug: Option<Bug>) -> FinishedRun {
    let mut plan = fuzz::plan(profile, seed);
    plan.checks.clear();
    run(
        &Arc::new(plan),
        seed,
        &RunOptions {
            bug,
            ..RunOptions::default()
        },
    )
}

#[test]
fn few_calls_are_wasted_and_many_race_with_a_removal_of_access() {
    let (mut all, mut wasted, mut racing) = (0, 0, 0);
    for seed in 7_000_001..=7_000_000 + thorough(20, 300) {
        let run = run_seed(FuzzProfile::Default, seed, None);
        let calls = Calls::of(&run.history);
        all += calls.by_number.len();
        wasted += calls.wasted();
        racing += calls.racing();
    }
    eprintln!("{all} calls, {wasted} wasted, {racing} racing");
    assert!(wasted * 10 <= all);
    // The bound for a few plans leaves room for the sampling error.
    assert!(racing * 1_000 >= all * thorough(15, 25));
}

#[test]
fn generated_plans_find_a_read_that_checks_one_view_and_serves_another() {
    let preempts = |seed: &u64| {
        let windows = fuzz::plan(FuzzProfile::Auth, *seed).windows;
        windows.iter().any(|it| it.name == "shared-read-to-next")
    };
    let mut seeds = (1..10_000).filter(preempts).take(300);
    assert!(
        seeds.any(
            |seed| run_seed(FuzzProfile::Auth, seed, Some(Bug::ReadLoadsViewTwice)).found_bug()
        )
    );
}

#[test]
fn generated_plans_recreate_an_admin_during_that_admins_call() {
    let has_race = |seed: &u64| {
        let clients = fuzz::plan(FuzzProfile::Auth, *seed).clients;
        clients.iter().any(|client| client.name == "deputy")
    };
    let mut runs = (1..3_000)
        .filter(has_race)
        .map(|seed| run_seed(FuzzProfile::Auth, seed, None));
    assert!(runs.any(|run| run.marks["admin-recreated-in-flight"] > 0));
}
