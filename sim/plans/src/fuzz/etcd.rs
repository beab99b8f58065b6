//! Generates plans for etcd in the simulator.

use super::base::{GeneratedPlanPart, part_rng};
use super::etcd_support::remove_range_stream;
use super::faults::{at_steps, schedule};
use super::focused::FeatureUnderTest::TokenLifetime;
use super::profile::FuzzProfile;
use super::table::{self, Workload};
use super::target::Target;
use crate::plan::{Plan, RandomRange};

/// The profiles that have plans for etcd.
pub const ETCD_PROFILES: [FuzzProfile; 3] =
    [FuzzProfile::Default, FuzzProfile::Auth, FuzzProfile::Jwt];

/// Divisor of all times in a plan about the lifetime of tokens. It is made for a margin of 2 s on every deadline, and
/// each member of etcd expires a token within one second.
const TOKEN_LIFETIME_DIVISOR: u64 = 4;

/// Share of the focused plans that have stalls. Like any fault, a stall suspends the checks of deadlines.
const STALL_SHARE: f64 = 0.3;

/// Generates the plan for any release of etcd from `seed`. `profile` is one of [`ETCD_PROFILES`]. The result passes
/// [`Plan::check`].
pub fn etcd_plan(profile: FuzzProfile, seed: u64) -> Plan {
    let mut plan = etcd_plan_with_range_stream(profile, seed);
    remove_range_stream(&mut plan);
    plan
}

/// Like [`etcd_plan`], for a release that has RangeStream.
pub fn etcd_plan_with_range_stream(profile: FuzzProfile, seed: u64) -> Plan {
    let workload = table::workload(Target::Etcd, profile, seed);
    let mut plan = table::plan(Target::Etcd, profile, seed);
    if workload == Workload::Focused(TokenLifetime) {
        plan = faster(plan);
    }
    plan.why = format!(
        "Generated for etcd from seed {seed} of the profile \"{}\".",
        profile.name()
    );
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::Crashes);
    schedule::mix_in_crashes(&mut plan.faults, rng);
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::Stalls);
    if matches!(workload, Workload::Focused(_)) && rng.chance(STALL_SHARE) {
        at_steps::add_stall(&mut plan, None, rng);
        at_steps::add_stall(&mut plan, None, rng);
    }
    plan
}

fn faster(mut plan: Plan) -> Plan {
    plan.tokens.ttl_ms /= TOKEN_LIFETIME_DIVISOR;
    for pause in plan
        .steps_mut()
        .filter_map(|step| step.when.after_ms.as_mut())
    {
        divide(pause, TOKEN_LIFETIME_DIVISOR);
    }
    for time in plan.faults.iter_mut().map(|fault| &mut fault.when) {
        for range in [&mut time.at_ms].into_iter().chain(&mut time.for_ms) {
            divide(range, TOKEN_LIFETIME_DIVISOR);
        }
    }
    plan
}

fn divide(range: &mut RandomRange, divisor: u64) {
    (range.low, range.high) = (range.low / divisor, range.high / divisor);
}

#[cfg(test)]
mod tests {
    use super::super::tests::seed_count;
    use super::super::{RemovedPlanParts, adapt_to_etcd};
    use super::*;
    use crate::plan::EtcdLimit;

    #[test]
    fn generated_plans_have_quotas_and_stalls_of_every_magnitude() {
        let plans = Vec::from_iter((1..=300).map(|seed| etcd_plan(FuzzProfile::Default, seed)));
        assert!(
            plans
                .iter()
                .any(|it| it.etcd.contains_key(&EtcdLimit::QuotaKib))
        );
        for digits in 6..=12 {
            let mut stalls = plans.iter().flat_map(|plan| &plan.stalls);
            assert!(stalls.any(|it| it.ms.high.ilog2() == digits), "{digits}");
        }
    }

    #[test]
    fn generated_plans_are_valid_and_need_nothing_that_etcd_lacks() {
        for (profile, seed) in ETCD_PROFILES
            .into_iter()
            .flat_map(|profile| (1..=seed_count(100)).map(move |seed| (profile, seed)))
        {
            let mut plan = etcd_plan(profile, seed);
            assert_eq!(
                plan.check().map_err(|error| error.to_string()),
                Ok(()),
                "seed {seed}"
            );
            assert_eq!(
                adapt_to_etcd(&mut plan),
                RemovedPlanParts::default(),
                "seed {seed}"
            );
            assert_eq!(plan, etcd_plan(profile, seed), "seed {seed}");
        }
    }
}
