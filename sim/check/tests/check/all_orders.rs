//! Compares the model `auth` with a search over all orders, and checks long valid histories.

use crate::store::Store;
use crate::workload::{CONCEPTS, Call, Shape, TTL, add_evidence, expiry, generate, to_edn};
use crate::{Level, report, thorough};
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

struct AllOrders {
    calls: Vec<Call>,
    level: Level,
    visited: BTreeSet<(Vec<Progress>, Store)>,
}

fn is_valid(recorded: &[Call], level: Level) -> bool {
    let may_succeed = |call: &Call| !matches!(call.returned, Some((_, Err(_))));
    let origin = |f: &str, names: &[&str], call: &Call| {
        recorded.iter().find(|it| {
            it.request.f == f
                && may_succeed(it)
                && names
                    .iter()
                    .all(|name| it.request.get(name) == call.request.get(name))
        })
    };
    let mut calls = Vec::new();
    for mut call in recorded.iter().cloned() {
        if call.request.f == "event" {
            let Some((end, Ok(_))) = call.returned else {
                continue;
            };
            call.sent = origin("write", &["resource", "value"], &call)
                .map_or(0, |write| write.sent.min(end));
            call.returned = Some((end, Ok(Some(call.request.get("value")))));
        }
        if let Some(request) = expiry(&call.request).filter(|_| may_succeed(&call)) {
            // The use of a token proves that a login which timed out had issued it.
            let uses = recorded.iter().filter(|it| {
                it.request.is_decision()
                    && it.request.f != "login"
                    && it.request.get("token") == request.get("token")
            });
            let ends = uses
                .filter_map(|it| it.returned.as_ref())
                .filter(|(end, response)| response.is_ok() && *end > call.sent);
            let issued = call.returned.as_ref().or(ends.min_by_key(|(end, _)| end));
            let returned = issued.map(|(end, _)| (end + TTL, Ok(None)));
            calls.push(Call {
                request,
                sent: call.sent + TTL,
                returned,
            });
        }
        // Two caches may check the token and the permission at different moments.
        if let (Level::Cached(_), Some(login)) = (level, origin("login", &["token"], &call))
            && call.request.is_decision()
            && call.request.f != "login"
            && may_succeed(&call)
        {
            calls.push(call.clone());
            call.request
                .arguments
                .insert("owner".to_owned(), login.request.get("user"));
        }
        calls.push(call);
    }
    let (progress, visited) = (vec![Progress::Waiting; calls.len()], BTreeSet::new());
    AllOrders {
        calls,
        level,
        visited,
    }
    .can_finish(&progress, &Store::default())
}

impl AllOrders {
    fn can_finish(&mut self, progress: &[Progress], store: &Store) -> bool {
        let open = (0..progress.len()).filter(|id| progress[*id] != Progress::Done);
        let ends = open
            .clone()
            .filter_map(|id| Some(self.calls[id].returned.as_ref()?.0));
        let Some(deadline) = ends.min() else {
            return true;
        };
        let mut ready = Vec::from_iter(open.filter(|id| {
            let (call, is_waiting) = (&self.calls[*id], progress[*id] == Progress::Waiting);
            let stale = match self.level {
                Level::Stale(bound) | Level::Cached(bound)
                    if is_waiting && call.request.is_decision() =>
                {
                    bound.as_nanos()
                }
                _ => 0,
            };
            call.sent as u128 <= deadline as u128 + stale
                && (!is_waiting || self.explains(store, call))
        }));
        // A call without an effect loses nothing by going first.
        if let Some(id) = ready.iter().find(|id| !self.has_effect(&self.calls[**id])) {
            ready = vec![*id];
        }
        self.visited.insert((progress.to_vec(), store.clone()))
            && ready.into_iter().any(|id| {
                let (call, mut progress, mut store) =
                    (&self.calls[id], progress.to_vec(), store.clone());
                let is_split = matches!(self.level, Level::Stale(_)) && call.request.is_decision();
                match std::mem::replace(&mut progress[id], Progress::Done) {
                    _ if !self.has_effect(call) => {}
                    Progress::Waiting if is_split => progress[id] = Progress::Decided,
                    _ => store.apply(&call.request),
                }
                self.can_finish(&progress, &store)
            })
    }

    fn has_effect(&self, call: &Call) -> bool {
        match (call.request.f, self.level) {
            ("read" | "ask" | "event", _) | ("write", Level::Cached(_)) => false,
            _ => !matches!(call.returned, Some((_, Err(_)))),
        }
    }

    fn explains(
        &self,
        store: &Store,
        Call {
            request, returned, ..
        }: &Call,
    ) -> bool {
        let expected = store.decide(request);
        match (returned.as_ref().map(|(_, response)| response), self.level) {
            (None, _) => expected.is_ok(),
            (Some(Err("denied")), _) => expected.is_err(),
            (Some(Ok(_)), Level::Cached(_)) => match request.arguments.get("owner") {
                Some(user) => store.permits(user, request),
                None if request.is_decision() && request.get("user").is_empty() => {
                    store.authenticate(request).is_ok()
                }
                None => expected.is_ok(),
            },
            (Some(Ok(Some(value))), level)
                if level != Level::Linearizable || request.f == "event" =>
            {
                expected.is_ok() && store.has_held(&request.get("resource"), value)
            }
            (Some(response), _) => *response == expected,
        }
    }
}

fn levels(bound_ns: u64) -> [Level; 4] {
    let bound = Duration::from_nanos(bound_ns);
    [
        Level::Linearizable,
        Level::Stale(bound),
        Level::Stale(Duration::MAX),
        Level::Cached(bound),
    ]
}

/// Replaces the responses of some decisions with random ones.
pub(crate) fn corrupt(calls: &mut [Call], rng: &mut Rng) {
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
            if request.f == "event" {
                request
                    .arguments
                    .insert("value".to_owned(), rng.choice(&values).unwrap().clone());
            }
            *response = match rng.u8(..5) {
                0 => Err("denied"),
                1 if !request.arguments.contains_key("user") => Err("invalid-token"),
                _ => Ok(rng.choice(&values).filter(|_| request.f == "read").cloned()),
            };
        }
    }
}

#[test]
fn every_level_and_concept_agrees_with_a_search_over_all_orders() {
    let mut counts = BTreeMap::new();
    let mixes = CONCEPTS.chunks(1).chain([&[], CONCEPTS]).cycle();
    for (seed, concepts) in (0..thorough(480, 20_000)).zip(mixes) {
        let rng = &mut Rng::with_seed(seed);
        let shape = Shape {
            calls: 9,
            clients: rng.usize(1..6),
            names: 1 + rng.usize(..4) / 3,
            change_percent: 35,
            unknown_percent: 15,
            concepts,
        };
        let mut calls = generate(shape, rng);
        corrupt(&mut calls, rng);
        let text = to_edn(&calls);
        for level in levels(5) {
            let (is_valid, report) = (is_valid(&calls, level), report(&text, level));
            let verdict = &report.verdict;
            let agrees = is_valid != (verdict.kind == VerdictKind::Violation)
                && verdict.property.as_deref() != Some("search");
            assert!(agrees, "seed {seed}, {level:?}: {verdict}\n{text}");
            // A measured delay is proof that no order keeps a lower bound.
            let changes = report.delays.unwrap().changes;
            let longest = changes.iter().filter_map(|it| it.delay.at_least).max();
            let is_kept = match level {
                Level::Linearizable => longest.is_none(),
                Level::Stale(bound) | Level::Cached(bound) => longest <= Some(bound),
            };
            assert!(
                is_kept || !is_valid,
                "seed {seed}, {level:?}: {changes:?}\n{text}"
            );
            *counts.entry((concepts, level, is_valid)).or_insert(0) += 1;
        }
    }
    assert!(
        counts.len() == 64 && counts.values().all(|count| *count >= 3),
        "{counts:?}"
    );
}

/// Every history without timeouts must pass. A change that timed out may take effect after a later one, which is a doubt,
/// but at least 3 in 5 of the histories with about 10 timeouts must pass too.
///
/// The histories stay in `target/tmp`, for measurements.
#[test]
fn long_valid_histories_pass_at_every_level() {
    let mut passed = 0;
    for (names, change_percent, concepts) in [
        (1, 10, &[][..]),
        (5, 10, &[]),
        (5, 40, &[]),
        (50, 10, &[]),
        (4, 10, CONCEPTS),
    ] {
        let check = |calls, unknown_percent| {
            let shape = Shape {
                calls,
                clients: 20,
                names,
                change_percent,
                unknown_percent,
                concepts,
            };
            let mut calls = generate(shape, &mut Rng::with_seed(1));
            add_evidence(&mut calls);
            let name = format!("{names}-{change_percent}-{unknown_percent}");
            passes(&name, &to_edn(&calls))
        };
        let many = if concepts.is_empty() { 100_000 } else { 10_000 };
        assert!(check(thorough(500, many), 0), "{names}, {change_percent}");
        passed += usize::from(check(1_000, 1));
        if thorough(false, true) {
            check(many, 1);
        }
    }
    assert!(passed >= 3, "{passed} of 5 passed");
}

/// Changes are slow and reads are fast, so that each change in flight could explain many reads.
#[test]
fn fifty_clients_on_one_permission_are_decided() {
    for (seed, change_percent) in (0..thorough(1, 30)).zip([10, 30, 60].into_iter().cycle()) {
        let (mut rng, mut idle_from, mut calls) = (Rng::with_seed(seed), [0; 50], BTreeSet::new());
        for _ in 0..1_000 {
            let (f, latency) = match rng.u8(..100) < change_percent {
                true => (["grant", "revoke"][rng.usize(..2)], 1_000_000),
                false => ("ask", 10_000),
            };
            let client = idle_from.iter_mut().min().unwrap();
            let (start, applied) = (*client + 1, *client + rng.u64(2..latency));
            *client = applied + rng.u64(1..latency);
            calls.insert((applied, start, *client, f));
        }
        // The other changes overlap, so only these calls show that a revocation ends access.
        let last = ["grant", "ask", "revoke", "ask"];
        let starts = (idle_from.iter().max().unwrap() + 1..).step_by(20_000);
        calls.extend(starts.zip(last).map(|(at, f)| (at, at, at + 10_000, f)));
        let mut is_granted = false;
        let text = String::from_iter(calls.into_iter().map(|(_, start, end, f)| {
            is_granted = f == "grant" || f == "ask" && is_granted;
            let is_allowed = f != "ask" || is_granted;
            format!("{{:f {f} :user a :action read :resource k :start {start} :end {end} :allowed {is_allowed}}}\n")
        }));
        assert!(passes(&format!("contended-{seed}"), &text), "seed {seed}");
    }
}

/// Returns whether a valid history passes at every level. Only a change that timed out may keep it from passing.
fn passes(name: &str, text: &str) -> bool {
    let file = format!("{}/auth-{name}.edn", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(&file, text).unwrap();
    let results = levels(500).map(|level| {
        let verdict = report(text, level).verdict;
        let is_ok = verdict.kind == VerdictKind::Ok;
        let has_doubt = verdict.sentence.starts_with("a change that timed out");
        assert!(is_ok || has_doubt, "{file}, {level:?}: {verdict}");
        is_ok
    });
    !results.contains(&false)
}
