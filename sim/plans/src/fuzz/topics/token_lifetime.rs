//! A workload that outlasts the lifetime of its simple tokens: clients use their tokens often, rarely or too late, and
//! one client forges tokens.
//!
//! The checker allows a margin of 2 s on every deadline, so the lifetime is many times that. A long heartbeat interval
//! keeps the run cheap nevertheless. Most faults fall in the period in which the first tokens expire, and the cluster is
//! stable for long enough before and after them that the deadlines apply.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{login_as, password, plain_get, plain_put, serializable_get};
use crate::fuzz::steps::{LEADER, after, login_step, new_client};
use crate::plan::{
    FaultKind, LinkDirection, MaxStaleness, MemberSelector, MessageFaultRates, PlanStep,
    RandomRange, TokenForgery,
};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Lifetime of the tokens, in milliseconds.
const TTL_MS: u64 = 16_000;

/// Time after which a client begins no further pause, in milliseconds.
const DURATION_MS: u64 = 5 * TTL_MS / 2;

/// Interval between raft ticks, in milliseconds. Members report uses and expire tokens only at a tick.
const HEARTBEAT_MS: u64 = 400;

/// Timeout of every call, in milliseconds. It exceeds the checker's margin, so a call that hangs is detected.
const CALL_TIMEOUT_MS: u64 = 4_000;

/// One-way latency at which a follower's proposal is still pending at the next tick, in milliseconds.
const HIGH_LATENCY_MS: RandomRange = RandomRange {
    low: 100,
    high: 140,
};

pub(in crate::fuzz) const FORGERIES: [TokenForgery; 7] = [
    TokenForgery::OtherLetters,
    TokenForgery::PreviousIndex,
    TokenForgery::NextIndex,
    TokenForgery::FutureIndex,
    TokenForgery::OverflowingIndex,
    TokenForgery::SignedIndex,
    TokenForgery::NoIndex,
];

/// Adds the workload and its faults to a focused plan that has no faults yet.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let plan = &mut builder.plan;
    plan.tokens.ttl_ms = TTL_MS;
    plan.cluster.members = 3;
    (plan.cluster.heartbeat_ms, plan.cluster.election_ms) = (HEARTBEAT_MS, 5 * HEARTBEAT_MS);
    // An injected delay would interrupt the stable periods.
    plan.windows.clear();
    if rng.chance(0.3) {
        plan.network.latency_ms = HIGH_LATENCY_MS;
    }
    builder.duration_ms = DURATION_MS;
    add_faults(builder, rng);
    for number in 1..=6 {
        let steps = token_uses(rng);
        let client = new_client(&format!("user-{number}"), builder.random_member(rng), steps);
        builder.plan.clients.push(client);
    }
    // These tokens are never used. They give the leader something to expire throughout the faults.
    let mut idle_login = after(TTL_MS / 16, TTL_MS / 8, login_as("bob"));
    idle_login.when.repeat = Some(8);
    let idle = new_client("idle", builder.random_member(rng), vec![idle_login]);
    let forger = new_client("forger", builder.random_member(rng), forgeries(rng));
    let plan = &mut builder.plan;
    plan.clients.extend([idle, forger]);
    for member in 1..=3 {
        let steps = vec![
            login_step("alice"),
            after(9 * TTL_MS / 4, DURATION_MS, serializable_get("a")),
        ];
        plan.clients.push(new_client(
            &format!("late-{member}"),
            MemberSelector::One(member),
            steps,
        ));
    }
    for step in plan.steps_mut() {
        step.when.timeout_ms = Some(CALL_TIMEOUT_MS);
    }
}

/// Adds a leader change, a fault that loses reports of token uses, faults throughout the run, or no fault.
fn add_faults(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let at_ms = rng.between(5 * TTL_MS / 4, 7 * TTL_MS / 4);
    let for_ms = rng.between(TTL_MS / 4, TTL_MS / 2);
    match rng.between(1, 12) {
        1 => {}
        2 => {
            let mut steps = vec![after(at_ms, at_ms, login_as("root"))];
            steps.extend([1, 2, 3].map(|to| after(0, TTL_MS / 8, Op::MoveLeader { to })));
            let mover = new_client("mover", LEADER, steps);
            builder.plan.clients.push(mover);
        }
        3..=5 => {
            builder.add_fault(FaultKind::CutPeers { member: LEADER }, at_ms, for_ms / 4);
        }
        6 | 7 => {
            let member = rng.between(1, 3);
            builder.lagging_member = Some(member);
            let (member, direction) = (MemberSelector::One(member), LinkDirection::Both);
            builder.add_fault(FaultKind::CutOff { member, direction }, at_ms, for_ms);
        }
        8..=11 => add_lasting_faults(builder, rng),
        _ => {
            let fates = MessageFaultRates {
                lost: 0.5,
                twice: 0.0,
                late: 0.0,
                ms: RandomRange { low: 0, high: 0 },
            };
            builder.add_fault(FaultKind::Messages { fates }, at_ms, for_ms);
        }
    }
}

/// Leaves no member a whole lifetime as the leader, or without a restart, or cuts a member off for several lifetimes.
fn add_lasting_faults(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let interval_ms = TTL_MS / 3;
    let turns = (1..DURATION_MS / interval_ms).map(|turn| (turn * interval_ms, turn % 3 + 1));
    match rng.between(1, 3) {
        1 => {
            let moves = turns.map(|(_, to)| after(interval_ms, interval_ms, Op::MoveLeader { to }));
            builder
                .add_client("root", LEADER, Vec::new())
                .steps
                .extend(moves);
        }
        2 => {
            // The writes show the checker when a member is back.
            builder.add_client("root", LEADER, vec![plain_put("b", "steady"); 80]);
            for (at_ms, member) in turns {
                let member = MemberSelector::One(member);
                builder.add_fault(
                    FaultKind::Kill { member },
                    at_ms,
                    rng.between(10, HEARTBEAT_MS),
                );
            }
        }
        _ => {
            // With the default bound, that member would serve no read, however young the token.
            builder.plan.cluster.max_staleness_ms = Some(MaxStaleness::Off);
            let (member, direction) = (MemberSelector::One(rng.between(1, 3)), LinkDirection::Both);
            builder.add_fault(
                FaultKind::CutOff { member, direction },
                rng.between(TTL_MS / 8, TTL_MS),
                DURATION_MS,
            );
        }
    }
}

/// Returns the steps of a client that uses its token after pauses of all lengths. The client logs in again after a
/// pause that its token need not survive.
fn token_uses(rng: &mut Rng) -> Vec<PlanStep> {
    let mut steps = vec![after(0, TTL_MS / 8, login_as("alice"))];
    let mut elapsed_ms = 0;
    while elapsed_ms < DURATION_MS {
        // The pause is in percent of the lifetime.
        let (pause, times) = match rng.between(1, 10) {
            1 | 2 => (rng.between(2, 5), 6),
            3..=8 => (rng.between(20, 95), 1),
            9 => (rng.between(100, 135), 1),
            _ => (rng.between(165, 180), 1),
        };
        let pause_ms = TTL_MS * pause / 100;
        if elapsed_ms + times * pause_ms > DURATION_MS + TTL_MS / 2 {
            continue;
        }
        elapsed_ms += times * pause_ms;
        let mut step = after(pause_ms, pause_ms, key_value_call(rng));
        step.when.repeat = (times > 1).then_some(times);
        steps.push(step);
        if pause_ms >= TTL_MS {
            steps.push(login_step("alice"));
        }
    }
    steps
}

/// Returns the steps of a client that logs in, and then makes calls with forgeries of its token.
fn forgeries(rng: &mut Rng) -> Vec<PlanStep> {
    let mut steps = vec![login_step("boss")];
    for _ in 0..4 {
        let (user, password) = ("boss".into(), password("boss", 2).into());
        let mut rejected_login = after(0, TTL_MS / 4, Op::Login { user, password });
        rejected_login.when.forge_token = Some(rng.one_of(&FORGERIES));
        steps.extend([rejected_login, PlanStep::plain(key_value_call(rng))]);
    }
    steps
}

/// Returns a random call. Half of the calls are serializable reads, which a member serves even without a leader.
fn key_value_call(rng: &mut Rng) -> Op {
    match rng.between(1, 4) {
        1 => plain_put("a", "used"),
        2 => plain_get("a"),
        _ => serializable_get("a"),
    }
}
