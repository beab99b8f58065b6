//! Tests that generated plans make useful calls, race them with removals of access, and find races between threads.

use crate::size::thorough;
use gatehouse::planted::Bug;
use gatehouse_judge::record::{History, HistoryEventKind, Op, Outcome, WatchRequest};
use gatehouse_plans::fuzz::{self, FuzzProfile};
use gatehouse_sim::plan::{Fault, FaultKind, Plan};
use gatehouse_sim::run::{FinishedRun, RunOptions, run};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The beginnings of the names of the calls that need a permission.
const KINDS_WITH_PERMISSIONS: &str = "put get delete txn watch lease-revoke lease-keep-alive lease-time-to-live leases lock unlock \
    campaign proclaim resign leader observe compact defragment hash snapshot alarm- move-leader member- user- role- grant-";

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

    /// Returns the kind of each call during which its member applies a removal of its caller's access.
    fn racing(&self) -> Vec<String> {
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
        let racing = self.by_number.iter().filter(races);
        racing.map(|(_, call)| kind_of(call.op)).collect()
    }
}

fn kind_of(op: &Op) -> String {
    let step = serde_json::to_value(op).unwrap();
    step["do"].as_str().unwrap().to_owned()
}

fn run_seed(profile: FuzzProfile, seed: u64) -> FinishedRun {
    run_plan(fuzz::plan(profile, seed), seed, None)
}

/// Runs a generated plan without its further checks.
fn run_plan(mut plan: Plan, seed: u64, bug: Option<Bug>) -> FinishedRun {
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
    let (mut all, mut wasted, mut racing) = (0, 0, Vec::new());
    for seed in 7_000_001..=7_000_000 + thorough(20, 300) {
        let run = run_seed(FuzzProfile::Default, seed);
        let calls = Calls::of(&run.history);
        all += calls.by_number.len();
        wasted += calls.wasted();
        racing.extend(calls.racing());
    }
    let (racing, kinds) = (racing.len(), BTreeSet::from_iter(racing));
    eprintln!("{all} calls, {wasted} wasted, {racing} racing: {kinds:?}");
    assert!(wasted * 10 <= all);
    // The bound for a few plans leaves room for the sampling error.
    assert!(racing * 1_000 >= all * thorough(15, 30));
    for kind in thorough("put get", KINDS_WITH_PERMISSIONS).split_whitespace() {
        assert!(kinds.iter().any(|it| it.starts_with(kind)), "{kind}");
    }
}

#[test]
fn many_plans_promote_a_learner_and_restart_after_several_changes_of_the_members() {
    let (count, mut promoting, mut restarting) = (thorough(300, 2_000), 0, 0);
    for plan in (1..=count).map(|seed| fuzz::etcd_plan(FuzzProfile::Default, seed)) {
        let has_fault = |is_wanted: &dyn Fn(&Fault) -> bool| plan.faults.iter().any(is_wanted);
        let joins = |member| has_fault(&|it| it.kind == FaultKind::Join { member });
        let (mut promotes, mut restarts) = (false, false);
        for client in &plan.clients {
            let mut changes = BTreeSet::new();
            for step in &client.steps {
                changes.extend(match step.op {
                    Op::MemberAdd { new, .. } if joins(new) => Some(("add", new)),
                    Op::MemberPromote { new } if joins(new) => Some(("promote", new)),
                    Op::MemberRemove { old } => Some(("remove", old)),
                    _ => None,
                });
                let follows = |it: &Fault| {
                    use FaultKind::{Crash, Kill, Restart};
                    matches!(it.kind, Kill { .. } | Crash { .. } | Restart { .. })
                        && it.when.wait_for.is_some()
                        && it.when.wait_for == step.when.label
                };
                restarts |= changes.len() >= 3 && has_fault(&follows);
            }
            promotes |= changes.iter().any(|(kind, _)| *kind == "promote");
        }
        promoting += u64::from(promotes);
        restarting += u64::from(restarts);
    }
    eprintln!("of {count} plans, {promoting} promote and {restarting} restart");
    assert!(promoting * 100 >= count * 12, "{promoting}");
    assert!(restarting * 100 >= count * 6, "{restarting}");
}

#[test]
fn most_watches_that_are_created_receive_an_event() {
    let has_watch = |(plan, _): &(Plan, u64)| {
        let mut steps = plan.clients.iter().flat_map(|client| &client.steps);
        // A single member is the cheapest to simulate.
        steps.any(|step| step.op.is_watch()) && thorough(plan.cluster.members == 1, true)
    };
    let plans = (7_000_001..).map(|seed| (fuzz::plan(FuzzProfile::Default, seed), seed));
    let (mut created, mut with_event) = (0, 0);
    for (plan, seed) in plans.filter(has_watch).take(thorough(15, 200)) {
        let run = run_plan(plan, seed, None);
        for call in Calls::of(&run.history).by_number.values() {
            if let (true, Some(Outcome::Ok(reply))) = (call.op.is_watch(), call.outcome) {
                created += 1;
                with_event += reply
                    .watched
                    .iter()
                    .filter(|it| !it.changes.is_empty())
                    .count();
            }
        }
    }
    eprintln!("{with_event} of {created} watches have an event");
    assert!(with_event * 100 > created * 55);
}

/// Returns the seed of a generated plan with preemption that shows `bug`. No other window delays the calls. The search begins
/// at `known`, which currently shows the bug, or at 1 in a thorough run.
fn seed_that_shows(bug: Bug, known: u64, is_wanted: fn(&Op) -> bool) -> Option<u64> {
    let plans =
        (thorough(known, 1)..20_000).map(|seed| (fuzz::plan(FuzzProfile::Auth, seed), seed));
    let plans = plans.filter_map(|(mut plan, seed)| {
        plan.windows.retain(|it| it.name == "shared-read-to-next");
        let mut steps = plan.clients.iter().flat_map(|client| &client.steps);
        (!plan.windows.is_empty() && steps.any(|step| is_wanted(&step.op))).then_some((plan, seed))
    });
    let seed = (plans.take(300))
        .find_map(|(plan, seed)| run_plan(plan, seed, Some(bug)).found_bug().then_some(seed));
    eprintln!("{bug:?}: {seed:?}");
    seed
}

#[cfg(feature = "all-bugs")]
#[test]
fn generated_plans_find_a_read_that_checks_one_view_and_serves_another() {
    assert!(seed_that_shows(Bug::named("read-loads-view-twice")[0], 261, |_| true).is_some());
}

#[test]
fn generated_plans_find_a_lease_that_ends_between_two_reads() {
    let revokes = |op: &Op| matches!(op, Op::LeaseRevoke { .. });
    assert!(seed_that_shows(Bug::LeaseTimeRacesRevoke, 727, revokes).is_some());
}

#[test]
fn generated_plans_recreate_an_admin_during_that_admins_call() {
    let has_race = |seed: &u64| {
        let clients = fuzz::plan(FuzzProfile::Auth, *seed).clients;
        clients.iter().any(|client| client.name == "deputy")
    };
    let mut runs = (1..3_000)
        .filter(has_race)
        .map(|seed| run_seed(FuzzProfile::Auth, seed));
    assert!(runs.any(|run| run.marks["admin-recreated-in-flight"] > 0));
}

#[test]
fn generated_calls_have_numbers_outside_their_valid_ranges() {
    let plans = (1..=300).map(|seed| fuzz::etcd_plan(FuzzProfile::Default, seed));
    let steps = plans.flat_map(|it| it.clients).flat_map(|it| it.steps);
    let mut negative = BTreeSet::new();
    for step in steps.filter(|step| step.when.at_revision.is_none()) {
        negative.extend(match step.op {
            Op::Get { limit: ..0, .. } => Some("limit"),
            Op::Get { revision: ..0, .. } => Some("read"),
            Op::Watch(WatchRequest {
                start_revision: ..0,
                ..
            }) => Some("watch"),
            Op::HashKvAt { revision: ..0 } => Some("hash"),
            Op::Compact { revision: ..-1 } => Some("compaction"),
            Op::LeaseGrant { ttl: ..-1, .. } => Some("TTL"),
            Op::Put { lease: ..-1, .. } => Some("lease"),
            _ => None,
        });
    }
    assert_eq!(negative.len(), 7, "{negative:?}");
}

#[test]
fn short_limit_for_loops_does_not_end_a_sequence() {
    let text = "version = 1\nname = 'p'\ncluster.members = 1\nchecks = ['recovery-sequence']";
    let options = RunOptions {
        loop_limit: Some(Duration::from_millis(200)),
        ..RunOptions::default()
    };
    let run = run(&toml::from_str::<Plan>(text).unwrap().into(), 1, &options);
    assert!(run.verdict.is_ok(), "{}", run.verdict);
}
