//! Runs every case of the table of an operator's mistakes (`sim/src/sequences/recoveries/`).

use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::scenarios;
use gatehouse_sim::run::{RECOVERY_SEEDS, RunOptions, run};

#[test]
fn no_mistake_in_a_recovery_loses_or_revives_data() {
    let plan = scenarios::named("sequence-with-recoveries").unwrap().plan;
    let seeds = 1..=crate::size::thorough(1, 10) * RECOVERY_SEEDS;
    let verdicts = seeds.map(|seed| (seed, run(&plan, seed, &RunOptions::default()).verdict));
    let failed = verdicts.filter(|(_, verdict)| verdict.kind != VerdictKind::Ok);
    let failed = Vec::from_iter(failed.map(|(seed, it)| format!("seed {seed}: {}", it.sentence)));
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}
