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

use super::cast::Cast;
use super::menu::Menu;
use super::profile::Profile;
use super::{pollers, signed};
use crate::chance::Rng;
use crate::plan::{Plan, Span};
use stage::Stage;
use trouble::Trouble;

/// The workload of a focused plan.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Topic {
    Keys,
    Accounts,
    Leases,
    Watches,
    Freshness,
    Queues,
    Tokens,
    Upkeep,
    KeepAlives,
}

const TOPICS: [(u64, Topic); 9] = [
    (3, Topic::Keys),
    (4, Topic::Accounts),
    (4, Topic::Leases),
    (4, Topic::Watches),
    (4, Topic::Freshness),
    (4, Topic::Queues),
    (3, Topic::Tokens),
    (1, Topic::Upkeep),
    (1, Topic::KeepAlives),
];

/// Fraction of the `default` profile's focused plans that use JWTs.
const SIGNED: f64 = 0.3;

/// Fills an empty plan with a random topic and nemesis.
pub(super) fn plan(profile: Profile, mut plan: Plan, rng: &mut Rng) -> Plan {
    let is_signed = profile == Profile::Jwt || profile == Profile::Default && rng.chance(SIGNED);
    let topic = Menu::all_of(&TOPICS).draw(rng);
    let trouble = match topic {
        // Use no faults: if the call that disarms an alarm were lost, the alarm would stay active forever.
        Topic::Upkeep => Trouble::None,
        Topic::KeepAlives => rng.one_of(&[Trouble::None, Trouble::None, Trouble::Elections]),
        Topic::Freshness => rng.one_of(&[Trouble::Elections, Trouble::LateMessages, Trouble::Lag]),
        // Installing a snapshot moves open watches past changes that their member never applied.
        Topic::Watches if rng.chance(0.25) => Trouble::Snapshot,
        _ => Trouble::draw(profile, rng),
    };
    let mut cast = Cast::draw(rng);
    cast.auth_on = true;
    plan.setup = cast.setup();
    plan.network.latency_ms = Span { low: 1, high: 5 };
    let mut stage = Stage::new(plan);
    trouble.arrange(&mut stage, rng);
    match topic {
        Topic::Keys => workload::keys(&mut stage, rng),
        Topic::Accounts => workload::accounts(&mut stage, rng),
        Topic::Leases => workload::leases(&mut stage, rng),
        Topic::Watches => workload::watches(&mut stage, rng),
        Topic::Freshness => workload::freshness(&mut stage, rng),
        Topic::Queues => queues::add(&mut stage, rng),
        Topic::Tokens => tokens::add(&mut stage, rng),
        Topic::Upkeep => upkeep::add(&mut stage, rng),
        Topic::KeepAlives => keep_alives::add(&mut stage, rng),
    }
    if let Some(member) = stage.starting {
        let poller = pollers::poller("poller", member, 24, stage.lasts_ms, rng);
        stage.plan.clients.push(poller);
    }
    if stage.plan.cluster.members > 1
        && matches!(topic, Topic::Accounts | Topic::Freshness | Topic::Tokens)
    {
        relay::add(&mut stage, rng);
    }
    let mut plan = stage.plan;
    if is_signed {
        let mut tokens = signed::tokens(&plan.cluster, rng);
        // Use the fast method. Broad plans cover the others, which take longer than the rest of a call.
        tokens.method = "HS256".to_owned();
        tokens.verify_only.clear();
        signed::clients(&mut plan.clients, &tokens, &plan.cluster, rng);
        plan.cluster.signed_tokens = Some(tokens);
    }
    plan
}
