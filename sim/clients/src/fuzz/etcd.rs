//! Generates plans for etcd in the simulator.

use super::base::{GeneratedPlanPart, part_rng};
use super::broad::broad_plan;
use super::etcd_support::{remove_range_stream, remove_unsupported};
use super::faults::{at_steps, schedule};
use super::focused::FeatureUnderTest::{AccessSweep, LeaseSweep, WatchSweep};
use super::profile::FuzzProfile;
use super::topics::{jwt, revisions};
use super::{etcd_quota, etcd_storage, focused, whole_api};
use crate::plan::{Plan, RandomRange};
use gatehouse_judge::record::Op;

/// The profiles that have plans for etcd.
pub const ETCD_PROFILES: [FuzzProfile; 3] =
    [FuzzProfile::Default, FuzzProfile::Auth, FuzzProfile::Jwt];

/// Divisors of the start times and the lengths of faults in a short plan. The fault schedule is made for plans of several
/// seconds.
const SHORT_PLAN_DIVISOR: u64 = 16;
const SHORT_FAULT_DIVISOR: u64 = 2;

/// Divisor of all times in a plan about the lifetime of tokens. It is made for a margin of 2 s on every deadline, and
/// each member of etcd expires a token within one second.
const TOKEN_LIFETIME_DIVISOR: u64 = 4;

/// Share of the plans about auth that have stalls. Like any fault, a stall suspends the checks of deadlines.
const STALL_SHARE: f64 = 0.3;

/// Share of the plans about storage that exceed a quota.
const QUOTA_SHARE: f64 = 0.04;

/// Share of the plans whose relative revisions are scattered.
const ODD_REVISION_SHARE: f64 = 0.2;

/// Generates the plan for any release of etcd from `seed`. `profile` is one of [`ETCD_PROFILES`]. The result passes
/// [`Plan::check`].
pub fn etcd_plan(profile: FuzzProfile, seed: u64) -> Plan {
    let mut plan = etcd_plan_with_range_stream(profile, seed);
    remove_range_stream(&mut plan);
    plan
}

/// Like [`etcd_plan`], for a release that has RangeStream.
///
/// In the default profile, three plans in five test storage and watches. Of the rest, a fifth are short and call the
/// whole v3 API, and an eighth are broad, half of them with JWTs. The others are focused on one topic.
pub fn etcd_plan_with_range_stream(profile: FuzzProfile, seed: u64) -> Plan {
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::Focus);
    let extras = &mut part_rng(profile, seed, GeneratedPlanPart::EtcdExtras);
    let base = focused::empty(profile, seed);
    let is_about_storage = profile == FuzzProfile::Default && (seed % 5).is_multiple_of(2);
    let is_about_quota = is_about_storage && extras.chance(QUOTA_SHARE);
    let mut plan = match (profile, seed % 16) {
        _ if is_about_quota => etcd_quota::plan(base, rng),
        _ if is_about_storage => etcd_storage::plan(base, rng),
        (FuzzProfile::Default, 8) => broad_plan(FuzzProfile::Jwt, seed),
        (FuzzProfile::Default, 2 | 6 | 10) => short_plan(seed),
        (_, 4 | 12) | (FuzzProfile::Default, 14) => {
            focused::plan_about(Some(AccessSweep), profile, base, rng)
        }
        (FuzzProfile::Default, 9 | 15) => focused::plan_about(Some(LeaseSweep), profile, base, rng),
        (FuzzProfile::Default, 13) => focused::plan_about(Some(WatchSweep), profile, base, rng),
        (FuzzProfile::Default | FuzzProfile::Auth, 3) => {
            faster(focused::token_lifetime_plan(profile, base, rng))
        }
        (_, 5) => focused::administration_plan(profile, base, rng),
        (_, rest) if rest % 2 == 1 => focused::plan(profile, base, rng),
        _ => broad_plan(profile, seed),
    };
    if extras.chance(ODD_REVISION_SHARE) && !is_about_quota {
        revisions::scatter(&mut plan, extras);
    }
    plan.name = format!("fuzz-{}", profile.name());
    plan.why = format!(
        "Generated for etcd from seed {seed} of the profile \"{}\".",
        profile.name()
    );
    plan.steps_mut().for_each(|step| step.when.json = false);
    remove_unsupported(&mut plan);
    // No check of etcd reads a health response.
    plan.replace_steps(|step| matches!(step.op, Op::Health { .. }));
    if let Some(jwt) = &mut plan.cluster.signed_tokens {
        // etcd 3.5 lacks this method.
        jwt.method = jwt.method.replace("EdDSA", "ES256");
        if rng.chance(0.6) {
            jwt::add_issuer(&mut plan, rng);
        }
    }
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::Crashes);
    schedule::mix_in_crashes(&mut plan.faults, rng);
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::Stalls);
    if !is_about_storage && rng.chance(STALL_SHARE) {
        at_steps::add_stall(&mut plan, None, rng);
        at_steps::add_stall(&mut plan, None, rng);
    }
    plan
}

fn short_plan(seed: u64) -> Plan {
    let mut plan = whole_api::plan(seed);
    let rng = &mut part_rng(FuzzProfile::Auth, seed, GeneratedPlanPart::Faults);
    plan.faults = schedule::generate(FuzzProfile::Auth, &plan.cluster, rng);
    for fault in &mut plan.faults {
        divide(&mut fault.when.at_ms, SHORT_PLAN_DIVISOR);
        if let Some(length) = &mut fault.when.for_ms {
            divide(length, SHORT_FAULT_DIVISOR);
        }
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
        for digits in 3..=12 {
            let mut stalls = plans.iter().flat_map(|plan| &plan.stalls);
            assert!(stalls.any(|it| it.ms.high.ilog2() == digits), "{digits}");
        }
    }

    #[test]
    fn generated_plans_are_valid_and_need_nothing_that_etcd_lacks() {
        for (profile, seed) in ETCD_PROFILES
            .into_iter()
            .flat_map(|profile| (1..=300).map(move |seed| (profile, seed)))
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
