//! Generates focused plans, which are short and dense and have one workload topic and one nemesis (fault scenario).
//! Clients make many calls on the topic, with all their options, while the faults happen. A focused plan is cheaper to
//! run than a broad one, and reaches states that need several steps in the right order.

mod accounts;
mod keep_alives;
mod queues;
mod relay;
mod requests;
mod stage;
mod tokens;
mod trouble;
mod upkeep;
mod workload;

use super::cast::InitialState;
use super::menu::WeightedChoices;
use super::profile::Profile;
use super::{pollers, signed};
use crate::plan::{Plan, Span};
use crate::rng::Rng;
use stage::FocusedPlanBuilder;
use trouble::Nemesis;

/// The workload of a focused plan.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WorkloadTopic {
    Keys,
    Accounts,
    Leases,
    Watches,
    Freshness,
    LocksAndElections,
    Tokens,
    Maintenance,
    KeepAlives,
}

const TOPIC_WEIGHTS: [(u64, WorkloadTopic); 9] = [
    (3, WorkloadTopic::Keys),
    (4, WorkloadTopic::Accounts),
    (4, WorkloadTopic::Leases),
    (4, WorkloadTopic::Watches),
    (4, WorkloadTopic::Freshness),
    (4, WorkloadTopic::LocksAndElections),
    (3, WorkloadTopic::Tokens),
    (1, WorkloadTopic::Maintenance),
    (1, WorkloadTopic::KeepAlives),
];

/// Fraction of the `default` profile's focused plans that use JWTs.
const JWT_SHARE: f64 = 0.3;

/// Fills an empty plan with a random topic and nemesis.
pub(super) fn plan(profile: Profile, mut plan: Plan, rng: &mut Rng) -> Plan {
    let uses_jwt = profile == Profile::Jwt || profile == Profile::Default && rng.chance(JWT_SHARE);
    let topic = WeightedChoices::all_of(&TOPIC_WEIGHTS).choose(rng);
    let nemesis = match topic {
        // Use no faults: if the call that disarms an alarm were lost, the alarm would stay active forever.
        WorkloadTopic::Maintenance => Nemesis::None,
        WorkloadTopic::KeepAlives => {
            rng.one_of(&[Nemesis::None, Nemesis::None, Nemesis::Elections])
        }
        WorkloadTopic::Freshness => {
            rng.one_of(&[Nemesis::Elections, Nemesis::LateMessages, Nemesis::Lag])
        }
        // Installing a snapshot moves open watches past changes that their member never applied.
        WorkloadTopic::Watches if rng.chance(0.25) => Nemesis::Snapshot,
        _ => Nemesis::choose(profile, rng),
    };
    let mut initial_state = InitialState::generate(rng);
    initial_state.auth_on = true;
    plan.setup = initial_state.setup();
    plan.network.latency_ms = Span { low: 1, high: 5 };
    let mut builder = FocusedPlanBuilder::new(plan);
    nemesis.apply(&mut builder, rng);
    match topic {
        WorkloadTopic::Keys => workload::keys(&mut builder, rng),
        WorkloadTopic::Accounts => workload::accounts(&mut builder, rng),
        WorkloadTopic::Leases => workload::leases(&mut builder, rng),
        WorkloadTopic::Watches => workload::watches(&mut builder, rng),
        WorkloadTopic::Freshness => workload::freshness(&mut builder, rng),
        WorkloadTopic::LocksAndElections => queues::add(&mut builder, rng),
        WorkloadTopic::Tokens => tokens::add(&mut builder, rng),
        WorkloadTopic::Maintenance => upkeep::add(&mut builder, rng),
        WorkloadTopic::KeepAlives => keep_alives::add(&mut builder, rng),
    }
    if let Some(member) = builder.starting_member {
        let poller = pollers::poller("poller", member, 24, builder.duration_ms, rng);
        builder.plan.clients.push(poller);
    }
    if builder.plan.cluster.members > 1
        && matches!(
            topic,
            WorkloadTopic::Accounts | WorkloadTopic::Freshness | WorkloadTopic::Tokens
        )
    {
        relay::add(&mut builder, rng);
    }
    let mut plan = builder.plan;
    if uses_jwt {
        let mut tokens = signed::tokens(&plan.cluster, rng);
        // Use the fast method. Broad plans cover the others, which take longer than the rest of a call.
        tokens.method = "HS256".to_owned();
        tokens.verify_only.clear();
        signed::adapt_logins(&mut plan.clients, &tokens, &plan.cluster, rng);
        plan.cluster.signed_tokens = Some(tokens);
    }
    plan
}
