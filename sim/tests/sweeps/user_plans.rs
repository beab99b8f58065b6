//! Writes plans as a user would, without the generator's precautions, and tests that no verdict blames the correct server.

use super::size::thorough;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::fuzz::etcd_only_parts;
use gatehouse_plans::rng::{Rng, RngPurpose};
use gatehouse_sim::plan::{Plan, text};
use gatehouse_sim::run::{RunOptions, run};
use std::collections::BTreeMap;
use std::path::Path;

struct PlanWriter {
    alternatives: BTreeMap<&'static str, Vec<&'static str>>,
    rng: Rng,
}

impl PlanWriter {
    fn new(seed: u64) -> PlanWriter {
        let mut alternatives = BTreeMap::<_, Vec<_>>::new();
        let lines = include_str!("user_plans.txt").lines();
        for (symbol, text) in lines.filter_map(|line| line.split_once(' ')) {
            alternatives.entry(symbol).or_default().push(text.trim());
        }
        let rng = Rng::new(seed, RngPurpose::Plan(0));
        PlanWriter { alternatives, rng }
    }

    /// Returns the first plan that the simulator accepts.
    fn plan(&mut self, seed: u64) -> Plan {
        loop {
            let text = self.expand("<plan>").replace("\\n", "\n");
            match toml::from_str::<Plan>(&format!("seeds = [{seed}]\n{text}")) {
                Ok(plan) if plan.check().is_ok() && etcd_only_parts(&plan).is_empty() => {
                    return plan;
                }
                Ok(_) => {}
                Err(error) => assert!(error.message().contains("duplicate key"), "{error}"),
            }
        }
    }

    fn expand(&mut self, text: &str) -> String {
        let Some((before, rest)) = text.split_once('<') else {
            return text.to_owned();
        };
        let inside = split_outside_brackets(rest, '>')[0];
        let expanded = self.expand_brackets(inside);
        before.to_owned() + &expanded + &self.expand(&rest[inside.len() + 1..])
    }

    fn expand_brackets(&mut self, inside: &str) -> String {
        let choices = split_outside_brackets(inside, '|');
        if choices.len() > 1 {
            let choice = self.rng.one_of(&choices);
            return self.expand(choice);
        }
        if let Some((low, high)) = inside.split_once("..") {
            let (low, high): (i64, i64) =
                (low.parse().unwrap(), self.expand(high).parse().unwrap());
            let span = high.abs_diff(low);
            let bits = self.rng.between(0, u64::from(span.ilog2()) + 1);
            let offset = self.rng.between((1 << bits) / 2, (1 << bits) - 1).min(span);
            return low.saturating_add_unsigned(offset).to_string();
        }
        let (symbol, times) = match (inside.split_once('?'), inside.split_once('*')) {
            (Some((symbol, percent)), _) => (
                symbol,
                u64::from(self.rng.between(1, 100) <= percent.parse().unwrap()),
            ),
            (_, Some((symbol, most))) => (symbol, self.rng.between(1, most.parse().unwrap())),
            _ => (inside, 1),
        };
        String::from_iter((0..times).map(|_| {
            let alternative = self.rng.one_of(&self.alternatives[symbol]);
            self.expand(alternative)
        }))
    }
}

fn split_outside_brackets(text: &str, separator: char) -> Vec<&str> {
    let mut depth = 0;
    Vec::from_iter(text.split(|it| {
        let is_separator = it == separator && depth == 0;
        depth += i32::from(it == '<') - i32::from(it == '>');
        is_separator
    }))
}

#[test]
fn no_plan_of_a_user_blames_the_correct_server() {
    let (plans, mut passed, mut blamed) = (thorough(10, 2_000), 0, Vec::new());
    for seed in 1..=plans {
        let plan = PlanWriter::new(seed).plan(seed);
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("user-{seed}.toml"));
        let verdict = run(&plan.clone().into(), seed, &RunOptions::default()).verdict;
        match verdict.kind {
            VerdictKind::Ok => passed += 1,
            VerdictKind::Undecided => {}
            _ => {
                std::fs::write(&path, text(&plan)).unwrap();
                blamed.push(format!("{}: {verdict}", path.display()));
            }
        }
    }
    assert!(blamed.is_empty(), "{}", blamed.join("\n"));
    eprintln!("{passed} of {plans} plans pass, and the others are undecided");
    assert!(4 * passed > 3 * plans);
}
