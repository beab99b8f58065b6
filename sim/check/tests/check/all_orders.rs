//! Compares the model `auth` with a search over all orders, and checks long valid histories.

use crate::store::Store;
use crate::workload::{Call, Shape, generate, to_edn};
use crate::{thorough, verdict};
use fastrand::Rng;
use gatehouse_judge::verdict::VerdictKind;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    Waiting,
    Decided,
    Done,
}

struct AllOrders<'c> {
    calls: &'c [Call],
    staleness: Option<Duration>,
    visited: BTreeSet<(Vec<Progress>, Store)>,
}

impl AllOrders<'_> {
    fn can_finish(&mut self, progress: &[Progress], store: &Store) -> bool {
        let open = (0..progress.len()).filter(|id| progress[*id] != Progress::Done);
        let ends = open
            .clone()
            .filter_map(|id| Some(self.calls[id].returned.as_ref()?.0));
        let Some(deadline) = ends.min() else {
            return true;
        };
        self.visited.insert((progress.to_vec(), store.clone()))
            && open.into_iter().any(|id| {
                let call = &self.calls[id];
                let stale = self
                    .staleness
                    .filter(|_| call.request.is_decision() && progress[id] == Progress::Waiting);
                let is_too_early =
                    call.sent as u128 > deadline as u128 + stale.unwrap_or_default().as_nanos();
                if is_too_early || progress[id] == Progress::Waiting && !self.explains(store, call)
                {
                    return false;
                }
                let (mut progress, mut store) = (progress.to_vec(), store.clone());
                progress[id] = Progress::Done;
                if !matches!(call.returned, Some((_, Err(_))))
                    && !["read", "ask"].contains(&call.request.f)
                {
                    match stale {
                        Some(_) => progress[id] = Progress::Decided,
                        None => store.apply(&call.request),
                    }
                }
                self.can_finish(&progress, &store)
            })
    }

    fn explains(&self, store: &Store, call: &Call) -> bool {
        let expected = store.decide(&call.request);
        match &call.returned {
            None => expected.is_ok(),
            Some((_, Err("denied"))) => expected.is_err(),
            Some((_, Ok(Some(value)))) if self.staleness.is_some() => {
                expected.is_ok() && store.has_held(&call.request.get("resource"), value)
            }
            Some((_, response)) => *response == expected,
        }
    }
}

/// Replaces the responses of some decisions with random ones.
fn corrupt(calls: &mut [Call], rng: &mut Rng) {
    let written = calls
        .iter()
        .filter_map(|call| call.request.arguments.get("value").cloned());
    let values = Vec::from_iter(written.chain(["nil".to_owned()]));
    for Call {
        request, returned, ..
    } in calls
    {
        if let Some((_, response)) = returned
            && request.is_decision()
            && rng.u8(..4) == 0
        {
            *response = match rng.u8(..5) {
                0 => Err("denied"),
                1 if !request.arguments.contains_key("user") => Err("invalid-token"),
                _ => Ok(rng.choice(&values).filter(|_| request.f == "read").cloned()),
            };
        }
    }
}

#[test]
fn both_levels_agree_with_a_search_over_all_orders() {
    let mut counts = BTreeMap::new();
    for seed in 0..thorough(500, 10_000) {
        let rng = &mut Rng::with_seed(seed);
        let shape = Shape {
            calls: 13,
            clients: rng.usize(2..6),
            names: 1 + rng.usize(..4) / 3,
            change_percent: 40,
            unknown_percent: 15,
        };
        let mut calls = generate(shape, rng);
        corrupt(&mut calls, rng);
        let text = to_edn(&calls);
        for staleness in [None, Some(Duration::from_nanos(5)), Some(Duration::MAX)] {
            let mut search = AllOrders {
                calls: &calls,
                staleness,
                visited: BTreeSet::new(),
            };
            let is_valid =
                search.can_finish(&vec![Progress::Waiting; calls.len()], &Store::default());
            let verdict = verdict(&text, staleness);
            let agrees = is_valid != (verdict.kind == VerdictKind::Violation)
                && verdict.property.as_deref() != Some("search");
            assert!(agrees, "seed {seed}, {staleness:?}: {verdict}\n{text}");
            *counts.entry((staleness, is_valid)).or_insert(0) += 1;
        }
    }
    assert!(
        counts.len() == 6 && counts.values().all(|count| *count > 50),
        "{counts:?}"
    );
}

/// The histories stay in `target/tmp`, for measurements.
#[test]
fn long_valid_histories_pass_at_both_levels() {
    for (names, change_percent) in [(1, 10), (5, 10), (5, 40), (50, 10)] {
        let shape = Shape {
            calls: thorough(3_000, 100_000),
            clients: 20,
            names,
            change_percent,
            unknown_percent: 1,
        };
        let text = to_edn(&generate(shape, &mut Rng::with_seed(1)));
        let file = format!(
            "{}/auth-{names}-{change_percent}.edn",
            env!("CARGO_TARGET_TMPDIR")
        );
        std::fs::write(&file, &text).unwrap();
        for staleness in [None, Some(Duration::from_nanos(500)), Some(Duration::MAX)] {
            let verdict = verdict(&text, staleness);
            assert_eq!(
                verdict.kind,
                VerdictKind::Ok,
                "{file}, {staleness:?}: {verdict}"
            );
        }
    }
}
