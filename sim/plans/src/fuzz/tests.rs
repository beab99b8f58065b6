//! Tests that generated plans are valid and cover the intended calls and faults.

use super::*;
use gatehouse_judge::record::Op;
use gatehouse_judge::words::op_name;
use std::collections::BTreeSet;
use std::sync::OnceLock;

const SEEDS: std::ops::RangeInclusive<u64> = 1..=2_000;

/// Returns the number of seeds for a slow test: `few`, or all of [`SEEDS`] if `GATEHOUSE_THOROUGH` is set.
pub(super) fn seed_count(few: u64) -> u64 {
    std::env::var_os("GATEHOUSE_THOROUGH").map_or(few, |_| *SEEDS.end())
}

/// Returns the plans of the seeds 1 to 200 for a real cluster. The tests share them, because they are slow to generate.
pub(super) fn live_plans(cluster_use: SharedOrDisposableCluster) -> &'static [Plan] {
    static PLANS: [OnceLock<Vec<Plan>>; 2] = [const { OnceLock::new() }; 2];
    let plans = &PLANS[usize::from(cluster_use == SharedOrDisposableCluster::Shared)];
    plans.get_or_init(|| Vec::from_iter((1..=200).map(|it| generate_live_plan(it, cluster_use))))
}

#[test]
fn generated_plans_are_valid_and_round_trip_through_toml() {
    for profile in FuzzProfile::ALL {
        for seed in 1..=seed_count(200) {
            let plan = plan(profile, seed);
            assert_eq!(plan.check(), Ok(()), "{} {seed}", profile.name());
            // TOML is slow in a development build.
            if seed.is_multiple_of(4) {
                let text = crate::plan::text(&plan);
                assert_eq!(toml::from_str::<Plan>(&text).unwrap(), plan, "{text}");
            }
        }
    }
}

#[test]
fn same_seed_gives_same_plan_and_different_seeds_give_different_plans() {
    let count = seed_count(40);
    for profile in FuzzProfile::ALL {
        let texts: BTreeSet<String> = (1..=count)
            .map(|seed| {
                let mut generated = plan(profile, seed);
                assert_eq!(generated, plan(profile, seed));
                (generated.why, generated.seeds) = Default::default();
                format!("{generated:?}")
            })
            .collect();
        assert_eq!(texts.len() as u64, count);
    }
}

#[test]
fn generated_plans_use_the_lowest_and_the_real_value_of_each_tunable() {
    let plans = Vec::from_iter((1..=300).map(|seed| plan(FuzzProfile::Disk, seed)));
    for tunable in gatehouse::tuning::ALL {
        let value = |plan: &Plan| *plan.tuning.get(tunable.name).unwrap_or(&tunable.default);
        let values: BTreeSet<usize> = plans.iter().map(value).collect();
        assert_eq!(values.first(), Some(&tunable.min), "{}", tunable.name);
        assert_eq!(values.last(), Some(&tunable.real), "{}", tunable.name);
        assert!(values.len() > 5, "{}", tunable.name);
    }
}

#[test]
fn auth_enable_is_the_last_setup_step_of_generated_plans() {
    for seed in 1..=seed_count(300) {
        let mut setup = plan(FuzzProfile::Disk, seed).setup.into_iter();
        let before = setup.position(|step| step.op == Op::AuthEnable {});
        assert_eq!(
            setup.next().map(|step| step.op),
            None,
            "seed {seed}: {before:?}"
        );
    }
}

#[test]
fn generated_slow_cluster_without_faults_is_required_to_stay_available() {
    let is_about_costs = |seed: &u64| {
        table::workload(Target::Gatehouse, FuzzProfile::Default, *seed) == Workload::SlowCluster
    };
    let seeds = SEEDS.filter(is_about_costs);
    let plans = seeds.map(|seed| plan(FuzzProfile::Default, seed));
    // P21 checks the plans with lease renewals. They are slower than the cost estimate allows for a healthy cluster.
    let has_renewals = |plan: &Plan| {
        let mut steps = plan.clients.iter().flat_map(|client| &client.steps);
        steps.any(|step| matches!(step.op, Op::LeaseKeepAlive { .. }))
    };
    let plans = plans.filter(|plan| plan.faults.is_empty() && !has_renewals(plan));
    let plans: Vec<Plan> = plans.collect();
    assert!(plans.len() > 30, "{}", plans.len());
    for mut plan in plans {
        assert!(plan.is_healthy(), "{}", plan.why);
        plan.cluster.election_ms = plan.suitable_election_ms() - 1;
        assert!(!plan.is_healthy(), "{}", plan.why);
    }
}

#[test]
fn plans_generated_for_a_real_cluster_are_usable_without_changes() {
    for cluster_use in [
        SharedOrDisposableCluster::Shared,
        SharedOrDisposableCluster::Disposable,
    ] {
        for (seed, generated) in (1..).zip(live_plans(cluster_use)) {
            assert_eq!(generated.check(), Ok(()), "seed {seed}");
            let mut adapted = generated.clone();
            assert_eq!(adapt_to_cluster(&mut adapted, cluster_use), 0);
            assert_eq!(&adapted, generated, "seed {seed}");
        }
    }
}

#[test]
fn cluster_wide_calls_are_generated_only_for_disposable_clusters() {
    let names = |cluster_use| -> BTreeSet<&str> {
        let clients = live_plans(cluster_use).iter().flat_map(|it| &it.clients);
        let steps = clients.flat_map(|client| &client.steps);
        steps.map(|step| op_name(&step.op)).collect()
    };
    let (shared, disposable) = (
        names(SharedOrDisposableCluster::Shared),
        names(SharedOrDisposableCluster::Disposable),
    );
    let only_disposable: Vec<&str> = disposable.difference(&shared).copied().collect();
    assert_eq!(
        only_disposable.join(" "),
        "alarm-disarm compact defragment hash hash-kv leases member-add member-promote member-remove move-leader snapshot"
    );
    for name in ["watch", "lease-revoke", "lock", "campaign", "status"] {
        assert!(shared.contains(name), "{name}");
    }
}

#[test]
fn leases_on_a_shared_cluster_expire_within_ten_minutes() {
    let plans = live_plans(SharedOrDisposableCluster::Shared).iter();
    let steps = plans
        .flat_map(|plan| &plan.clients)
        .flat_map(|it| &it.steps);
    let ttls = steps.filter_map(|step| match step.op {
        Op::LeaseGrant { ttl, .. } => Some(ttl),
        _ => None,
    });
    assert_eq!(ttls.max(), Some(600));
}
